//! The encoding of all messages, between replicas and to and from clients. All numbers are
//! little-endian.
//!
//! ```text
//!  0  checksum  16   of all following bytes
//! 16  magic      4   "VSRw"
//! 20  version    2   of this encoding
//! 22  kind       1   of the message
//! 23  from       1   the sending replica, or 255 for a client
//! 24  size       4   of the whole frame in bytes
//! 28  agreement  4   see `Configuration::agreement`; zero in messages of and to clients
//! 32  cluster    8   of the sender
//! 40  view       8   of the sender
//! 48  disk       8   of the sender, only between replicas
//! 56  clock      8   of the sender, only between replicas
//!     ...            the fields of this kind of message
//! ```
//!
//! Each message has exactly one encoding.
//!
//! Decoding checks the form, such as checksums, bounds and counts. The receiver checks the meaning.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::checksum::Checksum;
use crate::message::{
    CheckpointId, CheckpointPiece, ClientMessage, Command, Commit, CommitOk, DoViewChange,
    Eviction, GetCheckpoint, GetHeaders, GetPrepare, GetState, GetView, Introduction, Join,
    Message, NewState, NewView, Prepare, PrepareOk, RecoveryResponse, Refusal, RefusalReason,
    Removal, Request, StartView,
};
use crate::number::{ClientId, ClusterId, Nonce, ReplicaIndex, Session, ViewNumber};
use crate::time::Instant;

mod output;
mod reader;
#[cfg(test)]
mod tests;

use output::{Size, put_frame, put_long};
use reader::Reader;

/// The size of the common prefix of all frames.
pub const PREFIX_SIZE: usize = 48;

/// The number of bytes that [`frame_size`] needs.
const SIZE_KNOWN_AFTER: usize = 28;

const MAGIC: [u8; 4] = *b"VSRw";
const VERSION: u16 = 9;

/// The sender field in messages of clients.
const FROM_CLIENT: u8 = 255;

/// Any message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// From one replica to another.
    Message(Message),
    /// From a client to a replica.
    Request(Arc<Request>),
    /// From a replica to a client.
    ClientMessage(ClientMessage),
}

/// The reason why bytes are not a valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end before the fixed part of a frame.
    Short,
    /// The bytes don't start like a frame.
    Magic,
    /// The frame has another format version.
    Version(u16),
    /// The size in the frame differs from the number of bytes.
    Size {
        /// The size in the frame.
        stated: u32,
        /// The number of bytes.
        actual: usize,
    },
    /// The checksum does not match.
    Checksum,
    /// A field is missing, or bytes are left over.
    Length,
    /// The message kind is unknown.
    Kind(u8),
    /// The sender is invalid for this kind of message.
    From(u8),
    /// A client cannot request this operation.
    Operation(u8),
    /// The reason of a refusal is unknown.
    Refusal(u8),
    /// Reserved bytes are not zero, or a flag is neither 0 nor 1.
    Padding,
    /// The checksum or the format of a header is wrong.
    Header,
    /// A body does not match its header.
    Body,
    /// The checksum of a request does not match its fields.
    Request,
    /// The checksum of a reply does not match its fields.
    Reply,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Short => write!(formatter, "a frame has at least {PREFIX_SIZE} bytes"),
            Self::Magic => write!(formatter, "the bytes do not start with a frame"),
            Self::Version(version) => {
                write!(formatter, "frame version {version}: only {VERSION} is known")
            }
            Self::Size { stated, actual } => {
                write!(formatter, "the frame states a size of {stated} bytes, but has {actual}")
            }
            Self::Checksum => write!(formatter, "the checksum of the frame does not match"),
            Self::Length => write!(formatter, "the fields do not match the size of the frame"),
            Self::Kind(kind) => write!(formatter, "unknown message kind {kind}"),
            Self::From(from) => write!(formatter, "invalid sender {from} for this kind of message"),
            Self::Operation(code) => write!(formatter, "invalid operation {code} in a request"),
            Self::Refusal(code) => write!(formatter, "unknown reason {code} of a refusal"),
            Self::Padding => write!(formatter, "a reserved byte or a flag has an invalid value"),
            Self::Header => write!(formatter, "invalid header"),
            Self::Body => write!(formatter, "the body does not match its header"),
            Self::Request => write!(formatter, "the checksum of the request does not match"),
            Self::Reply => write!(formatter, "the checksum of the reply does not match"),
        }
    }
}

impl core::error::Error for DecodeError {}

/// The size of the frame at the start of `bytes`, according to its prefix. `None` if more bytes are
/// needed.
///
/// This is for streams. The number is not verified yet, so the caller must limit it. [`decode`]
/// verifies the whole frame.
///
/// # Errors
///
/// When the bytes are not the start of a frame. The rest of the stream cannot be decoded then.
pub fn frame_size(bytes: &[u8]) -> Result<Option<u32>, DecodeError> {
    let Some(bytes) = bytes.get(..SIZE_KNOWN_AFTER) else { return Ok(None) };
    let mut reader = Reader::new(&bytes[16..]);
    if reader.array()? != MAGIC {
        return Err(DecodeError::Magic);
    }
    let version = u16::from_le_bytes(reader.array()?);
    if version != VERSION {
        return Err(DecodeError::Version(version));
    }
    let [_kind, _from] = reader.array()?;
    reader.word().map(Some)
}

/// The number of bytes that [`encode`] appends.
///
/// # Panics
///
/// When the frame has 4 GiB or more.
#[must_use]
pub fn size(frame: &Frame) -> u32 {
    let mut size = Size(PREFIX_SIZE);
    put_frame(&mut size, frame);
    u32::try_from(size.0).expect("a frame is smaller than 4 GiB")
}

/// Appends the encoded `frame` to `bytes`.
///
/// # Panics
///
/// When the frame has 4 GiB or more.
pub fn encode(frame: &Frame, bytes: &mut Vec<u8>) {
    let start = bytes.len();
    let (kind, from, cluster, view) = envelope(frame);
    let agreement = match frame {
        Frame::Message(message) => message.agreement,
        Frame::Request(_) | Frame::ClientMessage(_) => 0,
    };
    bytes.extend_from_slice(&[0; 16]);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    bytes.extend_from_slice(&[kind as u8, from]);
    bytes.extend_from_slice(&[0; 4]);
    bytes.extend_from_slice(&agreement.to_le_bytes());
    put_long(bytes, cluster.get());
    put_long(bytes, view.get());
    put_frame(bytes, frame);
    let size = u32::try_from(bytes.len() - start).expect("a frame is smaller than 4 GiB");
    bytes[start + 24..start + 28].copy_from_slice(&size.to_le_bytes());
    let checksum = Checksum::of(&bytes[start + 16..]);
    bytes[start..start + 16].copy_from_slice(&checksum.get().to_le_bytes());
}

/// Decodes a frame that fills all of `bytes`.
///
/// It checks the checksum first and never allocates more than the size of the input. Every decoded
/// entry, request and reply has a valid checksum.
///
/// # Errors
///
/// The first problem.
pub fn decode(bytes: &[u8]) -> Result<Frame, DecodeError> {
    if bytes.len() < PREFIX_SIZE {
        return Err(DecodeError::Short);
    }
    let stated = frame_size(bytes)?.ok_or(DecodeError::Short)?;
    if usize::try_from(stated) != Ok(bytes.len()) {
        return Err(DecodeError::Size { stated, actual: bytes.len() });
    }
    if Checksum::of(&bytes[16..]).get().to_le_bytes() != bytes[..16] {
        return Err(DecodeError::Checksum);
    }
    let mut reader = Reader::new(&bytes[SIZE_KNOWN_AFTER..]);
    let agreement = reader.word()?;
    let envelope = Envelope {
        agreement,
        kind: Kind::from_code(bytes[22]).ok_or(DecodeError::Kind(bytes[22]))?,
        from: bytes[23],
        cluster: ClusterId::new(reader.long()?),
        view: ViewNumber::new(reader.long()?),
    };
    let is_of_client = matches!(
        envelope.kind,
        Kind::Request
            | Kind::Reply
            | Kind::Eviction
            | Kind::ReadReply
            | Kind::Refusal
            | Kind::NewView
            | Kind::Introduction
    );
    if is_of_client && envelope.agreement != 0 {
        return Err(DecodeError::Padding);
    }
    let frame = frame_of(&envelope, &mut reader)?;
    reader.end()?;
    Ok(frame)
}

macro_rules! kinds {
    ($($name:ident = $code:literal),* $(,)?) => {
        /// The kinds of messages. Codes are never reused.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        enum Kind {
            $($name = $code),*
        }

        impl Kind {
            const fn from_code(code: u8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    Prepare = 1,
    PrepareOk = 2,
    Commit = 3,
    CommitOk = 4,
    StartViewChange = 5,
    DoViewChange = 6,
    StartView = 7,
    GetView = 8,
    GetState = 9,
    NewState = 10,
    GetHeaders = 11,
    Headers = 12,
    GetPrepare = 13,
    Repaired = 14,
    Forward = 15,
    GetCheckpoint = 16,
    Checkpoint = 17,
    Join = 18,
    Joined = 19,
    Remove = 20,
    Recovery = 22,
    RecoveryResponse = 23,
    Request = 32,
    Reply = 33,
    Eviction = 34,
    ReadReply = 35,
    Refusal = 36,
    NewView = 37,
    Introduction = 38,
}

/// The fields of the prefix that the receiver needs.
struct Envelope {
    agreement: u32,
    kind: Kind,
    from: u8,
    cluster: ClusterId,
    view: ViewNumber,
}

impl Envelope {
    fn replica(&self) -> Result<ReplicaIndex, DecodeError> {
        ReplicaIndex::checked(self.from).ok_or(DecodeError::From(self.from))
    }
}

fn envelope(frame: &Frame) -> (Kind, u8, ClusterId, ViewNumber) {
    match frame {
        Frame::Message(message) => {
            let kind = match message.command {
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
                Command::Forward(_) => Kind::Forward,
                Command::GetCheckpoint(_) => Kind::GetCheckpoint,
                Command::Checkpoint(_) => Kind::Checkpoint,
            };
            (kind, message.from.get(), message.cluster, message.view)
        }
        Frame::Request(request) => (Kind::Request, FROM_CLIENT, request.cluster, request.view),
        Frame::ClientMessage(ClientMessage::Reply(reply)) => {
            (Kind::Reply, reply.from.get(), reply.cluster, reply.view)
        }
        Frame::ClientMessage(ClientMessage::ReadReply(reply)) => {
            (Kind::ReadReply, reply.from.get(), reply.cluster, reply.view)
        }
        Frame::ClientMessage(ClientMessage::Refusal(refusal)) => {
            (Kind::Refusal, refusal.from.get(), refusal.cluster, refusal.view)
        }
        Frame::ClientMessage(ClientMessage::NewView(new)) => {
            (Kind::NewView, new.from.get(), new.cluster, new.view)
        }
        Frame::ClientMessage(ClientMessage::Eviction(eviction)) => {
            (Kind::Eviction, eviction.from.get(), eviction.cluster, eviction.view)
        }
        Frame::ClientMessage(ClientMessage::Introduction(one)) => {
            (Kind::Introduction, one.from.get(), one.cluster, one.view)
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all other kinds are commands of replicas")]
fn frame_of(envelope: &Envelope, reader: &mut Reader<'_>) -> Result<Frame, DecodeError> {
    let Envelope { agreement, cluster, view, kind, .. } = *envelope;
    let message = match kind {
        Kind::Request if envelope.from == FROM_CLIENT => {
            return reader.request(cluster, view).map(Frame::Request);
        }
        Kind::Request => return Err(DecodeError::From(envelope.from)),
        Kind::Reply => {
            ClientMessage::Reply(Arc::new(reader.reply(cluster, envelope.replica()?, view)?))
        }
        Kind::ReadReply => {
            ClientMessage::ReadReply(Arc::new(reader.reply(cluster, envelope.replica()?, view)?))
        }
        Kind::Refusal => ClientMessage::Refusal(refusal_of(envelope, reader)?),
        Kind::NewView => ClientMessage::NewView(NewView {
            cluster,
            from: envelope.replica()?,
            view,
            client: ClientId::new(reader.wide()?),
        }),
        Kind::Eviction => ClientMessage::Eviction(eviction_of(envelope, reader)?),
        Kind::Introduction => ClientMessage::Introduction(Introduction {
            cluster,
            from: envelope.replica()?,
            view,
            client: ClientId::new(reader.wide()?),
            members: reader.replicas()?,
        }),
        _ => {
            let (from, disk) = (envelope.replica()?, reader.disk()?);
            let clock = reader.long()?;
            let command = command_of(kind, reader)?;
            return Ok(Frame::Message(Message {
                cluster,
                from,
                disk,
                view,
                agreement,
                clock,
                command,
            }));
        }
    };
    Ok(Frame::ClientMessage(message))
}

fn commit_of(reader: &mut Reader<'_>) -> Result<Commit, DecodeError> {
    Ok(Commit {
        commit: reader.op()?,
        checksum: reader.checksum()?,
        sent_at: Instant::from_ns(reader.long()?),
        checkpoint: checkpoint_id_of(reader)?,
    })
}

fn commit_ok_of(reader: &mut Reader<'_>) -> Result<CommitOk, DecodeError> {
    Ok(CommitOk {
        sent_at: Instant::from_ns(reader.long()?),
        checkpoint: checkpoint_id_of(reader)?,
        op: reader.op()?,
        will_stop: match reader.array()? {
            [0] => false,
            [1] => true,
            [_] => return Err(DecodeError::Padding),
        },
    })
}

fn command_of(kind: Kind, reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    Ok(match kind {
        Kind::Prepare => {
            let commit = reader.op()?;
            Command::Prepare(Prepare { entry: reader.entry()?, commit })
        }
        Kind::PrepareOk => Command::PrepareOk(PrepareOk {
            op: reader.op()?,
            checksum: reader.checksum()?,
            checkpoint: reader.op()?,
        }),
        Kind::Commit => Command::Commit(commit_of(reader)?),
        Kind::CommitOk => Command::CommitOk(commit_ok_of(reader)?),
        Kind::Join => Command::Join(Join { replaces: reader.disk()?, op: reader.op()? }),
        Kind::Joined => Command::Joined(Arc::new(reader.header()?)),
        Kind::Recovery => Command::Recovery(Nonce::new(reader.long()?)),
        Kind::RecoveryResponse => Command::RecoveryResponse(recovery_response_of(reader)?),
        Kind::Remove => {
            Command::Remove(Removal { replica: reader.replica()?, disk: reader.disk()? })
        }
        Kind::StartViewChange => Command::StartViewChange,
        Kind::DoViewChange => Command::DoViewChange(Arc::new(do_view_change_of(reader)?)),
        Kind::StartView => Command::StartView(Arc::new(start_view_of(reader)?)),
        Kind::GetView => {
            Command::GetView(GetView { view: reader.view()?, nonce: Nonce::new(reader.long()?) })
        }
        Kind::GetState => Command::GetState(GetState { op: reader.op()? }),
        Kind::NewState => {
            let commit = reader.op()?;
            Command::NewState(NewState { entries: reader.entries()?, commit })
        }
        Kind::GetHeaders => Command::GetHeaders(GetHeaders {
            op_min: reader.op()?,
            op_max: reader.op()?,
            checksum: reader.checksum()?,
        }),
        Kind::Headers => Command::Headers(reader.headers()?.into()),
        Kind::GetPrepare => {
            Command::GetPrepare(GetPrepare { op: reader.op()?, checksum: reader.checksum()? })
        }
        Kind::Repaired => Command::Repaired(reader.entry()?),
        Kind::GetCheckpoint => Command::GetCheckpoint(GetCheckpoint {
            op: reader.op()?,
            checksum: reader.checksum()?,
            part: reader.narrow()?,
            offset: reader.narrow()?,
        }),
        Kind::Checkpoint => Command::Checkpoint(Arc::new(checkpoint_of(reader)?)),
        Kind::Forward => {
            let cluster = ClusterId::new(reader.long()?);
            let view = reader.view()?;
            Command::Forward(reader.request(cluster, view)?)
        }
        Kind::Request
        | Kind::Reply
        | Kind::ReadReply
        | Kind::Refusal
        | Kind::NewView
        | Kind::Eviction
        | Kind::Introduction => unreachable!("`frame_of` decodes messages of and to clients"),
    })
}

fn recovery_response_of(reader: &mut Reader<'_>) -> Result<RecoveryResponse, DecodeError> {
    Ok(RecoveryResponse { nonce: Nonce::new(reader.long()?), members: reader.replicas()? })
}

fn start_view_of(reader: &mut Reader<'_>) -> Result<StartView, DecodeError> {
    Ok(StartView {
        root: reader.header()?,
        op: reader.op()?,
        commit: reader.op()?,
        nonce: reader.nonce()?,
        timelines: reader.timelines()?,
        headers: reader.headers()?.into(),
    })
}

fn checkpoint_id_of(reader: &mut Reader<'_>) -> Result<CheckpointId, DecodeError> {
    Ok(CheckpointId { op: reader.op()?, checksum: reader.checksum()?, history: reader.checksum()? })
}

fn do_view_change_of(reader: &mut Reader<'_>) -> Result<DoViewChange, DecodeError> {
    Ok(DoViewChange {
        log_view: reader.view()?,
        op: reader.op()?,
        commit: reader.op()?,
        checkpoint: reader.op()?,
        spoiled: reader.long()?,
        reach: reader.op()?,
        disk: reader.disk()?,
        root: reader.header()?,
        timelines: reader.timelines()?,
        headers: reader.headers()?.into(),
    })
}

fn checkpoint_of(reader: &mut Reader<'_>) -> Result<CheckpointPiece, DecodeError> {
    Ok(CheckpointPiece {
        checksum: reader.checksum()?,
        part: reader.narrow()?,
        size: reader.narrow()?,
        offset: reader.narrow()?,
        header: reader.header()?,
        bytes: reader.rest().into(),
    })
}

fn refusal_of(envelope: &Envelope, reader: &mut Reader<'_>) -> Result<Refusal, DecodeError> {
    Ok(Refusal {
        cluster: envelope.cluster,
        from: envelope.replica()?,
        view: envelope.view,
        client: ClientId::new(reader.wide()?),
        request_checksum: reader.checksum()?,
        reason: {
            let [code] = reader.array()?;
            RefusalReason::from_code(code).ok_or(DecodeError::Refusal(code))?
        },
    })
}

fn eviction_of(envelope: &Envelope, reader: &mut Reader<'_>) -> Result<Eviction, DecodeError> {
    Ok(Eviction {
        cluster: envelope.cluster,
        from: envelope.replica()?,
        view: envelope.view,
        client: ClientId::new(reader.wide()?),
        session: Session::new(reader.long()?),
    })
}
