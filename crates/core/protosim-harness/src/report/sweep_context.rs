//! What a sweep knows beside the summary of its runs, and the verdict that follows from both.

use protosim_engine::engine::Seed;
use protosim_engine::run::{Costs, FindingKind, Suspicion, Verdict};

use super::additions::Additions;
use super::effects;
use super::json::worse;
use super::searched::{SearchVerdict, Searched, Share};
use super::summary::{Known, Regressions, Summary, Unmet};
use crate::search::guided::Growth;

/// The exit code of an interrupted command.
pub const INTERRUPTED: u8 = 130;

/// The results of a sweep apart from its summary.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct SweepContext {
    /// The wall time of the sweep.
    pub wall_ns: u64,
    /// The CPU time of the sweep, if the operating system reports it.
    pub cpu_ns: Option<u64>,
    /// Where the time has gone.
    pub costs: Costs,
    /// The number of threads. Zero for the joined results of several sweeps.
    pub jobs: usize,
    /// The result of the regressions, if there are any.
    pub regressions: Option<Regressions>,
    /// Whether the sweep was interrupted.
    pub is_interrupted: bool,
    /// The change of the host's files that has stopped the sweep.
    pub host_change: Option<String>,
    /// Whether to show all counters.
    pub is_verbose: bool,
    /// The known failures.
    pub known: Known,
    /// The signatures that are only warnings, each with the reason.
    pub warnings: Known,
    /// What the command adds to the reports.
    pub additions: Additions,
    /// The number of different builds whose results were resumed or merged.
    pub builds: usize,
    /// Why the seeds that passed prove nothing, if no run has reached a required mark.
    pub unreached: Option<String>,
    /// The planned seeds that were not run.
    pub missing: Vec<String>,
    /// A failing seed that ran differently when it was replayed.
    pub nondeterministic: Option<Seed>,
    /// The first seed that a time limit or Ctrl-C has ended, and its wall time in nanoseconds.
    pub unfinished: Option<(Seed, u64)>,
    /// What looked wrong in the runs that were cancelled.
    pub suspicions: Vec<Suspicion>,
    /// Whether the time ran out before the regressions and a seed with faults had ended.
    pub is_too_short: bool,
    /// Whether no run was compared with one in another process.
    pub lacks_cross_check: bool,
    /// The abstract states of each guided search over time.
    pub growth: Vec<Growth>,
    /// The size and the directory of the corpus that a guided search has saved.
    pub corpus: Option<String>,
    /// The directory of all reports, if some new failures were only listed.
    pub more_reports: Option<String>,
}

impl SweepContext {
    /// The regressions with another result than expected.
    #[must_use]
    pub fn unmet(&self) -> &[Unmet] {
        self.regressions.as_ref().map_or(&[], |regressions| &regressions.unmet)
    }

    /// Whether the failures with this signature are known, or only a warning.
    #[must_use]
    pub fn excuses(&self, signature: u64) -> bool {
        self.known.contains_key(&signature) || self.warnings.contains_key(&signature)
    }

    /// Whether seeds have passed, but prove nothing because no fault had an effect.
    #[must_use]
    pub fn is_vacuous(&self, summary: &Summary) -> bool {
        summary.is_vacuous() && !self.additions.needs_no_effects
    }

    /// Whether the verdict of the sweep is `PASS` or `PARTIAL`.
    #[must_use]
    pub fn is_pass(&self, summary: &Summary) -> bool {
        matches!(self.verdict(summary), SearchVerdict::Pass | SearchVerdict::Partial)
    }

    /// The exit codes of the regressions and the findings that fail the sweep.
    fn failures(&self, summary: &Summary) -> impl Iterator<Item = u8> {
        let new = summary.failures.iter().filter(|(signature, _)| !self.excuses(**signature));
        let codes = new.map(|(_, kept)| kept[0].finding.kind.exit_code());
        let differs = self.nondeterministic.map(|_| FindingKind::Nondeterminism.exit_code());
        codes.chain(differs).chain(self.unmet().iter().map(|unmet| unmet.exit_code))
    }

    /// Whether some seeds were not run or have no verdict, or no fault had an effect.
    #[must_use]
    pub fn is_incomplete(&self, summary: &Summary) -> bool {
        summary.unknown > 0
            || !self.missing.is_empty()
            || self.is_interrupted
            || self.host_change.is_some()
            || self.is_vacuous(summary)
            || self.is_too_short
            || self.has_stuck_seed(summary)
            || !self.suspicions.is_empty()
            || self.additions.has_judged_nothing
            || self.unreached.is_some()
    }

    fn has_stuck_seed(&self, summary: &Summary) -> bool {
        self.unfinished.is_some_and(|(_, ns)| summary.looks_stuck(ns, self.wall_ns))
    }

    /// The exit code of the sweep: that of its most severe failure that is not known.
    #[must_use]
    pub fn exit_code(&self, summary: &Summary) -> u8 {
        let otherwise = if self.is_incomplete(summary) { Verdict::UNKNOWN } else { 0 };
        if self.is_interrupted {
            INTERRUPTED
        } else {
            self.failures(summary).fold(otherwise, worse)
        }
    }

    /// The verdict of the sweep as a whole.
    pub(super) fn verdict(&self, summary: &Summary) -> SearchVerdict {
        if self.failures(summary).next().is_some() {
            SearchVerdict::Fail
        } else if self.is_interrupted {
            SearchVerdict::Interrupted
        } else if self.is_incomplete(summary) {
            SearchVerdict::Unknown
        } else if summary.passed == 0 && summary.failed > 0 {
            SearchVerdict::Known
        } else if self.additions.is_partial {
            SearchVerdict::Partial
        } else {
            SearchVerdict::of_clean_search(&self.shares(summary))
        }
    }

    fn shares(&self, summary: &Summary) -> Vec<Share> {
        self.additions.share.map_or_else(|| Share::of_effects(&summary.effects), |own| vec![own])
    }

    /// The main reason why the sweep has no verdict.
    pub(crate) fn why_unknown(&self, summary: &Summary) -> Option<&str> {
        if self.host_change.is_some() {
            Some("the host changed")
        } else if let Some(suspicion) = self.suspicions.first() {
            Some(&suspicion.text)
        } else if self.is_too_short {
            Some("it needs a longer --duration")
        } else if self.has_stuck_seed(summary) {
            Some("the unfinished seed may hang")
        } else if self.is_vacuous(summary) {
            Some(effects::vacuity(&summary.effects))
        } else if self.additions.has_judged_nothing {
            Some("nothing was judged")
        } else {
            self.unreached.as_deref()
        }
    }

    /// What the sweep has covered, and what it has left out.
    #[must_use]
    pub fn searched(&self, summary: &Summary) -> Searched {
        let verdict = self.verdict(summary);
        let reason = match verdict {
            SearchVerdict::Unknown => self.why_unknown(summary),
            SearchVerdict::Known => Some("no seed passed, but no failure is new"),
            SearchVerdict::Pass
            | SearchVerdict::Partial
            | SearchVerdict::Fail
            | SearchVerdict::Interrupted => None,
        };
        Searched {
            verdict,
            reason: reason.map(str::to_owned),
            shares: self.shares(summary),
            warnings: self.additions.warning_count,
            has_known_failures: summary.failures.keys().any(|found| self.known.contains_key(found)),
            never_hit: summary.effects.missing_kinds().into_iter().map(str::to_owned).collect(),
            reservations: summary.reservations.clone(),
            unresolved: self.suspicions.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::color::Palette;
    use crate::report::text;

    #[test]
    fn unfinished_seed_spoils_a_pass_only_if_it_has_held_up_the_sweep() {
        let slowest = [(10, Seed::new(3))].into();
        let summary = Summary { seeds: 9, passed: 9, slowest, ..Summary::default() };
        let exit_code = |ns, wall_ns| {
            let unfinished = Some((Seed::new(9), ns));
            SweepContext { unfinished, wall_ns, ..SweepContext::default() }.exit_code(&summary)
        };
        assert_eq!(exit_code(50, 100), 0);
        assert_eq!(exit_code(500, 100_000), 0);
        assert_eq!(exit_code(500, 600), Verdict::UNKNOWN);
    }

    #[test]
    fn unresolved_suspicion_spoils_a_pass() {
        let summary = Summary { seeds: 9, passed: 9, ..Summary::default() };
        let suspicions = vec![Suspicion { seed: 9, text: "seed 9 was still waiting".to_owned() }];
        let context = SweepContext { suspicions, ..SweepContext::default() };
        assert_eq!(context.exit_code(&summary), Verdict::UNKNOWN);
        let report = text::sweep(&summary, &context, Palette::Plain);
        let headline = report.lines().next().unwrap();
        assert!(
            headline.starts_with("UNKNOWN") && headline.ends_with(": seed 9 was still waiting")
        );
    }
}
