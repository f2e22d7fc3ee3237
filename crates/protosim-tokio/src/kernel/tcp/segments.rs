//! The network's side of TCP: segments.

use std::sync::Arc;

use super::{Connection, ConnectionId, Key, Owner, Phase, copy, halves};
use super::{RETRIES_MAX, RETRY_MAX, RETRY_MIN, SEGMENT_MAX, SYN_RETRIES_MAX};
use crate::kernel::descriptors::Kind;
use crate::kernel::entropy::mix2;
use crate::kernel::names::{Address, Scope};
use crate::kernel::segment::{Segment, SegmentKind};
use crate::kernel::{Kernel, Outgoing};

impl Segment {
    fn new(identity: u64, kind: SegmentKind, key: Key, data: Arc<[u8]>) -> Self {
        let Key { peer, port, number } = key;
        Self {
            identity,
            kind,
            from_port: port,
            to_port: peer.port,
            connection: number,
            accepted: 0,
            position: 0,
            acknowledged: 0,
            limit: 0,
            data,
        }
    }
}

impl Kernel {
    pub(super) fn send_reset(&mut self, key: Key, accepted: u32) {
        let name = self.identity(key.port.min(key.peer.port));
        let segment = Segment::new(name, SegmentKind::Reset, key, Arc::default());
        let segment = Segment { accepted, ..segment };
        self.outgoing.push(Outgoing { at: self.clock.now, to: key.peer.machine, segment });
    }

    pub(in crate::kernel) fn take_tcp(&mut self, from: u8, segment: Segment) {
        let peer = Address { machine: from, port: segment.from_port };
        let key = Key { peer, port: segment.to_port, number: segment.connection };
        let known = self.connections.by_key.get(&key).copied();
        let known = known.filter(|id| self.connections.get(*id).may_take(&segment));
        let Some(id) = known else {
            return match segment.kind {
                SegmentKind::Syn => self.take_syn(key),
                SegmentKind::Reset => {}
                _ => self.send_reset(key, segment.accepted),
            };
        };
        let now = self.clock.now;
        let connection = self.connections.get(id);
        if let Phase::Broken(_) = connection.phase {
            return;
        }
        let mut has_changed = false;
        match segment.kind {
            SegmentKind::Reset if connection.has_finished() => {
                // The other end has closed, and its last acknowledgement is lost.
                connection.retry_at = None;
            }
            SegmentKind::Reset => {
                let is_refused = connection.phase == Phase::Connecting;
                connection.breaks(if is_refused { libc::ECONNREFUSED } else { libc::ECONNRESET });
                has_changed = true;
            }
            SegmentKind::Syn => connection.owes_syn_ack = true,
            SegmentKind::SynAck if connection.phase == Phase::Connecting => {
                (connection.phase, connection.accepted) = (Phase::Open, segment.accepted);
                connection.retry_at = None;
                (connection.retries, connection.retry_after) = (0, RETRY_MIN);
                has_changed = true;
            }
            SegmentKind::SynAck => {}
            // It has overtaken the `SynAck`, and will be sent again.
            _ if connection.phase == Phase::Connecting => {}
            SegmentKind::Data | SegmentKind::Fin | SegmentKind::Ack | SegmentKind::Datagram => {
                has_changed =
                    connection.take_acknowledgement(now, segment.acknowledged, segment.limit);
                if segment.kind != SegmentKind::Ack {
                    connection.owes_ack = true;
                    if segment.kind == SegmentKind::Fin {
                        connection.length = Some(segment.position);
                    }
                    has_changed |= connection.take_data(segment.position, segment.data);
                }
            }
        }
        if connection.owner == Owner::Nobody && !connection.inbox.is_empty() {
            // Data for a closed socket.
            return self.abort(id);
        }
        self.connections.touch(id);
        if has_changed {
            self.notify_connection(id);
        }
    }

    fn take_syn(&mut self, key: Key) {
        let is_own = key.peer.machine == self.me;
        let listener = self.descriptors.files().find_map(|(id, file)| match &file.kind {
            Kind::Listener { port, scope, .. } if *port == key.port => Some((id, *scope)),
            _ => None,
        });
        let Some((listener, scope)) = listener else { return self.send_reset(key, 0) };
        if scope == Scope::Loopback && !is_own {
            self.hidden_port = Some(key.port);
            return self.send_reset(key, 0);
        }
        if let Kind::Listener { waiting, most, .. } = &self.file_mut(listener).kind
            && waiting.len() > *most
        {
            // The client tries again.
            return;
        }
        let mut connection = Connection::new(key, Phase::Open, Owner::Listener);
        connection.owes_syn_ack = true;
        self.connections.accepted += 1;
        connection.accepted = halves(mix2(self.seed, self.connections.accepted))[0] | 1;
        let id = self.connections.add(connection);
        if let Kind::Listener { waiting, .. } = &mut self.file_mut(listener).kind {
            waiting.push_back(id);
        }
        self.notify(listener);
    }

    /// Prepares to send again what was not acknowledged in time.
    pub(in crate::kernel) fn retry_tcp(&mut self) {
        let now = self.clock.now;
        if self.connections.retry_at.is_none_or(|at| at > now) {
            return;
        }
        self.connections.retry_at = None;
        for place in 0..self.connections.list.len() {
            let id = ConnectionId(place);
            let Some(connection) = &mut self.connections.list[place] else { continue };
            let Some(at) = connection.retry_at else { continue };
            if at > now {
                self.connections.retry(id, at);
                continue;
            }
            connection.retries += 1;
            connection.retry_at = None;
            connection.retry_after = (connection.retry_after * 2).min(RETRY_MAX);
            let is_connecting = connection.phase == Phase::Connecting;
            let most = if is_connecting { SYN_RETRIES_MAX } else { RETRIES_MAX };
            if connection.retries > most {
                connection.breaks(libc::ETIMEDOUT);
                self.notify_connection(id);
            } else if is_connecting {
                connection.owes_syn = true;
            } else {
                connection.sent = connection.acknowledged;
            }
            self.connections.touch(id);
        }
    }

    /// Sends what connections have to send.
    pub(in crate::kernel) fn flush_tcp(&mut self) {
        let mut dirty = std::mem::take(&mut self.connections.dirty);
        for id in dirty.drain(..) {
            let Some(connection) = &mut self.connections.list[id.0] else { continue };
            if !std::mem::take(&mut connection.is_dirty) {
                continue;
            }
            self.flush_connection(id);
            if self.connections.get(id).is_over() {
                self.connections.remove(id);
            }
        }
        self.connections.dirty = dirty;
    }

    fn flush_connection(&mut self, id: ConnectionId) {
        let now = self.clock.now;
        let key = self.connections.get(id).key;
        let name = self.identity(key.port.min(key.peer.port));
        let connection = self.connections.get(id);
        let outgoing = &mut self.outgoing;
        let mut send = |kind, position, data, connection: &mut Connection| {
            connection.owes_ack = false;
            connection.advertised = connection.room();
            let (acknowledged, limit) = (connection.received, connection.advertised);
            let segment = Segment::new(name, kind, key, data);
            let accepted = connection.accepted;
            let segment = Segment { accepted, position, acknowledged, limit, ..segment };
            outgoing.push(Outgoing { at: now, to: key.peer.machine, segment });
        };
        let mut must_retry = false;
        match connection.phase {
            Phase::Connecting => {
                if std::mem::take(&mut connection.owes_syn) {
                    send(SegmentKind::Syn, 0, Arc::default(), connection);
                    must_retry = true;
                }
            }
            Phase::Broken(_) => return,
            Phase::Open => {
                if std::mem::take(&mut connection.owes_syn_ack) {
                    send(SegmentKind::SynAck, 0, Arc::default(), connection);
                }
                let (end, end_of_stream) = connection.ends();
                while connection.sent < end.min(connection.limit) {
                    let from = connection.sent - connection.acknowledged;
                    let most = (connection.limit - connection.sent).min(SEGMENT_MAX as u64);
                    let size = most.min(end - connection.sent);
                    let data = copy(&connection.outbox, from, size);
                    send(SegmentKind::Data, connection.sent, data, connection);
                    connection.sent += size;
                    must_retry = true;
                }
                if connection.sent == end && end < end_of_stream {
                    send(SegmentKind::Fin, end, Arc::default(), connection);
                    connection.sent = end_of_stream;
                    must_retry = true;
                }
                if connection.sent < end && connection.retry_at.is_none() && !must_retry {
                    // Asks for the room of the receiver, which answers all data.
                    if connection.retries > 0 {
                        send(SegmentKind::Data, connection.sent, Arc::default(), connection);
                    }
                    must_retry = true;
                }
                if connection.owes_ack {
                    send(SegmentKind::Ack, connection.sent, Arc::default(), connection);
                }
            }
        }
        if must_retry {
            let after = connection.retry_after;
            self.connections.retry(id, now + after);
        }
    }
}
