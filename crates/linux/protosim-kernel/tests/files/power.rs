//! The states after a power loss.
//!
//! `states.txt` lists sequences of file operations, each with exactly the states that a power loss
//! may leave. Further tests cover torn sectors, the reports of losses, and the moments at which the
//! power can be cut. They make the calls of a `Guest`, a process without a real program.

use std::collections::{BTreeMap, BTreeSet};

use protosim_kernel::{Persistence, STRICT_ONLY};
use syscalls::x86_64::Sysno;

use crate::guest::{Guest, O_DIRECT, O_SYNC, O_TRUNC, SECOND, describe, files};

/// Performs one step in the notation of `states.txt`.
fn perform(guest: &mut Guest, step: &str) -> u64 {
    let words: Vec<_> = step.split(' ').collect();
    let number = |index: usize| words[index].parse::<u64>().unwrap();
    let mut write = |flags| {
        let (file, byte) =
            (guest.open(words[1], flags), words.get(4).unwrap_or(&"n").as_bytes()[0]);
        guest.write(file, number(2), number(3), byte).unwrap()
    };
    match words[..] {
        ["write", ..] => write(0),
        ["O_TRUNC", ..] => write(O_TRUNC),
        ["O_SYNC", ..] => write(O_SYNC),
        ["O_DIRECT", ..] => write(O_DIRECT),
        ["RWF_DSYNC", path, ..] => {
            let (file, bytes) =
                (guest.open(path, 0), guest.place(1, &vec![b'n'; number(3) as usize]));
            let vector = guest.place(2, [bytes, number(3)].map(u64::to_le_bytes).as_flattened());
            guest.call(Sysno::pwritev2, &[file, vector, 1, number(2), 0, 2])
        }
        ["store", path, ..] => {
            let file = guest.open(path, 0);
            let address = guest.call(Sysno::mmap, &[0, 1 << 20, 3, 1, file, 0]);
            guest.store(number(2), number(3) as usize, b'n');
            if words.len() > 4 { guest.call(Sysno::msync, &[address, 1 << 20, 4]) } else { 0 }
        }
        ["mkdir", path] => guest.name(Sysno::mkdir, &[path], &[0o755]),
        ["truncate", path, _] => guest.name(Sysno::truncate, &[path], &[number(2)]),
        ["fallocate", path, _] => {
            let file = guest.open(path, 0);
            guest.call(Sysno::fallocate, &[file, 0, 0, number(2)])
        }
        ["copy", from, to] => {
            let (from, to) = (guest.open(from, 0), guest.open(to, 0));
            guest.call(Sysno::copy_file_range, &[from, 0, to, 0, 1 << 30, 0])
        }
        ["close"] => guest.call(Sysno::close_range, &[3, 1000, 0]),
        ["kill"] => {
            guest.kill();
            0
        }
        ["sleep", _] => guest.wait(number(1) * SECOND).map_or(0, |_| panic!("no call was made")),
        [call @ ("rename" | "link" | "unlink" | "rmdir"), ..] => {
            guest.name(call.parse().unwrap(), &words[1..], &[])
        }
        [call, path] => {
            let file = guest.name(Sysno::open, &[path], &[0]);
            guest.call(call.parse().unwrap(), &[file, 0, 0, 7])
        }
        _ => panic!("unknown step `{step}`"),
    }
}

fn prepare(old: &str, steps: &str) -> Guest {
    let mut guest = Guest::new(0);
    for entry in old.split(", ").filter(|entry| !entry.is_empty()) {
        let (path, size) = entry.split_once(' ').map_or((entry, None), |it| (it.0, Some(it.1)));
        let contents = size.map(|size| vec![b'o'; size.parse().unwrap()]);
        guest.machine.install(&format!("/data/{path}"), contents.as_deref(), 0o755).unwrap();
    }
    for step in steps.split(", ") {
        perform(&mut guest, step);
    }
    guest
}

/// The state and the losses after each of many power losses.
fn outcomes(old: &str, steps: &str, is_strict: bool) -> Vec<(String, Vec<String>)> {
    let mut machine = prepare(old, steps).machine;
    machine.set_strict(is_strict);
    let (before, mut snapshot, mut texts) = (files(&mut machine), machine, BTreeMap::new());
    let outcome = |seed| {
        let mut machine = snapshot.fork();
        let losses: Vec<_> = machine.lose_power(seed).into_iter().map(|loss| loss.phrase).collect();
        let after = files(&mut machine);
        assert!(
            before == after || !losses.is_empty(),
            "{steps}: {} has no phrase",
            describe(&after)
        );
        (texts.entry(after).or_insert_with_key(|files| describe(files)).clone(), losses)
    };
    (0..if is_strict { 100 } else { 200 }).map(outcome).collect()
}

/// The result of each state that a systematic search tries.
fn chosen_outcomes(old: &str, steps: &str) -> BTreeSet<String> {
    let mut snapshot = prepare(old, steps).machine;
    let states = snapshot.crash_states(&|_| true);
    let outcome = |state| {
        let mut machine = snapshot.fork();
        machine.set_persistence(Persistence::Chosen(state));
        machine.lose_power(0);
        describe(&files(&mut machine))
    };
    states.into_iter().map(outcome).collect()
}

#[test]
fn searches_and_seeds_single_out_one_block_and_tear_long_writes() {
    let chosen = chosen_outcomes("a 49152", "write a 0 49152");
    for state in ["a[4096n 4096o 40960n]", "a[4096o 4096n 40960o]", "a[24576n 24576o]"] {
        assert!(chosen.contains(state), "{state} is not in {chosen:?}");
    }
    assert!(chosen_outcomes("a 0", "write a 0 49152").contains("a[24576n]"));

    let drawn = outcomes("a 49152", "write a 0 49152", false);
    let drawn: BTreeSet<_> = drawn.into_iter().map(|(state, _)| state).collect();
    assert!(drawn.intersection(&chosen).count() > chosen.len() / 2);
}

#[test]
fn power_losses_leave_exactly_the_listed_states() {
    let mut differences = Vec::new();
    for case in include_str!("states.txt").split("\n\n").filter(|case| !case.starts_with('#')) {
        let lines = |key: &'static str| {
            let lines = case.lines().filter_map(|line| line.split_once(':'));
            lines.filter(move |(name, _)| *name == key).map(|(_, value)| value.trim())
        };
        let listed = |key| lines(key).flat_map(|line| line.split(" | ")).map(String::from);
        let (old, steps) = (lines("old").next().unwrap_or(""), lines("steps").next().unwrap());
        let usual: BTreeSet<_> = outcomes(old, steps, false).into_iter().map(|it| it.0).collect();
        let expected: BTreeSet<_> =
            ["linux", "zeros", "early", "model"].into_iter().flat_map(listed).collect();
        if lines("sectors").eq(["any"]) {
            assert!(listed("linux").all(|state| usual.contains(&state)), "{steps}: {usual:?}");
            continue;
        }
        let chosen = chosen_outcomes(old, steps);
        assert!(chosen.is_subset(&expected), "{steps}: {chosen:?}");
        let mut added = BTreeSet::new();
        for (state, losses) in
            outcomes(old, steps, true).into_iter().filter(|it| !usual.contains(&it.0))
        {
            assert!(losses[0].ends_with(STRICT_ONLY), "{steps}: {state} is not marked: {losses:?}");
            added.extend((!losses.concat().contains("torn")).then_some(state));
        }
        if usual != expected || added != listed("strict").collect() {
            let (missing, extra) = (&expected - &usual, &usual - &expected);
            differences
                .push(format!("{steps}: lacks {missing:?}, has {extra:?}, strict {added:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn only_the_strict_setting_tears_a_sector() {
    let is_torn = |(state, _): &(String, _)| state != "a[200o]" && state != "a[50o 100n 50o]";
    assert!(!outcomes("a 200", "write a 50 100", false).iter().any(is_torn));
    let torn: Vec<_> =
        outcomes("a 200", "write a 50 100", true).into_iter().filter(is_torn).collect();
    assert!(torn.len() > 10);
    // The bytes around the write stay as they were.
    assert!(torn.iter().all(|(state, _)| state.ends_with("o]") && state.matches('n').count() == 1));
}

#[test]
fn sectors_of_one_page_land_in_any_order() {
    let states: BTreeSet<_> =
        outcomes("a 1536", "write a 0 1536", false).into_iter().map(|it| it.0).collect();
    assert_eq!(states.len(), 8, "{states:?}");
}

#[test]
fn losses_name_the_file_and_the_call() {
    let outcomes =
        outcomes("a 100, b 4096", "write t 0 9, fsync t, rename t a, write b 4096 9", false);
    let phrases: BTreeSet<_> = outcomes.iter().flat_map(|it| &it.1).map(String::as_str).collect();
    let expected = [
        "/data/b lost 9 bytes: `pwrite64` at offset 4096 was never synced, and reads as zeros",
        "/data/b lost 9 bytes: `pwrite64` at offset 4096 was never synced, and the size is 4096 \
         instead of 4105",
        "`rename` of /data/t to /data/a is undone: the directory /data was not synced afterwards",
    ];
    assert_eq!(phrases, expected.into());
}

#[test]
fn other_files_do_not_change_what_a_file_loses() {
    let states = |steps| outcomes("z 4096", steps, false).into_iter().map(|it| it.0);
    for (alone, among) in states("write z 0 4096").zip(states("write a 0 9, write z 0 4096")) {
        assert!(among.ends_with(&alone), "{alone} and {among}");
    }
}

#[test]
fn a_sync_is_durable_only_at_its_end() {
    let state = |seed| {
        let mut guest = prepare("a 100", "write a 0 100");
        guest.begin(Sysno::fsync, &[3]);
        assert_eq!(guest.wait(50_000), None);
        guest.lose_power(seed);
        describe(&files(&mut guest.machine))
    };
    assert_eq!((0..20).map(state).collect::<BTreeSet<_>>().len(), 2);
}

#[test]
fn memory_is_empty_after_a_power_loss() {
    let mut guest = prepare("", "write /dev/shm/a 0 9, fsync /dev/shm/a, fsync /dev/shm");
    let has_file =
        |guest: &mut Guest| files(&mut guest.machine).iter().any(|it| it.0 == "/dev/shm/a");
    assert!(has_file(&mut guest));
    guest.lose_power(0);
    assert!(!has_file(&mut guest));
}

/// Replaces the file `a`, up to a crash point, and cuts the power there.
fn replace(stops_at: usize, persistence: Persistence) -> (Vec<String>, Vec<(String, Vec<u8>)>) {
    let mut guest = Guest::new(0);
    guest.machine.set_persistence(persistence);
    guest.stops_at = stops_at;
    let (old, new, bytes) = (guest.place(0, b"t"), guest.place(1, b"a"), guest.place(2, b"xy"));
    let calls = [
        (Sysno::open, [old, 0o102, 0o644]),
        (Sysno::write, [3, bytes, 2]),
        (Sysno::rename, [old, new, 0]),
        (Sysno::fsync, [3, 0, 0]),
        (Sysno::unlink, [new, 0, 0]),
    ];
    for (number, arguments) in &calls[..stops_at] {
        guest.begin(*number, arguments);
        guest.wait(60 * SECOND);
    }
    guest.machine.lose_power(0);
    let files = files(&mut guest.machine).into_iter().filter(|(path, _)| path.starts_with("/data"));
    (guest.crash_points, files.collect())
}

#[test]
fn a_step_ends_at_each_crash_point() {
    let expected = [
        "after `open` of /data/t",
        "after `write` of /data/t",
        "after `rename` of /data/t",
        "during `fsync` of /data/a",
    ];
    for count in 1..=expected.len() {
        assert_eq!(replace(count, Persistence::Random).0, expected[..count]);
    }
    assert_eq!(replace(1, Persistence::Everything).1, [("/data/t".to_owned(), Vec::new())]);
}

#[test]
fn a_power_loss_at_the_end_of_a_sync_keeps_what_it_is_told() {
    let file = |bytes: &[u8]| vec![("/data/a".to_owned(), bytes.to_vec())];
    for (persistence, expected) in [
        (Persistence::Nothing, Vec::new()),
        (Persistence::Names, file(b"")),
        (Persistence::Sizes, file(b"\0\0")),
        (Persistence::Contents, Vec::new()),
        (Persistence::Everything, file(b"xy")),
    ] {
        assert_eq!(replace(4, persistence.clone()).1, expected, "{persistence:?}");
    }
}
