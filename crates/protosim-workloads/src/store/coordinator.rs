//! Sends the batches of a scenario, and dumps the store whenever there is something to compare.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind, Program};
use protosim_cluster::machine::{Execution, NodeCommand, output};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::Due;
use protosim_cluster::{Run, not_ready};
use protosim_engine::engine::{Intervention, Span, Time};
use protosim_engine::run::{ERROR, Finding, FindingKind, Notice, intern};
use protosim_kernel::Exit;
use serde_json::{Value, json};

use super::cause::Cause;
use super::client::CommandList;
use super::dump::{Dump, Reply, Response};
use super::journal::{self, Comparison, Journal, Point, Twin};
use super::recorder::StoreRecorder;
use super::script::Script;
use super::settings::{BACKUP, RESTORE, Store};
use super::templates::{self, Owner, SequenceId};

/// The most words of an error in the name of its mark. Later ones often quote the command.
const ERROR_WORDS: usize = 7;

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
    LosePower,
    /// Stop the store for a restore.
    Stop,
    Restore,
    Start,
    /// Wait until the backup or the restore has ended.
    Join,
}

#[derive(Clone, Debug)]
pub(crate) struct Loader {
    pub(super) config: Arc<Config>,
    pub(super) store: Arc<Store>,
    pub(super) script: Rc<Script>,
    /// The number of clients in this run.
    pub(super) clients: u8,
    pub(crate) journal: Journal,
    tasks: VecDeque<Task>,
    /// The task whose commands the clients have, and since when.
    open: Option<(Task, Time)>,
    /// When the last task has ended, and when the store has last been busy.
    since: Time,
    busy: Time,
    /// No task begins before this time.
    retry: Time,
    /// How much later than planned the batches are.
    shift: Span,
    /// The number of stops that it has seen.
    stops: usize,
    /// The key of the command that runs on the store, and the number of those before it.
    command: Option<(&'static str, u32)>,
    /// The first and the last point of the backup. It has no last one while it runs.
    backup: Option<(usize, Option<usize>)>,
    /// The parts of a replica's dump that have converged. They are not read again.
    converged: Dump,
    /// When the faults have stopped.
    healed: Option<Time>,
}

impl Loader {
    pub(crate) fn new(config: &Arc<Config>, store: &Arc<Store>, scenario: &Scenario) -> Self {
        let script = Script::of(scenario);
        let mut tasks: VecDeque<_> = (0..script.batches.len()).map(Task::Send).collect();
        if let Some(at) = script.backup {
            let earlier = script.batches.iter().take_while(|batch| batch.at < at).count();
            tasks.insert(earlier, Task::BackUp(at));
        }
        Self {
            store: Arc::clone(store),
            script: Rc::new(script),
            clients: scenario.names().clients,
            config: Arc::clone(config),
            journal: Journal::default(),
            tasks,
            open: None,
            since: Time::ZERO,
            busy: Time::ZERO,
            retry: Time::ZERO,
            shift: Span::ZERO,
            stops: 0,
            command: None,
            backup: None,
            converged: Dump::new(),
            healed: None,
        }
    }

    /// The faults have stopped, so each task must end in time, and the last dumps follow.
    pub(crate) fn conclude(&mut self, now: Time) {
        if self.healed.is_some() {
            return;
        }
        self.healed = Some(now);
        if !self.store.dump.is_empty() {
            self.tasks.extend([Task::Join, Task::Settle, Task::Dump, Task::Conclude]);
        }
    }

    /// Drops all plans, and does what the twin must do. Its dump is the settled one.
    pub(crate) fn become_twin(&mut self, now: Time, twin: Twin) {
        let restart = [Task::Restart, Task::Recover].into_iter().filter(|_| twin.restarts);
        self.tasks = restart.chain([Task::Wait(twin.dumps_at), Task::Dump]).collect();
        self.open = self.open.map(|(_, at)| (Task::Wait(at), at));
        (self.healed, self.retry, self.journal.settled) = (Some(now), now, None);
        self.converged.clear();
    }

    /// Does what is due.
    pub(crate) fn step(&mut self, run: &mut Run<'_>) -> Due {
        let now = run.world.now();
        let soon = now.plus(self.config.timeout.percent(1));
        if let Some((task, began)) = self.open {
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
                Task::Settle => self.busy.plus(self.store.settle),
                Task::Wait(time) => time,
                Task::Dump | Task::Compare(..) => self.retry,
                Task::Recover | Task::Join if !self.has_waited(run, task)? => soon,
                Task::Recover
                | Task::Join
                | Task::Conclude
                | Task::Restart
                | Task::LosePower
                | Task::Stop
                | Task::Restore
                | Task::Start => now,
            };
            if now < due {
                return Ok(Some(due));
            }
            self.tasks.pop_front();
            if self.begin(run, task) {
                return Ok(Some(soon));
            }
            self.since = now;
        }
        Ok(None)
    }

    /// Whether the task has used up its time.
    fn is_overdue(&self, now: Time) -> bool {
        self.healed
            .is_some_and(|at| now.since(at.max(self.since)) >= self.config.recovery_timeout())
    }

    fn has_waited(&self, run: &Run<'_>, task: Task) -> Result<bool, Box<Finding>> {
        let (node, patience) = (self.store.primary, self.config.recovery_timeout());
        let is_ready = run.world.process(node).is_some_and(|it| it.supervisor().is_ready());
        match (task, self.command) {
            (Task::Join, None) => Ok(true),
            (Task::Recover, _) if is_ready => Ok(true),
            _ if !self.is_overdue(run.world.now()) => Ok(false),
            (Task::Join, Some((key, _))) => {
                Err(self.command_fails(run, key, &format!("does not end within {patience}")))
            }
            _ => Err(not_ready(run.world, node, &format!("{patience} after its stop")).into()),
        }
    }

    /// Returns whether the machines must act before the next task.
    fn begin(&mut self, run: &mut Run<'_>, task: Task) -> bool {
        let (now, node) = (run.world.now(), self.store.primary);
        let machine = Arc::clone(&run.world.view().latest(node).supervisor().config);
        let announce = |run: &mut Run<'_>, what: &str| {
            run.notify(Notice::PhaseBegins(&format!("{} {what}", machine.name)));
        };
        match task {
            Task::Send(batch) => {
                self.journal.points.push(Point { at: now, batch: Some(batch) });
                self.send(run, task);
            }
            Task::Dump | Task::Compare(..) => self.send(run, task),
            Task::BackUp(_) => {
                self.backup = Some((self.journal.points.len(), None));
                self.journal.points.push(Point { at: now, batch: None });
                self.execute(run, BACKUP, &machine.commands[BACKUP]);
                return false;
            }
            Task::Conclude => {
                self.plan_comparisons(&machine.faults);
                if self.tasks.is_empty() && self.journal.comparisons.is_empty() {
                    run.waive("the state: no dump was compared, as `terminate` is not allowed");
                }
                if self.script.backup.is_some() && self.backup.is_none() {
                    run.waive("the backup: a fault has interrupted it");
                }
                return false;
            }
            Task::Restart => {
                announce(run, "restarts gracefully");
                run.world.intervene(node, Intervention::Terminate);
                run.world.intervene(node, Intervention::Start);
            }
            Task::LosePower => {
                run.world.crash(node);
                run.world.restart(node);
            }
            Task::Stop => {
                announce(run, "is stopped, and its backup is restored");
                run.world.intervene(node, Intervention::Kill);
            }
            Task::Restore => self.execute(run, RESTORE, &machine.commands[RESTORE]),
            Task::Start => _ = run.world.intervene(node, Intervention::Start),
            Task::Recover => {
                self.busy = now;
                return false;
            }
            Task::Settle | Task::Wait(_) | Task::Join => return false,
        }
        true
    }

    fn plan_comparisons(&mut self, faults: &[FaultKind]) {
        let last = self.journal.points.len() - 1;
        let replicas = self.config.load.servers[1..].iter();
        self.tasks.extend(replicas.map(|server| Task::Compare(Cause::Replica(*server), last)));
        // A restart might sync the backup, and so hide that it was not durable.
        if let Some((first, Some(last))) = self.backup {
            self.tasks.extend(faults.contains(&FaultKind::PowerLoss).then_some(Task::LosePower));
            self.tasks.extend([Task::Stop, Task::Restore, Task::Join, Task::Start, Task::Recover]);
            self.tasks.extend([Task::Settle, Task::Compare(Cause::Restore(first), last)]);
        } else if faults.contains(&FaultKind::Terminate) {
            self.tasks.extend([Task::Restart, Task::Recover, Task::Compare(Cause::Restart, last)]);
        }
    }

    /// After a stop of the store, no batch is sent until its state has been dumped.
    fn notice_stops(&mut self, run: &Run<'_>) {
        let stops = &run.world.monitor().recorder::<StoreRecorder>().stops;
        for &(at, mut cause) in &stops[std::mem::replace(&mut self.stops, stops.len())..] {
            if self.command.take().is_some() {
                self.backup = None;
            }
            self.tasks.pop_front_if(|task| *task == Task::Recover);
            self.tasks.pop_front_if(|task| *task == Task::Settle);
            let mut last = self.journal.points.len();
            if let Some(&Task::Compare(earlier, point)) = self.tasks.front() {
                (cause, last) = (cause.max(earlier), point);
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
        self.command = Some((key, run.world.view().latest(node).executions));
        run.world.command(node, NodeCommand::Exec(Arc::clone(program)));
    }

    fn watch_command(&mut self, run: &Run<'_>) -> Result<(), Box<Finding>> {
        let node = run.world.view().latest(self.store.primary);
        let Some((key, _)) = self.command.filter(|(_, earlier)| node.executions > *earlier) else {
            return Ok(());
        };
        match (node.execution.exit, &mut self.backup) {
            (None, _) => return Ok(()),
            (Some(Exit::Code(0)), Some((_, last))) => {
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
        let mut message = format!("`{key}` {how} on {}.\n", node.supervisor().config.name);
        message
            .extend(lines[lines.len().saturating_sub(8)..].iter().map(|it| format!("\n    {it}")));
        let (kind, place) = (FindingKind::NoProgress, format!("`{key}` fails"));
        Box::new(Finding { kind, property: "backup", place, message, at: run.world.now() })
    }

    /// The commands of a dump, with their owners and names.
    fn dump_commands(&self) -> Vec<(Owner, &str, String)> {
        let (ids, mut commands) = (templates::sequences(&self.script.batches), Vec::new());
        let owners = std::iter::once(None).chain(ids.into_iter().map(Some));
        for owner in owners.filter(|owner| !self.converged.contains_key(owner)) {
            let id = owner.map(|id| id.to_string()).unwrap_or_default();
            let parts = self.store.dump.iter().filter(|it| it.1.has_id() == owner.is_some());
            commands.extend(parts.map(|(name, template)| (owner, &**name, template.plain(&id))));
        }
        commands
    }

    fn send(&mut self, run: &mut Run<'_>, task: Task) {
        let script = &self.script;
        let mut server = self.store.primary.number();
        if let Task::Compare(Cause::Replica(replica), _) = task {
            server = replica;
        }
        let clients: Vec<_> = run.clients().collect();
        for (client, node) in clients.iter().copied() {
            let (batch, commands) = if let Task::Send(batch) = task {
                let batch = &script.batches[batch];
                let is_own = |it: &&String| {
                    client_of(SequenceId::of(it), clients.len()) == usize::from(client)
                };
                (Some(batch.at), batch.commands.iter().filter(is_own).cloned().collect())
            } else if client == 0 {
                (None, self.dump_commands().into_iter().map(|it| it.2).collect())
            } else {
                (None, Vec::new())
            };
            if commands.is_empty() {
                let recorder = run.world.monitor_mut().recorder_mut::<StoreRecorder>();
                recorder.responses.insert(node, Arc::default());
            } else {
                run.world.command(
                    node,
                    NodeCommand::Message(Arc::new(CommandList { server, batch, commands })),
                );
            }
        }
        self.open = Some((task, run.world.now()));
    }

    /// The outcomes in the order of the commands, if all clients have reported theirs.
    fn collect(&self, run: &mut Run<'_>, task: Task) -> Option<Arc<[Response]>> {
        let count = run.clients().count();
        let responses = &mut run.world.monitor_mut().recorder_mut::<StoreRecorder>().responses;
        if responses.len() < count {
            return None;
        }
        let mut lists: Vec<_> = std::mem::take(responses).into_values().collect();
        let (Task::Send(batch), 2..) = (task, count) else { return Some(lists.swap_remove(0)) };
        let mut lists: Vec<_> = lists.iter().map(|list| list.iter().cloned()).collect();
        let owners = self.script.batches[batch].owners();
        owners.map(|owner| lists[client_of(owner, count)].next()).collect()
    }

    fn end_dump(
        &mut self,
        run: &mut Run<'_>,
        task: Task,
        began: Time,
        responses: &[Response],
    ) -> Result<(), Box<Finding>> {
        let now = run.world.now();
        let cause = if let Task::Compare(cause, last) = task { Some((cause, last)) } else { None };
        if cause.is_none() && responses.iter().all(|it| matches!(it.outcome, Reply::Error(_))) {
            run.waive("the state: no command of the dump has succeeded");
        }
        let patience = self.config.recovery_timeout();
        let mut dump = self.read_dump(responses);
        let mut is_done = dump.is_ok();
        if let (Some((Cause::Replica(_), _)), Some((_, settled)), Ok(dump)) =
            (cause, &self.journal.settled, &mut dump)
        {
            let commands = journal::commands(&self.script.batches);
            let agrees = |owner: &Owner, tree: &mut Value| {
                journal::agree(&self.store, &commands, *owner, [&settled[owner], tree])
            };
            self.converged.extend(dump.extract_if(.., agrees));
            is_done = dump.is_empty();
        }
        if !is_done && !self.is_overdue(now) {
            let waited = now.since(self.since);
            let pause = waited.times(2).max(self.config.timeout.percent(20));
            let left = Span::from_ns(patience.as_ns().saturating_sub(waited.as_ns()));
            self.retry = now.plus(pause.min(left.max(self.config.timeout)));
            self.tasks.push_front(task);
            return Ok(());
        }
        let mut dump = dump.map_err(|reason| {
            let message = format!("The dump fails for {patience} without faults:\n\n    {reason}");
            let (kind, place) = (FindingKind::NoProgress, "the dump fails".to_owned());
            Finding { kind, property: "requests-answered", place, message, at: now }
        })?;
        dump.append(&mut self.converged);
        let dump = Rc::new(dump);
        self.since = now;
        let Some((cause, last)) = cause else {
            self.journal.settled = Some((self.journal.points.len(), dump));
            self.journal.points.push(Point { at: began, batch: None });
            return Ok(());
        };
        run.world.monitor_mut().mark(Store::COMPARISON);
        let (pause, stopped) = (self.store.pause, self.journal.points[last].at);
        let starts = &run.world.monitor().recorder::<StoreRecorder>().starts;
        let restarted = starts.iter().copied().find(|start| *start > stopped);
        self.journal.comparisons.push(Comparison { cause, last, restarted, at: began, dump });
        // In whole pauses, so that the faults of a seed still meet their batches.
        let pauses = now.since(stopped).as_ns().div_ceil(pause.as_ns());
        self.shift = self.shift.plus(pause.times(pauses));
        Ok(())
    }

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
        self.journal.responses.push(responses);
        (self.since, self.busy) = (run.world.now(), run.world.now());
        let mut all = self.journal.responses.iter().flat_map(|responses| responses.iter());
        if self.journal.responses.len() == self.script.batches.len()
            && !all.any(|it| matches!(it.outcome, Reply::Ok(_)))
        {
            run.waive("the store: no command has succeeded");
        }
    }

    /// The error is the reason of an unknown outcome.
    fn read_dump(&self, responses: &[Response]) -> Result<Dump, String> {
        let mut dump = Dump::new();
        for ((owner, name, command), response) in self.dump_commands().iter().zip(responses) {
            dump.entry(*owner).or_insert(Value::Null)[*name] = match &response.outcome {
                Reply::Ok(value) => value.clone(),
                Reply::Error(error) => json!({"error": error}),
                Reply::Unknown(reason) => return Err(format!("{command}: {reason}")),
            };
        }
        Ok(dump)
    }
}

/// The position of the client that sends the commands of `owner`.
fn client_of(owner: Owner, clients: usize) -> usize {
    owner.map_or(0, |id| usize::from(id.0) % clients)
}
