//! Draws the machine and the day on which a test command runs.
//!
//! Circumstances come on top of a seed's schedule or order, so they cost no further runs. But a
//! test runner reads some of them only when it starts. Those need a run of the whole suite from
//! scratch.

use protosim_cluster::circumstance::{Circumstance, ExtremeDraw, SECOND};
use protosim_cluster::config::Config;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_cluster::suite::{CalmResult, TestProfile, Variation};
use protosim_engine::engine::{Span, Stream};

use super::moments::MOMENTS;
use super::plan::{EVEN_PPM, small};

/// Each further CPU makes runtimes start more threads, which are slow to simulate.
const PROCESSORS: [u32; 2] = [1, 4];
const PROCESSORS_PPM: u32 = 300_000;

/// The soonest that the wall clock begins a new second.
const PHASE_MIN: Span = Span::from_us(10);

/// The number of dates at which calendar code tends to break.
pub const SPECIAL_DATES: u64 = MOMENTS.len() as u64;

/// A sequential suite gets two moments in each of these rounds.
const ROUNDS_FOR_MOMENTS: u64 = SPECIAL_DATES / 2;

/// This many of the first random draws of a test each get a low and a high value.
const EXTREME_DRAWS: u64 = 32;

/// What a seed of a test command is mainly for. Consecutive seeds take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuiteTurn {
    Schedule,
    Order,
    Shuffle,
    Circumstances,
}

impl SuiteTurn {
    /// The turn of a seed, and a number that counts such turns.
    pub(crate) fn of(draw: &Draw<'_>) -> (Self, u64) {
        let round = draw.seed.number() / 3;
        match (draw.seed.number() % 3, is_sequential_suite(draw)) {
            (1, _) => (Self::Order, round),
            (0, false) => (Self::Schedule, round),
            (_, false) => (Self::Circumstances, round),
            // After each moment has had a run, orders are cheaper: they need no boot.
            (0, true) if round > ROUNDS_FOR_MOMENTS => (Self::Shuffle, round),
            (_, true) if round > ROUNDS_FOR_MOMENTS => (Self::Circumstances, round),
            // Seed 0 is the inventory.
            (0, true) => (Self::Circumstances, (2 * round).saturating_sub(1)),
            (_, true) => (Self::Circumstances, 2 * round),
        }
    }
}

/// Whether the seed runs a whole suite that no schedule could change. A compiled one runs its tests
/// in parallel.
fn is_sequential_suite(draw: &Draw<'_>) -> bool {
    draw.config.load.boots_runner
        && !draw.study.is_single_test()
        && !may_observe(draw, TestProfile::is_concurrent)
}

/// Whether any test of the seed `observes` something. The inventory knows nothing of a stopped one.
fn may_observe(draw: &Draw<'_>, observes: impl Fn(&TestProfile) -> bool) -> bool {
    let tests = draw.study.tests();
    tests.is_empty()
        || tests.iter().any(|(_, test)| test.result == CalmResult::Stopped || observes(test))
}

/// Whether the seed runs one sequential test, for the sake of its clock or its random numbers. Delays
/// would cost a survey, and keep the phase from hitting its mark.
pub(crate) fn is_undelayed(draw: &Draw<'_>) -> bool {
    draw.study.is_single_test()
        && draw.seed.number() % TestProfile::SEEDS < TestProfile::UNDELAYED_SEEDS
        && !may_observe(draw, |test| {
            test.is_concurrent() || test.uses.is_empty() || test.result == CalmResult::Failed
        })
}

/// The time until the wall clock begins a new second. Two readings are often only microseconds apart,
/// so seeds aim at one after the other.
fn phase(draw: &Draw<'_>, stream: &mut Stream) -> Span {
    let random = Span::from_ns(stream.magnitude(PHASE_MIN.as_ns(), SECOND));
    let schedule = draw.seed.number() % TestProfile::SEEDS;
    let is_aimed = if is_undelayed(draw) {
        may_observe(draw, |test| test.uses.contains(&Variation::Clock))
    } else {
        // The readings come from a survey, which costs as much as all the directed schedules.
        let is_directed = schedule <= TestProfile::DIRECTED_SCHEDULES;
        draw.study.is_single_test() && stream.chance_ppm(EVEN_PPM) && !is_directed
    };
    let readings = if is_aimed { draw.study.clock_readings() } else { &[] };
    if readings.is_empty() {
        return random;
    }
    Span::from_ns(readings[small(schedule) as usize % readings.len()] % SECOND)
}

/// Whether a hash seed could matter. Only Python reads that variable, and each new value keeps a
/// program from using its saved start.
fn may_run_python(draw: &Draw<'_>) -> bool {
    if draw.config.load.has_python_runner {
        return true;
    }
    // Tests that start no processes need no survey to rule out Python. A whole command may be a script.
    let has_processes = may_observe(draw, |test| test.uses.contains(&Variation::Processes));
    if is_sequential_suite(draw) || draw.study.is_single_test() && !has_processes {
        return false;
    }
    draw.study.has_python()
}

/// Adds the circumstances of a seed, if it belongs to a test command.
pub(crate) fn vary_circumstances(draw: &Draw<'_>, scenario: &mut Scenario) {
    if draw.config.command.is_none() {
        return;
    }
    let stream = &mut draw.seed.stream("circumstances");
    let section = &mut scenario.cluster;
    let all = &mut section.circumstances;
    all.push(Circumstance::Phase(phase(draw, stream)));
    all.extend(extreme_draw(draw).map(Circumstance::ExtremeDraw));
    let (SuiteTurn::Circumstances, round) = SuiteTurn::of(draw) else { return };

    if stream.chance_ppm(EVEN_PPM) {
        all.push(Circumstance::CoarseFileTimes);
    }
    if stream.chance_ppm(EVEN_PPM)
        && may_observe(draw, |test| test.uses.contains(&Variation::Sockets))
    {
        all.push(Circumstance::ReusedPorts);
    }
    if draw.config.load.boots_runner {
        if draw.study.is_single_test() {
            return;
        }
        section.boot = true;
    }
    all.extend(special_date(draw.config, round));
    // The number is drawn in any case, so that the later draws do not depend on Python.
    let hash_seed = small(stream.within(1, 9_999));
    if may_run_python(draw) {
        all.push(Circumstance::HashSeed(hash_seed));
    }
    if stream.chance_ppm(PROCESSORS_PPM) {
        all.push(Circumstance::Processors(*stream.pick(&PROCESSORS)));
    }
    all.retain(|each| !is_pinned(draw.config, each));
}

/// The date with this number, and its time zone. The numbers start over after [`SPECIAL_DATES`].
#[must_use]
pub fn special_date(config: &Config, number: u64) -> Vec<Circumstance> {
    let moment = MOMENTS[small(number % SPECIAL_DATES) as usize];
    let time = moment.next(config.date.unwrap_or_default(), config.load.last_day);
    let mut all = Vec::from_iter(time.map(Circumstance::Date));
    all.extend(moment.zone.map(|zone| Circumstance::TimeZone(zone.to_owned())));
    all.retain(|each| !is_pinned(config, each));
    all
}

/// A user who has set a variable has made it part of the test.
fn is_pinned(config: &Config, circumstance: &Circumstance) -> bool {
    circumstance.variable().is_some_and(|(name, _)| config.load.inherited_variables.contains(name))
}

/// The draw of a single test that takes an extreme value. The first schedules go through its draws,
/// one at a time.
fn extreme_draw(draw: &Draw<'_>) -> Option<ExtremeDraw> {
    let is_random = |test: &TestProfile| test.uses.contains(&Variation::Randomness);
    if !draw.config.load.boots_runner
        || !draw.study.is_single_test()
        || !may_observe(draw, is_random)
    {
        return None;
    }
    let index = (draw.seed.number() % TestProfile::SEEDS).checked_sub(1)?;
    (index < 2 * EXTREME_DRAWS)
        .then(|| ExtremeDraw { after: small(index / 2), high: index % 2 == 1 })
}

#[cfg(test)]
mod tests {
    use protosim_cluster::calm_run::CalmRun;
    use protosim_cluster::config::{FaultKind, FaultMix, Reordering};
    use protosim_cluster::search::{Search, Study};
    use protosim_engine::engine::Seed;
    use protosim_linux::Site;

    use super::*;
    use crate::delays::Delays;
    use crate::orders::Orders;
    use crate::testing::Fixture;

    /// A suite with a plugin and one test.
    #[derive(Debug, Default)]
    struct Suite {
        has_python_runner: bool,
        /// The program that the test starts, if any.
        child: Option<&'static str>,
    }

    impl Study for Suite {
        fn calm_run(&self) -> Option<&CalmRun> {
            None
        }

        fn sites(&self) -> &[Site] {
            &[]
        }

        fn has_python(&self) -> bool {
            self.child.expect("a sequential suite should not cost a survey") == "python"
        }

        fn tests(&self) -> Vec<(String, TestProfile)> {
            let mut profile = TestProfile::default();
            if self.child.is_some() {
                profile.uses.insert(Variation::Processes);
            }
            vec![("test".to_owned(), profile)]
        }
    }

    /// Whether the searches `orders` and `delays` give any seed of the suite a hash seed.
    fn gets_hash_seeds(suite: &Suite) -> [bool; 2] {
        let Fixture { mut config, overrides, .. } = Fixture::new(FaultMix::Database);
        config.command = Some("runner".to_owned());
        config.faults.kinds = vec![FaultKind::Delay];
        config.load.boots_runner = true;
        config.load.reordering = Reordering::Grouped;
        config.load.has_python_runner = suite.has_python_runner;
        let searches: [&dyn Search; 2] = [&Orders, &Delays];
        searches.map(|search| {
            let draw = |seed| Draw::new(&config, Seed::new(seed), &overrides, suite);
            (1..10)
                .filter_map(|seed| search.draw(&draw(seed), seed))
                .flat_map(|scenario| scenario.cluster.circumstances)
                .any(|circumstance| matches!(circumstance, Circumstance::HashSeed(_)))
        })
    }

    #[test]
    fn suite_without_python_gets_no_hash_seeds() {
        assert_eq!(gets_hash_seeds(&Suite::default()), [false; 2]);
        assert_eq!(gets_hash_seeds(&Suite { child: Some("git"), ..Suite::default() }), [false; 2]);
    }

    #[test]
    fn python_gets_hash_seeds_as_the_runner_and_as_a_child_process() {
        assert_eq!(gets_hash_seeds(&Suite { has_python_runner: true, child: None }), [true; 2]);
        let suite = Suite { has_python_runner: false, child: Some("python") };
        assert_eq!(gets_hash_seeds(&suite), [true; 2]);
    }
}
