//! Finds retries without a backoff.
//!
//! A rate would be a poor test: it depends on the latency, and a large pool with a proper backoff
//! reaches a high one too. So this measures the pause between a failure and the next attempt. A
//! *streak* is a sequence of failed attempts at one port without a real pause.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::Simulation;
use protosim_cluster::auditor::{Alert, Auditor};
use protosim_cluster::config::{Config, FaultKind, HealthProperty, MachineConfig};
use protosim_cluster::machine::{Event, Node, RESET_BURST};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Finding, FindingKind};
use protosim_kernel::{Control, Packet};

use crate::call_sites::{self, CallSite};
use crate::packets::{FIRST_EPHEMERAL_PORT, has_control};
use crate::servers;

const PROPERTY: HealthProperty = HealthProperty::NoRetryStorm;

/// A longer pause after a failure counts as a backoff.
const PAUSE_MAX: Span = Span::from_ms(20);

/// A streak of this length is a storm. Ten callers can reach it before an outage limits its resets.
const STORM_RETRIES: u64 = RESET_BURST / 10;

/// A request from another machine justifies this many attempts, so a proxy is not blamed for the
/// haste of its clients.
const ATTEMPTS_PER_REQUEST: u64 = 4;

/// The first bytes of the HTTP and Redis replies that ask a client to come back later.
const ERROR_REPLIES: [&[u8]; 8] = [
    b"HTTP/1.1 5",
    b"HTTP/1.0 5",
    b"HTTP/1.1 429",
    b"HTTP/1.0 429",
    b"-LOADING ",
    b"-READONLY ",
    b"-CLUSTERDOWN ",
    b"-MASTERDOWN ",
];

const SENDING_SYSCALLS: &[&str] = &["connect", "sendto", "sendmsg"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    caller: NodeIndex,
    callee: NodeIndex,
    /// `None` for HTTPS requests to a mock, which reports them itself.
    port: Option<u16>,
}

#[derive(Clone, Debug)]
struct Streak {
    began: Time,
    retries: u64,
    /// The retries that no incoming request accounts for.
    unprompted: u64,
    /// The last failure, in words.
    error: String,
    /// The time of that failure, until the next attempt.
    failed_at: Option<Time>,
    /// The caller's port, while more of the error reply may arrive there.
    failed_port: Option<u16>,
}

#[derive(Clone, Debug)]
pub(crate) struct RetryStorms {
    machines: Vec<Arc<MachineConfig>>,
    judged: NodeSet,
    streaks: BTreeMap<Route, Streak>,
    /// By mock: the route of the request that it is answering, if that is encrypted.
    encrypted: BTreeMap<NodeIndex, Route>,
    /// A storm that the current step has completed.
    storm: Option<(Route, Streak)>,
    culprit: Option<NodeIndex>,
}

impl RetryStorms {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            machines: config.machines.clone(),
            judged: servers::held_to(config, PROPERTY),
            streaks: BTreeMap::new(),
            encrypted: BTreeMap::new(),
            storm: None,
            culprit: None,
        }
    }

    fn on_failure(&mut self, now: Time, route: Route, own_port: Option<u16>, error: String) {
        let streak = self.streaks.entry(route).or_insert_with(|| Streak {
            began: now,
            retries: 0,
            unprompted: 0,
            error: String::new(),
            failed_at: None,
            failed_port: None,
        });
        streak.error = error;
        streak.failed_at = Some(now);
        streak.failed_port = own_port;
    }

    fn on_data(&mut self, route: Route, own_port: u16) {
        if self.streaks.get(&route).is_some_and(|streak| streak.failed_port != Some(own_port)) {
            self.streaks.remove(&route);
        }
        // Only a request prompts attempts. A loop may well get replies from a queue in each round.
        if own_port >= FIRST_EPHEMERAL_PORT {
            return;
        }
        for (other, streak) in &mut self.streaks {
            if other.caller == route.caller && other.callee != route.callee {
                streak.unprompted = streak.unprompted.saturating_sub(ATTEMPTS_PER_REQUEST);
            }
        }
    }

    fn on_attempt(&mut self, now: Time, route: Route, own_port: Option<u16>) {
        self.streaks
            .retain(|_, streak| streak.failed_at.is_none_or(|at| now.since(at) <= PAUSE_MAX));
        let Some(streak) = self.streaks.get_mut(&route) else { return };
        if streak.failed_port == own_port {
            streak.failed_port = None;
        }
        // Parallel attempts, such as those of a pool, count once.
        if streak.failed_at.take().is_none() {
            return;
        }
        streak.retries += 1;
        streak.unprompted += 1;
        if streak.unprompted >= STORM_RETRIES {
            self.storm = self.streaks.remove_entry(&route);
        }
    }

    fn finding(&self, now: Time, route: Route, streak: &Streak) -> Finding {
        let caller = &self.machines[route.caller.index()];
        let callee = &self.machines[route.callee.index()];
        let elapsed = now.since(streak.began);
        let rate = Span::from_secs(streak.retries).as_ns() / elapsed.as_ns().max(1);
        let message = format!(
            "{} retries {}{} without a backoff, {} times per second.\n\n\
             {} attempts in a row failed within {}, the last one with {}. It never paused for more \
             than {PAUSE_MAX}.",
            caller.name,
            callee.name,
            route.port.map(|port| format!(":{port}")).unwrap_or_default(),
            format::count(rate),
            format::count(streak.retries),
            format::seconds(elapsed),
            streak.error,
        );
        Finding {
            kind: FindingKind::Cost,
            property: PROPERTY.name(),
            place: format!("{} to {}", caller.group, callee.group),
            message,
            at: now,
        }
    }
}

impl Auditor for RetryStorms {
    fn properties(&self) -> &[HealthProperty] {
        if self.judged.is_empty() { &[] } else { &[PROPERTY] }
    }

    fn packet_sent(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {
        if self.streaks.is_empty() || packet.data().is_empty() && !has_control(packet, Control::Syn)
        {
            return;
        }
        let (own_port, port) = packet.ports();
        self.on_attempt(now, Route { caller: from, callee: to, port: Some(port) }, Some(own_port));
    }

    fn packet_delivered(&mut self, now: Time, from: NodeIndex, to: NodeIndex, packet: &Packet) {
        let (port, own_port) = packet.ports();
        let route = Route { caller: to, callee: from, port: Some(port) };
        if let Some(error) = error_in(packet) {
            self.on_failure(now, route, Some(own_port), error);
        } else if !self.streaks.is_empty() && packet.data().len() > 1 {
            // PostgreSQL declines TLS with one byte, before it refuses the connection.
            self.on_data(route, own_port);
        }
    }

    fn event(&mut self, now: Time, mock: NodeIndex, event: &Event) {
        let Event::HttpRequest(request) = event else { return };
        // A mock answers one request at a time, so the previous one has met no fault.
        if let Some(succeeded) = self.encrypted.remove(&mock) {
            self.streaks.remove(&succeeded);
        }
        if request.is_encrypted
            && let Some(caller) = request.sender
        {
            let route = Route { caller, callee: mock, port: None };
            self.encrypted.insert(mock, route);
            self.on_attempt(now, route, None);
        }
    }

    fn after_step(&mut self, now: Time, index: NodeIndex, node: &Node) -> Option<Alert> {
        if !self.encrypted.is_empty()
            && node.supervisor().encountered.contains(&FaultKind::Http)
            && let Some(route) = self.encrypted.remove(&index)
        {
            self.on_failure(now, route, None, "an injected HTTP error".to_owned());
        }
        let (route, streak) = self.storm.take()?;
        if !self.judged.contains(route.caller) || node.supervisor().is_catching_up() {
            let group = &self.machines[route.caller.index()].group;
            return Some(Alert::Throttled(format!("the full rate of a retry storm from {group}")));
        }
        self.culprit = Some(route.caller);
        Some(Alert::Violation(Box::new(self.finding(now, route, &streak))))
    }

    fn explain(&self, simulation: &mut Simulation, finding: &mut Finding) {
        let Some(node) = self.culprit else { return };
        let calls = call_sites::sample(simulation, node, Some(SENDING_SYSCALLS));
        if let Some(site) = CallSite::most_frequent(&calls) {
            finding.message += &format!("\n\nIt retries with {}", site.text());
        }
    }
}

/// Describes the failure that a packet reports to its receiver, if any.
fn error_in(packet: &Packet) -> Option<String> {
    match packet.data() {
        [] if has_control(packet, Control::Reset) => {
            Some("a refused or reset connection".to_owned())
        }
        data @ [b'H' | b'-', ..] if ERROR_REPLIES.iter().any(|start| data.starts_with(start)) => {
            let line = data.split(u8::is_ascii_control).next()?;
            Some(format!("`{}`", String::from_utf8_lossy(line)))
        }
        [b'E', _, _, _, _, fields @ ..] if fields.starts_with(b"SFATAL\0") => {
            Some("a fatal error from PostgreSQL".to_owned())
        }
        _ => None,
    }
}
