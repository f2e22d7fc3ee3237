//! Schedules the commands of an Antithesis test template. [`TestRole`] has the rules.
//!
//! [`prepare`] runs `first_` during the boot. [`Composer::drive`] starts random drivers during the
//! faults, and [`Composer::conclude`] ends the run with `eventually_` or `finally_`.
//!
//! A *template* is a directory of commands whose names begin with their role, and a *driver* is one
//! that generates load. Each server has an agent, the `CommandRunner`, which starts what it is told
//! to. The functions that wait are polled: their `Finding` fails the run only after a deadline.

use std::sync::Arc;

use protosim_cluster::World;
use protosim_cluster::config::{Config, Program};
use protosim_cluster::machine::{NodeCommand, Purpose, StatusReport};
use protosim_cluster::property_names::BECOMES_READY;
use protosim_engine::engine::{Incarnation, NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::run::{Description, Finding, FindingKind};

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

/// A command that has been started.
#[derive(Clone, Copy, Debug)]
struct Running {
    node: NodeIndex,
    role: TestRole,
    number: u32,
    /// The boot of the command's machine. A power loss ends the command.
    incarnation: Incarnation,
}

impl Running {
    fn is_alive(&self, world: &World) -> bool {
        let Some(machine) = world.process(self.node) else { return false };
        if world.incarnation(self.node) != self.incarnation {
            return false;
        }
        let is_undelivered = runner(world, self.node).last_number < self.number;
        is_undelivered || machine.supervisor().job(Purpose::Attached(self.number)).is_some()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Composer {
    stream: Stream,
    running: Vec<Running>,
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

/// A server that has commands, but cannot run them now.
pub(super) fn unready_server(world: &World, config: &Config) -> Option<NodeIndex> {
    NodeIndex::first(config.names.servers).find(|node| {
        let has_commands = !world.view().latest(*node).supervisor().config.commands.is_empty();
        has_commands && world.process(*node).is_none_or(|server| !server.supervisor().is_ready())
    })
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
    let mut message = Description::new(format!(
        "A test command is still running after {} without faults.",
        config.drain_timeout()
    ));
    message.extend(details);
    Finding {
        kind: FindingKind::NoProgress,
        property: TEST_COMMAND,
        test: None,
        place,
        message,
        at: world.now(),
    }
}

/// Takes a step in the boot. Returns what is missing: `setup_complete`, or the end of `first_`.
pub(super) fn prepare(world: &mut World, config: &Config) -> Option<Finding> {
    if !world.nodes().any(|node| runner(world, node).is_set_up) {
        let place = "no program sends `setup_complete`".to_owned();
        let message = Description::new(format!("The test template cannot start: {place}."));
        return Some(Finding {
            kind: FindingKind::NoProgress,
            property: BECOMES_READY,
            test: None,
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
        let Command { node, role, program } = self.stream.pick(&commands).clone();
        self.started.push(role);
        let number = FIRST + self.count();
        self.running.push(Running { node, role, number, incarnation: world.incarnation(node) });
        instruct(world, node, Instruction::Start { number, program });
    }

    fn count(&self) -> u32 {
        self.started.len().try_into().expect("a run has few commands")
    }

    fn reap(&mut self, world: &World) {
        self.running.retain(|command| command.is_alive(world));
    }

    /// The roles that may start beside the running commands.
    fn allowed_roles(&self, world: &World) -> &'static [TestRole] {
        use TestRole::{Anytime, Parallel, Serial, Singleton};

        // A run begins with a driver, and only that one can be a singleton.
        let drivers = &[Parallel, Serial, Singleton];
        if self.started.is_empty() && !available(world, drivers).is_empty() {
            return drivers;
        }

        let runs = |role| self.running.iter().any(|command| command.role == role);
        if self.started.contains(&Singleton) || runs(Serial) {
            &[Anytime]
        } else if runs(Parallel) {
            &[Anytime, Parallel]
        } else {
            &[Anytime, Parallel, Serial]
        }
    }

    /// Starts the drivers and checks that are due. Returns when the next ones are.
    pub(super) fn drive(&mut self, world: &mut World, config: &Config) -> Time {
        if world.now() < self.due {
            return self.due;
        }
        self.reap(world);
        let wanted = 1 + self.stream.place(PARALLEL_MAX);
        for _ in self.running.len()..wanted {
            self.start(world, self.allowed_roles(world));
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
        // `finally_` may assume that no fault has killed a command.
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
        self.running.last().map(|command| unfinished(world, command.node, config))
    }
}
