//! Implements the engine's traits for a cluster of programs.
//!
//! Through these, the generic sweeps, shrinker and reports draw and validate scenarios, and
//! describe packets, events and operations. The runs themselves are in `simulation`.
//!
//! The engine calls the shared context of all runs the *service*: here, the `Cluster`. Its
//! associated type `Cluster` is the `Section` of that name in a scenario file.

use std::collections::BTreeSet;
use std::sync::Arc;

use protosim_engine::engine::world::UPTIME;
use protosim_engine::engine::{Mutation, NodeIndex, NodeSet, Process as _, Seed, Span};
use protosim_engine::faults::{Fault, Trigger, TriggerContext};
use protosim_engine::fields::Fields;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::names::{NodeNames, Party, split_server, with_server};
use protosim_engine::run::{
    self, Cancellation, Costs, Driven, Finding, FindingKind, HostChanges, Outcome, RunningProgram,
    Watched,
};
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::sut::{
    ClientEvent, Describe, ExplanationStyle, NodeView, Operations, Relevance, ReplayOption,
    Reporting, ScenarioRules, Search, SectionSchemas, SeedPlan, Seen, ShrinkStrategy, Subject,
    SystemUnderTest, Tuning,
};
use protosim_harness::scenario::{Expectation, Workload};
use serde_json::{Map, Value};

use crate::circumstance::Circumstance;
use crate::cluster::Cluster;
use crate::config::{Config, FaultKind, HealthProperty, Remedies, Reordering};
use crate::history::{Answer, History, Operation};
use crate::machine::{EVENT_KINDS, Event, HttpRequest, Message, Node, NodeCommand, Work, output};
use crate::packet_text::{self, Payload};
use crate::pool::lock;
use crate::round_trips;
use crate::runner::Runner;
use crate::scenario::{Keeps, Programs, Scenario, Section};
use crate::simulation::{Monitor, Roles};

impl SystemUnderTest for Programs {
    const NAME: &'static str = "protosim";
    const COMMAND: &'static str = "protosim";
    const REGRESSIONS: &'static str = "regressions";
    const SECTION_SCHEMAS: SectionSchemas = SectionSchemas::of::<Self>();
    type Node = Node;
    type Service = Arc<Cluster>;
    type Cluster = Section;
    type Workload = Workload;
    type Budget = ();
    type Expectation = Expectation;

    fn suspicion(section: &Section) -> Span {
        section.fixed.timeout
    }
}

impl Search for Programs {
    type Runner = Runner;

    const TUNING: Tuning = Tuning {
        run_cost: 50,
        // These almost always hit a window that one seed in six hits.
        regression_seeds: 24,
        shrink: ShrinkStrategy::PreserveTiming,
    };

    const CERTAIN_MUTATIONS: &'static [Mutation] = &[Mutation::EarlierAnswer];

    fn draw(cluster: &Arc<Cluster>, seed: Seed, overrides: &Overrides) -> Scenario {
        cluster.draw(seed, overrides)
    }

    fn begin_sweep(cluster: &Arc<Cluster>, jobs: usize) {
        cluster.begin_sweep(jobs);
    }

    fn cancellation(cluster: &Arc<Cluster>) -> Cancellation {
        cluster.cancellation.clone()
    }

    fn check_overrides(cluster: &Arc<Cluster>, overrides: &Overrides) -> Result<(), String> {
        let Remedies { server_count: servers, client_count: clients, .. } = cluster.config.remedies;
        let most = cluster.config.names.clients;
        if overrides.replicas.is_some() {
            return Err(format!("--replicas does not apply: set {servers}"));
        }
        if overrides.clients > Some(most) {
            return Err(format!("--clients: the cluster has only {most}: set {clients}"));
        }
        if overrides.clients.is_some_and(|count| count < most) && cluster.workloads.len() > 1 {
            return Err(format!(
                "--clients could leave a workload without a client: set {clients}"
            ));
        }
        if let Some(requests) = overrides.requests {
            check_requests(cluster, requests).map_err(|reason| format!("--requests: {reason}"))?;
        }
        match overrides.profile {
            Profile::Swarm | Profile::Calm | Profile::HarshDisk => Ok(()),
            Profile::HarshDiskBeyond | Profile::Around | Profile::Degraded => {
                let remedy = "use `swarm`, `calm` or `harsh-disk`";
                Err(format!("this profile does not apply to programs: {remedy}"))
            }
        }
    }

    fn fixed(cluster: &Arc<Cluster>) -> Overrides {
        let NodeNames { servers, clients, .. } = cluster.config.names;
        // Only the clients that take requests can vary in number.
        let clients = if cluster.config.load.has_requests() { None } else { Some(clients) };
        Overrides { replicas: Some(servers), clients, ..Overrides::default() }
    }

    fn required_marks(cluster: &Arc<Cluster>) -> Vec<&'static str> {
        let of_workloads = cluster.workloads.iter().flat_map(|workload| workload.required_marks());
        cluster.marks.iter().map(|(name, _)| *name).chain(of_workloads).collect()
    }

    fn record(cluster: &Arc<Cluster>, section: &mut Section) {
        section.spin_loops = lock(&cluster.learned).hashed_spin_loops();
    }

    fn seed_plan(cluster: &Arc<Cluster>, overrides: &Overrides) -> Option<SeedPlan> {
        cluster.seed_plan(overrides)
    }

    fn is_experiment(scenario: &Scenario, property: &str) -> bool {
        // A leak has one fault already, and each further run would repeat it dozens of times.
        scenario.cluster.experiment.is_some()
            || HealthProperty::LEAKS.iter().any(|leak| leak.name() == property)
    }

    fn rules_out(cluster: &Arc<Cluster>, scenario: &Scenario, property: &str) -> bool {
        if let Some(audited) = cluster.config.health.iter().find(|other| other.name() == property) {
            let auditors = cluster.auditors(scenario);
            return !auditors.iter().any(|auditor| auditor.properties().contains(audited));
        }
        cluster.workloads.iter().any(|workload| workload.rules_out(scenario, property))
    }

    fn assume_worst(
        cluster: &Arc<Cluster>,
        property: &str,
        scenario: &Scenario,
        section: &mut Section,
    ) {
        section.linger |= cluster.workloads.iter().any(|own| own.late_property() == Some(property));
        let mut faults = scenario.steps.iter().filter_map(|step| step.action.fault());
        let loses_power =
            faults.any(|fault| matches!(fault, Fault::Crash { .. } | Fault::PowerLoss { .. }));
        if loses_power && matches!(section.keeps, Keeps::Drawn(_)) {
            section.keeps = Keeps::Names;
        }
    }

    fn instrument(cluster: &Arc<Cluster>, scenario: &Scenario, section: &mut Section) {
        section.traced = crate::simulation::interleaving::locations_to_trace(cluster, scenario);
    }

    fn mutations() -> Vec<Mutation> {
        vec![
            Mutation::FileSyncIgnored,
            Mutation::DirectorySyncIgnored,
            Mutation::DiskLost,
            Mutation::NoRecovery,
            Mutation::ExecutedTwice,
            Mutation::EarlierAnswer,
        ]
    }
}

impl ScenarioRules for Programs {
    fn complete(cluster: &Arc<Cluster>, section: &mut Section) {
        section.complete(&cluster.config);
        section.attach(&cluster.workloads);
    }

    fn validate(cluster: &Arc<Cluster>, scenario: &Scenario, validation: &mut Validation<'_>) {
        let whole = Path::default();
        let config = &cluster.config;
        if let Err(error) = cluster.config_with(&scenario.cluster.settings) {
            validation.refuse(&whole.field("cluster").field("settings"), error.to_string());
        }
        if scenario.clock.uptime != UPTIME {
            let message = "`uptime` has no effect on machines, whose clocks start with their boot";
            validation.refuse_field(&whole.field("clock").field("uptime"), message);
        }
        if !config.load.has_requests()
            && scenario.workload.is_some_and(|workload| workload.requests > 0)
        {
            let message = "`requests` has no effect: no workload of this test takes requests";
            validation.refuse(&whole.field("workload"), message);
        }
        let section = whole.field("cluster");
        if scenario.cluster.linger
            && cluster.workloads.iter().all(|own| own.late_property().is_none())
        {
            validation
                .refuse(&section.field("linger"), "`linger` has no effect: the test has no jobs");
        }
        if scenario.cluster.maintenance && !config.load.has_admin {
            let message = "`maintenance` has no effect: the workload has no `admin` commands";
            validation.refuse(&section.field("maintenance"), message);
        }

        let Section { test, inventory, boot, .. } = &scenario.cluster;
        if (test.is_some() || inventory.is_some()) && !config.load.lists_tests {
            let message = "`test` and `inventory` need a runner that `protosim test` knows";
            validation.refuse(&section, message);
        } else if test.is_some() && (inventory.is_some() || *boot) {
            validation.refuse(&section.field("test"), "`test` excludes `inventory` and `boot`");
        }

        if let Some(message) = invalid_order(config, &scenario.cluster) {
            validation.refuse(&section.field("order"), message);
        }
        for (index, circumstance) in scenario.cluster.circumstances.iter().enumerate() {
            if let Some(message) = invalid_circumstance(config, &scenario.cluster, circumstance) {
                validation.refuse(&section.field("circumstances").item(index), message);
            }
        }

        if let Err(message) = check_experiment(cluster, scenario) {
            validation.refuse(&section.field("experiment"), message);
        }

        for (index, step) in scenario.steps.iter().enumerate() {
            let fault = step.action.fault();
            let errors = [
                crate::scenario::invalid_code_location(step),
                fault.and_then(|fault| crate::dns::invalid_fault(config, fault)),
                fault.and_then(|fault| crate::http_faults::invalid_fault(config, fault)),
                fault.and_then(|fault| crate::job_faults::invalid_fault(config, fault)),
                fault.and_then(crate::time_skip::invalid_fault),
                round_trips::invalid_trigger(config, step),
                fault.and_then(|fault| protected_target(cluster, fault, step.on.as_ref())),
            ];
            for message in errors.into_iter().flatten() {
                validation.refuse(&whole.field("steps").item(index), message);
            }
        }
    }

    fn has_fault(fault: &Fault) -> bool {
        FaultKind::of(fault).is_some()
            || matches!(fault, Fault::Restart { .. } | Fault::Heal {} | Fault::Wait {})
    }

    fn allows(cluster: &Arc<Cluster>, fault: &Fault) -> bool {
        let Some(kind) = FaultKind::of(fault) else { return false };
        let config = &cluster.config;
        let may_explore = |node| match cluster.workloads.first() {
            Some(workload) => workload.may_explore(config, kind, node),
            None => config.allows_on(kind, node),
        };
        match fault.selectors().into_iter().find_map(|word| config.names.node(word)) {
            Some(node) => may_explore(node),
            None => NodeIndex::first(config.names.servers).any(may_explore),
        }
    }

    fn exclusion(cluster: &Arc<Cluster>, scenario: &Scenario) -> Option<String> {
        let mut named = cluster.config.flags.faults.clone();
        if named.is_empty() {
            return None;
        }
        // A scenario spells out delays as stalls and late packets.
        if named.contains(&FaultKind::Delay) {
            named.extend([FaultKind::Stall, FaultKind::Packets]);
        }
        let kind = crate::scenario::fault_kinds(scenario).find(|kind| !named.contains(kind))?;
        Some(format!("it injects `{kind}`, which --only-faults rules out"))
    }

    fn emitter_of(kind: u8) -> Party {
        match EVENT_KINDS[usize::from(kind)] {
            "Invoked" | "Returned" | "GaveUp" | "Commanded" => Party::Client,
            _ => Party::Any,
        }
    }

    fn event_subject(_: u8) -> Option<Subject> {
        None
    }
}

fn check_requests(cluster: &Cluster, requests: u32) -> Result<(), String> {
    if let Some(result) = cluster.workloads.iter().find_map(|each| each.check_requests(requests)) {
        return result;
    }
    if requests > 0 && !cluster.config.load.has_requests() {
        return Err("no workload of this test takes requests".to_owned());
    }
    Ok(())
}

fn invalid_order(config: &Config, section: &Section) -> Option<&'static str> {
    let order = section.order.as_ref()?;
    let reordering = config.load.reordering;
    if section.test.is_some() || section.inventory.is_some() {
        return Some("`order` excludes `test` and `inventory`");
    }
    if reordering == Reordering::Fixed {
        return Some("this runner cannot change the order of its tests");
    }
    if !reordering.is_seeded() && (order.shuffle.is_some() || order.tests.is_empty()) {
        return Some("this runner needs a list in `tests`, and no `shuffle`");
    }
    if order.twice && order.skip_exit {
        return Some("`skip_exit` would end the run before its last test has run `twice`");
    }
    if order.twice && !reordering.can_repeat() {
        return Some("this runner cannot run a test `twice`");
    }
    None
}

fn invalid_circumstance(
    config: &Config,
    section: &Section,
    circumstance: &Circumstance,
) -> Option<&'static str> {
    if config.command.is_none() {
        return Some("`circumstances` apply only to `protosim test`");
    }
    if circumstance.is_read_at_start() && config.load.boots_runner && !section.boot {
        return Some("the test runner has started by then: set `boot` instead of `test`");
    }
    circumstance.problem()
}

fn check_experiment(cluster: &Cluster, scenario: &Scenario) -> Result<(), String> {
    let Some(experiment) = &scenario.cluster.experiment else { return Ok(()) };
    let Some(experiments) = cluster.experiments() else {
        return Err(
            "this test has no experiments: use the configuration that found this one".into()
        );
    };
    if scenario.cluster.boot || crate::scenario::fault_kinds(scenario).next().is_some() {
        return Err("an experiment cannot have further faults: remove them".into());
    }
    experiments.validate(experiment)
}

/// Why `fault` must not hit one of its targets. Without this rule, the shrinker could move the
/// fault of another machine there.
fn protected_target(cluster: &Arc<Cluster>, fault: &Fault, on: Option<&Trigger>) -> Option<String> {
    let config = &cluster.config;
    let machine = |node: NodeIndex| config.machines.get(node.index());
    let named = fault.selectors().into_iter().filter_map(|word| config.names.node(word));
    if let Some(reliable) = named.filter_map(machine).find(|machine| machine.is_reliable) {
        return Some(format!("`{}` belongs to the simulator, and never fails", reliable.name));
    }

    if let Fault::Terminate { node, recreate: true } = fault {
        let mut targets = config.names.possible(node)?.iter().filter_map(machine);
        let name = &targets.find(|machine| !machine.is_deployed())?.name;
        return Some(format!(
            "`{name}` cannot be recreated: that needs a Compose service without `trusted`, \
             `setup` and `overlap`"
        ));
    }

    let kind = FaultKind::of(fault)?;
    let possible = fault.selectors().into_iter().filter_map(|word| {
        on.and_then(|on| round_trips::party(config, on, word))
            .or_else(|| config.names.possible(word))
    });
    let is_proven = |node: &NodeIndex| {
        kind == FaultKind::Terminate
            && config.restart_candidates().contains(*node)
            && cluster.shared_calm_run().restartable.contains(*node)
    };
    let targets = possible.flat_map(NodeSet::iter).filter(|node| !is_proven(node));
    let name = &targets.filter_map(machine).find(|machine| machine.spared.contains(&kind))?.name;
    Some(format!("`{name}` is trusted: allow this fault in `faults.machines`, or use `outage`"))
}

impl Operations for Programs {
    type Operation = Operation;
    type Answer = Answer;

    fn parse_operation(
        cluster: &Arc<Cluster>,
        _: &Section,
        text: &str,
    ) -> Result<Operation, String> {
        let (words, server) =
            split_server(text).map_or((text, None), |(words, to)| (words, Some(to)));
        let servers = cluster.config.servers().iter().filter(|server| !server.is_reliable);
        let names: Vec<&str> = servers.map(|server| &*server.name).collect();
        if server.is_some_and(|server| usize::from(server) >= names.len()) {
            return Err(format!("the servers are {}", names.join(", ")));
        }
        let workload = cluster.workloads.first().ok_or("this test has no workload")?;
        Ok(Operation { server, ..workload.parse(words)? })
    }

    fn operation_text(cluster: &Arc<Cluster>, operation: &Operation) -> String {
        redacted(cluster, operation.text.clone())
    }

    fn operation_source(_: &Arc<Cluster>, operation: &Operation) -> Option<String> {
        let text = operation.source.as_ref().unwrap_or(&operation.text);
        Some(with_server(text.clone(), operation.server))
    }

    fn answer_text(cluster: &Arc<Cluster>, answer: &Answer) -> String {
        redacted(cluster, answer.to_string())
    }

    fn history_fields(
        cluster: &Arc<Cluster>,
        operation: &Operation,
        answer: Option<&Answer>,
    ) -> Map<String, Value> {
        let mut fields = operation.line(answer);
        // A checker must recognize these words, which come from the workload and not from a program.
        let is_data = |name: &str| !matches!(name, "f" | "process" | "type");
        for (_, value) in fields.iter_mut().filter(|(name, _)| is_data(name)) {
            cluster.config.secrets.redact_json(value);
        }
        fields
    }

    fn unconditional(operation: &str) -> Option<String> {
        let (key, rest) = operation.strip_prefix("cas ")?.split_once(' ')?;
        let (_, new_value) = rest.split_once(" to ")?;
        Some(format!("write {key} {new_value}"))
    }

    fn client_event(event: &Event) -> Option<ClientEvent<Operation, Answer>> {
        event.of_client()
    }

    fn judge(
        cluster: &Arc<Cluster>,
        seen: &[Seen<Operation, Answer>],
        steps: u64,
    ) -> HistoryVerdict {
        let mut verdicts =
            cluster.judge(&History::new(seen, None, cluster.config.names), true, steps);
        // A violation takes precedence over all other verdicts.
        verdicts.sort_by_key(|verdict| !matches!(verdict, HistoryVerdict::NotLinearizable(..)));
        verdicts.into_iter().next().unwrap_or(HistoryVerdict::Holds)
    }
}

fn redacted(cluster: &Cluster, mut text: String) -> String {
    cluster.config.redact(&mut text);
    text
}

/// The description of a message between agents.
fn agent_text(cluster: &Cluster, message: &Message) -> Option<String> {
    cluster.describe(&message.packet).map(|text| redacted(cluster, text))
}

fn payload(cluster: &Cluster, message: &Message) -> Payload {
    let decoded = message.annotation.decoded.as_ref();
    let decoded = decoded
        .map(|decoded| Vec::from_iter(decoded.events.iter().map(ToString::to_string)).join("; "));
    Payload::new(message.packet.data(), decoded, &cluster.config.secrets)
}

impl Describe for Programs {
    fn message_text(cluster: &Arc<Cluster>, message: &Message) -> String {
        agent_text(cluster, message)
            .unwrap_or_else(|| packet_text::summary(&message.packet, &payload(cluster, message)))
    }

    fn message_evidence(cluster: &Arc<Cluster>, message: &Message, _: u8) -> String {
        agent_text(cluster, message)
            .unwrap_or_else(|| packet_text::evidence(&message.packet, &payload(cluster, message)))
    }

    fn message_statement(cluster: &Arc<Cluster>, message: &Message) -> Option<String> {
        // A message between agents is not a statement of a program.
        if cluster.describe(&message.packet).is_some() {
            return None;
        }
        packet_text::statement(&payload(cluster, message))
    }

    fn message_relevance(message: &Message) -> Relevance {
        if message.packet.data().is_empty() { Relevance::Transport } else { Relevance::Routine }
    }

    fn event_text(cluster: &Arc<Cluster>, event: &Event) -> String {
        let line = Self::log_line(event).map(output::readable);
        line.map_or_else(|| redacted(cluster, event.text()), |line| format!("logs {line}"))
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
            Event::Mark { .. }
                | Event::CrashPoint(_)
                | Event::Renamed
                | Event::Commanded
                | Event::WorkArrived(_)
                | Event::HttpRequest(HttpRequest { is_encrypted: false, .. })
                | Event::Reported { .. }
        )
    }
}

impl Reporting for Programs {
    const EXPLANATION_STYLE: ExplanationStyle = ExplanationStyle {
        deadline: "runs",
        command: "runs",
        no_effect: None,
        // The kind of a packet is only `Data` or the like.
        opaque_kinds: Node::MESSAGE_KINDS,
        interrupted_steps: 3,
    };

    const REPLAY_OPTIONS: &'static [ReplayOption] = &[
        ReplayOption {
            label: "logs",
            arguments: "--logs -",
            purpose: "read the output of the programs",
        },
        ReplayOption {
            label: "stop",
            arguments: "--at violation",
            purpose: "stop time, and then `--exec MACHINE` for a shell or `--gdb MACHINE`",
        },
    ];

    fn overview(cluster: &Arc<Cluster>, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let names: Vec<&str> =
            cluster.config.servers().iter().map(|server| &*server.name).collect();
        let mut rows = Vec::new();
        if !names.is_empty() {
            rows.push(("machines", names.join(", ")));
        }
        if let Some(details) = &outcome.programs
            && details.effects.experiments.runs > 0
        {
            rows.extend(details.effects.experiments.lines().map(|line| ("tested", line)));
            return rows;
        }
        for workload in &cluster.workloads {
            rows.extend(workload.summary(outcome));
        }
        if cluster.workloads.is_empty() {
            rows.push(("workload", "none: only the programs themselves were checked".to_owned()));
        }
        rows
    }

    fn environment(cluster: &Arc<Cluster>) -> Vec<(String, String)> {
        let mut learned = lock(&cluster.learned).environment.clone();
        for (mut path, mut description) in cluster.host_view.manifest() {
            if cluster.config.secrets.has_file(path.as_ref()) {
                // The hash of the contents follows the tab.
                description.truncate(description.find('\t').unwrap_or(description.len()));
            }
            cluster.config.redact(&mut path);
            learned.insert(path, description);
        }
        cluster.config.sources.iter().cloned().chain(learned).collect()
    }

    fn check_host(cluster: &Arc<Cluster>) {
        cluster.host_view.check();
    }

    fn host_changes(cluster: &Arc<Cluster>) -> HostChanges {
        cluster.host_changes()
    }

    fn costs(cluster: &Arc<Cluster>) -> Costs {
        lock(&cluster.costs).clone()
    }

    fn add_costs(cluster: &Arc<Cluster>, costs: &Costs) {
        lock(&cluster.costs).merge(costs);
    }

    /// All requests, unless the finding itself lists the relevant ones.
    fn operations_in(finding: &Finding, _: &str) -> BTreeSet<u64> {
        // The events of all requests have the operation number 0.
        if finding.kind == FindingKind::NotLinearizable {
            BTreeSet::new()
        } else {
            BTreeSet::from([0])
        }
    }
}

impl NodeView for Node {
    fn state_text(&self) -> Option<String> {
        let supervisor = self.supervisor();
        if supervisor.config.is_client() {
            return None;
        }
        let facts = supervisor.facts.iter().map(|(name, value)| format!(" {name}={value}"));
        let facts: String = facts.collect();
        Some(supervisor.state().to_owned() + &supervisor.config.secrets.redacted(&facts))
    }

    fn crash_states(&self) -> usize {
        if self.crash_point.is_none() && !self.has_replied {
            return 0;
        }
        self.machine.kernel.crash_states(&|_| true).len()
    }

    fn programs(&self) -> Vec<RunningProgram<'_>> {
        self.supervisor().programs().collect()
    }

    fn role_text(&self) -> String {
        let moment = self.crash_point.as_ref().map(|words| format!(" {words}"));
        format!(" (power loss{})", moment.unwrap_or_default())
    }
}

impl Driven for Programs {
    type Monitor = Monitor;
    type Roles = Roles;

    fn roles(names: NodeNames) -> Roles {
        Roles { names }
    }

    fn assign(world: &mut Watched<Self>, node: NodeIndex, work: run::Work<'_, Operation>) {
        let run::Work { next, until, first_listed, listed } = work;
        world.command(
            node,
            NodeCommand::Work(Work { next, until, first_listed, listed: listed.to_vec() }),
        );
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
            return Some(format!("`{}` matches no machine", roles.names.spell(&expectation.nodes)));
        }
        nodes.iter().find_map(|node| {
            let found = observe(expectation, world, node);
            let shown = Expectation { nodes: roles.names.spell(&found.nodes), ..found.clone() };
            (found != *expectation).then(|| format!("{} has {shown}", roles.names.label(node)))
        })
    }
}

/// The actual values of all that `expectation` mentions.
fn observe(expectation: &Expectation, world: &Watched<Programs>, node: NodeIndex) -> Expectation {
    let monitor = world.monitor();
    let mut fields = Fields::default();
    fields.add("state", world.process(node).map_or("off", |node| node.supervisor().state()));
    let fields = fields.iter().filter(|(name, _)| expectation.fields.contains_key(*name));

    let client = node.number().checked_sub(monitor.cluster.config.names.servers);
    let client = client.map(|client| &monitor.record.clients[usize::from(client)]);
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
