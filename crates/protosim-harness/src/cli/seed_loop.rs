//! The loop of an ordinary sweep: runs its seeds in order, and passes each result to the recorder.
//!
//! If runs are costly, the loop pauses at its first failure, so that the user can read the report
//! while the sweep goes on.

use std::sync::OnceLock;

use protosim_engine::run::Outcome;

use super::CliError;
use super::extension::Extension;
use super::hashes::OtherProcess;
use super::interrupt::is_interrupted;
use super::progress::Progress;
use super::recorder::{Recorder, Setup};
use crate::report::summary::Summary;
use crate::search::sweep::{Judge, SweepPlan, is_discarded, sweep};

/// Runs the seeds, and compares some of them with another process.
pub(super) fn search(recorder: &mut Recorder<'_, impl Extension>) -> Result<(), CliError> {
    let Setup { system, plan, args, .. } = recorder.setup;
    // A sweep that is killed at once can be resumed too.
    recorder.save();

    let seeds = recorder.remaining_seeds();
    let other = OtherProcess::for_sweep(system, plan.settings, &seeds);
    let judge = |outcome| other.compare(outcome);
    let may_pause = system.has_costly_runs() && args.partition.is_none();
    if let Some(first) = run(recorder, &judge, may_pause)
        && recorder.pause_seeds_for_report(&first)?
    {
        run(recorder, &judge, false);
    }
    recorder.is_cross_checked |= other.has_run();
    recorder.end_seeds(seeds.start);
    recorder.announce_early_end();
    Ok(())
}

/// Runs the remaining seeds. If it `may_pause`, it begins none after a failure that is worth a
/// report. It then returns the results up to that seed, which do not depend on the threads.
fn run(
    recorder: &mut Recorder<'_, impl Extension>,
    judge: Judge<'_>,
    may_pause: bool,
) -> Option<Summary> {
    let setup = recorder.setup;
    let paused_at = OnceLock::new();
    let plan = SweepPlan {
        seeds: recorder.remaining_seeds(),
        failures_max: recorder.failures_left,
        is_over: &|| paused_at.get().is_some() || (setup.plan.is_over)(),
        judge,
        ..*setup.plan
    };
    let mut progress = recorder.progress();
    let mut take = |outcome: Outcome, wall_ns| {
        // A resumed sweep runs this seed again.
        if is_discarded(setup.system, &outcome) {
            return;
        }
        add(recorder, &outcome, wall_ns, &progress);
        progress.advance(recorder.summary().failed);
        let is_planned = recorder.remaining_seeds().start < setup.plan.runs_up_to;
        if may_pause && paused_at.get().is_none() && !is_planned && recorder.deserves_report() {
            paused_at.get_or_init(|| recorder.summary_for_report());
        }
    };
    let swept = setup.in_time(|| sweep(setup.system, &plan, &mut take));

    recorder.failures_left = recorder.failures_left.saturating_sub(swept.failures);
    recorder.context.is_interrupted = is_interrupted();
    recorder.context.unfinished = swept.unfinished;
    paused_at.into_inner()
}

fn add(
    recorder: &mut Recorder<'_, impl Extension>,
    outcome: &Outcome,
    wall_ns: u64,
    progress: &Progress,
) {
    let announcement = recorder.announcement(outcome);
    recorder.add(outcome, wall_ns);
    if let Some((_, text)) = &announcement {
        progress.print(text);
        recorder.check_later(outcome);
    }
    recorder.save_failures(outcome);
    if announcement.is_some() || recorder.is_save_due() {
        recorder.save();
    }
}
