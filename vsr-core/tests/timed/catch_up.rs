//! A replica that was away has much to fetch. It must catch up under load, and a quorum that needs
//! it must answer again.

use vsr_core::configuration::Configuration;
use vsr_core::message::Command;
use vsr_core::time::Duration;

use super::world::{R0, R1, R2, World};
use crate::world::{Line, Parcel};

const MINUTE: Duration = Duration::from_ms(60_000);
const NO_PAUSE: Duration = Duration::ZERO;

/// The largest body whose entry fits into one sector. This halves the memory for a long log.
const ONE_SECTOR: u32 = 3_840;

/// A quick disk: 100 microseconds, 2 GB/s.
const DISK: Line = Line::new(Duration::from_us(100), 2_000);

/// A local network with a round trip of one millisecond, and 1 GB/s.
const LOCAL: Line = Line::new(Duration::from_us(500), 1_000);

/// Runs until the cluster has executed `count` more operations.
fn execute(world: &mut World, count: u64) {
    let end = world.commit().plus(count);
    assert!(world.run_until(MINUTE, |world| world.commit() >= end));
}

/// r2 misses `missed` operations and restarts. Before it has caught up, the primary fails
/// permanently.
///
/// The other two are a healthy quorum: they must answer within `timeout`.
fn quorum_needs_a_replica_that_was_away(mut world: World, missed: u64, timeout: Duration) {
    execute(&mut world, 500);
    world.crash(R2);
    execute(&mut world, missed);
    world.start(R2);
    world.run(Duration::from_ms(20));
    assert!(!world.has_caught_up(R2, 64), "there is nothing left to fetch");
    let primary = world.primary().expect("it answers");
    world.crash(primary);
    // Its last replies are still on their way.
    world.run(Duration::from_ms(10));
    let answers = world.answers.len();
    let is_answered = world.run_until(timeout, |world| world.answers.len() > answers);
    assert!(is_answered, "no answer in {timeout:?}: {}", world.describe());
}

#[test_kind::slow]
fn quorum_answers_once_a_member_has_fetched_a_large_state() {
    // Round trips of 5 ms; and a link of 10 MB/s, on which the transfer takes longer than any view
    // lasts without progress.
    let links = [
        (Line::new(Duration::from_us(2_500), 1_000), Duration::from_ms(2_000)),
        (SLOW, Duration::from_ms(6_000)),
    ];
    for (link, timeout) in links {
        let mut world = World::with_lines(Configuration::of(3), 40 << 20, link, DISK);
        world.load(8, NO_PAUSE);
        quorum_needs_a_replica_that_was_away(world, 1_500, timeout);
    }
}

#[test_kind::slow]
fn quorum_answers_once_a_member_has_fetched_a_long_log() {
    let mut configuration = Configuration::of(3);
    configuration.pipeline_max = 64;
    configuration.slots = 1 << 18;
    configuration.body_size_max = ONE_SECTOR;
    configuration.checkpoint_interval = 1 << 16;
    let mut world = World::with_lines(configuration, 0, LOCAL, DISK);
    world.load(60, NO_PAUSE);
    quorum_needs_a_replica_that_was_away(world, 80_000, Duration::from_ms(3_000));
}

/// r2 misses `missed` operations. When it restarts, r0 fails permanently. After `first`, the
/// transfer to r2 stalls, which ends the view.
///
/// Then the cluster must answer within `rest`. This is too short for r2 to fetch everything from
/// the beginning.
fn view_ends_while_a_replica_fetches(
    mut world: World,
    missed: u64,
    (first, rest): (Duration, Duration),
) {
    execute(&mut world, 100);
    world.crash(R2);
    execute(&mut world, missed);
    world.crash(R0);
    world.run(Duration::from_ms(10));
    world.start(R2);
    let answers = world.answers.len();
    world.run(first);
    let before = world.view_changes(R2);
    world.hold(|parcel| {
        matches!(parcel, Parcel::Message(R2, message) if matches!(
            message.command,
            Command::Checkpoint(_) | Command::Headers(_) | Command::Repaired(_)
        ))
    });
    world.run(Duration::from_ms(900));
    assert!(world.view_changes(R2) > before, "a stalled view is abandoned");
    assert_eq!(world.answers.len(), answers, "nothing was left to fetch");
    world.hold(|_| false);
    let is_answered = world.run_until(rest, |world| world.answers.len() > answers);
    assert!(is_answered, "{}", world.describe());
}

/// A link of 10 MB/s.
const SLOW: Line = Line::new(Duration::from_us(500), 10);

#[test]
fn fetched_pieces_of_a_checkpoint_outlive_a_view_change() {
    let mut world = World::with_lines(Configuration::of(3), 20 << 20, SLOW, DISK);
    world.load(8, NO_PAUSE);
    // All of it takes 2.1 s, and half a second passes before it begins.
    let times = (Duration::from_ms(2_100), Duration::from_ms(1_400));
    view_ends_while_a_replica_fetches(world, 1_500, times);
}

#[test]
fn fetched_log_entries_outlive_a_view_change() {
    let mut configuration = Configuration::of(3);
    configuration.slots = 1 << 18;
    configuration.body_size_max = ONE_SECTOR;
    configuration.checkpoint_interval = 1 << 16;
    let mut world = World::with_lines(configuration, 0, SLOW, DISK);
    world.load(8, NO_PAUSE);
    // Headers take 1 s, and then entries 1.3 s.
    let times = (Duration::from_ms(1_900), Duration::from_ms(1_600));
    view_ends_while_a_replica_fetches(world, 40_000, times);
}

/// r2 fetches from r1, which fails permanently. r0 has restarted and also has everything.
#[test]
fn view_is_abandoned_when_its_source_fails() {
    let mut world = World::with_lines(Configuration::of(3), 20 << 20, SLOW, DISK);
    world.load(8, NO_PAUSE);
    execute(&mut world, 100);
    world.crash(R2);
    execute(&mut world, 1_500);
    world.crash(R0);
    world.start(R2);
    world.run(Duration::from_ms(1_000));
    world.crash(R1);
    world.start(R0);
    let answers = world.answers.len();
    let is_answered =
        world.run_until(Duration::from_ms(4_000), |world| world.answers.len() > answers);
    assert!(is_answered, "{}", world.describe());
}

/// r2 misses 2,000 operations and restarts while clients continue at full speed.
fn replica_comes_back_under_load(mut world: World) {
    execute(&mut world, 500);
    world.crash(R2);
    execute(&mut world, 2_000);
    let before = (world.answers.len(), world.now);
    world.run(Duration::from_ms(500));
    let rate = world.answers.len() - before.0;
    world.start(R2);
    let is_back = world.run_until(Duration::from_ms(2_000), |world| world.has_caught_up(R2, 64));
    assert!(is_back, "{}", world.describe());
    // It stays up to date and slows the others down only a little.
    let answers = world.answers.len();
    for _ in 0..10 {
        world.run(Duration::from_ms(50));
        assert!(world.has_caught_up(R2, 300));
    }
    assert!(world.answers.len() - answers > rate * 3 / 4);
}

#[test]
fn replica_catches_up_under_full_load_by_checkpoint() {
    for ballast in [100, 1 << 20, 4 << 20] {
        let mut world = World::with_lines(Configuration::of(3), ballast, LOCAL, DISK);
        world.load(16, NO_PAUSE);
        replica_comes_back_under_load(world);
    }
}

#[test]
fn replica_catches_up_under_full_load_by_log() {
    let mut configuration = Configuration::of(3);
    configuration.pipeline_max = 64;
    configuration.slots = 1 << 17;
    configuration.checkpoint_interval = 1 << 15;
    let mut world = World::with_lines(configuration, 100, LOCAL, DISK);
    world.load(60, NO_PAUSE);
    replica_comes_back_under_load(world);
}

/// The disks limit the rate of checkpoints, and checkpoints limit the rate of new operations.
#[test]
fn replica_catches_up_where_disks_limit_the_load() {
    let disk = Line::new(Duration::from_us(100), 200);
    let mut world = World::with_lines(Configuration::of(3), 16 << 20, LOCAL, disk);
    world.load(16, NO_PAUSE);
    replica_comes_back_under_load(world);
}

/// 64 MiB of state, a constant load, ten minutes without r2. It catches up, and the cluster
/// survives the next failure.
#[test_kind::slow]
fn replica_that_was_away_for_minutes_can_replace_another_one() {
    let mut configuration = Configuration::of(3);
    configuration.slots = 1 << 14;
    configuration.checkpoint_interval = 1 << 12;
    configuration.snapshot_size_max = 65 << 20;
    let mut world = World::with_lines(configuration, 64 << 20, LOCAL, DISK);
    world.load(8, Duration::from_ms(100));
    world.run(Duration::from_ms(1_000));
    world.crash(R2);
    world.run(MINUTE.times(10));
    world.start(R2);
    assert!(world.run_until(Duration::from_ms(5_000), |world| world.has_caught_up(R2, 8)));
    world.crash(world.primary().expect("it answers"));
    for _ in 0..10 {
        let answers = world.answers.len();
        world.run(Duration::from_ms(1_000));
        assert!(world.answers.len() > answers + 60, "{}", world.describe());
    }
}
