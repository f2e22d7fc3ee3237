//! The faults that can strike at each moment of a run.
//!
//! A *moment* is the number of crash points that the run has reached. So 0 is its start, and the
//! moment after the last crash point is its exit.

use protosim_kernel::{CrashPoint, CrashState, DiskFault, FileChange, Machine, Written};
use serde::{Deserialize, Serialize};

use crate::options::FaultKind;

/// A full disk cuts a write short only at the end of a block.
pub(crate) const BLOCK: u64 = 4096;

/// A program that is killed after a disk error may first print this many lines. One may report the
/// error, and the others acknowledge later writes.
pub(crate) const LINES_BEFORE_KILL: usize = 3;

/// In a longer series of writes to one file, blocks are torn only after the last write. That moment
/// has the unsynced blocks of all the others.
const SERIES_MAX: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    PowerLoss(CrashState),
    /// A call fails, and the program goes on.
    Error(DiskError, Ending),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum DiskError {
    /// Only `free` bytes are left. There is room again once this many `calls` have failed or were
    /// cut short, or else when the program has ended.
    Full { free: u64, calls: Option<u32> },
    /// The next write fails with `EIO`.
    Write,
    /// The sync in progress fails with `EIO`.
    Sync,
}

/// What happens after a disk error. By default, the program runs to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ending {
    /// The program is killed after a few more lines, before it can repair anything at its exit.
    pub(crate) is_killed: bool,
    /// The page cache keeps the bytes of a failed sync, so only a reboot shows what the disk has.
    pub(crate) reboots: bool,
}

impl Fault {
    pub(crate) const fn kind(&self) -> FaultKind {
        match self {
            Self::Kill => FaultKind::Kill,
            Self::PowerLoss(_) => FaultKind::PowerLoss,
            Self::Error(DiskError::Full { .. }, _) => FaultKind::FullDisk,
            Self::Error(DiskError::Write | DiskError::Sync, _) => FaultKind::IoError,
        }
    }

    /// Whether the fault fails the call that follows its moment.
    pub(crate) const fn fails_next_call(&self) -> bool {
        matches!(self, Self::Error(DiskError::Full { .. } | DiskError::Write, _))
    }
}

impl DiskError {
    pub(crate) fn begin(self, machine: &mut Machine) {
        match self {
            Self::Full { free, calls: None } => machine.limit_disk_space(Some(free)),
            Self::Full { free, calls: Some(calls) } => {
                machine.limit_disk_space_briefly(free, calls);
            }
            Self::Write => machine.set_disk_fault(DiskFault::OneFailedWrite, true),
            Self::Sync => machine.set_disk_fault(DiskFault::OneTotalWriteError, true),
        }
    }
}

/// One fault at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Trial {
    pub(crate) moment: usize,
    pub(crate) fault: Fault,
}

impl Trial {
    /// The number of the call that the fault follows or fails, starting at 1.
    pub(crate) const fn call_number(&self) -> usize {
        self.moment + self.fault.fails_next_call() as usize
    }
}

/// A group of faults, in the order in which they are tried: cheap and common ones come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Round {
    Kills,
    FullDisks,
    /// Power losses that take whole changes.
    PowerLosses,
    IoErrors,
    /// Power losses that take parts of a file's changes.
    TornWrites,
    /// Kills and power losses, each followed by another one.
    Recoveries,
}

impl Round {
    /// The rounds with one fault.
    pub(crate) const SINGLE: [Self; 5] =
        [Self::Kills, Self::FullDisks, Self::PowerLosses, Self::IoErrors, Self::TornWrites];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kills => "kills",
            Self::FullDisks => "full disks",
            Self::PowerLosses => "power losses",
            Self::IoErrors => "I/O errors",
            Self::TornWrites => "torn writes",
            Self::Recoveries => "second faults",
        }
    }

    /// The kinds of faults that it has.
    pub(crate) const fn kinds(self) -> &'static [FaultKind] {
        match self {
            Self::Kills => &[FaultKind::Kill],
            Self::FullDisks => &[FaultKind::FullDisk],
            Self::PowerLosses | Self::TornWrites => &[FaultKind::PowerLoss],
            Self::IoErrors => &[FaultKind::IoError],
            Self::Recoveries => &[FaultKind::Kill, FaultKind::PowerLoss],
        }
    }

    /// Whether the round may have faults at this moment.
    pub(crate) fn applies(self, points: &[CrashPoint], moment: usize) -> bool {
        match self {
            Self::FullDisks | Self::IoErrors => !self.disk_errors(points, moment).is_empty(),
            Self::Kills | Self::PowerLosses | Self::Recoveries => moment > 0,
            Self::TornWrites => moment > 0 && !is_within_series(points, moment),
        }
    }

    /// The round's errors for the sync in progress, and for the next call.
    pub(crate) fn disk_errors(self, points: &[CrashPoint], moment: usize) -> Vec<DiskError> {
        let next = points.get(moment);
        match self {
            Self::FullDisks => next.map(full_disks).unwrap_or_default(),
            Self::IoErrors => {
                let current = moment.checked_sub(1).and_then(|index| points.get(index));
                let mut errors = Vec::new();
                if current.is_some_and(|point| point.change == FileChange::Sync) {
                    errors.push(DiskError::Sync);
                }
                // A store to a mapping has no result to check.
                if next.is_some_and(|point| written(point).is_some() && !is_store(point)) {
                    errors.push(DiskError::Write);
                }
                errors
            }
            Self::Kills | Self::PowerLosses | Self::TornWrites | Self::Recoveries => Vec::new(),
        }
    }
}

pub(crate) const fn written(point: &CrashPoint) -> Option<&Written> {
    if let FileChange::Write(written) = &point.change { Some(written) } else { None }
}

pub(crate) const fn is_output(point: &CrashPoint) -> bool {
    matches!(point.change, FileChange::Output)
}

/// Whether a crash point stands for writes through a mapping.
pub(crate) fn is_store(point: &CrashPoint) -> bool {
    point.syscall.name() == "mmap"
}

/// Whether a write covers parts of several units of this size.
pub(crate) const fn spans(write: &Written, unit: u64) -> bool {
    write.range.start / unit < write.range.end.saturating_sub(1) / unit
}

/// The ways in which a full disk can fail a call, briefly or for good.
fn full_disks(point: &CrashPoint) -> Vec<DiskError> {
    let full = |free, calls| DiskError::Full { free, calls };
    match &point.change {
        FileChange::Write(write) if write.needs_space && spans(write, BLOCK) => {
            // The write is short, and there may be room again before the rest fails or after it.
            // Node.js tries the rest twice before it reports an error.
            let length = write.range.end - write.range.start;
            let fills_a_block = !write.range.start.is_multiple_of(BLOCK) && length <= BLOCK;
            let free = if fills_a_block { 0 } else { (length / 2).max(BLOCK) };
            let mut errors =
                [Some(1), Some(2), Some(4), None].map(|calls| full(free, calls)).to_vec();
            if free > 0 {
                errors.extend([full(0, Some(1)), full(0, None)]);
            }
            errors
        }
        FileChange::Write(Written { needs_space: true, .. })
        | FileChange::Create
        | FileChange::Resize(1..) => vec![full(0, Some(1)), full(0, None)],
        FileChange::Write(_)
        | FileChange::Resize(0)
        | FileChange::Link(_)
        | FileChange::Rename(_)
        | FileChange::Remove(_)
        | FileChange::Sync
        | FileChange::Output => Vec::new(),
    }
}

fn is_within_series(points: &[CrashPoint], moment: usize) -> bool {
    let Some(first) = moment.checked_sub(SERIES_MAX + 1) else { return false };
    let Some(series) = points.get(first..=moment) else { return false };
    series.iter().all(|point| point.inode == series[0].inode && written(point).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::points;

    fn moments(round: Round, calls: &str) -> Vec<usize> {
        let points = points(calls);
        (0..=points.len() + 1).filter(|moment| round.applies(&points, *moment)).collect()
    }

    #[test]
    fn full_disk_strikes_only_calls_that_need_space() {
        let calls = "create t, truncate t, write t, write t, sync t, rename t f";
        assert_eq!(moments(Round::FullDisks, calls), [0, 2]);
    }

    #[test]
    fn io_error_strikes_the_next_write_and_the_sync_in_progress() {
        assert_eq!(moments(Round::IoErrors, "create t, write t, sync t, store t"), [1, 3]);
    }

    #[test]
    fn write_is_cut_short_where_it_enters_a_new_block() {
        let full = |free, calls| DiskError::Full { free, calls };
        let points = points("write f 4096, write f 4097, write f 4000, write f 200");
        let errors = |moment| Round::FullDisks.disk_errors(&points, moment);
        assert_eq!(errors(0), [full(0, Some(1)), full(0, None)]);
        assert!(errors(1).contains(&full(4096, Some(2))));
        assert_eq!(errors(2), []);
        assert_eq!(errors(3), [Some(1), Some(2), Some(4), None].map(|calls| full(0, calls)));
    }

    #[test]
    fn series_is_torn_only_after_its_first_four_writes_and_its_last_one() {
        for next in ["sync f", "write g"] {
            let calls = "write f, ".repeat(7) + next;
            assert_eq!(moments(Round::TornWrites, &calls), [1, 2, 3, 4, 7, 8, 9], "before {next}");
        }
    }
}
