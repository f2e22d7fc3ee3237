//! Invalid inputs, as a faulty peer or a careless user gives them. Correct nodes never send one, so
//! no fault of the network shows whether they are refused.
//!
//! Before some inputs, a replica or a client gets a forgery that is made from that input. It must
//! refuse the forgery. The refusal changes nothing, so the run goes on as it would without it.

use std::sync::Arc;

use protosim_engine::engine::random::{Dice, Seed};
use vsr_core::Replica;
use vsr_core::checksum::Checksum;
use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::header::{Entry, Header, Operation};
use vsr_core::io::{Effect, Effects, Event, Input, Status};
use vsr_core::message::{
    CheckpointId, CheckpointPiece, ClientMessage, Command, Commit, DoViewChange, Eviction, Message,
    NewView, Prepare, PrepareOk, Refusal, RefusalReason, Reply, Request, StartView,
};
use vsr_core::number::{
    ClientId, ClusterId, DiskId, Nonce, OpNumber, ReplicaIndex, RequestNumber, Session, ViewNumber,
};
use vsr_core::state_machine::StateMachine;
use vsr_core::time::Instant;
use vsr_core::timeline::Timelines;
use vsr_core::timeout::Timeout;

use crate::checkers::Breach;

/// What a node has done that does not refuse a forgery.
const ACCEPTED: &str = "accepted an invalid input that the simulator forged";

/// One in this many inputs is preceded by a forgery.
const SAMPLE: u64 = 16;

/// A checksum that nothing has.
const WRONG: Checksum = Checksum::new(1);

/// A cluster that no node belongs to.
const STRANGE: ClusterId = ClusterId::new(1);

/// Forges the inputs of one process.
#[derive(Debug)]
pub(super) struct Forger {
    configuration: Configuration,
    /// The name of the last draw.
    name: u64,
    /// The view and the time of an earlier heartbeat that reached the replica in normal status.
    heartbeat: Option<(ViewNumber, Instant)>,
}

impl Forger {
    pub(super) const fn new(configuration: Configuration, seed: Seed) -> Self {
        Self { configuration, name: seed.number(), heartbeat: None }
    }

    /// The dice for a forgery, if one is due.
    fn due(&mut self) -> Option<Dice> {
        self.name = self.name.wrapping_add(1);
        self.name.is_multiple_of(SAMPLE).then(|| Dice::of(self.name, 0))
    }

    /// Tries a replica that is about to get `input`. `effects` is empty before and after.
    ///
    /// # Errors
    ///
    /// When the replica does not refuse the forgery.
    pub(super) fn try_replica<S: StateMachine>(
        &mut self,
        replica: &mut Replica<S>,
        (now, input): (Instant, &Input<'_>),
        effects: &mut Effects,
    ) -> Result<(), Breach> {
        let Some(dice) = self.due() else { return Ok(()) };
        let forgery = if let Input::Message(message) = input {
            self.message(replica, message, dice).map(Input::Message)
        } else if let Input::Request(request) = input {
            self.request(replica, request, dice).map(|request| Input::Request(request.into()))
        } else {
            None
        };
        let Some(forgery) = forgery else { return Ok(()) };
        replica.step(now, forgery.clone(), effects);
        let all = effects.as_slice();
        let is_refused = !all.is_empty() && all.iter().all(is_refusal);
        let result = Breach::unless(is_refused, ACCEPTED, || format!("{forgery:?}\n{all:?}"));
        drop(effects.drain());
        result
    }

    fn message<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        real: &Message,
        dice: Dice,
    ) -> Option<Message> {
        // Any other message of a later view or of another cluster makes a replica ask for its log.
        let has_log = matches!(real.command, Command::StartView(_) | Command::DoViewChange(_));
        let is_current = real.view == replica.view() || has_log && real.view > replica.view();
        if !is_current || real.cluster != replica.cluster() {
            return None;
        }
        let mut forged = real.clone();
        // Any reply lets a primary add a disk that the root lacks: its own, or that of the sender.
        let is_named = |it| replica.member(it).is_some_and(|disk| !disk.is_none());
        let are_named = is_named(real.from) && is_named(replica.me());
        // A reply that names a longer log is a sign of a fork, which a primary always answers.
        let is_ack = matches!(real.command, Command::PrepareOk(_))
            || matches!(real.command, Command::CommitOk(ok) if ok.op <= replica.op());
        match dice.up_to(0, 11) {
            0 => forged.from = replica.me(),
            1 => forged.from = ReplicaIndex::checked(self.configuration.replica_count)?,
            2 => forged.agreement ^= 1,
            3 if replica.op() > OpNumber::ZERO && !has_log => {
                forged.cluster = STRANGE;
                // An initial member may vote under another root.
                return (forged.command != Command::StartViewChange).then_some(forged);
            }
            4 | 5 if are_named && is_bound_to_view(&real.command) => {
                forged.view = real.view.previous()?;
            }
            6 if is_ack && are_named => forged.disk = DiskId::new(1),
            _ => forged.command = self.command(replica, real.command.clone(), dice)?,
        }
        Some(forged)
    }

    fn command<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        mut command: Command,
        dice: Dice,
    ) -> Option<Command> {
        let way = dice.up_to(1, 3);
        match &mut command {
            Command::Prepare(prepare) if replica.status() == Status::Normal => {
                let Header { op, checksum, .. } = *prepare.entry.header();
                if way < 2 {
                    let checkpoint = OpNumber::ZERO;
                    return Some(Command::PrepareOk(PrepareOk { op, checksum, checkpoint }));
                }
                prepare.entry = changed(&prepare.entry, |it| it.view = replica.view().next())?;
            }
            Command::PrepareOk(ok) if replica.is_primary() => match way {
                0 => ok.checksum = WRONG,
                1 => ok.op = replica.op().next(),
                _ => return as_from_primary(ok, replica.cluster(), way == 2),
            },
            Command::Commit(commit) if replica.status() == Status::Normal => {
                let (view, sent_at) = self.heartbeat.replace((replica.view(), commit.sent_at))?;
                commit.sent_at = (view == replica.view()).then_some(sent_at)?;
            }
            Command::DoViewChange(promise) if !replica.is_primary() => {
                spoil_promise(Arc::make_mut(promise), way)?;
            }
            Command::StartView(start) => spoil_start(Arc::make_mut(start), way)?,
            Command::Headers(headers) => break_chain(Arc::make_mut(headers))?,
            Command::Repaired(entry) => *entry = changed(entry, |it| it.timestamp ^= 1)?,
            Command::Checkpoint(piece) => self.spoil_piece(Arc::make_mut(piece), dice)?,
            Command::GetState(get) => get.op = replica.op().next().plus(way),
            Command::GetPrepare(get) => get.checksum = WRONG,
            Command::GetHeaders(get) => match way {
                0 => get.op_min = OpNumber::ZERO,
                1 => get.op_min = get.op_max.next(),
                _ => get.checksum = WRONG,
            },
            Command::GetCheckpoint(get) => get.offset += if way < 2 { 1 } else { 1 << 30 },
            Command::Remove(removal) => removal.disk = DiskId::new(1),
            Command::Join(join) => join.replaces = DiskId::new(1),
            Command::RecoveryResponse(reply) => reply.nonce = Nonce::new(!reply.nonce.get()),
            Command::Prepare(_)
            | Command::PrepareOk(_)
            | Command::DoViewChange(_)
            | Command::Commit(_)
            | Command::CommitOk(_)
            | Command::Joined(_)
            | Command::Recovery(_)
            | Command::StartViewChange
            | Command::GetView(_)
            | Command::NewState(_)
            | Command::Forward(_) => return None,
        }
        Some(command)
    }

    fn spoil_piece(&self, piece: &mut CheckpointPiece, dice: Dice) -> Option<()> {
        match dice.up_to(1, 4) {
            0 => piece.offset += 1,
            1 => piece.bytes = piece.bytes[1..].into(),
            2 => (piece.offset, piece.size, piece.bytes) = (0, 0, Box::default()),
            3 => piece.header.cluster = STRANGE,
            _ if self.configuration.checkpoint_interval == 1 => return None,
            _ => piece.header.op = piece.header.op.next(),
        }
        Some(())
    }

    fn request<S: StateMachine>(
        &self,
        replica: &Replica<S>,
        real: &Request,
        dice: Dice,
    ) -> Option<Request> {
        if real.cluster != replica.cluster() {
            return None;
        }
        // Only such a primary decides about a request at once. One that has stepped down keeps it
        // for the next view.
        let decides = real.operation == Operation::Apply
            && replica.commit() == replica.op()
            && replica.timers().any(|timeout| timeout == Timeout::SendCommit)
            && replica.timers().all(|timeout| timeout != Timeout::ResendStartViewChange);
        let is_registration = real.operation == Operation::Register;
        let mut forged = real.clone();
        match dice.up_to(0, 9) {
            0 => return Some(Request { checksum: WRONG, ..forged }),
            1 => forged.view = ViewNumber::new(u64::MAX),
            2 => forged.operation = Operation::Batch,
            3 => forged.session = Session::new(is_registration.into()),
            4 => forged.request = RequestNumber::new(is_registration.into()),
            5 if is_registration => forged.body = [0].into(),
            5 => forged.body = self.too_large(),
            6 | 7 if decides || is_registration => forged.parent = WRONG,
            8 if decides => forged.session = real.session.next(),
            9 if decides => forged.session = real.session.previous()?,
            _ => return None,
        }
        let Request { client, session, request, parent, operation, .. } = forged;
        let checksum =
            Request::checksum_of(client, session, request, parent, operation, &forged.body);
        Some(Request { checksum, ..forged })
    }

    fn too_large(&self) -> Arc<[u8]> {
        vec![0; self.configuration.body_size_max as usize + 1].into()
    }

    /// Tries a client that is about to get `message`. `effects` is empty before and after.
    ///
    /// # Panics
    ///
    /// When the client does not ignore the forgery.
    pub(super) fn try_client(
        &mut self,
        client: &mut Client,
        (now, message): (Instant, &ClientMessage),
        effects: &mut ClientEffects,
    ) -> Result<(), Breach> {
        let ClientMessage::Reply(reply) = message else { return Ok(()) };
        let Some(dice) = self.due() else { return Ok(()) };
        let forgery = match dice.up_to(0, 12) {
            0 => Some(ClientInput::Submit(self.too_large())),
            1 => (!client.is_ready()).then(|| ClientInput::Submit([].into())),
            2 => client.deadline().is_none_or(|at| at > now).then_some(ClientInput::Deadline),
            way => self.answer(client, reply, way).map(ClientInput::Message),
        };
        forgery.map_or(Ok(()), |forgery| expect_ignored(client, (now, &forgery), effects))
    }

    fn answer(&self, to: &Client, real: &Reply, way: u64) -> Option<ClientMessage> {
        let Reply { cluster, from, view, client, session, .. } = *real;
        let mut forged = real.clone();
        match way {
            3 => return Some(ClientMessage::Reply(Reply { checksum: WRONG, ..forged }.into())),
            4 => forged.session = session.next(),
            5 => forged.request_checksum = WRONG,
            6 => forged.from = ReplicaIndex::checked(self.configuration.replica_count)?,
            7 => forged.client = ClientId::new(to.id().get() ^ 1 << 127),
            8 => forged.cluster = STRANGE,
            9 => {
                let (request_checksum, reason) = (WRONG, RefusalReason::Busy);
                let refusal = Refusal { cluster, from, view, client, request_checksum, reason };
                return Some(ClientMessage::Refusal(refusal));
            }
            10 => {
                let (cluster, view) = (STRANGE, view.next());
                return Some(ClientMessage::NewView(NewView { cluster, from, view, client }));
            }
            _ => {
                let (view, session) = match way {
                    11 => (to.view().previous()?, session),
                    _ => (view, session.next()),
                };
                let eviction = Eviction { cluster, from, view, client, session };
                return Some(ClientMessage::Eviction(eviction));
            }
        }
        let Reply { client, session, request, op, .. } = forged;
        forged.checksum = Reply::checksum_of(client, session, request, op, &forged.result);
        Some(ClientMessage::Reply(forged.into()))
    }
}

/// Whether the message means nothing once its view has ended.
const fn is_bound_to_view(command: &Command) -> bool {
    matches!(
        command,
        Command::Prepare(_)
            | Command::PrepareOk(_)
            | Command::Commit(_)
            | Command::CommitOk(_)
            | Command::NewState(_)
    )
}

/// Gives a client an input that it must ignore, and say so unless it is an early deadline.
pub(super) fn expect_ignored(
    client: &mut Client,
    (now, input): (Instant, &ClientInput),
    effects: &mut ClientEffects,
) -> Result<(), Breach> {
    client.step(now, input.clone(), effects);
    let is_ignored = match effects.as_slice() {
        [] => matches!(input, ClientInput::Deadline),
        all => matches!(all, [ClientEffect::Ignored(_)]),
    };
    let result = Breach::unless(is_ignored, ACCEPTED, || format!("{input:?}\n{effects:?}"));
    drop(effects.drain());
    result
}

/// Whether the effect reports a refusal, or says what the sender would have to know: that its
/// session or its membership has changed, or that only a checkpoint has the entries.
fn is_refusal(effect: &Effect) -> bool {
    match effect {
        Effect::Event(event) => matches!(event, Event::Ignored { .. }),
        Effect::Reply { message, .. } => matches!(message, ClientMessage::Eviction(_)),
        Effect::Send { message, .. } => {
            matches!(&message.command, Command::Checkpoint(it) if (it.part, it.offset) == (0, 0))
                || matches!(message.command, Command::Joined(_))
        }
        Effect::Write { .. } | Effect::Read { .. } => false,
    }
}

/// A heartbeat or an entry from the backup that has sent `ok`.
fn as_from_primary(ok: &PrepareOk, cluster: ClusterId, is_heartbeat: bool) -> Option<Command> {
    let PrepareOk { op: commit, checksum, .. } = *ok;
    Some(if is_heartbeat {
        let (sent_at, checkpoint) = (Instant::ZERO, CheckpointId::default());
        Command::Commit(Commit { commit, checksum, sent_at, checkpoint })
    } else {
        Command::Prepare(Prepare { entry: Entry::new(Header::root(cluster), &[])?.into(), commit })
    })
}

fn changed(entry: &Entry, change: impl FnOnce(&mut Header)) -> Option<Arc<Entry>> {
    let mut header = *entry.header();
    change(&mut header);
    header.seal();
    Entry::new(header, entry.body()).map(Arc::new)
}

fn break_chain(headers: &mut [Header]) -> Option<()> {
    let [first, _, ..] = headers else { return None };
    first.timestamp ^= 1;
    first.seal();
    Some(())
}

fn spoil_promise(promise: &mut DoViewChange, way: u64) -> Option<()> {
    promise.timelines = Timelines::default();
    match way {
        0 => promise.reach = promise.op.previous()?,
        1 => (promise.op, promise.reach) = (promise.op.next(), promise.reach.next()),
        2 if !promise.root.cluster.is_none() => promise.log_view = ViewNumber::new(u64::MAX),
        _ => break_chain(&mut promise.headers)?,
    }
    Some(())
}

fn spoil_start(start: &mut StartView, way: u64) -> Option<()> {
    (start.timelines, start.nonce) = (Timelines::default(), None);
    match way {
        0 => start.commit = start.op.next(),
        1 => start.op = start.op.next(),
        2 if start.op > OpNumber::ZERO => start.headers = Box::default(),
        _ => break_chain(&mut start.headers)?,
    }
    Some(())
}
