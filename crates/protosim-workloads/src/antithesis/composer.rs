//! Schedules the commands of a test template of Antithesis. [`TestRole`] has the rules.

use std::sync::Arc;

use protosim_cluster::World;
use protosim_cluster::config::{Config, Program};
use protosim_cluster::machine::{NodeCommand, Purpose, StatusReport};
use protosim_engine::engine::{Incarnation, NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::run::{Finding, FindingKind};

use super::agent::{CommandRunner, Instruction, TEST_COMMAND};
use super::role::TestRole;

/// The most commands at a time.
const PARALLEL_MAX: usize = 6;

/// A run has about this many moments at which commands start.
const ROUNDS: u64 = 12;

/// The number of the command `first_`. Those of a run follow it.
const FIRST: u32 = 1;

#[derive(Clone, Debug)]
struct Command {
    node: NodeIndex,
    role: TestRole,
    program: Arc<Program>,
}

#[derive(Clone, Debug)]
pub(super) struct Composer {
    stream: Stream,
    /// The commands that have not ended, each with its number and the boot of its machine.
    running: Vec<(Command, u32, Incarnation)>,
    /// The roles of all commands so far.
    started: Vec<TestRole>,
    /// When the next commands start.
    due: Time,
    /// Whether this run kills its commands for `eventually_`, if it has the choice.
    prefers_eventually: bool,
}

/// The commands with one of these roles, on the machines that can run them now.
fn available(world: &World, roles: &[TestRole]) -> Vec<Command> {
    let mut commands = Vec::new();
    for node in world.nodes() {
        let Some(machine) = world.process(node) else { continue };
        let supervisor = machine.supervisor();
        if !supervisor.is_ready() || supervisor.config.is_client() {
            continue;
        }
        for (name, program) in &supervisor.config.commands {
            if let Some(role) = TestRole::of(name)
                && roles.contains(&role)
            {
                commands.push(Command { node, role, program: Arc::clone(program) });
            }
        }
    }
    commands
}

/// The state of the agent on a machine. Clients have none, and count as idle.
fn runner(world: &World, node: NodeIndex) -> CommandRunner {
    world.view().latest(node).agent().copied().unwrap_or_default()
}

fn instruct(world: &mut World, node: NodeIndex, instruction: Instruction) {
    world.command(node, NodeCommand::Message(Arc::new(instruction)));
}

fn unfinished(world: &World, node: NodeIndex, config: &Config) -> Finding {
    let StatusReport { signature: place, details } =
        world.view().latest(node).supervisor().status_report();
    let message = format!(
        "A test command does not end after {} without faults.{details}",
        config.drain_timeout()
    );
    Finding {
        kind: FindingKind::NoProgress,
        property: TEST_COMMAND,
        place,
        message,
        at: world.now(),
    }
}

/// Takes a step in the boot. Returns what is missing: `setup_complete`, or the end of `first_`.
pub(super) fn prepare(world: &mut World, config: &Config) -> Option<Finding> {
    if !world.nodes().any(|node| runner(world, node).is_set_up) {
        let place = "no program sends `setup_complete`".to_owned();
        let message = format!("The test template cannot begin: {place}.");
        return Some(Finding {
            kind: FindingKind::NoProgress,
            property: "becomes-ready",
            place,
            message,
            at: world.now(),
        });
    }
    let Command { node, program, .. } = available(world, &[TestRole::First]).into_iter().next()?;
    let runner = runner(world, node);
    if runner.passed > 0 {
        return None;
    }
    if runner.last_number < FIRST {
        instruct(world, node, Instruction::Start { number: FIRST, program });
    }
    Some(unfinished(world, node, config))
}

impl Composer {
    pub(super) fn new(seed: Seed) -> Self {
        let mut stream = seed.stream("test template");
        let prefers_eventually = stream.below(2) == 0;
        Self {
            stream,
            running: Vec::new(),
            started: Vec::new(),
            due: Time::ZERO,
            prefers_eventually,
        }
    }

    /// Starts one command with one of these roles, if there is any.
    fn start(&mut self, world: &mut World, roles: &[TestRole]) {
        let commands = available(world, roles);
        if commands.is_empty() {
            return;
        }
        let command = self.stream.pick(&commands).clone();
        self.started.push(command.role);
        let (number, incarnation) = (FIRST + self.count(), world.incarnation(command.node));
        instruct(
            world,
            command.node,
            Instruction::Start { number, program: Arc::clone(&command.program) },
        );
        self.running.push((command, number, incarnation));
    }

    fn count(&self) -> u32 {
        self.started.len().try_into().expect("a run has few commands")
    }

    fn reap(&mut self, world: &World) {
        self.running.retain(|(Command { node, .. }, number, incarnation)| {
            let process = world.process(*node).filter(|_| world.incarnation(*node) == *incarnation);
            process.map(|it| it.supervisor()).is_some_and(|it| {
                runner(world, *node).last_number < *number
                    || it.job(Purpose::Attached(*number)).is_some()
            })
        });
    }

    /// Starts the drivers and checks that are due. Returns when the next ones are.
    pub(super) fn drive(&mut self, world: &mut World, config: &Config) -> Time {
        use TestRole::{Anytime, Parallel, Serial, Singleton};
        if world.now() < self.due {
            return self.due;
        }
        self.reap(world);
        for _ in self.running.len()..=self.stream.place(PARALLEL_MAX) {
            let runs = |role| self.running.iter().any(|(command, ..)| command.role == role);
            let roles: &[_] = if self.started.is_empty()
                && !available(world, &[Parallel, Serial, Singleton]).is_empty()
            {
                &[Parallel, Serial, Singleton]
            } else if self.started.contains(&Singleton) || runs(Serial) {
                &[Anytime]
            } else if runs(Parallel) {
                &[Anytime, Parallel]
            } else {
                &[Anytime, Parallel, Serial]
            };
            self.start(world, roles);
        }
        // A long outage is mostly idle, so the distance grows.
        let span = config.load.duration.max(world.now().since(Time::ZERO));
        self.due =
            world.now().plus(Span::from_ns(self.stream.within(1, span.as_ns() / ROUNDS * 2)));
        self.due
    }

    /// Takes a step after the faults. Returns a finding as long as a command runs.
    pub(super) fn conclude(&mut self, world: &mut World, config: &Config) -> Option<Finding> {
        use TestRole::{Eventually, Finally, First};
        self.reap(world);
        let has = |role| !available(world, &[role]).is_empty();
        let passed: u32 = world.nodes().map(|node| runner(world, node).passed).sum();
        let is_complete = passed == self.count() + u32::from(has(First));
        match self.started.last() {
            Some(Eventually | Finally) | None => {}
            Some(_) if has(Eventually) && (self.prefers_eventually || !has(Finally)) => {
                for node in world.nodes() {
                    instruct(world, node, Instruction::KillAll);
                }
                self.start(world, &[Eventually]);
            }
            Some(_) if self.running.is_empty() => {
                self.start(world, &[if is_complete { Finally } else { Eventually }]);
            }
            Some(_) => {}
        }
        self.running.last().map(|(command, ..)| unfinished(world, command.node, config))
    }
}
