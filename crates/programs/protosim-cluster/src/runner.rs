//! Runs the scenarios of sweeps and commands on worker threads, each from a snapshot of its boot.
//!
//! A *spin loop* waits for another thread without a system call. A real timer detects it, so the
//! run that first meets one is not reproducible. That run starts again from a new boot, with a
//! breakpoint in the loop, and all workers and later sweeps learn about it.
//!
//! A *watch* holds the listeners that write traces and reports.

use std::env::consts::ARCH;
use std::io::{self, Write as _};
use std::rc::Rc;
use std::sync::Arc;
use std::thread;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use protosim_engine::format::wall;
use protosim_engine::run::{Controls, Finding, Outcome, Purpose, Runs, Verdict, Watch};
use protosim_engine::sut::{self, Cluster as _};
use protosim_harness::report::event_at::SharedText;
use protosim_harness::search::clock::Stopwatch;
use protosim_linux::{CodeLocation, Host, Site, SpinLoop, Survey, Usage, coarse_time};

use crate::accounts::Accounts;
use crate::cache;
use crate::calm_run::CalmRun;
use crate::cancellation::TaskCancellation;
use crate::cluster::Cluster;
use crate::config::Date;
use crate::experiment::{Lab, Script, Snapshot};
use crate::memo_policy::{Effort, MemoPolicy};
use crate::pool::lock;
use crate::round_trips::RoundTrip;
use crate::scenario::{Programs, Scenario, Section, Settings};
use crate::search::Study;
use crate::simulation::{self, Booted, Checkpoints, Observers, Simulation};
use crate::suite::{Selection, TestProfile};
use crate::suspicion::{WarningSign, Watchlist};
use crate::syscall_log::SyscallLog;
use crate::tap::Tap;

/// The maximum number of snapshots per worker. The shrinker needs those of its best and its next
/// scenario.
const MAX_SNAPSHOTS: usize = 3;

/// After this many runs that reuse nothing, a sweep has left its last failure behind.
const FORGET_AFTER: u64 = 8;

/// The user is told if a spin loop wastes this much real time.
const COSTLY_RESTART: Span = Span::from_secs(1);

/// Everything that a boot depends on.
#[derive(PartialEq, Eq)]
struct BootKey {
    ends_before_services: bool,
    settings: Settings,
    date: Option<Date>,
    test: Option<String>,
    neighbor: Option<String>,
}

impl BootKey {
    fn of(cluster: &Cluster, section: &Section) -> Self {
        Self {
            ends_before_services: section.boot,
            date: section.date,
            test: section.test.clone(),
            neighbor: section.neighbor.clone(),
            settings: cluster.complete(&section.settings),
        }
    }
}

fn announce_restart(spin_loop: &SpinLoop, lost_ns: u64, is_observed: bool) {
    let SpinLoop { path, offset } = spin_loop;
    tracing::debug!(%path, offset, "a new spin loop restarts the run");
    if is_observed || lost_ns >= COSTLY_RESTART.as_ns() {
        let note = "waits in a loop without system calls, so the run starts again";
        writeln!(io::stderr(), "note: {path} {note} ({} lost)", wall(lost_ns)).ok();
    }
}

/// Whether later sweeps should know the spin loops of this run. A schedule can make any lock-free
/// loop spin, and a breakpoint there would slow down the stress tests in every later inventory.
fn has_lasting_spin_loops(cluster: &Cluster, scenario: &Scenario) -> bool {
    !cluster.config.load.lists_tests || scenario.cluster.inventory.is_some()
}

fn withdraw_verdict(outcome: &mut Outcome, unknown: Verdict) {
    outcome.verdict = unknown;
    outcome.further.clear();
    outcome.programs = None;
    outcome.is_cut_short = true;
}

struct Worker {
    /// The clusters that the last runs have started from, the latest one last.
    snapshots: Vec<(BootKey, Booted)>,
    checkpoints: Checkpoints,
    /// Carries out the experiments that follow this boot.
    lab: Option<(BootKey, Box<dyn Lab>)>,
    host: Rc<Host>,
    /// The number of spin loops that were known when the snapshots were taken.
    spin_loops: usize,
    /// The runs since the last one that could reuse work.
    plain_runs: u64,
    memo_policy: MemoPolicy,
    accounts: Accounts,
    cancellation: Rc<TaskCancellation>,
}

impl Worker {
    fn new(cluster: &Cluster) -> Self {
        let host =
            Host::with_view(Arc::clone(&cluster.host_view)).expect("loading has tested the host");
        let environment = &mut lock(&cluster.learned).environment;
        environment.insert("architecture".to_owned(), ARCH.to_owned());
        environment.insert("processor".to_owned(), host.processor().join(" "));
        let cancellation = Rc::new(TaskCancellation::new(cluster.cancellation.clone()));
        let host = Rc::new(host.with_cancel(Rc::<TaskCancellation>::clone(&cancellation)));
        Self {
            cancellation,
            accounts: Accounts::new(&host),
            snapshots: Vec::new(),
            checkpoints: Checkpoints::default(),
            lab: None,
            host,
            spin_loops: 0,
            plain_runs: 0,
            memo_policy: MemoPolicy::default(),
        }
    }

    /// Lets the host replay what programs have done in earlier runs, which speeds up shrinking.
    /// Returns whether it will.
    fn memoize(&mut self, may_reuse: bool) -> bool {
        let is_on = may_reuse && self.memo_policy.pays_off();
        self.host.memoize(is_on);
        self.plain_runs = if may_reuse { 0 } else { self.plain_runs + 1 };
        if self.plain_runs == FORGET_AFTER {
            self.host.forget();
        }
        is_on
    }

    /// Takes a run that no listener has slowed down, and the usage `before` it.
    fn rate_memo(&mut self, before: Usage, is_memoized: bool) {
        let now = self.host.usage();
        let time = now.cpu_time.saturating_sub(before.cpu_time);
        let effort = Effort { time, turns: now.turns - before.turns };
        if is_memoized {
            self.memo_policy.add_memoized(effort);
        } else {
            self.memo_policy.add_plain(effort);
        }
    }

    /// Repeats the run until it finds no new spin loop.
    fn run(
        &mut self,
        cluster: &Arc<Cluster>,
        scenario: &Scenario,
        controls: &mut Controls,
        mut observers: Observers,
    ) -> (Outcome, Watch<Programs>) {
        let listed = simulation::learn_spin_loops(&self.host, &scenario.cluster.spin_loops);
        lock(&cluster.learned).add_spin_loops(listed);
        self.cancellation.begin(Runs::of(controls));
        let purpose = controls.purpose;
        let is_search = purpose == Purpose::Search && !controls.is_trial;
        // An inventory stops its costly tests on purpose, and reports the failures of the others.
        if is_search && scenario.cluster.inventory.is_none() {
            let watchlist = Watchlist::new(cluster, scenario.reported_seed());
            // A batch goes on after a failure, which is announced once it has been confirmed.
            if scenario.cluster.batch.is_some() {
                watchlist.mute();
            }
            self.cancellation.watch(watchlist);
        }
        let attempt = |worker: &mut Self, booted, observers: &mut Observers| {
            worker.run_once(cluster, booted, scenario, controls, observers)
        };
        let mut outcome = self.retry(cluster, &scenario.cluster, purpose, &mut observers, attempt);
        if let Some(watchlist) = self.cancellation.take_watchlist()
            && outcome.verdict == Verdict::Pass
        {
            watchlist.acquit();
        }
        if self.cancellation.has_struck() {
            let details = outcome.programs.take();
            withdraw_verdict(&mut outcome, Verdict::unfinished());
            if scenario.cluster.times_each_test() && !self.cancellation.is_shared() {
                outcome.programs = details;
            }
        } else if !outcome.is_cut_short && has_lasting_spin_loops(cluster, scenario) {
            // A computation that was mistaken for a spin loop would hardly have got this far.
            cluster.save_new_spin_loops();
        }
        if is_search {
            lock(&cluster.learned).experience.add_failures(&outcome);
        }
        if controls.needs_new_listener && observers.tap.is_some() {
            lock(&cluster.learned).tap = observers.tap;
        }
        (outcome, observers.watch)
    }

    /// `None` if the run must start again with the same observers.
    fn run_once(
        &mut self,
        cluster: &Arc<Cluster>,
        booted: Booted,
        scenario: &Scenario,
        controls: &mut Controls,
        observers: &mut Observers,
    ) -> Option<Outcome> {
        if let Some(watchlist) = self.cancellation.watchlist() {
            watchlist.restart();
        }
        let tap = observers.tap.as_deref();
        let (booted, script) = self.stage(cluster, booted, scenario, controls, tap);
        if self.new_spin_loop().is_some() {
            return None;
        }

        let before = self.host.usage();
        let is_memoized = self.memoize(controls.may_reuse && !cluster.config.flags.is_cold);
        let is_retried = observers.watch.is_repeatable() && observers.tap.is_none();
        let lent = std::mem::take(observers);
        let mut run = Simulation::start(cluster, &self.host, booted, scenario, controls, lent);
        run.report_warning_signs_to(self.cancellation.watchlist());
        if is_retried {
            run.end_at_new_spin_loop();
        }
        if let Some(script) = script {
            run.follow(script);
        }
        // A memoized twin repeats its run almost for free, whereas a fork needs real processes.
        if !controls.may_reuse && !cluster.config.flags.is_cold && run.inspector().is_none() {
            run.plan_origins();
        }
        if let Some(inspector) = run.inspector()
            && let Some(result) = inspector.inspect(&mut run, controls.until)
        {
            run.end_inspection();
            lock(&cluster.learned).inspection_error = result.err();
        }

        let mut outcome;
        let timer = self.accounts.timer();
        timer.set((!scenario.cluster.times_each_test()).then(coarse_time));
        self.cancellation.limit(controls.time_limit.map(|limit| (timer, limit)));
        (outcome, *observers) = run.finish_with(controls);
        self.cancellation.limit(None);
        // `--run-limit` and failures of the host both leave a run without a verdict.
        outcome.is_cut_short = matches!(outcome.verdict, Verdict::Unknown(_));
        self.host.memoize(false);
        if !observers.watch.is_on() {
            self.rate_memo(before, is_memoized);
        }
        self.share_environment(cluster);
        if self.new_spin_loop().is_some() {
            if observers.watch.is_repeatable() {
                return None;
            }
            // A listener cannot forget what it has seen, so the caller must bring a new one.
            controls.needs_new_listener = true;
        }
        Some(outcome)
    }

    /// Carries out the experiment of a scenario, if it has one. Returns where its run begins.
    fn stage(
        &mut self,
        cluster: &Arc<Cluster>,
        booted: Booted,
        scenario: &Scenario,
        controls: &Controls,
        tap: Option<&dyn Tap>,
    ) -> (Booted, Option<Script>) {
        if scenario.cluster.experiment.is_none() || booted.has_failed() {
            return (booted, None);
        }
        // Only the machines of this boot are set up for the tap.
        if cluster.config.flags.is_cold || tap.is_some_and(Tap::records_syscalls) {
            self.lab = None;
        }
        let key = BootKey::of(cluster, &scenario.cluster);
        self.lab.take_if(|(other, _)| *other != key);
        // A lab holds real processes, so each worker needs a calm run of its own.
        if self.lab.is_none() {
            self.calm_run(cluster, booted, &scenario.cluster);
        }
        let (_, lab) = self.lab.as_mut().expect("scenarios are validated");
        let watchlist = self.cancellation.watchlist();
        let on_finding = |finding: &Finding| {
            if let Some(watchlist) = &watchlist {
                watchlist.add(WarningSign::of(finding));
            }
        };
        let (snapshot, script) = lab.stage(scenario, controls.may_reuse, &on_finding);
        (snapshot.booted, Some(script))
    }

    /// Makes the calm run after the boot of `section`, and keeps its lab.
    fn calm_run(&mut self, cluster: &Arc<Cluster>, booted: Booted, section: &Section) -> CalmRun {
        let mut scenario = cluster.calm_scenario();
        scenario.cluster.date = section.date;
        let study = || self.snapshot(cluster, booted).study(scenario, cluster.experiments());
        let (calm, lab) = self.accounts.during(Purpose::Survey, study);
        self.lab = lab.map(|lab| (BootKey::of(cluster, section), lab));
        self.share_environment(cluster);
        calm
    }

    fn snapshot(&self, cluster: &Arc<Cluster>, booted: Booted) -> Snapshot {
        Snapshot { cluster: Arc::clone(cluster), host: Rc::clone(&self.host), booted }
    }

    /// Boots the cluster and passes it to `work`. Repeats both until they find no new spin loop.
    fn after_boot<T>(
        &mut self,
        cluster: &Arc<Cluster>,
        selection: Option<Selection>,
        purpose: Purpose,
        work: impl Fn(&mut Self, Booted) -> T,
    ) -> T {
        self.cancellation.begin(Runs::of(&Controls { purpose, ..Controls::default() }));
        let attempt = |worker: &mut Self, booted, _: &mut Observers| {
            let result = work(worker, booted);
            worker.new_spin_loop().is_none().then_some(result)
        };
        let mut section = Section::of(&cluster.config);
        if let Some(Selection { test, neighbor }) = selection {
            section.test = Some(test);
            section.neighbor = neighbor;
        }
        self.retry(cluster, &section, purpose, &mut Observers::default(), attempt)
    }

    /// Boots the cluster and makes an `attempt`, until one has a result. The costs count under
    /// `purpose`, or as discarded after a new spin loop or a cancellation.
    fn retry<T>(
        &mut self,
        cluster: &Arc<Cluster>,
        section: &Section,
        purpose: Purpose,
        observers: &mut Observers,
        mut attempt: impl FnMut(&mut Self, Booted, &mut Observers) -> Option<T>,
    ) -> T {
        loop {
            let stopwatch = Stopwatch::start();
            self.accounts.begin(purpose);
            self.share_spin_loops(cluster);
            let booted = self.boot(cluster, section, &mut observers.tap);
            let result = match self.new_spin_loop() {
                None => attempt(self, booted, observers),
                Some(_) => None,
            };

            let spin_loop = self.new_spin_loop();
            if let Some(spin_loop) = &spin_loop {
                // Such an attempt has a result only if a listener has watched it.
                let is_observed = observers.tap.is_some() || result.is_some();
                announce_restart(spin_loop, stopwatch.ns(), is_observed);
                if let Some(tap) = &mut observers.tap {
                    tap.restart();
                }
                self.share_spin_loops(cluster);
            }
            let is_cancelled = self.cancellation.has_struck();
            if is_cancelled {
                // Either may hold the result of work that was cut off.
                self.snapshots.retain(|(_, booted)| !booted.has_failed());
                self.lab = None;
            }
            let is_discarded = spin_loop.is_some() || is_cancelled;
            let costs = self.accounts.end(section.search_name(), is_discarded);
            lock(&cluster.costs).merge(&costs);
            if let Some(result) = result {
                return result;
            }
        }
    }

    /// The first spin loop that this worker has found since it took its snapshots.
    fn new_spin_loop(&self) -> Option<SpinLoop> {
        self.host.spin_loops().into_iter().nth(self.spin_loops)
    }

    /// Notes the programs that have run, and warns of new reasons why runs might not repeat.
    fn share_environment(&self, cluster: &Cluster) {
        let learned = &mut *lock(&cluster.learned);
        let programs = self.host.programs().into_iter();
        learned.environment.extend(programs.map(|(path, hash)| (path, format!("{hash:016x}"))));
        for warning in self.host.warnings() {
            if learned.warnings.contains(&warning) {
                continue;
            }
            writeln!(io::stderr(), "warning: {warning}").ok();
            let key = format!("doubt {}", learned.warnings.len() + 1);
            learned.environment.insert(key, warning.to_string());
            learned.warnings.push(warning);
        }
    }

    /// Exchanges loops with the other workers. Snapshots from before a new one are dropped.
    fn share_spin_loops(&mut self, cluster: &Cluster) {
        let mut learned = lock(&cluster.learned);
        learned.add_spin_loops(self.host.spin_loops());
        let all = &learned.spin_loops;
        if all.len() > self.spin_loops {
            self.snapshots.clear();
            self.checkpoints = Checkpoints::default();
            self.lab = None;
            for known in all {
                self.host.add_spin_loop(known.clone());
            }
            self.spin_loops = all.len();
        }
    }

    /// The cluster at the start of a run: a fork of a snapshot, unless its boot is recorded.
    fn boot(
        &mut self,
        cluster: &Arc<Cluster>,
        section: &Section,
        tap: &mut Option<Box<dyn Tap>>,
    ) -> Booted {
        if let Some(reason) = cluster.host_changes().stop_reason() {
            return Booted::failed(Verdict::Unknown(reason));
        }
        if section.batch.is_some() && section.order.is_none() {
            let reason = "the seed belongs to a batch of tests, which only `replay` can repeat";
            return Booted::failed(Verdict::Unknown(reason.to_owned()));
        }
        if self.host.is_cancelled() {
            return Booted::failed(Verdict::unfinished());
        }
        let Self { host, accounts, .. } = self;
        let boot = |checkpoints: Option<&mut Checkpoints>, tap: &mut Option<Box<dyn Tap>>| {
            accounts.during(Purpose::Boot, || {
                simulation::boot(cluster, host, accounts, section, checkpoints, tap)
            })
        };
        if cluster.config.flags.is_cold || tap.as_ref().is_some_and(|tap| tap.records_boot()) {
            return boot(None, tap);
        }

        let key = BootKey::of(cluster, section);
        if let Some(position) = self.snapshots.iter().position(|(other, _)| *other == key) {
            self.snapshots[position..].rotate_left(1);
        } else {
            self.snapshots.drain(..self.snapshots.len().saturating_sub(MAX_SNAPSHOTS - 1));
            let checkpoints =
                (section.date == cluster.config.date).then_some(&mut self.checkpoints);
            self.snapshots.push((key, boot(checkpoints, &mut None)));
        }
        let (_, snapshot) = self.snapshots.last_mut().expect("it was just put there");
        snapshot.fork(section.servers() + section.clients())
    }
}

impl Cluster {
    /// Counts the code locations that the focus matches. `None` if there is no focus.
    ///
    /// # Errors
    ///
    /// If it names a function or a file that no server has.
    pub fn check_focus(self: &Arc<Self>) -> Result<Option<usize>, Diagnostic> {
        if self.config.faults.focus.is_empty() {
            return Ok(None);
        }
        // The lines of a change may be comments, or belong to a test.
        let Some(pattern) = self.survey().unmatched.iter().find(|pattern| !pattern.has_lines())
        else {
            let is_code = |site: &&Site| !matches!(site.location, CodeLocation::Activation(_));
            return Ok(Some(self.survey().sites.iter().filter(is_code).count()));
        };
        Err(Diagnostic::new(format!("the focus `{pattern}` matches no compiled code that has run"))
            .hint("a function needs a symbol, and a file needs debug information"))
    }

    /// The run without faults that all searches share. The first call simulates it, unless an
    /// earlier command has.
    pub fn shared_calm_run(self: &Arc<Self>) -> &CalmRun {
        self.calm_run.get_or_init(|| {
            self.after_boot(None, |worker, cluster, booted| {
                if let Some(calm) = cache::calm_run(cluster) {
                    return calm;
                }
                let calm = worker.calm_run(cluster, booted, &Section::of(&cluster.config));
                let would_repeat =
                    worker.new_spin_loop().is_none() && worker.host.warnings().is_empty();
                if would_repeat && !worker.cancellation.has_struck() {
                    cache::save_calm_run(cluster, &calm);
                }
                calm
            })
        })
    }

    /// The number of events in a boot with the default settings. Unlike its CPU time, this measure
    /// of its cost is the same on every computer, so seeds may depend on it.
    pub fn boot_events(self: &Arc<Self>) -> u64 {
        *self.boot_events.get_or_init(|| self.after_boot(None, |_, _, booted| booted.events))
    }

    /// Simulates a variant of the [calm scenario](Self::calm_scenario), such as one with fewer tests.
    pub fn calm_run_of(self: &Arc<Self>, scenario: Scenario) -> CalmRun {
        self.after_boot(None, move |worker, cluster, booted| {
            let (mut calm, _) = worker.snapshot(cluster, booted).study(scenario.clone(), None);
            if worker.cancellation.has_struck() {
                calm.verdict = Verdict::unfinished();
            }
            calm
        })
    }

    /// The code that the programs execute. The first call takes a few runs.
    pub fn survey(self: &Arc<Self>) -> &Survey {
        self.survey.get_or_init(|| {
            self.after_boot(None, |worker, cluster, booted| {
                simulation::survey(cluster, &worker.host, booted, None)
            })
        })
    }

    /// The code that one test of a suite executes, with its `neighbor` if it has one. The first call
    /// for each of these takes a few runs.
    pub fn survey_of_test(self: &Arc<Self>, test: &str, neighbor: Option<&str>) -> Arc<Survey> {
        let selection = Selection { test: test.to_owned(), neighbor: neighbor.map(str::to_owned) };
        if let Some(survey) = lock(&self.learned).test_surveys.get(&selection) {
            return Arc::clone(survey);
        }
        self.after_boot(Some(selection.clone()), move |worker, cluster, booted| {
            let survey =
                Arc::new(simulation::survey(cluster, &worker.host, booted, Some(&selection)));
            if !worker.cancellation.has_struck() && worker.new_spin_loop().is_none() {
                lock(&cluster.learned).test_surveys.insert(selection.clone(), Arc::clone(&survey));
            }
            survey
        })
    }

    /// Lets any worker do the `work` of a survey.
    fn after_boot<T: Send + 'static>(
        self: &Arc<Self>,
        selection: Option<Selection>,
        work: impl Fn(&mut Worker, &Arc<Self>, Booted) -> T + Send + 'static,
    ) -> T {
        let test = selection.as_ref().map(|selection| selection.test.clone());
        self.on_worker(test, move |worker, cluster| {
            worker.after_boot(cluster, selection, Purpose::Survey, |worker, booted| {
                work(worker, cluster, booted)
            })
        })
    }

    /// Boots the cluster, with the spin loops that earlier sweeps have found.
    pub(crate) fn begin_sweep(self: &Arc<Self>, jobs: usize) {
        if self.config.flags.is_cold {
            return;
        }
        self.on_worker(None, |worker, cluster| {
            let loops =
                simulation::learn_spin_loops(&worker.host, &cache::spin_loops(&cluster.config));
            lock(&cluster.learned).cached_spin_loops = Some(loops.len());
            lock(&cluster.learned).add_spin_loops(loops);
        });

        // If a boot is slow, the other workers can take it from the cache when they need it.
        let workers = if self.config.host.boot_cache.is_some() { 1 } else { jobs };
        let boot = || {
            self.on_worker(None, |worker, cluster| {
                worker.after_boot(cluster, None, Purpose::Boot, |_, _| ());
            });
        };
        thread::scope(|scope| {
            for _ in 0..workers {
                scope.spawn(boot);
            }
        });
    }

    fn save_new_spin_loops(&self) {
        let learned = &mut *lock(&self.learned);
        if learned.cached_spin_loops.is_some_and(|cached| cached < learned.spin_loops.len()) {
            learned.cached_spin_loops = Some(learned.spin_loops.len());
            cache::save_spin_loops(&self.config, &learned.hashed_spin_loops());
        }
    }

    /// Prefers the worker that has a snapshot of `test`.
    fn on_worker<T: Send + 'static>(
        self: &Arc<Self>,
        test: Option<String>,
        task: impl FnOnce(&mut Worker, &Arc<Self>) -> T + Send + 'static,
    ) -> T {
        let cluster = Arc::clone(self);
        self.pool.run(self.config.flags.jobs, test, move |worker: &mut Option<Worker>| {
            task(worker.get_or_insert_with(|| Worker::new(&cluster)), &cluster)
        })
    }
}

impl Study for Arc<Cluster> {
    fn calm_run(&self) -> Option<&CalmRun> {
        Some(self.shared_calm_run())
    }

    fn sites(&self) -> &[Site] {
        &self.survey().sites
    }

    fn idle_round_trips(&self) -> &[RoundTrip] {
        self.idle_round_trips.get_or_init(|| {
            self.after_boot(None, |worker, cluster, booted| {
                worker.snapshot(cluster, booted).idle_round_trips()
            })
        })
    }

    fn has_python(&self) -> bool {
        self.survey().has_python
    }

    fn timeouts(&self) -> &[u64] {
        &self.survey().timeouts
    }

    fn tests(&self) -> Vec<(String, TestProfile)> {
        self.inventory().map(|inventory| inventory.tests.clone()).unwrap_or_default()
    }
}

/// Runs the scenarios of a sweep or a command.
#[derive(Debug)]
pub struct Runner {
    cluster: Arc<Cluster>,
    controls: Controls,
}

impl Runner {
    fn run_on_worker(
        &mut self,
        scenario: &Scenario,
        observers: Observers,
    ) -> (Outcome, Watch<Programs>) {
        let scenario = scenario.clone();
        let test = scenario.cluster.test.clone();
        let mut controls = std::mem::take(&mut self.controls);
        let ((mut outcome, watch), controls) =
            self.cluster.on_worker(test, move |worker, cluster| {
                (worker.run(cluster, &scenario, &mut controls, observers), controls)
            });
        self.controls = controls;
        self.discard_if_host_changed(&mut outcome);
        (outcome, watch)
    }

    /// Takes the verdict from a run that may have mixed two versions of the host's files.
    fn discard_if_host_changed(&self, outcome: &mut Outcome) {
        // A check can take as long as a short run, so passes get one only now and then. A sweep
        // checks once more at its end.
        let view = &self.cluster.host_view;
        if outcome.verdict != Verdict::Pass || view.is_check_due() {
            view.check();
        }
        if let Some(reason) = self.cluster.host_changes().stop_reason() {
            withdraw_verdict(outcome, Verdict::Unknown(reason));
        }
    }

    /// Runs a scenario, and returns its system calls with one line for each.
    fn trace_syscalls(&mut self, scenario: &Scenario) -> String {
        let text = SharedText::default();
        let log = Box::new(SyscallLog::new(text.clone()));
        self.run_on_worker(scenario, Observers { watch: Watch::default(), tap: Some(log) });
        // With this last line, a trace also differs from a longer one that begins with it.
        String::from_utf8_lossy(&text.take()).into_owned() + "the end of the run"
    }
}

impl sut::Runner<Programs> for Runner {
    fn new(cluster: &Arc<Cluster>) -> Self {
        Self { cluster: Arc::clone(cluster), controls: Controls::default() }
    }

    fn controls(&mut self) -> &mut Controls {
        &mut self.controls
    }

    fn run_with(
        &mut self,
        scenario: &Scenario,
        watch: Watch<Programs>,
    ) -> (Outcome, Watch<Programs>) {
        let tap = lock(&self.cluster.learned).tap.take_if(|tap| {
            let needs_moment = tap.inspector().is_some_and(|inspector| inspector.needs_moment());
            !needs_moment || self.controls.until.is_some()
        });
        self.run_on_worker(scenario, Observers { watch, tap })
    }

    fn explain_difference(&mut self, scenario: &Scenario) -> Option<String> {
        let first = self.trace_syscalls(scenario);
        let second = self.trace_syscalls(scenario);
        let (first, second) =
            first.lines().zip(second.lines()).find(|(one, other)| one != other)?;
        let mut text =
            format!("\n\n    {first}\n    {second}\n\nAll earlier system calls are equal");
        self.cluster.config.redact(&mut text);
        Some(text)
    }
}
