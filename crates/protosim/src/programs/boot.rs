//! Boots the cluster without faults, and keeps it as snapshots from which runs start.

use std::cell::RefCell;
use std::rc::Rc;

use protosim_engine::engine::{NodeIndex, Seed, Setup, Span, Stop, Time, World};
use protosim_engine::run::{Finding, FindingKind, Verdict, Watch, Watched};
use protosim_kernel::Snapshot;
use protosim_linux::Host;

use super::capture::Tap;
use super::client;
use super::monitor::{Monitor, Notes};
use super::node::{Blueprint, Computer, Order};
use super::project::{Project, Settings};
use super::supervisor::Goal;
use super::system::Programs;

/// All boots are equal, so a scenario needs no part of them.
const SEED: Seed = Seed::new(0);

/// How often the boot looks for machines that may start.
const LOOK: Span = Span::from_ms(10);

/// A cluster after its boot.
#[derive(Debug)]
pub(super) struct Booted<M = protosim_kernel::Machine> {
    pub(super) computers: Vec<Computer<M>>,
    /// The length of the boot.
    pub(super) age: Span,
    pub(super) notes: Notes,
}

impl Booted {
    pub(super) fn snapshot(self) -> Booted<Snapshot> {
        let stop = |Computer { machine, supervisor, peer, in_flight, errors }: Computer| Computer {
            machine: machine.snapshot(),
            supervisor,
            peer,
            in_flight,
            errors,
        };
        let Self { computers, age, notes } = self;
        Booted { computers: computers.into_iter().map(stop).collect(), age, notes }
    }
}

impl Booted<Snapshot> {
    /// A copy of the first `count` machines. The previous copy must have been dropped.
    pub(super) fn resume(&mut self, count: usize) -> Booted {
        let resume = |computer: &mut Computer<Snapshot>| Computer {
            machine: computer.machine.resume(),
            supervisor: computer.supervisor.clone(),
            peer: computer.peer.clone(),
            in_flight: computer.in_flight.clone(),
            errors: computer.errors.clone(),
        };
        let computers = self.computers[..count].iter_mut().map(resume).collect();
        Booted { computers, age: self.age, notes: self.notes.clone() }
    }
}

/// Boots the cluster until all machines are ready, or until only their setup is done if `goal` is
/// [`Goal::Installed`]. If that fails, each run has the returned verdict.
pub(super) fn boot(
    host: &Rc<Host>,
    (goal, settings): &(Goal, Settings),
    tap: &mut Option<Tap>,
) -> Result<Booted, Verdict> {
    let project = Project::get().with(settings).map_err(Verdict::Unknown)?;
    let computers = project.machines.iter().map(|plan| Computer::new(host, plan, SEED).map(Some));
    let blueprint = Blueprint {
        host: Rc::clone(host),
        computers: RefCell::new(computers.collect::<Result<_, _>>().map_err(Verdict::Unknown)?),
        age: Span::ZERO,
        clients: client::Settings { seed: SEED, round: Span::ZERO, size: 0, mutation: None },
        is_traced: tap.as_ref().is_some_and(Tap::has_calls),
        draw: 0,
        splits: false,
        off: Rc::default(),
    };
    let setup = Setup::of(project.servers + project.clients());
    let observers = (Monitor::new(&blueprint, Notes::default(), tap.take()), Watch::default());
    let mut world = World::new(blueprint, setup, SEED, observers);
    let result = run(&mut world, *goal);
    let age = world.now().since(Time::ZERO);
    let mut in_flight: Vec<_> = world.network().in_flight().cloned().collect();
    in_flight.sort_by_key(|packet| (packet.sent, packet.name));
    let monitor = &mut world.observer_mut().0;
    monitor.notes.transcript.end_boot();
    let notes = monitor.notes.clone();
    *tap = monitor.tap.take();
    let mut computers: Vec<_> = world.into_processes().map(|node| node.computer).collect();
    if let Err(verdict) = result {
        tap.take().into_iter().for_each(|tap| tap.finish(&mut computers));
        return Err(verdict);
    }
    for packet in in_flight {
        computers[packet.name.from.index()].in_flight.push((packet.name.to, packet.message));
    }
    tap.iter_mut().for_each(|tap| tap.age = Some(age));
    Ok(Booted { computers, age, notes })
}

fn run(world: &mut Watched<Programs>, goal: Goal) -> Result<(), Verdict> {
    let project = Project::get();
    // Each machine that gets further shows that the boot is not stuck.
    let (mut waiting, mut since) = (usize::MAX, Time::ZERO);
    while waiting > 0 {
        advance(world, LOOK)?;
        let late = start_machines(world, goal);
        if late.len() < waiting {
            (waiting, since) = (late.len(), world.now());
        } else if world.now().since(since) > project.recovery {
            return Err(failed(not_ready(world, late[0], "its start")));
        }
    }
    if goal == Goal::Running { advance(world, project.workload.warmup) } else { Ok(()) }
}

fn advance(world: &mut Watched<Programs>, span: Span) -> Result<(), Verdict> {
    let stop = world.run_until(world.now().plus(span));
    let monitor = &world.observer().0;
    match (stop, &monitor.aborted, &monitor.finding) {
        (Stop::Reached | Stop::Idle, ..) => Ok(()),
        (_, Some(reason), _) => Err(Verdict::Unknown(format!("in the boot, {reason}"))),
        (_, _, Some(finding)) => Err(failed(finding.clone())),
        (stop, ..) => Err(Verdict::Unknown(format!("the simulator failed in the boot: {stop:?}"))),
    }
}

fn failed(finding: Finding) -> Verdict {
    let project = Project::get();
    let more = (project.has_file() || project.maelstrom().is_some())
        .then_some(" To see more, replay it with `--logs -` or `--strace calls.txt`.");
    let (message, more) = (&finding.message, more.unwrap_or_default());
    let message = format!("{message}\n\nThis happens in the boot, before any fault.{more}");
    Verdict::Fail(Box::new(Finding { message, at: Time::ZERO, ..finding }))
}

/// Starts each machine that has nothing left to wait for. Returns those that have not reached
/// `goal`, in order.
pub(super) fn start_machines(world: &mut Watched<Programs>, goal: Goal) -> Vec<NodeIndex> {
    let project = Project::get();
    let mut late = Vec::new();
    for (node, plan) in world.nodes().zip(&project.machines) {
        let goal = match goal {
            Goal::Installed if project.serves_setup(node) => Goal::Running,
            Goal::Installed if plan.setup.is_empty() => continue,
            Goal::Idle | Goal::Installed | Goal::Running => goal,
        };
        let supervisor = |node| world.process(node).map(|it| &it.computer.supervisor);
        let has_reached = supervisor(node).is_some_and(|it| {
            it.has_given_up()
                || if goal == Goal::Running { it.is_ready() } else { it.is_installed() }
        });
        let may_start = supervisor(node).is_some_and(|it| it.goal < goal)
            && plan.after.iter().all(|other| supervisor(*other).is_some_and(|it| it.was_ready));
        if may_start {
            world.command(node, Order::Reach(goal));
        }
        late.extend((!has_reached).then_some(node));
    }
    late
}

/// The finding about a machine that is not ready long after an event.
pub(super) fn not_ready(world: &Watched<Programs>, node: NodeIndex, event: &str) -> Finding {
    let Computer { machine, supervisor, .. } = &world.view().latest(node).computer;
    let (name, recovery) = (&supervisor.plan.name, Project::get().recovery);
    let (missing, (place, account)) = (supervisor.missing(machine), supervisor.account());
    let message = format!("{name} is not ready {recovery} after {event}: {missing}.{account}");
    let kind = FindingKind::NoProgress;
    Finding { kind, property: "becomes-ready", place, message, at: world.now() }
}
