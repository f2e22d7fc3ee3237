//! Sets and counters that converge. Any read may be stale, but none has what was never added, and
//! the final reads have all that was acknowledged.

use super::span::{Report, STOPPED, Span, Stop};
use super::text::Text;
use crate::hash::Map;

/// The largest number of ranges that the possible totals of a counter may have.
const RANGES_MAX: usize = 1 << 20;

const NO_FINAL_READ: &str = "there is no final read, so nothing shows whether it converges. Read \
                             again when the system is quiet";

/// The additions to an object, and the reads that returned.
#[derive(Debug)]
pub(crate) struct Converging<A, R> {
    pub(crate) adds: Vec<(Span, A)>,
    /// The reads, each of which says whether it is final.
    pub(crate) reads: Vec<(Span, R, bool)>,
}

impl<A, R> Default for Converging<A, R> {
    fn default() -> Self {
        Self { adds: Vec::new(), reads: Vec::new() }
    }
}

impl<A, R> Converging<A, R> {
    fn has_converged(&self) -> Result<(), &'static str> {
        self.reads.iter().any(|read| read.2).then_some(()).ok_or(NO_FINAL_READ)
    }
}

/// What is known about an element.
#[derive(Debug, Clone, Copy, Default)]
struct Element {
    /// The first add that may have taken effect, or one that failed.
    add: Option<Span>,
    /// The add or read that first showed that the element is in the set.
    known: Option<(Span, &'static str)>,
    /// The last read that has the element, counting from 1.
    read: usize,
    is_reported: bool,
}

impl Element {
    fn learn(&mut self, span: Span, verb: &'static str) {
        if span.returned < self.known.map_or(i64::MAX, |known| known.0.returned) {
            self.known = Some((span, verb));
        }
    }
}

pub(super) fn set(
    set: &Converging<Text, Vec<Text>>,
    report: Report<'_>,
    stop: Stop<'_>,
) -> Result<(), &'static str> {
    let mut elements: Map<&Text, Element> = Map::default();
    for (span, value) in &set.adds {
        let element = elements.entry(value).or_default();
        let all = element.add.into_iter().chain([*span]);
        element.add = all.min_by_key(|add| (add.has_failed, add.call));
        element.learn(*span, "added");
    }
    for (number, (span, values, _)) in (1..).zip(&set.reads) {
        (!stop()).then_some(()).ok_or(STOPPED)?;
        for value in values {
            let element = elements.entry(value).or_default();
            let is_twice = std::mem::replace(&mut element.read, number) == number;
            let (name, why) = match element.add {
                None => ("unexpected", "which nothing added".to_owned()),
                Some(add) if add.has_failed => {
                    ("unexpected", format!("although its add in line {} failed", add.line))
                }
                Some(add) if add.call > span.returned => {
                    ("unexpected", format!("which line {} added only later", add.line))
                }
                Some(_) if is_twice => ("duplicate", "twice".to_owned()),
                Some(_) => {
                    element.learn(*span, "read");
                    continue;
                }
            };
            if !std::mem::replace(&mut element.is_reported, true) {
                report(name, format!("line {} read {value:?} {why}", span.line));
            }
        }
    }
    for (number, (span, values, _)) in (set.reads.len() + 1..).zip(&set.reads).filter(|it| it.1.2) {
        (!stop()).then_some(()).ok_or(STOPPED)?;
        values.iter().for_each(|value| elements.entry(value).or_default().read = number);
        for (_, value) in &set.adds {
            let element = elements.entry(value).or_default();
            if let Some((known, verb)) = element.known.filter(|it| it.0.returned <= span.call)
                && element.read != number
                && !std::mem::replace(&mut element.is_reported, true)
            {
                let (known, last) = (known.line, span.line);
                let reason = format!(
                    "line {known} {verb} {value:?}, but the final read in line {last} lacks it"
                );
                report("lost", reason);
            }
        }
    }
    set.has_converged()
}

pub(super) fn counter(
    counter: &Converging<i64, i64>,
    first: i64,
    report: Report<'_>,
    stop: Stop<'_>,
) -> Result<(), &'static str> {
    let mut adds: Vec<&(Span, i64)> = counter.adds.iter().filter(|it| !it.0.has_failed).collect();
    adds.sort_by_key(|add| add.0.call);
    // The lowest and the highest total that each number of adds allows.
    let mut bounds = vec![[i128::from(first); 2]];
    for &&(_, amount) in &adds {
        let [low, high] = bounds[bounds.len() - 1];
        bounds.push([low + i128::from(amount.min(0)), high + i128::from(amount.max(0))]);
    }
    for &(span, total, is_final) in &counter.reads {
        let begun = &adds[..adds.partition_point(|add| add.0.call <= span.returned)];
        let (line, [low, high]) = (span.line, bounds[begun.len()]);
        if !is_final {
            if !(low..=high).contains(&total.into()) {
                let allowed = format!("the adds until then allow only {low} to {high}");
                report("unexpected", format!("line {line} read {total}, but {allowed}"));
            }
            continue;
        }
        let is_done = |add: &&&(Span, i64)| add.0.returned <= span.call;
        let (done, open): (Vec<_>, Vec<_>) = begun.iter().partition(is_done);
        let sum = done
            .iter()
            .fold(first.into(), |sum: i128, add: &&&(Span, i64)| sum + i128::from(add.1));
        let sums = sums(open.iter().map(|add| add.1), stop)?;
        if !sums.iter().any(|[low, high]| (sum + low..=sum + high).contains(&total.into())) {
            let open = match open.len() {
                0 => String::new(),
                count => format!(", and no choice of the {count} that are open closes the gap"),
            };
            let read = format!("the final read in line {line} is {total}");
            report("wrong-total", format!("{read}, but the acknowledged adds make {sum}{open}"));
        }
    }
    counter.has_converged()
}

/// The sums of all subsets, as sorted ranges with both ends.
fn sums(
    amounts: impl Iterator<Item = i64>,
    stop: Stop<'_>,
) -> Result<Vec<[i128; 2]>, &'static str> {
    let mut sums = vec![[0, 0]];
    (!stop()).then_some(()).ok_or(STOPPED)?;
    for amount in amounts {
        (!stop()).then_some(()).ok_or(STOPPED)?;
        let more: Vec<_> = sums.iter().map(|it| it.map(|end| end + i128::from(amount))).collect();
        sums.extend(more);
        sums.sort();
        sums.dedup_by(|next, range| {
            let touches = next[0] <= range[1] + 1;
            range[1] = if touches { range[1].max(next[1]) } else { range[1] };
            touches
        });
        if sums.len() > RANGES_MAX {
            return Err("too many adds have an unknown outcome");
        }
    }
    Ok(sums)
}
