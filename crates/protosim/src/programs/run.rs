//! The phases of a run.
//!
//! First, clients work while faults happen. Then all faults stop, and each machine must become
//! ready. One client reads all data and changes it, and the commands of the key `check` run.
//! Finally, the history is judged.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use protosim_engine::engine::{Mutation, NodeIndex, NodeSet, Span, Time, World};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{self, ClientEvent, Controls, Driver, Ended, Finding, FindingKind};
use protosim_engine::run::{Monitor as _, Outcome, Verdict, Watch};
use protosim_engine::scenario::Scenario;
use protosim_kernel::DiskFault;
use protosim_linux::Host;

use super::boot::{self, Booted};
use super::capture::Tap;
use super::client;
use super::maelstrom::{self, Finals, Peer};
use super::monitor::{Monitor, Notes};
use super::node::{Blueprint, Computer, Node, Order};
use super::operation::{Answer, Key, Operation};
use super::project::Project;
use super::supervisor::{Goal, Purpose};
use super::system::Programs;
use super::transcript;

/// A run with more events has no verdict.
const EVENTS_MAX: u64 = 5_000_000;

/// How many steps the checker may take for each key: at the end, and while the run goes on.
const CHECK_STEPS: u64 = 5_000_000;
const EARLY_STEPS: u64 = 20_000;

/// Runs `scenario` on a cluster, or gives it the verdict of a boot that has failed.
pub(super) fn run(
    host: &Rc<Host>,
    booted: Result<Booted, Verdict>,
    scenario: &Scenario<Programs>,
    controls: &mut Controls,
    (mut watch, tap): (Watch<Programs>, Option<Tap>),
) -> (Outcome, Watch<Programs>) {
    let mut setup = run::setup(scenario, controls, controls.events_max.unwrap_or(EVENTS_MAX));
    setup.mutation.take_if(|(mutation, _)| *mutation != Mutation::NoRecovery);
    let none = || Booted { computers: Vec::new(), age: Span::ZERO, notes: Notes::default() };
    let (Booted { mut computers, age, notes }, failure) =
        booted.map_or_else(|verdict| (none(), Some(verdict)), |booted| (booted, None));
    for Computer { machine, .. } in &mut computers {
        machine.set_strict(scenario.cluster.strict);
        machine.set_keeps(scenario.cluster.keeps.into());
        let is = |mutation| controls.mutation == Some(mutation);
        machine.set_disk_fault(DiskFault::IgnoresFiles, is(Mutation::FileSyncIgnored));
        machine.set_disk_fault(DiskFault::IgnoresDirectories, is(Mutation::DirectorySyncIgnored));
        // A real cluster has mostly run for long enough to write its first files back.
        if !scenario.cluster.fresh {
            machine.sync();
        }
    }
    let round = scenario.workload.map_or(Span::ZERO, |workload| workload.think_max);
    let blueprint = Blueprint {
        host: Rc::clone(host),
        computers: RefCell::new(computers.into_iter().take(setup.nodes.into()).map(Some).collect()),
        age,
        clients: client::Settings {
            seed: scenario.seed,
            round,
            size: scenario.cluster.size,
            mutation: controls.mutation,
        },
        is_traced: tap.as_ref().is_some_and(Tap::has_calls),
        draw: scenario.cluster.keeps.draw(),
        splits: scenario.cluster.split,
        off: Rc::default(),
    };
    watch.run_begins(&());
    let monitor = Monitor::new(&blueprint, notes, tap);
    let mut world = World::new(blueprint, setup, scenario.seed, (monitor, watch));
    run::prepare(scenario, &mut world, controls);
    let mut driver = Driver::new(scenario, &(), &mut world, u32::MAX, controls.until);
    let mut verdict = failure.unwrap_or_else(|| {
        let ended = phases(&mut driver);
        verdict(
            &mut driver,
            ended,
            controls.check_steps.map_or(CHECK_STEPS, |it| it.min(CHECK_STEPS)),
        )
    });
    if let Verdict::Fail(finding) = &mut verdict {
        finding.message += &transcript::settings(&scenario.cluster);
        finding.message += &driver.world.observer().0.notes.transcript.paragraph(finding.at);
    }
    let (outcome, watch) = driver.finish(verdict, controls);
    // The engine's own marks are about its disks and clocks, which machines do not use.
    let outcome = Outcome { coverage: world.observer().0.totals().coverage, ..outcome };
    maelstrom::record(&world, &outcome);
    if let Some(tap) = world.observer_mut().0.tap.take() {
        tap.finish(&mut world.into_processes().map(|node| node.computer).collect::<Vec<_>>());
    }
    (outcome, watch)
}

type Run<'a> = Driver<'a, Programs>;

fn phases(run: &mut Run<'_>) -> Result<(), Ended> {
    maelstrom::place_clients(run.world);
    run.boot()?;
    // Without clients, only time makes the programs work.
    let end = Time::ZERO.plus(run.scenario.duration);
    let has_work = |run: &Run<'_>| {
        run.scenario.cluster.clients == 0 || is_recovering(run) || awaits_fault(run)
    };
    let mut judged = (Time::ZERO, 0);
    while run.has_faults_left() || run.world.now() < end && has_work(run) {
        boot::start_machines(run.world, Goal::Running);
        run.run_faults()?;
        judge_early(run, &mut judged)?;
    }
    run.refuse_unfired()?;
    run.stop_faults(NodeSet::first(run.world.setup().nodes));
    maelstrom::place_clients(run.world);
    if run.scenario.steps.iter().any(|it| matches!(it.action.fault(), Some(Fault::Stall { .. }))) {
        run.world.nodes().for_each(|node| run.world.command(node, Order::EndHolds));
    }
    let now = run.world.now();
    run.world.observer_mut().1.listener().phase_begins(now, "the faults stop");
    if has_decayed(run) {
        run.waive("progress, or the health of a machine: a fault has corrupted a file there");
    }
    run.assign_late(0);
    wait(run, |run| {
        let late = boot::start_machines(run.world, Goal::Running).first().copied();
        late.map(|node| boot::not_ready(run.world, node, "the faults have stopped"))
    })?;
    converge(run, now)?;
    wait(run, stuck)?;
    run.run_until(run.world.now().plus(Project::get().workload.settle))?;
    if let Some(order) = final_reads(run).map(Order::Finish).or_else(|| finals_of_maelstrom(run)) {
        let Project { servers, workload, .. } = Project::get();
        // All servers but one may hold a read until the client gives up.
        let has_reads = matches!(&order, Order::Finish(reads) if !reads.is_empty());
        let others = workload.servers.len().saturating_sub(1) as u64 * u64::from(has_reads);
        run.world.command(NodeIndex::new(*servers), order);
        wait_longer(run, workload.give_up.times(others), stuck)?;
    }
    if has_silent_kind(run) {
        run.waive("a kind of machine that has answered no request: is `servers` right?");
    }
    check(run)
}

/// Whether all requests to one kind of machine have failed, the final ones too.
fn has_silent_kind(run: &Run<'_>) -> bool {
    let (mut open, mut has_answered) = (BTreeMap::new(), BTreeMap::new());
    for seen in &run.world.observer().0.history {
        match &seen.event {
            ClientEvent::Invoked(request) => {
                let kind = request.server.map(|it| &Project::get().machines[usize::from(it)].kind);
                has_answered.entry(kind).or_insert(false);
                open.insert(seen.process, kind);
            }
            ClientEvent::Returned(Answer::Ok(_)) => {
                has_answered.extend(open.remove(&seen.process).map(|kind| (kind, true)));
            }
            ClientEvent::Returned(Answer::Failed(_)) | ClientEvent::Restarted => {}
        }
    }
    let has_finals = final_reads(run).is_some_and(|reads| !reads.is_empty());
    has_finals && has_answered.len() > 1 && has_answered.values().any(|it| !it)
}

/// Judges the properties that must hold some time after the faults have stopped at `healed`.
fn converge(run: &mut Run<'_>, healed: Time) -> Result<(), Ended> {
    for (property, within, check) in &Project::get().oracle.eventually {
        run.run_until(healed.plus(*within).max(run.world.now()))?;
        if let Err(error) = check(&run.world.observer().0.servers(run.world.now())) {
            let message = format!("{within} after the faults stopped: {error}");
            return run.fail(FindingKind::NoProgress, property, String::new(), message);
        }
    }
    Ok(())
}

/// Ends a run whose history is wrong already. `judged` has its time and length at the last look.
fn judge_early(run: &Run<'_>, judged: &mut (Time, usize)) -> Result<(), Ended> {
    let (now, monitor) = (run.world.now(), &run.world.observer().0);
    // The history must grow by a part of itself, so that all looks cost no more than a few.
    let has_grown = monitor.history.len() > judged.1 + judged.1 / 8;
    // Some of Maelstrom's guarantees hold only for a whole history.
    if has_grown
        && Project::get().mix().is_some()
        && now.since(judged.0) >= Project::get().timeout.percent(20)
    {
        *judged = (now, monitor.history.len());
        if let HistoryVerdict::NotLinearizable(..) = monitor.judge(EARLY_STEPS) {
            return Err(Ended::Violation);
        }
    }
    Ok(())
}

/// Whether a fault waits for a time that is still to come. It then meets an idle cluster.
fn awaits_fault(run: &Run<'_>) -> bool {
    let (now, history) = (run.world.now(), &run.world.observer().0.history);
    let idle = now.since(history.last().map_or(now, |seen| seen.at));
    run.scenario.steps.iter().filter(|step| step.on.is_none()).any(|step| match step.gate {
        Gate::At(time) => now < time,
        Gate::After(gap) => idle < gap,
        Gate::Start | Gate::Settled(_) => false,
    })
}

/// Whether a server is off, or not ready yet. Faults may wait for its recovery.
fn is_recovering(run: &Run<'_>) -> bool {
    NodeIndex::first(Project::get().servers).any(|node| {
        let supervisor = run.world.process(node).map(|it| &it.computer.supervisor);
        supervisor.is_none_or(|it| !it.is_ready() && !it.has_given_up())
    })
}

/// Runs until `problem` finds none. A problem that outlasts the time for recovery ends the run.
fn wait(run: &mut Run<'_>, problem: impl Fn(&mut Run<'_>) -> Option<Finding>) -> Result<(), Ended> {
    wait_longer(run, Span::ZERO, problem)
}

fn wait_longer(
    run: &mut Run<'_>,
    extra: Span,
    problem: impl Fn(&mut Run<'_>) -> Option<Finding>,
) -> Result<(), Ended> {
    let project = Project::get();
    let end = run.world.now().plus(project.recovery).plus(extra);
    // Nodes take the orders that they have just got.
    run.advance(run.world.now())?;
    let mut look = project.timeout.percent(1);
    while let Some(finding) = problem(run) {
        if run.world.now() >= end {
            // A program need not make progress with a corrupt file.
            if has_decayed(run) {
                return Ok(());
            }
            run.world.observer_mut().0.report(finding);
            return Err(Ended::Violation);
        }
        run.assign();
        run.advance(run.world.now().plus(look))?;
        look = look.times(2).min(project.timeout.percent(20));
    }
    Ok(())
}

fn has_decayed(run: &Run<'_>) -> bool {
    run.world.nodes().any(|node| run.world.view().latest(node).computer.supervisor.has_decayed)
}

/// The finding about a client that has work left, if there is one.
fn stuck(run: &mut Run<'_>) -> Option<Finding> {
    if run.clients_are_done() {
        return None;
    }
    let (world, recovery) = (&*run.world, Project::get().recovery);
    let mut message = format!("Clients are not done after {recovery} without faults.\n");
    for (index, node) in run.clients() {
        let client = world.process(node).and_then(|node| node.client.as_ref());
        if let Some(operation) = client.and_then(client::Client::pending) {
            let error = &world.observer().0.clients[usize::from(index)].error;
            message += &format!("\n    c{index} has no result of `{operation}`: {error}");
        }
        let peer = world.process(node).and_then(|node| node.computer.peer.as_ref());
        message.extend(peer.and_then(Peer::problem).map(|problem| format!("\n    {problem}")));
    }
    for node in world.nodes().filter_map(|node| world.process(node)) {
        if node.client.is_none() || node.is_busy() {
            message += &node.computer.supervisor.account().1;
        }
        message.extend(node.computer.supervisor.unreachable(&node.computer.machine));
    }
    let (kind, message) = (FindingKind::NoProgress, message.replace("\n\n\n", "\n\n"));
    let property = "requests-answered";
    Some(Finding { kind, property, place: String::new(), message, at: world.now() })
}

/// Reads of all that clients may have changed. A scenario without a workload has only the requests
/// of its steps.
fn final_reads(run: &Run<'_>) -> Option<Vec<Operation>> {
    let mix = Project::get().mix().filter(|_| run.scenario.workload.is_some())?;
    let mut keys = BTreeSet::new();
    for seen in &run.world.observer().0.history {
        if let ClientEvent::Invoked(request) = &seen.event {
            keys.extend(request.operation.written());
        }
    }
    if keys.is_empty() {
        keys.insert(Key(0));
    }
    Some(Operation::reads(mix.model, keys.into_iter()))
}

fn finals_of_maelstrom(run: &Run<'_>) -> Option<Order> {
    Project::get().maelstrom().and(run.scenario.workload)?;
    Some(Order::Conclude(Finals::after(&run.world.observer().0.history)))
}

fn check(run: &mut Run<'_>) -> Result<(), Ended> {
    let project = Project::get();
    for node in run.world.nodes() {
        run.world.command(node, Order::Check);
    }
    wait(run, |run| {
        let is_checking = |node: &&Node| node.computer.supervisor.job(Purpose::Check).is_some();
        let node =
            run.world.nodes().filter_map(|node| run.world.process(node)).find(is_checking)?;
        let (place, account) = node.computer.supervisor.account();
        let message = format!("A check does not end within {}.{account}", project.recovery);
        let kind = FindingKind::NoProgress;
        Some(Finding { kind, property: "check", place, message, at: run.world.now() })
    })
}

fn verdict(run: &mut Run<'_>, ended: Result<(), Ended>, check_steps: u64) -> Verdict {
    // The programs are in other processes, so a panic is one of the simulator.
    if let Some(panic) = run.panic_finding() {
        return Verdict::Unknown(format!("the simulator failed: {}", panic.message));
    }
    let monitor = &run.world.observer().0;
    if let Some(reason) = &monitor.aborted {
        return Verdict::Unknown(reason.clone());
    }
    let fail = |finding| Verdict::Fail(Box::new(finding));
    // A wrong answer comes before whatever has ended the run.
    match (monitor.judge(check_steps), &monitor.finding, ended) {
        (HistoryVerdict::NotLinearizable(_, finding), ..) => Verdict::Fail(finding),
        (_, Some(finding), _) => fail(finding.clone()),
        (HistoryVerdict::Unknown(budget), ..) | (.., Err(Ended::Budget(budget))) => {
            Verdict::Unknown(budget)
        }
        _ => run.unmet_end_state().map_or(Verdict::Pass, fail),
    }
}
