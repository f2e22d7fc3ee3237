//! Runs a search on several threads, shows its progress, and decides when it ends.
//!
//! The *leader* is the first worker. It also explains the failures, which takes a machine. Further
//! workers start only if the search lasts long enough to pay for their reference runs.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers are outside of all simulations"
)]

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _, Read as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use protosim_engine::engine::Span;
use protosim_engine::format::{counted, wall};
use protosim_harness::cli::{CliError, interrupt, print_diagnostic};
use protosim_harness::search::clock::{PROGRESS, Stopwatch};
use protosim_linux::{Host, HostView, SpinLoop};

use crate::export;
use crate::options::{CrashArgs, Environment, Test};
use crate::report::{self, CrashRecord};
use crate::run::{Abort, Launcher};
use crate::scope::Scope;
use crate::worker::{Ledger, Worker, lock};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The leader works alone for at least this long.
const HELP_AFTER: Span = Span::from_secs(1);
/// Without `--duration`, no search lasts longer.
const DURATION: Span = Span::from_secs(900);
/// How long such a search looks for further causes after its first failure.
const AFTER_FAILURE: Span = Span::from_secs(60);

/// What the threads of one attempt at a search share.
struct Shared {
    test: Test,
    view: Arc<HostView>,
    /// The loops that wait without a system call. A run that finds a new one may not repeat.
    spin_loops: Mutex<BTreeSet<SpinLoop>>,
    ledger: Mutex<Ledger>,
    is_stopped: AtomicBool,
}

type Thread<T> = JoinHandle<Result<T, Abort>>;

/// Injects each fault at each crash point of a command.
///
/// # Errors
///
/// If the test does not work even without faults.
pub fn search(args: &CrashArgs, environment: Environment) -> Result<CrashRecord, CliError> {
    if let Some(directory) = &args.export {
        export::check_unused(directory)?;
    }
    interrupt::listen()?;
    let stopwatch = Stopwatch::start();
    let view = Arc::new(HostView::new(environment.host.clone(), None));
    let scope = Scope::new(&environment.command, &environment.host.shared, &args.ignore);
    let input = io::stdin().is_terminal().then(Vec::new);
    let mut test = Test { args: args.clone(), environment, scope, input };
    let mut spin_loops = BTreeSet::new();

    let record = loop {
        let shared = Arc::new(Shared {
            test: test.clone(),
            view: Arc::clone(&view),
            spin_loops: Mutex::new(spin_loops.clone()),
            ledger: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        });
        let result = attempt(&shared, stopwatch);
        let known = std::mem::replace(&mut spin_loops, lock(&shared.spin_loops).clone());
        view.check();
        if let Some(path) = view.changes().exposed.first() {
            break CrashRecord::unknown(format!(
                "{path} has changed on the host during the search"
            ));
        }
        match result {
            Ok(record) => break record,
            Err(Abort::Invalid(error)) => return Err(error),
            // Reading it only now avoids waiting for an inherited pipe that the command ignores.
            Err(Abort::NeedsInput) => {
                io::stdin().read_to_end(test.input.insert(Vec::new()))?;
            }
            Err(Abort::Diverged) if spin_loops != known => {}
            Err(Abort::Diverged) => {
                break CrashRecord::unknown("two runs with the same inputs differ".to_owned());
            }
            Err(Abort::Failed(reason)) => break CrashRecord::unknown(reason),
            Err(Abort::Stopped) => {
                break CrashRecord::unknown("the run without faults has not ended yet".to_owned());
            }
        }
    };
    Ok(record.concluded(stopwatch.ns()))
}

fn attempt(shared: &Arc<Shared>, stopwatch: Stopwatch) -> Result<CrashRecord, Abort> {
    // Nothing is sent. Each channel reports that all of its senders are gone.
    let (working, leader_is_idle) = channel();
    let (supervising, all_are_idle) = channel::<()>();
    let leader = spawn(shared, move |shared, mut worker| {
        match worker.work() {
            Ok(()) | Err(Abort::Stopped) => drop::<Sender<()>>(working),
            Err(other) => return Err(other),
        }
        all_are_idle.recv().ok();
        shared.is_stopped.store(false, Ordering::Relaxed);
        let ledger = std::mem::take(&mut *lock(&shared.ledger));
        report::compile(&mut worker, ledger)
    });

    let helpers = supervise(shared, stopwatch, &leader_is_idle, &leader);
    shared.is_stopped.store(true, Ordering::Relaxed);
    let results: Vec<_> = helpers.into_iter().map(join).collect();
    drop(supervising);
    let record = join(leader)?;
    for result in results {
        if !matches!(result, Err(Abort::Stopped)) {
            result?;
        }
    }
    Ok(record)
}

/// Returns when the search is over or must stop, with the further workers that it has started.
fn supervise(
    shared: &Arc<Shared>,
    stopwatch: Stopwatch,
    leader_is_idle: &Receiver<()>,
    leader: &Thread<CrashRecord>,
) -> Vec<Thread<()>> {
    let args = &shared.test.args;
    let mut helpers: Vec<Thread<()>> = Vec::new();
    let mut deadline = args.duration.unwrap_or(DURATION.as_ns());
    let mut help_at = None;
    let mut since_progress = Stopwatch::start();
    loop {
        if leader_is_idle.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
            if leader.is_finished() || helpers.iter().all(JoinHandle::is_finished) {
                return helpers;
            }
            thread::sleep(POLL_INTERVAL);
        }

        let now = stopwatch.ns();
        let ledger = lock(&shared.ledger);
        if args.duration.is_none() && !ledger.failures.is_empty() {
            deadline = deadline.min(now + AFTER_FAILURE.as_ns());
        }
        let is_complete = ledger.done > 0 && ledger.done == ledger.tasks.len();
        if is_complete || interrupt::is_interrupted() || now >= deadline {
            return helpers;
        }
        if since_progress.lap(PROGRESS) {
            print_diagnostic(&progress(&ledger, now));
        }

        // The trials must first take as long as the reference run has.
        let Some(points) = &ledger.points else { continue };
        if now >= *help_at.get_or_insert_with(|| (2 * now).max(HELP_AFTER.as_ns())) {
            let count = (args.jobs.count() - 1).min(points.len());
            helpers.resize_with(count, || spawn(shared, |_, mut worker| worker.work()));
        }
    }
}

fn progress(ledger: &Ledger, elapsed_ns: u64) -> String {
    let Some(position) = report::position(ledger) else {
        return "running the command without faults".to_owned();
    };
    let failures = ledger.failures.values().map(Vec::len).sum::<usize>() as u64;
    let left = (ledger.tasks.len() - ledger.done) as u64;
    let estimate = wall((elapsed_ns / ledger.done.max(1) as u64).saturating_mul(left));
    format!(
        "{position}: {}, {}, roughly {estimate} to go",
        counted(ledger.disks(), "disk"),
        counted(failures, "failed trial")
    )
}

fn spawn<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl FnOnce(&Shared, Worker<'_>) -> Result<T, Abort> + Send + 'static,
) -> Thread<T> {
    let shared = Arc::clone(shared);
    let on_host = move || {
        let host = Host::with_view(Arc::clone(&shared.view))
            .map_err(|error| Abort::Invalid(CliError::usage(error)))?;
        for known in &*lock(&shared.spin_loops) {
            host.add_spin_loop(known.clone());
        }
        let launcher = Launcher { test: &shared.test, is_stopped: &shared.is_stopped };
        let result = Worker::new(&host, launcher, &shared.ledger).and_then(|worker| {
            lock(&shared.spin_loops).extend(host.spin_loops());
            work(&shared, worker)
        });
        lock(&shared.spin_loops).extend(host.spin_loops());
        if result.is_err() {
            shared.is_stopped.store(true, Ordering::Relaxed);
        }
        result
    };
    thread::spawn(|| {
        let mut result = Err(Abort::Stopped);
        // This lets the worker handle system calls inside the programs' own processes.
        protosim_linux::migrating(|| result = on_host());
        result
    })
}

fn join<T>(thread: Thread<T>) -> Result<T, Abort> {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
