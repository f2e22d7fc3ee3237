//! The simulator's side of a mock, the program that stands in for an HTTP API.
//!
//! The program announces each request on its standard output, and waits to be told its fault. The
//! answer comes in a later step, so a fault that the request triggers already applies to it.

use std::net::Ipv4Addr;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_kernel::Job;
use serde::Deserialize;
use serde_json::json;

use super::Node;
use crate::config::{FaultKind, address};
use crate::machine::event::{Event, HttpRequest};

const ANSWER_DELAY: Span = Span::from_us(1);

#[derive(Deserialize)]
struct Announcement {
    peer: Ipv4Addr,
    is_encrypted: bool,
    text: String,
}

/// An announced request. The program has at most one at a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingRequest {
    job: Job,
    /// The uptime at which the request gets its answer.
    pub(super) due: u64,
}

impl Node {
    /// Takes a line of a mock's standard output. Returns whether it announces a request.
    pub(super) fn on_mock_line(&mut self, job: Job, line: &str) -> bool {
        let Ok(Announcement { peer, is_encrypted, mut text }) = serde_json::from_str(line) else {
            return false;
        };
        self.run_context.config.redact(&mut text);
        let peer = self.run_context.zone.borrow().bridges.fixed_address(peer);
        let mut nodes = NodeIndex::first(self.run_context.nodes);
        let sender = nodes.find(|node| address(node.number()) == peer);
        if is_encrypted {
            for agent in &mut self.agents {
                agent.on_decrypted(&mut self.machine, &text);
            }
        }
        self.machine.emit(Event::HttpRequest(HttpRequest { sender, is_encrypted, text }));
        let due = self.machine.uptime + ANSWER_DELAY.as_ns();
        self.pending_request = Some(PendingRequest { job, due });
        true
    }

    /// Tells the mock the fault of its request, if that is due.
    pub(super) fn answer_mock(&mut self, own: NodeIndex) {
        let uptime = self.machine.uptime;
        let Some(request) = self.pending_request.take_if(|request| request.due <= uptime) else {
            return;
        };
        let mut answer = json!([null, null]);
        if let Some(fault) = self.run_context.http_faults.borrow().of(own) {
            answer = json!([fault.how, fault.status]);
            self.machine.supervisor.encountered.push(FaultKind::Http);
            self.machine.emit(Event::Noted(format!("sends {}", fault.how.text(fault.status))));
        }
        self.machine.kernel.write_input(request.job, format!("{answer}\n").as_bytes());
    }
}
