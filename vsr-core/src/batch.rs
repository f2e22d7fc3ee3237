//! Log entries with the requests of several clients.
//!
//! When more requests arrive than the pipeline takes, one entry carries many of them. They share
//! its prepares, its writes and its acknowledgements. While the pipeline has room, each request has
//! an entry of its own, so nothing waits for a batch.
//!
//! The body of a batch is a list of requests. Each has these little-endian fields, with their sizes
//! in bytes: client 16, session 8, request 8, checksum of the request 16, size of the operation 4,
//! and the operation.

use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::header::{Entry, Header, Operation};
use crate::message::Request;
use crate::number::{ClientId, RequestNumber, Session};

/// The size of a request in a batch, without its operation.
pub const BATCHED_SIZE: usize = 52;

/// A request in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedRequest<'a> {
    /// The sender of the request, who gets the reply.
    pub client: ClientId,
    /// The session, or 0 for a registration.
    pub session: Session,
    /// The number in the session.
    pub request: RequestNumber,
    /// The checksum of the request.
    pub checksum: Checksum,
    /// [`Operation::Register`] or [`Operation::Apply`].
    pub operation: Operation,
    /// The operation.
    pub body: &'a [u8],
}

/// Appends a request to the body of a batch.
pub(crate) fn put(request: &Request, batch: &mut Vec<u8>) {
    let size = u32::try_from(request.body.len()).expect("the size was checked before");
    batch.extend_from_slice(&request.client.get().to_le_bytes());
    batch.extend_from_slice(&request.session.get().to_le_bytes());
    batch.extend_from_slice(&request.request.get().to_le_bytes());
    batch.extend_from_slice(&request.checksum.get().to_le_bytes());
    batch.extend_from_slice(&size.to_le_bytes());
    batch.extend_from_slice(&request.body);
}

impl Entry {
    /// The requests of the entry, in the order of their execution.
    pub fn requests(&self) -> impl Iterator<Item = LoggedRequest<'_>> {
        requests(self.header(), self.body())
    }
}

/// The requests of the entry with this header and body.
pub fn requests<'a>(
    header: &Header,
    body: &'a [u8],
) -> impl Iterator<Item = LoggedRequest<'a>> + use<'a> {
    let is_batch = header.operation == Operation::Batch;
    let is_request = !is_batch && header.operation != Operation::Reconfigure;
    let only = LoggedRequest {
        client: header.client,
        session: header.session,
        request: header.request,
        checksum: header.request_checksum,
        operation: header.operation,
        body,
    };
    let mut rest = if is_batch { body } else { &[] };
    let batched = core::iter::from_fn(move || take(&mut rest));
    is_request.then_some(only).into_iter().chain(batched)
}

/// Takes the first request of a batch.
fn take<'a>(rest: &mut &'a [u8]) -> Option<LoggedRequest<'a>> {
    let (fixed, after) = rest.split_first_chunk::<BATCHED_SIZE>()?;
    let wide = |at: usize| Some(u128::from_le_bytes(fixed.get(at..at + 16)?.try_into().ok()?));
    let long = |at: usize| Some(u64::from_le_bytes(fixed.get(at..at + 8)?.try_into().ok()?));
    let size = u32::from_le_bytes(fixed[48..].try_into().ok()?);
    let (body, after) = after.split_at_checked(usize::try_from(size).ok()?)?;
    *rest = after;
    Some(LoggedRequest {
        client: ClientId::new(wide(0)?),
        session: Session::new(long(16)?),
        request: RequestNumber::new(long(24)?),
        checksum: Checksum::new(wide(32)?),
        operation: Operation::Apply,
        body,
    })
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use alloc::vec;

    use super::*;
    use crate::number::{ClusterId, ViewNumber};

    fn request(client: u128, body: &[u8]) -> Request {
        Request {
            cluster: ClusterId::new(1),
            client: ClientId::new(client),
            session: Session::new(4),
            request: RequestNumber::new(5),
            parent: Checksum::ZERO,
            view: ViewNumber::ZERO,
            checksum: Checksum::of(body),
            operation: Operation::Apply,
            body: Arc::from(body),
        }
    }

    #[test]
    fn batch_returns_its_requests_in_order() {
        let sent = [request(1, b"one"), request(u128::MAX, b""), request(3, b"three")];
        let mut body = vec![];
        sent.iter().for_each(|request| put(request, &mut body));
        let mut header = Header::root(ClusterId::new(1));
        header.operation = Operation::Batch;
        let found: Vec<LoggedRequest<'_>> = requests(&header, &body).collect();
        assert_eq!(found.len(), 3);
        for (sent, found) in sent.iter().zip(found) {
            assert_eq!((sent.client, sent.session), (found.client, found.session));
            assert_eq!((sent.request, sent.checksum), (found.request, found.checksum));
            assert_eq!((&*sent.body, Operation::Apply), (found.body, found.operation));
        }
        // A truncated batch loses its last request, and nothing panics.
        for size in 0..body.len() {
            assert!(requests(&header, &body[..size]).count() < 3);
        }
    }
}
