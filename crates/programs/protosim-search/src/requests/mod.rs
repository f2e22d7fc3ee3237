//! Finds the race conditions of a web application from the HTTP requests of its ordinary tests.
//!
//! The application is its own model: two concurrent requests must leave the data and get the
//! statuses of one of their two serial orders. So the user writes no oracle.
//!
//! The application is either a server, or runs *in-process*, within the suite. A fork of the suite's
//! process then becomes the server: see [`protosim_traffic::in_process`].
//!
//! | module | purpose |
//! |---|---|
//! | `recording` | the requests of one fault-free run of the suite, with their statements |
//! | `bookkeeping` | the writes that are not the purpose of any request |
//! | `plan` | the *cases*: pairs of requests to race, and single requests to interrupt |
//! | `lookups` | the rows that a request has asked for, and the values in it that have named them |
//! | `pairs`, `borrowing` | which requests meet, in which order, and how those of two tests can |
//! | `repetition` | returns to any moment of the recorded run |
//! | `lab` | carries out the case of a seed, from a snapshot just before its first request |
//! | `race`, `interruption` | choose the *trials* of a case, and judge them |
//! | `limit` | repeats a request until only one more can succeed |
//! | `points` | where it is worth holding a request |
//! | `trial`, `script`, `proxy` | one run from the snapshot, its steps, and its hold on the network |
//! | `compare` | the rows in which two trials differ, apart from times, IDs and tokens |
//! | `report` | the description of a finding |

mod bookkeeping;
mod borrowing;
mod compare;
mod interruption;
mod lab;
mod limit;
mod lookups;
mod pairs;
mod plan;
mod points;
mod proxy;
mod race;
mod recording;
mod repetition;
mod report;
mod script;
#[cfg(test)]
mod testing;
mod trial;

use protosim_cluster::Simulation;
use protosim_cluster::config::Config;
use protosim_cluster::experiment::{Experiments, Lab, Snapshot};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::run::Verdict;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::sut::SeedPlan;
use serde::Deserialize as _;
use serde_json::Value;

use self::plan::Case;
use crate::nemesis::{Conditions, small};

/// The cases and the other searches take turns, and the latter get this many seeds each time.
const FAULT_SEEDS: u64 = 100;

#[derive(Debug)]
pub(crate) struct Requests;

impl Search for Requests {
    fn name(&self) -> &'static str {
        "requests"
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let position = index % whole_plan(draw)?.round;
        let experiment = *entries(draw)?.get(small(position) as usize)?;
        let overrides = Overrides { profile: Profile::Calm, ..Overrides::default() };
        let mut scenario = Conditions::of(&Draw { overrides, ..*draw }).scenario;
        scenario.cluster.experiment = experiment.cloned();
        Some(scenario)
    }

    fn experiments(&self, config: &Config) -> Option<&dyn Experiments> {
        if config.load.races.is_some() { Some(self) } else { None }
    }
}

impl Experiments for Requests {
    fn seed_plan(&self, draw: &Draw<'_>) -> Option<SeedPlan> {
        let whole = whole_plan(draw)?;
        if draw.config.command.is_none() {
            return Some(whole);
        }
        // The plan of a large suite would take hours.
        let entries = entries(draw)?.into_iter();
        let case = |entry: Option<&Value>| entry.and_then(|value| Case::deserialize(value).ok());
        let cases = Vec::from_iter(entries.map(|entry| case(entry).unwrap_or(Case::Record)));
        let experiments = plan::first_cases(&cases) as u64;
        Some(SeedPlan { experiments, round: experiments })
    }

    fn validate(&self, experiment: &Value) -> Result<(), String> {
        Case::deserialize(experiment).map(drop).map_err(|error| error.to_string())
    }

    fn open(&self, boot: Snapshot, calm: Scenario, run: &mut Simulation) -> Box<dyn Lab> {
        lab::open(boot, calm, run)
    }
}

fn whole_plan(draw: &Draw<'_>) -> Option<SeedPlan> {
    let Config { load, flags, .. } = draw.config;
    let fault_seeds = if load.races.as_ref()?.mixes_with_faults { FAULT_SEEDS } else { 0 };
    // The command line asks for certain faults, or for none.
    if draw.is_profile_given || !flags.faults.is_empty() {
        return None;
    }
    let experiments = entries(draw)?.len() as u64;
    Some(SeedPlan { experiments, round: experiments + fault_seeds })
}

/// The experiments of the first seeds. If the calm run does not pass, the very first seed has none,
/// and reports that instead.
fn entries<'a>(draw: &Draw<'a>) -> Option<Vec<Option<&'a Value>>> {
    let calm = draw.study.calm_run()?;
    // The user of `protosim test` has asked only for races. The lab mentions a suite that fails.
    let is_excused = draw.config.command.is_some()
        && matches!(calm.verdict, Verdict::Fail(_))
        && calm.experiments.len() > 1;
    let mut entries =
        if calm.verdict == Verdict::Pass || is_excused { Vec::new() } else { vec![None] };
    entries.extend(calm.experiments.iter().map(Some));
    Some(entries)
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::{FaultMix, RaceSettings};

    use super::*;
    use crate::testing::Fixture;

    /// The seeds that the search takes of a suite with the cases `a` and `b`.
    fn seeds(verdict: Verdict, mixes_with_faults: bool, count: u64) -> Vec<String> {
        let mut test = Fixture::new(FaultMix::Application);
        test.config.load.races = Some(RaceSettings { dump: None, mixes_with_faults });
        let calm = test.study.calm_run.as_mut().unwrap();
        calm.verdict = verdict;
        calm.experiments = vec!["a".into(), "b".into()];
        let describe = |scenario: &Scenario| {
            let case = scenario.cluster.experiment.as_ref().and_then(Value::as_str);
            format!("{} {}", scenario.seed.number(), case.unwrap_or("calm"))
        };
        test.scenarios(&Requests, count).iter().map(describe).collect()
    }

    #[test]
    fn cases_come_first_and_take_turns_with_the_other_searches() {
        assert_eq!(seeds(Verdict::Pass, false, 3), ["0 a", "1 b", "2 a"]);
        assert_eq!(seeds(Verdict::Pass, true, 200), ["0 a", "1 b", "102 a", "103 b"]);
    }

    #[test]
    fn only_the_command_line_turns_the_cases_off_with_a_profile() {
        let mut test = Fixture::new(FaultMix::Application);
        test.config.load.races = Some(RaceSettings { dump: None, mixes_with_faults: false });
        test.config.faults.profile = Profile::Calm;
        assert!(Requests.seed_plan(&test.seed(0)).is_some());
        test.overrides.profile = Profile::Calm;
        assert!(Requests.seed_plan(&test.seed(0)).is_none());
    }

    #[test]
    fn calm_run_that_does_not_pass_is_reported_first() {
        assert_eq!(seeds(Verdict::Unknown(String::new()), true, 9), ["0 calm", "1 a", "2 b"]);
    }
}
