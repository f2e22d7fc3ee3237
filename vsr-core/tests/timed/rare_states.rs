//! States that need several delays at once, so that seeds hardly ever reach them.

use std::cell::Cell;

use vsr_core::client::ClientInput;
use vsr_core::configuration::Configuration;
use vsr_core::io::Status;
use vsr_core::message::{Command, Message};
use vsr_core::number::OpNumber;
use vsr_core::time::Duration;
use vsr_core::token::Subject;

use super::fetched_checkpoint::{cluster, fill_log, is_written};
use super::world::{R0, R1, R2, World};
use crate::world::{Line, Parcel, SECOND};

fn is_message(parcel: &Parcel, wanted: impl Fn(usize, &Message) -> bool) -> bool {
    matches!(parcel, Parcel::Message(to, message) if wanted(*to, message))
}

#[test]
fn new_primary_answers_no_read_before_it_has_executed_the_log_of_its_view() {
    let mut world = cluster();
    let reader = world.callers.len();
    world.call();
    world.submit(reader);
    world.run(SECOND);
    fill_log(&mut world, R0, 5);
    // A client knows operation 5, but r1 does not know that it is committed.
    world.crash(R0);
    let is_ack =
        |parcel: &Parcel| is_message(parcel, |_, it| matches!(it.command, Command::PrepareOk(_)));
    world.hold(move |parcel| is_ack(parcel) || matches!(parcel, Parcel::Request(R0, _)));
    assert!(world.run_until(SECOND, |world| world.primary() == Some(R1)));
    world.step_client(reader, ClientInput::Read([].into()));
    world.run(Duration::from_ms(1));
    let request = world.take_held().into_iter().find_map(|parcel| {
        if let Parcel::Request(R0, request) = parcel { Some(request) } else { None }
    });
    let answers = world.answers.len();
    world.deliver(Parcel::Request(R1, request.expect("the reader asks the old primary")));
    world.run(Duration::from_ms(10));
    assert_eq!(world.answers.len(), answers, "the read is stale");
    assert_eq!(world.replica(R1).commit(), OpNumber::new(4));
    world.hold(|_| false);
    assert!(world.run_until(SECOND, |world| world.answers.len() > answers));
}

#[test]
fn restart_restores_a_log_that_fills_all_slots() {
    let mut world = cluster();
    world.hold(|parcel| is_written(parcel, |subject| subject == Subject::CheckpointIndex));
    fill_log(&mut world, R0, 32);
    assert!(world.run_until(SECOND, |world| world.replica(R2).durable() == OpNumber::new(32)));
    assert_eq!(world.replica(R2).checkpoint(), OpNumber::ZERO);
    world.crash(R2);
    world.hold(|parcel| is_message(parcel, |to, _| to == R2));
    world.start(R2);
    assert!(world.run_until(SECOND, |world| world.replica(R2).status() == Status::Normal));
    assert_eq!(world.replica(R2).op(), OpNumber::new(32), "r2 has acknowledged this operation");
}

/// r0 has prepared operation 5 alone. The others have committed another one in view 1.
fn cluster_with_a_deposed_primary() -> World {
    let mut world = cluster();
    fill_log(&mut world, R0, 4);
    world.hold(|parcel| is_message(parcel, |to, message| to == R0 || message.from.index() == R0));
    world.submit(0);
    let answers = world.answers.len();
    assert!(world.run_until(SECOND, |world| world.answers.len() > answers));
    assert_eq!((world.primary(), world.replica(R0).op()), (Some(R1), OpNumber::new(5)));
    world.take_held();
    world
}

/// After a crash, the superblock would describe the old log, and the slot hold the new one.
#[test]
fn truncated_entry_is_not_overwritten_before_the_truncation_is_durable() {
    let subject = |parcel: &Parcel| {
        if let Parcel::Written(R0, _, token, _) = parcel { Subject::of(*token) } else { None }
    };
    let is_copy =
        move |parcel: &Parcel| matches!(subject(parcel), Some(Subject::SuperblockCopy(_)));
    let is_slot = move |parcel: &Parcel| subject(parcel) == Some(Subject::Prepare(5));
    let is_overwritten_after = |copies: u32| {
        let (mut world, written) = (cluster_with_a_deposed_primary(), Cell::new(0));
        world.hold(move |parcel| {
            is_slot(parcel) || is_copy(parcel) && written.replace(written.get() + 1) >= copies
        });
        world.run(SECOND);
        assert!(!world.holds(is_slot) || !world.holds(is_copy), "after {copies} copies");
        world.holds(is_slot)
    };
    assert!((0..16).any(is_overwritten_after));
}

/// r2 waits for the log after the checkpoint of r1, and gets a later checkpoint instead. r1 fails
/// during that transfer, and r0 has only a still later one.
#[test]
fn stuck_transfer_takes_a_checkpoint_from_any_replica() {
    let mut configuration = Configuration::of(5);
    (configuration.slots, configuration.checkpoint_interval) = (32, 8);
    let line = Line::new(Duration::from_us(50), 1_000);
    let mut world = World::with_lines(configuration, 1 << 20, line, line);
    world.call();
    world.crash(R2);
    fill_log(&mut world, R0, 44);
    // r2 gets checkpoints only from r1, and no entries.
    let is_withheld = |parcel: &Parcel, offset_max: u32| {
        is_message(parcel, |to, message| {
            to == R2
                && if let Command::Checkpoint(piece) = &message.command {
                    message.from.index() != R1 || piece.offset > offset_max
                } else {
                    !matches!(message.command, Command::Commit(_))
                }
        })
    };
    world.hold(move |parcel| is_withheld(parcel, u32::MAX));
    world.start(R2);
    assert!(
        world.run_until(Duration::from_ms(10_000), |world| world.replica(R2).commit().get() == 40)
    );
    // r1 forgets the log that it kept for r2.
    world.hold(|parcel| is_message(parcel, |to, message| to == R2 || message.from.index() == R2));
    fill_log(&mut world, R0, 84);
    world.crash(R1);
    world.start(R1);
    world.hold(move |parcel| is_withheld(parcel, 0));
    assert!(world.run_until(SECOND, |world| world.transfers(R2) == 2));
    world.crash(R1);
    fill_log(&mut world, R0, 124);
    world.take_held();
    world.hold(|_| false);
    // It takes longer than this to give up r1 as the source of the log.
    let has_caught_up = world.run_until(Duration::from_ms(400), |world| world.has_caught_up(R2, 0));
    assert!(has_caught_up, "{}", world.describe());
}

/// A cluster in which r2 needs a checkpoint, and the first piece that a peer sends to it.
fn cluster_and_first_piece(ballast: usize) -> (World, Parcel) {
    let mut configuration = Configuration::of(3);
    configuration.slots = 32;
    configuration.checkpoint_interval = 8;
    let line = Line::new(Duration::from_us(50), 1_000);
    let mut world = World::with_lines(configuration, ballast, line, line);
    world.call();
    world.crash(R2);
    fill_log(&mut world, R0, 44);
    let is_piece =
        |parcel: &Parcel| is_message(parcel, |_, it| matches!(it.command, Command::Checkpoint(_)));
    world.hold(is_piece);
    world.start(R2);
    assert!(world.run_until(SECOND, |world| world.holds(is_piece)));
    let piece = world.take_held().into_iter().next().expect("a piece is held");
    world.hold(|_| false);
    (world, piece)
}

/// The first source may have had a wrong state, a forked log or the format of another release. The
/// cluster is idle, so no later checkpoint will come.
#[test]
fn stuck_transfer_takes_another_checkpoint_of_the_same_operation() {
    let (_, foreign_piece) = cluster_and_first_piece(100_000);
    let (mut world, _) = cluster_and_first_piece(200_000);
    world.deliver(foreign_piece);
    assert_eq!(world.transfers(R2), 1);

    let has_caught_up = world.run_until(SECOND.times(10), |world| world.has_caught_up(R2, 0));
    assert!(has_caught_up, "{}", world.describe());
    assert_eq!(world.transfers(R2), 2);
}

/// Only r1 keeps the log after the checkpoint that it has supplied.
#[test]
fn delayed_prepare_does_not_end_the_wait_for_the_source_of_a_checkpoint() {
    let mut configuration = Configuration::of(5);
    configuration.slots = 32;
    configuration.checkpoint_interval = 8;
    let line = Line::new(Duration::from_us(50), 1_000);
    let mut world = World::with_lines(configuration, 0, line, line);
    world.call();
    world.hold(|parcel| is_message(parcel, |to, _| to == R2));
    fill_log(&mut world, R0, 44);
    let is_next_entry = |parcel: &Parcel| {
        is_message(
            parcel,
            |_, message| matches!(&message.command, Command::Prepare(it) if it.entry.header().op.get() == 41),
        )
    };
    let delayed = world.take_held().into_iter().find(is_next_entry).unwrap();

    // r2 gets heartbeats, a checkpoint from r1, and no entries.
    world.hold(|parcel| {
        is_message(parcel, |to, message| {
            let is_piece = matches!(message.command, Command::Checkpoint(_));
            let is_heartbeat = matches!(message.command, Command::Commit(_));
            to == R2 && !is_heartbeat && !(is_piece && message.from.index() == R1)
        })
    });
    let has_checkpoint = |world: &World| world.replica(R2).commit().get() == 40;
    assert!(world.run_until(Duration::from_ms(10_000), has_checkpoint));

    world.take_held();
    world.hold(|_| false);
    world.deliver(delayed);
    world.hold(|parcel| is_message(parcel, |to, message| to == R2 || message.from.index() == R2));
    assert_eq!(world.replica(R2).op().get(), 41);
    world.run(Duration::from_ms(100));
    let has_asked = |peer: usize| {
        world.holds(|parcel| {
            is_message(parcel, |to, it| to == peer && matches!(it.command, Command::GetState(_)))
        })
    };
    assert_eq!(Vec::from_iter((0..5).filter(|peer| has_asked(*peer))), [R1]);
}
