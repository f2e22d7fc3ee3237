//! Ties the state after a fault to what the command had printed before it.
//!
//! An *acknowledgement* is a line that the command prints, and that `--state` prints afterwards but
//! not before. From the moment at which it is printed, it must survive every fault. Lines are counted,
//! so one that is printed twice may stand for two records.

use std::collections::BTreeMap;

use protosim_engine::format::{abridged, counted};
use protosim_kernel::CrashPoint;

use crate::fault::is_output;

/// The most lines that the evidence of one problem lists.
const LINES_MAX: usize = 3;
const LINE_CHARS: usize = 60;

/// How often a line occurs in the old state, in the new one, and in the command's output.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    old: u32,
    new: u32,
    printed: u32,
    /// The line's position in a [`Tally`].
    index: usize,
}

impl Counts {
    /// How many of its copies are acknowledgements.
    fn acknowledged(self) -> u32 {
        self.new.saturating_sub(self.old).min(self.printed)
    }
}

/// How often a state has each line of the run without faults. This is all that a cache has to keep.
#[derive(Debug, Default)]
pub(crate) struct Tally(Vec<u32>);

/// The lines of the run without faults.
#[derive(Debug, Default)]
pub(crate) struct Acknowledgements {
    lines: BTreeMap<String, Counts>,
}

impl Acknowledgements {
    /// `old` and `new` are the states before and after a command that has `printed` these lines.
    pub(crate) fn new(printed: &[String], old: &[String], new: &[String]) -> Self {
        let mut lines = BTreeMap::<String, Counts>::new();
        for line in old {
            lines.entry(line.clone()).or_default().old += 1;
        }
        for line in new {
            lines.entry(line.clone()).or_default().new += 1;
        }
        for line in printed.iter().filter(|line| !line.trim().is_empty()) {
            lines.entry(line.clone()).or_default().printed += 1;
        }
        for (index, counts) in lines.values_mut().enumerate() {
            counts.index = index;
        }
        Self { lines }
    }

    pub(crate) fn count(&self) -> u32 {
        self.lines.values().map(|counts| counts.acknowledged()).sum()
    }

    /// The number of other lines that the command prints.
    pub(crate) fn unchecked(&self) -> u32 {
        self.lines.values().map(|counts| counts.printed - counts.acknowledged()).sum()
    }

    pub(crate) fn includes(&self, line: &str) -> bool {
        self.lines.get(line).is_some_and(|counts| counts.acknowledged() > 0)
    }

    /// The number of times that a run prints acknowledgements, with changes of files in between.
    /// `printed_at` has the lines of each crash point.
    pub(crate) fn commits<'a>(
        &self,
        points: &[CrashPoint],
        printed_at: impl Fn(usize) -> &'a [String],
    ) -> usize {
        let mut commits = 0;
        let mut has_changes = false;
        for (index, point) in points.iter().enumerate() {
            if !is_output(point) {
                has_changes = true;
            } else if printed_at(index).iter().any(|line| self.includes(line)) {
                commits += usize::from(has_changes || commits == 0);
                has_changes = false;
            }
        }
        commits
    }

    pub(crate) fn tally(&self, state: &[String]) -> Tally {
        let mut tally = vec![0; self.lines.len()];
        for counts in state.iter().filter_map(|line| self.lines.get(line)) {
            tally[counts.index] += 1;
        }
        Tally(tally)
    }

    /// The acknowledgements that were `printed`, but are not in a state.
    pub(crate) fn lost<'a>(&self, printed: &'a [String], state: &Tally) -> Vec<&'a String> {
        let mut seen = BTreeMap::<usize, u32>::new();
        let is_lost = |line: &&String| {
            let Some(counts) = self.lines.get(*line) else { return false };
            let copy = seen.entry(counts.index).or_default();
            *copy += 1;
            *copy <= counts.acknowledged() && state.0[counts.index] < counts.old + *copy
        };
        printed.iter().filter(is_lost).collect()
    }

    /// The lines that a state lacks although they were there before the command, and after it.
    pub(crate) fn lost_old_lines(&self, state: &Tally) -> Vec<&String> {
        self.select(|counts| state.0[counts.index] < counts.old.min(counts.new))
    }

    /// The lines that a state has more often than anything in the run without faults.
    pub(crate) fn duplicates(&self, state: &Tally) -> Vec<&String> {
        self.select(|counts| state.0[counts.index] > counts.new.max(counts.old + counts.printed))
    }

    fn select(&self, is_wanted: impl Fn(&Counts) -> bool) -> Vec<&String> {
        self.lines.iter().filter(|(_, counts)| is_wanted(counts)).map(|(line, _)| line).collect()
    }

    /// The lines that nothing has printed in the run without faults.
    pub(crate) fn unknown<'a>(&self, lines: &'a [String]) -> Vec<&'a String> {
        let is_unknown =
            |line: &&String| !line.trim().is_empty() && !self.lines.contains_key(*line);
        lines.iter().filter(is_unknown).collect()
    }
}

/// Evidence such as ``"`--state` lacks 2 lines that were acknowledged:"``, and the first lines.
pub(crate) fn list(verb: &str, lines: &[&String], which: &str) -> Vec<String> {
    let mut text =
        vec![format!("`--state` {verb} {} {which}:", counted(lines.len() as u64, "line"))];
    let quote = |line: &&String| format!("| {}", abridged(&line.replace('\0', "\\0"), LINE_CHARS));
    text.extend(lines.iter().take(LINES_MAX).map(quote));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{lines, points};

    fn example() -> Acknowledgements {
        Acknowledgements::new(
            &lines("opened a b=1 b=2 c"),
            &lines("old gone"),
            &lines("old a b=2 c"),
        )
    }

    #[test]
    fn only_printed_lines_of_the_new_state_must_survive() {
        let all = example();
        assert_eq!((all.count(), all.unchecked()), (3, 2));
        let shown = all.tally(&lines("old a c"));
        assert!(all.lost(&lines("opened a b=1 error"), &shown).is_empty());
        assert_eq!(all.lost(&lines("opened a b=1 b=2"), &shown), ["b=2"]);
    }

    #[test]
    fn old_lines_must_stay_and_no_others_may_appear() {
        assert_eq!(example().lost_old_lines(&example().tally(&lines("a"))), ["old"]);
        assert_eq!(example().unknown(&lines("gone a b=1 b=")), ["b="]);
    }

    #[test]
    fn equal_lines_are_counted() {
        let all =
            Acknowledgements::new(&lines("paid paid"), &lines("paid"), &lines("paid paid paid"));
        let two = all.tally(&lines("paid paid"));
        assert!(all.lost(&lines("paid"), &two).is_empty());
        assert_eq!(all.lost(&lines("paid paid"), &two), ["paid"]);
        assert!(all.duplicates(&two).is_empty());
        assert_eq!(all.duplicates(&all.tally(&lines("paid paid paid paid"))), ["paid"]);
    }

    #[test]
    fn lines_without_a_change_between_them_are_one_commit() {
        let printed = ["", "opened", "", "a", "b=2", "", "c"].map(lines);
        let points = points("create f, print, write f, print, print, write f, print");
        assert_eq!(example().commits(&points, |index| &printed[index]), 2);
    }
}
