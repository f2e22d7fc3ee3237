//! Checks the `expect` steps of a scenario against a protocol's cluster: the fields that
//! [`Protocol::inspect`] adds, and the progress of clients.
//!
//! The driver of the run calls `unmet` when such a step is due, and for the expected states at the
//! end. A returned text fails the run.

use protosim_engine::engine::{NodeIndex, NodeState};
use protosim_engine::faults::TriggerContext;
use protosim_engine::run::Watched;

use crate::sut::{Roles, Simple};
use crate::{Expectation, Fields, Protocol, leads};

/// The first difference between the expectation and the world.
pub(crate) fn unmet<P: Protocol>(
    expectation: &Expectation,
    world: &Watched<Simple<P>>,
    mut roles: Roles,
    context: &TriggerContext,
) -> Option<String> {
    let nodes = expectation.nodes.resolve(world, context, &mut roles);
    if nodes.is_empty() {
        return Some(format!("`{}` matches no node", expectation.nodes));
    }
    nodes.iter().find_map(|node| {
        let unmet = unmet_by(expectation, world, roles, node)?;
        Some(format!("{} {unmet}", roles.names.name(node)))
    })
}

/// The first difference for one node, as a phrase that follows its name.
fn unmet_by<P: Protocol>(
    expectation: &Expectation,
    world: &Watched<Simple<P>>,
    roles: Roles,
    node: NodeIndex,
) -> Option<String> {
    let is_up = world.state(node) == NodeState::Up;
    if expectation.up.is_some_and(|up| up != is_up) {
        return Some(format!("is {}", if is_up { "up" } else { "down" }));
    }

    // Clients are numbered after the servers.
    if let Some(client) = node.number().checked_sub(roles.names.servers) {
        let (answered, answer) = world.monitor().answers(client);
        if expectation.answered.is_some_and(|expected| expected != answered) {
            return Some(format!("has {answered} answers"));
        }
        let expected = expectation.answer.as_ref()?;
        let answer = answer.map(|answer| format!("{answer:?}"));
        if answer.as_ref() == Some(expected) {
            return None;
        }
        return Some(format!("has the answer {}", answer.as_deref().unwrap_or("none")));
    }

    if expectation.leader.is_none() && expectation.fields.is_empty() {
        return None;
    }
    let Some(server) = world.process(node).and_then(super::Node::server) else {
        return Some("is down".to_owned());
    };
    if expectation.leader.is_some_and(|leader| leader != leads(server)) {
        return Some(format!("leads: {}", leads(server)));
    }

    let mut fields = Fields::default();
    server.inspect(&mut fields);
    expectation.fields.iter().find_map(|(name, expected)| match fields.get(name) {
        Some(value) if value == expected => None,
        Some(value) => Some(format!("has {name}={value}")),
        None => Some(format!("has no field `{name}`, only {fields}")),
    })
}
