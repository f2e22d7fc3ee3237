//! Runs a search on several threads, shows its progress, and decides when it ends.
//!
//! The *leader* is the first worker. It also explains the failures, which takes a machine. Further
//! workers start only if the search lasts long enough to pay for their reference runs.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers are outside of all simulations"
)]

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use protosim_engine::engine::Span;
use protosim_harness::cli::{CliError, interrupt, print_diagnostic};
use protosim_harness::report::summary::Known;
use protosim_harness::search::artefacts::SUMMARY;
use protosim_harness::search::clock::{PROGRESS, Stopwatch};

use crate::agenda::Agenda;
use crate::options::{CrashArgs, Environment, Test};
use crate::report::{self, CrashRecord};
use crate::run::Abort;
use crate::scenario::{self, Regression};
use crate::session::{self, Session, Thread, join};
use crate::tester::{Tester, lock};
use crate::worker::{Ledger, Worker, rounds};
use crate::{reference, store};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The leader works alone for at least this long. A shorter search announces no failure either.
const QUICK_SEARCH: Span = Span::from_secs(1);
/// The run without faults may take this long.
const REFERENCE_LIMIT: Span = Span::from_secs(900);
/// The default of `--duration`.
const DURATION: Span = Span::from_secs(60);
/// Without that option, a search that has failed ends after its first pass, but not before this.
const DURATION_MIN: Span = Span::from_secs(5);
/// One that has not failed has no verdict before its first pass has ended, and goes on for this long.
const DURATION_MAX: Span = Span::from_secs(300);

/// What the workers of all attempts share.
#[derive(Debug)]
struct Search {
    args: CrashArgs,
    known: Known,
    regressions: Vec<Regression>,
    ledger: Mutex<Ledger>,
}

/// Injects faults at the crash points of a command. The result is not [saved](CrashRecord::save).
///
/// # Errors
///
/// If the test does not work even without faults.
pub fn search(mut args: CrashArgs, mut environment: Environment) -> Result<CrashRecord, CliError> {
    args.spec.check()?;
    environment.host.files_limit =
        protosim_linux::files_limit(args.jobs.count()).map_err(CliError::usage)?;
    if let Some(out) = &args.out {
        protosim_harness::cli::check_results(out, "protosim")?;
    }
    if let Some(out) = args.out.as_ref().filter(|out| out.join(SUMMARY).exists()) {
        let error = format!("{} contains the results of another search", out.display());
        return Err(CliError::usage(error).hint("remove it, or choose a new directory"));
    }
    let known = args.known.read()?;
    let stopwatch = Stopwatch::start();
    let regressions = scenario::regressions([&args.spec.command, &environment.saved_command])?;
    if std::mem::take(&mut args.spec.needs_measuring) {
        match measure_store(&args, environment.clone())? {
            Ok(writes) => {
                // The fault of a regression may strike a later write.
                let saved = regressions.iter().filter_map(|old| old.scenario.crash.writes);
                args.spec.writes = saved.chain([writes]).max();
            }
            Err(reason) => return Ok(CrashRecord::unknown(reason).concluded(stopwatch.ns())),
        }
    }
    interrupt::listen()?;
    let test = Test::new(args.spec.clone(), environment);
    let search = Arc::new(Search { args, known, regressions, ledger: Mutex::default() });
    let result = session::run(test, |session| attempt(&search, session))?;
    let mut record = result.unwrap_or_else(CrashRecord::unknown).concluded(stopwatch.ns());
    record.quotations().for_each(|text| search.args.spec.reword(text));
    Ok(record)
}

/// The number of writes for `--put`, or why there is none.
fn measure_store(
    args: &CrashArgs,
    environment: Environment,
) -> Result<Result<u32, String>, CliError> {
    session::run(Test::new(args.spec.clone(), environment), |session| {
        join(session.spawn_with_host(move |session, host| {
            let mut machine = reference::prepare(host, &session.launcher)?;
            store::measure(&session.launcher, &mut machine)
        }))
    })
}

fn attempt(search: &Arc<Search>, session: &Session) -> Result<CrashRecord, Abort> {
    *lock(&search.ledger) = Ledger::default();
    // Nothing is sent. Each channel reports that all of its senders are gone.
    let (working, leader_is_idle) = channel();
    let (supervising, all_are_idle) = channel::<()>();
    let leader = session.spawn({
        let search = Arc::clone(search);
        let session = session.clone();
        move |mut tester| {
            search.plan(&tester);
            match search.work(&mut tester) {
                Ok(()) | Err(Abort::Stopped) => drop::<Sender<()>>(working),
                Err(other) => return Err(other),
            }
            all_are_idle.recv().ok();
            session.set_stopped(false);
            let ledger = std::mem::take(&mut *lock(&search.ledger));
            let verdicts = std::mem::take(&mut *lock(&session.verdicts));
            report::compile(tester, ledger, &verdicts, &search.args, &search.known)
        }
    });

    let helpers = supervise(search, session, &leader_is_idle, &leader);
    session.set_stopped(true);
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

impl Search {
    /// Lists the tasks, with those of the regressions first.
    fn plan(&self, tester: &Tester) {
        let cursor = &tester.cursor;
        let Self { args, regressions, .. } = self;
        let mut agenda = Agenda::new(&cursor.points, &cursor.sites, &rounds(args), args.partition);
        for regression in regressions {
            let reason = match regression.task(&cursor.points, &tester.launcher.test.scope) {
                Some(task) if agenda.prefer(task) => continue,
                Some(_) => "skipped: this search does not have its fault at that call",
                None => "stale: the command no longer makes its call",
            };
            print_diagnostic(&format!("warning: {} is {reason}", regression.path.display()));
        }
        let mut ledger = lock(&self.ledger);
        ledger.agenda = agenda;
        ledger.points = Some(Arc::clone(&cursor.points));
    }

    fn work(&self, tester: &mut Tester) -> Result<(), Abort> {
        Worker { args: &self.args, ledger: &self.ledger, tester }.work()
    }

    /// Whether a search that has taken `elapsed_ns` since its reference run must end.
    fn is_over(&self, ledger: &Ledger, elapsed_ns: u64) -> bool {
        if let Some(duration) = self.args.duration {
            return elapsed_ns >= duration;
        }
        // Whether a failure is known shows only when its cause does.
        let mut failures = ledger.failures.values().flatten();
        let has_failed = self.known.is_empty()
            && failures.any(|failure| self.args.fail_on.includes(failure.class));
        let ends_early = has_failed
            && ledger.agenda.has_tried_all_sites()
            && ledger.agenda.has_explained_failures();
        let duration = if ends_early {
            DURATION_MIN
        } else if has_failed || ledger.agenda.has_tried_all_sites() {
            DURATION
        } else {
            DURATION_MAX
        };
        elapsed_ns >= duration.as_ns()
    }
}

/// Returns when the search is over or must stop, with the further workers that it has started.
fn supervise(
    search: &Arc<Search>,
    session: &Session,
    leader_is_idle: &Receiver<()>,
    leader: &Thread<CrashRecord>,
) -> Vec<Thread<()>> {
    let stopwatch = Stopwatch::start();
    let mut since_progress = Stopwatch::start();
    let mut helpers: Vec<Thread<()>> = Vec::new();
    let mut reference_ns = None;
    let mut has_announced = false;
    loop {
        if leader_is_idle.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
            if leader.is_finished() || helpers.iter().all(JoinHandle::is_finished) {
                return helpers;
            }
            thread::sleep(POLL_INTERVAL);
        }
        if interrupt::is_interrupted() {
            return helpers;
        }

        let now = stopwatch.ns();
        let ledger = lock(&search.ledger);
        let Some(points) = &ledger.points else {
            if now >= REFERENCE_LIMIT.as_ns() {
                return helpers;
            }
            if since_progress.lap(PROGRESS) {
                print_diagnostic("running the command without faults");
            }
            continue;
        };
        let reference_ns = *reference_ns.get_or_insert(now);
        let elapsed_ns = now - reference_ns;
        let is_done = ledger.agenda.is_complete() && ledger.agenda.has_explained_failures();
        if is_done || search.is_over(&ledger, elapsed_ns) {
            return helpers;
        }
        if since_progress.lap(PROGRESS) {
            print_diagnostic(&report::progress(&ledger.agenda, search.args.jobs.count()));
        }
        if now < QUICK_SEARCH.as_ns() {
            continue;
        }
        if !has_announced && let Some(failure) = ledger.failures.values().flatten().next() {
            let fault = failure.trial.fault.kind().phrase();
            print_diagnostic(&format!("found: after {fault}, {}", failure.problem.phrase()));
            has_announced = true;
        }
        // The trials must first take as long as the reference run has.
        if elapsed_ns >= reference_ns {
            let count = (search.args.jobs.count() - 1).min(points.len());
            helpers.resize_with(count, || {
                let search = Arc::clone(search);
                session.spawn(move |mut tester| search.work(&mut tester))
            });
        }
    }
}
