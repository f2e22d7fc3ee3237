//! The threads that own machines.
//!
//! Real processes belong to the thread that has started them, and a boot can take seconds. The
//! engine makes many runners on short-lived threads. So each run borrows a worker with its
//! snapshots, and there are only as many workers as runs at a time, and at most `--jobs`.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers are outside of all simulations"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use protosim_engine::engine::process::identity_of_text;
use protosim_engine::report::event_at::SharedText;
use protosim_engine::run::{Controls, Outcome, Verdict, Watch};
use protosim_engine::scenario::Scenario;
use protosim_engine::sut;
use protosim_kernel::Snapshot;
use protosim_linux::{Host, SpinLoop};

use super::boot::{self, Booted};
use super::capture::Tap;
use super::project::{Project, Settings};
use super::supervisor::Goal;
use super::system::Programs;
use super::{cluster, run};

/// All that a boot depends on.
type Start = (Goal, Settings);

/// The most snapshots of a worker. The shrinker needs those of its best and its next scenario.
const SNAPSHOTS: usize = 3;

type Task = Box<dyn FnOnce(&mut Worker) + Send>;

/// The queue of each worker, and the number of its runs that have not ended.
static WORKERS: Mutex<Vec<(Sender<Task>, usize)>> = Mutex::new(Vec::new());

/// The processor, and the hash of each program that any worker has loaded.
static ENVIRONMENT: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The loops that spin without a call. A run that finds a new one may not be repeatable.
static SPIN_LOOPS: Mutex<Vec<SpinLoop>> = Mutex::new(Vec::new());

/// Hashes of the scenarios that have run to their end without a new loop.
static REHEARSED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends all workers with their machines, and forgets what they have learnt about their cluster.
pub(super) fn dismiss() {
    lock(&WORKERS).clear();
    lock(&ENVIRONMENT).clear();
    lock(&SPIN_LOOPS).clear();
    lock(&REHEARSED).clear();
}

/// What runs depend on, apart from their scenarios.
pub(super) fn environment() -> Vec<(String, String)> {
    lock(&ENVIRONMENT).clone().into_iter().chain(Project::get().sources.clone()).collect()
}

/// The spin loops that are known, for a scenario.
pub(super) fn spin_loops() -> Vec<cluster::SpinLoop> {
    let loops: BTreeSet<SpinLoop> = lock(&SPIN_LOOPS).iter().cloned().collect();
    let hashes = lock(&ENVIRONMENT);
    let with_hash = |SpinLoop { path, offset }| {
        Some(cluster::SpinLoop { hash: hashes.get(&path)?.clone(), path, offset })
    };
    loops.into_iter().filter_map(with_hash).collect()
}

struct Worker {
    /// The clusters that the last runs have started from, the latest one last.
    snapshots: Vec<(Start, Result<Booted<Snapshot>, Verdict>)>,
    host: Rc<Host>,
    /// The number of spin loops that were known when the snapshots were taken.
    spin_loops: usize,
}

impl Worker {
    fn spawn() -> Sender<Task> {
        let (sender, tasks) = channel::<Task>();
        thread::spawn(move || {
            let host = Host::new(Project::get().host.clone()).expect("loading has tested the host");
            lock(&ENVIRONMENT).insert("processor".to_owned(), host.processor().join(" "));
            let mut worker = Self { snapshots: Vec::new(), host: Rc::new(host), spin_loops: 0 };
            tasks.into_iter().for_each(|task| task(&mut worker));
        });
        sender
    }

    /// Repeats the run until it finds no new spin loop. Most observers can watch only once, so a
    /// run without them comes first.
    fn run(
        &mut self,
        scenario: &Scenario<Programs>,
        controls: &mut Controls,
        (mut watch, mut tap): (Watch<Programs>, Option<Tap>),
    ) -> (Outcome, Watch<Programs>) {
        self.learn_spin_loops(scenario);
        let key = identity_of_text(&format!("{scenario:?} {:?}", controls.mutation));
        let is_observed = tap.is_some() || !watch.is_repeatable();
        if is_observed && !lock(&REHEARSED).contains(&key) {
            self.run(scenario, controls, (Watch::default(), None));
        }
        loop {
            self.share_spin_loops();
            let outcome;
            (outcome, watch) = self.run_once(scenario, controls, (watch, tap.take()));
            if !self.share_spin_loops() || is_observed {
                lock(&REHEARSED).insert(key);
                return (outcome, watch);
            }
        }
    }

    /// A breakpoint at the same place of another file would damage its code.
    fn learn_spin_loops(&self, scenario: &Scenario<Programs>) {
        for cluster::SpinLoop { path, hash, offset } in &scenario.cluster.spin_loops {
            let (mut all, new) =
                (lock(&SPIN_LOOPS), SpinLoop { path: path.clone(), offset: *offset });
            if !all.contains(&new) && *hash == format!("{:016x}", self.host.hash(path)) {
                all.push(new);
            }
        }
    }

    /// Returns whether the last run has found a loop. Snapshots from before a new one are dropped.
    fn share_spin_loops(&mut self) -> bool {
        let (mut all, mut own) = (lock(&SPIN_LOOPS), self.host.spin_loops());
        let has_found = own.len() > self.spin_loops;
        own.retain(|known| !all.contains(known));
        all.extend(own);
        if all.len() > self.spin_loops {
            self.snapshots.clear();
            all.iter().for_each(|known| self.host.add_spin_loop(known.clone()));
            self.spin_loops = all.len();
        }
        has_found
    }

    fn run_once(
        &mut self,
        scenario: &Scenario<Programs>,
        controls: &mut Controls,
        (watch, mut tap): (Watch<Programs>, Option<Tap>),
    ) -> (Outcome, Watch<Programs>) {
        let (host, project) = (&self.host, Project::get());
        let goal = if scenario.cluster.boot { Goal::Installed } else { Goal::Running };
        let start = (goal, project.complete(&scenario.cluster.settings));
        let booted = if project.flags.is_cold || tap.is_some() {
            boot::boot(host, &start, &mut tap)
        } else {
            if let Some(place) = self.snapshots.iter().position(|it| it.0 == start) {
                self.snapshots[place..].rotate_left(1);
            } else {
                self.snapshots.drain(..self.snapshots.len().saturating_sub(SNAPSHOTS - 1));
                let booted = boot::boot(host, &start, &mut None).map(Booted::snapshot);
                self.snapshots.push((start, booted));
            }
            let count = usize::from(project.servers + scenario.cluster.clients);
            match &mut self.snapshots.last_mut().expect("it was just put there").1 {
                Ok(snapshot) => Ok(snapshot.resume(count)),
                Err(verdict) => Err(verdict.clone()),
            }
        };
        let finished = run::run(host, booted, scenario, controls, (watch, tap));
        let programs = host.programs().into_iter();
        lock(&ENVIRONMENT).extend(programs.map(|(path, hash)| (path, format!("{hash:016x}"))));
        finished
    }
}

/// Gives a task to the worker with the least work. Returns its position.
fn submit(task: Task) -> usize {
    let mut workers = lock(&WORKERS);
    if workers.len() < Project::get().flags.jobs && workers.iter().all(|(_, runs)| *runs > 0) {
        workers.push((Worker::spawn(), 0));
    }
    let least = workers.iter_mut().enumerate().min_by_key(|(_, (_, runs))| *runs);
    let (place, (queue, runs)) = least.expect("there is at least one job");
    *runs += 1;
    queue.send(task).ok();
    place
}

/// Runs scenarios on workers.
#[derive(Debug, Default)]
pub(crate) struct Runner(Controls);

impl Runner {
    fn run_on_worker(
        &mut self,
        scenario: &Scenario<Programs>,
        observers: (Watch<Programs>, Option<Tap>),
    ) -> (Outcome, Watch<Programs>) {
        let (sender, result) = channel();
        let (scenario, mut controls) = (scenario.clone(), std::mem::take(&mut self.0));
        let task = move |worker: &mut Worker| {
            let finished = worker.run(&scenario, &mut controls, observers);
            sender.send((finished, controls)).ok();
        };
        let place = submit(Box::new(task));
        let finished;
        (finished, self.0) = result.recv().expect("the worker has panicked");
        lock(&WORKERS)[place].1 -= 1;
        finished
    }
}

impl sut::Runner<Programs> for Runner {
    fn new((): &()) -> Self {
        Self::default()
    }

    fn controls(&mut self) -> &mut Controls {
        &mut self.0
    }

    fn run_with(
        &mut self,
        scenario: &Scenario<Programs>,
        watch: Watch<Programs>,
    ) -> (Outcome, Watch<Programs>) {
        self.run_on_worker(scenario, (watch, Tap::requested()))
    }

    fn explain_difference(&mut self, scenario: &Scenario<Programs>) -> Option<String> {
        let [first, second] = [(); 2].map(|()| {
            let calls = SharedText::default();
            self.run_on_worker(scenario, (Watch::default(), Some(Tap::of_calls(calls.clone()))));
            String::from_utf8_lossy(&calls.take()).into_owned() + "the end of the run"
        });
        let (first, second) =
            first.lines().zip(second.lines()).find(|(one, other)| one != other)?;
        Some(format!("\n\n    {first}\n    {second}\n\nAll earlier calls are equal"))
    }
}
