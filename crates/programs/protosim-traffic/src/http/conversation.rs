//! Finds whole requests, and the statuses of their responses, in the segments of one connection.
//!
//! This keeps each body in memory until it ends, which a stream of events never does. So it is not
//! a level of [`Detail`](crate::Detail): its user picks the connections.

use std::collections::VecDeque;
use std::rc::Rc;

use protosim_kernel::Control;

use super::message::SWITCHING_PROTOCOLS;
use super::{NotHttp, Request, Response};
use crate::Segment;
use crate::stream::Stream;

/// How TLS and HTTP/2 begin.
const UNREADABLE: [&[u8]; 2] = [b"\x16\x03", b"PRI * HTTP/2"];

/// The parser of one connection. It takes segments in any order.
#[derive(Clone, Debug, Default)]
pub struct Conversation {
    requests: Stream,
    responses: Stream,
    /// The requests without a complete response, oldest first.
    waiting: VecDeque<Rc<Request>>,
    has_other_protocol: bool,
}

impl Conversation {
    /// Whether the client's next byte begins a request.
    #[must_use]
    pub const fn is_between_requests(&self) -> bool {
        self.requests.unparsed.is_empty()
    }

    /// Whether the client speaks TLS or HTTP/2.
    #[must_use]
    pub fn is_unreadable(&self) -> bool {
        UNREADABLE.iter().any(|start| self.requests.unparsed.starts_with(start))
    }

    /// Takes a segment of the client, and returns the requests that it completes.
    pub fn read_requests(&mut self, segment: &Segment<'_>) -> Vec<Rc<Request>> {
        let mut complete = Vec::new();
        if self.has_other_protocol {
            return complete;
        }
        self.requests.push(segment.data, segment.end);
        while !self.has_other_protocol {
            match Request::parse(&self.requests.unparsed) {
                Ok(Some(request)) => {
                    self.requests.unparsed.drain(..request.bytes.len());
                    complete.push(Rc::new(request));
                }
                Ok(None) => break,
                Err(NotHttp) => self.has_other_protocol = true,
            }
        }
        self.waiting.extend(complete.iter().cloned());
        complete
    }

    /// Takes a segment of the server, and returns the requests that it answers, with the statuses.
    ///
    /// A response without a length counts with each of its segments, because a client may hang up
    /// as soon as it has the status.
    pub fn read_responses(&mut self, segment: &Segment<'_>) -> Vec<(Rc<Request>, u16)> {
        let mut answered = Vec::new();
        if self.has_other_protocol {
            return answered;
        }
        self.responses.push(segment.data, segment.end);
        let has_ended = matches!(segment.control, Some(Control::Fin | Control::Reset));
        let bytes = &mut self.responses.unparsed;
        while let Some(request) = self.waiting.front() {
            if let Some(response) = Response::parse(bytes, request, true) {
                answered.push((Rc::clone(request), response.status));
            }
            let Some(response) = Response::parse(bytes, request, has_ended) else { break };
            bytes.drain(..response.length);
            self.waiting.pop_front();
            if response.status == SWITCHING_PROTOCOLS {
                self.has_other_protocol = true;
                break;
            }
        }
        answered
    }
}
