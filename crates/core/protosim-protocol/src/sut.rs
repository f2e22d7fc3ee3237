//! Implements the engine's traits for every [`Protocol`], through the marker type [`Simple`]. Most
//! texts are the `Debug` output of the protocol's own types.
//!
//! Sweeps, the shrinker and reports know a *system under test* only through these traits. They pass
//! the `Spec`, the finished definition of the test, to most methods. Operations have no parser, so
//! a `Drawn` keeps each one with the ID of the random draw that produces it again.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;

use protosim_engine::engine::{Mutation, NodeIndex, NodeSet, Seed, Span};
use protosim_engine::faults::selector::any_of;
use protosim_engine::faults::{Fault, Resolver, Selector, TriggerContext};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::{BUSY, NodeNames, Party, split_server, with_server};
use protosim_engine::run::{Driven, Finding, FindingKind, RunObserver, Watched, Work};
use protosim_engine::scenario::{Overrides, Profile, Scenario};
#[cfg(feature = "cli")]
use protosim_engine::sut::SectionSchemas;
use protosim_engine::sut::{
    ClientEvent, Describe, NodeView, Operations, Relevance, Reporting, ScenarioRules, Search, Seen,
    SystemUnderTest,
};

use crate::client::{self, Client};
use crate::connection::Segment;
use crate::monitor::Monitor;
use crate::node::{Drawn, Event, Packet, event_kind, message_kind};
use crate::runner::Runner;
use crate::{Cluster, Draw, Expectation, Fields, Node, Protocol, Spec, Workload, leads};
use crate::{DrawId, draw};

/// A protocol as a system under test.
pub struct Simple<P>(PhantomData<fn() -> P>);

// Deriving these traits would require them of `P` too.
impl<P> Clone for Simple<P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P> Copy for Simple<P> {}

impl<P> Default for Simple<P> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<P> PartialEq for Simple<P> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<P> Eq for Simple<P> {}

impl<P> fmt::Debug for Simple<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Simple({})", std::any::type_name::<P>())
    }
}

/// Protocols do not number their operations, so explanations give this number to all of them.
const ANY_REQUEST: u64 = 0;

/// How many drawn operations [`Operations::parse_operation`] compares with a text.
const PARSE_ATTEMPTS: u32 = 20_000;

impl<P: Protocol> SystemUnderTest for Simple<P> {
    const NAME: &'static str = P::NAME;
    const COMMAND: &'static str = P::COMMAND;
    const VARIABLES: &'static [&'static str] = P::VARIABLES;
    const REGRESSIONS: &'static str = "regressions";
    #[cfg(feature = "cli")]
    const SECTION_SCHEMAS: SectionSchemas = SectionSchemas::of::<Self>();
    type Node = Node<P>;
    type Service = Spec<P>;
    type Cluster = Cluster;
    type Workload = Workload;
    type Budget = ();
    type Expectation = Expectation;

    fn suspicion(_: &Cluster) -> Span {
        P::TIMEOUT
    }
}

impl<P: Protocol> Search for Simple<P> {
    type Runner = Runner<P>;

    fn draw(spec: &Spec<P>, seed: Seed, overrides: &Overrides) -> Scenario<Self> {
        let overrides = spec.rules().overrides(overrides);
        if overrides.profile == Profile::Around {
            draw::around(seed, &overrides, spec)
        } else {
            draw::scenario(seed, &overrides, spec)
        }
    }

    fn fixed(spec: &Spec<P>) -> Overrides {
        spec.rules().fixed
    }

    fn required_marks(spec: &Spec<P>) -> Vec<&'static str> {
        spec.rules().sometimes.iter().map(|(name, _)| *name).collect()
    }

    fn mutations() -> Vec<Mutation> {
        let mut mutations = Mutation::of_engine(Self::kinds_to_servers());
        mutations.extend([Mutation::ExecutedTwice, Mutation::EarlierAnswer]);
        mutations
    }
}

impl<P: Protocol> ScenarioRules for Simple<P> {
    /// A corpus may have branches from before the test limited its latency.
    fn exclusion(spec: &Spec<P>, scenario: &Scenario<Self>) -> Option<String> {
        let latency_max = spec.rules().latency_max.filter(|_| !scenario.branches.is_empty())?;
        let mut limited = scenario.clone();
        draw::limit_latency(&mut limited, latency_max);
        let is_slower = limited.network != scenario.network || limited.steps != scenario.steps;
        is_slower.then(|| format!("it delays packets by more than {latency_max}"))
    }

    fn allows(spec: &Spec<P>, fault: &Fault) -> bool {
        let stops = matches!(
            fault,
            Fault::Crash { .. }
                | Fault::Drain { .. }
                | Fault::Kill { .. }
                | Fault::PowerLoss { .. }
                | Fault::Terminate { .. }
        );
        spec.rules().has_crashes || !stops
    }

    fn ends_of(kind: u8) -> (Party, Party) {
        match kind {
            message_kind::REQUEST => (Party::Client, Party::Server),
            message_kind::ANSWER => (Party::Server, Party::Client),
            _ => (Party::Server, Party::Server),
        }
    }

    fn emitter_of(kind: u8) -> Party {
        match kind {
            event_kind::INVOKED | event_kind::RETURNED | event_kind::GAVE_UP => Party::Client,
            event_kind::LEADS => Party::Server,
            _ => Party::Any,
        }
    }

    fn event_subject(_: u8) -> Option<protosim_engine::sut::Subject> {
        None
    }
}

impl<P: Protocol> Operations for Simple<P> {
    type Operation = Drawn<P>;
    type Answer = P::Answer;

    /// Accepts the `Debug` text of an operation that the test can draw. The suffix ` = 0x.../c/n`,
    /// which the shrinker writes, names the draw and saves the search. A last suffix ` from r1`
    /// names the server to ask.
    fn parse_operation(spec: &Spec<P>, cluster: &Cluster, text: &str) -> Result<Drawn<P>, String> {
        if let Some((operation, server)) = split_server(text) {
            if server >= cluster.replicas {
                let last = cluster.replicas - 1;
                return Err(format!("`{text}` asks r{server}, but the servers are r0 to r{last}"));
            }
            let drawn = Self::parse_operation(spec, cluster, operation)?;
            return Ok(Drawn { server: Some(server), ..drawn });
        }
        if let Some(id) = text.rsplit_once(" = ").and_then(|(_, id)| DrawId::parse(id)) {
            return Ok(spec.drawn(Draw::of(id).among(cluster.replicas)));
        }

        // Operations have no parser, so draw until one prints as this text.
        let clients = u32::from(cluster.clients.max(1));
        let drawn = (0..PARSE_ATTEMPTS).map(|number| {
            let client = u8::try_from(number % clients).expect("a small number");
            spec.drawn(Draw::new(Seed::new(0), client, number / clients).among(cluster.replicas))
        });
        let mut drawn = drawn.filter(|drawn| format!("{:?}", drawn.operation) == text);
        drawn.next().ok_or_else(|| format!("`{text}` is not an operation of this test"))
    }

    fn operation_text(_: &Spec<P>, drawn: &Drawn<P>) -> String {
        format!("{:?}", drawn.operation)
    }

    fn operation_source(_: &Spec<P>, drawn: &Drawn<P>) -> Option<String> {
        Some(with_server(format!("{:?} = {}", drawn.operation, drawn.id), drawn.server))
    }

    fn answer_text(_: &Spec<P>, answer: &P::Answer) -> String {
        format!("{answer:?}")
    }

    fn client_event(event: &Event<P>) -> Option<ClientEvent<Drawn<P>, P::Answer>> {
        match event {
            Event::Invoked { drawn, .. } => Some(ClientEvent::Invoked(drawn.clone())),
            Event::Returned(answer) => Some(ClientEvent::Returned(answer.clone())),
            Event::GaveUp => Some(ClientEvent::Restarted),
            Event::Leads | Event::Reported(_) | Event::Logged(_) => None,
        }
    }

    fn judge(spec: &Spec<P>, history: &[Seen<Drawn<P>, P::Answer>], steps: u64) -> HistoryVerdict {
        let mut recorder = linearizability::Recorder::new();
        for Seen { process, at, event } in history {
            let at = i64::try_from(at.as_ns()).unwrap_or(i64::MAX);
            let recorded = match event {
                ClientEvent::Invoked(drawn) => {
                    recorder.invoke(*process, at, drawn.operation.clone()).map(drop)
                }
                ClientEvent::Returned(answer) => {
                    recorder.complete(*process, at, answer.clone()).map(drop)
                }
                ClientEvent::Restarted => Ok(()),
            };
            recorded.expect("a client has one open request at a time");
        }
        (spec.rules().judge)(&recorder.finish(), steps)
    }
}

impl<P: Protocol> Describe for Simple<P> {
    fn message_text(_: &Spec<P>, packet: &Packet<P>) -> String {
        match packet {
            Packet::Request { operation, .. } => format!("Request {operation:?}"),
            Packet::Answer { answer, .. } => format!("Answer {answer:?}"),
            Packet::Server(message) | Packet::Segment(Segment::Message { message, .. }) => {
                format!("{message:?}")
            }
            Packet::Segment(segment) => segment.text(),
        }
    }

    fn message_relevance(packet: &Packet<P>) -> Relevance {
        let message = match packet {
            Packet::Server(message) | Packet::Segment(Segment::Message { message, .. }) => message,
            Packet::Segment(_) => return Relevance::Transport,
            Packet::Request { .. } | Packet::Answer { .. } => return Relevance::Routine,
        };
        if P::is_important(message) { Relevance::Turn } else { Relevance::Routine }
    }

    fn event_text(_: &Spec<P>, event: &Event<P>) -> String {
        match event {
            Event::Invoked { drawn, .. } => {
                with_server(format!("requests {:?}", drawn.operation), drawn.server)
            }
            Event::Returned(answer) => format!("receives {answer:?}"),
            Event::Leads => "becomes leader".to_owned(),
            Event::GaveUp => "gives up its request".to_owned(),
            Event::Reported(text) => text.clone(),
            Event::Logged(text) => format!("logs {text}"),
        }
    }

    fn event_relevance(event: &Event<P>) -> Relevance {
        match event {
            Event::Leads | Event::Reported(_) => Relevance::Turn,
            Event::Logged(line) if ["ERROR", "WARN"].iter().any(|level| line.contains(level)) => {
                Relevance::Hint
            }
            Event::Logged(_) => Relevance::Routine,
            Event::Invoked { .. } | Event::Returned(_) | Event::GaveUp => {
                Relevance::Step { operation: ANY_REQUEST }
            }
        }
    }

    fn log_line(event: &Event<P>) -> Option<&str> {
        if let Event::Logged(line) = event { Some(line) } else { None }
    }
}

impl<P: Protocol> Reporting for Simple<P> {
    /// All requests, unless the finding itself lists the relevant ones.
    fn operations_in(finding: &Finding, _: &str) -> BTreeSet<u64> {
        if finding.kind == FindingKind::NotLinearizable {
            return BTreeSet::new();
        }
        BTreeSet::from([ANY_REQUEST])
    }
}

impl<P: Protocol> NodeView for Node<P> {
    fn state_text(&self) -> Option<String> {
        let server = self.server()?;
        let mut fields = Fields::default();
        server.inspect(&mut fields);
        Some(format!("{} {fields}", if leads(server) { "*" } else { " " }))
    }

    fn inspect(&self, fields: &mut Fields) {
        if let Some(server) = self.server() {
            server.inspect(fields);
        }
    }

    fn abstract_state(&self, fields: &mut Fields) {
        if let Some(server) = self.server() {
            server.abstract_state(fields);
        }
    }

    fn is_leader(&self) -> bool {
        self.server().is_some_and(leads)
    }

    fn role_text(&self) -> String {
        if self.is_leader() { " (the leader)".to_owned() } else { String::new() }
    }
}

impl<P: Protocol> Driven for Simple<P> {
    type Monitor = Monitor<P>;
    type Roles = Roles;

    fn roles(names: NodeNames) -> Roles {
        Roles { names }
    }

    fn assign(world: &mut Watched<Self>, node: NodeIndex, work: Work<'_, Drawn<P>>) {
        let Work { next, until, first_listed, listed } = work;

        let is_late = world.monitor().healed.is_some();
        let listed = listed.to_vec();
        world.command(node, client::Work { next, until, first_listed, listed, is_late });
    }

    fn is_busy(node: &Node<P>) -> bool {
        node.client().is_some_and(|client| !Client::is_done(client))
    }

    fn unmet(
        expectation: &Expectation,
        world: &Watched<Self>,
        roles: Roles,
        context: &TriggerContext,
    ) -> Option<String> {
        crate::expectation::unmet(expectation, world, roles, context)
    }
}

/// Finds leaders and followers.
#[derive(Clone, Copy, Debug)]
pub struct Roles {
    pub(crate) names: NodeNames,
}

impl<P: Protocol> Resolver<Node<P>, RunObserver<Simple<P>>> for Roles {
    fn knows(&self, word: &str) -> bool {
        self.names.is_word(&Selector::new(word))
    }

    fn resolve(
        &mut self,
        world: &Watched<Simple<P>>,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet> {
        let word = word.strip_prefix(BUSY).unwrap_or(word);
        let servers = || NodeIndex::first(self.names.servers);
        let with_role = |is_leader: bool| -> NodeSet {
            let has_role = |node: &NodeIndex| {
                let server = world.process(*node).and_then(Node::server);
                server.is_some_and(|server| leads(server) == is_leader)
            };
            servers().filter(has_role).collect()
        };
        let set = match word {
            "leader" => with_role(true),
            "follower" => with_role(false),
            "replica" => self.names.party(Party::Server),
            "client" => self.names.party(Party::Client),
            _ => return self.names.fixed(word),
        };
        Some(any_of(set, context.dice, 0))
    }
}
