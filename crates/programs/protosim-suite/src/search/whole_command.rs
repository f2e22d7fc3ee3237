//! The search of a command whose tests cannot run on their own: each seed runs the whole command.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use protosim_engine::run::Outcome;
use protosim_harness::cli::interrupt::is_interrupted;
use protosim_harness::cli::{CliError, OtherProcess, Setup};
use protosim_harness::report::summary::Summary;
use protosim_harness::search::sweep::{Judge, SweepPlan, is_discarded, sweep};

use super::Search;
use super::stop_rule::StopRule;

impl Search<'_> {
    /// Runs the seeds in order. The first failure that deserves a report gets it at once.
    pub(super) fn search_whole_command(&mut self) -> Result<(), CliError> {
        let Setup { system, plan, args, .. } = self.recorder.setup;
        self.recorder.save();

        let other = OtherProcess::for_sweep(system, plan.settings, &plan.seeds);
        let judge = |outcome| other.compare(outcome);
        if let Some(first) = self.run_seeds(&judge, args.partition.is_none())
            && self.recorder.pause_seeds_for_report(&first)?
        {
            self.run_seeds(&judge, false);
        }
        self.recorder.is_cross_checked |= other.has_run();
        self.recorder.end_seeds(plan.seeds.start);
        if self.rule.is_none() {
            self.recorder.announce_early_end();
        }
        Ok(())
    }

    /// Runs the remaining seeds. If it `may_pause`, it begins none after a failure that is worth a
    /// report, and returns the results up to that seed.
    fn run_seeds(&mut self, judge: Judge<'_>, may_pause: bool) -> Option<Summary> {
        let setup = self.recorder.setup;
        let paused_at = OnceLock::new();
        // Whether a seed counts as a failure depends on its cause, which the sweep does not know.
        let failures_left = AtomicU64::new(self.recorder.failures_left);
        let has_enough = || failures_left.load(Ordering::Relaxed) == 0;
        let plan = SweepPlan {
            seeds: self.recorder.remaining_seeds(),
            failures_max: if has_enough() { 0 } else { u64::MAX },
            is_over: &|| paused_at.get().is_some() || has_enough() || (setup.plan.is_over)(),
            judge,
            ..*setup.plan
        };
        let mut progress = self.recorder.progress();
        let mut take = |outcome: Outcome, wall_ns| {
            if is_discarded(setup.system, &outcome) {
                return;
            }
            let failing = self.add(&outcome, wall_ns, &progress);
            if !failing.is_empty() && !has_enough() {
                failures_left.fetch_sub(1, Ordering::Relaxed);
            }
            progress.advance(self.recorder.summary().failed);
            if may_pause && paused_at.get().is_none() && self.recorder.deserves_report() {
                paused_at.get_or_init(|| self.recorder.summary_for_report());
            }
        };
        let swept = setup.in_time(|| sweep(setup.system, &plan, &mut take));

        self.recorder.failures_left = failures_left.load(Ordering::Relaxed);
        self.recorder.context.is_interrupted = is_interrupted();
        if !self.rule.is_some_and(StopRule::is_decided) {
            self.recorder.context.unfinished = swept.unfinished;
        }
        paused_at.into_inner()
    }
}
