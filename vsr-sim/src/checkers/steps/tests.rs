//! Steps of r1, one of three replicas, that break one rule each.

use std::sync::Arc;

use vsr_core::checksum::Checksum;
use vsr_core::header::Header;
use vsr_core::message::{CheckpointId, CheckpointPiece, Commit, CommitOk, DoViewChange};
use vsr_core::number::DiskId;
use vsr_core::timeline::Timelines;

use super::*;
use crate::checkers::test_support::{Echo, TestCluster, r};

fn root() -> Header {
    Header::root(ClusterId::new(1))
}

/// The rules after a step that has left r1 in this view, with a timeout due.
fn replica_in(status: Status, view: u64) -> StepRules {
    let configuration = Configuration::of(3);
    let replica = Replica::new(configuration, r(1), 0, Echo::default());
    let mut rules = StepRules::new(configuration, &replica);
    rules.process.members = ReplicaSet::first(3);
    rules.state = State {
        status,
        view: ViewNumber::new(view),
        is_primary: status == Status::Normal && view == 1,
        votes: true,
        deadline: Some(Instant::ZERO),
        ..rules.state
    };
    rules
}

fn message(from: u8, view: u64, command: Command) -> Message {
    let (cluster, disk, view) = (root().cluster, DiskId::NONE, ViewNumber::new(view));
    Message { cluster, from: r(from), disk, view, agreement: 0, clock: 0, command }
}

/// Judges a step that changes no state. Returns the violated property.
fn step(rules: &mut StepRules, input: &Input<'_>, effects: &[Effect]) -> Option<&'static str> {
    rules.judge_step(rules.state, (Instant::ZERO, input), effects);
    rules.finding.take().map(|finding| finding.property)
}

fn heartbeat() -> Input<'static> {
    let (sent_at, checkpoint) = (Instant::ZERO, CheckpointId::default());
    let commit = Commit { commit: OpNumber::ZERO, checksum: root().checksum, sent_at, checkpoint };
    Input::Message(message(0, 0, Command::Commit(commit)))
}

fn promise(reach: u64) -> Command {
    Command::DoViewChange(Arc::new(DoViewChange {
        log_view: ViewNumber::ZERO,
        op: OpNumber::ZERO,
        commit: OpNumber::ZERO,
        checkpoint: OpNumber::ZERO,
        spoiled: 0,
        reach: OpNumber::new(reach),
        headers: Box::default(),
        disk: DiskId::NONE,
        root: root(),
        timelines: Timelines::default(),
    }))
}

#[test]
fn heartbeat_is_answered_or_ignored_for_a_true_reason() {
    let older = [Effect::Event(Event::Ignored { from: Some(r(0)), reason: Ignored::OlderView })];
    let judge = |view, effects| step(&mut replica_in(Status::Normal, view), &heartbeat(), effects);
    assert_eq!(judge(2, &older), None);
    assert_eq!(judge(0, &older), Some("needless-refusal"));
    assert_eq!(judge(0, &[]), Some("prompt-answer"));
}

#[test]
fn backup_votes_neither_early_nor_never() {
    let mut rules = replica_in(Status::Normal, 0);
    assert_eq!(step(&mut rules, &Input::Deadline, &[]), None);
    rules.state.deadline = None;
    assert_eq!(step(&mut rules, &Input::Deadline, &[]), Some("timely-resend"));
    let vote = Effect::Event(Event::Voted { view: ViewNumber::ZERO });
    assert_eq!(step(&mut rules, &Input::Deadline, &[vote]), Some("needless-vote"));
}

#[test]
fn primary_selects_a_log_exactly_when_its_end_is_certain() {
    let view = ViewNumber::new(1);
    let judge = |reach, effects: &[Effect]| {
        let mut rules = replica_in(Status::ViewChange, 1);
        let status = Event::StatusChanged { status: Status::ViewChange, view, log_view: view };
        let own = Effect::Send { to: r(0), message: message(1, 1, promise(0)) };
        assert_eq!(step(&mut rules, &Input::Deadline, &[Effect::Event(status), own]), None);
        step(&mut rules, &Input::Message(message(2, 1, promise(reach))), effects)
    };
    let chosen = [Effect::Event(Event::LogChosen { view, from: r(1), op: OpNumber::ZERO })];
    assert_eq!((judge(0, &chosen), judge(1, &[])), (None, None));
    assert_eq!(judge(0, &[]), Some("prompt-answer"));
    assert_eq!(judge(1, &chosen), Some("early-choice"));
}

#[test]
fn transfer_begins_once_and_not_from_a_later_view() {
    let header = Header { op: OpNumber::new(8), ..root() };
    let (checksum, bytes) = (Checksum::new(1), Box::default());
    let piece = Arc::new(CheckpointPiece { header, checksum, part: 0, size: 0, offset: 0, bytes });
    let effects = [
        Effect::Event(Event::StateTransferBegun { op: header.op }),
        Effect::Send { to: r(0), message: message(1, 0, Command::StartViewChange) },
    ];
    let mut rules = replica_in(Status::Normal, 0);
    for (view, expected) in [(2, Some("later-checkpoint")), (0, None), (0, Some("needless-fetch"))]
    {
        let input = Input::Message(message(0, view, Command::Checkpoint(Arc::clone(&piece))));
        assert_eq!(step(&mut rules, &input, &effects), expected);
    }
}

#[test]
fn disputed_primary_waits_for_a_majority() {
    let (mut rules, op) = (replica_in(Status::Normal, 1), OpNumber::new(8));
    let reply = |from| {
        let checkpoint = CheckpointId { op, ..CheckpointId::default() };
        let ok = CommitOk { sent_at: Instant::ZERO, checkpoint, op, will_stop: false };
        Input::Message(message(from, 1, Command::CommitOk(ok)))
    };
    let differs = [Effect::Event(Event::CheckpointDiffers { op, from: r(0) })];
    let prepared = [Effect::Event(Event::Prepared { op })];
    assert_eq!(step(&mut rules, &reply(0), &differs), None);
    assert_eq!(step(&mut rules, &Input::Deadline, &prepared), Some("disputed-state"));
    assert_eq!(step(&mut rules, &reply(2), &prepared), None);
}

#[test]
fn promise_needs_the_event_of_its_view_change() {
    let sent = Effect::Send { to: r(0), message: message(1, 2, promise(0)) };
    let found = step(&mut replica_in(Status::ViewChange, 2), &Input::Deadline, &[sent]);
    assert_eq!(found, Some("events-reported"));
}

#[test]
fn only_a_request_from_a_client_is_forwarded() {
    let request = Arc::new(TestCluster::of(3).request(1, b"one"));
    let forward = |from| message(from, 0, Command::Forward(Arc::clone(&request)));
    let sent = [Effect::Send { to: r(0), message: forward(1) }];
    let mut rules = replica_in(Status::Normal, 0);
    assert_eq!(step(&mut rules, &Input::Message(forward(2)), &sent), Some("forward-once"));
    assert_eq!(step(&mut rules, &Input::Request(request), &sent), None);
}
