//! Connects clusters of `vsr-core` to the simulator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, mpsc};

use protosim_engine::engine::{Mutation, NodeIndex, Seed, Span};
use protosim_engine::faults::{Fault, TriggerContext};
use protosim_engine::fields::Fields;
use protosim_engine::format::numbers_in;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::{NodeNames, Party};
use protosim_engine::run::{self as driven, Driven, Finding, Watched};
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut::{
    ClientEvent, Describe, NodeView, Operations, Relevance, Reporting, Runner as _, ScenarioRules,
    Search, SectionSchemas, Seen, Subject, SystemUnderTest,
};
use protosim_engine::system::System;
use serde_json::{Map, Value};
use vsr_core::checksum::Checksum;
use vsr_core::io::{Event as ReplicaEvent, Status};
use vsr_core::message::{ClientMessage, Command};
use vsr_core::wire::Frame;

use crate::cluster::budget::Budget;
use crate::cluster::client::Work;
use crate::cluster::event::{self, ClientEvent as ClientNodeEvent, Event};
use crate::cluster::monitor::Monitor;
use crate::cluster::replica::ReplicaNode;
use crate::cluster::selector::Roles;
use crate::cluster::service::AnyService;
use crate::cluster::workload::Workload;
use crate::cluster::{Node, format, packet};
use crate::scenario::draw;
use crate::scenario::expectation::Expectation;
use crate::scenario::run::Runner;
use crate::scenario::{Action, Cluster, Overrides, Scenario, survivable};

/// Clusters of `vsr-core` whose replicas run `service`, for everything that needs no types.
#[must_use]
pub fn system(service: AnyService) -> System {
    System::new::<Vsr>(service)
}

/// Clusters of `vsr-core`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vsr;

impl SystemUnderTest for Vsr {
    const NAME: &'static str = "vsr-sim";
    const COMMAND: &'static str = "cargo run --release -p vsr-sim --";
    const SCENARIOS: &'static str = "scenarios";
    const SECTION_SCHEMAS: SectionSchemas = SectionSchemas::of::<Self>();
    type Node = Node;
    type Service = AnyService;
    type Cluster = Cluster;
    type Workload = Workload;
    type Budget = Budget;
    type Expectation = Expectation;

    fn suspicion(cluster: &Cluster) -> Span {
        cluster.timeouts.suspect_primary
    }
}

impl Search for Vsr {
    type Runner = Runner;

    fn draw(service: &AnyService, seed: Seed, overrides: &Overrides) -> Scenario {
        let mut scenario = draw::scenario(seed, overrides);
        let cluster = scenario.cluster;
        // Kept scenarios request operations of the key-value store, which others can't parse.
        scenario.steps.retain(|step| {
            !matches!(&step.action, Action::Request(request)
                if Self::parse_operation(service, &cluster, &request.operation).is_err())
        });
        scenario
    }

    fn mutations() -> Vec<Mutation> {
        let mut mutations = Mutation::of_engine(Self::kinds_to_servers());
        mutations.extend([
            Mutation::ExecutedTwice,
            Mutation::EarlierAnswer,
            Mutation::AlteredAnswer,
        ]);
        mutations
    }
}

impl ScenarioRules for Vsr {
    fn validate(_: &Self::Service, scenario: &Scenario, validation: &mut Validation<'_>) {
        survivable::validate(scenario, validation);
    }

    fn survives(cluster: &Cluster, budget: &Budget, fault: &Fault) -> bool {
        survivable::survives(cluster, *budget, fault)
    }

    fn ends_of(kind: u8) -> (Party, Party) {
        let party = |is_replica| if is_replica { Party::Server } else { Party::Client };
        let (from, to) = packet::ends_of(kind);
        (party(from), party(to))
    }

    fn emitter_of(kind: u8) -> Party {
        event::EMITTERS[usize::from(kind)]
    }

    fn event_subject(kind: u8) -> Option<Subject> {
        event::SUBJECTS[usize::from(kind)]
    }

    fn message_subject(kind: u8) -> Subject {
        packet::subject(kind)
    }
}

impl Operations for Vsr {
    type Operation = Arc<[u8]>;
    type Answer = Arc<[u8]>;

    fn parse_operation(
        service: &AnyService,
        cluster: &Cluster,
        text: &str,
    ) -> Result<Arc<[u8]>, String> {
        let bytes = service.parse_operation(text)?;
        let most = cluster.configuration().body_size_max;
        if u64::try_from(bytes.len()).is_ok_and(|size| size > most.into()) {
            return Err(format!(
                "an operation of {} bytes exceeds the maximum of {most}",
                bytes.len()
            ));
        }
        Ok(bytes.into())
    }

    fn operation_text(service: &AnyService, operation: &Arc<[u8]>) -> String {
        service.format_operation(operation)
    }

    fn operation_source(service: &AnyService, operation: &Arc<[u8]>) -> Option<String> {
        let text = service.format_operation_in_full(operation);
        let parsed = service.parse_operation(&text).ok()?;
        (*parsed == **operation).then_some(text)
    }

    fn answer_text(service: &AnyService, answer: &Arc<[u8]>) -> String {
        service.format_result(answer)
    }

    fn history_fields(
        service: &AnyService,
        operation: &Arc<[u8]>,
        answer: Option<&Arc<[u8]>>,
    ) -> Map<String, Value> {
        service.exported_fields(operation, answer.map(|answer| &**answer))
    }

    fn client_event(event: &Event) -> Option<ClientEvent<Arc<[u8]>, Arc<[u8]>>> {
        match event {
            Event::Client(ClientNodeEvent::Invoked { operation, .. }) => {
                Some(ClientEvent::Invoked(Arc::clone(operation)))
            }
            Event::Client(ClientNodeEvent::Returned { result }) => {
                Some(ClientEvent::Returned(Arc::clone(result)))
            }
            Event::Client(ClientNodeEvent::Evicted) => Some(ClientEvent::Restarted),
            Event::Client(
                ClientNodeEvent::Registered { .. }
                | ClientNodeEvent::Busy
                | ClientNodeEvent::Ignored(_),
            )
            | Event::Replica(_) => None,
        }
    }

    fn judge(
        service: &AnyService,
        history: &[Seen<Arc<[u8]>, Arc<[u8]>>],
        steps: u64,
    ) -> HistoryVerdict {
        let mut recorder = service.recorder();
        for Seen { process, at, event } in history {
            let recorded = match event {
                ClientEvent::Invoked(operation) => recorder.invoke(*process, *at, operation),
                ClientEvent::Returned(answer) => recorder.complete(*process, *at, answer),
                ClientEvent::Restarted => continue,
            };
            if let Err(error) = recorded {
                return HistoryVerdict::Unknown(format!("not a history: {error:?}"));
            }
        }
        recorder.check(Vec::new(), steps)
    }
}

impl Describe for Vsr {
    fn message_text(service: &AnyService, message: &Frame) -> String {
        format::frame(&**service, message)
    }

    fn message_evidence(service: &AnyService, message: &Frame, servers: u8) -> String {
        format::evidence(&**service, message, servers)
    }

    fn message_relevance(message: &Frame) -> Relevance {
        match message {
            Frame::Message(message) => {
                if let Command::Prepare(prepare) = &message.command {
                    let header = prepare.entry.header();
                    let identity = header.checksum.get();
                    Relevance::Side { operation: header.op.get(), identity }
                } else if matches!(message.command, Command::DoViewChange(_)) {
                    Relevance::Turn
                } else {
                    Relevance::Routine
                }
            }
            Frame::ClientMessage(ClientMessage::Reply(reply) | ClientMessage::ReadReply(reply)) => {
                Relevance::Step { operation: reply.op.get() }
            }
            Frame::ClientMessage(ClientMessage::Eviction(_)) => Relevance::Turn,
            Frame::ClientMessage(
                ClientMessage::Refusal(_)
                | ClientMessage::NewView(_)
                | ClientMessage::Introduction(_),
            )
            | Frame::Request(_) => Relevance::Routine,
        }
    }

    fn event_text(service: &AnyService, event: &Event) -> String {
        format::event(&**service, event)
    }

    fn event_relevance(event: &Event) -> Relevance {
        event::relevance(event)
    }

    fn is_minor(event: &Event) -> bool {
        matches!(
            event,
            Event::Replica(ReplicaEvent::Ignored { .. } | ReplicaEvent::Durable { .. })
                | Event::Client(ClientNodeEvent::Ignored(_))
        )
    }

    fn repeat_key(event: &Event) -> Option<u64> {
        match event {
            Event::Replica(ReplicaEvent::Ignored { reason, .. }) => Some(*reason as u64),
            Event::Replica(_) | Event::Client(_) => None,
        }
    }

    fn is_series(event: &Event) -> bool {
        matches!(event, Event::Replica(ReplicaEvent::Committed { .. }))
    }
}

impl Reporting for Vsr {
    fn readable(text: &str, servers: u8) -> String {
        format::with_client_names(text, servers)
    }

    /// Findings name results by their checksums. A second run recovers the text of each.
    fn glossary(service: &AnyService, scenario: &Scenario, finding: &Finding) -> String {
        let (sender, results) = mpsc::channel();
        let mut recording = service.clone();
        recording.results = Some(sender);
        Runner::new(&recording).run(scenario);
        let mut results: BTreeMap<String, Vec<u8>> =
            results.try_iter().map(|result| (Checksum::of(&result).to_string(), result)).collect();
        let line = |word: &str| {
            let (checksum, result) = results.remove_entry(word.trim_end_matches([',', ';']))?;
            Some(format!("answer {checksum} is {}", service.format_result(&result)))
        };
        let message = finding.message.to_string();
        Vec::from_iter(message.split_whitespace().filter_map(line)).join("\n")
    }

    fn words_for(finding: &Finding, message: &str) -> Vec<String> {
        Self::operations_in(finding, message).iter().map(|number| format!("op{number}")).collect()
    }

    fn operations_in(finding: &Finding, message: &str) -> BTreeSet<u64> {
        let mut operations: BTreeSet<u64> = numbers_in(message, "op").collect();
        if finding.property == "eviction-truthful" {
            // A session has the number of the operation that opened it.
            operations.extend(numbers_in(message, "s"));
        }
        operations
    }
}

impl NodeView for Node {
    fn state_text(&self) -> Option<String> {
        let replica = self.replica()?.replica();
        let status = match replica.status() {
            Status::Recovering => "R",
            Status::Normal => "N",
            Status::ViewChange => "V",
        };
        let role = if replica.is_primary() { "*" } else { " " };
        let (view, op, commit) = (replica.view(), replica.op().get(), replica.commit().get());
        Some(format!("{status}{role} {view} {op}/{commit}"))
    }

    fn inspect(&self, fields: &mut Fields) {
        let Some(replica) = self.replica().map(ReplicaNode::replica) else { return };
        fields.add("view", replica.view().get());
        fields.add("op", replica.op().get());
        fields.add("commit", replica.commit().get());
        fields.add("status", format!("{:?}", replica.status()));
        fields.add("log view", replica.log_view().get());
        fields.add("durable", replica.durable().get());
        fields.add("checkpoint", replica.checkpoint().get());
        fields.add("sessions", u64::from(replica.sessions()));
        let timers: Vec<String> = replica.timers().map(|timer| format!("{timer:?}")).collect();
        fields.add("timers", timers.join(" "));
    }

    fn abstract_state(&self, fields: &mut Fields) {
        let Some(replica) = self.replica().map(ReplicaNode::replica) else { return };
        fields.add("view", replica.view().get());
        fields.add("op", replica.op().get());
        fields.add("commit", replica.commit().get());
        fields.add("checkpoint", replica.checkpoint().get());
        fields.add("is normal", replica.status() == Status::Normal);
        fields.add("is recovering", replica.status() == Status::Recovering);
        for (name, holds) in replica.conditions() {
            fields.add(name, holds);
        }
    }

    fn is_leader(&self) -> bool {
        self.replica().is_some_and(|node| node.replica().is_primary())
    }

    fn role_text(&self) -> String {
        let Some(replica) = self.replica() else { return String::new() };
        let replica = replica.replica();
        let role = if replica.is_primary() { "primary of" } else { "in" };
        format!(" ({role} {}, {} committed)", replica.view(), replica.commit())
    }
}

impl Driven for Vsr {
    type Monitor = Monitor;
    type Roles = Roles;

    fn roles(names: NodeNames) -> Roles {
        Roles(names)
    }

    fn assign(world: &mut Watched<Self>, node: NodeIndex, work: driven::Work<'_, Arc<[u8]>>) {
        let driven::Work { first_listed: first, listed: operations, .. } = work;
        if !operations.is_empty() {
            world.command(node, Work::Requests { first, operations: operations.to_vec() });
        }
        world.command(node, Work::Script { first: work.next, until: work.until });
    }

    fn is_busy(node: &Node) -> bool {
        node.client().is_some_and(|client| !client.is_done())
    }

    fn unmet(
        expectation: &Expectation,
        world: &Watched<Self>,
        roles: Roles,
        context: &TriggerContext,
    ) -> Option<String> {
        expectation.unmet(world, roles, context)
    }
}
