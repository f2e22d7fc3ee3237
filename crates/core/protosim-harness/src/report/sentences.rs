//! A scenario in sentences, for readers who don't want to run it.
//!
//! A step waits for its gate, and then for its trigger. Its sentence has the form
//! `GATE, when TRIGGER: ACTION, for DURATION (REASON)`.

use protosim_engine::engine::PacketFault;
use protosim_engine::faults::{
    Fault, Gate, Selector, Settled, Step, StepDuration, Trigger, WorldEventName,
};
use protosim_engine::format::counted;
use protosim_engine::scenario::{Action, NamedPacketFault, Scenario};

/// The title of a scenario, or its origin if it has none.
#[must_use]
pub fn title(scenario: &Scenario) -> String {
    match scenario.title.as_str() {
        "" => format!("(drawn from seed {})", scenario.seed.number()),
        title => title.to_owned(),
    }
}

/// The title, the description and the steps.
#[must_use]
pub fn scenario(scenario: &Scenario) -> String {
    // This copy has the user's names for the nodes.
    let scenario = &scenario.spelled();
    let mut text = title(scenario) + "\n\n";
    let mut line = |words: String| {
        text.push_str(words.trim_end());
        text.push('\n');
    };
    for sentence in &scenario.description {
        line(format!("  {sentence}"));
    }
    if !scenario.description.is_empty() {
        line(String::new());
    }

    let cluster = &scenario.cluster;
    let workload = scenario.workload.as_ref().map_or_else(
        || "without a workload".to_owned(),
        |workload| format!("with {}", counted(workload.requests().into(), "request")),
    );
    let replicas = counted(cluster.servers().into(), "replica");
    let clients = counted(cluster.clients().into(), "client");
    line(format!("  {replicas}; {clients} {workload}; at most {}", scenario.duration));
    if !scenario.packet_faults.is_empty() {
        line(format!("  {}", counted(scenario.packet_faults.len() as u64, "packet fault")));
    }
    if !scenario.steps.is_empty() {
        line(String::new());
    }
    for (index, each) in scenario.steps.iter().enumerate() {
        line(format!("  {:>2}. {}", index + 1, step(each)));
    }
    line(format!("\n  expect {}", scenario.expect));
    for state in &scenario.expect.states {
        line(format!("  at the end {state}"));
    }
    text
}

/// A step: its trigger, its action, its duration and its reason.
#[must_use]
pub fn step<E: std::fmt::Display>(step: &Step<Action<E>>) -> String {
    let mut text = match step.gate {
        Gate::Start => String::new(),
        Gate::At(at) => format!("at {at}"),
        Gate::After(span) if span.as_ns() == 0 => "then".to_owned(),
        Gate::After(span) => format!("{span} later"),
        Gate::Settled(Settled::Answered) => "when all requests are answered".to_owned(),
        Gate::Settled(Settled::Quiet) => "when the cluster is quiet".to_owned(),
    };
    if let Some(on) = &step.on {
        if !text.is_empty() {
            text.push_str(", ");
        }
        text.push_str(&format!("when {}", trigger(on)));
    }

    text.push_str(": ");
    text.push_str(&match &step.action {
        Action::Fault(fault) => self::fault(fault),
        Action::Request(request) => request.to_string(),
        Action::Expect(expectation) => format!("expect {expectation}"),
    });
    text.push_str(&match &step.lasts {
        StepDuration::Permanent => String::new(),
        StepDuration::For(span) => format!(", for {span}"),
        StepDuration::Until(until) => format!(", until {}", trigger(until)),
        StepDuration::UntilOrFor(until, span) => {
            format!(", until {} or for {span}", trigger(until))
        }
    });
    if !step.why.is_empty() {
        text.push_str(&format!(" ({})", step.why));
    }
    text
}

/// A packet, and what happens to it.
pub fn packet_fault(packet: &NamedPacketFault) -> String {
    let NamedPacketFault { from, to, kind, identity, nth, fault } = packet;
    let nth = if *nth > 0 { format!(" (repetition {nth})") } else { String::new() };
    let fault = match fault {
        PacketFault::Lost => "is lost",
        PacketFault::Late { by } => &format!("is {by} late"),
        PacketFault::Twice { .. } => "is duplicated",
    };
    format!("{kind} {identity} from {from} to {to}{nth} {fault}")
}

fn trigger(on: &Trigger) -> String {
    let kind = on.kind.as_deref().unwrap_or_default();
    let node = on.node.as_ref().map_or_else(|| "any node".to_owned(), Selector::to_string);
    let peer = |preposition: &str| {
        on.peer.as_ref().map_or_else(String::new, |peer| format!(" {preposition} {peer}"))
    };
    let mut text = match on.moment {
        WorldEventName::Sent => format!("{node} sends a {kind}{}", peer("to")),
        WorldEventName::Delivered => format!("{node} receives a {kind}{}", peer("from")),
        WorldEventName::WriteStarted => format!("{node} begins to write {kind}"),
        WorldEventName::WriteEnded => format!("{node} has written {kind}"),
        WorldEventName::Event => format!("{node} emits {kind}"),
        WorldEventName::Booted => format!("{node} starts"),
        WorldEventName::Crashed => format!("{node} crashes"),
    };
    if let Some(words) = &on.text {
        text.push_str(&format!(" `{words}`"));
    }
    if let Some(identity) = on.identity {
        text.push_str(&format!(" for {identity}"));
    }
    if on.nth > 1 {
        text.push_str(&format!(" (occurrence {})", on.nth));
    }
    text
}

/// A fault: its name and its fields.
fn fault(fault: &Fault) -> String {
    let mut text = fault.name().to_owned();
    // A fault serializes as `{NAME: {FIELD: VALUE}}`, so this works for every kind of fault.
    let Ok(serde_json::Value::Object(words)) = serde_json::to_value(fault) else { return text };
    for (name, value) in words.values().filter_map(serde_json::Value::as_object).flatten() {
        text.push(' ');
        text.push_str(&match name.as_str() {
            "node" | "nodes" | "sides" => value_text(value),
            _ => format!("{name} {}", value_text(value)),
        });
    }
    text
}

fn value_text(value: &serde_json::Value) -> String {
    use serde_json::Value;
    match value {
        Value::String(text) => text.clone(),
        // The sides of a partition.
        Value::Array(items) if items.iter().all(Value::is_array) && !items.is_empty() => {
            let sides: Vec<String> =
                items.iter().map(|side| format!("{{{}}}", value_text(side))).collect();
            sides.join(" | ")
        }
        Value::Array(items) => items.iter().map(value_text).collect::<Vec<_>>().join(" "),
        Value::Object(fields) => {
            let parts = fields.iter().map(|(name, value)| format!("{name} {}", value_text(value)));
            parts.collect::<Vec<_>>().join(" ")
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
