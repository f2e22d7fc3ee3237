//! Removes requests or clients, and renumbers what mentions later operations.
//!
//! Packet faults and triggers select a message by its *identity*, which is often the number of an
//! operation or of a client's request. When the shrinker removes earlier requests, these numbers
//! must go down, or the fault would hit another message. This assumes that the removed requests
//! came first. If they did not, the candidate probably passes, and the shrinker discards it.

use std::ops::Range;

use protosim_engine::faults::plan::number_of;
use protosim_engine::faults::{Fault, Selector, WorldEventName};
use protosim_engine::scenario::{Action, Scenario};
use protosim_engine::sut::Subject;
use protosim_engine::system::System;

use super::remove::{self, keeping, node_number};

/// The scenario without some of the requests in its steps.
pub(super) fn without_requests(
    system: &System,
    scenario: &Scenario,
    part: Range<usize>,
) -> Option<Scenario> {
    let requests: Vec<(usize, &Selector)> = requests(scenario).collect();
    let gone = requests.get(part)?;
    let clients: Vec<Selector> = gone.iter().map(|(_, client)| (*client).clone()).collect();
    let mut fewer = keeping(scenario, |index, _| gone.iter().all(|(gone, _)| *gone != index));
    renumber(system, &mut fewer, clients.len(), &clients);
    Some(fewer)
}

/// The number of requests in steps.
pub(super) fn request_count(scenario: &Scenario) -> usize {
    requests(scenario).count()
}

/// The scenario without some of its clients, their sessions and their requests.
pub(super) fn without_clients(
    system: &System,
    scenario: &Scenario,
    part: Range<usize>,
) -> Option<Scenario> {
    let mut fewer = remove::clients(scenario, part.clone())?;
    // Opening a session takes one operation for each client.
    let operations = part.len() + request_count(scenario) - request_count(&fewer);
    renumber(system, &mut fewer, operations, &[]);
    Some(fewer)
}

/// The indexes of requests among the steps, and their clients.
fn requests(scenario: &Scenario) -> impl Iterator<Item = (usize, &Selector)> {
    scenario.steps.iter().enumerate().filter_map(|(index, step)| match &step.action {
        Action::Request(request) => Some((index, &request.from)),
        Action::Fault(_) | Action::Expect(_) => None,
    })
}

/// Lowers identities: `operations` earlier operations are gone, among them one request for each
/// entry of `clients`.
fn renumber(system: &System, scenario: &mut Scenario, operations: usize, clients: &[Selector]) {
    // `ends` are the sender and the receiver. Each client numbers its own requests.
    let shift_for = |subject: Option<Subject>, ends: [Option<&Selector>; 2]| {
        let count = match subject {
            Some(Subject::Operation) => operations,
            Some(Subject::Request) => {
                let client = ends.into_iter().flatten().find(|end| node_number(end, 'c').is_some());
                clients.iter().filter(|other| Some(*other) == client).count()
            }
            Some(Subject::Other) | None => 0,
        };
        u64::try_from(count).unwrap_or(u64::MAX)
    };
    let kinds = system.names().kinds;
    let of_message =
        |kind: &str| number_of(kinds.messages, kind).map(|kind| (system.message_subject)(kind));
    let of_event =
        |kind: &str| number_of(kinds.events, kind).and_then(|kind| (system.event_subject)(kind));

    for fault in &mut scenario.packet_faults {
        let shift = shift_for(of_message(&fault.kind), [Some(&fault.from), Some(&fault.to)]);
        fault.identity = fault.identity.saturating_sub(shift);
    }
    for step in &mut scenario.steps {
        if let Action::Fault(Fault::Lose { from, to, kind, identity, .. }) = &mut step.action {
            *identity =
                identity.saturating_sub(shift_for(of_message(kind), [Some(from), Some(to)]));
        }
        for trigger in step.on.iter_mut().chain(step.lasts.trigger_mut()) {
            let kind = trigger.kind.as_deref().unwrap_or_default();
            let subject = match trigger.moment {
                WorldEventName::Event => of_event(kind),
                WorldEventName::Sent | WorldEventName::Delivered => of_message(kind),
                WorldEventName::WriteStarted
                | WorldEventName::WriteEnded
                | WorldEventName::Booted
                | WorldEventName::Crashed => None,
            };
            let shift = shift_for(subject, [trigger.node.as_ref(), trigger.peer.as_ref()]);
            trigger.identity = trigger.identity.map(|identity| identity.saturating_sub(shift));
        }
    }
}
