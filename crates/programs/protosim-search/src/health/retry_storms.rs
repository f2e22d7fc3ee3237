//! Finds retries without a backoff.
//!
//! A rate would be a poor test: it depends on the latency, and a large pool with a proper backoff
//! reaches a high one too. So this measures the pause between a failure and the next attempt. A
//! *streak* is a sequence of failed attempts at one port without a real pause.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::Simulation;
use protosim_cluster::config::{Config, FaultKind, HealthProperty, MachineConfig};
use protosim_cluster::machine::{Event, HttpRequest, Node, RESET_BURST};
use protosim_cluster::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Description, Finding, FindingKind, Part};
use protosim_kernel::{Control, Packet};
use protosim_traffic::{Side, payload};

use super::call_sites::{self, CallSite};
use super::packets::has_control;
use super::servers;

const PROPERTY: HealthProperty = HealthProperty::NoRetryStorm;

/// A longer pause after a failure counts as a backoff.
const PAUSE_MAX: Span = Span::from_ms(20);

/// A streak of this length is a storm. Ten callers can reach it before an outage limits its resets.
const STORM_RETRIES: u64 = RESET_BURST / 10;

/// A request from another machine justifies this many attempts, so a proxy is not blamed for the
/// haste of its clients.
const ATTEMPTS_PER_REQUEST: u64 = 4;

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

    fn packet_sent(&mut self, now: Time, Transit { from, to, packet, .. }: Transit<'_>) {
        if self.streaks.is_empty() || packet.data().is_empty() && !has_control(packet, Control::Syn)
        {
            return;
        }
        let (own_port, port) = packet.ports();
        self.on_attempt(now, Route { caller: from, callee: to, port: Some(port) }, Some(own_port));
    }

    fn packet_delivered(&mut self, now: Time, transit: Transit<'_>) {
        let Transit { from, to, packet, annotation, .. } = transit;
        let (port, own_port) = packet.ports();
        let route = Route { caller: to, callee: from, port: Some(port) };
        if let Some(error) = error_in(packet) {
            self.on_failure(now, route, Some(own_port), error);
        } else if !self.streaks.is_empty() && packet.data().len() > 1 {
            // PostgreSQL declines TLS with one byte, before it refuses the connection.
            self.on_data(route, own_port, annotation.sender);
        }
    }

    fn on_mock_request(&mut self, now: Time, mock: NodeIndex, request: &HttpRequest) {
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

    fn on_data(&mut self, route: Route, own_port: u16, sender: Option<Side>) {
        if self.streaks.get(&route).is_some_and(|streak| streak.failed_port != Some(own_port)) {
            self.streaks.remove(&route);
        }
        // Only a request prompts attempts. A loop may well get replies from a queue in each round.
        if sender != Some(Side::Client) {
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
        let headline = format!(
            "{} retries {}{} without a backoff, {} times per second.",
            caller.name,
            callee.name,
            route.port.map(|port| format!(":{port}")).unwrap_or_default(),
            format::count(rate)
        );
        let evidence = format!(
            "{} attempts in a row failed within {}, the last one with {}. It never paused for more \
             than {PAUSE_MAX}.",
            format::count(streak.retries),
            format::seconds(elapsed),
            streak.error,
        );
        Finding {
            kind: FindingKind::Cost,
            property: PROPERTY.name(),
            test: None,
            place: format!("{} to {}", caller.group, callee.group),
            message: Description::new(headline).with(Part::prose(evidence)),
            at: now,
        }
    }
}

impl Observer for RetryStorms {
    fn properties(&self) -> &[HealthProperty] {
        if self.judged.is_empty() { &[] } else { &[PROPERTY] }
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        match *event {
            RunEvent::Packet(PacketStage::Sent, transit) => self.packet_sent(now, transit),
            RunEvent::Packet(PacketStage::Delivered, transit) => {
                self.packet_delivered(now, transit);
            }
            RunEvent::Machine { node, event: Event::HttpRequest(request), .. } => {
                self.on_mock_request(now, node, request);
            }
            RunEvent::Step(index, node) => return self.after_step(now, index, node),
            RunEvent::Packet(..)
            | RunEvent::Machine { .. }
            | RunEvent::Syscalls(..)
            | RunEvent::FaultBegins { .. }
            | RunEvent::FaultsEnd(_) => {}
        }
        None
    }

    fn explain(&self, simulation: &mut Simulation, finding: &mut Finding) {
        let Some(node) = self.culprit else { return };
        let calls = call_sites::sample(simulation, node, Some(SENDING_SYSCALLS));
        if let Some(site) = CallSite::most_frequent(&calls) {
            finding.message.push(site.part("It retries with"));
        }
    }
}

/// Describes the failure that a packet reports to its receiver, if any.
fn error_in(packet: &Packet) -> Option<String> {
    match packet.data() {
        [] if has_control(packet, Control::Reset) => {
            Some("a refused or reset connection".to_owned())
        }
        data => payload::unavailability(data),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::test_network::{APP, DB, Network, PORTS, WEB, machines};

    /// Whether this many rounds, one in each millisecond, add up to a storm.
    fn is_storm(rounds: u64, mut round: impl FnMut(&mut Network<RetryStorms>)) -> bool {
        let mut network = Network::new(RetryStorms {
            machines: machines(),
            judged: NodeSet::only(APP),
            streaks: BTreeMap::new(),
            encrypted: BTreeMap::new(),
            storm: None,
            culprit: None,
        });
        for _ in 0..rounds {
            round(&mut network);
            network.wait(Span::from_ms(1));
        }
        network.observer.storm.is_some()
    }

    #[test]
    fn storm_begins_with_the_200th_retry() {
        assert!(!is_storm(200, |network| network.refuse(APP, DB, 80)));
        assert!(is_storm(201, |network| network.refuse(APP, DB, 80)));
    }

    #[test]
    fn short_backoff_suffices() {
        assert!(!is_storm(300, |network| {
            network.refuse(APP, DB, 80);
            network.wait(PAUSE_MAX);
        }));
    }

    #[test]
    fn success_ends_a_streak() {
        assert!(!is_storm(300, |network| {
            network.refuse(APP, DB, 80);
            let request = network.request(APP, DB, 80, "get");
            network.reply(&request, "ok");
        }));
    }

    #[test]
    fn only_replies_that_ask_to_come_back_later_are_failures() {
        for (reply, is_failure) in [
            ("HTTP/1.1 503 Busy\r\n\r\n", true),
            ("HTTP/1.0 429 Too Many Requests\r\n\r\n", true),
            ("HTTP/1.1 404 Not Found\r\n\r\n", false),
            ("-LOADING Redis is loading\r\n", true),
            ("-ERR unknown command\r\n", false),
            ("E\0\0\0\x0cSFATAL\0\0", true),
        ] {
            let found = is_storm(300, |network| {
                let request = network.request(APP, DB, 80, "get");
                network.reply(&request, reply);
            });
            assert_eq!(found, is_failure, "{reply}");
        }
    }

    #[test]
    fn proxy_is_not_blamed_for_the_requests_of_its_clients() {
        for port in PORTS {
            assert!(!is_storm(300, |network| {
                network.request(WEB, APP, port, "get");
                network.refuse(APP, DB, 80);
            }));
        }
    }

    #[test]
    fn replies_from_a_queue_justify_no_retry() {
        assert!(is_storm(300, |network| {
            let poll = network.request(APP, WEB, 50_051, "next");
            network.reply(&poll, "job");
            network.refuse(APP, DB, 80);
        }));
    }
}
