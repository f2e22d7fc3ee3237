//! The faults that can strike at each moment of a run, and how they are injected.
//!
//! A *moment* is the number of crash points that the run has reached. So 0 is its start, and the
//! moment after the last crash point is its exit.

use std::sync::Arc;

use protosim_kernel::{CrashPoint, CrashState, DiskFault, FileChange, Machine, Persistence};

use crate::options::FaultKind;
use crate::run::{Abort, Outcome, Run};
use crate::scope::{Role, Scope};

/// A full disk cuts a write short only if it is longer than this.
pub(crate) const BLOCK: u64 = 4096;

/// In a longer series of writes to one file, blocks are torn only after the last write. That moment
/// has the unsynced blocks of all the others.
const SERIES_MAX: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    PowerLoss(CrashState),
    /// Only this many bytes are free until the program ends.
    FullDisk(u64),
    /// The sync in progress fails. The page cache keeps the lost bytes, so only a reboot shows what
    /// the disk has.
    IoError {
        reboots: bool,
    },
}

impl Fault {
    pub(crate) const fn kind(&self) -> FaultKind {
        match self {
            Self::Kill => FaultKind::Kill,
            Self::PowerLoss(_) => FaultKind::PowerLoss,
            Self::FullDisk(_) => FaultKind::FullDisk,
            Self::IoError { .. } => FaultKind::IoError,
        }
    }
}

/// One fault at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Trial {
    pub(crate) moment: usize,
    pub(crate) fault: Fault,
}

/// A pass over all moments. Cheap and common faults come first, in case the search is cut short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Round {
    Kills,
    /// Power losses that take whole changes.
    PowerLosses,
    DiskErrors,
    /// Power losses that take parts of a file's changes.
    TornWrites,
    /// Kills and power losses, each followed by another one.
    Recoveries,
}

/// What a fault has left.
#[derive(Debug)]
pub(crate) struct Aftermath {
    /// It has no processes, and its disk works again.
    pub(crate) machine: Machine,
    /// How the program has ended after a disk error. Other faults end it at once.
    pub(crate) reaction: Option<Outcome>,
}

/// A run that can be moved to any of its moments.
#[derive(Debug)]
pub(crate) struct Cursor<'a> {
    pub(crate) points: Arc<[CrashPoint]>,
    /// The hash of all system calls up to each crash point.
    hashes: Vec<u64>,
    /// The run at the moments 0 and 1. Most programs do most of their work between the two.
    snapshots: [Run<'a>; 2],
    run: Run<'a>,
    moment: usize,
    /// The machine after a kill at this moment. Forking it copies no process.
    killed: Option<Machine>,
}

impl<'a> Cursor<'a> {
    /// Completes a run that has just started, and also returns its end.
    pub(crate) fn record(mut run: Run<'a>) -> Result<(Self, Run<'a>), Abort> {
        let mut start = run.fork();
        let mut next = run.next_point()?;
        let snapshots = [start.fork(), run.fork()];
        let mut points = Vec::new();
        let mut hashes = Vec::new();
        while let Some(point) = next {
            points.push(point);
            hashes.push(run.machine.hash());
            next = run.next_point()?;
        }
        Ok((
            Self { points: points.into(), hashes, snapshots, run: start, moment: 0, killed: None },
            run,
        ))
    }

    /// The last moment.
    pub(crate) fn exit(&self) -> usize {
        self.points.len() + 1
    }

    pub(crate) fn seek(&mut self, moment: usize) -> Result<&mut Run<'a>, Abort> {
        if moment != self.moment {
            self.killed = None;
        }
        if moment < self.moment || self.moment == 0 {
            self.moment = moment.min(1);
            self.run = self.snapshots[self.moment].fork();
        }
        while self.moment < moment {
            let hash = self.run.next_point()?.map(|_| self.run.machine.hash());
            if hash.as_ref() != self.hashes.get(self.moment) {
                return Err(Abort::Diverged);
            }
            self.moment += 1;
        }
        Ok(&mut self.run)
    }

    fn killed(&mut self, moment: usize) -> Result<Machine, Abort> {
        self.seek(moment)?;
        Ok(self.killed.get_or_insert_with(|| self.run.killed()).fork())
    }

    pub(crate) fn faults(
        &mut self,
        moment: usize,
        round: Round,
        scope: &Scope,
    ) -> Result<Vec<Fault>, Abort> {
        let mut faults = match round {
            Round::DiskErrors => return Ok(disk_errors(&self.points, moment)),
            _ if moment == 0 => return Ok(Vec::new()),
            Round::Kills => return Ok(vec![Fault::Kill]),
            Round::TornWrites if is_within_series(&self.points, moment) => return Ok(Vec::new()),
            Round::PowerLosses | Round::TornWrites => Vec::new(),
            Round::Recoveries => vec![Fault::Kill],
        };
        let mut states = self.killed(moment)?.crash_states(&|path| scope.role(path) == Role::Data);
        states.retain(|state| state.is_torn() == (round == Round::TornWrites));
        faults.extend(states.into_iter().map(Fault::PowerLoss));
        Ok(faults)
    }

    /// `None` if the fault is a disk error that fails no call at this moment.
    pub(crate) fn inject(&mut self, trial: &Trial) -> Result<Option<Aftermath>, Abort> {
        let mut run;
        match &trial.fault {
            Fault::Kill | Fault::PowerLoss(_) => {
                let mut machine = self.killed(trial.moment)?;
                if let Fault::PowerLoss(state) = &trial.fault {
                    reboot(&mut machine, state.clone());
                }
                return Ok(Some(Aftermath { machine, reaction: None }));
            }
            Fault::FullDisk(free) => {
                run = self.seek(trial.moment)?.fork();
                run.machine.limit_disk_space(Some(*free));
            }
            Fault::IoError { .. } => {
                run = self.seek(trial.moment)?.fork();
                run.machine.set_disk_fault(DiskFault::OneTotalWriteError, true);
            }
        }

        // A later call has a trial of its own.
        run.next_point()?;
        if run.machine.disk_errors().is_empty() {
            return Ok(None);
        }
        run.finish()?;
        run.machine.limit_disk_space(None);
        if matches!(trial.fault, Fault::IoError { reboots: true }) {
            reboot(&mut run.machine, CrashState::default());
        }
        Ok(Some(Aftermath { machine: run.machine, reaction: Some(run.outcome) }))
    }
}

fn is_within_series(points: &[CrashPoint], moment: usize) -> bool {
    let Some(first) = moment.checked_sub(SERIES_MAX + 1) else { return false };
    let Some(series) = points.get(first..=moment) else { return false };
    series
        .iter()
        .all(|point| point.inode == series[0].inode && matches!(point.change, FileChange::Write(_)))
}

/// The errors for the sync in progress, and for the next call.
fn disk_errors(points: &[CrashPoint], moment: usize) -> Vec<Fault> {
    let mut faults = Vec::new();
    let current = moment.checked_sub(1).and_then(|index| points.get(index));
    if current.is_some_and(|point| point.change == FileChange::Sync) {
        faults.extend([false, true].map(|reboots| Fault::IoError { reboots }));
    }
    match points.get(moment).map(|point| &point.change) {
        Some(FileChange::Write(range)) if range.end - range.start > BLOCK => {
            // With room for a part, the write is short instead of failing.
            let part = ((range.end - range.start) / 2).max(BLOCK);
            faults.extend([0, part].map(Fault::FullDisk));
        }
        Some(FileChange::Create | FileChange::Write(_) | FileChange::Resize(1..)) => {
            faults.push(Fault::FullDisk(0));
        }
        _ => {}
    }
    faults
}

fn reboot(machine: &mut Machine, state: CrashState) {
    machine.set_persistence(Persistence::Chosen(state));
    machine.lose_power(0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::points;

    #[test]
    fn disk_errors_strike_only_syncs_and_calls_that_need_space() {
        let points = points("create t, truncate t, sync t, rename t f");
        let io_errors = [false, true].map(|reboots| Fault::IoError { reboots });
        assert_eq!(disk_errors(&points, 0), [Fault::FullDisk(0)]);
        assert_eq!(disk_errors(&points, 3), io_errors);
        for moment in [1, 2, 4, 5] {
            assert_eq!(disk_errors(&points, moment), [], "moment {moment}");
        }
    }

    #[test]
    fn only_a_write_of_more_than_a_block_is_cut_short() {
        let points = points("write f 4096, write f 4097");
        assert_eq!(disk_errors(&points, 0), [Fault::FullDisk(0)]);
        assert_eq!(disk_errors(&points, 1), [0, 4096].map(Fault::FullDisk));
    }

    #[test]
    fn series_is_torn_only_after_its_first_four_writes_and_its_last_one() {
        for next in ["sync f", "write g"] {
            let points = points(&("write f, ".repeat(7) + next));
            let torn: Vec<_> =
                (1..=8).filter(|moment| !is_within_series(&points, *moment)).collect();
            assert_eq!(torn, [1, 2, 3, 4, 7, 8], "before {next}");
        }
    }
}
