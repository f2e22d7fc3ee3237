//! Shows who has sent what to whom, for a test whose nodes all run on one machine.
//!
//! Such nodes have no host names. So a server is named after its port, or after the service there, and the
//! clients of each server are numbered.

use std::net::SocketAddr;

use protosim_engine::engine::Span;
use protosim_engine::format::{self, counted};
use protosim_engine::run::{ListItem, Part};
use protosim_kernel::{Fate, LoggedMessage, NetworkFaultKind};

use crate::config::Config;
use crate::dns;
use crate::machine::Node;

/// The messages around the last fault on the machine of a test command, and its last ones.
pub(super) fn part(node: &Node, config: &Config) -> Option<Part> {
    if config.command.is_none() || config.tests_servers() || !node.supervisor().config.is_client() {
        return None;
    }
    let mut messages = node.machine.kernel.logged_messages();
    // The earlier ones belong to the start of the test runner.
    let start = node.machine.uptime.saturating_sub(node.machine.now);
    messages.retain(|message| message.at >= start);
    // A test that has only looked up a name has no nodes.
    if messages.iter().all(|message| [message.from.port(), message.to.port()].contains(&dns::PORT))
    {
        return None;
    }

    let services =
        config.servers().iter().filter_map(|server| Some((server.published_port?, &*server.name)));
    let items = items(&messages, start, &Vec::from_iter(services));
    Some(Part::List { title: Some("The messages on the network:".to_owned()), items })
}

fn items(messages: &[LoggedMessage], start: u64, services: &[(u16, &str)]) -> Vec<ListItem> {
    let mut clients = Vec::new();
    let mut name = |address: SocketAddr, is_client: bool| {
        if let Some((_, service)) = services.iter().find(|(port, _)| *port == address.port()) {
            return (*service).to_owned();
        }
        if !is_client {
            let is_usual = address.ip().is_unspecified() || address.ip().to_string() == "127.0.0.1";
            return if is_usual { format!("port {}", address.port()) } else { address.to_string() };
        }
        if !clients.contains(&address) {
            clients.push(address);
        }
        format!("client {}", 1 + clients.iter().take_while(|other| **other != address).count())
    };

    let mut items = Vec::new();
    let mut next = messages.first().map_or(0, |first| first.index);
    for message in messages {
        if message.index > next {
            items.push(ListItem::new(format!(
                "... {}",
                counted(message.index - next, "more message")
            )));
        }
        next = message.index + 1;
        let from = name(message.from, message.is_from_client == Some(true));
        let to = name(message.to, message.is_from_client == Some(false));
        let time = format::seconds(Span::from_ns(message.at - start));
        items.push(ListItem::new(format!(
            "{time}  {from} -> {to}: {}{}",
            contents(message),
            fate(message.fate)
        )));
    }
    items
}

/// The start of a text, or the size of anything else.
fn contents(message: &LoggedMessage) -> String {
    let preview = message.preview();
    if preview.is_empty() && message.is_from_client.is_some() {
        return "closes the connection".to_owned();
    }
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if !preview.iter().all(is_text) {
        return counted(message.size as u64, "byte");
    }
    let more = if preview.len() < message.size { "..." } else { "" };
    format!("\"{}\"{more}", preview.escape_ascii())
}

fn fate(fate: Fate) -> String {
    match fate {
        Fate::Prompt => String::new(),
        Fate::Late(span) => format!("  (arrives {} late)", format::wall(span)),
        Fate::Lost(NetworkFaultKind::Reset) => "  (lost: the connection is reset)".to_owned(),
        Fate::Lost(NetworkFaultKind::Partition) => "  (lost in a partition)".to_owned(),
        Fate::Lost(NetworkFaultKind::Outage) => "  (lost: the server has an outage)".to_owned(),
    }
}
