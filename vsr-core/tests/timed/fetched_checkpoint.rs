//! A fetched checkpoint replaces the state while log entries are still being written.

use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::message::{Command, GetCheckpoint, Message};
use vsr_core::number::{DiskId, OpNumber, ViewNumber};
use vsr_core::time::Duration;
use vsr_core::token::Subject;

use super::world::{R0, R1, R2, World};
use crate::world::{Line, Parcel, SECOND, index};

/// A log of 32 operations, a checkpoint after every eighth, and one client that sends requests on
/// demand.
pub(super) fn cluster() -> World {
    let mut configuration = Configuration::of(3);
    configuration.slots = 32;
    configuration.checkpoint_interval = 8;
    let link = Line::new(Duration::from_us(50), 1_000);
    let mut world =
        World::with_lines(configuration, 0, link, Line::new(Duration::from_us(20), 1_000));
    world.call();
    world
}

/// Sends requests until the log of `of` ends at `op`.
pub(super) fn fill_log(world: &mut World, of: usize, op: u64) {
    while world.replica(of).op() < OpNumber::new(op) {
        let before = world.answers.len();
        world.submit(0);
        assert!(world.run_until(SECOND, |world| world.answers.len() > before), "no answer");
    }
    assert_eq!(world.replica(of).op(), OpNumber::new(op));
}

/// Matches the completion of a write by r2 that puts an entry into `slot`.
fn is_entry(parcel: &Parcel, slot: u32) -> bool {
    is_written(parcel, |subject| subject == Subject::Prepare(slot))
}

/// Matches the completion of a write by r2 that puts redundant headers into slots 0 to 15.
fn is_headers(parcel: &Parcel) -> bool {
    is_written(parcel, |subject| subject == Subject::HeaderSector(0))
}

/// Matches the completion of the write that makes a superblock of r2 durable.
fn is_superblock(parcel: &Parcel) -> bool {
    is_written(parcel, |subject| matches!(subject, Subject::SuperblockCopy(2 | 3)))
}

pub(super) fn is_written(parcel: &Parcel, wanted: impl Fn(Subject) -> bool) -> bool {
    matches!(parcel, Parcel::Written(R2, _, token, _) if Subject::of(*token).is_some_and(wanted))
}

fn is_checkpoint(parcel: &Parcel) -> bool {
    matches!(parcel, Parcel::Message(R2, message) if matches!(message.command, Command::Checkpoint(_)))
}

/// r2 crashes between the two writes of operation 10. Its disk has the entry, but not the redundant
/// header.
fn crash_between_both_rings(world: &mut World) {
    fill_log(world, R0, 9);
    world.run(SECOND);
    world.hold(|parcel| is_entry(parcel, 10));
    fill_log(world, R0, 10);
    assert!(world.run_until(SECOND, |world| world.holds(|parcel| is_entry(parcel, 10))));
    world.crash(R2);
    world.hold(|_| false);
}

/// Delivers a delayed checkpoint request of r2 to `peer`.
fn ask_for_checkpoint(world: &mut World, peer: usize) {
    let (op, checksum) = (OpNumber::ZERO, Checksum::ZERO);
    let question = Message {
        cluster: world.cluster,
        from: index(R2),
        disk: DiskId::NONE,
        view: ViewNumber::ZERO,
        clock: 0,
        agreement: world.configurations[0].agreement(),
        command: Command::GetCheckpoint(GetCheckpoint { op, checksum, part: 0, offset: 0 }),
    };
    world.deliver(Parcel::Message(peer, question));
}

#[test]
fn fetched_checkpoint_covers_an_entry_that_is_not_durable_yet() {
    let mut world = cluster();
    crash_between_both_rings(&mut world);
    fill_log(&mut world, R0, 42);
    // r0 prepares operation 43, which overwrites operation 11. r1 has not received it yet, and can
    // still send operation 11 to r2.
    let is_late = |parcel: &Parcel| matches!(parcel, Parcel::Message(R1, message) if matches!(message.command, Command::Prepare(_)));
    world.hold(is_late);
    world.submit(0);
    assert!(world.run_until(SECOND, |world| world.replica(R0).op() == OpNumber::new(43)));

    // r2 restarts. The header of operation 10 and operation 40 are written slowly.
    world.start(R2);
    world.hold(move |parcel| {
        is_late(parcel) || is_headers(parcel) || is_entry(parcel, 8) || is_checkpoint(parcel)
    });
    assert!(world.run_until(SECOND, |world| world.replica(R2).op() == OpNumber::new(40)));
    ask_for_checkpoint(&mut world, R0);

    // The checkpoint of operation 40 is on disk, but the superblock does not name it yet.
    world.hold(move |parcel| {
        is_late(parcel) || is_headers(parcel) || is_entry(parcel, 8) || is_superblock(parcel)
    });
    assert!(world.run_until(SECOND, |world| world.holds(is_superblock)));
    // The header of operation 10 becomes durable first. r2 executes until its next checkpoint is
    // due.
    world.hold(move |parcel| is_late(parcel) || is_entry(parcel, 8) || is_superblock(parcel));
    assert!(world.run_until(SECOND, |world| world.replica(R2).commit() == OpNumber::new(15)));
    // Then the superblock becomes durable, while operation 40 is still being written.
    world.hold(move |parcel| is_late(parcel) || is_entry(parcel, 8));
    assert!(world.run_until(SECOND, |world| world.replica(R2).commit() == OpNumber::new(40)));

    world.hold(|_| false);
    assert!(world.run_until(SECOND, |world| world.has_caught_up(R2, 0)));
    assert_eq!(world.replica(R2).state_machine().count, world.replica(R0).state_machine().count);
    // If r2 executed operations after its durable log, a view change could revert them.
}

#[test]
fn fetched_checkpoint_stays_in_the_log_when_the_view_ends() {
    let mut world = cluster();
    crash_between_both_rings(&mut world);
    // r0 restarts, which ends view 0. r1 leads view 1.
    world.crash(R0);
    world.start(R0);
    assert!(world.run_until(SECOND, |world| world.primary() == Some(R1)));
    fill_log(&mut world, R1, 36);

    // r2 restarts and writes the log of view 1. The header of operation 10 and operation 36 are
    // slow.
    world.start(R2);
    world.hold(|parcel| is_headers(parcel) || is_entry(parcel, 4));
    assert!(world.run_until(SECOND, |world| world.replica(R2).op() == OpNumber::new(36)));
    ask_for_checkpoint(&mut world, R1);
    world.hold(|parcel| is_headers(parcel) || is_entry(parcel, 4) || is_superblock(parcel));
    assert!(world.run_until(SECOND, |world| world.holds(is_superblock)));
    // The header of operation 10 becomes durable first, then the superblock that names the
    // checkpoint.
    world.hold(|parcel| is_entry(parcel, 4) || is_superblock(parcel));
    world.run(Duration::from_ms(1));
    world.hold(|parcel| is_entry(parcel, 4));
    assert!(world.run_until(SECOND, |world| world.replica(R2).commit() == OpNumber::new(32)));

    // r1 restarts, which ends view 1 before r2 has its whole log.
    world.crash(R1);
    world.start(R1);
    world.run(SECOND);
    world.hold(|_| false);
    assert!(world.run_until(SECOND, |world| world.has_caught_up(R2, 0)));
    assert_eq!(world.replica(R2).state_machine().count, world.replica(R1).state_machine().count);
    // If r2 truncated its log to that of view 0, it would lose executed operations.
}
