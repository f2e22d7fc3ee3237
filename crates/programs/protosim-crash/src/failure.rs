//! A trial that has ended badly, with the facts from which its cause is found.

use std::sync::Arc;

use protosim_kernel::{CrashPoint, FileChange};
use xxhash_rust::xxh3::xxh3_64;

use crate::fault::{Fault, Trial, is_output, written};
use crate::options::{Class, FaultKind, Program};
use crate::oracle::Problem;
use crate::site::pattern;

/// The first fault of two, and the program that runs after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Recovery {
    pub(crate) after: Trial,
    pub(crate) program: Program,
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// The run that the fault has struck, unless that is the reference run.
    pub(crate) recovery: Option<Recovery>,
    /// The crash points of that run.
    pub(crate) points: Arc<[CrashPoint]>,
    pub(crate) trial: Trial,
    /// The [site](crate::site) of the failure's moment.
    pub(crate) site: u64,
    pub(crate) class: Class,
    pub(crate) problem: Problem,
    pub(crate) evidence: Vec<String>,
    /// The files that are neither old nor new, if files were compared.
    pub(crate) damaged: Vec<String>,
    /// The number of acknowledged lines that are lost or unreadable.
    pub(crate) lost: usize,
    pub(crate) reaction: Reaction,
}

impl Failure {
    /// A hash that is the same for the same harm by the same fault at the same site.
    pub(crate) fn kind(&self) -> u64 {
        let fault = match &self.trial.fault {
            Fault::PowerLoss(state) => {
                let files: Vec<_> = state.files.iter().map(|file| pattern(&file.path)).collect();
                format!("{} {files:?}", state.undone_from.is_some())
            }
            Fault::Kill | Fault::Error(..) => {
                format!("{} {:?}", self.trial.fault.fails_next_call(), self.reaction)
            }
        };
        let Self { site, class, problem, trial, .. } = self;
        xxh3_64(format!("{site} {class:?} {problem:?} {:?} {fault}", trial.fault.kind()).as_bytes())
    }

    /// The error with which `--state` has failed, without its numbers. `None` if it has printed none.
    pub(crate) fn error(&self) -> Option<String> {
        let quoted = self.evidence.iter().rev().take_while(|line| line.starts_with("| "));
        let error: String = quoted.map(|line| pattern(line)).collect();
        (self.problem == Problem::Unreadable && !error.is_empty()).then_some(error)
    }

    /// Orders failures by how convincing they are. Not every disk can tear a block.
    pub(crate) fn rank(&self) -> (Class, Problem, bool, FaultKind) {
        let splits_block = match &self.trial.fault {
            Fault::PowerLoss(state) => state.files.iter().any(|file| file.landed.splits_block()),
            Fault::Kill | Fault::Error(..) => false,
        };
        (self.class, self.problem, splits_block, self.trial.fault.kind())
    }
}

/// What a program has done after a disk error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reaction {
    /// Whether the program has reported success for the work that the failed call belongs to.
    pub(crate) claims_success: bool,
    pub(crate) next_write: NextWrite,
    /// Whether the program has run into further errors, as on a disk that stays full.
    pub(crate) has_other_errors: bool,
}

/// When a program has written to a file again, without truncating what a failed call had left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NextWrite {
    #[default]
    Never,
    /// Before the program has printed anything, as a retry does.
    AtOnce,
    Later,
}

impl NextWrite {
    /// `failed` is the call as it is without a fault. `later` has the crash points from there on.
    pub(crate) fn after(failed: &CrashPoint, mut later: &[CrashPoint]) -> Self {
        let range = written(failed).map(|write| &write.range);
        if let (Some(range), Some((first, rest))) = (range, later.split_first())
            && first.inode == failed.inode
            && written(first).is_some_and(|short| {
                short.range.start == range.start && short.range.end < range.end
            })
        {
            later = rest;
        }

        let mut when = Self::AtOnce;
        for point in later {
            if is_output(point) {
                when = Self::Later;
            } else if point.inode == failed.inode && written(point).is_some() {
                return when;
            } else if point.inode == failed.inode
                && let FileChange::Resize(size) = point.change
                && range.is_none_or(|range| size <= range.start)
            {
                break;
            }
        }
        Self::Never
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::points;

    #[test]
    fn short_write_is_not_its_own_retry_and_a_truncation_repairs_it() {
        let failed = &points("write f 9000")[0];
        for (later, expected) in [
            ("write f 4096, sync f", NextWrite::Never),
            ("write f 4096, write f 9000", NextWrite::AtOnce),
            ("write f 9000", NextWrite::AtOnce),
            ("write f 4096, write g, print, write f", NextWrite::Later),
            ("write f 4096, truncate f, write f", NextWrite::Never),
        ] {
            assert_eq!(NextWrite::after(failed, &points(later)), expected, "{later}");
        }
    }
}
