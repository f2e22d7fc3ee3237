//! The loop of a sweep that has only a duration: runs a [guided search](crate::search::guided), passes
//! each result to the recorder, and saves the corpus.

use std::path::{Path, PathBuf};

use protosim_engine::format::counted;
use protosim_engine::run::Verdict;

use super::extension::Extension;
use super::interrupt::is_interrupted;
use super::print_diagnostic;
use super::progress::Progress;
use super::recorder::{Recorder, Setup};
use crate::scenario::file;
use crate::search::clock::Stopwatch;
use crate::search::guided::{GuidedRun, GuidedSearch, store};
use crate::search::report::Launcher as _;
use crate::search::sweep::SweepPlan;

/// The directory of the branches without a verdict.
const UNKNOWN: &str = "unknown";

/// Searches until the time is up.
pub(super) fn search(recorder: &mut Recorder<'_, impl Extension>) {
    let Setup { system, plan, args, .. } = recorder.setup;
    let root = args.corpus.root(system);
    let source = store::directory(&root, plan.settings);
    // Slices run side by side. Each leaves its corpus among its results, where `merge` finds it.
    let target = match args.partition {
        Some(_) => store::directory(&recorder.directory.path.join(store::CORPUS), plan.settings),
        None => source.clone(),
    };

    let plan = SweepPlan {
        seeds: recorder.remaining_seeds(),
        failures_max: recorder.failures_left,
        ..*plan
    };
    // A slice that is resumed has a corpus of its own.
    let has_begun = !store::files(&target).is_empty();
    let search = GuidedSearch::new(system, &plan, if has_begun { &target } else { &source });
    recorder.begin_growth();
    recorder.save();
    let mut progress = recorder.progress();
    let since_start = Stopwatch::start();
    let failures = search.run(&target, &mut |run| {
        let growth = recorder.add_states(since_start.ns(), run.states);
        progress.show_states(growth);
        add(recorder, run, &progress);
        progress.advance(recorder.summary().failed);
    });
    drop(progress);

    recorder.failures_left = recorder.failures_left.saturating_sub(failures);
    recorder.context.is_interrupted = is_interrupted();
    recorder.context.corpus = save(&search, &target);
    recorder.end_search();
}

fn add(recorder: &mut Recorder<'_, impl Extension>, run: GuidedRun, progress: &Progress) {
    let GuidedRun { scenario, mut outcome, wall_ns, .. } = run;
    // No seed repeats a branch, so the reason must say where to find it.
    if outcome.is_branch
        && let Verdict::Unknown(reason) = &mut outcome.verdict
    {
        let name = format!("{:032x}.json", outcome.trace_hash);
        let path: PathBuf = recorder.directory.path.join(UNKNOWN).join(name);
        let text = file::text_of(&scenario);
        recorder.directory.warn(protosim_files::write(&path, text.as_bytes()));
        *reason += &format!(", in this branch: {}", recorder.setup.system.by_file(&path, None));
    }

    let announcement = recorder.announcement(&outcome);
    recorder.add(&outcome, wall_ns);
    for finding in outcome.findings() {
        // The branches of one seed share a directory, which the shortest one gets.
        let kept = &recorder.summary().failures[&finding.signature()];
        let shortest = kept.iter().find(|failure| failure.seed == outcome.seed);
        if shortest.is_some_and(|failure| failure.events == outcome.counters.events) {
            let outcome = outcome.led_by(|other| other == finding).expect("one of its findings");
            recorder.save_failure(scenario.clone(), outcome);
        }
    }
    if let Some((_, text)) = &announcement {
        progress.print(text);
        // The announcement has named the files of this run.
        recorder.keep_files();
    }
    if announcement.is_some() || recorder.is_save_due() {
        recorder.save();
    }
}

/// Writes the corpus, and describes it for the summary.
fn save(search: &GuidedSearch<'_>, directory: &Path) -> Option<String> {
    let place = directory.display();
    let files = search
        .save(directory)
        .inspect_err(|error| {
            print_diagnostic(&format!("warning: the corpus in {place} was not saved: {error}"));
        })
        .ok()?;
    let mut text = format!("{} in {place}", counted(files, "scenario"));
    if search.skipped() > 0 {
        let skipped = counted(search.skipped(), "file");
        text += &format!(" ({skipped} skipped: invalid, or ruled out by this test)");
    }
    Some(text)
}
