//! Which scenarios make sense for a system. Validation, the JSON Schema and the shrinker use this.
//!
//! A `kind` is an index into the `MESSAGE_KINDS` or `EVENT_KINDS` of the system's nodes.
//!
//! The *identity* of a message or an event is a number for what it is about, such as operation 7.
//! Triggers and packet faults refer to it.

use super::SystemUnderTest;
use crate::engine::Process as _;
use crate::faults::Fault;
use crate::names::Party;
use crate::scenario::Scenario;
use crate::scenario::validate::Validation;

/// The rules that a system adds to those for all scenarios.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait ScenarioRules: SystemUnderTest {
    /// Adds what the system itself fixes to a section that was read from a file.
    fn complete(service: &Self::Service, cluster: &mut Self::Cluster) {}

    /// Reports values of a scenario that make no sense together. Each value alone is valid.
    fn validate(
        service: &Self::Service,
        scenario: &Scenario<Self>,
        validation: &mut Validation<'_>,
    ) {
    }

    /// Whether a scenario may contain this kind of fault.
    fn has_fault(fault: &Fault) -> bool {
        !fault.is_delegated()
    }

    /// Whether the test allows a search to add this fault to a scenario.
    fn allows(service: &Self::Service, fault: &Fault) -> bool {
        true
    }

    /// Whether a correct cluster survives this fault in addition to any others that it has. A guided
    /// search moves faults from one drawn scenario to another, and leaves out those that fail this.
    fn survives(cluster: &Self::Cluster, budget: &Self::Budget, fault: &Fault) -> bool {
        true
    }

    /// Why the options of this command rule out a stored scenario, if they do.
    fn exclusion(service: &Self::Service, scenario: &Scenario<Self>) -> Option<String> {
        None
    }

    /// The sender and the receiver of messages of this kind.
    fn ends_of(kind: u8) -> (Party, Party) {
        (Party::Any, Party::Any)
    }

    /// The kinds of messages that a server can receive.
    #[must_use]
    fn kinds_to_servers() -> Vec<u8> {
        let kinds = (0..).take(Self::Node::MESSAGE_KINDS.len());
        kinds.filter(|kind| !matches!(Self::ends_of(*kind), (_, Party::Client))).collect()
    }

    /// The nodes that emit events of this kind.
    fn emitter_of(kind: u8) -> Party {
        Party::Any
    }

    /// The counter behind the identity of an event of this kind. `None` if it has no identity.
    fn event_subject(kind: u8) -> Option<Subject> {
        Some(Subject::Other)
    }

    /// The counter behind the identity of a message of this kind.
    fn message_subject(kind: u8) -> Subject {
        Subject::Other
    }
}

/// The counter behind the identity of a packet or an event. The shrinker renumbers identities when
/// it removes requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Operations of the whole cluster, in order.
    Operation,
    /// Requests of one client.
    Request,
    /// Views, terms, or something else that does not depend on the number of requests.
    Other,
}
