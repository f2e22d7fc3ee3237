//! A Maelstrom message: a line of JSON for nodes, a datagram on the network, and a text in reports.
//!
//! Nodes never open a socket. The agent on each machine sends their lines as datagrams from port 0
//! to port 0, which tells them apart from the traffic of programs.

use std::net::Ipv4Addr;

use protosim_cluster::machine::Machine;
use protosim_kernel::Packet;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::options::{SERVICE_NAMES, SERVICES, Test};

/// The counters of the messages from or to a client, and of all others.
pub(super) const WITH_CLIENTS: &str = "messages with clients";
pub(super) const BETWEEN_SERVERS: &str = "messages between servers";

/// The most bytes that reports show of a message or a result.
const SHOWN: usize = 400;

/// The body stays text, so that nodes get each other's numbers with all their digits.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Message<'a> {
    pub(super) src: String,
    pub(super) dest: String,
    #[serde(borrow)]
    pub(super) body: &'a RawValue,
    /// A node that forwards a message may leave the number that the network gave it.
    #[serde(default, rename = "id")]
    _id: Option<i64>,
}

impl<'a> Message<'a> {
    pub(super) fn parse(line: &'a str) -> Result<Self, String> {
        let message: Self = serde_json::from_str(line).map_err(|error| error.to_string())?;
        if !message.body.get().starts_with('{') {
            return Err("`body` must be an object".to_owned());
        }
        Ok(message)
    }

    /// The message in a packet that an agent has sent.
    pub(super) fn of(packet: &'a Packet) -> Option<Self> {
        if !is_message(packet) {
            return None;
        }
        serde_json::from_slice(packet.data()).ok()
    }

    pub(super) fn fields(&self) -> Map<String, Value> {
        self.body.get().parse().unwrap_or_default()
    }
}

/// The line of a message, without its end. Names need no escapes.
pub(super) fn line(src: &str, dest: &str, body: &dyn std::fmt::Display) -> String {
    format!(r#"{{"src":"{src}","dest":"{dest}","body":{body}}}"#)
}

/// The machine of a node, a service or a client.
fn address(test: &Test, name: &str) -> Option<Ipv4Addr> {
    // Messages must name a service, and not the machine that has all of them.
    if name == SERVICES {
        return None;
    }
    test.address(if SERVICE_NAMES.contains(&name) { SERVICES } else { name })
}

/// Sends a message, unless its source or destination does not exist. The error is that name.
pub(super) fn send<'a>(
    machine: &mut Machine,
    test: &Test,
    src: &'a str,
    dest: &'a str,
    body: &dyn std::fmt::Display,
) -> Result<(), &'a str> {
    address(test, src).ok_or(src)?;
    let to = address(test, dest).ok_or(dest)?;
    let from = test.address(&machine.supervisor.config.name).expect("it belongs to the test");
    let has_client = src.starts_with('c') || dest.starts_with('c');
    let counter = if has_client { WITH_CLIENTS } else { BETWEEN_SERVERS };
    *machine.counters.entry(counter).or_default() += 1;
    machine.outbox.push(Packet::datagram(from, to, line(src, dest, body).into_bytes()));
    Ok(())
}

/// Whether a packet has a message, and belongs to no socket.
pub(super) fn is_message(packet: &Packet) -> bool {
    packet.ports() == (0, 0) && !packet.data().is_empty()
}

/// A message for reports: its type, and the rest of its body. Its ends are named if they are not
/// the machines, as for a service or a forwarded request.
pub(super) fn text(packet: &Packet, test: &Test) -> Option<String> {
    let message = Message::of(packet)?;
    let mut text = shorten(body_text(message.fields()));
    let ends = [("from", &message.src, packet.from), ("to", &message.dest, packet.to)];
    for (word, name, machine) in ends {
        if SERVICE_NAMES.contains(&&**name) || address(test, name) != Some(machine) {
            text += &format!(" ({word} {name})");
        }
    }
    Some(text)
}

/// A body such as `write {"key":0,"value":7}`.
pub(super) fn body_text(mut fields: Map<String, Value>) -> String {
    let name = fields.remove("type");
    let name = name.as_ref().and_then(Value::as_str).unwrap_or("message");
    if fields.is_empty() { name.to_owned() } else { format!("{name} {}", Value::Object(fields)) }
}

pub(super) fn shorten(text: String) -> String {
    if text.len() <= SHOWN {
        return text;
    }
    format!("{}... ({} bytes)", &text[..text.floor_char_boundary(SHOWN)], text.len())
}
