//! Shows which programs and phases have taken the CPU time of a sweep, without shrinking.
//!
//! The samples are of wall time, which includes waiting for a core on a busy computer. They then
//! only give the shares, and the purposes give the total.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protosim_engine::engine::Span;
use protosim_engine::format::wall;
use protosim_engine::run::Costs;

use super::effects::Row;

/// A sweep gets a hint if it has taken this much CPU time in all, and this much for each seed.
const SLOW_SWEEP: Span = Span::from_secs(20);
const SLOW_SEED: Span = Span::from_secs(1);

const PROGRAMS_SHOWN: usize = 8;
const PHASES_PER_PROGRAM: usize = 3;

/// The whole table if `is_verbose`. Otherwise a hint, if the sweep was slow.
pub(super) fn rows(costs: &Costs, seeds: u64, is_verbose: bool) -> Vec<Row> {
    let mut programs = BTreeMap::new();
    let mut phases = BTreeMap::new();
    for (program, own) in &costs.programs {
        for (phase, ns) in own {
            *programs.entry(program.clone()).or_default() += ns;
            *phases.entry(phase.clone()).or_default() += ns;
        }
    }
    let sampled: u64 = phases.values().sum();
    if sampled == 0 {
        return Vec::new();
    }
    let total = costs.total_of(|purpose| !purpose.follows_failure()).cpu_ns;
    let percent = |ns| scale(100, ns, sampled);
    let programs = descending(&programs);

    if !is_verbose {
        let per_seed = total / seeds.max(1);
        if total < SLOW_SWEEP.as_ns() || per_seed < SLOW_SEED.as_ns() {
            return Vec::new();
        }
        let (program, ns) = programs[0];
        let (phase, _) = descending(&costs.programs[program])[0];
        let cause =
            format!("{program} takes {} %, and the slowest phase is `{phase}`", percent(ns));
        return vec![("slow", format!("{} per seed: {cause} (-v has details)", wall(per_seed)))];
    }

    let shares = |phases, most| {
        let shown = descending(phases).into_iter().filter(|(_, ns)| percent(*ns) > 0);
        let shown = shown.take(most).map(|(phase, ns)| format!("{phase} {} %", percent(ns)));
        shown.collect::<Vec<_>>().join(" · ")
    };
    let mut rows =
        vec![("  by program", format!("{}: {}", wall(total), shares(&phases, usize::MAX)))];
    let shown = || programs.iter().take(PROGRAMS_SHOWN).filter(|(_, ns)| percent(*ns) > 0);
    let width = shown().map(|(program, _)| program.len()).max().unwrap_or(0);
    for &(program, ns) in shown() {
        let time = wall(scale(total, ns, sampled));
        let phases = shares(&costs.programs[program], PHASES_PER_PROGRAM);
        let line = format!("{program:<width$} {time:>8} {:>3} %  {phases}", percent(ns));
        rows.push(("", line.trim_end().to_owned()));
    }
    rows
}

fn descending(times: &BTreeMap<String, u64>) -> Vec<(&str, u64)> {
    let mut times: Vec<_> = times.iter().map(|(name, ns)| (name.as_str(), *ns)).collect();
    times.sort_by_key(|(_, ns)| Reverse(*ns));
    times
}

/// `value * part / whole`, without overflow.
fn scale(value: u64, part: u64, whole: u64) -> u64 {
    u64::try_from(u128::from(value) * u128::from(part) / u128::from(whole)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use protosim_engine::run::{Cost, Purpose};

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// A sweep with 100 s of samples.
    fn lines(cpu_seconds: u64, seeds: u64, is_verbose: bool) -> Vec<String> {
        let mut costs = Costs::default();
        costs.sample("curl on client".to_owned(), "load", 10 * SECOND);
        costs.sample("postgres on db".to_owned(), "load", 20 * SECOND);
        costs.sample("postgres on db".to_owned(), "dumps", 70 * SECOND);
        for purpose in [Purpose::Search, Purpose::Shrink] {
            costs.charge(purpose, Cost { cpu_ns: cpu_seconds * SECOND, ..Cost::default() });
        }
        rows(&costs, seeds, is_verbose).into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn table_leaves_out_the_time_spent_waiting_for_a_core() {
        let expected = [
            "50.0 s: dumps 70 % · load 30 %",
            "postgres on db   45.0 s  90 %  dumps 70 % · load 20 %",
            "curl on client    5.0 s  10 %  load 10 %",
        ];
        assert_eq!(lines(50, 10, true), expected);
    }

    #[test]
    fn only_a_long_sweep_with_slow_seeds_gets_a_hint() {
        let hint = "5.0 s per seed: postgres on db takes 90 %, and the slowest phase is `dumps` \
                    (-v has details)";
        assert_eq!(lines(50, 10, false), [hint]);
        assert!(lines(50, 100, false).is_empty());
        assert!(lines(5, 1, false).is_empty());
    }
}
