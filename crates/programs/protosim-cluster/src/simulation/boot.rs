//! Boots the cluster without faults. Runs start from the result, or from its forks.
//!
//! A boot has a world of its own. It starts the machines in the order of their dependencies, waits
//! until they are ready, warms them up, and lets the workloads prepare.

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Seed, Setup, Span, Stop, Time, World};
use protosim_engine::format;
use protosim_engine::run::{
    Description, Finding, FindingKind, HostChanges, Part, RunObserver, Verdict, Watch, Watched,
};
use protosim_linux::{Host, SpinLoop};
use protosim_traffic::Traffic;

use super::monitor::{Monitor, Notes, Record};
use super::seek::{self, Checkpoints};
use crate::accounts::Accounts;
use crate::cluster::Cluster;
use crate::config::{Config, MachineConfig};
use crate::hidden_files;
use crate::machine::{Blueprint, ClientSettings, Goal, Machine, Node, NodeCommand, RunContext};
use crate::property_names::BECOMES_READY;
use crate::round_trips::RoundTripTracker;
use crate::scenario::{self, Programs, Section};
use crate::tap::Tap;

/// All boots use this seed, so that runs can share one.
const SEED: Seed = Seed::new(0);

/// How often the boot looks for machines that may start.
const POLL_INTERVAL: Span = Span::from_ms(10);

/// How often a boot reports its progress, in real time.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The boot fails once a service has failed this many times in the same way.
const EXITS_MAX: u32 = 5;

/// A cluster after its boot.
#[derive(Debug, Default)]
pub(crate) struct Booted {
    pub(super) nodes: Vec<Node>,
    /// The length of the boot.
    pub(super) age: Span,
    /// How many events the boot took.
    pub(crate) events: u64,
    pub(super) notes: Notes,
    /// The connections of the boot.
    pub(super) traffic: Rc<Traffic>,
    /// The verdict of each run, if the boot has failed. There are no nodes then.
    pub(super) failure: Option<Verdict>,
}

impl Booted {
    pub(crate) fn failed(verdict: Verdict) -> Self {
        Self { failure: Some(verdict), ..Self::default() }
    }

    /// Ends a world, so that runs can begin where it is now.
    pub(super) fn of(mut world: Watched<Programs>) -> Self {
        let age = world.monitor().run_context.age.plus(world.now().since(Time::ZERO));
        let events = world.counters().events;
        let mut in_flight: Vec<_> = world.network().in_flight().cloned().collect();
        in_flight.sort_by_key(|packet| (packet.sent, packet.name));
        let monitor = world.monitor_mut();
        let mut notes = std::mem::take(&mut monitor.notes);
        notes.end_boot();
        let traffic = Rc::new(monitor.run_context.traffic.take());
        let mut nodes: Vec<_> = world.into_processes().collect();

        // A run has a new context and a new network, so the nodes take over what is pending there.
        for (index, node) in (0..).map(NodeIndex::new).zip(&mut nodes) {
            node.share_volumes(index);
        }
        for packet in in_flight {
            if let Some(sender) = nodes.get_mut(packet.name.from.index()) {
                sender.in_flight.push((packet.name.to, packet.message));
            }
        }
        Self { nodes, age, events, notes, traffic, failure: None }
    }

    /// The accounts of the worker that has booted it. Without nodes, no run has anything to add.
    pub(super) fn accounts(&self, host: &Rc<Host>) -> Accounts {
        let node = self.nodes.first();
        node.map_or_else(|| Accounts::new(host), |node| node.run_context.accounts.clone())
    }

    pub(crate) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// The round trips of the boot, if the cluster is an application.
    pub(super) fn round_trips(&self) -> Option<RoundTripTracker> {
        self.nodes.first()?.run_context.round_trips.borrow().clone()
    }

    /// A copy of the first `count` machines.
    pub(crate) fn fork(&mut self, count: u8) -> Self {
        let fork = |node: &mut Node| node.fork(&Rc::clone(&node.run_context));
        let nodes = self.nodes.iter_mut().take(count.into()).map(fork).collect();
        Self {
            nodes,
            age: self.age,
            events: self.events,
            notes: self.notes.clone(),
            traffic: Rc::clone(&self.traffic),
            failure: self.failure.clone(),
        }
    }
}

/// The `stored` spin loops whose files are unchanged. A breakpoint at the same offset of another file
/// would damage it.
pub(crate) fn learn_spin_loops(host: &Host, stored: &[scenario::SpinLoop]) -> Vec<SpinLoop> {
    let mut loops = Vec::new();
    for known in stored {
        if known.hash == format!("{:016x}", host.hash(&known.path)) {
            loops.push(SpinLoop { path: known.path.clone(), offset: known.offset });
        } else {
            tracing::debug!(path = %known.path, "ignoring the spin loop of a changed program");
        }
    }
    loops
}

/// Boots the cluster until all machines are ready, or until only their setup is done if the run
/// begins before their first start. `checkpoints` shorten the way to a single test.
pub(crate) fn boot(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    accounts: &Accounts,
    section: &Section,
    checkpoints: Option<&mut Checkpoints>,
    tap: &mut Option<Box<dyn Tap>>,
) -> Booted {
    let config = &cluster.config;
    let spin_loops = host.spin_loops();
    if config.host.boot_cache.is_none() {
        tracing::debug!("the boot cache is off for this command");
        return simulate(cluster, host, accounts, section, checkpoints, tap);
    }
    // A trace reads more memory than the cache has.
    if tap.as_ref().is_some_and(|tap| tap.records_syscalls()) {
        tracing::debug!("system calls are traced, so the boot cache is not used");
        return simulate(cluster, host, accounts, section, None, tap);
    }

    let settings = cluster.complete(&section.settings);
    let programs = Vec::from_iter(
        config.machines.iter().map(|machine| (&machine.name, &machine.setup, &machine.run)),
    );
    let name = (
        &config.host.shared,
        &config.flags.parameters,
        settings,
        programs,
        section.boot,
        section.date,
    );
    host.cached(&format!("{name:?} {}", config.flags.is_cross_check), || {
        let mut booted = simulate(cluster, host, accounts, section, None, tap);
        // After a new spin loop the boot starts again, and its processes are not needed.
        if host.spin_loops() == spin_loops {
            booted = booted.fork(u8::MAX);
        }
        if host.is_stale() {
            report_stale_boot(host, tap);
        }
        booted
    })
}

/// Says why the cached boot is of no use, and prepares the tap for the real one.
fn report_stale_boot(host: &Host, tap: &mut Option<Box<dyn Tap>>) {
    let cause = HostChanges::sentence(&host.changed_since_cached());
    // Without a path to name, only a user who sees the boot twice needs an explanation.
    if cause.is_some() || tap.is_some() {
        let other =
            "the settings, the simulator or a file's metadata changed, or the host rebooted";
        let note = "note: the boot differs from the cached one; booting from scratch";
        writeln!(io::stderr(), "{note}: {}", cause.as_deref().unwrap_or(other)).ok();
    }
    if let Some(tap) = tap {
        tap.restart();
    }
}

fn simulate(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    accounts: &Accounts,
    section: &Section,
    mut checkpoints: Option<&mut Checkpoints>,
    tap: &mut Option<Box<dyn Tap>>,
) -> Booted {
    let mut result = Ok(());
    let restored = checkpoints.as_mut().and_then(|checkpoints| checkpoints.restore(section));
    let (mut world, position) = match restored {
        Some(restored) => restored,
        None => match from_scratch(cluster, host, accounts, section, tap) {
            Ok((world, booted)) => {
                result = booted;
                (world, 0)
            }
            Err(error) => return Booted::failed(Verdict::Unknown(error.to_string())),
        },
    };
    if result.is_ok() && cluster.config.load.lists_tests && !section.boot {
        result = seek::seek(&mut world, position, section, checkpoints);
    }

    *tap = world.monitor_mut().record.observers.tap.take();
    let is_reproducible = world.monitor().run_context.is_reproducible();
    let booted = Booted::of(world);
    if let Err(mut verdict) = result {
        let hidden = hidden_files::of(booted.nodes.iter());
        // A test command sees the whole host, and has no key `visible`.
        if let (Verdict::Fail(finding), None) = (&mut verdict, &cluster.config.command) {
            finding.message.extend(hidden_files::hint(&hidden));
        }
        // Otherwise the boot starts again, with the same tap.
        if is_reproducible && let Some(tap) = tap.take() {
            tap.finish(booted.nodes.into_iter().map(|node| node.machine).collect());
        }
        return Booted { notes: booted.notes.of_failed_boot(hidden), ..Booted::failed(verdict) };
    }
    if let Some(tap) = tap {
        tap.end_boot(booted.age);
    }
    booted
}

/// Boots a new world, and returns it with the result. A workload may ask for a second boot.
fn from_scratch(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    accounts: &Accounts,
    section: &Section,
    tap: &mut Option<Box<dyn Tap>>,
) -> Result<(Watched<Programs>, Result<(), Verdict>), Diagnostic> {
    let goal = if section.boot { Goal::Installed } else { Goal::Running };
    let mut first = world(cluster, host, accounts, section, tap)?;
    let result = run(&mut first, cluster, goal);
    let request = cluster.workloads.iter().find_map(|workload| workload.second_boot(&first));
    let Some(command) = request else { return Ok((first, result)) };

    *tap = first.monitor_mut().record.observers.tap.take();
    drop(first);
    if let Some(tap) = tap {
        tap.restart();
    }
    let mut second = world(cluster, host, accounts, section, tap)?;
    for (index, machine) in (0..).map(NodeIndex::new).zip(&cluster.config.machines) {
        if machine.is_client() {
            second.command(index, command.clone());
        }
    }
    let result = run(&mut second, cluster, goal);
    Ok((second, result))
}

fn world(
    cluster: &Arc<Cluster>,
    host: &Rc<Host>,
    accounts: &Accounts,
    section: &Section,
    tap: &mut Option<Box<dyn Tap>>,
) -> Result<Watched<Programs>, Diagnostic> {
    let run_context = Rc::new(RunContext {
        date: section.date.unwrap_or_default(),
        ..RunContext::new(host, accounts, &cluster.config)
    });
    let mut nodes = Vec::new();
    let machines = &cluster.config_with(&section.settings)?.machines;
    for (index, config) in (0..).map(NodeIndex::new).zip(machines) {
        let mut node = Node::new(&run_context, index, config, SEED)?;
        node.machine.kernel.trace(tap.as_ref().is_some_and(|tap| tap.records_syscalls()));
        if !config.is_client() {
            let workloads = cluster.workloads.iter().cloned();
            node.agents = workloads.filter_map(|workload| workload.sidecar(index)).collect();
        } else if cluster.config.load.boots_clients {
            let settings = ClientSettings {
                seed: SEED,
                round: Span::ZERO,
                size: 0,
                maintenance: false,
                linger: false,
                mutation: None,
                sole_property: None,
                wait_max: None,
            };
            node.agents.extend(cluster.client(index.number(), settings));
        }
        nodes.push(Some(node));
    }
    let mut monitor = Monitor::new(cluster, &run_context, Notes::default(), Record::default());
    monitor.record.observers.tap = tap.take();
    let blueprint = Blueprint { nodes: RefCell::new(nodes) };
    let setup = Setup::of(run_context.nodes);
    Ok(World::new(blueprint, setup, SEED, RunObserver { monitor, watch: Watch::default() }))
}

fn run(world: &mut Watched<Programs>, cluster: &Cluster, goal: Goal) -> Result<(), Verdict> {
    let config = &*cluster.config;
    let progress = reach_goal(world, config, goal)?;
    if goal != Goal::Running {
        return Ok(());
    }
    advance(world, config, config.load.warmup)?;
    await_stable_services(world, config, &progress)?;

    let limit = config.drain_timeout().max(config.recovery);
    while let Some(finding) = cluster.workloads.iter().find_map(|workload| workload.prepare(world))
    {
        if world.now().since(progress.reached_at) > limit {
            return Err(failed(config, finding));
        }
        let interval =
            if config.load.lists_tests { seek::POLL_INTERVAL } else { config.timeout.percent(10) };
        advance(world, config, interval)?;
    }
    Ok(())
}

struct GoalReached {
    reached_at: Time,
    /// For each machine, the failures of its services while others were still starting.
    excused: Vec<u32>,
}

/// Runs until all machines have reached `goal`. Each one that does restarts the timeout, and
/// `--run-limit` too: a large cluster must not lose a boot that is making progress.
fn reach_goal(
    world: &mut Watched<Programs>,
    config: &Config,
    goal: Goal,
) -> Result<GoalReached, Verdict> {
    let mut waiting = usize::MAX;
    let mut since = Time::ZERO;
    let mut excused = vec![0; config.machines.len()];
    while waiting > 0 {
        advance(world, config, POLL_INTERVAL)?;
        let late = start_machines(world, config, goal);
        // A program may exit until another one is ready.
        let is_starting = |node: &NodeIndex| {
            let supervisor = world.view().latest(*node).supervisor();
            supervisor.goal > Goal::Idle && supervisor.equal_exits == 0
        };
        if late.len() < waiting || late.iter().any(is_starting) {
            excused = exits(world);
        }
        fail_on_crash_loop(world, config, &excused)?;
        if late.len() < waiting {
            waiting = late.len();
            since = world.now();
            world.monitor_mut().profile.extend_limit();
        } else if world.now().since(since) > config.recovery {
            let event = format!("{} after its start", config.recovery);
            // The others only wait for this one.
            let has_started =
                |node: &&NodeIndex| world.view().latest(**node).supervisor().goal > Goal::Idle;
            let node = late.iter().find(has_started).unwrap_or(&late[0]);
            let mut finding = not_ready(world, *node, &event);
            super::hang::explain(world, &mut finding);
            return Err(failed(config, finding));
        }
    }
    Ok(GoalReached { reached_at: since, excused })
}

/// Runs until no service has failed for two timeouts. A machine without readiness conditions is
/// ready whenever it has just started, even in a crash loop.
fn await_stable_services(
    world: &mut Watched<Programs>,
    config: &Config,
    progress: &GoalReached,
) -> Result<(), Verdict> {
    let mut before = vec![0; config.machines.len()];
    while exits(world) != before && world.now().since(progress.reached_at) < config.recovery {
        before = exits(world);
        for _ in 0..20 {
            advance(world, config, config.timeout.percent(10))?;
            fail_on_crash_loop(world, config, &progress.excused)?;
        }
    }
    Ok(())
}

/// For each machine, how many times in a row a service has failed in the same way.
fn exits(world: &Watched<Programs>) -> Vec<u32> {
    world.nodes().map(|node| world.view().latest(node).supervisor().equal_exits).collect()
}

/// Fails if a program has exited in the same way too often, apart from the `excused` exits.
fn fail_on_crash_loop(
    world: &Watched<Programs>,
    config: &Config,
    excused: &[u32],
) -> Result<(), Verdict> {
    let is_crash_looping = |node: &NodeIndex| {
        let supervisor = world.view().latest(*node).supervisor();
        supervisor.equal_exits >= excused[node.index()] + EXITS_MAX
    };
    let Some(node) = world.nodes().find(is_crash_looping) else { return Ok(()) };
    let when = format!("after {EXITS_MAX} starts that failed in the same way");
    Err(failed(config, not_ready(world, node, &when)))
}

/// Runs for `span`, in slices between which a slow boot can report its progress.
pub(super) fn advance(
    world: &mut Watched<Programs>,
    config: &Config,
    span: Span,
) -> Result<(), Verdict> {
    let end = world.now().plus(span);
    let stop = loop {
        let next = end.min(world.now().plus(POLL_INTERVAL));
        let stop = protosim_linux::without_counter(|| world.run_until(next));
        report_progress(world);
        if next == end || !matches!(stop, Stop::Reached | Stop::Idle) {
            break stop;
        }
    };
    let record = &world.monitor().record;
    match (stop, &record.aborted, record.findings.first()) {
        (Stop::Reached | Stop::Idle, ..) => Ok(()),
        (_, Some(reason), _) => Err(Verdict::Unknown(format!("during boot, {reason}"))),
        (_, _, Some(finding)) => Err(failed(config, finding.clone())),
        (stop, ..) => Err(Verdict::Unknown(format!("the simulator failed during boot: {stop:?}"))),
    }
}

fn report_progress(world: &mut Watched<Programs>) {
    let profile = &world.monitor().profile;
    if profile.covered() < PROGRESS_INTERVAL {
        return;
    }
    let Some(busiest) = profile.busiest() else { return };

    let real = profile.elapsed().as_secs();
    let now = format::seconds(world.now().since(Time::ZERO));
    let mut text = format!("booting for {real} s, at {now} of virtual time\n");
    for node in world.nodes() {
        let Machine { supervisor, kernel, .. } = &world.view().latest(node).machine;
        if supervisor.goal > Goal::Idle && !supervisor.has_reached(supervisor.goal) {
            let name = &supervisor.config.name;
            let missing = supervisor.missing(kernel);
            text += &format!("  waiting for {name}: {missing}\n");
        }
    }
    writeln!(io::stderr(), "{text}  {busiest}").ok();
    world.monitor_mut().profile.clear();
}

fn failed(config: &Config, finding: Finding) -> Verdict {
    let mut note = "This happens during boot, before any fault is injected.".to_owned();
    if config.remedies.has_command_line {
        note += " To see more, replay it with `--logs -` or `--strace calls.txt`.";
    }
    let message = finding.message.with(Part::prose(note));
    Verdict::Fail(Box::new(Finding { message, at: Time::ZERO, ..finding }))
}

/// Starts each machine that has nothing left to wait for. Returns those that have not reached
/// `goal`, in order.
pub(super) fn start_machines(
    world: &mut Watched<Programs>,
    config: &Config,
    goal: Goal,
) -> Vec<NodeIndex> {
    let mut late = Vec::new();
    for (node, machine) in world.nodes().zip(&config.machines) {
        // A setup step, such as a migration, may need the services of another machine.
        let goal = match goal {
            Goal::Installed if config.serves_setup(node) => Goal::Running,
            Goal::Installed if machine.setup.is_empty() => continue,
            Goal::Idle | Goal::Installed | Goal::Running => goal,
        };
        let Some(supervisor) = world.process(node).map(Node::supervisor) else {
            late.push(node);
            continue;
        };
        if !supervisor.has_reached(goal) && !supervisor.has_given_up() {
            late.push(node);
        }
        if supervisor.goal < goal
            && machine.after.iter().all(|other| is_dependency_met(world, machine, *other))
        {
            world.command(node, NodeCommand::Reach(goal));
        }
    }
    late
}

/// Whether `machine` no longer has to wait for `dependency`.
fn is_dependency_met(
    world: &Watched<Programs>,
    machine: &MachineConfig,
    dependency: NodeIndex,
) -> bool {
    let Some(other) = world.process(dependency).map(Node::supervisor) else { return false };
    if other.was_ready {
        return true;
    }
    // Compose's `service_started` waits neither for ports nor for the health check.
    let needs_start_only = machine
        .container
        .as_ref()
        .is_some_and(|container| container.after_start.contains(dependency));
    needs_start_only && other.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.has_started())
}

/// The finding about a machine that is not ready. `when` says how long it has had.
pub fn not_ready(world: &Watched<Programs>, node: NodeIndex, when: &str) -> Finding {
    let machine = &world.view().latest(node).machine;
    let name = &machine.supervisor.config.name;
    let missing = machine.supervisor.missing(&machine.kernel);
    let status = machine.supervisor.status_report();
    let mut message = Description::new(format!("{name} is not ready {when}: {missing}."));
    message.extend(status.details);
    Finding {
        kind: FindingKind::NoProgress,
        property: BECOMES_READY,
        test: None,
        place: status.signature,
        message,
        at: world.now(),
    }
}
