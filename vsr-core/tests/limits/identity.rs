//! Disks and clusters that must not be mixed up, and disks that went back in time.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Effects, Event, Halt, Input, Status, Zone};
use vsr_core::message::{Command, Message};
use vsr_core::number::{DiskId, ReplicaIndex};
use vsr_core::time::Duration;

use crate::world::{Parcel, SECOND, World};

/// A cluster of three with some answered operations.
fn working() -> World {
    let mut configuration = Configuration::of(3);
    configuration.checkpoint_interval = 16;
    let mut world = World::of(configuration);
    world.call();
    world.grow();
    world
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
fn initial_member_that_starts_after_the_others_is_named_in_the_log() {
    let mut world = World::of(Configuration::of(3));
    world.crash(2);
    world.call();
    world.grow();
    world.start(2);
    settle(&mut world);
    let clusters: Vec<_> = (0..3).map(|replica| world.replica(replica).cluster()).collect();
    assert!(!clusters[0].is_none());
    assert_eq!(clusters, [clusters[0]; 3]);
    world.run(SECOND);
    assert_eq!(world.replica(0).member(ReplicaIndex::new(2)), Some(DiskId::new(3)));
}

/// The root of r0 reaches no other replica, and the others make one without r0.
#[test]
fn initial_member_whose_own_root_is_replaced_is_a_member() {
    let mut world = World::of(Configuration::of(3));
    assert!(world.run_until(SECOND, |world| world.replica(0).is_primary()));
    let lost = world.replica(0).cluster();
    world.crash(0);
    world.parcels.clear();
    world.call();
    world.grow();
    assert!(world.replica(1).cluster() != lost && world.replica(1).first_disks()[0].is_none());
    world.start(0);
    settle(&mut world);
    world.crash(1);
    world.is_load_on = true;
    world.call();
    world.grow();
}

#[test]
fn disk_that_was_formatted_for_a_new_cluster_is_refused() {
    let mut world = working();
    world.run(SECOND);
    world.crash(1);
    world.disks[1].zones.clear();
    let mut effects = Effects::new();
    world.format(1, &mut effects).expect("blank");
    world.carry_out(1, &mut effects);
    world.start(1);
    world.run(SECOND);
    assert_eq!(world.halts(), [None, Some(Halt::UnknownDisk), None]);
    world.grow();
}

/// Starts a replica that does not trust its disk.
fn restart_with_distrust(world: &mut World, replica: usize) {
    let mut configuration = world.configurations[replica];
    configuration.distrusts_disk = true;
    world.restart_with(replica, configuration);
}

/// r1 goes back to an old copy of its disk while r2 lags behind and r0 is down. Only r0 has the
/// last operations then, so the other two must wait for it.
#[test]
fn disk_that_went_back_in_time_does_not_vote() {
    let mut world = working();
    world.crash(2);
    let copy = world.disks[1].clone();
    world.grow();
    (0..2).for_each(|replica| world.crash(replica));
    world.disks[1] = copy;
    restart_with_distrust(&mut world, 1);
    world.start(2);
    let answers = world.answer_count();
    world.run(SECOND);
    assert_eq!(world.answer_count(), answers, "a lost operation was overwritten");
    assert!(!world.replica(1).votes());
    world.start(0);
    world.grow();
    settle(&mut world);
}

#[test]
fn majority_that_distrusts_its_disks_waits_for_an_operator() {
    let mut world = working();
    let trusting = world.configurations[0];
    // The primary goes on for a moment, and must not make the others give up their identities.
    (1..3).for_each(|replica| restart_with_distrust(&mut world, replica));
    world.run(SECOND);
    assert!(!world.replica(1).votes() && !world.replica(2).votes());
    world.restart_with(1, trusting);
    world.grow();
    settle(&mut world);
}

/// Restarts one primary after the other.
fn change_views(world: &mut World, count: usize) {
    for _ in 0..count {
        let primary = world.primary().expect("the cluster works");
        world.crash(primary);
        world.start(primary);
        let enough = world.answer_count() + 2;
        assert!(world.run_until(SECOND.times(10), |world| world.answer_count() >= enough));
    }
}

/// r1 misses operations, and r2 loses them by going back to a copy that it trusts. Then the two go
/// on without r0. Both sides may go through views, and through several laps of the log.
#[test]
fn replica_keeps_what_the_others_have_lost() {
    let cases = [(0, 0, 1), (0, 0, 8), (0, 3, 8), (3, 0, 1), (3, 0, 8), (2, 2, 8), (1, 20, 8)];
    for case @ (own_views, other_views, rounds) in cases {
        let mut configuration = Configuration::of(3);
        (configuration.slots, configuration.checkpoint_interval) = (64, 16);
        let mut world = World::of(configuration);
        world.call();
        world.grow();
        world.crash(1);
        let copy = world.disks[2].clone();
        change_views(&mut world, own_views);
        world.grow();
        (0..3).for_each(|replica| world.crash(replica));
        let kept = world.disks[0].clone();
        world.disks[2] = copy;
        (1..3).for_each(|replica| world.start(replica));
        // Another client, because the first one knows of lost operations.
        world.callers.clear();
        world.call();
        (0..rounds).for_each(|_| world.grow());
        change_views(&mut world, other_views);
        world.is_load_on = false;
        // A supervisor starts it again.
        for _ in 0..2 {
            world.start(0);
            world.run(SECOND);
            assert_eq!(world.halts(), [Some(Halt::Forked), None, None], "{case:?}");
        }
        for zone in [Zone::Prepares, Zone::Snapshots] {
            assert!(
                world.disks[0].zones[&zone].starts_with(&kept.zones[&zone]),
                "{case:?}: {zone:?}"
            );
        }
    }
}

/// Without its checkpoint, r0 has no timelines to compare. The checkpoint of the others is of the
/// same operation as its own, and it accepts that one because its view is later than theirs.
#[test]
fn replica_with_a_corrupt_checkpoint_halts_at_a_fork() {
    let mut configuration = Configuration::of(3);
    configuration.slots = 128;
    configuration.checkpoint_interval = 32;
    let mut world = World::of(configuration);
    let reach_checkpoint = |world: &mut World, replica: usize| {
        while world.replica(replica).checkpoint().get() < 32 {
            world.execute(b"12345678");
        }
    };
    world.execute(b"12345678");
    world.run(SECOND);
    world.crash(1);
    let copy = world.disks[2].clone();
    for _ in 0..3 {
        world.execute(b"12345678");
        let primary = world.primary().expect("it has answered");
        world.crash(primary);
        world.start(primary);
        world.run(SECOND);
    }
    reach_checkpoint(&mut world, 0);
    (0..3).for_each(|replica| world.crash(replica));
    world.disks[2] = copy;
    (1..3).for_each(|replica| world.start(replica));
    world.callers.clear();
    reach_checkpoint(&mut world, 1);

    world.disks[0].zones.remove(&Zone::Snapshots);
    world.start(0);
    world.run(SECOND);
    assert_eq!(world.halts(), [Some(Halt::Forked), None, None]);
}

/// After a crash, the replica would have its old identity, and the cluster the new one.
#[test]
fn disk_does_not_join_before_its_new_identity_is_durable() {
    let mut world = working();
    settle(&mut world);
    let me = ReplicaIndex::new(2);
    let old = world.replica(0).member(me);
    restart_with_distrust(&mut world, 2);
    assert!(world.run_until(SECOND, |world| world.events.contains(&(2, Event::Rejoining))));
    world.parcels.retain(|_, parcel| !matches!(parcel, Parcel::Written(2, ..)));
    world.run(SECOND);
    assert_eq!(world.replica(0).member(me), old);
}

/// The original may have joined and voted after the copy was taken.
#[test]
fn old_copy_of_a_joining_disk_gets_a_new_identity() {
    let mut world = working();
    let (me, disk, mut effects) = (ReplicaIndex::new(2), DiskId::new(77), Effects::new());
    world.crash(2);
    world.disks[2].zones.clear();
    vsr_core::format_replacement(&world.configurations[2], me, disk, &[], &[], &mut effects)
        .expect("the disk is blank");
    world.carry_out(2, &mut effects);
    let copy = world.disks[2].clone();
    world.start(2);
    settle(&mut world);
    assert_eq!(world.replica(0).member(me), Some(disk));
    world.disks[2] = copy;
    restart_with_distrust(&mut world, 2);
    // The copy gets the answers of the others before it learns that the original has joined.
    let is_late = |parcel: &Parcel| {
        let Parcel::Message(2, message) = parcel else { return false };
        !matches!(message.command, Command::RecoveryResponse(_))
    };
    let end = world.now.plus(SECOND);
    while !world.events.contains(&(2, Event::Rejoining)) {
        assert!(world.now < end, "the copy gets no answers");
        world.run(Duration::from_us(100));
        world.parcels.retain(|_, parcel| !is_late(parcel));
    }
    world.run(SECOND);
    settle(&mut world);
    assert_ne!(world.replica(0).member(me), Some(disk));
}

/// A working cluster in which r2 has never run. So its log names no disk for r2.
fn with_an_unnamed_member() -> World {
    let mut world = World::of(Configuration::of(3));
    world.crash(2);
    world.call();
    world.grow();
    world.is_load_on = false;
    world
}

/// Repeats the request, as an operator does.
fn remove(world: &mut World, replica: ReplicaIndex) {
    let primary = world.primary().expect("the cluster works");
    for _ in 0..20 {
        world.step(primary, Input::Remove(replica));
        world.run(Duration::from_ms(30));
    }
    assert_eq!(world.replica(primary).member(replica), None);
}

/// All places but one of a restored cluster are like this one.
#[test]
fn distrusted_new_disk_joins_a_removed_place_that_never_had_a_disk() {
    let mut world = with_an_unnamed_member();
    let (me, disk, mut effects) = (ReplicaIndex::new(2), DiskId::new(77), Effects::new());
    remove(&mut world, me);
    world.disks[2].zones.clear();
    vsr_core::format_replacement(&world.configurations[2], me, disk, &[], &[], &mut effects)
        .expect("the disk is blank");
    world.carry_out(2, &mut effects);
    restart_with_distrust(&mut world, 2);
    settle(&mut world);
}

/// The others cannot tell this disk from a new one, so they reply to its `Recovery`.
#[test]
fn distrusted_initial_member_does_not_return_after_its_removal() {
    let hold_all_but = |world: &mut World, is_delivered: fn(&Command) -> bool| {
        world.take_held();
        world.hold(
            move |parcel| matches!(parcel, Parcel::Message(2, it) if !is_delivered(&it.command)),
        );
    };
    let mut world = with_an_unnamed_member();
    hold_all_but(&mut world, |command| !matches!(command, Command::RecoveryResponse(_)));
    restart_with_distrust(&mut world, 2);
    world.run(SECOND);

    // It gets the entries of its removal, but does not learn that they are committed.
    hold_all_but(&mut world, |command| matches!(command, Command::Prepare(_)));
    remove(&mut world, ReplicaIndex::new(2));
    hold_all_but(&mut world, |command| matches!(command, Command::RecoveryResponse(_)));
    world.run(SECOND);
    assert!(!world.events.contains(&(2, Event::Rejoining)));

    world.hold(|_| false);
    world.run(SECOND);
    assert_eq!(world.halts(), [None, None, Some(Halt::Removed)]);
}

/// In a later view, a replica ignores the log that says that it was removed.
#[test]
fn removed_replica_stops_although_it_is_in_a_later_view() {
    let mut world = working();
    settle(&mut world);
    let (me, cluster) = (ReplicaIndex::new(2), world.replica(0).cluster());
    let view = world.replica(0).view();
    world.crash(2);
    remove(&mut world, me);
    world.start(2);
    assert!(world.run_until(SECOND, |world| world.replica(2).status() == Status::Normal));
    // Old votes of the others arrive only now.
    for from in [0, 1].map(ReplicaIndex::new) {
        let disk = world.replica(0).member(from).expect("it is a member");
        let (agreement, command) = (world.configurations[0].agreement(), Command::StartViewChange);
        let vote = Message { cluster, from, disk, view, agreement, clock: 0, command };
        world.step(2, Input::Message(vote));
    }
    assert!(world.replica(2).view() > view);
    world.run(SECOND);
    assert_eq!(world.halts(), [None, None, Some(Halt::Removed)]);
}
