//! The command that shows a failure without the simulator.
//!
//! The user runs it on any day, and a real test runner takes a while to start. So a failure that
//! depends on the clock gets further experiments, which show how exact its time must be. And each
//! command is printed only if runs with nothing but its tests and its settings have failed.

use std::time::{Duration, UNIX_EPOCH};

use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::scenario::Order;
use protosim_cluster::time_skip::parse;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Span, WallTime};

use super::Diagnosis;
use super::phase::shift_clocks;

/// A real command reaches its test within this time.
const STARTUP: Span = Span::from_secs(60);

/// Offsets in hours that lead from the usual start to other seasons, and to other times of the day.
const LATER_HOURS: [u64; 3] = [100 * 24 + 9, 200 * 24 + 14, 320 * 24 + 21];

/// A command must fail in this many runs, each with another seed and other phases of the clocks.
const CHECKS: u32 = 2;

impl Diagnosis<'_> {
    /// The command that runs these tests on the host, under these circumstances.
    pub(super) fn native_command(
        &mut self,
        tests: Option<Order>,
        circumstances: &[Circumstance],
    ) -> Option<String> {
        let config = self.config;
        let is_alone = tests.as_ref().is_none_or(|order| order.tests.len() == 1 && !order.twice);
        let own_command = tests.as_ref().and_then(|order| self.simulator.native_command(order));
        let (command, tests) = match own_command {
            Some(command) => (command, tests),
            None if is_alone && !circumstances.is_empty() => (config.command.clone()?, None),
            None => return None,
        };

        let mut variables = String::new();
        let mut wrappers = String::new();
        let mut time = None;
        for circumstance in circumstances {
            if *circumstance == Circumstance::Processors(1) {
                wrappers += "taskset -c 0 ";
            } else if let Circumstance::Date(text) = circumstance {
                time = parse(text);
            } else {
                let (name, value) = circumstance.variable()?;
                variables += &format!("{name}={value} ");
            }
        }

        let has_zone = circumstances.iter().any(|each| matches!(each, Circumstance::TimeZone(_)));
        let usual = config.date.unwrap_or_default().shift(EPOCH).plus(config.load.time_of_day);
        if has_zone && time.is_none() && !self.fails_all_year(usual)? {
            time = Some(usual);
        }
        let mut settings = circumstances.to_vec();
        if let Some(time) = time {
            if config.load.bypasses_libc {
                return None;
            }
            let start = timestamp(self.safe_start(time, usual)?);
            wrappers += &format!("faketime {start} ");
            settings.retain(|each| !matches!(each, Circumstance::Date(_)));
            settings.push(Circumstance::Date(start));
        }
        if !self.always_fails(tests.as_ref(), &settings)? {
            return None;
        }
        Some(format!("{variables}{wrappers}{command}"))
    }

    /// Whether these tests fail with these settings, without any delays, and whatever the command
    /// leaves to chance. `None` stands for the whole suite.
    fn always_fails(&mut self, tests: Option<&Order>, settings: &[Circumstance]) -> Option<bool> {
        let is_hash_seed = |each: &Circumstance| matches!(each, Circumstance::HashSeed(_));
        let draws_hash_seed = self.best.cluster.circumstances.iter().any(is_hash_seed)
            && !settings.iter().any(is_hash_seed);
        for number in 1..=CHECKS {
            let scenario = self.changed(|scenario| {
                scenario.seed = scenario.seed.derive("command", number.into());
                scenario.steps.clear();
                let section = &mut scenario.cluster;
                section.inventory = None;
                section.test = None;
                section.batch = None;
                section.order = tests.cloned();
                section.circumstances = settings.to_vec();
                if draws_hash_seed {
                    section.circumstances.push(Circumstance::HashSeed(number));
                }
                shift_clocks(scenario, number.into());
            });
            if !self.fails(&scenario)? {
                return Some(false);
            }
        }
        Some(true)
    }

    fn fails_all_year(&mut self, usual: WallTime) -> Option<bool> {
        for hours in LATER_HOURS {
            if !self.fails_at(usual.plus(Span::from_secs(hours * 60 * 60)))? {
                return Some(false);
            }
        }
        Some(true)
    }

    /// A start near the failing `time`, after which the test fails for at least [`STARTUP`].
    fn safe_start(&mut self, time: WallTime, usual: WallTime) -> Option<WallTime> {
        if self.fails_at(time.plus(STARTUP))? {
            return Some(time);
        }
        let earlier = time.minus(STARTUP);
        // No run can begin before the usual time.
        if earlier < usual {
            return None;
        }
        self.fails_at(earlier)?.then_some(earlier)
    }

    fn fails_at(&mut self, time: WallTime) -> Option<bool> {
        self.fails(&self.changed(|scenario| {
            let circumstances = &mut scenario.cluster.circumstances;
            circumstances.retain(|each| !matches!(each, Circumstance::Date(_)));
            circumstances.push(Circumstance::Date(timestamp(time)));
        }))
    }
}

fn timestamp(time: WallTime) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_nanos(time.as_ns())).to_string()
}
