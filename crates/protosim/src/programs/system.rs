//! The cluster as a system under test: its types and its words for the engine.

use std::collections::BTreeSet;

use protosim_engine::capabilities::{Capabilities, ReplayOption};
use protosim_engine::engine::{Mutation, NodeIndex, Seed, Span};
use protosim_engine::faults::{Fault, TriggerContext};
use protosim_engine::fields::Fields;
use protosim_engine::format::{count, counted};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::{NodeNames, Party, with_server};
use protosim_engine::run::{self, Driven, Finding, FindingKind, Outcome, Watched};
use protosim_engine::scenario::validate::Validation;
use protosim_engine::scenario::{Overrides, Profile, Scenario};
use protosim_engine::sut::{ClientEvent, Relevance, Seen, Subject, SystemUnderTest};
use protosim_harness::protocol::{Expectation, Workload};
use serde_json::{Map, Value, json};

use super::client::Work;
use super::cluster::{Cluster, Roles};
use super::event::Event;
use super::monitor::Monitor;
use super::node::{Message, Node, Order};
use super::operation::{Answer, Operation, Output, Request};
use super::project::{Load, Mix, Model, Project};
use super::{draw, history, maelstrom, workers};

/// The cluster of [`Project::get`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Programs;

impl SystemUnderTest for Programs {
    const NAME: &'static str = "protosim";
    const COMMAND: &'static str = "protosim";
    const REGRESSIONS: &'static str = "regressions";
    const MUTATIONS: &'static [Mutation] = &[
        Mutation::FileSyncIgnored,
        Mutation::DirectorySyncIgnored,
        Mutation::DiskLost,
        Mutation::NoRecovery,
        Mutation::ExecutedTwice,
        Mutation::EarlierAnswer,
    ];
    const CAPABILITIES: Capabilities = Capabilities {
        has_fragile_timing: true,
        defers_work: true,
        has_engine_mutations: false,
        certain_mutations: &[Mutation::EarlierAnswer],
        replay_options: &[ReplayOption {
            label: "logs",
            arguments: "--logs -",
            purpose: "read the output of the programs",
        }],
    };
    const RUN_COST: u64 = 50;
    const STEP_TEXTS: [&'static str; 2] = ["runs", "runs"];

    type Node = Node;
    type Service = ();
    type Cluster = Cluster;
    type Workload = Workload;
    type Budget = ();
    type Expectation = Expectation;
    type Operation = Request;
    type Answer = Answer;
    type Runner = workers::Runner;

    fn draw((): &(), seed: Seed, overrides: &Overrides) -> Scenario<Self> {
        let (project, is_given) = (Project::get(), overrides.profile != Profile::default());
        let profile = if is_given { overrides.profile } else { project.profile };
        match project.maelstrom() {
            Some(_) => maelstrom::scenario(seed, overrides),
            None => draw::scenario(seed, &Overrides { profile, ..*overrides }),
        }
    }

    fn check_overrides((): &(), overrides: &Overrides) -> Result<(), String> {
        let project = Project::get();
        let is_other = overrides.replicas.is_some() || overrides.clients > Some(project.clients());
        if is_other && project.maelstrom().is_some() {
            return Err("use --node-count and --concurrency for the size of the cluster".to_owned());
        }
        let (key, source) =
            if project.has_file() { ("count", "protosim.toml") } else { ("servers", "the test") };
        if overrides.replicas.is_some() {
            return Err(format!("--replicas does not apply: set `{key}` in {source}"));
        }
        if overrides.clients > Some(project.clients()) {
            return Err(format!("--clients: {source} has only {}", project.clients()));
        }
        match overrides.profile {
            Profile::Swarm | Profile::Calm | Profile::HarshDisk => Ok(()),
            Profile::HarshDiskBeyond | Profile::Around | Profile::Degraded => {
                let remedy = "use `swarm`, `calm` or `harsh-disk`";
                Err(format!("this profile does not apply to programs: {remedy}"))
            }
        }
    }

    fn overview((): &(), outcome: &Outcome) -> Vec<(&'static str, String)> {
        let (project, answered) = (Project::get(), count(outcome.requests));
        let names: Vec<&str> = project.servers().iter().map(|plan| &*plan.name).collect();
        let clients = counted(outcome.clients.into(), "client");
        let workload = match &project.workload.load {
            Load::None => "none: only the programs themselves were checked".to_owned(),
            Load::Maelstrom(_) => maelstrom::guarantee(),
            Load::Commands => {
                let command = project.machines.iter().find_map(|plan| plan.workload.as_ref());
                format!("{} has succeeded on {clients}", command.map_or("", |it| &it.name))
            }
            Load::Operations(Mix { durability: Some(_), .. }) => {
                format!("{answered} requests of {clients} ok, durable as promised")
            }
            Load::Operations(Mix { model: Model::Watch, .. }) => {
                format!("{answered} requests of {clients} ok, changes in order")
            }
            Load::Operations(Mix { model: Model::ListAppend(level), .. }) => {
                format!("{answered} transactions of {clients} committed, history {level}")
            }
            Load::Operations(Mix { model: Model::Own, .. }) => {
                format!("{answered} requests of {clients} answered, as the model allows")
            }
            Load::Operations(_) => {
                format!("{answered} requests of {clients} ok, history linearizable")
            }
        };
        let lines = vec![("machines", names.join(", ")), ("workload", workload)];
        [lines, maelstrom::statistics()].concat()
    }

    fn has_fault(fault: &Fault) -> bool {
        draw::kind_of(fault).is_some() || matches!(fault, Fault::Restart { .. } | Fault::Heal {})
    }

    fn environment((): &()) -> Vec<(String, String)> {
        workers::environment()
    }

    fn validate(scenario: &Scenario<Self>, validation: &mut Validation<'_>) {
        maelstrom::validate(scenario, validation);
    }

    fn parse_operation((): &(), _: &Cluster, text: &str) -> Result<Request, String> {
        Request::parse(text, Project::get())
    }

    fn operation_text((): &(), request: &Request) -> String {
        request.operation.to_string()
    }

    fn operation_source((): &(), request: &Request) -> Option<String> {
        let operation = &request.operation;
        let text = if let Operation::Call(call) = operation {
            call.source()
        } else if let Operation::Drawn(drawn) = operation {
            drawn.source()
        } else {
            operation.to_string()
        };
        Some(with_server(text, request.server))
    }

    fn answer_text((): &(), answer: &Answer) -> String {
        answer.to_string()
    }

    fn history_fields((): &(), request: &Request, answer: Option<&Answer>) -> Map<String, Value> {
        if let Operation::Call(call) = &request.operation {
            return call.fields(answer);
        }
        let (lists, outcome) = match answer {
            // Checkers of Jepsen's histories skip this process.
            _ if request.operation.is_chore() => (&[][..], vec![("process", json!("nemesis"))]),
            None => (&[][..], Vec::new()),
            Some(Answer::Ok(Output::Lists(lists))) => (&lists[..], Vec::new()),
            Some(Answer::Ok(output)) => (&[][..], output.fields()),
            Some(Answer::Failed(_)) => (&[][..], vec![("type", json!("fail"))]),
        };
        let outcome = outcome.into_iter().map(|(name, value)| (name.to_owned(), value));
        request.operation.fields(lists).into_iter().chain(outcome).collect()
    }

    fn message_text((): &(), message: &Message) -> String {
        maelstrom::text(&message.packet).unwrap_or_else(|| message.packet.to_string())
    }

    fn message_relevance(message: &Message) -> Relevance {
        if message.packet.data().is_empty() { Relevance::Transport } else { Relevance::Routine }
    }

    fn event_text((): &(), event: &Event) -> String {
        event.text()
    }

    fn event_relevance(event: &Event) -> Relevance {
        event.relevance()
    }

    fn log_line(event: &Event) -> Option<&str> {
        if let Event::Logged(line) = event { Some(line) } else { None }
    }

    fn crash_point(event: &Event) -> Option<&str> {
        if let Event::CrashPoint(words) = event { Some(words) } else { None }
    }

    fn is_minor(event: &Event) -> bool {
        matches!(
            event,
            Event::Mark { .. } | Event::CrashPoint(_) | Event::Renamed | Event::Commanded
        )
    }

    fn state_text(node: &Node) -> Option<String> {
        let supervisor = &node.computer.supervisor;
        let facts = supervisor.facts.iter().map(|(name, value)| format!(" {name}={value}"));
        node.client.is_none().then(|| supervisor.state().to_owned() + &facts.collect::<String>())
    }

    fn role_text(node: &Node) -> String {
        let moment = node.crash_point.as_ref().map(|words| format!(" {words}"));
        format!(" (power loss{})", moment.unwrap_or_default())
    }

    fn client_event(event: &Event) -> Option<ClientEvent<Request, Answer>> {
        if let Event::Invoked(_, request) = event {
            Some(ClientEvent::Invoked(request.clone()))
        } else if let Event::Returned(answer) = event {
            Some(ClientEvent::Returned(answer.clone()))
        } else {
            matches!(event, Event::GaveUp(_)).then_some(ClientEvent::Restarted)
        }
    }

    fn judge((): &(), history: &[Seen<Request, Answer>], steps: u64) -> HistoryVerdict {
        if Project::get().maelstrom().is_some() {
            return maelstrom::judge(history, steps);
        }
        // Durability depends on the faults too, so the monitor judges it.
        let mix = Project::get().mix().filter(|mix| mix.durability.is_none());
        mix.map_or(HistoryVerdict::Holds, |mix| history::judge(mix.model, history, steps))
    }

    /// All requests, unless the finding itself lists the relevant ones.
    fn operations_in(finding: &Finding, _: &str) -> BTreeSet<u64> {
        (finding.kind != FindingKind::NotLinearizable).then_some(0).into_iter().collect()
    }

    fn emitter_of(kind: u8) -> Party {
        if kind < 3 || kind == 10 { Party::Client } else { Party::Any }
    }

    fn event_subject(_: u8) -> Option<Subject> {
        None
    }

    fn required_marks((): &()) -> Vec<&'static str> {
        Project::get().oracle.sometimes.iter().map(|(name, _)| *name).collect()
    }

    fn fixed((): &()) -> Overrides {
        let project = Project::get();
        let has_requests = project.mix().is_some() || project.maelstrom().is_some();
        let clients = (!has_requests).then(|| project.clients());
        Overrides { replicas: Some(project.servers), clients, ..Overrides::default() }
    }

    fn suspicion(_: &Cluster) -> Span {
        Project::get().timeout
    }
}

impl Driven for Programs {
    type Monitor = Monitor;
    type Roles = Roles;

    fn roles(names: NodeNames) -> Roles {
        Roles(names)
    }

    fn assign(world: &mut Watched<Self>, node: NodeIndex, work: run::Work<'_, Request>) {
        let run::Work { next, until, listed: (first, requests) } = work;
        world.command(node, Order::Work(Work { next, until, listed: (first, requests.to_vec()) }));
    }

    fn is_busy(node: &Node) -> bool {
        node.is_busy()
    }

    fn unmet(
        expectation: &Expectation,
        world: &Watched<Self>,
        mut roles: Roles,
        context: &TriggerContext,
    ) -> Option<String> {
        let nodes = expectation.nodes.resolve(world, context, &mut roles);
        if nodes.is_empty() {
            return Some(format!("`{}` matches no machine", expectation.nodes));
        }
        nodes.iter().find_map(|node| {
            let found = observe(expectation, world, node);
            let name = &Project::get().machines[node.index()].name;
            (found != *expectation).then(|| format!("{name} has {found}"))
        })
    }
}

/// The actual values of all that `expectation` mentions.
fn observe(expectation: &Expectation, world: &Watched<Programs>, node: NodeIndex) -> Expectation {
    let (monitor, mut fields) = (&world.observer().0, Fields::default());
    fields.add("state", world.process(node).map_or("off", |it| it.computer.supervisor.state()));
    let fields = fields.iter().filter(|(name, _)| expectation.fields.contains_key(*name));
    let client = node.number().checked_sub(Project::get().servers);
    let client = client.map(|client| &monitor.clients[usize::from(client)]);
    let answer = client.and_then(|client| client.answer.as_ref()).map(Answer::to_string);
    Expectation {
        nodes: expectation.nodes.clone(),
        up: expectation.up.map(|_| world.process(node).is_some()),
        leader: expectation.leader.map(|_| monitor.notes.leader == Some(node)),
        fields: fields.map(|(name, value)| (name.to_owned(), value.clone())).collect(),
        answered: expectation.answered.and(client).map(|client| client.answered),
        answer: expectation.answer.as_ref().and(answer),
    }
}
