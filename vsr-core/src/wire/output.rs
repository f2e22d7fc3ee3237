//! Encodes the fields of messages.

use alloc::vec::Vec;

use super::Frame;
use crate::header::{Entry, HEADER_SIZE, Header};
use crate::message::{
    CheckpointId, CheckpointPiece, ClientMessage, Command, Commit, DoViewChange, Eviction,
    GetCheckpoint, Refusal, Reply, Request,
};
use crate::number::Nonce;
use crate::timeline::Timelines;

/// Receives the encoding of a frame.
pub(super) trait Output {
    fn put(&mut self, bytes: &[u8]);

    fn put_header(&mut self, header: &Header) {
        self.put(&header.encode());
    }
}

impl Output for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Counts bytes.
pub(super) struct Size(pub(super) usize);

impl Output for Size {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn put_header(&mut self, _: &Header) {
        self.0 += HEADER_SIZE;
    }
}

/// Puts everything after the prefix.
pub(super) fn put_frame(bytes: &mut impl Output, frame: &Frame) {
    match frame {
        Frame::Message(message) => {
            put_long(bytes, message.disk.get());
            put_long(bytes, message.clock);
            put_command(bytes, &message.command);
        }
        Frame::Request(request) => put_request(bytes, request),
        Frame::ClientMessage(ClientMessage::Reply(reply) | ClientMessage::ReadReply(reply)) => {
            put_reply(bytes, reply);
        }
        Frame::ClientMessage(ClientMessage::Refusal(refusal)) => put_refusal(bytes, refusal),
        Frame::ClientMessage(ClientMessage::NewView(new)) => put_wide(bytes, new.client.get()),
        Frame::ClientMessage(ClientMessage::Eviction(eviction)) => put_eviction(bytes, eviction),
        Frame::ClientMessage(ClientMessage::Introduction(one)) => {
            put_wide(bytes, one.client.get());
            bytes.put(&[one.members.bits()]);
        }
    }
}

pub(super) fn put_long(bytes: &mut impl Output, number: u64) {
    bytes.put(&number.to_le_bytes());
}

fn put_wide(bytes: &mut impl Output, number: u128) {
    bytes.put(&number.to_le_bytes());
}

fn put_headers(bytes: &mut impl Output, headers: &[Header]) {
    for header in headers {
        bytes.put_header(header);
    }
}

fn put_timelines(bytes: &mut impl Output, timelines: &Timelines) {
    put_long(bytes, timelines.end.get());
    put_long(bytes, timelines.list.len() as u64);
    for timeline in &timelines.list {
        put_long(bytes, timeline.first.get());
        put_long(bytes, timeline.id);
    }
}

fn put_entry(bytes: &mut impl Output, entry: &Entry) {
    bytes.put_header(entry.header());
    bytes.put(entry.body());
}

fn put_do_view_change(bytes: &mut impl Output, promise: &DoViewChange) {
    put_long(bytes, promise.log_view.get());
    put_long(bytes, promise.op.get());
    put_long(bytes, promise.commit.get());
    put_long(bytes, promise.checkpoint.get());
    put_long(bytes, promise.spoiled);
    put_long(bytes, promise.reach.get());
    put_long(bytes, promise.disk.get());
    bytes.put_header(&promise.root);
    put_timelines(bytes, &promise.timelines);
    put_headers(bytes, &promise.headers);
}

fn put_command(bytes: &mut impl Output, command: &Command) {
    match command {
        Command::Prepare(prepare) => {
            put_long(bytes, prepare.commit.get());
            put_entry(bytes, &prepare.entry);
        }
        Command::PrepareOk(ok) => {
            put_long(bytes, ok.op.get());
            put_wide(bytes, ok.checksum.get());
            put_long(bytes, ok.checkpoint.get());
        }
        Command::Commit(commit) => put_commit(bytes, commit),
        Command::CommitOk(ok) => {
            put_long(bytes, ok.sent_at.as_ns());
            put_checkpoint_id(bytes, ok.checkpoint);
            put_long(bytes, ok.op.get());
            bytes.put(&[u8::from(ok.will_stop)]);
        }
        Command::Join(join) => {
            put_long(bytes, join.replaces.get());
            put_long(bytes, join.op.get());
        }
        Command::Joined(header) => bytes.put_header(header),
        Command::Recovery(nonce) => put_long(bytes, nonce.get()),
        Command::RecoveryResponse(response) => {
            put_long(bytes, response.nonce.get());
            bytes.put(&[response.members.bits()]);
        }
        Command::Remove(removal) => {
            put_long(bytes, removal.replica.get().into());
            put_long(bytes, removal.disk.get());
        }
        Command::StartViewChange => {}
        Command::DoViewChange(promise) => put_do_view_change(bytes, promise),
        Command::StartView(start) => {
            bytes.put_header(&start.root);
            put_long(bytes, start.op.get());
            put_long(bytes, start.commit.get());
            put_long(bytes, u64::from(start.nonce.is_some()));
            put_long(bytes, start.nonce.unwrap_or(Nonce::ZERO).get());
            put_timelines(bytes, &start.timelines);
            put_headers(bytes, &start.headers);
        }
        Command::GetView(get) => {
            put_long(bytes, get.view.get());
            put_long(bytes, get.nonce.get());
        }
        Command::GetState(get) => put_long(bytes, get.op.get()),
        Command::NewState(state) => {
            put_long(bytes, state.commit.get());
            state.entries.iter().for_each(|entry| put_entry(bytes, entry));
        }
        Command::GetHeaders(get) => {
            put_long(bytes, get.op_min.get());
            put_long(bytes, get.op_max.get());
            put_wide(bytes, get.checksum.get());
        }
        Command::Headers(headers) => put_headers(bytes, headers),
        Command::GetPrepare(get) => {
            put_long(bytes, get.op.get());
            put_wide(bytes, get.checksum.get());
        }
        Command::Repaired(entry) => put_entry(bytes, entry),
        Command::GetCheckpoint(get) => put_get_checkpoint(bytes, *get),
        Command::Checkpoint(piece) => put_checkpoint(bytes, piece),
        Command::Forward(request) => {
            put_long(bytes, request.cluster.get());
            put_long(bytes, request.view.get());
            put_request(bytes, request);
        }
    }
}

fn put_commit(bytes: &mut impl Output, commit: &Commit) {
    put_long(bytes, commit.commit.get());
    put_wide(bytes, commit.checksum.get());
    put_long(bytes, commit.sent_at.as_ns());
    put_checkpoint_id(bytes, commit.checkpoint);
}

fn put_checkpoint_id(bytes: &mut impl Output, checkpoint: CheckpointId) {
    put_long(bytes, checkpoint.op.get());
    put_wide(bytes, checkpoint.checksum.get());
    put_wide(bytes, checkpoint.history.get());
}

fn put_get_checkpoint(bytes: &mut impl Output, get: GetCheckpoint) {
    put_long(bytes, get.op.get());
    put_wide(bytes, get.checksum.get());
    put_long(bytes, get.part.into());
    put_long(bytes, get.offset.into());
}

fn put_checkpoint(bytes: &mut impl Output, piece: &CheckpointPiece) {
    put_wide(bytes, piece.checksum.get());
    put_long(bytes, piece.part.into());
    put_long(bytes, piece.size.into());
    put_long(bytes, piece.offset.into());
    bytes.put_header(&piece.header);
    bytes.put(&piece.bytes);
}

fn put_request(bytes: &mut impl Output, request: &Request) {
    put_wide(bytes, request.checksum.get());
    put_wide(bytes, request.parent.get());
    put_wide(bytes, request.client.get());
    put_long(bytes, request.session.get());
    put_long(bytes, request.request.get());
    bytes.put(&[request.operation.code()]);
    bytes.put(&request.body);
}

fn put_reply(bytes: &mut impl Output, reply: &Reply) {
    put_wide(bytes, reply.checksum.get());
    put_wide(bytes, reply.request_checksum.get());
    put_wide(bytes, reply.client.get());
    put_long(bytes, reply.session.get());
    put_long(bytes, reply.request.get());
    put_long(bytes, reply.op.get());
    bytes.put(&reply.result);
}

fn put_eviction(bytes: &mut impl Output, eviction: &Eviction) {
    put_wide(bytes, eviction.client.get());
    put_long(bytes, eviction.session.get());
}

fn put_refusal(bytes: &mut impl Output, refusal: &Refusal) {
    put_wide(bytes, refusal.client.get());
    put_wide(bytes, refusal.request_checksum.get());
    bytes.put(&[refusal.reason.code()]);
}
