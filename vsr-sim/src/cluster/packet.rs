//! Everything that the simulator must know about each kind of packet.
//!
//! A new message needs a line in the table and an arm in three matches: [`kind_of`], [`contents`]
//! and [`text`].

use vsr_core::checksum::Checksum;
use vsr_core::header::Header;
use vsr_core::message::{ClientMessage, Command, Commit, Message, Reply, Request};
use vsr_core::wire::{self, Frame};

use protosim_engine::engine::Span;
use protosim_engine::engine::process::MessageInfo;
use protosim_engine::sut::Subject;

macro_rules! kinds {
    ($($name:ident: $subject:ident, $sender:ident;)*) => {
        #[derive(Clone, Copy)]
        enum Kind {
            $($name),*
        }

        /// The names of all kinds of packets.
        pub const PACKET_KINDS: &[&str] = &[$(stringify!($name)),*];

        const SUBJECTS: &[Subject] = &[$(Subject::$subject),*];
        const SENDERS: &[Sender] = &[$(Sender::$sender),*];
    };
}

/// The processes that send packets of a kind.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sender {
    /// A replica in normal status sends the packet to another replica.
    Normal,
    /// A replica in any status sends the packet to another replica.
    Replica,
    /// A replica sends the packet to a client.
    ToClient,
    Client,
}

// The subject and the sender of a packet. Trace hashes depend on the order.
kinds! {
    Prepare: Operation, Normal;
    PrepareOk: Operation, Normal;
    Commit: Operation, Normal;
    CommitOk: Other, Normal;
    StartViewChange: Other, Replica;
    DoViewChange: Other, Replica;
    StartView: Other, Normal;
    GetView: Other, Replica;
    GetState: Operation, Replica;
    NewState: Operation, Normal;
    GetHeaders: Operation, Replica;
    Headers: Operation, Replica;
    GetPrepare: Operation, Replica;
    Repaired: Operation, Replica;
    Forward: Request, Replica;
    Request: Request, Client;
    Reply: Request, ToClient;
    Eviction: Other, ToClient;
    GetCheckpoint: Operation, Replica;
    Checkpoint: Operation, Replica;
    ReadReply: Request, ToClient;
    Refusal: Request, ToClient;
    NewView: Other, ToClient;
    Join: Operation, Replica;
    Joined: Operation, Replica;
    Remove: Other, Replica;
    Recovery: Other, Replica;
    Introduction: Other, ToClient;
    RecoveryResponse: Other, Normal;
}

const fn kind_of(command: &Command) -> Kind {
    match command {
        Command::Prepare(_) => Kind::Prepare,
        Command::PrepareOk(_) => Kind::PrepareOk,
        Command::Commit(_) => Kind::Commit,
        Command::CommitOk(_) => Kind::CommitOk,
        Command::Join(_) => Kind::Join,
        Command::Joined(_) => Kind::Joined,
        Command::Recovery(_) => Kind::Recovery,
        Command::RecoveryResponse(_) => Kind::RecoveryResponse,
        Command::Remove(_) => Kind::Remove,
        Command::StartViewChange => Kind::StartViewChange,
        Command::DoViewChange(_) => Kind::DoViewChange,
        Command::StartView(_) => Kind::StartView,
        Command::GetView(_) => Kind::GetView,
        Command::GetState(_) => Kind::GetState,
        Command::NewState(_) => Kind::NewState,
        Command::GetHeaders(_) => Kind::GetHeaders,
        Command::Headers(_) => Kind::Headers,
        Command::GetPrepare(_) => Kind::GetPrepare,
        Command::Repaired(_) => Kind::Repaired,
        Command::GetCheckpoint(_) => Kind::GetCheckpoint,
        Command::Checkpoint(_) => Kind::Checkpoint,
        Command::Forward(_) => Kind::Forward,
    }
}

/// The name of a message between replicas.
#[must_use]
pub const fn name(command: &Command) -> &'static str {
    PACKET_KINDS[kind_of(command) as usize]
}

/// Whether only a replica in normal status sends such messages.
#[must_use]
pub fn is_from_normal(command: &Command) -> bool {
    SENDERS[kind_of(command) as usize] == Sender::Normal
}

/// Whether the sender of packets of this kind is a replica, and whether the receiver is one.
#[must_use]
pub fn ends_of(kind: u8) -> (bool, bool) {
    let sender = SENDERS[usize::from(kind)];
    (sender != Sender::Client, sender != Sender::ToClient)
}

/// The meaning of the identities of this kind.
#[must_use]
pub fn subject(kind: u8) -> Subject {
    SUBJECTS[usize::from(kind)]
}

/// Combines numbers into a hash that is the same on every machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fold(u64);

impl Fold {
    pub(super) const fn new(start: u64) -> Self {
        Self(start ^ 0x9e37_79b9_7f4a_7c15)
    }

    pub(super) const fn with(self, number: u64) -> Self {
        let mixed = (self.0 ^ number).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        Self((mixed ^ (mixed >> 29)).wrapping_add(self.0.rotate_left(23)))
    }

    #[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
    pub(super) const fn wide(self, number: u128) -> Self {
        self.with(number as u64).with((number >> 64) as u64)
    }

    const fn checksum(self, checksum: Checksum) -> Self {
        self.wide(checksum.get())
    }

    fn headers<'a>(self, headers: impl ExactSizeIterator<Item = &'a Header>) -> Self {
        let fold = self.with(headers.len() as u64);
        headers.fold(fold, |fold, header| fold.checksum(header.checksum))
    }

    pub(super) const fn end(self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 32)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 29)
    }
}

/// The identity of a message between replicas and a hash of its contents.
///
/// The identity is an operation number where the message names one, and its view otherwise.
fn contents(message: &Message) -> (u64, Fold) {
    let Message { view, ref command, .. } = *message;
    let fold =
        Fold::new(message.cluster.get()).with(u64::from(message.from.get())).with(view.get());
    match command {
        Command::Prepare(prepare) => {
            let header = prepare.entry.header();
            (header.op.get(), fold.checksum(header.checksum).with(prepare.commit.get()))
        }
        Command::PrepareOk(ok) => {
            (ok.op.get(), fold.with(ok.op.get()).checksum(ok.checksum).with(ok.checkpoint.get()))
        }
        Command::Commit(commit) => (commit.commit.get(), commit_contents(fold, commit)),
        Command::CommitOk(ok) => {
            let fold = fold.with(ok.sent_at.as_ns()).with(ok.checkpoint.op.get());
            let fold = if ok.will_stop { fold.with(1) } else { fold };
            (view.get(), fold.with(ok.op.get()).checksum(ok.checkpoint.checksum))
        }
        Command::Join(join) => (join.op.get(), fold.with(join.op.get()).with(message.disk.get())),
        Command::Joined(header) => (header.op.get(), fold.checksum(header.checksum)),
        Command::Remove(removal) => {
            (view.get(), fold.with(removal.replica.get().into()).with(removal.disk.get()))
        }
        Command::Recovery(nonce) => (view.get(), fold.with(nonce.get())),
        Command::RecoveryResponse(response) => (view.get(), fold.with(response.nonce.get())),
        Command::StartViewChange => (view.get(), fold),
        Command::DoViewChange(promise) => {
            let fold = fold.with(promise.log_view.get()).with(promise.op.get());
            let fold = fold.with(promise.commit.get()).with(promise.checkpoint.get());
            let fold = fold.with(promise.spoiled).with(promise.reach.get());
            (view.get(), fold.headers(promise.headers.iter()))
        }
        Command::StartView(start) => {
            let nonce = start.nonce.map_or(0, |nonce| nonce.get().wrapping_add(1));
            let fold = fold.with(start.op.get()).with(start.commit.get()).with(nonce);
            (view.get(), fold.headers(start.headers.iter()))
        }
        Command::GetView(get) => (get.view.get(), fold.with(get.view.get()).with(get.nonce.get())),
        Command::GetState(get) => (get.op.get(), fold.with(get.op.get())),
        Command::NewState(state) => {
            let first = state.entries.first().map_or(0, |entry| entry.header().op.get());
            let headers = state.entries.iter().map(|entry| entry.header());
            (first, fold.with(state.commit.get()).headers(headers))
        }
        Command::GetHeaders(get) => {
            let fold = fold.with(get.op_min.get()).with(get.op_max.get()).checksum(get.checksum);
            (get.op_max.get(), fold)
        }
        Command::Headers(headers) => {
            let last = headers.last().map_or(0, |header| header.op.get());
            (last, fold.headers(headers.iter()))
        }
        Command::GetPrepare(get) => (get.op.get(), fold.with(get.op.get()).checksum(get.checksum)),
        Command::Repaired(entry) => {
            (entry.header().op.get(), fold.checksum(entry.header().checksum))
        }
        Command::GetCheckpoint(get) => {
            let fold = fold.with(get.op.get()).checksum(get.checksum).with(get.offset.into());
            (get.op.get(), fold)
        }
        Command::Checkpoint(part) => {
            let fold = fold.checksum(part.header.checksum).checksum(part.checksum);
            let fold = fold.with(part.size.into()).with(part.offset.into());
            (part.header.op.get(), fold.checksum(Checksum::of(&part.bytes)))
        }
        Command::Forward(request) => {
            let fold = fold.checksum(request.checksum).with(request.view.get());
            (request.request.get(), fold)
        }
    }
}

fn commit_contents(fold: Fold, commit: &Commit) -> Fold {
    let fold = fold.with(commit.commit.get()).checksum(commit.checksum);
    let fold = fold.with(commit.checkpoint.op.get()).checksum(commit.checkpoint.checksum);
    fold.with(commit.sent_at.as_ns())
}

fn request_contents(request: &Request) -> (u64, Fold) {
    let fold = Fold::new(request.cluster.get()).checksum(request.checksum).with(request.view.get());
    (request.request.get(), fold)
}

fn reply_contents(reply: &Reply) -> Fold {
    let fold = Fold::new(reply.cluster.get()).with(u64::from(reply.from.get()));
    let fold = fold.with(reply.view.get()).checksum(reply.request_checksum);
    fold.checksum(reply.checksum)
}

fn client_contents(message: &ClientMessage) -> (Kind, u64, Fold) {
    match message {
        ClientMessage::Reply(reply) => (Kind::Reply, reply.request.get(), reply_contents(reply)),
        ClientMessage::ReadReply(reply) => {
            (Kind::ReadReply, reply.request.get(), reply_contents(reply))
        }
        ClientMessage::NewView(new) => {
            let fold = Fold::new(new.cluster.get()).with(u64::from(new.from.get()));
            (Kind::NewView, new.view.get(), fold.with(new.view.get()).wide(new.client.get()))
        }
        ClientMessage::Introduction(one) => {
            let fold = Fold::new(one.cluster.get()).with(u64::from(one.from.get()));
            (Kind::Introduction, one.view.get(), fold.with(one.view.get()).wide(one.client.get()))
        }
        ClientMessage::Refusal(refusal) => {
            let fold = Fold::new(refusal.cluster.get()).with(u64::from(refusal.from.get()));
            let fold = fold.with(refusal.view.get()).wide(refusal.client.get());
            let fold = fold.with(refusal.reason.code().into());
            (Kind::Refusal, refusal.view.get(), fold.checksum(refusal.request_checksum))
        }
        ClientMessage::Eviction(eviction) => {
            let fold = Fold::new(eviction.cluster.get()).with(u64::from(eviction.from.get()));
            let fold = fold.with(eviction.view.get()).wide(eviction.client.get());
            (Kind::Eviction, eviction.session.get(), fold.with(eviction.session.get()))
        }
    }
}

/// Describes a packet to the engine.
pub(super) fn describe(frame: &Frame) -> MessageInfo {
    let (kind, identity, fold) = match frame {
        Frame::Message(message) => {
            let (identity, fold) = contents(message);
            (kind_of(&message.command), identity, fold)
        }
        Frame::Request(request) => {
            let (identity, fold) = request_contents(request);
            (Kind::Request, identity, fold)
        }
        Frame::ClientMessage(message) => client_contents(message),
    };
    MessageInfo {
        kind: kind as u8,
        identity,
        digest: fold.with(kind as u64).end(),
        size: wire::size(frame),
        resent_after: Span::ZERO,
    }
}

/// A message between replicas as a line of a trace.
pub(crate) fn text(message: &Message) -> String {
    let view = message.view;
    match &message.command {
        Command::Prepare(prepare) => {
            format!("Prepare {view} {} commit={}", prepare.entry.header().op, prepare.commit.get())
        }
        Command::PrepareOk(ok) => format!("PrepareOk {view} {}", ok.op),
        Command::Commit(commit) => format!("Commit {view} commit={}", commit.commit.get()),
        Command::CommitOk(_) => format!("CommitOk {view}"),
        Command::Join(join) => format!("Join {view} {}", join.op),
        Command::Joined(header) => format!("Joined {view} {}", header.op),
        Command::Recovery(_) => format!("Recovery {view}"),
        Command::RecoveryResponse(_) => format!("RecoveryResponse {view}"),
        Command::Remove(removal) => format!("Remove {view} {}", removal.replica),
        Command::StartViewChange => format!("StartViewChange leave {view}"),
        Command::DoViewChange(promise) => {
            let (op, commit, reach) = (promise.op, promise.commit.get(), promise.reach.get());
            let mut text =
                format!("DoViewChange {view} log_view={} {op} commit={commit}", promise.log_view);
            if promise.spoiled != 0 {
                text.push_str(&format!(" spoiled={}", promise.spoiled.count_ones()));
            }
            if reach != op.get() {
                text.push_str(&format!(" reach={reach}"));
            }
            text
        }
        Command::StartView(start) => {
            format!("StartView {view} {} commit={}", start.op, start.commit.get())
        }
        Command::GetView(get) => format!("GetView {view} about {}", get.view),
        Command::GetState(get) => format!("GetState {view} after {}", get.op),
        Command::NewState(state) => match (state.entries.first(), state.entries.last()) {
            (Some(first), Some(last)) => {
                format!("NewState {view} {}..{}", first.header().op, last.header().op.get())
            }
            (None, _) | (_, None) => format!("NewState {view} empty"),
        },
        Command::GetHeaders(get) => {
            format!("GetHeaders {view} {}..{}", get.op_min, get.op_max.get())
        }
        Command::Headers(headers) => format!("Headers {view} {} of them", headers.len()),
        Command::GetPrepare(get) => format!("GetPrepare {view} {}", get.op),
        Command::Repaired(entry) => format!("Repaired {view} {}", entry.header().op),
        Command::GetCheckpoint(get) => {
            format!("GetCheckpoint {view} {} from byte {}", get.op, get.offset)
        }
        Command::Checkpoint(part) => {
            let end = part.offset as usize + part.bytes.len();
            format!("Checkpoint {view} {} {}..{end} of {}", part.header.op, part.offset, part.size)
        }
        Command::Forward(request) => format!("Forward {view} {}", request.request),
    }
}
