//! Runs scenarios on the workers of a cluster, each from a snapshot of its boot.

use std::env::consts::ARCH;
use std::io::{self, Write as _};
use std::rc::Rc;
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Seed;
use protosim_engine::run::{Controls, Outcome, Verdict, Watch};
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::{self, Cluster as _};
use protosim_harness::report::event_at::SharedText;
use protosim_linux::{Host, Survey};

use crate::cluster::Cluster;
use crate::pool::lock;
use crate::scenario::{Programs, Scenario, Section, Settings};
use crate::simulation::{self, Booted, Observers, Simulation};
use crate::syscall_log::SyscallLog;
use crate::tap::Tap;

/// The most snapshots of a worker. The shrinker needs those of its best and its next scenario.
const SNAPSHOTS: usize = 3;

/// After this many runs that reuse nothing, a sweep has left its last failure behind.
const FORGET_AFTER: u64 = 8;

/// All that a boot depends on: whether it ends before the programs start, and the settings.
type Start = (bool, Settings);

struct Worker {
    /// The clusters that the last runs have started from, the latest one last.
    snapshots: Vec<(Start, Booted)>,
    host: Rc<Host>,
    /// The number of spin loops that were known when the snapshots were taken.
    spin_loops: usize,
    /// The runs since the last one that was memoized.
    plain_runs: u64,
}

impl Worker {
    fn new(cluster: &Cluster) -> Self {
        let host = Host::new(cluster.config.host.clone()).expect("loading has tested the host");
        let facts = [("architecture", ARCH.to_owned()), ("processor", host.processor().join(" "))];
        lock(&cluster.learned).environment.extend(facts.map(|(name, it)| (name.to_owned(), it)));
        Self { snapshots: Vec::new(), host: Rc::new(host), spin_loops: 0, plain_runs: 0 }
    }

    fn memoize(&mut self, is_on: bool) {
        self.host.memoize(is_on);
        self.plain_runs = if is_on { 0 } else { self.plain_runs + 1 };
        if self.plain_runs == FORGET_AFTER {
            self.host.forget();
        }
    }

    /// Repeats the run until it finds no new spin loop.
    fn run(
        &mut self,
        cluster: &Arc<Cluster>,
        scenario: &Scenario,
        controls: &mut Controls,
        (mut watch, mut tap): Observers,
    ) -> (Outcome, Watch<Programs>) {
        for known in simulation::learn_spin_loops(&self.host, &scenario.cluster) {
            let all = &mut lock(&cluster.learned).spin_loops;
            if !all.contains(&known) {
                all.push(known);
            }
        }
        loop {
            self.share_spin_loops(cluster);
            let booted = self.boot(cluster, &scenario.cluster, &mut tap);
            if self.must_start_again(cluster, tap.is_some(), &mut tap) {
                continue;
            }
            self.memoize(controls.may_reuse && !cluster.config.flags.is_cold);
            let mut run =
                Simulation::start(cluster, &self.host, booted, scenario, controls, (watch, tap));
            if let Some(inspector) = run.inspector()
                && let Some(result) = inspector.inspect(&mut run, controls.until)
            {
                run.end_inspection();
                lock(&cluster.learned).inspection_error = result.err();
            }
            let mut outcome;
            (outcome, (watch, tap)) = run.finish_with(controls);
            // `--run-limit` and failures of the host both leave a run without a verdict.
            outcome.is_cut_short = matches!(outcome.verdict, Verdict::Unknown(_));
            self.host.memoize(false);
            self.share_environment(cluster);
            if !self.must_start_again(cluster, tap.is_some() || !watch.is_repeatable(), &mut tap) {
                return (outcome, watch);
            }
            if !watch.is_repeatable() {
                controls.needs_new_listener = true;
                tap.into_iter().for_each(|tap| lock(&cluster.learned).tap = Some(tap));
                return (outcome, watch);
            }
        }
    }

    /// Repeats the survey until it finds no new spin loop.
    fn survey(&mut self, cluster: &Arc<Cluster>) -> Survey {
        loop {
            self.share_spin_loops(cluster);
            let booted = self.boot(cluster, &Section::of(&cluster.config), &mut None);
            if self.must_start_again(cluster, false, &mut None) {
                continue;
            }
            let survey = simulation::survey(cluster, &self.host, booted);
            if !self.must_start_again(cluster, false, &mut None) {
                return survey;
            }
        }
    }

    /// Whether this worker has found a spin loop. If so, it prepares the next attempt.
    fn must_start_again(
        &mut self,
        cluster: &Cluster,
        is_observed: bool,
        tap: &mut Option<Box<dyn Tap>>,
    ) -> bool {
        let Some(new) = self.host.spin_loops().into_iter().nth(self.spin_loops) else {
            return false;
        };
        if is_observed {
            let note = "waits in a loop without system calls, so the run starts again";
            writeln!(io::stderr(), "note: {} {note}", new.path).ok();
        }
        if let Some(tap) = tap {
            tap.restart();
        }
        self.share_spin_loops(cluster);
        true
    }

    /// Notes the programs that have run, and warns of new reasons why runs might not repeat.
    fn share_environment(&self, cluster: &Cluster) {
        let learned = &mut *lock(&cluster.learned);
        let programs = self.host.programs().into_iter();
        learned.environment.extend(programs.map(|(path, hash)| (path, format!("{hash:016x}"))));
        for doubt in self.host.warnings() {
            if !learned.warnings.contains(&doubt) {
                writeln!(io::stderr(), "warning: {doubt}").ok();
                learned
                    .environment
                    .insert(format!("doubt {}", learned.warnings.len() + 1), doubt.to_string());
                learned.warnings.push(doubt);
            }
        }
    }

    /// Exchanges loops with the other workers. Snapshots from before a new one are dropped.
    fn share_spin_loops(&mut self, cluster: &Cluster) {
        let (all, mut own) = (&mut lock(&cluster.learned).spin_loops, self.host.spin_loops());
        own.retain(|known| !all.contains(known));
        all.extend(own);
        if all.len() > self.spin_loops {
            self.snapshots.clear();
            all.iter().for_each(|known| self.host.add_spin_loop(known.clone()));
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
        if cluster.config.flags.is_cold || tap.as_ref().is_some_and(|tap| tap.records_boot()) {
            return simulation::boot(cluster, &self.host, section, tap);
        }
        let start = (section.boot, cluster.complete(&section.settings));
        if let Some(position) = self.snapshots.iter().position(|(other, _)| *other == start) {
            self.snapshots[position..].rotate_left(1);
        } else {
            self.snapshots.drain(..self.snapshots.len().saturating_sub(SNAPSHOTS - 1));
            let booted = simulation::boot(cluster, &self.host, section, &mut None);
            self.snapshots.push((start, booted));
        }
        let (_, snapshot) = self.snapshots.last_mut().expect("it was just put there");
        snapshot.fork(section.servers() + section.clients())
    }
}

impl Cluster {
    /// Draws the scenario of a seed.
    ///
    /// The first seed with faults at places in the code takes as long as a boot and a few runs,
    /// which find those places.
    #[must_use]
    pub fn draw(self: &Arc<Self>, seed: Seed, overrides: &Overrides) -> Scenario {
        self.draw_with(seed, overrides, || self.survey())
    }

    /// Says how many places the focus has, if there is one.
    ///
    /// # Errors
    ///
    /// If it names a function or a file that no server has.
    pub fn check_focus(self: &Arc<Self>) -> Result<Option<usize>, Diagnostic> {
        if self.config.faults.focus.is_empty() {
            return Ok(None);
        }
        // The lines of a change may be comments, or belong to a test.
        let Some(pattern) = self.survey().unmatched.iter().find(|it| !it.has_lines()) else {
            return Ok(Some(self.survey().sites.len()));
        };
        Err(Diagnostic::new(format!("the focus `{pattern}` matches no compiled code of a server"))
            .hint("a function needs a symbol, and a file needs debug information"))
    }

    fn survey(self: &Arc<Self>) -> &Survey {
        let cluster = Arc::clone(self);
        let task = move |worker: &mut Option<Worker>| {
            worker.get_or_insert_with(|| Worker::new(&cluster)).survey(&cluster)
        };
        self.survey.get_or_init(|| self.pool.run(self.config.flags.jobs, task))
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
        let (cluster, scenario) = (Arc::clone(&self.cluster), scenario.clone());
        let mut controls = std::mem::take(&mut self.controls);
        let task = move |worker: &mut Option<Worker>| {
            let worker = worker.get_or_insert_with(|| Worker::new(&cluster));
            (worker.run(&cluster, &scenario, &mut controls, observers), controls)
        };
        let finished;
        (finished, self.controls) = self.cluster.pool.run(self.cluster.config.flags.jobs, task);
        finished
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
        self.run_on_worker(scenario, (watch, tap))
    }

    fn explain_difference(&mut self, scenario: &Scenario) -> Option<String> {
        let [first, second] = [(); 2].map(|()| {
            let text = SharedText::default();
            self.run_on_worker(
                scenario,
                (Watch::default(), Some(Box::new(SyscallLog::new(text.clone())))),
            );
            String::from_utf8_lossy(&text.take()).into_owned() + "the end of the run"
        });
        let (first, second) =
            first.lines().zip(second.lines()).find(|(one, other)| one != other)?;
        Some(format!("\n\n    {first}\n    {second}\n\nAll earlier system calls are equal"))
    }
}
