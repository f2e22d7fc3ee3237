//! The interface between a cluster and the *searches*, which turn seeds into scenarios.
//!
//! A seed is offered to the rows of a table in order, and the first search that accepts it draws the
//! whole scenario. That lists the faults with their triggers, so a replay needs no search. The usual
//! table is in `protosim-search`.

mod lap;

use std::cell::LazyCell;
use std::fmt::Debug;

use protosim_engine::engine::Seed;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_linux::Site;

use crate::calm_run::CalmRun;
use crate::config::{Config, FaultKind};
use crate::experiment::Experiments;
use crate::observer::Observer;
use crate::round_trips::RoundTrip;
use crate::scenario::Scenario;
use crate::suite::TestProfile;

/// The number of seeds after which the [shares](Share) repeat: those of a default sweep.
pub const SLOT_COUNT: u64 = 100;

/// One way to look for bugs.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Search: Debug + Send + Sync {
    /// The search's name in scenarios and summaries.
    fn name(&self) -> &'static str;

    /// Draws the scenario of a seed, as a function of the arguments alone. `None` leaves the seed to
    /// the next row.
    ///
    /// `index` counts up with the seeds in its [`Share`], so it can select an entry from a list.
    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario>;

    /// How many of its scenarios belong to each [lap](Share::Lap).
    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        0
    }

    /// The search's kind of fault. `--only-faults` offers the search the seeds of that kind.
    fn fault_kind(&self) -> Option<FaultKind> {
        None
    }

    /// Watches the run of a scenario. It is asked for each one, since users write scenarios too.
    fn observer(&self, config: &Config, scenario: &Scenario) -> Option<Box<dyn Observer>> {
        None
    }

    /// Carries out its scenarios, if they are experiments and this test has any.
    fn experiments(&self, config: &Config) -> Option<&dyn Experiments> {
        None
    }
}

/// All that the scenario of a seed may depend on.
#[derive(Clone, Copy, Debug)]
pub struct Draw<'a> {
    /// The test.
    pub config: &'a Config,
    /// The source of all random choices.
    pub seed: Seed,
    /// The settings of the command line, with the test's own profile if that names none.
    pub overrides: Overrides,
    /// Whether the command line has named the profile.
    pub is_profile_given: bool,
    /// What runs without faults show.
    pub study: &'a dyn Study,
}

impl<'a> Draw<'a> {
    /// The inputs of a seed under the `overrides` of the command line.
    pub fn new(
        config: &'a Config,
        seed: Seed,
        overrides: &Overrides,
        study: &'a dyn Study,
    ) -> Self {
        let is_profile_given = overrides.profile != Profile::default();
        let profile = if is_profile_given { overrides.profile } else { config.faults.profile };
        let overrides = Overrides { profile, ..*overrides };
        Self { config, seed, overrides, is_profile_given, study }
    }

    /// Whether the user has turned all faults off.
    pub fn is_calm(&self) -> bool {
        self.overrides.profile == Profile::Calm
    }

    /// The kind of fault that this seed must inject. `None` without `--only-faults`.
    pub fn featured_kind(&self) -> Option<FaultKind> {
        // The order on the command line must not matter.
        let mut named = FaultKind::ALL.to_vec();
        named.retain(|kind| self.config.flags.faults.contains(kind));
        // Seeds take turns, so that even a short sweep has each kind.
        let turn = self.seed.number().checked_rem(named.len() as u64)?;
        Some(named[usize::try_from(turn).ok()?])
    }

    /// Whether the user has asked for particular faults, or for particular code.
    fn is_narrowed(&self) -> bool {
        self.overrides.profile != Profile::Swarm
            || !self.config.flags.faults.is_empty()
            || !self.config.faults.focus.is_empty()
    }
}

/// What searches can learn about the programs. A cluster runs them when it is first asked, so a
/// search should ask only for a seed that needs the answer.
pub trait Study: Debug {
    /// The one run without faults that all searches share. `None` while that run is being drawn.
    fn calm_run(&self) -> Option<&CalmRun>;

    /// The code locations at which faults can aim. Finding them takes a few runs with breakpoints.
    fn sites(&self) -> &[Site];

    /// The round trips of a minute without requests, in the order of their first occurrence.
    fn idle_round_trips(&self) -> &[RoundTrip] {
        &[]
    }

    /// Whether the runs that have found the sites have started Python.
    fn has_python(&self) -> bool {
        true
    }

    /// Whether the seed runs one test, whose threads sleep for longer than an ordinary hold lasts.
    fn has_long_sleeps(&self) -> bool {
        false
    }

    /// Whether the seed runs only one test of a suite.
    fn is_single_test(&self) -> bool {
        false
    }

    /// Whether that test only stands for the tests of a batch, so that nothing is known about it.
    fn is_typical(&self) -> bool {
        false
    }

    /// When that test reads the wall clock without delays, in nanoseconds from the start of its run.
    fn clock_readings(&self) -> &[u64] {
        &[]
    }

    /// The lengths of its sleeps and timeouts, in nanoseconds and ascending.
    fn timeouts(&self) -> &[u64] {
        &[]
    }

    /// The tests of the seed in their own order, if their runner lists them.
    fn tests(&self) -> Vec<(String, TestProfile)> {
        Vec::new()
    }
}

/// A study that runs nothing. The empty one draws the runs of the real study.
#[derive(Debug, Default)]
pub struct FixedStudy {
    /// The answer to [`Study::calm_run`].
    pub calm_run: Option<CalmRun>,
    /// The answer to [`Study::sites`].
    pub sites: Vec<Site>,
    /// The answer to [`Study::idle_round_trips`].
    pub idle_round_trips: Vec<RoundTrip>,
}

impl Study for FixedStudy {
    fn calm_run(&self) -> Option<&CalmRun> {
        self.calm_run.as_ref()
    }

    fn sites(&self) -> &[Site] {
        &self.sites
    }

    fn idle_round_trips(&self) -> &[RoundTrip] {
        &self.idle_round_trips
    }
}

/// The seeds that a search is offered, unless an earlier row has taken them.
#[derive(Clone, Copy, Debug)]
pub enum Share {
    /// All seeds.
    Any,
    /// The seeds with these remainders modulo [`SLOT_COUNT`], unless the user has narrowed the
    /// search. So any range of seeds has the same mix, and needs no shared state.
    Slots(&'static [u64]),
    /// The search's entries of each *lap*, unless the user has narrowed the search. A lap goes
    /// through the lists of all such searches, which take turns in the order of their rows.
    Lap {
        /// How many entries the search adds at each turn.
        turn: u64,
    },
}

#[derive(Debug)]
struct Row {
    search: Box<dyn Search>,
    share: Share,
}

impl Row {
    /// The number of lower seeds that `--only-faults` offers it. `None` if this one is not.
    fn featured_index(&self, draw: &Draw<'_>) -> Option<u64> {
        let is_featured = self.search.fault_kind()? == draw.featured_kind()?;
        is_featured.then(|| draw.seed.number() / draw.config.flags.faults.len() as u64)
    }
}

/// The number of lower seeds in these slots. `None` if this seed is in none of them.
fn slot_index(slots: &[u64], seed: u64) -> Option<u64> {
    let position = slots.iter().position(|slot| *slot == seed % SLOT_COUNT)?;
    Some(seed / SLOT_COUNT * slots.len() as u64 + position as u64)
}

/// A table of searches.
#[derive(Debug, Default)]
pub struct Searches {
    rows: Vec<Row>,
}

impl Searches {
    /// Appends a row.
    #[must_use]
    pub fn with(mut self, search: impl Search + 'static, share: Share) -> Self {
        self.rows.push(Row { search: Box::new(search), share });
        self
    }

    /// Puts the rows of another table before its own.
    pub fn prepend(&mut self, first: Self) {
        self.rows.splice(..0, first.rows);
    }

    /// The search that takes a seed, and its scenario.
    ///
    /// # Panics
    ///
    /// If all searches decline. A table must end with one that never does.
    pub fn draw(&self, draw: &Draw<'_>) -> (&dyn Search, Scenario) {
        let seed = draw.seed.number();
        // The lists need the study, which a seed of an earlier row must not cause.
        let entry = LazyCell::new(|| lap::entry(draw.config.faults.mix, seed, || self.lists(draw)));
        for (position, row) in self.rows.iter().enumerate() {
            let (index, lap) = match row.share {
                Share::Any => (Some(seed), None),
                Share::Slots(_) | Share::Lap { .. } if draw.is_narrowed() => {
                    (row.featured_index(draw), None)
                }
                Share::Slots(slots) => (slot_index(slots, seed), None),
                Share::Lap { .. } => {
                    let own = entry.as_ref().filter(|entry| entry.row == position);
                    own.map(|entry| (entry.index, entry.progress.clone())).unzip()
                }
            };
            if let Some(mut scenario) = index.and_then(|index| row.search.draw(draw, index)) {
                scenario.cluster.search = Some(row.search.name().to_owned());
                scenario.cluster.fixed.lap = lap.unwrap_or_default();
                return (&*row.search, scenario);
            }
        }
        panic!("no search takes seed {seed}");
    }

    fn lists(&self, draw: &Draw<'_>) -> Vec<lap::List> {
        let mut lists = Vec::new();
        if !draw.config.tests_servers() {
            return lists;
        }
        for (position, row) in self.rows.iter().enumerate() {
            if let Share::Lap { turn } = row.share {
                lists.push(lap::List { row: position, length: row.search.lap_length(draw), turn });
            }
        }
        lists
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &dyn Search> {
        self.rows.iter().map(|row| &*row.search)
    }
}
