//! Parses the options that say how much a sweep runs: `--seeds`, `--partition` and `--duration`.
//!
//! The `parse_` functions are value parsers for clap, which prints their errors. `--partition`
//! spreads one range of seeds over several CI jobs. Each computes its own *slice*, so they need no
//! coordination.

use std::ops::Range;

use protosim_engine::engine::Seed;
use protosim_engine::engine::random::NoSeed;
use protosim_engine::format::count;

use crate::search::shards::Slice;

/// A range of seeds. An open range, such as `7..`, ends at `u64::MAX`.
pub(super) type Seeds = Range<u64>;

/// The number of seeds. `None` for an open range.
pub(super) const fn seed_count(seeds: &Seeds) -> Option<u64> {
    if seeds.end == u64::MAX { None } else { Some(seeds.end - seeds.start) }
}

impl Slice {
    /// The slice's part of `whole`. Each seed is in one slice, and the sizes differ by one at most.
    ///
    /// # Errors
    ///
    /// If the range has no end, or too few seeds.
    pub fn of(self, whole: &Seeds) -> Result<Seeds, String> {
        let Self { index, total } = self;
        let length = seed_count(whole).ok_or("an open-ended range cannot be sliced")?;
        let end_of = |slice: u64| {
            // The product may need more than 64 bits.
            let offset = u128::from(length) * u128::from(slice) / u128::from(total);
            whole.start + u64::try_from(offset).expect("it is at most the length")
        };

        let seeds = end_of(index - 1)..end_of(index);
        if seeds.is_empty() {
            let length = count(length);
            return Err(format!(
                "slice {index} of {total} is empty: there are only {length} seeds"
            ));
        }
        Ok(seeds)
    }
}

/// Parses a seed: a decimal number, or a hexadecimal one after 0x.
fn parse_seed(text: &str) -> Result<u64, String> {
    let seed: Seed = text.parse().map_err(|error: NoSeed| error.to_string())?;
    Ok(seed.number())
}

/// Parses a range such as `0..1000` or `7..`.
pub fn parse_seeds(text: &str) -> Result<Seeds, String> {
    let (start, end) = text.split_once("..").ok_or("expected two numbers, such as 0..1000")?;
    let start = parse_seed(start)?;
    let end = if end.is_empty() { u64::MAX } else { parse_seed(end)? };
    if start >= end {
        return Err("the range is empty: its end is exclusive".to_owned());
    }
    Ok(start..end)
}

/// As [`parse_seeds`], for a command that keeps the run of each seed in memory.
pub(super) fn parse_kept_seeds(text: &str) -> Result<Seeds, String> {
    const KEPT_SEEDS_MAX: u64 = 100_000;

    let seeds = parse_seeds(text)?;
    if seeds.end - seeds.start > KEPT_SEEDS_MAX {
        let limit = count(KEPT_SEEDS_MAX);
        return Err(format!("this command takes at most {limit} seeds. Use `sweep` for more"));
    }
    Ok(seeds)
}

/// The environment variables in which a batch scheduler or a CI system numbers parallel jobs.
struct JobVariables {
    index: &'static str,
    total: &'static str,
    first: FirstIndex,
}

/// The index of the first job.
enum FirstIndex {
    Fixed(u64),
    Variable(&'static str),
}

const SCHEDULERS: [JobVariables; 4] = [
    JobVariables {
        index: "SLURM_ARRAY_TASK_ID",
        total: "SLURM_ARRAY_TASK_COUNT",
        first: FirstIndex::Variable("SLURM_ARRAY_TASK_MIN"),
    },
    // Kubernetes does not pass the number of jobs, so the manifest must.
    JobVariables {
        index: "JOB_COMPLETION_INDEX",
        total: "JOB_COMPLETIONS",
        first: FirstIndex::Fixed(0),
    },
    // GitLab.
    JobVariables { index: "CI_NODE_INDEX", total: "CI_NODE_TOTAL", first: FirstIndex::Fixed(1) },
    JobVariables {
        index: "BUILDKITE_PARALLEL_JOB",
        total: "BUILDKITE_PARALLEL_JOB_COUNT",
        first: FirstIndex::Fixed(0),
    },
];

/// The slice of this job, from the variables that its scheduler sets.
fn slice_of_job(variable: impl Fn(&str) -> Option<String>) -> Result<Slice, String> {
    let detected = SCHEDULERS.into_iter().find(|scheduler| variable(scheduler.index).is_some());
    let Some(JobVariables { index, total, first }) = detected else {
        let names = SCHEDULERS.map(|scheduler| scheduler.index).join(", ");
        return Err(format!("cannot detect the slice: {names} are not set"));
    };

    let number = |name: &str| {
        let value = variable(name).ok_or_else(|| format!("{index} is set, but {name} is not"))?;
        value.parse::<u64>().map_err(|_| format!("{name} is not a number: {value}"))
    };
    let first = match first {
        FirstIndex::Fixed(first) => first,
        FirstIndex::Variable(name) => number(name)?,
    };
    let job = number(index)?;
    let total = number(total)?;

    if job < first || job - first >= total {
        return Err(format!(
            "{index} is {job}, but the {total} jobs must be numbered from {first}"
        ));
    }
    Ok(Slice { index: job - first + 1, total })
}

/// Parses a slice such as `slice:1/4`, or `auto`.
///
/// # Errors
///
/// If it is neither, or if no scheduler has set its variables.
#[expect(clippy::disallowed_methods, reason = "the scheduler numbers its jobs in variables")]
pub fn parse_slice(text: &str) -> Result<Slice, String> {
    if text == "auto" {
        return slice_of_job(|name| std::env::var(name).ok());
    }
    if let Some(fraction) = text.strip_prefix("slice:")
        && let Some((index, total)) = fraction.split_once('/')
        && let Ok(index) = index.parse()
        && let Ok(total) = total.parse()
        && (1..=total).contains(&index)
    {
        return Ok(Slice { index, total });
    }
    Err("expected auto, or slice:1/4 for the first of four slices".to_owned())
}

/// Parses a duration into nanoseconds.
///
/// # Errors
///
/// If it is not a positive number with a unit.
pub fn parse_duration(text: &str) -> Result<u64, String> {
    const UNITS: [(char, u64); 3] = [('s', 1), ('m', 60), ('h', 3_600)];
    let read = |(unit, seconds): (char, u64)| {
        let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
        number.checked_mul(seconds)?.checked_mul(1_000_000_000)
    };
    let duration = UNITS.into_iter().find_map(read).filter(|duration| *duration > 0);
    duration.ok_or_else(|| "expected a number with a unit: 90s, 10m or 8h".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_decimal_and_hexadecimal_seeds() {
        assert_eq!(parse_seed("42"), Ok(42));
        assert_eq!(parse_seed("0x2a"), Ok(42));
        assert_eq!(parse_seed("18446744073709551615"), Ok(u64::MAX));
        assert!(
            ["", "x", "-1", "1.5", "0x", "18446744073709551616"]
                .iter()
                .all(|text| parse_seed(text).is_err())
        );
    }

    #[test]
    fn ranges_are_half_open_and_not_empty() {
        assert_eq!(parse_seeds("0..20000"), Ok(0..20_000));
        assert_eq!(parse_seeds("0x10..0x20"), Ok(16..32));
        assert_eq!(parse_seeds("7..").map(|seeds| seed_count(&seeds)), Ok(None));
        assert!(["5..5", "6..5", "5", "a..b", ".."].iter().all(|text| parse_seeds(text).is_err()));
    }

    #[test]
    fn slices_are_all_seeds_once() {
        for (seeds, total) in [(0..20_000, 3), (5..12, 7), (1 << 40..(1 << 63) + 5, 1_000)] {
            let mut next = seeds.start;
            for index in 1..=total {
                let slice = Slice { index, total }.of(&seeds).unwrap();
                assert_eq!(slice.start, next);
                assert!(slice.end - slice.start - (seeds.end - seeds.start) / total <= 1);
                next = slice.end;
            }
            assert_eq!(next, seeds.end);
        }
        let few = 0..3;
        assert!(Slice { index: 1, total: 4 }.of(&few).is_err(), "it would pass without a run");
        assert!(Slice { index: 1, total: 2 }.of(&(3..u64::MAX)).is_err());
        assert_eq!(parse_slice("slice:2/4"), Ok(Slice { index: 2, total: 4 }));
        for text in ["slice:0/4", "slice:5/4", "slice:1/0", "2/4", "slice:2", "slice:a/b"] {
            assert!(parse_slice(text).is_err(), "{text}");
        }
    }

    #[test]
    fn schedulers_number_their_jobs() {
        let slice = |variables: &[(&str, &str)]| {
            let value = |name: &str| variables.iter().find(|(other, _)| *other == name);
            slice_of_job(|name| value(name).map(|(_, value)| (*value).to_owned()))
        };
        let slurm = |index| {
            let first = ("SLURM_ARRAY_TASK_MIN", "5");
            slice(&[("SLURM_ARRAY_TASK_ID", index), ("SLURM_ARRAY_TASK_COUNT", "16"), first])
        };
        assert_eq!(slurm("5"), Ok(Slice { index: 1, total: 16 }));
        assert_eq!(slurm("20"), Ok(Slice { index: 16, total: 16 }));
        assert!(slurm("21").is_err() && slurm("4").is_err());
        let kubernetes = [("JOB_COMPLETION_INDEX", "0"), ("JOB_COMPLETIONS", "8")];
        assert_eq!(slice(&kubernetes), Ok(Slice { index: 1, total: 8 }));
        assert!(slice(&kubernetes[..1]).is_err(), "a job that runs all seeds hides its mistake");
        let gitlab = [("CI_NODE_INDEX", "8"), ("CI_NODE_TOTAL", "8")];
        assert_eq!(slice(&gitlab), Ok(Slice { index: 8, total: 8 }));
        let buildkite = [("BUILDKITE_PARALLEL_JOB", "7"), ("BUILDKITE_PARALLEL_JOB_COUNT", "8")];
        assert_eq!(slice(&buildkite), Ok(Slice { index: 8, total: 8 }));
        assert!(slice(&[]).is_err());
    }

    #[test]
    fn duration_needs_a_unit_and_must_not_be_zero() {
        assert_eq!(parse_duration("90s"), Ok(90_000_000_000));
        assert_eq!(parse_duration("10m"), Ok(600_000_000_000));
        assert_eq!(parse_duration("8h"), Ok(28_800_000_000_000));
        for text in ["10", "0s", "m", "-1s", "1.5h", "10ms", "99999999999h"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
