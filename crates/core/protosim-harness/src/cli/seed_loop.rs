//! The loop of an ordinary sweep: runs its seeds in order, and passes each result to the recorder.
//!
//! A failure is announced at once, but explained only after the search.

use protosim_engine::run::Outcome;

use super::extension::Extension;
use super::hashes::{OtherProcess, records_tests};
use super::interrupt::is_interrupted;
use super::progress::Progress;
use super::recorder::{Recorder, Setup};
use crate::search::sweep::{SweepPlan, fails_for_all_seeds, is_discarded, sweep};

/// Runs the seeds, and compares some of them with another process.
pub(super) fn search(recorder: &mut Recorder<'_, impl Extension>) {
    let setup = recorder.setup;
    let Setup { system, plan, .. } = setup;
    // A sweep that is killed at once can be resumed too.
    recorder.save();

    let seeds = recorder.remaining_seeds();
    let first_seed = seeds.start;
    let other = OtherProcess::for_sweep(system, plan.settings, &seeds);
    let judge = &|outcome| other.compare(outcome);
    let plan = SweepPlan { seeds, failures_max: recorder.failures_left, judge, ..*plan };
    let mut progress = recorder.progress();
    let mut take = |outcome: Outcome, wall_ns| {
        // A resumed sweep runs this seed again.
        if is_discarded(system, &outcome) {
            return;
        }
        add(recorder, &outcome, wall_ns, &progress);
        progress.advance(recorder.summary().failed);
        if fails_for_all_seeds(&outcome) {
            progress.print("the boot fails without any fault, so the sweep stops");
        }
    };
    let swept = setup.in_time(|| sweep(system, &plan, &mut take));
    drop(progress);

    recorder.failures_left = recorder.failures_left.saturating_sub(swept.failures);
    recorder.context.is_interrupted = is_interrupted();
    recorder.context.unfinished = swept.unfinished;
    recorder.is_cross_checked |= other.has_run();
    recorder.end_seeds(first_seed);
    recorder.announce_early_end();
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
        // The other process would have to run all tests again.
        if !records_tests(recorder.setup.system, recorder.setup.plan.settings) {
            recorder.check_later(outcome);
        }
    }
    recorder.save_failures(outcome);
    if announcement.is_some() || recorder.is_save_due() {
        recorder.save();
    }
}
