//! Judges the dump after a power loss. A model of a store supplies the dumps of all twins.
//!
//! In the model, `set seq000 a=1 b=2` sets two fields, and `clear` removes those of all sequences.
//! Other commands change nothing. `; ` separates the commands of a batch, and ` ?` follows a
//! command that the next stop interrupts.

use protosim_cluster::Simulation;
use protosim_engine::engine::{Span, Time};
use serde_json::json;

use super::*;
use crate::store::journal::{Journal, Point};
use crate::store::script::Script;
use crate::store::settings::{Durability, Store};
use crate::store::templates::{Batch, Template, sequences};
use crate::store::test_support::store;
use crate::test_support::load;

const KILL: &str = "kill";
const POWER_LOSS: &str = "power loss";

fn ms(count: u64) -> Time {
    Time::ZERO.plus(Span::from_ms(count))
}

fn batch(commands: &str) -> Batch {
    let texts = commands.split_terminator("; ").map(|text| text.trim_end_matches(" ?"));
    Batch::of(texts.map(|text| text.to_owned().into()).collect())
}

/// The dump of the model after these commands.
fn after<'a>(mut dump: Dump, commands: impl IntoIterator<Item = &'a Command>) -> Dump {
    for command in commands {
        if command.text == "clear" {
            for tree in dump.values_mut() {
                *tree = json!({});
            }
        }
        for (field, value) in command.text.split(' ').filter_map(|word| word.split_once('=')) {
            dump.get_mut(&command.owner).unwrap()["value"][field] = value.parse().unwrap();
        }
    }
    dump
}

/// A run, and the dumps of its twins.
#[derive(Default)]
struct Recording {
    script: Script,
    journal: Journal,
    twins: BTreeMap<(usize, Continuation), Rc<Dump>>,
}

impl Recording {
    /// The `steps` are batches and stops, 100 ms apart. Each stop loses nothing.
    fn of(steps: &[&str]) -> Self {
        let batches: Vec<_> = steps.iter().copied().map(batch).collect();
        let owners = sequences(&batches).into_iter().map(Some);
        let mut dump: Dump = owners.map(|owner| (owner, json!({}))).collect();
        let mut recording = Self::default();
        let Self { script, journal, twins } = &mut recording;
        for (step, batch) in steps.iter().zip(batches) {
            let point = journal.points.len();
            let start = 100 * point as u64;
            twins.insert((point, Continuation::Idle), Rc::new(dump.clone()));
            if matches!(*step, KILL | POWER_LOSS) {
                journal.points.push(Point { at: ms(start), batch: None });
                journal.comparisons.push(Comparison {
                    cause: if *step == KILL { Cause::Kill } else { Cause::PowerLoss },
                    last: point,
                    restarted: Some(ms(start + 10)),
                    at: ms(start + 20),
                    dump: Rc::new(dump.clone()),
                });
                continue;
            }

            let index = script.batches.len();
            let (shared, owned): (Vec<_>, _) =
                batch.commands.iter().partition(|command| command.owner.is_none());
            twins.insert(
                (point, Continuation::MaintenanceOf(index)),
                after(dump.clone(), shared).into(),
            );
            twins.insert(
                (point, Continuation::SequencesOf(index)),
                after(dump.clone(), owned).into(),
            );
            let respond = |command: &str| {
                let (duration, outcome) = if command.ends_with(" ?") {
                    (101, Reply::Unknown("reset".to_owned()))
                } else {
                    (1, Reply::Ok(json!("ok")))
                };
                Response { sent: ms(start), at: ms(start + duration), outcome }
            };
            journal.points.push(Point { at: ms(start), batch: Some(index) });
            journal.responses.push(step.split("; ").map(respond).collect());
            dump = after(dump, &batch.commands);
            script.batches.push(batch);
        }
        recording
    }
}

/// The findings and the caveats if a power loss follows the `steps`, and leaves the state that the
/// commands in `kept` would.
fn verdict(store: &Store, clients: usize, steps: &[&str], kept: &str) -> Vec<String> {
    let Recording { script, journal, twins } = Recording::of(&[steps, &[POWER_LOSS]].concat());
    let empty = Dump::clone(&twins[&(0, Continuation::Idle)]);
    let dump = Rc::new(after(empty, &batch(kept).commands));
    let comparison = Comparison { dump, ..journal.comparisons.last().unwrap().clone() };

    // The judge needs a simulation, but never forks it: it has the dumps of all twins, and without
    // kills and orderly restarts it makes no trial.
    let file = "faults.kinds = ['power-loss']\nmachines.db.run = 'sleep 9'";
    let (cluster, _directory) = load(file).unwrap();
    let simulation = Simulation::boot(&cluster, &cluster.calm_scenario()).unwrap();

    let mut caveats = BTreeSet::new();
    let findings = Judge {
        report: Report {
            config: &cluster.config,
            store,
            script: &script,
            clients,
            owned: &journal::commands(&script.batches),
            masks: &[],
            journal: &journal,
            comparison: &comparison,
        },
        twins: Twins(&simulation),
        dumps: twins,
        uncertain_in_twins: BTreeSet::new(),
        survival: Survival::new(),
        symptoms: &mut Symptoms::default(),
        caveats: &mut caveats,
    }
    .findings();

    let describe = |Finding { property, message, .. }: Finding| {
        let problem = message.headline.strip_prefix("On db, after a power loss, ").unwrap();
        format!("{property}: {problem}")
    };
    let findings = findings.unwrap().into_iter().map(describe);
    findings.chain(caveats.into_iter().map(str::to_owned)).collect()
}

/// The [`verdict`] with one client, on a store that must keep all that it has acknowledged.
fn strict_verdict(steps: &[&str], kept: &str) -> Vec<String> {
    verdict(&store(None), 1, steps, kept)
}

const LOST: &str = "durable: an acknowledged command is lost.";

#[test]
fn power_loss_may_take_only_what_the_promise_allows() {
    let steps = ["set seq000 a=1", "sync", "set seq000 a=2; set seq001 a=2"];
    let strict = store(None);
    let [young, old] = [150, 50].map(|age| store(Some(Span::from_ms(age))));
    let mut barrier = Store { durability: Some(Durability::default()), ..store(None) };
    barrier.templates.barriers.push(Template::literal("sync"));

    let with_gap = "set seq000 a=1; set seq001 a=2";
    let both_lost = "durable: an acknowledged command is lost, in 2 of 2 sequences.";
    let first_lost = "durable: an acknowledged command is lost, in 1 of 2 sequences.";
    let single = "durable: an acknowledged command is lost although later ones are not, \
                  in 1 of 2 sequences.";
    let hole = "durable: a command of seq000 is lost, although a later one of seq001 is not.";
    for (name, store, kept, expected) in [
        ("strict", &strict, steps[2], None),
        ("strict", &strict, steps[0], Some(both_lost)),
        ("strict", &strict, with_gap, Some(single)),
        ("young", &young, steps[0], None),
        ("old", &old, steps[0], Some(both_lost)),
        ("barrier", &barrier, steps[0], None),
        ("barrier", &barrier, "set seq000 a=2", None),
        ("barrier", &barrier, "", Some(first_lost)),
        ("barrier", &barrier, with_gap, Some(hole)),
    ] {
        assert_eq!(verdict(store, 1, &steps, kept), expected.as_slice(), "{name}: {kept}");
    }
}

#[test]
fn later_command_of_the_same_client_shows_that_a_single_one_is_lost() {
    // One client sends the odd sequences, and the other one the even sequences.
    for (batch, expected) in [
        ("set seq003 a=1; set seq001 a=1", "lost although later ones are not, in 1 of 2"),
        ("set seq002 a=1; set seq001 a=1", "lost, in 1 of 2"),
        ("set seq003 a=1; set seq001 a=1; set seq005 a=1; set seq007 a=1", "lost, in 3 of 4"),
    ] {
        assert_eq!(
            verdict(&store(None), 2, &[batch], "set seq001 a=1"),
            [format!("durable: an acknowledged command is {expected} sequences.")]
        );
    }
}

#[test]
fn state_that_the_store_never_had_is_a_difference_and_not_a_loss() {
    assert_eq!(
        strict_verdict(&["set seq000 a=2"], "set seq000 a=1"),
        ["same-after-restart: the dump differs at value/a."]
    );
}

#[test]
fn half_of_an_acknowledged_command_is_named_after_what_is_missing() {
    let steps = ["set seq000 a=1", "set seq000 logged=1 unlogged=[1,2,3]"];
    assert_eq!(
        strict_verdict(&steps, "set seq000 a=1 logged=1"),
        ["same-after-restart: the dump differs at value/unlogged."]
    );
}

#[test]
fn paths_are_one_finding_only_if_they_differ_in_the_same_sequences() {
    let steps = ["set seq000 a=1 b=1; set seq001 a=1 b=1", "set seq001 c=1"];
    assert_eq!(
        strict_verdict(&steps, "set seq000 a=0 b=0; set seq001 a=0 b=0 c=0"),
        [
            "same-after-restart: the dump differs at value/a and value/b, in 2 of 2 sequences.",
            "same-after-restart: the dump differs at value/c, in 1 of 2 sequences.",
        ]
    );
}

#[test]
fn stop_may_leave_a_sequence_between_two_commands_of_a_batch() {
    for second in ["set seq000 a=2", "clear"] {
        let batch = format!("set seq000 a=1; {second} ?");
        assert_eq!(strict_verdict(&[&batch], "set seq000 a=1"), [ambiguity::CAVEAT], "{second}");
    }
}

#[test]
fn maintenance_that_changes_nothing_excuses_no_loss() {
    assert_eq!(strict_verdict(&["set seq000 a=1; sleep ?"], ""), [LOST]);
}

#[test]
fn power_loss_may_take_earlier_commands_only_if_none_was_acknowledged() {
    for (steps, expected) in [
        (&["set seq000 a=1 ?", KILL][..], None),
        (&["set seq000 a=1", KILL], Some(LOST)),
        (&["set seq000 a=1 ?", KILL, "set seq000 b=1 ?"], None),
        (&["set seq000 a=1 ?", KILL, "set seq000 b=1"], Some(LOST)),
    ] {
        assert_eq!(strict_verdict(steps, ""), expected.as_slice(), "{steps:?}");
    }
}
