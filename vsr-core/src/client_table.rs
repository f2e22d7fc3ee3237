//! The client table: the last executed request of each client and its result (VR Revisited 4.1).
//!
//! Deviation: the paper records a request when the primary receives it, and has no sessions. Here
//! the table changes only when an operation is executed, on every replica. So a request that a view
//! change truncates does not lock out its client. A replicated operation opens each session, so a
//! restarted client cannot be confused with its predecessor.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::number::{ClientId, OpNumber, RequestNumber, Session};

/// The size of an encoded session without its result.
pub const SESSION_SIZE: usize = 76;

/// Sessions, ordered by client.
pub type Sessions = BTreeMap<ClientId, SessionRecord>;

/// The sessions of all clients.
#[derive(Debug, Default)]
pub struct ClientTable {
    sessions: Sessions,
}

/// The state of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRecord {
    /// The op-number of the registration.
    pub session: Session,
    /// The last request that was executed.
    pub request: RequestNumber,
    /// The checksum of the last request.
    pub request_checksum: Checksum,
    /// The operation that executed the session's last request.
    pub op: OpNumber,
    /// The checksum of the reply to the last request. The next request must contain it.
    pub reply_checksum: Checksum,
    /// What the service returned. A repeated request gets these bytes again.
    pub result: Arc<[u8]>,
}

impl ClientTable {
    /// The session of `client`, if there is one.
    #[must_use]
    #[inline]
    pub fn get(&self, client: ClientId) -> Option<&SessionRecord> {
        self.sessions.get(&client)
    }

    /// All clients with a session.
    pub fn clients(&self) -> impl Iterator<Item = ClientId> + '_ {
        self.sessions.keys().copied()
    }

    /// Records an executed request.
    pub fn record(&mut self, client: ClientId, record: SessionRecord) {
        self.sessions.insert(client, record);
    }

    /// Evicts one session if a new one would exceed `clients_max`. Call it until it returns `None`.
    ///
    /// It evicts the session whose last operation is the oldest. The choice depends only on the
    /// log, so every replica makes the same one.
    pub fn make_room(&mut self, clients_max: u32) -> Option<Session> {
        if self.len() < clients_max {
            return None;
        }
        let idlest = self.sessions.iter().min_by_key(|(_, record)| record.op);
        let (client, session) = idlest.map(|(client, record)| (*client, record.session))?;
        self.sessions.remove(&client);
        Some(session)
    }

    /// The number of sessions that have executed nothing after `op`.
    #[must_use]
    pub fn idle_since(&self, op: OpNumber) -> u64 {
        self.sessions.values().filter(|record| record.op <= op).count() as u64
    }

    /// A buffer for the next result of `client`, which [`Self::record`] will receive. It reuses the
    /// memory of the last result if possible.
    pub fn share(&mut self, client: ClientId, bytes: &[u8]) -> Arc<[u8]> {
        if let Some(known) = self.sessions.get_mut(&client)
            && let Some(room) = Arc::get_mut(&mut known.result)
            && room.len() == bytes.len()
        {
            room.copy_from_slice(bytes);
            return Arc::clone(&known.result);
        }
        Arc::from(bytes)
    }

    /// The number of sessions.
    #[must_use]
    pub fn len(&self) -> u32 {
        u32::try_from(self.sessions.len()).expect("the log limits the number of sessions")
    }

    /// Whether there is no session.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Appends all sessions in the order of their clients. Equal tables give equal bytes.
    ///
    /// Each session has these little-endian fields, with their sizes in bytes: client 16, session
    /// 8, request 8, checksum of the request 16, op 8, checksum of the reply 16, size of the result
    /// 4, and the result.
    ///
    /// # Panics
    ///
    /// When a result has 4 GiB or more.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        for (client, record) in &self.sessions {
            bytes.extend_from_slice(&client.get().to_le_bytes());
            bytes.extend_from_slice(&record.session.get().to_le_bytes());
            bytes.extend_from_slice(&record.request.get().to_le_bytes());
            bytes.extend_from_slice(&record.request_checksum.get().to_le_bytes());
            bytes.extend_from_slice(&record.op.get().to_le_bytes());
            bytes.extend_from_slice(&record.reply_checksum.get().to_le_bytes());
            let size = u32::try_from(record.result.len()).expect("a result is smaller than 4 GiB");
            bytes.extend_from_slice(&size.to_le_bytes());
            bytes.extend_from_slice(&record.result);
        }
    }

    /// Decodes `count` sessions from the start of `bytes`. `None` if they are incomplete or out of
    /// order.
    #[must_use]
    pub fn decode(count: u32, bytes: &mut &[u8]) -> Option<Sessions> {
        let mut sessions = Sessions::new();
        for _ in 0..count {
            let (client, record) = decode_session(bytes)?;
            if sessions.last_key_value().is_some_and(|(last, _)| *last >= client) {
                return None;
            }
            sessions.insert(client, record);
        }
        Some(sessions)
    }

    /// Replaces all sessions.
    pub fn replace(&mut self, sessions: Sessions) {
        self.sessions = sessions;
    }
}

fn decode_session(bytes: &mut &[u8]) -> Option<(ClientId, SessionRecord)> {
    let (fixed, rest) = bytes.split_at_checked(SESSION_SIZE)?;
    let wide = |at: usize| Some(u128::from_le_bytes(fixed.get(at..at + 16)?.try_into().ok()?));
    let long = |at: usize| Some(u64::from_le_bytes(fixed.get(at..at + 8)?.try_into().ok()?));
    let size = u32::from_le_bytes(fixed[72..].try_into().ok()?);
    let (result, rest) = rest.split_at_checked(usize::try_from(size).ok()?)?;
    *bytes = rest;
    let record = SessionRecord {
        session: Session::new(long(16)?),
        request: RequestNumber::new(long(24)?),
        request_checksum: Checksum::new(wide(32)?),
        op: OpNumber::new(long(48)?),
        reply_checksum: Checksum::new(wide(56)?),
        result: result.into(),
    };
    Some((ClientId::new(wide(0)?), record))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(session: u64, op: u64) -> SessionRecord {
        SessionRecord {
            session: Session::new(session),
            request: RequestNumber::ZERO,
            request_checksum: Checksum::ZERO,
            op: OpNumber::new(op),
            reply_checksum: Checksum::ZERO,
            result: Arc::from([]),
        }
    }

    #[test]
    fn idle_session_is_evicted() {
        let mut table = ClientTable::default();
        for (client, session, op) in [(1, 1, 9), (2, 2, 7), (3, 3, 3), (4, 4, 8)] {
            table.record(ClientId::new(client), record(session, op));
        }
        assert_eq!(table.make_room(5), None, "one more fits");
        assert_eq!(table.idle_since(OpNumber::new(7)), 2);
        // A lower limit than before takes several at once.
        let evicted: Vec<Session> = core::iter::from_fn(|| table.make_room(2)).collect();
        assert_eq!(evicted, [3, 2, 4].map(Session::new));
        assert!(table.get(ClientId::new(1)).is_some(), "the oldest session, and the busiest");
        assert_eq!(table.make_room(0), Some(Session::new(1)));
        assert_eq!(table.make_room(0), None);
        // The choice must not depend on anything that differs between replicas.
    }

    #[test]
    fn shared_result_is_never_overwritten() {
        let mut table = ClientTable::default();
        let client = ClientId::new(1);
        let record_of = |result| SessionRecord { result, ..record(1, 1) };
        assert_eq!(*table.share(client, b"one"), *b"one", "there is no buffer to reuse yet");
        let first = table.share(client, b"one");
        table.record(client, record_of(Arc::clone(&first)));
        for result in [&b"two"[..], b"three", b"", b"three"] {
            let shared = table.share(client, result);
            assert_eq!((&*shared, &*first), (result, &b"one"[..]));
            table.record(client, record_of(shared));
        }
        // The buffer must not be shared with a reply that is still in use.
    }
}
