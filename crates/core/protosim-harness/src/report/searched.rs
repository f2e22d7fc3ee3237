//! What a search has covered, and what it has left out.
//!
//! Every search ends with one [`Searched`]. The verdict line on the terminal, the JSON record, the
//! JUnit file and the web page all show it, so they cannot disagree.

use std::collections::BTreeMap;

use protosim_engine::format::{count, counted};
use protosim_engine::run::{Effects, Reservations, Suspicion};
use schemars::JsonSchema;
use serde::Serialize;

use super::color::{Palette, Tone};
use super::effects::{Row, labeled, reservation_rows};

/// The verdict of a search as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SearchVerdict {
    /// Nothing has failed, and the search has reached at least half of its tests, routes or faults.
    Pass,
    /// Nothing has failed, but the search has reached less than half of its tests, routes or
    /// faults, or had no time to confirm the probable margins of a suite.
    Partial,
    /// There is a new failure.
    Fail,
    /// Each run has only known failures.
    Known,
    /// Nothing was judged, or a part of the search has no verdict.
    #[default]
    Unknown,
    /// A signal has ended the search.
    Interrupted,
}

impl SearchVerdict {
    /// The verdict of a search that has reached these shares, and has nothing to report.
    #[must_use]
    pub fn of_clean_search(shares: &[Share]) -> Self {
        let is_small = |share: &Share| 2 * share.reached < share.total;
        if shares.iter().any(is_small) { Self::Partial } else { Self::Pass }
    }

    /// The first word of the verdict line.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Partial => "PARTIAL",
            Self::Fail => "FAIL",
            Self::Known => "KNOWN",
            Self::Unknown => "UNKNOWN",
            Self::Interrupted => "INTERRUPTED",
        }
    }

    /// The first word of the verdict line, in the verdict's color.
    #[must_use]
    pub fn painted(self, palette: Palette) -> String {
        let tone = match self {
            Self::Pass => Tone::Success,
            Self::Fail => Tone::Alarm,
            Self::Partial | Self::Known | Self::Unknown | Self::Interrupted => Tone::Warning,
        };
        palette.verdict(tone, self.word())
    }
}

/// The things that a search works through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ShareUnit {
    /// The tests of a suite. If some have threads, timers or the like, only these count.
    Tests,
    /// The routes of a web application that write.
    Routes,
    /// The runs with which a sweep tries each of its planned faults once.
    PlannedScenarios,
    /// The kinds of faults that the test allows. One counts once it has hit work.
    FaultKinds,
    /// The crash points of a command. One counts once it has had all its faults.
    CrashPoints,
}

/// How many things of one kind a search has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Share {
    /// What is counted.
    pub unit: ShareUnit,
    /// How many things of this kind the search has reached.
    pub reached: u64,
    /// How many there are.
    pub total: u64,
}

impl Share {
    /// The shares of the routes and the faults of real programs. State machines have neither.
    pub(super) fn of_effects(effects: &Effects) -> Vec<Self> {
        let experiments = &effects.experiments;
        let routes = Self {
            unit: ShareUnit::Routes,
            reached: experiments.raced_routes(),
            total: experiments.routes.len() as u64,
        };
        let mut shares = vec![routes];
        if effects.lap.length > 0 {
            let reached = effects.lap.done.len() as u64;
            shares.push(Self {
                unit: ShareUnit::PlannedScenarios,
                reached,
                total: effects.lap.length,
            });
        } else if effects.fault_runs > 0 {
            let kinds = effects.kinds();
            let reached = kinds.values().filter(|has_hit| **has_hit).count() as u64;
            shares.push(Self { unit: ShareUnit::FaultKinds, reached, total: kinds.len() as u64 });
        }
        shares.retain(|share| share.total > 0);
        shares
    }

    fn text(self) -> String {
        let (verb, noun) = match self.unit {
            ShareUnit::Tests => ("searched", "test"),
            ShareUnit::Routes => ("raced", "route"),
            ShareUnit::PlannedScenarios => ("ran", "planned scenario"),
            ShareUnit::FaultKinds => ("tested", "fault kind"),
            ShareUnit::CrashPoints => ("completed", "crash point"),
        };
        format!("{verb} {} of {}", count(self.reached), counted(self.total, noun))
    }
}

/// What a search has covered, and what it has left out.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Searched {
    /// The first word of the verdict line.
    pub verdict: SearchVerdict,
    /// Why the verdict is `unknown` or `known`, if there is one main reason.
    pub reason: Option<String>,
    /// How far the search has got.
    pub shares: Vec<Share>,
    /// The number of failures that are only warnings, because `--fail-on` leaves out their class.
    pub warnings: u64,
    /// Whether `--known` has excused a failure.
    pub has_known_failures: bool,
    /// The kinds of faults that the test asks for, but that have never hit work.
    pub never_hit: Vec<String>,
    /// What did not vary, and what was excused.
    #[serde(flatten)]
    pub reservations: Reservations,
    /// What looked wrong in the runs that the end of the search has cancelled.
    pub unresolved: Vec<Suspicion>,
}

impl Searched {
    /// The verdict line. `effort` follows its first word, and says how many runs were made.
    #[must_use]
    pub fn line(&self, effort: &str, palette: Palette) -> String {
        let mut line = format!("{}  {effort}", self.verdict.painted(palette));
        for share in &self.shares {
            line += &format!(", {}", share.text());
        }
        if let Some(reason) = &self.reason {
            line += &format!(": {reason}");
        }
        // The other verdicts promise nothing that would need a qualification.
        if matches!(self.verdict, SearchVerdict::Pass | SearchVerdict::Partial) {
            line += &self.qualifications();
        }
        line
    }

    fn qualifications(&self) -> String {
        let mut text = String::new();
        if self.warnings > 0 {
            text += &format!(", with {}", counted(self.warnings, "warning"));
        }
        if self.has_known_failures {
            text += ", apart from known failures";
        }
        if !self.never_hit.is_empty() {
            text += &format!(", but not tested with {}", self.never_hit.join(", "));
        }

        let Reservations { not_varied, excused } = &self.reservations;
        let mut names = Vec::from_iter(not_varied.iter().map(|unvaried| unvaried.name.as_str()));
        names.dedup();
        if !names.is_empty() {
            text += &format!("; not varied: {}", names.join(", "));
        }
        let mut totals = BTreeMap::<&str, u64>::new();
        for excuse in excused {
            *totals.entry(&excuse.kind).or_default() += excuse.times;
        }
        if !totals.is_empty() {
            let totals = Vec::from_iter(totals.iter().map(|(kind, times)| counted(*times, kind)));
            text += &format!("; excused: {}", totals.join(", "));
        }
        text
    }

    /// The details for which the verdict line has no room.
    pub(super) fn rows(&self) -> Vec<Row> {
        let mut rows = reservation_rows(&self.reservations);
        rows.extend(labeled("unresolved", self.unresolved.iter().map(|open| open.text.clone())));
        if let Some(Suspicion { seed, .. }) = self.unresolved.first() {
            let advice =
                format!("for a verdict, use `run --seed {seed}`, or a longer `--duration`");
            rows.push(("", advice));
        }
        rows
    }

    /// The verdict line and its details, as plain text for a file.
    #[must_use]
    pub fn plain_text(&self, effort: &str) -> String {
        let mut text = self.line(effort, Palette::Plain);
        for (label, value) in self.rows() {
            text += &format!("\n{label:<11} {value}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use protosim_engine::run::{Excuse, LapProgress, RouteProgress, Unvaried};

    use super::*;

    fn line(effects: &Effects, reservations: Reservations) -> String {
        let shares = Share::of_effects(effects);
        let verdict = SearchVerdict::of_clean_search(&shares);
        Searched { verdict, shares, reservations, ..Searched::default() }
            .line("9 seeds", Palette::Plain)
    }

    #[test]
    fn search_that_reaches_less_than_half_of_anything_is_partial() {
        let mut effects = Effects { fault_runs: 9, ..Effects::default() };
        let hits = [("kill", 3), ("disk", 0), ("pause", 0)].map(|(kind, runs)| (kind.into(), runs));
        effects.machines.insert("db".into(), hits.into());
        let text = |effects: &Effects| line(effects, Reservations::default());
        assert_eq!(text(&effects), "PARTIAL  9 seeds, tested 1 of 3 fault kinds");

        effects.lap = LapProgress { length: 4, done: [0, 1].into() };
        assert_eq!(text(&effects), "PASS  9 seeds, ran 2 of 4 planned scenarios");

        effects.experiments.routes = [
            ("POST /a".into(), RouteProgress::Raced),
            ("POST /b".into(), RouteProgress::PartlyRaced),
            ("POST /c".into(), RouteProgress::Untried),
        ]
        .into();
        assert_eq!(
            text(&effects),
            "PARTIAL  9 seeds, raced 1 of 3 routes, ran 2 of 4 planned scenarios"
        );
    }

    #[test]
    fn pass_names_what_did_not_vary_and_adds_up_what_was_excused() {
        let mut run = Reservations::default();
        run.not_varied.insert(Unvaried { name: "parallel workers".into(), reason: String::new() });
        for event in ["web exited", "worker exited"] {
            let kind = "restart".to_owned();
            run.excuse(Excuse {
                kind,
                event: event.into(),
                detail: "with code 1".into(),
                times: 1,
            });
        }
        let mut all = run.clone();
        all.merge(&run);
        assert_eq!(all.excused[1].sentence(), "worker exited 2 times, with code 1");
        assert_eq!(
            line(&Effects::default(), all),
            "PASS  9 seeds; not varied: parallel workers; excused: 4 restarts"
        );
    }
}
