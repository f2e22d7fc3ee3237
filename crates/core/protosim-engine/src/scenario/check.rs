//! Validates a scenario that has parsed: finds values that make no sense, such as an unknown node.
//!
//! This file checks the parts that all systems share, and lets the system check its own sections.
//! Each problem carries the path of its value, from which the reader of the file computes a line
//! and a column. A [`Party`] says whether servers or clients can do something.

use serde_json::Value;

use super::action::{Action, Request};
use super::packet_faults::NamedPacketFault;
use super::source_location::Path;
use super::untyped::IsDefault as _;
use super::validate::{DURATION_MAX, Problem, Validation};
use super::{Scenario, UntypedStep};
use crate::engine::clock::SKEW_PPM_MAX;
use crate::engine::random::MILLION;
use crate::engine::{Kinds, Span, Time};
use crate::faults::plan::{CRASH_POINT, REACHED, REPLY, REPORTED, REQUEST, number_of};
use crate::faults::{Fault, Gate, PlanError, Selector, StepDuration, Trigger, WorldEventName};
use crate::names::{NodeNames, Party};
use crate::system::System;

/// The longest uptime: a century. A clock can't reach the end of its range from there.
const UPTIME_MAX: Span = Span::from_secs(100 * 365 * 24 * 3_600);

/// The most operations that a branch gives each client.
const BRANCH_REQUESTS_MAX: u32 = 10_000;

/// All invalid values in `scenario`.
pub fn problems(scenario: &Scenario, system: &System) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut check = Check::new(scenario, system, &mut problems);

    let root = Path::default();
    scenario.cluster.validate(&mut check.validation, &root.field("cluster"));
    check.rates(&root);
    if let Some(workload) = &scenario.workload {
        workload.validate(&mut check.validation, &root.field("workload"));
    }
    for (index, fault) in scenario.packet_faults.iter().enumerate() {
        check.packet_fault(&root.field("packet_faults").item(index), fault);
    }
    check.steps(&root);
    check.branches(&root.field("branches"));
    check.expect(&root.field("expect"));
    check.rules_of_system();
    problems
}

/// Whether a valid scenario is still valid after its steps have changed. This is much faster than
/// [`problems`].
#[must_use]
pub fn has_valid_steps(scenario: &Scenario, system: &System) -> bool {
    let mut problems = Vec::new();
    let mut check = Check::new(scenario, system, &mut problems);
    check.steps(&Path::default());
    check.rules_of_system();
    problems.is_empty()
}

struct Check<'a> {
    scenario: &'a Scenario,
    system: &'a System,
    validation: Validation<'a>,
}

impl<'a> Check<'a> {
    fn new(scenario: &'a Scenario, system: &'a System, problems: &'a mut Vec<Problem>) -> Self {
        let validation =
            Validation { names: scenario.names(), has_clients: system.has_clients(), problems };
        Self { scenario, system, validation }
    }

    /// The system may rely on all other checks, such as that all nodes exist.
    fn rules_of_system(&mut self) {
        if self.validation.problems.is_empty() {
            self.system.validate(self.scenario, &mut self.validation);
        }
    }

    fn steps(&mut self, root: &Path) {
        for (index, step) in self.scenario.steps.iter().enumerate() {
            self.step(&root.field("steps").item(index), step);
        }
    }

    fn branches(&mut self, path: &Path) {
        let Scenario { branches, duration, .. } = self.scenario;
        if !branches.is_empty() && !self.system.can_branch() {
            let message = "`branches` apply only to state machines, not to real programs";
            return self.validation.refuse_field(path, message);
        }
        let mut previous = Time::ZERO;
        for (index, branch) in branches.iter().enumerate() {
            let path = path.item(index);
            if branch.at < previous {
                self.refuse(&path.field("at"), "the branches must be in the order of their times");
            } else if branch.at > Time::ZERO.plus(*duration) {
                let message = format!("never happens: the faults stop after {duration}");
                self.refuse(&path.field("at"), message);
            }
            if branch.requests.is_some_and(|requests| requests > BRANCH_REQUESTS_MAX) {
                let message = format!("a branch has at most {BRANCH_REQUESTS_MAX} requests");
                self.refuse(&path.field("requests"), message);
            }
            previous = branch.at;
        }
    }

    fn kinds(&self) -> Kinds {
        self.system.names().kinds
    }

    fn refuse(&mut self, path: &Path, message: impl Into<String>) {
        self.validation.refuse(path, message);
    }

    /// Checks all rates and latencies.
    fn rates(&mut self, path: &Path) {
        let Scenario { network, disk, clock, .. } = self.scenario;
        // Searching the JSON also finds the rates in steps and in the system's own sections.
        let json = json_of(self.scenario);
        for Leaf { path, name, value } in leaves(path, "", &json) {
            let is_rate = name.ends_with("_ppm") && name != "skew_ppm";
            if is_rate && value.as_u64().is_some_and(|rate| rate > MILLION.into()) {
                self.refuse(&path, format!("{value} ppm exceeds the maximum of {MILLION}"));
            }
        }

        if self.kinds().zones.is_empty() && !disk.is_default() {
            let message = "`disk` has no effect on this system: use a fault such as `slow-disk`";
            self.validation.refuse_field(&path.field("disk"), message);
        }
        if disk.crash_kept_ppm.saturating_add(disk.crash_lost_ppm) > MILLION {
            let message = "crash_kept_ppm and crash_lost_ppm exceed 1000000 together";
            self.refuse(&path.field("disk").field("crash_lost_ppm"), message);
        }
        self.skew(&path.field("clock").field("skew_ppm"), clock.skew_ppm);

        let spans = [
            ("network", "latency", network.latency),
            ("network", "jitter", network.jitter),
            ("network", "tail", network.tail),
            ("disk", "write_latency", disk.write_latency),
            ("disk", "read_latency", disk.read_latency),
            ("disk", "jitter", disk.jitter),
            ("disk", "sector_latency", disk.sector_latency),
            ("disk", "tail", disk.tail),
            ("disk", "crash_late", disk.crash_late),
        ];
        for (part, field, span) in spans {
            self.validation.wait(&path.field(part).field(field), span);
        }
        let duration = self.scenario.duration;
        self.validation.wait_up_to(&path.field("duration"), duration, DURATION_MAX);
        let uptime = path.field("clock").field("uptime");
        self.validation.wait_up_to(&uptime, clock.uptime, UPTIME_MAX);
    }

    fn skew(&mut self, path: &Path, ppm: u32) {
        let maximum = SKEW_PPM_MAX.unsigned_abs();
        if ppm > maximum {
            self.refuse(
                path,
                format!("a clock skew of {ppm} ppm exceeds the maximum of {maximum}"),
            );
        }
    }

    fn packet_fault(&mut self, path: &Path, fault: &NamedPacketFault) {
        for (field, node) in [("from", &fault.from), ("to", &fault.to)] {
            if !NodeNames::is_numbered(node) {
                let message = format!("`{node}` is not a single node such as `r0` or `c1`");
                return self.refuse(&path.field(field), message);
            }
        }
        self.packet(path, &fault.from, &fault.to, &fault.kind);
    }

    /// Checks the sender, the receiver and the kind of a packet.
    fn packet(&mut self, path: &Path, from: &Selector, to: &Selector, kind: &str) {
        let Some(number) = number_of(self.kinds().messages, kind) else {
            return self.refuse(&path.field("kind"), format!("unknown kind `{kind}`"));
        };
        let (sender, receiver) = (self.system.ends_of)(number);
        let validation = &mut self.validation;
        validation.must_be(&path.field("from"), from, sender, &format!("sends a {kind}"));
        validation.must_be(&path.field("to"), to, receiver, &format!("receives a {kind}"));
    }

    fn step(&mut self, path: &Path, step: &UntypedStep) {
        let duration = self.scenario.duration;
        let late = match step.gate {
            Gate::At(time) if time.as_ns() > duration.as_ns() => Some("at"),
            Gate::After(span) if span > duration => Some("after"),
            Gate::Start | Gate::At(_) | Gate::After(_) | Gate::Settled(_) => None,
        };
        if let Some(field) = late {
            self.refuse(&path.field(field), format!("never happens: steps end after {duration}"));
        }
        if let Some(trigger) = &step.on {
            self.trigger(&path.field("on"), trigger);
        }

        let duration_field = match &step.lasts {
            StepDuration::Permanent => None,
            StepDuration::For(_) => Some("for"),
            StepDuration::Until(until) | StepDuration::UntilOrFor(until, _) => {
                self.trigger(&path.field("until"), until);
                Some("until")
            }
        };
        let name = step.action.name();
        let can_last = !matches!(step.action.fault(), None | Some(Fault::Wait {}));
        if !can_last && let Some(field) = duration_field {
            let message = format!("`{name}` has no duration");
            self.validation.refuse_field(&path.field(field), message);
        }

        let path = path.field("do").field(name);
        match &step.action {
            Action::Fault(fault) => {
                if let Err(error) = fault.check_trigger(step.on.as_ref()) {
                    self.validation.refuse_field(&path, error.to_string());
                }
                if !(self.system.has_fault)(fault) {
                    let mut message = format!("`{name}` does not apply to this kind of system");
                    if matches!(fault, Fault::Crash { .. }) {
                        message += ": use `power-loss` for a machine, or `kill` for its programs";
                    }
                    self.validation.refuse_field(&path, message);
                }
                self.fault(&path, fault);
            }
            Action::Request(request) => self.request(&path, request),
            Action::Expect(expectation) => expectation.validate(&mut self.validation, &path),
        }
    }

    fn trigger(&mut self, path: &Path, trigger: &Trigger) {
        // Selectors are checked below, against this cluster.
        if let Err(error) = trigger.check(self.kinds(), &|_| true) {
            let field = match error {
                PlanError::UnknownKind(_) => path.field("kind"),
                PlanError::ZeroNth => path.field("nth"),
                PlanError::NoKind(_)
                | PlanError::InvalidGate
                | PlanError::NoPacket
                | PlanError::UnknownSelector(_) => path.clone(),
            };
            return self.refuse(&field, error.to_string());
        }

        let kind = trigger.kind.as_deref().unwrap_or_default();
        let is_packet = matches!(trigger.moment, WorldEventName::Sent | WorldEventName::Delivered);
        let is_event = trigger.moment == WorldEventName::Event;
        let event = if is_event { number_of(self.kinds().events, kind) } else { None };
        let has_identity = is_packet || event.and_then(self.system.event_subject).is_some();
        if trigger.identity.is_some() && !has_identity {
            self.validation.refuse_field(&path.field("identity"), "this event has no identity");
        }
        let has_text = [REPORTED, CRASH_POINT, REACHED, REQUEST, REPLY].contains(&kind);
        if trigger.text.is_some() && !(is_event && has_text) {
            let message = "only a `Reported` event has a text, or a program's `CrashPoint`, \
                           `Reached`, `Request` or `Reply`";
            self.validation.refuse_field(&path.field("text"), message);
        }

        let (node, peer) = parties(self.system, trigger.moment, kind);
        let (node_does, peer_does) = match trigger.moment {
            WorldEventName::Sent => (format!("sends a {kind}"), format!("receives a {kind}")),
            WorldEventName::Delivered => (format!("receives a {kind}"), format!("sends a {kind}")),
            WorldEventName::WriteStarted | WorldEventName::WriteEnded => {
                (format!("writes {kind}"), String::new())
            }
            WorldEventName::Event | WorldEventName::Booted | WorldEventName::Crashed => {
                (format!("emits {kind}"), String::new())
            }
        };
        if let Some(selector) = &trigger.node {
            self.trigger_node(&path.field("node"), selector, node, &node_does);
        }
        if let Some(selector) = &trigger.peer {
            self.trigger_node(&path.field("peer"), selector, peer, &peer_does);
        }
    }

    /// Checks the `node` or `peer` of a trigger. Only `party` can perform `activity`.
    fn trigger_node(&mut self, path: &Path, selector: &Selector, party: Party, activity: &str) {
        if party == Party::None {
            self.validation.refuse_field(path, "only packets have a peer");
        } else {
            self.validation.must_be(path, selector, party, activity);
        }
    }

    fn fault(&mut self, path: &Path, fault: &Fault) {
        for (path, selector) in selectors_in(path, fault) {
            self.validation.nodes(&path, &selector);
        }
        if let Fault::Lose { from, to, kind, .. } = fault {
            let names = self.validation.names;
            let is_known = |selector| names.possible(selector).is_some_and(|set| !set.is_empty());
            let is_kind = number_of(self.kinds().messages, kind).is_some();
            // Unknown nodes and kinds get their own errors, above and below.
            if is_known(from) && is_known(to) && is_kind {
                self.packet(path, from, to, kind);
            }
        }
        if let Fault::SlowProcess { step, .. } = fault {
            self.validation.wait(&path.field("step"), *step);
        }
        if let Fault::Skew { ppm, .. } = fault {
            self.skew(&path.field("ppm"), ppm.unsigned_abs());
        }

        if let Err(PlanError::UnknownKind(name)) = fault.check(self.kinds(), &|_| true) {
            let field = if fault.zone() == Some(&name) { "zone" } else { "kind" };
            let index = fault.message_kinds().iter().position(|kind| *kind == name);
            let path = match (fault, index) {
                (Fault::Hold { .. }, Some(index)) => path.field("kinds").item(index),
                (_, _) => path.field(field),
            };
            self.refuse(&path, format!("unknown kind `{name}`"));
        }
    }

    fn request(&mut self, path: &Path, request: &Request) {
        let from = path.field("from");
        self.validation.must_be(&from, &request.from, Party::Client, "sends a request");
        if let Err(error) = self.system.check_operation(self.scenario, &request.operation) {
            self.refuse(&path.field("operation"), error);
        }
    }

    fn expect(&mut self, path: &Path) {
        let expect = &self.scenario.expect;
        for (field, error) in expect.check() {
            self.refuse(&path.field(field), error);
        }
        for (index, state) in expect.states.iter().enumerate() {
            state.validate(&mut self.validation, &path.field("states").item(index));
        }
    }
}

/// The party that emits events of this kind, and the party at the other end.
fn parties(system: &System, event: WorldEventName, kind: &str) -> (Party, Party) {
    let kinds = system.names().kinds;
    let ends = number_of(kinds.messages, kind).map(|kind| (system.ends_of)(kind));
    match (event, ends) {
        (WorldEventName::Sent, Some((from, to))) => (from, to),
        (WorldEventName::Delivered, Some((from, to))) => (to, from),
        (WorldEventName::Sent | WorldEventName::Delivered, None) => (Party::Any, Party::Any),
        (WorldEventName::WriteStarted | WorldEventName::WriteEnded, _) => {
            (Party::Server, Party::None)
        }
        (WorldEventName::Event, _) => {
            let emitter = number_of(kinds.events, kind).map(|kind| (system.emitter_of)(kind));
            (emitter.unwrap_or(Party::Any), Party::None)
        }
        (WorldEventName::Booted | WorldEventName::Crashed, _) => (Party::Any, Party::None),
    }
}

/// All selectors in a fault, and where each is in the file.
fn selectors_in(path: &Path, fault: &Fault) -> Vec<(Path, Selector)> {
    let written = json_of(fault);
    let selector = |Leaf { path, value, .. }: Leaf<'_>| {
        let selector = Selector::new(value.as_str()?);
        fault.selectors().contains(&&selector).then_some((path, selector))
    };
    leaves(path, "", &written[fault.name()]).into_iter().filter_map(selector).collect()
}

/// A part of a scenario as JSON. `serde_json::to_value` would compile all of its types again, for
/// another serializer.
fn json_of(part: &impl serde::Serialize) -> Value {
    let text = serde_json::to_string(part).expect("a scenario can be written");
    text.parse().expect("serde_json reads what it writes")
}

/// A JSON value that is neither an object nor an array.
struct Leaf<'a> {
    path: Path,
    /// The name of the value's field. Empty for an item of an array.
    name: &'a str,
    value: &'a Value,
}

/// All leaves of `value`, which is the field `name` at `path`.
fn leaves<'a>(path: &Path, name: &'a str, value: &'a Value) -> Vec<Leaf<'a>> {
    match value {
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, field)| leaves(&path.field(name), name, field)).collect()
        }
        Value::Array(items) => {
            let items = items.iter().enumerate();
            items.flat_map(|(index, item)| leaves(&path.item(index), "", item)).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            vec![Leaf { path: path.clone(), name, value }]
        }
    }
}
