//! Runs the twins of a run: forks whose coordinator drops its plans, and follows another one.
//!
//! All twins have no fault after their divergence. They differ in what they send:
//!
//! | kind | sends | shows |
//! |---|---|---|
//! | [`Twin`] | nothing more | what a dump after a stop should have been |
//! | [`Control`] | the rest of the run's commands | what the last dump should have been |
//! | [`Trial`] | other batches, from the start | how single sequences behave |

use std::collections::BTreeSet;
use std::rc::Rc;

use protosim_cluster::Simulation;
use protosim_engine::engine::{Span, Time};

use super::{StoreCoordinator, Task, dump_commands};
use crate::store::cause::Cause;
use crate::store::dump::{Dump, Reply};
use crate::store::journal::Comparison;
use crate::store::settings::Transport;
use crate::store::templates::{self, Batch, Command, Owner};

/// A fork that follows the run up to a moment, and finishes the batch that is open then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Twin {
    /// Nothing that begins at this time or later happens in the twin.
    pub(crate) diverges_at: Time,
    pub(crate) continuation: Continuation,
    pub(crate) dumps_at: Time,
}

/// What a twin does between its divergence and its dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Continuation {
    Idle,
    /// The twin's store restarts gracefully.
    Restart,
    /// The twin sends only those commands of this batch that have no ID.
    MaintenanceOf(usize),
    /// The twin sends only those commands of this batch that have an ID.
    SequencesOf(usize),
}

/// A fork from before the first fault, which goes on to the end of the run.
#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) diverges_at: Time,
    /// The later batches, with the times at which the run has sent them.
    pub(crate) batches: Vec<(Time, Batch)>,
    /// When the clients of the run have connected to a restarted store.
    pub(crate) reconnections: Vec<Time>,
    pub(crate) dumps_at: Time,
}

/// A fork from the start of the run, which sends batches of its own.
#[derive(Debug)]
pub(crate) struct Trial {
    /// Replaces the seed of the primary's random numbers and latencies.
    pub(crate) seed: Option<u64>,
    /// What happens before the first batch.
    pub(crate) before: Option<Cause>,
    /// The batches to send. Their times count from the first one.
    pub(crate) batches: Vec<Batch>,
    /// What happens after the dump. A second dump follows it.
    pub(crate) after: Option<Cause>,
}

/// What a twin has seen since its divergence.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) dump: Rc<Dump>,
    /// The commands whose outcomes have arrived, in the order of their batches.
    pub(crate) outcomes: Vec<(Command, Reply)>,
    /// The second dump of a [`Trial`].
    pub(crate) later_dump: Option<Rc<Dump>>,
}

impl Observed {
    /// The owners with a command that may or may not be in the dump.
    pub(crate) fn uncertain(&self) -> BTreeSet<Owner> {
        let unknown = self.outcomes.iter().filter(|(_, reply)| matches!(reply, Reply::Unknown(_)));
        unknown.flat_map(|(command, _)| [command.owner, None]).collect()
    }
}

/// Makes the twins of a run that has ended. Each error is the reason why a twin has no dump.
#[derive(Clone, Copy)]
pub(crate) struct Twins<'a>(pub(crate) &'a Simulation);

impl Twins<'_> {
    pub(crate) fn twin(self, plan: Twin) -> Result<Observed, String> {
        let (twin, first) = self.fork(plan.diverges_at, |coordinator| {
            match plan.continuation {
                Continuation::Idle => {}
                Continuation::Restart => coordinator.tasks.extend([Task::Restart, Task::Recover]),
                Continuation::MaintenanceOf(batch) => coordinator.send_only(batch, Owner::is_none),
                Continuation::SequencesOf(batch) => coordinator.send_only(batch, Owner::is_some),
            }
            coordinator.tasks.extend([Task::Wait(plan.dumps_at), Task::Dump]);
        });
        observe(twin, first)
    }

    pub(crate) fn control(self, plan: Control) -> Result<Observed, String> {
        let (twin, first) = self.fork(plan.diverges_at, |coordinator| {
            let mut reconnections = plan.reconnections.into_iter().peekable();
            for (at, batch) in plan.batches {
                while let Some(earlier) = reconnections.next_if(|time| *time <= at) {
                    coordinator.plan_reconnection(earlier);
                }
                coordinator.tasks.push_back(Task::Wait(at));
                coordinator.plan_batch(batch);
            }
            for at in reconnections {
                coordinator.plan_reconnection(at);
            }
            coordinator.tasks.extend([Task::Wait(plan.dumps_at), Task::Dump]);
        });
        observe(twin, first)
    }

    pub(crate) fn trial(self, plan: Trial) -> Result<Observed, String> {
        let (mut twin, first) = self.fork(Time::ZERO, |coordinator| {
            let sequences = templates::sequences(&plan.batches);
            coordinator.dump_commands = dump_commands(&coordinator.store, sequences).into();
            // The machines take their seeds at time zero.
            coordinator.tasks.push_back(Task::Wait(Time::from_ns(1)));
            if let Some(cause) = plan.before {
                coordinator.plan_event(cause);
                coordinator.plan_reconnection(Time::ZERO);
            }
            coordinator.tasks.push_back(Task::StartClock);
            for batch in plan.batches {
                coordinator.plan_batch(batch);
            }
            coordinator.tasks.extend([Task::Settle, Task::Dump]);
            if let Some(cause) = plan.after {
                coordinator.plan_event(cause);
                coordinator.tasks.push_back(Task::Compare(cause, 0));
            }
        });
        if let Some(seed) = plan.seed {
            twin.run_until(Time::ZERO);
            let StoreCoordinator { config, store, .. } = twin.coordinator();
            let primary = config.name(store.primary.number()).to_owned();
            twin = twin.fork_with(&primary, &|kernel| kernel.reseed(seed));
        }
        observe(twin, first)
    }

    /// A twin with the tasks of `plan`, and the index of the first batch that ends in it.
    fn fork(
        self,
        diverges_at: Time,
        plan: impl FnOnce(&mut StoreCoordinator),
    ) -> (Simulation, usize) {
        let mut twin = self.0.twin(diverges_at);
        let now = twin.now();
        let coordinator = twin.coordinator::<StoreCoordinator>();
        coordinator.drop_plans(now);
        plan(coordinator);
        let first = coordinator.journal.responses.len();
        (twin, first)
    }
}

/// Runs a twin to its end.
fn observe(mut twin: Simulation, first_batch: usize) -> Result<Observed, String> {
    twin.run_until(Time::MAX);
    let StoreCoordinator { script, journal, tasks, .. } = &*twin.coordinator();
    // With tasks left, this would be the dump of a reconnection, and not the last one.
    let last_dump = if tasks.is_empty() { journal.settled.as_ref() } else { None };
    let Some(settled) = last_dump else {
        let interruption = twin.interruption();
        let reason = interruption.lines().next().unwrap_or_default();
        return Err(format!("a twin of the run has no dump: {reason}"));
    };

    let mut outcomes = Vec::new();
    for (batch, responses) in script.batches.iter().zip(&journal.responses).skip(first_batch) {
        let replies = responses.iter().map(|response| response.outcome.clone());
        outcomes.extend(batch.sent().cloned().zip(replies));
    }
    let dump = Rc::clone(&settled.dump);
    let is_later = |comparison: &&Comparison| comparison.at > journal.points[settled.point].at;
    let later = journal.comparisons.last().filter(is_later);
    Ok(Observed { dump, outcomes, later_dump: later.map(|later| Rc::clone(&later.dump)) })
}

impl StoreCoordinator {
    /// Forgets all that has not begun. The clients finish their open commands.
    fn drop_plans(&mut self, now: Time) {
        self.tasks.clear();
        if let Some(open) = &mut self.open
            && !matches!(open.task, Task::Send(_))
        {
            open.task = Task::Wait(open.began);
        }
        self.shift = Span::ZERO;
        self.healed = Some(now);
        self.retry = now;
        self.journal.settled = None;
        self.converged.clear();
    }

    /// Queues a batch in place of those of the script that have not begun.
    fn plan_batch(&mut self, batch: Batch) {
        let begun = self.journal.points.iter().filter(|point| point.batch.is_some()).count();
        let queued = self.tasks.iter().filter(|task| matches!(task, Task::Send(_))).count();
        let batches = &mut Rc::make_mut(&mut self.script).batches;
        batches.truncate(begun + queued);
        self.tasks.push_back(Task::Send(batches.len()));
        batches.push(batch);
    }

    fn send_only(&mut self, index: usize, is_sent: fn(&Owner) -> bool) {
        let mut batch = self.script.batches[index].clone();
        batch.commands.retain(|command| is_sent(&command.owner));
        self.plan_batch(batch);
    }

    /// A restart ends the sessions of the user's own client, and the dump that follows makes it
    /// connect again. A driver or a shell has a new connection for each batch anyway.
    fn plan_reconnection(&mut self, at: Time) {
        if self.store.transport == Transport::Client {
            self.tasks.extend([Task::Wait(at), Task::Disconnect, Task::Dump]);
        }
    }
}
