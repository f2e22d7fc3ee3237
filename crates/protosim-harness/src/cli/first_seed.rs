//! Checks that the first seed of a sweep repeats, in this process and in another one.
//!
//! For real programs, that takes two runs and a boot. A short sweep that stops at a failure
//! *postpones* the check, so that the user can read the report meanwhile. The seed counts as passed
//! until then.

use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::system::System;

use super::hashes::OtherProcess;
use crate::report::summary::Summary;
use crate::search::settings::Settings;
use crate::search::sweep::{is_discarded, run_again};

/// Returns the `outcome` of a seed if it repeats, and otherwise a failure.
pub(super) fn check(system: &System, settings: Settings, outcome: Outcome) -> Outcome {
    let seed = outcome.seed;
    let other = OtherProcess::new(system, settings, &(seed.number()..seed.number() + 1));
    other.compare(run_again(system, &system.draw(seed, &settings.of(seed)), outcome))
}

/// A first seed that has passed, and that has not been repeated yet.
#[derive(Debug)]
pub(super) struct PostponedCheck {
    pub(super) outcome: Outcome,
    pub(super) wall_ns: u64,
    /// The summary of all other seeds. A seed cannot be taken out of a summary again.
    pub(super) others: Summary,
}

impl PostponedCheck {
    /// If the seed loses its pass, this corrects the `summary`, and returns the new outcome.
    pub(super) fn run(
        self,
        system: &System,
        settings: Settings,
        summary: &mut Summary,
    ) -> Option<Outcome> {
        let outcome = check(system, settings, self.outcome);
        if outcome.verdict == Verdict::Pass || is_discarded(system, &outcome) {
            return None;
        }
        *summary = self.others;
        summary.add(&outcome, self.wall_ns);
        Some(outcome)
    }
}
