//! Parses the seeds, the slice and the duration of a sweep.

use std::ops::Range;

use protosim_engine::format::count;

use super::parse_seed;

/// A range of seeds, without the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seeds(pub(super) Range<u64>);

impl Seeds {
    /// The number of seeds. `None` for a range without an end.
    pub(super) const fn count(&self) -> Option<u64> {
        if self.0.end == u64::MAX { None } else { Some(self.0.end - self.0.start) }
    }

    /// The seeds of one slice. All slices together are the whole range, and their sizes differ by
    /// one at most.
    pub(super) fn slice(&self, slice: Slice) -> Result<Self, String> {
        let all = self.count().ok_or("a range without an end has no slices")?;
        let Slice { index, of } = slice;
        let share = |slices: u64| {
            let seeds = u128::from(all) * u128::from(slices) / u128::from(of);
            self.0.start + u64::try_from(seeds).expect("a part of a number that fits")
        };
        let seeds = share(index - 1)..share(index);
        if seeds.is_empty() {
            return Err(format!(
                "slice {index} of {of} is empty: there are only {} seeds",
                count(all)
            ));
        }
        Ok(Self(seeds))
    }
}

/// One machine's share of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slice {
    /// Its number, starting at 1.
    pub(super) index: u64,
    /// The number of slices.
    pub(super) of: u64,
}

/// Parses a range such as `0..1000` or `7..`.
pub(super) fn parse_seeds(text: &str) -> Result<Seeds, String> {
    let (start, end) = text.split_once("..").ok_or("expected two numbers, such as 0..1000")?;
    let start = parse_seed(start)?;
    let end = if end.is_empty() { u64::MAX } else { parse_seed(end)? };
    if start >= end {
        return Err("the range is empty: its end is exclusive".to_owned());
    }
    Ok(Seeds(start..end))
}

/// The variables in which engines number the jobs of a group: the number, the number of jobs, and
/// the variable or the constant with the first number.
const ENGINES: [(&str, &str, &str); 4] = [
    ("SLURM_ARRAY_TASK_ID", "SLURM_ARRAY_TASK_COUNT", "SLURM_ARRAY_TASK_MIN"),
    // Kubernetes does not pass the number of jobs, so the manifest must.
    ("JOB_COMPLETION_INDEX", "JOB_COMPLETIONS", "0"),
    ("CI_NODE_INDEX", "CI_NODE_TOTAL", "1"),
    ("BUILDKITE_PARALLEL_JOB", "BUILDKITE_PARALLEL_JOB_COUNT", "0"),
];

/// The slice of this job, from the variables that its engine sets.
fn slice_of_job(variable: impl Fn(&str) -> Option<String>) -> Result<Slice, String> {
    let set = ENGINES.into_iter().find(|(index, ..)| variable(index).is_some());
    let Some((index, of, first)) = set else {
        let names = ENGINES.map(|(index, ..)| index).join(", ");
        return Err(format!("cannot detect the slice: {names} are not set"));
    };
    let number = |name: &str| {
        let value = variable(name).ok_or_else(|| format!("{index} is set, but {name} is not"))?;
        value.parse::<u64>().map_err(|_| format!("{name} is not a number: {value}"))
    };
    let first = first.parse().or_else(|_| number(first))?;
    let (job, of) = (number(index)?, number(of)?);
    let slice = job.checked_sub(first).map(|place| Slice { index: place + 1, of });
    slice.filter(|slice| slice.index <= of).ok_or_else(|| {
        format!("{index} is {job}, but the {of} jobs must have the numbers from {first} on")
    })
}

/// Parses a slice such as `slice:1/4`, or `auto`.
#[expect(clippy::disallowed_methods, reason = "the engine numbers its jobs in variables")]
pub(super) fn parse_slice(text: &str) -> Result<Slice, String> {
    if text == "auto" {
        return slice_of_job(|name| std::env::var(name).ok());
    }
    let numbers = text.strip_prefix("slice:").and_then(|rest| rest.split_once('/'));
    let number = |text: &str| text.parse::<u64>().ok();
    numbers
        .and_then(|(index, of)| Some(Slice { index: number(index)?, of: number(of)? }))
        .filter(|slice| (1..=slice.of).contains(&slice.index))
        .ok_or_else(|| "expected auto, or slice:1/4 for the first of four slices".to_owned())
}

/// Parses a duration into nanoseconds of wall time.
pub(super) fn parse_duration(text: &str) -> Result<u64, String> {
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
    fn ranges_are_half_open_and_not_empty() {
        assert_eq!(parse_seeds("0..20000"), Ok(Seeds(0..20_000)));
        assert_eq!(parse_seeds("0x10..0x20"), Ok(Seeds(16..32)));
        assert_eq!(parse_seeds("7..").map(|seeds| seeds.count()), Ok(None));
        assert!(["5..5", "6..5", "5", "a..b", ".."].iter().all(|text| parse_seeds(text).is_err()));
    }

    #[test]
    fn slices_are_all_seeds_once() {
        for (seeds, of) in [(0..20_000, 3), (5..12, 7), (1 << 40..(1 << 63) + 5, 1_000)] {
            let whole = Seeds(seeds.clone());
            let mut next = seeds.start;
            for index in 1..=of {
                let Seeds(slice) = whole.slice(Slice { index, of }).unwrap();
                assert_eq!(slice.start, next);
                assert!(slice.end - slice.start - (seeds.end - seeds.start) / of <= 1);
                next = slice.end;
            }
            assert_eq!(next, seeds.end);
        }
        let few = Seeds(0..3);
        assert!(few.slice(Slice { index: 1, of: 4 }).is_err(), "it would pass without a run");
        assert!(Seeds(3..u64::MAX).slice(Slice { index: 1, of: 2 }).is_err());
        assert_eq!(parse_slice("slice:2/4"), Ok(Slice { index: 2, of: 4 }));
        for text in ["slice:0/4", "slice:5/4", "slice:1/0", "2/4", "slice:2", "slice:a/b"] {
            assert!(parse_slice(text).is_err(), "{text}");
        }
    }

    #[test]
    fn engines_number_their_jobs() {
        let slice = |variables: &[(&str, &str)]| {
            let value = |name: &str| variables.iter().find(|(other, _)| *other == name);
            slice_of_job(|name| value(name).map(|(_, value)| (*value).to_owned()))
        };
        let slurm = |index| {
            let first = ("SLURM_ARRAY_TASK_MIN", "5");
            slice(&[("SLURM_ARRAY_TASK_ID", index), ("SLURM_ARRAY_TASK_COUNT", "16"), first])
        };
        assert_eq!(slurm("5"), Ok(Slice { index: 1, of: 16 }));
        assert_eq!(slurm("20"), Ok(Slice { index: 16, of: 16 }));
        assert!(slurm("21").is_err() && slurm("4").is_err());
        let kubernetes = [("JOB_COMPLETION_INDEX", "0"), ("JOB_COMPLETIONS", "8")];
        assert_eq!(slice(&kubernetes), Ok(Slice { index: 1, of: 8 }));
        assert!(slice(&kubernetes[..1]).is_err(), "a job that runs all seeds hides its mistake");
        let gitlab = [("CI_NODE_INDEX", "8"), ("CI_NODE_TOTAL", "8")];
        assert_eq!(slice(&gitlab), Ok(Slice { index: 8, of: 8 }));
        let buildkite = [("BUILDKITE_PARALLEL_JOB", "7"), ("BUILDKITE_PARALLEL_JOB_COUNT", "8")];
        assert_eq!(slice(&buildkite), Ok(Slice { index: 8, of: 8 }));
        assert!(slice(&[]).is_err());
    }

    #[test]
    fn a_time_has_a_unit_and_is_not_nothing() {
        assert_eq!(parse_duration("90s"), Ok(90_000_000_000));
        assert_eq!(parse_duration("10m"), Ok(600_000_000_000));
        assert_eq!(parse_duration("8h"), Ok(28_800_000_000_000));
        for text in ["10", "0s", "m", "-1s", "1.5h", "10ms", "99999999999h"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
