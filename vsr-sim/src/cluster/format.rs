//! The text of messages, events, operations and results. No other module formats them.

use std::fmt::Write as _;

use vsr_core::header::Operation as Kind;
use vsr_core::io::{Event as ReplicaEvent, Ignored};
use vsr_core::message::{ClientMessage, Command};
use vsr_core::wire::Frame;

use crate::cluster::event::{ClientEvent, Event};
use crate::cluster::key_value::{Answer, Operation};
use crate::cluster::packet;
use crate::cluster::service::Service;
use protosim_engine::engine::node::NodeIndex;

/// How many bytes of a value are shown.
const VALUE_SHOWN: usize = 16;

/// Replaces each client id in `text` (`c` and 32 hexadecimal digits; the last two are the node) by
/// the client's name.
#[must_use]
pub fn with_client_names(text: &str, replica_count: u8) -> String {
    let name_of = |word: &str| {
        let digits =
            word.strip_prefix('c').filter(|digits| digits.len() == 31 || digits.len() == 32)?;
        let index = u8::from_str_radix(digits.get(digits.len() - 2..)?, 16).ok()?;
        u128::from_str_radix(digits, 16).ok()?;
        (index < NodeIndex::COUNT_MAX)
            .then(|| protosim_engine::format::node(NodeIndex::new(index), replica_count))
    };
    text.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric())
        .map(|word| {
            let end = word.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric()).len();
            let (name, rest) = word.split_at(end);
            name_of(name).map_or_else(|| word.to_owned(), |name| name + rest)
        })
        .collect()
}

/// A key or value: plain if it is one word, otherwise a JSON string. Long values are cut.
#[must_use]
pub fn value(bytes: &[u8]) -> String {
    value_up_to(VALUE_SHOWN, bytes)
}

/// As [`value`], with at most `most` bytes of the value.
fn value_up_to(most: usize, bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(most)];
    let mut text = String::from_utf8_lossy(shown).into_owned();
    let is_odd = |letter: char| letter.is_whitespace() || letter.is_control() || letter == '…';
    if text.is_empty() || text.starts_with('"') || text.contains(is_odd) {
        text = serde_json::Value::from(text).to_string();
    }
    if bytes.len() > most {
        // Writing to a string never fails.
        write!(text, "…({} bytes)", bytes.len()).ok();
    }
    text
}

/// An operation of the key-value store.
#[must_use]
pub fn operation(bytes: &[u8]) -> String {
    operation_up_to(VALUE_SHOWN, bytes)
}

/// As [`operation`], with complete values.
#[must_use]
pub fn operation_in_full(bytes: &[u8]) -> String {
    operation_up_to(usize::MAX, bytes)
}

fn operation_up_to(most: usize, bytes: &[u8]) -> String {
    let value = |bytes: &[u8]| value_up_to(most, bytes);
    match Operation::decode(bytes) {
        Ok(Operation::Get { key }) => format!("get {}", value(key)),
        Ok(Operation::Put { key, value: new }) => format!("put {} {}", value(key), value(new)),
        Ok(Operation::Lease { key, value: new, duration_ms }) => {
            format!("lease {} {} for {duration_ms} ms", value(key), value(new))
        }
        Ok(Operation::Append { key, suffix }) => {
            format!("append {} {}", value(key), value(suffix))
        }
        Ok(Operation::Delete { key }) => format!("delete {}", value(key)),
        Ok(Operation::Swap { key, expected, new }) => {
            format!("swap {} {} for {}", value(key), value(expected), value(new))
        }
        Err(_) => format!("{} bytes", bytes.len()),
    }
}

/// A result of the key-value store.
#[must_use]
pub fn answer(bytes: &[u8]) -> String {
    answer_up_to(VALUE_SHOWN, bytes)
}

/// As [`answer`], with a complete value.
#[must_use]
pub fn answer_in_full(bytes: &[u8]) -> String {
    answer_up_to(usize::MAX, bytes)
}

fn answer_up_to(most: usize, bytes: &[u8]) -> String {
    let value = |bytes: &[u8]| value_up_to(most, bytes);
    match Answer::decode(bytes) {
        Ok(Answer::Done) => "done".to_owned(),
        Ok(Answer::Value(None)) => "absent".to_owned(),
        Ok(Answer::Value(Some(was))) => value(was),
        Ok(Answer::Expired) => "expired".to_owned(),
        Ok(Answer::Swapped) => "swapped".to_owned(),
        Ok(Answer::NotSwapped(None)) => "not swapped, it is absent".to_owned(),
        Ok(Answer::NotSwapped(Some(was))) => format!("not swapped, it is {}", value(was)),
        Ok(Answer::Refused(why)) => format!("refused: {why:?}"),
        Err(_) => format!("{} bytes", bytes.len()),
    }
}

/// A message between replicas and clients of `service`.
#[must_use]
pub fn frame(service: &dyn Service, frame: &Frame) -> String {
    match frame {
        Frame::Message(message) => packet::text(message),
        Frame::Request(request) if request.session.get() == 0 => "Request register".to_owned(),
        Frame::Request(request) => {
            let asked = service.format_operation(&request.body);
            let kind = if request.operation == Kind::Read { "Read" } else { "Request" };
            format!("{kind} {} {asked}", request.request)
        }
        Frame::ClientMessage(ClientMessage::ReadReply(reply)) => {
            let (view, request, op) = (reply.view, reply.request, reply.op);
            let result = service.format_result(&reply.result);
            format!("ReadReply {view} {request} after {op} {result}").trim_end().to_owned()
        }
        Frame::ClientMessage(ClientMessage::NewView(new)) => format!("NewView {}", new.view),
        Frame::ClientMessage(ClientMessage::Introduction(introduction)) => {
            format!("Introduction cluster={}", introduction.cluster)
        }
        Frame::ClientMessage(ClientMessage::Refusal(refusal)) => {
            format!("Refusal {} {:?}", refusal.view, refusal.reason)
        }
        Frame::ClientMessage(ClientMessage::Reply(reply)) => format!(
            "Reply {} {} {} {}",
            reply.view,
            reply.request,
            reply.op,
            if reply.request.get() == 0 {
                String::new()
            } else {
                service.format_result(&reply.result)
            }
        )
        .trim_end()
        .to_owned(),
        Frame::ClientMessage(ClientMessage::Eviction(eviction)) => {
            format!("Eviction {}", eviction.session)
        }
    }
}

/// As [`frame`], but a `Prepare` shows its operation. Failure reports use it.
#[must_use]
pub fn evidence(service: &dyn Service, packet: &Frame, replica_count: u8) -> String {
    let text = frame(service, packet);
    let Frame::Message(message) = packet else { return text };
    let Command::Prepare(prepare) = &message.command else { return text };
    let header = prepare.entry.header();
    let requests = prepare.entry.requests().map(|request| {
        let client = with_client_names(&request.client.to_string(), replica_count);
        match request.body {
            [] => format!(", {client} registers"),
            body => format!(", {client} {}: {}", request.request, service.format_operation(body)),
        }
    });
    format!("{text}{}, checksum {}", requests.collect::<String>(), header.checksum)
}

/// An event of a node. `service` formats operations and results.
#[must_use]
pub fn event(service: &dyn Service, event: &Event) -> String {
    match event {
        Event::Replica(event) => replica_event(event),
        Event::Client(ClientEvent::Registered { session }) => format!("opens session {session}"),
        Event::Client(ClientEvent::Invoked { operation, .. }) => {
            format!("requests {}", service.format_operation(operation))
        }
        Event::Client(ClientEvent::Returned { result }) => {
            format!("receives {}", service.format_result(result))
        }
        Event::Client(ClientEvent::Evicted) => "loses its session".to_owned(),
        Event::Client(ClientEvent::Busy) => "learns that the cluster is busy".to_owned(),
        Event::Client(ClientEvent::Ignored(reason)) => format!("ignores a message: {reason:?}"),
    }
}

fn replica_event(event: &ReplicaEvent) -> String {
    match event {
        ReplicaEvent::Started { incarnation, op } => {
            format!("has read its disk: incarnation {}, head {op}", incarnation.get())
        }
        ReplicaEvent::StatusChanged { status, view, log_view } => {
            format!("is {status:?} in {view}, log view {log_view}")
        }
        ReplicaEvent::Prepared { op } => format!("prepares {op}"),
        ReplicaEvent::Durable { op } => format!("has stored {op}"),
        ReplicaEvent::Committed { op } => format!("commits {op}"),
        ReplicaEvent::Truncated { op } => format!("truncates its log after {op}"),
        ReplicaEvent::GapFound { op } => format!("misses {op}"),
        ReplicaEvent::GapFilled { op } => format!("has received the missing {op}"),
        ReplicaEvent::Voted { view } => format!("votes to leave {view}"),
        ReplicaEvent::SteppedDown { view, has_quorum } => {
            let cause = if *has_quorum { "waits for its own disk" } else { "hears no quorum" };
            format!("{cause} and steps down as primary of {view}")
        }
        ReplicaEvent::Joined { op } => format!("knows from {op} that its new disk is accepted"),
        ReplicaEvent::Rejoining => "gives its disk a new identity, to join again".to_owned(),
        ReplicaEvent::HandedOver { view } => format!("will stop, and hands over to {view}"),
        ReplicaEvent::LogChosen { view, from, op } => {
            format!("selects the log of {from} for {view}, head {op}")
        }
        ReplicaEvent::Checkpointed { op } => format!("has stored the checkpoint at {op}"),
        ReplicaEvent::StateTransferBegun { op } => format!("fetches the checkpoint at {op}"),
        ReplicaEvent::StateRestored { op } => format!("restores the checkpoint at {op}"),
        ReplicaEvent::CorruptionFound { op } => format!("finds {op} corrupt on its disk"),
        ReplicaEvent::CorruptionRepaired { op } => format!("has repaired the corrupt {op}"),
        ReplicaEvent::HeadUncertain { op } => {
            format!("cannot decide where its log ends, at most at {op}")
        }
        ReplicaEvent::HeadCertain { op } => format!("has decided that its log ends at {op}"),
        ReplicaEvent::CheckpointCorrupt { op } => format!("finds its checkpoint at {op} corrupt"),
        ReplicaEvent::CheckpointDiffers { op, from } => {
            format!("finds that {from} has another checkpoint of {op}")
        }
        ReplicaEvent::SessionEvicted { session } => format!("evicts session {session}"),
        ReplicaEvent::Halted(halt) => format!("halts: {halt:?}"),
        ReplicaEvent::Ignored { from, reason } => match (from, reason) {
            (Some(from), _) => format!("ignores a message of {from}: {reason:?}"),
            (None, Ignored::LogFull) => "refuses a request: its log is full".to_owned(),
            (None, _) => format!("ignores a request: {reason:?}"),
        },
        _ => unreachable!("Clippy demands an arm for each variant"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_client_names_are_readable() {
        assert_eq!(value(b"c0.3;"), "c0.3;");
        assert_eq!((value(b""), value(b"a b")), (r#""""#.to_owned(), r#""a b""#.to_owned()));
        assert_eq!(value(&[b'x'; 40]), "xxxxxxxxxxxxxxxx…(40 bytes)");
        let text = "r0: c1000000000000f47383787a6b270a04, again; cafe c12";
        assert_eq!(with_client_names(text, 3), "r0: c1, again; cafe c12");
    }
}
