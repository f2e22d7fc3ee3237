//! Pairs the requests on a connection with their replies, in any protocol.
//!
//! The client's data begins a request, unless it continues one that is unanswered. The server's
//! next data begins the reply. So a pipeline of commands is a single exchange.

use std::sync::Arc;

use crate::http::Head;
use crate::wire::{Engine, Event, Kind, Statement};
use crate::{Side, shape};

/// Hides the secrets in a string. A name masks and cuts its words, so this must happen first.
pub type Redact<'a> = dyn Fn(String) -> String + 'a;

/// A request and its reply.
#[derive(Debug)]
pub struct Exchange {
    /// The request without its values, such as `POST /orders/*/pay`. Scenarios store it.
    pub name: String,
    /// False if the request certainly changes nothing by itself, like a statement within a
    /// transaction.
    pub may_have_effect: bool,
    /// Whether the request is an HTTP request whose method may change data, such as `POST`.
    pub is_http_write: bool,
    /// The name without the context that tells commits apart.
    shape: String,
}

/// One half of an exchange.
#[derive(Clone, Debug)]
pub enum Part {
    /// The client's half.
    Request(Arc<Exchange>),
    /// The server's half.
    Reply {
        /// What the reply answers.
        exchange: Arc<Exchange>,
        /// Whether the reply has no rows, no value or no body, as after a poll of an empty queue.
        is_empty: bool,
    },
}

/// The state of one connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pairing {
    latest: Option<Arc<Exchange>>,
    awaits_reply: bool,
}

impl Pairing {
    pub(crate) fn latest(&self) -> Option<&Exchange> {
        self.latest.as_deref()
    }

    /// Takes new `data`, in which a database decoder has found `events`. Returns what it begins.
    pub(crate) fn take(
        &mut self,
        side: Side,
        data: &[u8],
        events: &[Event],
        redact: &Redact<'_>,
    ) -> Option<Part> {
        match side {
            Side::Client if !self.awaits_reply && !only_prepares(events) => {
                let exchange = Arc::new(self.next_exchange(data, events, redact));
                self.latest = Some(Arc::clone(&exchange));
                self.awaits_reply = true;
                Some(Part::Request(exchange))
            }
            Side::Server if self.awaits_reply => {
                self.awaits_reply = false;
                let exchange = self.latest.clone()?;
                Some(Part::Reply { exchange, is_empty: is_empty_reply(data, events) })
            }
            Side::Client | Side::Server => None,
        }
    }

    fn next_exchange(&self, data: &[u8], events: &[Event], redact: &Redact<'_>) -> Exchange {
        let shape = shape::of_request(data, events, redact);
        let name = match self.latest() {
            Some(previous) if is_commit(events) => format!("{shape} after {}", previous.shape),
            Some(_) | None => shape.clone(),
        };
        Exchange {
            name,
            may_have_effect: may_have_effect(events),
            is_http_write: Head::of(data).is_some_and(Head::is_write),
            shape,
        }
    }
}

/// Whether a request only prepares statements. Drivers do that on some executions and not on
/// others, and a fault at the execution has the same effect.
fn only_prepares(events: &[Event]) -> bool {
    !events.is_empty() && events.iter().all(|event| matches!(event, Event::Prepare(_)))
}

/// Whether a request may have an effect that outlasts its connection.
fn may_have_effect(events: &[Event]) -> bool {
    let is_redis_other = |event: &Event| {
        matches!(
            event,
            Event::Statement(Statement { engine: Engine::Redis, kind: Kind::Other, .. })
        )
    };
    let may_commit = |event: &Event| {
        let Event::Statement(statement) = event else { return false };
        match statement.kind {
            // Only a write, or a command such as `PUBLISH`, gives `EXEC` anything to commit.
            Kind::Commit if statement.engine == Engine::Redis => {
                statement.follows_write || events.len() == 1 || events.iter().any(is_redis_other)
            }
            Kind::Commit => true,
            Kind::Begin | Kind::Rollback => false,
            Kind::Read if statement.engine == Engine::Redis => false,
            Kind::Other if is_redis_handshake(statement) => false,
            // Even a `SELECT` may call a function that writes.
            Kind::Read | Kind::LockingRead | Kind::Write | Kind::Other => !statement.in_transaction,
        }
    };
    events.is_empty() || events.iter().any(may_commit)
}

/// Whether a command of Redis only sets up or tests its own connection.
fn is_redis_handshake(statement: &Statement) -> bool {
    let is_kill =
        statement.parameters.first().is_some_and(|word| word.eq_ignore_ascii_case("KILL"));
    statement.engine == Engine::Redis
        && matches!(&*statement.text, "AUTH" | "CLIENT" | "HELLO" | "INFO" | "PING" | "SELECT")
        && !is_kill
}

/// Whether a request only commits. All transactions share that shape.
const fn is_commit(events: &[Event]) -> bool {
    matches!(events, [Event::Statement(Statement { kind: Kind::Commit, .. })])
}

/// Whether the reply that begins with `data` has no rows, no value or no body.
fn is_empty_reply(data: &[u8], events: &[Event]) -> bool {
    let is_nothing =
        |text: &str| ["", "0", "[]", "{}", "null", "(nil)", "(empty)"].contains(&text.trim());
    if let Some(Event::Reply(reply)) = events.last() {
        let Ok(done) = &reply.result else { return false };
        return done.rows == Some(0) || done.text.split(' ').all(is_nothing);
    }
    let Some(head) = Head::of(data) else { return str::from_utf8(data).is_ok_and(is_nothing) };
    match head.body() {
        // The body may follow in another packet.
        Some("") => head.announces_no_body(),
        body => body.is_some_and(is_nothing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_in_a_later_packet_is_not_empty() {
        assert!(is_empty_reply(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", &[]));
        assert!(is_empty_reply(b"HTTP/1.1 200 OK\r\n\r\n[]\n", &[]));
        assert!(!is_empty_reply(b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n", &[]));
    }
}
