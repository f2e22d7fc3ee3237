//! Runs the scenarios of a protocol.
//!
//! First, clients send requests while faults happen. Then the faults stop: a random majority of the
//! servers is healed, or all of them if the test demands it. The others stay cut off, in one
//! direction or in both. Within a bounded time, the healed servers must answer every request.
//! Finally, the history is judged.

use std::fmt::Write as _;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time, World};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::panics::{self, RunGuard};
use protosim_engine::run::watchdog::Watchdog;
use protosim_engine::run::{
    self, Controls, CoreDraw, Driver, Ended, FindingKind, Healing, Notice, Outcome, RunObserver,
    Verdict, Watch, Watched,
};
use protosim_engine::scenario::Scenario as AnyScenario;
use protosim_engine::sut;

use crate::client::Client;
use crate::monitor::Monitor;
use crate::node::{Config, Node};
use crate::spec::Liveness;
use crate::{Fields, Protocol, Simple, Spec};

type Scenario<P> = AnyScenario<Simple<P>>;

/// A run with more events has no verdict.
const EVENTS_MAX: u64 = 20_000_000;

/// How many steps the history checker may take for each independent part.
const CHECK_STEPS: u64 = 5_000_000;

/// Requests of each client after the faults have stopped.
const LATE_REQUESTS: u32 = 2;

/// How long a run without clients goes on after the last property was judged, in multiples of
/// [`Protocol::TIMEOUT`]. Invariants can check that the cluster stays stable.
const REST_TIMEOUTS: u64 = 20;

/// Ends the report of a liveness failure in which a server is deaf or mute.
const ONE_WAY_HINT: &str = "\n\nA server outside the healed majority can only send, or only \
    receive. If your protocol does not\npromise progress in that case, add \
    `.isolate_unhealed_servers()` to the test.";

/// Runs the scenarios of a protocol.
#[derive(Debug)]
pub struct Runner<P: Protocol> {
    spec: Spec<P>,
    controls: Controls,
}

impl<P: Protocol> sut::Runner<Simple<P>> for Runner<P> {
    fn new(spec: &Spec<P>) -> Self {
        Self { spec: spec.clone(), controls: Controls::default() }
    }

    fn controls(&mut self) -> &mut Controls {
        &mut self.controls
    }

    fn run_with(
        &mut self,
        scenario: &Scenario<P>,
        mut watch: Watch<Simple<P>>,
    ) -> (Outcome, Watch<Simple<P>>) {
        let guard = RunGuard::enter();
        watch.run_begins(&self.spec);
        let mut world = self.world(scenario, watch);
        let _watchdog = Watchdog::new(scenario, &world);
        // Crashes leave a majority up, except in clusters that could not have a crash otherwise.
        let down_max = u32::from((scenario.cluster.replicas - 1) / 2).max(1);
        let mut driver =
            Driver::new(scenario, &self.spec, &mut world, down_max, self.controls.until);

        let check_steps = self.controls.check_steps.unwrap_or(CHECK_STEPS).min(CHECK_STEPS);
        let verdict = panics::catch(|| {
            let ended = run_phases(&mut driver, self.spec.rules().liveness);
            verdict(&mut driver, ended, check_steps)
        });
        let verdict = verdict.unwrap_or_else(|panic| panic.verdict(driver.world.now()));

        let mut further = driver.world.monitor().findings.clone();
        let (outcome, watch) = driver.finish(verdict, &mut self.controls);
        drop(guard);
        further.retain(|other| outcome.finding().is_some_and(|first| first != other));
        (Outcome { further, ..outcome }, watch)
    }
}

impl<P: Protocol> Runner<P> {
    fn world(&self, scenario: &Scenario<P>, watch: Watch<Simple<P>>) -> Watched<Simple<P>> {
        let servers = scenario.cluster.replicas;
        let clients = scenario.cluster.clients;
        let think_max = scenario.workload.map_or(Span::ZERO, |workload| workload.think_max);
        let spec = self.spec.clone();
        let seed = scenario.seed;
        let mutation = self.controls.mutation;
        let config = Config { servers, seed, think_max, mutation, spec };
        let events_max = self.controls.events_max.unwrap_or(EVENTS_MAX);
        let mut setup = run::setup(scenario, &self.controls, events_max);
        if mutation.is_some_and(Node::<P>::applies) {
            // The engine must not apply it as well.
            setup.mutation = None;
        }

        let monitor = Monitor::new(&self.spec, servers, clients);
        let mut world =
            World::new(Arc::new(config), setup, scenario.seed, RunObserver { monitor, watch });
        run::prepare(scenario, &mut world, &self.controls);
        world
    }
}

type SimpleDriver<'a, P> = Driver<'a, Simple<P>>;

fn run_phases<P: Protocol>(
    driver: &mut SimpleDriver<'_, P>,
    liveness: Liveness,
) -> Result<(), Ended> {
    driver.boot()?;
    while driver.has_faults_left() {
        driver.run_faults()?;
    }
    driver.refuse_unfired()?;

    let healing = draw_healing(driver, liveness);
    check_liveness(driver, &healing)
}

/// Chooses the servers that are healed, and the outages of the others.
fn draw_healing<P: Protocol>(driver: &SimpleDriver<'_, P>, liveness: Liveness) -> Healing {
    let servers = driver.scenario.cluster.replicas;
    let majority = CoreDraw::new(driver.seed(), servers, usize::from(servers) / 2 + 1).core();
    match liveness {
        Liveness::DespiteOneWayCuts => {
            Healing::new(servers, majority).with_one_way_cuts(driver.seed())
        }
        Liveness::DespiteIsolation => Healing::new(servers, majority),
        Liveness::WithAllServers => Healing::new(servers, NodeSet::first(servers)),
    }
}

/// Stops the faults. The healed servers must answer all requests, and then converge.
fn check_liveness<P: Protocol>(
    driver: &mut SimpleDriver<'_, P>,
    healing: &Healing,
) -> Result<(), Ended> {
    driver.heal(healing);
    let title = healing.describe("the faults stop", driver.scenario.names());
    driver.notify(Notice::PhaseBegins(&title));
    let healed = driver.world.now();
    driver.world.monitor_mut().healed = Some(healed);
    check_progress(driver, healing)?;
    check_convergence(driver, healing, healed)
}

/// Judges each property that must hold by now.
fn check_convergence<P: Protocol>(
    driver: &mut SimpleDriver<'_, P>,
    healing: &Healing,
    healed: Time,
) -> Result<(), Ended> {
    let spec = driver.world.blueprint().spec.clone();
    let mut properties: Vec<_> = spec.rules().eventually.iter().collect();
    properties.sort_by_key(|property| property.within);
    for property in properties {
        driver.run_until(healed.plus(property.within))?;
        let servers = driver.world.monitor().servers(driver.world.now(), driver.world.view());
        if let Err(error) = (property.check)(&servers) {
            let mut message = format!("{} after the faults stopped: {error}", property.within);
            if healing.has_one_way_cuts() {
                message.push_str(ONE_WAY_HINT);
            }
            return driver.fail(FindingKind::NoProgress, property.name, String::new(), message);
        }
    }
    if driver.scenario.cluster.clients == 0 {
        driver.run_until(driver.world.now().plus(P::TIMEOUT.times(REST_TIMEOUTS)))?;
    }
    Ok(())
}

/// All requests must be answered, among them some new ones.
fn check_progress<P: Protocol>(
    driver: &mut SimpleDriver<'_, P>,
    healing: &Healing,
) -> Result<(), Ended> {
    let has_workload = driver.scenario.workload.is_some();
    // Each client must hear that the faults have stopped, even if its work stays the same.
    driver.forget_sent_work();
    driver.assign_late(if has_workload { LATE_REQUESTS } else { 0 });
    let end = driver.world.now().plus(driver.world.blueprint().spec.rules().progress);
    loop {
        while !driver.clients_are_done() {
            driver.assign();
            driver.run_on()?;
            if driver.world.now() >= end {
                let kind = FindingKind::NoProgress;
                let place = describe_leaders(driver, healing).to_owned();
                let message = describe_stall(driver, healing);
                return driver.fail(kind, "requests-answered", place, message);
            }
        }
        if !has_workload || driver.world.monitor().gave_up().next().is_none() {
            return Ok(());
        }
        // An answer proves progress. A request that a client gave up does not.
        driver.assign_late(1);
    }
}

/// How many of the healed servers lead.
fn describe_leaders<P: Protocol>(driver: &SimpleDriver<'_, P>, healing: &Healing) -> &'static str {
    let leads = |node: &NodeIndex| {
        let server = driver.world.process(*node).and_then(Node::server);
        healing.outage(*node).is_none() && server.is_some_and(super::leads)
    };
    match NodeIndex::first(driver.scenario.cluster.replicas).filter(leads).count() {
        0 => "no server leads",
        1 => "one server leads",
        _ => "several servers lead",
    }
}

/// Describes a cluster that does not answer: the open requests, and the state of each server.
fn describe_stall<P: Protocol>(driver: &SimpleDriver<'_, P>, healing: &Healing) -> String {
    let span = driver.world.blueprint().spec.rules().progress;
    let mut text = format!("Requests are not answered {span} after the faults stopped.\n");
    for (_, node) in driver.clients() {
        let client = driver.world.process(node).and_then(Node::client);
        if let Some(operation) = client.and_then(Client::open) {
            // Writing to a string never fails.
            write!(text, "\n{} waits for {operation:?}", driver.roles.names.name(node)).ok();
        }
    }
    for client in driver.world.monitor().gave_up() {
        write!(text, "\nc{client} gave up its last request").ok();
    }
    for node in NodeIndex::first(driver.scenario.cluster.replicas) {
        let name = driver.roles.names.name(node);
        let cut = match healing.outage(node) {
            Some(outage) => format!(" ({})", outage.description()),
            None => String::new(),
        };
        let mut fields = Fields::default();
        match driver.world.process(node).and_then(Node::server) {
            None => write!(text, "\n{name}{cut} is down"),
            Some(server) => {
                server.inspect(&mut fields);
                let role = if super::leads(server) { "leads" } else { "follows" };
                write!(text, "\n{name}{cut} {role}: {fields}")
            }
        }
        .ok();
    }
    if healing.has_one_way_cuts() {
        text.push_str(ONE_WAY_HINT);
    }
    text
}

/// A panic takes precedence, then a finding, then the history, and then the expected end state.
fn verdict<P: Protocol>(
    driver: &mut SimpleDriver<'_, P>,
    ended: Result<(), Ended>,
    check_steps: u64,
) -> Verdict {
    let fail = |finding| Verdict::Fail(Box::new(finding));
    let panicked = driver.panic_finding();
    if let Some(finding) = panicked.or_else(|| driver.world.monitor().findings.first().cloned()) {
        return fail(finding);
    }
    match (driver.world.monitor_mut().judge(check_steps), ended) {
        (HistoryVerdict::NotLinearizable(_, finding), _) => Verdict::Fail(finding),
        (HistoryVerdict::Unknown(budget), _) | (_, Err(Ended::Budget(budget))) => {
            Verdict::Unknown(budget)
        }
        (
            HistoryVerdict::Linearizable(_) | HistoryVerdict::Holds,
            Ok(()) | Err(Ended::Violation),
        ) => driver.unmet_end_state().map_or(Verdict::Pass, fail),
    }
}
