//! The searches for a cluster of programs, and the health checks that watch all of their runs.
//!
//! A *search* is one way to look for bugs: it turns seeds into scenarios, and may watch their runs.
//! Each has one directory and one row in [`table`], and imports no other search. They share two
//! directories: [`nemesis`] has the building blocks of their faults, and `health` the checks.
//!
//! Random faults find what no one has thought of, but a short sweep of them misses much that is
//! easy to list. So a sweep begins with a *lap* through the lists of the systematic searches. Their
//! order follows what each finds per CPU second, and the costly soak tests come after the lap.
//!
//! The order of all draws is an input of every seed: a refactoring must keep it. This crate makes
//! no promise of stability.

mod calm;
mod delays;
mod directed;
mod files;
mod focus;
mod hostile;
mod http;
mod idle;
mod jobs;
mod leaks;
mod orders;
mod outages;
mod processes;
mod provoked;
mod random;
mod recovery;
mod requests;
mod round_trips;
mod schedules;
mod timers;

mod health;
pub mod nemesis;
#[cfg(test)]
mod testing;

use protosim_cluster::search::{Searches, Share};

pub use self::directed::{SiteHold, SiteHolds};
pub use self::health::health_checks;
pub use self::orders::shuffle_tests;

/// The searches of an ordinary test. A seed goes to the first one that accepts it.
#[must_use]
pub fn table() -> Searches {
    Searches::default()
        .with(requests::Requests, Share::Any)
        .with(calm::Calm, Share::Any)
        .with(orders::Orders, Share::Any)
        .with(hostile::Hostile, Share::Any)
        .with(directed::Directed, Share::Any)
        .with(delays::Delays, Share::Any)
        .with(processes::Processes, Share::Lap { turn: 4 })
        .with(round_trips::RoundTrips, Share::Lap { turn: 4 })
        .with(jobs::Jobs, Share::Lap { turn: 3 })
        .with(recovery::Recovery, Share::Lap { turn: 2 })
        .with(provoked::Provoked, Share::Lap { turn: 2 })
        .with(outages::Outages, Share::Lap { turn: 1 })
        .with(http::Http, Share::Lap { turn: 1 })
        .with(files::Files, Share::Lap { turn: 2 })
        .with(timers::Timers, Share::Slots(&[32, 47, 62, 77, 92]))
        .with(leaks::Leaks, Share::Slots(&[34, 49, 64, 79, 94]))
        .with(idle::Idle, Share::Slots(&[35, 50, 65, 80, 95]))
        .with(focus::Focus, Share::Any)
        .with(schedules::Schedules, Share::Any)
        .with(random::Random, Share::Any)
}

#[cfg(test)]
mod tests {
    use protosim_cluster::calm_run::CalmRun;
    use protosim_cluster::config::{FaultKind, FaultMix};
    use protosim_cluster::search::{Draw, SLOT_COUNT, Study};
    use protosim_engine::scenario::Profile;
    use protosim_linux::Site;

    use super::*;
    use crate::testing::Fixture;

    fn searches(test: &Fixture, seeds: u64) -> Vec<String> {
        let scenarios = (0..seeds).map(|seed| table().draw(&test.seed(seed)).1);
        scenarios.map(|scenario| scenario.cluster.search.unwrap()).collect()
    }

    #[test]
    fn application_gets_its_whole_lap_before_any_soak_test() {
        let all = searches(&Fixture::new(FaultMix::Application), SLOT_COUNT);
        let first = |name| all.iter().position(|other| other == name).unwrap();
        let order = ["round-trips", "recovery", "outages", "http", "leaks", "idle"].map(first);
        assert!(order.is_sorted() && order[3] < 20, "{order:?}");
    }

    #[test]
    fn database_looks_for_leaks_only_in_a_long_sweep() {
        let all = searches(&Fixture::new(FaultMix::Database), 2 * SLOT_COUNT);
        assert_eq!(all.iter().position(|name| name == "leaks"), Some(134));
    }

    #[test]
    fn search_that_does_not_apply_leaves_its_seed_to_a_later_row() {
        let mut test = Fixture::new(FaultMix::Application);
        test.config.health.clear();
        test.study.sites.clear();
        assert_eq!(searches(&test, 35)[34], "random");
    }

    #[test]
    fn named_kinds_take_turns_and_replace_the_slots() {
        let mut test = Fixture::new(FaultMix::Application);
        test.config.flags.faults = vec![FaultKind::Idle, FaultKind::Kill, FaultKind::Http];
        for turn in searches(&test, 21).chunks_mut(3) {
            turn.sort();
            assert_eq!(turn, ["http", "idle", "random"]);
        }
    }

    /// A study costs runs, which a seed must not cause without need.
    #[derive(Debug)]
    struct Forbidden;

    impl Study for Forbidden {
        fn calm_run(&self) -> Option<&CalmRun> {
            panic!("the seed asks for the calm run")
        }

        fn sites(&self) -> &[Site] {
            panic!("the seed asks for the survey")
        }
    }

    #[test]
    fn calm_seeds_have_no_fault_and_need_no_study() {
        let mut test = Fixture::new(FaultMix::Protocol);
        test.overrides.profile = Profile::Calm;
        for seed in 0..100 {
            let (_, scenario) = table().draw(&Draw { study: &Forbidden, ..test.seed(seed) });
            assert!(scenario.steps.is_empty() && !scenario.cluster.fresh);
            assert_eq!(scenario.network, scenario.network.without_faults());
        }
    }
}
