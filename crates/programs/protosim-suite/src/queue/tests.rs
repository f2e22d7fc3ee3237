//! Searches for a minute on one thread, with tests whose costs are given.

use super::*;

const MINUTE: u64 = Span::from_secs(60).as_ns();

/// What a run alone costs besides its test.
const FORK_MS: u64 = 20;

fn test(wall_ms: u64) -> Entry {
    let uses = [Variation::Threads].into();
    let profile = TestProfile { uses, wall_ms, ..TestProfile::default() };
    Entry::new(Some(String::new()), profile, Priority::Normal, 1)
}

fn sequential(wall_ms: u64, reads_date: bool) -> Entry {
    let profile = TestProfile { wall_ms, reads_date, ..TestProfile::default() };
    Entry::new(Some(String::new()), profile, Priority::Normal, 1)
}

/// The behavior of the tests, by their indexes.
struct Model<'a> {
    /// How long a run of a test takes.
    millis: &'a dyn Fn(usize) -> u64,
    /// What a batch costs besides its tests. `None` if the runner has no batches.
    batch_millis: Option<u64>,
    /// Whether each run of a test shows a new interleaving.
    is_novel: &'a dyn Fn(usize) -> bool,
}

/// The entries at the end, and all batches.
fn simulate(entries: Vec<Entry>, model: &Model<'_>) -> (Vec<Entry>, Vec<Batch>) {
    let mut queue = TestQueue::new(entries, Budget::Time(MINUTE), model.batch_millis.is_some());
    let mut sites = 0..;
    let mut effort = |index| TestEffort {
        wall: Span::from_ms((model.millis)(index)),
        switch_sites: sites.next().filter(|_| (model.is_novel)(index)).into_iter().collect(),
        ..TestEffort::default()
    };
    let mut batches = Vec::new();
    let mut visit = None;
    while queue.spent_ns < MINUTE
        && let Some(work) = queue.take(&mut visit)
    {
        match work {
            Work::Turn(turn) => {
                let effort = effort(turn.index);
                let fork = Span::from_ms(model.batch_millis.map_or(0, |_| FORK_MS));
                let needed = effort.wall.plus(fork);
                let taken = needed.min(turn.time_limit.unwrap());
                let result = if taken < needed { TurnResult::Overran } else { TurnResult::Passed };
                let time = TurnTime { run_ns: taken.as_ns(), overhead_ns: 0 };
                queue.finish(visit.as_mut(), &turn, result, time);
                queue.note_interleavings(turn.index, &effort, &[]);
            }
            Work::Batch(batch) => {
                let efforts = Vec::from_iter(batch.seats.iter().map(|seat| effort(seat.index)));
                let tests_ns: u64 = efforts.iter().map(|effort| effort.wall.as_ns()).sum();
                let wall_ns = tests_ns + Span::from_ms(model.batch_millis.unwrap()).as_ns();
                let results = Vec::from_iter(efforts.iter().map(SeatResult::Passed));
                queue.finish_batch(&batch, &results, wall_ns);
                batches.push(batch);
            }
        }
    }
    (queue.entries(), batches)
}

/// A search without batches.
fn search(entries: Vec<Entry>, millis: impl Fn(usize) -> u64) -> Vec<Entry> {
    simulate(entries, &Model { millis: &millis, batch_millis: None, is_novel: &|_| true }).0
}

#[test]
fn costly_tests_get_their_directed_schedules_but_do_not_block_the_others() {
    let mut entries = vec![test(2_000)];
    entries[0].profile.uses.insert(Variation::Timers);
    entries.extend(vec![test(10); 60]);
    // The second test is cheap only without a schedule.
    let entries = search(entries, |index| *[4_000, 500_000].get(index).unwrap_or(&20));
    assert_eq!(entries[0].finished(), TestProfile::DIRECTED_SCHEDULES);
    assert_eq!(entries[1].omission, Some(Omission::Unfinished(1)));
    assert!(entries[2..].iter().all(|entry| entry.finished() >= BASIC_SCHEDULES));
}

#[test]
fn costly_test_with_peers_gets_its_share_before_many_cheap_tests() {
    let mut entries = vec![test(10); 200];
    entries.push(test(1_000));
    entries[200].profile.uses.insert(Variation::Peers);
    let entries = search(entries, |index| if index == 200 { 2_000 } else { 20 });
    assert_eq!(entries[200].finished(), 30 * NODES_PERCENT / 100);
    assert!(entries.iter().all(|entry| entry.finished() >= TestProfile::DIRECTED_SCHEDULES));
}

#[test]
fn stress_test_skips_the_directed_schedules_that_aim_at_timers() {
    let mut entries = vec![test(2_000)];
    entries.extend(vec![test(10); 60]);
    let entries = search(entries, |index| if index == 0 { 4_000 } else { 20 });
    assert_eq!(entries[0].finished(), UNTIMED_DIRECTED);
}

#[test]
fn test_that_cannot_end_within_the_search_is_left_out() {
    let entries = search(vec![test(40_000), test(10), test(10)], |index| [80_000, 20, 20][index]);
    assert_eq!(entries[0].omission, Some(Omission::TooCostly));
}

#[test]
fn each_test_gets_its_directed_schedules_before_any_gets_a_random_one() {
    let entries = search(vec![test(10); 590], |_| 20);
    assert!(entries.iter().all(|entry| entry.finished() >= TestProfile::DIRECTED_SCHEDULES));
}

#[test]
fn whole_suite_gets_a_fifth_and_a_sequential_test_at_most_one_run() {
    let whole = Entry { name: None, ..test(100) };
    let plain = Entry::new(Some(String::new()), TestProfile::default(), Priority::New, 1);
    let profile = TestProfile { follows_others: true, ..TestProfile::default() };
    let follower = Entry::new(Some(String::new()), profile, Priority::New, 1);
    let entries = search(vec![whole, plain, follower, test(100)], |_| 100);
    assert_eq!(entries[2].finished(), 1);
    assert!((115..=120).contains(&entries[0].finished()));
    assert_eq!((entries[1].finished(), &entries[1].omission), (0, &None));
}

#[test]
fn suite_that_turns_out_to_be_slow_gets_no_second_run() {
    let whole = Entry { name: None, ..test(1_000) };
    let entries = search(vec![whole, test(100)], |index| [14_000, 100][index]);
    assert_eq!(entries[0].finished(), 1);
}

#[test]
fn threads_get_more_time_than_timers() {
    let mut sleeper = test(100);
    sleeper.profile.uses = [Variation::Timers].into();
    let entries = search(vec![sleeper, test(100)], |_| 100);
    assert!(entries[1].finished() > 3 * entries[0].finished());
}

#[test]
fn changed_code_and_new_interleavings_get_more_time() {
    let entries = vec![test(10), test(10), Entry { priority: Priority::Changed, ..test(10) }];
    let model = Model { millis: &|_| 10, batch_millis: None, is_novel: &|index| index > 0 };
    let (entries, _) = simulate(entries, &model);
    assert!(entries[1].finished() > 3 * entries[0].finished());
    assert!(entries[2].finished() > 3 * entries[1].finished());
}

#[test]
fn changed_and_least_searched_tests_come_first() {
    let mut entries = vec![Entry { next: 50, ..test(50) }; 1_000];
    entries[998].next = 8;
    entries[999].priority = Priority::Changed;
    let entries = search(entries, |_| 50);
    assert_eq!(entries[997].omission, Some(Omission::NoTime));
    assert!(entries[998].finished() > 0 && entries[999].finished() > 0);
}

#[test]
fn cheap_tests_share_batches_and_skip_no_directed_schedule() {
    let mut entries = vec![test(2); 300];
    entries[7].next = 3;
    let model = Model { millis: &|_| 2, batch_millis: Some(30), is_novel: &|_| true };
    let (entries, batches) = simulate(entries, &model);
    let runs_alone_only = MINUTE / Span::from_ms(2 + FORK_MS).as_ns();
    assert!(entries.iter().map(Entry::finished).sum::<u64>() > 7 * runs_alone_only);
    // A test that is left over by a batch has no company, and so runs alone once more.
    assert!(entries.iter().all(|entry| (1..=2).contains(&entry.alone.runs)));

    let schedules = |index| {
        let has_test =
            |batch: &&Batch| batch.seats.iter().any(|seat| seat.index == index && seat.is_member);
        Vec::from_iter(batches.iter().filter(has_test).map(Batch::schedule))
    };
    assert_eq!(schedules(299)[..5], [1, 2, 3, 4, 5]);
    assert_eq!(schedules(7)[..2], [3, 4]);
    assert!(schedules(0).into_iter().all(TestProfile::is_shared));
}

#[test]
fn tests_run_alone_if_a_batch_takes_long_to_start() {
    let model = Model { millis: &|_| 2, batch_millis: Some(1_500), is_novel: &|_| true };
    let (entries, batches) = simulate(vec![test(2); 3], &model);
    assert!(batches.len() < 10);
    assert!(entries.iter().all(|entry| entry.alone.runs > 500));
}

#[test]
fn slow_suite_gives_all_dates_to_the_tests_that_read_them() {
    let mut entries = vec![sequential(500, false); 40];
    entries.push(sequential(1, true));
    entries.push(Entry { name: None, fits_batch: false, ..test(20_000) });
    let millis = |index| match index {
        40 => 1,
        41 => 20_000,
        _ => 500,
    };
    let model = Model { millis: &millis, batch_millis: Some(100), is_novel: &|_| false };
    let (entries, _) = simulate(entries, &model);
    assert_eq!(entries[40].dates, protosim_search::nemesis::SPECIAL_DATES);
    assert_eq!(entries[..40].iter().map(|entry| entry.dates).sum::<u64>(), 12);
}

#[test]
fn date_is_left_out_if_the_runner_could_not_start_in_time() {
    let has_date = |boot_ns| {
        let entries = vec![sequential(500, true), sequential(500, true)];
        let mut queue = TestQueue::new(entries, Budget::Time(MINUTE), true);
        queue.boot_ns = boot_ns;
        let mut work = std::iter::from_fn(|| queue.take(&mut None)).take(10);
        work.any(|work| matches!(work, Work::Batch(Batch { date: Some(_), .. })))
    };
    assert!(has_date(MINUTE / 4));
    assert!(!has_date(MINUTE));
}

#[test]
fn batches_grow_with_their_overhead() {
    let largest_batch = |millis| {
        let model = Model { millis: &|_| 10, batch_millis: Some(millis), is_novel: &|_| false };
        let (_, batches) = simulate(vec![test(10); 1_000], &model);
        batches.iter().map(|batch| batch.seats.len()).max().unwrap()
    };
    assert!(largest_batch(1_000) > largest_batch(10));
}
