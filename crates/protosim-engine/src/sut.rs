//! The interface between the framework and a kind of cluster.
//!
//! A small protocol implements `Protocol` and becomes a system under test
//! through `Simple`. A large one, such as Viewstamped Replication, implements [`SystemUnderTest`]
//! and brings its own clients, checkers and sections of the scenario file.

use std::collections::BTreeSet;
use std::fmt::Debug;

use serde_json::{Map, Value};

use crate::capabilities::Capabilities;
use crate::engine::{Mutation, PacketFault, PacketName, Process, Seed, Span, Time};
use crate::faults::Fault;
use crate::fields::Fields;
use crate::format::{count, counted};
use crate::model::HistoryVerdict;
use crate::names::Party;
use crate::run::{Controls, Finding, Listener, Outcome, RunningProgram, Watch, downcast};
use crate::scenario::validate::Validation;
use crate::scenario::{Overrides, Scenario};

pub use crate::run::{ClientEvent, Relevance};
pub use crate::scenario::sections::{Cluster, Expectation, Section, Workload};

/// An event of a client process, for the checker of histories.
#[derive(Clone, Debug)]
pub struct Seen<O, A> {
    /// The process. A client that restarts is a new one.
    pub process: u64,
    /// The time.
    pub at: Time,
    /// What happened to the client's request.
    pub event: ClientEvent<O, A>,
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

/// Runs the scenarios of a system, one after the other in the same memory.
pub trait Runner<G: SystemUnderTest>: Sized {
    /// A runner of clusters that run `service`.
    fn new(service: &G::Service) -> Self;

    /// The settings for all later runs.
    fn controls(&mut self) -> &mut Controls;

    /// Runs `scenario` under the eyes of `watch`.
    fn run_with(&mut self, scenario: &Scenario<G>, watch: Watch<G>) -> (Outcome, Watch<G>);

    /// Runs `scenario`.
    fn run(&mut self, scenario: &Scenario<G>) -> Outcome {
        self.run_with(scenario, Watch::default()).0
    }

    /// Runs `scenario` and lets `listener` watch it.
    fn run_watched<L: Listener>(&mut self, scenario: &Scenario<G>, listener: L) -> (Outcome, L) {
        let (outcome, watch) = self.run_with(scenario, Watch::new(Box::new(listener), false));
        (outcome, downcast(watch.into_parts().0))
    }

    /// Runs `scenario`, and returns each packet that was lost, duplicated or delayed by chance.
    fn run_recorded(
        &mut self,
        scenario: &Scenario<G>,
    ) -> (Outcome, Vec<(PacketName, PacketFault)>) {
        self.controls().recorded = Some(Vec::new());
        let outcome = self.run(scenario);
        (outcome, self.controls().recorded.take().unwrap_or_default())
    }

    /// Says why two runs of `scenario` differ, if the system can find out.
    fn explain_difference(&mut self, scenario: &Scenario<G>) -> Option<String> {
        let _ = scenario;
        None
    }
}

/// A kind of cluster: its nodes, its sections of the scenario file, and its vocabulary.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait SystemUnderTest: Copy + Debug + Default + Eq + Send + Sync + 'static {
    /// The name of the command, and of its directory below `target/`.
    const NAME: &'static str;

    /// The command as a user types it in the root of the repository. Reports add the profile.
    const COMMAND: &'static str;

    /// The environment variables that decide how the program behaves. Reports repeat them before
    /// the command.
    const VARIABLES: &'static [&'static str] = &[];

    /// The directory of regressions, from the root of the repository.
    const REGRESSIONS: &'static str = "scenarios/regressions";

    /// The directory of all scenarios with expected results. Every sweep replays them first.
    const SCENARIOS: &'static str = Self::REGRESSIONS;

    /// The mistakes that the nodes make themselves, in addition to those of the engine.
    const MUTATIONS: &'static [Mutation] = &[];

    /// How its runs behave, and what it offers to the user.
    const CAPABILITIES: Capabilities = Capabilities::DEFAULT;

    /// Roughly how many times more a run costs than one of a state machine. It divides the runs
    /// that the shrinker and the search for nondeterminism can afford in any case.
    const RUN_COST: u64 = 1;

    /// What explanations say about a step for a deadline, and about one for a command.
    const STEP_TEXTS: [&'static str; 2] = ["reaches a deadline", "gets work"];

    /// The process on a node: a server or a client.
    type Node: Process<Event: 'static>;

    /// The service that the servers run. A scenario file does not contain it.
    type Service: Clone + Debug + Send + Sync + 'static;

    /// The section `cluster` of a scenario.
    type Cluster: Cluster;

    /// The section `workload` of a scenario.
    type Workload: Workload;

    /// The section `budget` of a scenario: which disk corruption the cluster must survive.
    type Budget: Section + Default;

    /// The state that a step can expect of nodes.
    type Expectation: Expectation;

    /// A client's request.
    type Operation: Clone + Debug;

    /// The answer to a request.
    type Answer: Clone + Debug;

    /// Runs scenarios.
    type Runner: Runner<Self>;

    /// Draws the scenario of `seed`.
    fn draw(service: &Self::Service, seed: Seed, overrides: &Overrides) -> Scenario<Self>;

    /// Checks the settings of the command line.
    ///
    /// # Errors
    ///
    /// When one of them cannot apply to this system, with a remedy.
    fn check_overrides(service: &Self::Service, overrides: &Overrides) -> Result<(), String> {
        Ok(())
    }

    /// The first lines in the report of a run that has passed, as labels and values: what has run,
    /// and what was checked.
    fn overview(service: &Self::Service, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let replicas = counted(outcome.replicas.into(), "replica");
        vec![
            ("cluster", format!("{replicas}, {}", counted(outcome.clients.into(), "client"))),
            ("requests", format!("{} answered, history linearizable", count(outcome.requests))),
        ]
    }

    /// Whether a scenario may contain this kind of fault.
    fn has_fault(fault: &Fault) -> bool {
        !fault.is_delegated()
    }

    /// What the runs so far have depended on apart from their scenarios and this program, as names
    /// and values. A failure stores it, and a replay says what has changed.
    fn environment(service: &Self::Service) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Adds what the system itself fixes to a section that was read from a file.
    fn complete(service: &Self::Service, cluster: &mut Self::Cluster) {}

    /// Adds what the runs so far have found out, and what another process needs to repeat them.
    /// The scenario of a failure has it.
    fn record(service: &Self::Service, cluster: &mut Self::Cluster) {}

    /// Reports values of a scenario that make no sense together. Each value alone is valid.
    fn validate(
        service: &Self::Service,
        scenario: &Scenario<Self>,
        validation: &mut Validation<'_>,
    ) {
    }

    /// Parses an operation that a scenario file requests.
    ///
    /// # Errors
    ///
    /// When the text is no operation, or one that no client can send in this cluster.
    fn parse_operation(
        service: &Self::Service,
        cluster: &Self::Cluster,
        text: &str,
    ) -> Result<Self::Operation, String>;

    /// The text of an operation, short enough for a trace.
    fn operation_text(service: &Self::Service, operation: &Self::Operation) -> String;

    /// The text of an operation that [`Self::parse_operation`] reads back, if there is one.
    fn operation_source(service: &Self::Service, operation: &Self::Operation) -> Option<String>;

    /// An answer as traces and histories show it.
    fn answer_text(service: &Self::Service, answer: &Self::Answer) -> String;

    /// The fields of an operation and its answer in a history file.
    fn history_fields(
        service: &Self::Service,
        operation: &Self::Operation,
        answer: Option<&Self::Answer>,
    ) -> Map<String, Value> {
        let mut fields = Map::new();
        fields.insert("operation".to_owned(), Self::operation_text(service, operation).into());
        if let Some(answer) = answer {
            fields.insert("answer".to_owned(), Self::answer_text(service, answer).into());
        }
        fields
    }

    /// A message as traces show it, on one line.
    fn message_text(service: &Self::Service, message: &<Self::Node as Process>::Message) -> String;

    /// The text of a message in the explanation of a failure, where it may be longer.
    fn message_evidence(
        service: &Self::Service,
        message: &<Self::Node as Process>::Message,
        servers: u8,
    ) -> String {
        Self::message_text(service, message)
    }

    /// The text of an event, which follows the name of its node.
    fn event_text(service: &Self::Service, event: &<Self::Node as Process>::Event) -> String;

    /// The state of a server in a few letters. A trace shows it in the column of the server.
    fn state_text(node: &Self::Node) -> Option<String>;

    /// Names the interesting parts of a server's state, the most important ones first. A part that
    /// does not exist at the moment may be absent.
    fn inspect(node: &Self::Node, fields: &mut Fields) {}

    /// The programs that run on the node, if it is a machine.
    fn programs(node: &Self::Node) -> Vec<RunningProgram<'_>> {
        Vec::new()
    }

    /// Whether the node is a server that leads.
    fn is_leader(node: &Self::Node) -> bool {
        false
    }

    /// The role of a server when it crashed, such as ` (primary of v3)`. The explanation of a
    /// failure shows it.
    fn role_text(node: &Self::Node) -> String {
        String::new()
    }

    /// The text of a finding for people, with names in the place of identities.
    fn readable(text: &str, servers: u8) -> String {
        text.to_owned()
    }

    /// Further lines for the report of a test, such as the text of replies that the finding
    /// mentions by checksum.
    fn glossary(service: &Self::Service, scenario: &Scenario<Self>, finding: &Finding) -> String {
        String::new()
    }

    /// The effect of the event on a client's request.
    fn client_event(
        event: &<Self::Node as Process>::Event,
    ) -> Option<ClientEvent<Self::Operation, Self::Answer>>;

    /// Judges what clients have seen, in order, with at most `steps` steps for each independent
    /// part. The verdict refers to operations by the order of their requests.
    fn judge(
        service: &Self::Service,
        history: &[Seen<Self::Operation, Self::Answer>],
        steps: u64,
    ) -> HistoryVerdict;

    /// The line, if the event is a line in the log of a service.
    fn log_line(event: &<Self::Node as Process>::Event) -> Option<&str> {
        None
    }

    /// The words of the event, if it is a [crash point](crate::faults::plan::CRASH_POINT).
    fn crash_point(event: &<Self::Node as Process>::Event) -> Option<&str> {
        None
    }

    /// Whether a trace leaves the event out unless it shows everything.
    fn is_minor(event: &<Self::Node as Process>::Event) -> bool {
        false
    }

    /// A number that equal events share which the trace of a scenario shows only once for each
    /// node, though they are minor.
    fn repeat_key(event: &<Self::Node as Process>::Event) -> Option<u64> {
        None
    }

    /// Whether the trace of a scenario joins consecutive events of this kind into one line, such as
    /// `commits op3..7`.
    fn is_series(event: &<Self::Node as Process>::Event) -> bool {
        false
    }

    /// Words for the failing operations. A report highlights the messages and events that contain
    /// one of them.
    fn words_for(finding: &Finding, message: &str) -> Vec<String> {
        Vec::new()
    }

    /// The text of an operation that has the effect of this one without its condition. With that,
    /// the shrinker can remove the requests that only meet the condition.
    #[must_use]
    fn unconditional(_operation: &str) -> Option<String> {
        None
    }

    /// The operations that a finding mentions.
    fn operations_in(finding: &Finding, message: &str) -> BTreeSet<u64> {
        BTreeSet::new()
    }

    /// The role of the event in the explanation of a failure.
    fn event_relevance(event: &<Self::Node as Process>::Event) -> Relevance {
        Relevance::Routine
    }

    /// The role of the message in the explanation of a failure when it is sent.
    fn message_relevance(message: &<Self::Node as Process>::Message) -> Relevance {
        Relevance::Routine
    }

    /// The sender and the receiver of messages of this kind.
    fn ends_of(kind: u8) -> (Party, Party) {
        (Party::Any, Party::Any)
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

    /// The coverage marks that a sweep must reach. A test that misses one proves less than it
    /// claims.
    fn required_marks(service: &Self::Service) -> Vec<&'static str> {
        Vec::new()
    }

    /// What the test fixes in every cluster, because its operations or its model depend on it. The
    /// shrinker keeps it.
    fn fixed(service: &Self::Service) -> Overrides {
        Overrides::default()
    }

    /// How long a server is silent before others suspect it. Faults and runs scale with it.
    fn suspicion(cluster: &Self::Cluster) -> Span;
}
