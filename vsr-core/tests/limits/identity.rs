//! Disks and clusters that must not be mixed up, and disks that went back in time.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Effects, Halt, Input};
use vsr_core::time::Duration;

use super::world::World;

const SECOND: Duration = Duration::from_ms(1_000);

/// A cluster of three with some answered operations.
fn working() -> World {
    let mut configuration = Configuration::of(3);
    configuration.checkpoint_interval = 16;
    let mut world = World::of(configuration);
    world.call();
    grow(&mut world);
    world
}

/// Waits for more answers.
fn grow(world: &mut World) {
    let enough = world.answer_count() + 20;
    assert!(world.run_until(SECOND, |world| world.answer_count() >= enough), "no answers");
}

fn is_whole(world: &World) -> bool {
    (0..3).all(|replica| world.lost_at(replica) == 0 && world.replica(replica).votes())
}

/// Ends the load. All replicas must vote and have all answered operations.
fn settle(world: &mut World) {
    world.is_load_on = false;
    assert!(world.run_until(SECOND, |world| is_whole(world) && world.is_settled()));
    assert_eq!(world.halts(), [None; 3]);
}

#[test]
fn replica_that_starts_after_the_others_joins_on_its_own() {
    let mut world = World::of(Configuration::of(3));
    world.crash(2);
    world.call();
    grow(&mut world);
    world.start(2);
    settle(&mut world);
    let clusters: Vec<_> = (0..3).map(|replica| world.replica(replica).cluster()).collect();
    assert!(!clusters[0].is_none());
    assert_eq!(clusters, [clusters[0]; 3]);
}

/// The root of r0 reaches no other replica, and the others make one without r0.
#[test]
fn replica_whose_own_root_is_replaced_joins_on_its_own() {
    let mut world = World::of(Configuration::of(3));
    assert!(world.run_until(SECOND, |world| world.replica(0).is_primary()));
    let lost = world.replica(0).cluster();
    world.crash(0);
    world.parcels.clear();
    world.call();
    grow(&mut world);
    assert!(world.replica(1).cluster() != lost && world.replica(1).first_disks()[0].is_none());
    world.start(0);
    settle(&mut world);
    world.crash(1);
    world.is_load_on = true;
    world.call();
    grow(&mut world);
}

#[test]
fn disk_that_was_formatted_for_a_new_cluster_is_refused() {
    let mut world = working();
    world.crash(1);
    world.disks[1].clear();
    let mut effects = Effects::new();
    world.format(1, &mut effects).expect("blank");
    world.carry_out(1, &mut effects);
    world.start(1);
    world.run(SECOND);
    assert_eq!(world.halts(), [None, Some(Halt::UnknownDisk), None]);
    grow(&mut world);
}

/// r1 goes back to an old copy of its disk while r2 lags behind and r0 is down. Only r0 has the
/// last operations then, so the other two must wait for it.
#[test]
fn disk_that_went_back_in_time_does_not_vote() {
    // The copy was made while r1 was stopped, or while it worked.
    for is_stopped in [true, false] {
        let mut world = working();
        if is_stopped {
            world.crash(1);
        }
        let copy = world.disks[1].clone();
        if is_stopped {
            world.start(1);
        }
        grow(&mut world);
        if !is_stopped {
            // r2 stores what it remembers of r1 when it is told to stop.
            world.step(2, Input::Drain);
            world.run(Duration::from_ms(10));
        }
        world.crash(2);
        grow(&mut world);
        (0..2).for_each(|replica| world.crash(replica));
        world.disks[1] = copy;
        (1..3).for_each(|replica| world.start(replica));
        let answers = world.answer_count();
        world.run(SECOND);
        assert_eq!(world.answer_count(), answers, "a lost operation was overwritten");
        assert!(!world.replica(1).votes());
        world.start(0);
        grow(&mut world);
        settle(&mut world);
    }
}

/// All others go back to old copies, so no replica remembers the last operations but r0.
#[test]
fn replica_keeps_what_the_others_have_lost() {
    let mut world = working();
    (0..3).for_each(|replica| world.crash(replica));
    let mut copies = world.disks.clone();
    (0..3).for_each(|replica| world.start(replica));
    grow(&mut world);
    let kept = world.replica(0).op();
    (0..3).for_each(|replica| world.crash(replica));
    copies[0] = world.disks[0].clone();
    world.disks = copies;
    (1..3).for_each(|replica| world.start(replica));
    // Another client, because the first one knows of lost operations.
    world.callers.clear();
    world.call();
    grow(&mut world);
    world.start(0);
    world.run(SECOND);
    assert_eq!(world.halts(), [Some(Halt::Forked), None, None]);
    // The operations are still on its disk.
    (1..3).for_each(|replica| world.crash(replica));
    world.start(0);
    world.run(SECOND);
    assert_eq!(world.replica(0).op(), kept);
}
