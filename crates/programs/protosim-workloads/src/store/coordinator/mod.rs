//! Sends the batches of a scenario, and dumps the store whenever there is something to compare.
//!
//! The coordinator works through a queue of [`Task`]s, one at a time. At first the queue holds the
//! batches. A stop of the store puts a recovery and a dump at its front, and the end of the faults
//! appends the final dumps. All results go into the [`Journal`], which is judged after the run.
//!
//! A *point* is a recorded moment between batches.

mod twins;

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind, Program};
use protosim_cluster::machine::{Execution, NodeCommand, output};
use protosim_cluster::property_names::REQUESTS_ANSWERED;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::Due;
use protosim_cluster::{Grace, Run, WarningSign, not_ready};
use protosim_engine::engine::{Intervention, Span, Time};
use protosim_engine::run::{Description, ERROR, Finding, FindingKind, Notice, Part, intern};
use protosim_kernel::Exit;
use serde_json::Value;

pub(super) use self::twins::{Continuation, Control, Observed, Trial, Twin, Twins};
use crate::store::cause::Cause;
use crate::store::client::CommandList;
use crate::store::dump::{self, Dump, Reply, Response};
use crate::store::journal::{self, Comparison, Journal, Point, Settled};
use crate::store::recorder::{Stop, StoreRecorder};
use crate::store::script::Script;
use crate::store::settings::{BACKUP, RESTORE, ROUND, Store};
use crate::store::templates::{self, Owner, SequenceId};

/// Violated when the `backup` or `restore` command fails.
const BACKUP_SUCCEEDS: &str = "backup";

/// The most words of an error in the name of its mark. Later ones often quote the command.
const ERROR_WORDS: usize = 7;

/// The most characters of a dump command in the headline of its failure.
const COMMAND_CHARS: usize = 80;

/// How many of the last lines of a failed backup or restore a report shows.
const OUTPUT_LINES: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    /// Send the batch at this position.
    Send(usize),
    BackUp(Time),
    /// Wait until the store is ready.
    Recover,
    /// Wait until all short deadlines of the store have passed.
    Settle,
    Wait(Time),
    /// Dump the state that the others are compared with.
    Dump,
    /// Dump a state for [`Comparison`], with its cause and its last point.
    Compare(Cause, usize),
    /// Plan the comparisons with the last dump.
    Conclude,
    Restart,
    Upgrade,
    Kill,
    LosePower,
    /// Stop the store for a restore.
    Stop,
    Restore,
    Start,
    /// Wait until the backup or the restore has ended.
    Join,
    /// Reset the connections of the clients.
    Disconnect,
    /// Let the times of the batches count from now.
    StartClock,
}

/// What puts the backup in the place of the store's files.
const RESTORE_TASKS: [Task; 6] =
    [Task::Stop, Task::Restore, Task::Join, Task::Start, Task::Recover, Task::Settle];

/// A task whose commands the clients are sending.
#[derive(Clone, Copy, Debug)]
struct OpenTask {
    task: Task,
    began: Time,
}

/// The backup or restore command, while it runs on the primary.
#[derive(Clone, Copy, Debug)]
struct RunningCommand {
    key: &'static str,
    /// The machine's count of executions before this one. It grows when the command starts.
    earlier_executions: u32,
}

/// The range of the journal's points whose state a backup may contain.
#[derive(Clone, Copy, Debug)]
struct Backup {
    first: usize,
    /// `None` while the backup runs.
    last: Option<usize>,
}

/// A command that reads one part of a dump.
#[derive(Debug)]
struct DumpCommand {
    owner: Owner,
    /// The command's key in `[workload.store.dump]`.
    name: String,
    text: String,
}

#[derive(Clone, Debug)]
pub(crate) struct StoreCoordinator {
    pub(super) config: Arc<Config>,
    pub(super) store: Arc<Store>,
    pub(super) script: Rc<Script>,
    /// The number of clients in this run.
    pub(super) clients: u8,
    pub(crate) journal: Journal,
    tasks: VecDeque<Task>,
    open: Option<OpenTask>,
    /// The commands of a whole dump.
    dump_commands: Rc<[DumpCommand]>,
    /// When the last task ended.
    waiting_since: Time,
    /// When the store last finished a batch or a recovery.
    idle_since: Time,
    /// No dump begins before this time.
    retry: Time,
    /// How much later than planned the batches are.
    shift: Span,
    /// How many of the recorder's stops have been handled.
    stops: usize,
    command: Option<RunningCommand>,
    backup: Option<Backup>,
    /// The parts of a replica's dump that have converged. They are not read again.
    converged: Dump,
    /// When the faults have stopped.
    healed: Option<Time>,
    /// Set if the present dump has missed its deadline.
    grace: Option<Grace>,
}

impl StoreCoordinator {
    pub(crate) fn new(config: &Arc<Config>, store: &Arc<Store>, scenario: &Scenario) -> Self {
        let script = Script::of(scenario);
        let mut tasks: VecDeque<_> = (0..script.batches.len()).map(Task::Send).collect();
        if let Some(at) = script.backup {
            let earlier = script.batches.iter().take_while(|batch| batch.at < at).count();
            tasks.insert(earlier, Task::BackUp(at));
        }
        Self {
            store: Arc::clone(store),
            dump_commands: dump_commands(store, templates::sequences(&script.batches)).into(),
            script: Rc::new(script),
            clients: scenario.names().clients,
            config: Arc::clone(config),
            journal: Journal::default(),
            tasks,
            open: None,
            waiting_since: Time::ZERO,
            idle_since: Time::ZERO,
            retry: Time::ZERO,
            shift: Span::ZERO,
            stops: 0,
            command: None,
            backup: None,
            converged: Dump::new(),
            healed: None,
            grace: None,
        }
    }

    /// The faults have stopped, so each task must end in time, and the last dumps follow.
    pub(crate) fn conclude(&mut self, now: Time) {
        if self.healed.is_some() {
            return;
        }
        self.healed = Some(now);
        if self.store.dump.is_empty() {
            return;
        }
        if let Some(age) = self.store.durability.as_ref().and_then(|promise| promise.age)
            && self.script.ending.cause().is_abrupt()
        {
            // Even an idle store must sync its last commands in time.
            self.tasks.push_back(Task::Wait(now.plus(age)));
        }
        self.tasks.extend([Task::Join, Task::Settle, Task::Dump, Task::Conclude]);
    }

    /// Does what is due.
    pub(crate) fn step(&mut self, run: &mut Run<'_>) -> Due {
        let now = run.world.now();
        let soon = now.plus(self.config.timeout.percent(1));
        if let Some(OpenTask { task, began }) = self.open {
            let Some(responses) = self.collect(run, task) else { return Ok(Some(soon)) };
            self.open = None;
            if let Task::Send(_) = task {
                self.end_batch(run, responses);
            } else if let Task::Dump | Task::Compare(..) = task {
                self.end_dump(run, task, began, &responses)?;
            }
        }

        self.notice_stops(run);
        self.watch_command(run)?;

        while let Some(&task) = self.tasks.front() {
            let due = match task {
                Task::Send(batch) => self.script.batches[batch].at.plus(self.shift),
                Task::BackUp(at) => at.plus(self.shift),
                Task::Settle => self.idle_since.plus(self.store.settle),
                Task::Wait(time) => time,
                Task::Dump | Task::Compare(..) => self.retry,
                Task::Recover | Task::Join if !self.has_waited(run, task)? => soon,
                Task::Recover
                | Task::Join
                | Task::Conclude
                | Task::Restart
                | Task::Upgrade
                | Task::Kill
                | Task::LosePower
                | Task::Stop
                | Task::Restore
                | Task::Start
                | Task::Disconnect
                | Task::StartClock => now,
            };
            if now < due {
                return Ok(Some(due));
            }
            self.tasks.pop_front();
            if self.begin(run, task) {
                return Ok(Some(soon));
            }
            self.waiting_since = now;
        }
        Ok(None)
    }

    pub(super) fn is_dumping(&self) -> bool {
        self.open.is_some_and(|open| matches!(open.task, Task::Dump | Task::Compare(..)))
    }

    /// Whether the task has used up its time.
    fn is_overdue(&self, now: Time) -> bool {
        self.healed.is_some_and(|at| {
            now.since(at.max(self.waiting_since)) >= self.config.recovery_timeout()
        })
    }

    /// Whether the wait of a `Recover` or a `Join` is over. Fails if it takes too long.
    fn has_waited(&self, run: &Run<'_>, task: Task) -> Result<bool, Box<Finding>> {
        let node = self.store.primary;
        let limit = self.config.recovery_timeout();
        let is_ready =
            run.world.process(node).is_some_and(|primary| primary.supervisor().is_ready());
        match (task, self.command) {
            (Task::Join, None) => Ok(true),
            (Task::Recover, _) if is_ready => Ok(true),
            _ if !self.is_overdue(run.world.now()) => Ok(false),
            (Task::Join, Some(RunningCommand { key, .. })) => {
                Err(self.command_fails(run, key, &format!("does not finish within {limit}")))
            }
            _ => Err(not_ready(run.world, node, &format!("{limit} after its stop")).into()),
        }
    }

    /// Returns whether the machines must act before the next task.
    fn begin(&mut self, run: &mut Run<'_>, task: Task) -> bool {
        let now = run.world.now();
        let node = self.store.primary;
        let machine = Arc::clone(&run.world.view().latest(node).supervisor().config);
        let stop = |run: &mut Run<'_>, what: &str| {
            run.notify(Notice::PhaseBegins(&format!("{} {what}", machine.name)));
            run.world.monitor_mut().observer_mut::<StoreRecorder>().expect_stop();
        };
        let restart = |run: &mut Run<'_>, how: Intervention, what: &str| {
            stop(run, what);
            run.world.intervene(node, how);
            run.world.intervene(node, Intervention::Start);
        };

        match task {
            Task::Send(batch) => {
                self.journal.points.push(Point { at: now, batch: Some(batch) });
                self.send(run, task);
            }
            Task::Dump => {
                self.journal.settled = None;
                self.send(run, task);
            }
            Task::Compare(..) => self.send(run, task),
            Task::BackUp(_) => {
                self.backup = Some(Backup { first: self.journal.points.len(), last: None });
                self.journal.points.push(Point { at: now, batch: None });
                self.execute(run, BACKUP, &machine.commands[BACKUP]);
                return false;
            }
            Task::Conclude => {
                self.plan_comparisons(run);
                return false;
            }
            Task::Restart => restart(run, Intervention::Terminate, "restarts gracefully"),
            Task::Upgrade => restart(run, Intervention::Upgrade, "is upgraded"),
            Task::Kill => restart(run, Intervention::Kill, "is killed, and restarts"),
            Task::LosePower => {
                stop(run, "loses its power");
                run.world.crash(node);
                run.world.restart(node);
            }
            Task::Stop => {
                stop(run, "is stopped, and its backup is restored");
                run.world.intervene(node, Intervention::Kill);
            }
            Task::Restore => self.execute(run, RESTORE, &machine.commands[RESTORE]),
            Task::Start => _ = run.world.intervene(node, Intervention::Start),
            Task::Recover => {
                self.idle_since = now;
                return false;
            }
            Task::Disconnect => disconnect_clients(run),
            Task::StartClock => self.shift = now.since(Time::ZERO),
            Task::Settle | Task::Wait(_) | Task::Join => return false,
        }
        true
    }

    /// Queues the final dumps: of each replica, and of the primary after a restore or a restart.
    fn plan_comparisons(&mut self, run: &mut Run<'_>) {
        // Unlike the machine's own copy, this list obeys `--only-faults`.
        let faults = self.config.machines[self.store.primary.index()].faults.clone();
        let last = self.journal.points.len() - 1;
        let replicas = self.config.load.servers[1..].iter();
        self.tasks.extend(replicas.map(|server| Task::Compare(Cause::Replica(*server), last)));

        // A restart might sync the backup, and so hide that it was not durable.
        if let Some(Backup { first, last: Some(last) }) = self.backup {
            if faults.contains(&FaultKind::PowerLoss) {
                self.tasks.push_back(Task::LosePower);
            }
            self.tasks.extend(RESTORE_TASKS);
            self.tasks.push_back(Task::Compare(Cause::Restore(first), last));
        } else if faults.contains(&self.script.ending.kind()) {
            let cause = self.script.ending.cause();
            self.plan_event(cause);
            self.tasks.push_back(Task::Compare(cause, last));
        }

        let has_disk_errors = !self.journal.disk_errors.is_empty();
        if self.tasks.is_empty() && self.journal.comparisons.is_empty() && !has_disk_errors {
            run.waive("the state: no dump was compared, as `terminate` is not allowed");
        }
        if self.script.backup.is_some() && self.backup.is_none() {
            run.waive("the backup: a fault interrupted it");
        }
    }

    /// Queues what brings a cause about while the store is at rest.
    fn plan_event(&mut self, cause: Cause) {
        match cause {
            Cause::Restart => self.tasks.extend([Task::Restart, Task::Recover]),
            Cause::Upgrade => self.tasks.extend([Task::Upgrade, Task::Recover]),
            Cause::Kill => self.tasks.extend([Task::Kill, Task::Recover]),
            Cause::PowerLoss => self.tasks.extend([Task::LosePower, Task::Recover]),
            Cause::Restore(_) => {
                self.tasks.extend([Task::BackUp(Time::ZERO), Task::Join]);
                self.tasks.extend(RESTORE_TASKS);
            }
            Cause::Replica(_) | Cause::Faults => {}
        }
    }

    /// After a stop of the store, no batch is sent until its state has been dumped.
    fn notice_stops(&mut self, run: &Run<'_>) {
        let StoreRecorder { stops, first_fault, disk_errors, .. } = run.world.monitor().observer();
        self.journal.first_fault = *first_fault;
        self.journal.disk_errors.clone_from(disk_errors);
        let new_stops = &stops[self.stops..];
        self.stops = stops.len();
        for &Stop { at, mut cause } in new_stops {
            // An interrupted backup promises nothing.
            if self.command.take().is_some() {
                self.backup = None;
            }

            // If the previous stop has not been dumped yet, both share one comparison.
            self.tasks.pop_front_if(|task| *task == Task::Recover);
            self.tasks.pop_front_if(|task| *task == Task::Settle);
            let mut last = self.journal.points.len();
            if let Some(&Task::Compare(earlier, point)) = self.tasks.front() {
                cause = cause.max(earlier);
                last = point;
                self.tasks.pop_front();
            } else {
                self.journal.points.push(Point { at, batch: None });
            }

            if !self.store.dump.is_empty() {
                self.tasks.push_front(Task::Compare(cause, last));
                self.tasks.push_front(Task::Settle);
            }
            self.tasks.push_front(Task::Recover);
        }
    }

    fn execute(&mut self, run: &mut Run<'_>, key: &'static str, program: &Arc<Program>) {
        let node = self.store.primary;
        let earlier_executions = run.world.view().latest(node).executions;
        self.command = Some(RunningCommand { key, earlier_executions });
        run.world.command(node, NodeCommand::Exec(Arc::clone(program)));
    }

    /// Notices the end of the backup or the restore, which must succeed.
    fn watch_command(&mut self, run: &Run<'_>) -> Result<(), Box<Finding>> {
        let node = run.world.view().latest(self.store.primary);
        let Some(RunningCommand { key, earlier_executions }) = self.command else { return Ok(()) };
        if node.executions <= earlier_executions {
            // It has not started, so the exit code is that of an earlier command.
            return Ok(());
        }
        match (node.execution.exit, &mut self.backup) {
            (None, _) => return Ok(()),
            (Some(Exit::Code(0)), Some(Backup { last, .. })) => {
                last.get_or_insert(self.journal.points.len());
            }
            (Some(_), _) => return Err(self.command_fails(run, key, "fails")),
        }
        self.command = None;
        Ok(())
    }

    fn command_fails(&self, run: &Run<'_>, key: &str, how: &str) -> Box<Finding> {
        let node = run.world.view().latest(self.store.primary);
        let Execution { stdout, stderr, .. } = &node.execution;
        let lines = if stderr.is_empty() { stdout } else { stderr };
        let headline = format!("`{key}` {how} on {}.", node.supervisor().config.name);
        let last_lines = &lines[lines.len().saturating_sub(OUTPUT_LINES)..];
        let message = Description::new(headline).with(Part::log(last_lines));
        Box::new(Finding {
            kind: FindingKind::NoProgress,
            property: BACKUP_SUCCEEDS,
            test: None,
            place: format!("`{key}` fails"),
            message,
            at: run.world.now(),
        })
    }

    /// The commands of the next dump.
    fn unconverged_commands(&self) -> impl Iterator<Item = &DumpCommand> {
        self.dump_commands.iter().filter(|command| !self.converged.contains_key(&command.owner))
    }

    /// Gives each client its share of a batch or a dump.
    fn send(&mut self, run: &mut Run<'_>, task: Task) {
        let clients: Vec<_> = run.clients().collect();
        for &(client, node) in &clients {
            let list = self.share(task, client.into(), clients.len());
            if list.commands.is_empty() {
                // `collect` waits for a report from every client.
                let recorder = run.world.monitor_mut().observer_mut::<StoreRecorder>();
                recorder.responses.insert(node, Arc::default());
            } else {
                run.world.command(node, NodeCommand::Message(Arc::new(list)));
            }
        }
        self.open = Some(OpenTask { task, began: run.world.now() });
    }

    /// The commands of one client. The first one sends all those of a dump.
    fn share(&self, task: Task, client: usize, client_count: usize) -> CommandList {
        let mut list =
            CommandList { server: self.store.primary.number(), batch: None, commands: Vec::new() };
        if let Task::Compare(Cause::Replica(replica), _) = task {
            list.server = replica;
        }

        if let Task::Send(index) = task {
            let batch = &self.script.batches[index];
            list.batch = Some(batch.at);
            let senders = batch.senders(client_count);
            for round in 0..batch.rounds {
                let round = round.to_string();
                for (command, sender) in batch.commands.iter().zip(&senders) {
                    if *sender == client {
                        list.commands.push(command.text.replace(ROUND, &round));
                    }
                }
            }
        } else if client == 0 {
            list.commands.extend(self.unconverged_commands().map(|command| command.text.clone()));
        }
        list
    }

    /// The outcomes in the order of the commands, if all clients have reported theirs.
    fn collect(&self, run: &mut Run<'_>, task: Task) -> Option<Arc<[Response]>> {
        let count = run.clients().count();
        let responses = &mut run.world.monitor_mut().observer_mut::<StoreRecorder>().responses;
        if responses.len() < count {
            return None;
        }
        let mut lists: Vec<_> = std::mem::take(responses).into_values().collect();
        if let Task::Send(batch) = task
            && count > 1
        {
            // Undoes the split that `share` has made.
            let mut lists: Vec<_> = lists.iter().map(|list| list.iter().cloned()).collect();
            let batch = &self.script.batches[batch];
            let senders = batch.senders(count).repeat(batch.rounds as usize);
            return senders.into_iter().map(|sender| lists[sender].next()).collect();
        }
        Some(lists.swap_remove(0))
    }

    /// Records a dump. One that is incomplete, or from a lagging replica, is retried for a while.
    fn end_dump(
        &mut self,
        run: &mut Run<'_>,
        task: Task,
        began: Time,
        responses: &[Response],
    ) -> Result<(), Box<Finding>> {
        let now = run.world.now();
        if task == Task::Dump
            && responses.iter().all(|response| matches!(response.outcome, Reply::Error(_)))
        {
            run.waive("the state: every dump command failed");
        }
        mark_success(run, Store::DUMP_SUCCEEDS, responses);
        let limit = self.config.recovery_timeout();
        let mut dump = self.read_dump(responses);
        let mut is_done = dump.is_ok();
        if let Task::Compare(Cause::Replica(_), _) = task
            && let Some(Settled { dump: settled, .. }) = &self.journal.settled
            && let Ok(dump) = &mut dump
        {
            let commands = journal::commands(&self.script.batches);
            let agrees = |owner: &Owner, tree: &mut Value| {
                journal::agree(&self.store, &commands, *owner, [&settled[owner], tree])
            };
            self.converged.extend(dump.extract_if(.., agrees));
            is_done = dump.is_empty();
        }

        self.warn_of_dump(run, task, is_done);
        if !is_done && let Some(retry) = self.next_attempt(run) {
            self.retry = retry;
            self.tasks.push_front(task);
            return Ok(());
        }
        if let Some(grace) = self.grace.take()
            && is_done
        {
            let event = if let Task::Compare(Cause::Replica(replica), _) = task {
                format!("{} catches up", self.config.name(replica))
            } else {
                "The dump succeeds".to_owned()
            };
            return Err(grace.finding(run.world, &event, "recovery"));
        }

        let mut dump = dump.map_err(|reason| {
            // An explanation of the hang may follow, which would bury the reason.
            let message =
                Description::new(format!("The dump fails for {limit} without faults: {reason}"));
            Finding {
                kind: FindingKind::NoProgress,
                property: REQUESTS_ANSWERED,
                test: None,
                place: "the dump fails".to_owned(),
                message,
                at: now,
            }
        })?;
        dump.append(&mut self.converged);
        let dump = Rc::new(dump);
        self.waiting_since = now;
        let Task::Compare(cause, last) = task else {
            self.journal.settled = Some(Settled { point: self.journal.points.len(), dump });
            self.journal.points.push(Point { at: began, batch: None });
            return Ok(());
        };

        run.world.monitor_mut().mark(Store::COMPARISON);
        let pause = self.store.pause;
        let stopped = self.journal.points[last].at;
        let starts = &run.world.monitor().observer::<StoreRecorder>().starts;
        let restarted = starts.iter().copied().find(|start| *start > stopped);
        self.journal.comparisons.push(Comparison { cause, last, restarted, at: began, dump });
        // In whole pauses, so that `likely_divergences` can predict the times of later batches.
        let pauses = now.since(stopped).as_ns().div_ceil(pause.as_ns());
        self.shift = self.shift.plus(pause.times(pauses));
        Ok(())
    }

    /// When to repeat a dump that is incomplete or lags behind. `None` if its time is up.
    fn next_attempt(&mut self, run: &Run<'_>) -> Option<Time> {
        let now = run.world.now();
        let limit = self.config.recovery_timeout();
        if self.is_overdue(now) {
            let deadline = self.healed?.max(self.waiting_since).plus(limit);
            return self.grace.get_or_insert_with(|| Grace::new(deadline)).next_poll(run.world);
        }
        // Exponential backoff, with a last attempt at about the deadline.
        let waited = now.since(self.waiting_since);
        let pause = waited.times(2).max(self.config.timeout.percent(20));
        let left = Span::from_ns(limit.as_ns().saturating_sub(waited.as_ns()));
        Some(now.plus(pause.min(left.max(self.config.timeout))))
    }

    /// Tells the search whether a dump must be repeated although the faults have stopped.
    fn warn_of_dump(&self, run: &Run<'_>, task: Task, is_done: bool) {
        let Some(healed) = self.healed else { return };
        let what = if let Task::Compare(Cause::Replica(replica), _) = task {
            format!("{} to catch up", self.config.name(replica))
        } else {
            "a complete dump".to_owned()
        };
        let since = healed.max(self.waiting_since);
        run.world.monitor().warn(if is_done {
            WarningSign::WaitEnded("dump")
        } else {
            WarningSign::Waiting { kind: "dump", what, since }
        });
    }

    /// Records the outcomes of a batch. Each distinct error becomes a coverage mark.
    fn end_batch(&mut self, run: &mut Run<'_>, responses: Arc<[Response]>) {
        let monitor = run.world.monitor_mut();
        for response in &*responses {
            monitor.count_requests(u64::from(!matches!(response.outcome, Reply::Unknown(_))));
            if let Reply::Error(error) = &response.outcome {
                let gist = output::constant(error);
                let gist = gist.split(' ').take(ERROR_WORDS).collect::<Vec<_>>().join(" ");
                monitor.mark(intern(&format!("{ERROR}{gist}")));
            }
        }
        mark_success(run, Store::COMMAND_SUCCEEDS, &responses);

        self.journal.responses.push(responses);
        self.waiting_since = run.world.now();
        self.idle_since = run.world.now();

        let mut all = self.journal.responses.iter().flat_map(|responses| responses.iter());
        if self.journal.responses.len() == self.script.batches.len()
            && !all.any(|response| matches!(response.outcome, Reply::Ok(_)))
        {
            run.waive("the store: every command failed");
        }
    }

    /// The error is the reason of an unknown outcome.
    fn read_dump(&self, responses: &[Response]) -> Result<Dump, String> {
        let mut dump = Dump::new();
        for (DumpCommand { owner, name, text }, response) in
            self.unconverged_commands().zip(responses)
        {
            dump.entry(*owner).or_insert(Value::Null)[name] = match &response.outcome {
                Reply::Ok(value) => value.clone(),
                Reply::Error(error) => dump::error(error),
                Reply::Unknown(reason) => {
                    return Err(format!("`{}`: {reason}", dump::shortened(text, COMMAND_CHARS)));
                }
            };
        }
        Ok(dump)
    }
}

fn mark_success(run: &mut Run<'_>, mark: &'static str, responses: &[Response]) {
    if responses.iter().any(|response| matches!(response.outcome, Reply::Ok(_))) {
        run.world.monitor_mut().mark(mark);
    }
}

fn disconnect_clients(run: &mut Run<'_>) {
    for (_, node) in run.clients() {
        run.world.intervene(node, Intervention::Outage { silent: false });
        run.world.intervene(node, Intervention::EndOutage { silent: false });
    }
}

/// The commands that read the shared state, followed by those for each sequence.
fn dump_commands(store: &Store, sequences: Vec<SequenceId>) -> Vec<DumpCommand> {
    let mut commands = Vec::new();
    for owner in std::iter::once(None).chain(sequences.into_iter().map(Some)) {
        let id = owner.map(|id| id.to_string()).unwrap_or_default();
        for (name, template) in &store.dump {
            if template.has_id() == owner.is_some() {
                commands.push(DumpCommand { owner, name: name.clone(), text: template.plain(&id) });
            }
        }
    }
    commands
}
