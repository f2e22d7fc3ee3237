//! Runs one program on many disks, without repeating its start.
//!
//! `--state`, `--recover` and the second try spend most of their time on loading their code, before
//! they look at a file that a fault may have changed. So a checker keeps snapshots of its program.
//! One of them serves for a new disk if the program has not yet looked at a path where the two disks
//! differ: a fork of it gets the new files, and goes on.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use protosim_kernel::{Footprint, Lookups, Machine};
use tracing::debug;

use crate::capture::Capture;
use crate::disk::Disk;
use crate::fingerprint::{Fingerprint, Mismatch, first_lookup, first_notice};
use crate::options::Program;
use crate::run::{Abort, Launcher, Run, Stage};

const SNAPSHOTS_MAX: usize = 16;
const HISTORY_MAX: usize = 8;

/// A snapshot must save at least this many turns, and a quarter of those that are left.
const GAIN_MIN: u64 = 32;

/// The order of threads depends on the time, so a lookup may come a few turns earlier in another run.
const MARGIN: u64 = 32;

/// How the programs that judge a disk are started.
#[derive(Clone, Debug)]
pub(crate) enum Start {
    /// From a snapshot, where there is one. Inode numbers and the times of directories can then depend on the disks
    /// that were checked before.
    Warm,
    /// From the beginning, so that the run depends only on its disk.
    Cold(Option<Capture>),
}

#[derive(Debug)]
struct Snapshot {
    run: Run,
    disk: Rc<Fingerprint>,
    lookups: Lookups,
}

/// A complete run, with what it has depended on.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) run: Run,
    pub(crate) footprint: Footprint,
    pub(crate) lookups: Arc<Lookups>,
}

/// The programs that run after a fault.
#[derive(Debug)]
pub(crate) struct Checkers {
    pub(crate) recover: Checker,
    pub(crate) state: Checker,
    pub(crate) retry: Checker,
}

impl Checkers {
    pub(crate) fn new(launcher: &Launcher, start: &Start) -> Self {
        Self {
            recover: Checker::new(launcher, Program::Recover, Stage::Repair, start),
            state: Checker::new(launcher, Program::State, Stage::Observation, start),
            retry: Checker::new(launcher, Program::Command, Stage::SecondTry, start),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Checker {
    launcher: Launcher,
    program: Program,
    stage: Stage,
    start: Start,
    /// The most recently used one comes first.
    snapshots: VecDeque<Snapshot>,
    /// The latest runs, which tell how far the next one will agree with another.
    history: VecDeque<(Rc<Fingerprint>, Arc<Lookups>)>,
}

impl Checker {
    fn new(launcher: &Launcher, program: Program, stage: Stage, start: &Start) -> Self {
        Self {
            launcher: launcher.clone(),
            program,
            stage,
            start: start.clone(),
            snapshots: VecDeque::new(),
            history: VecDeque::new(),
        }
    }

    /// Runs the program to its end, on a fork of `machine`, which has `disk`.
    pub(crate) fn run(&mut self, machine: &mut Machine, disk: &Disk) -> Result<Checked, Abort> {
        self.run_until(machine, disk, |_| false)
    }

    /// As [`Self::run`], but the program is killed as soon as its output `is_enough`.
    pub(crate) fn run_until(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        is_enough: impl FnMut(&[String]) -> bool,
    ) -> Result<Checked, Abort> {
        let mut run = self.resume(machine, disk).unwrap_or_else(|| self.begin(machine));
        let skipped = run.machine.lookups().turns();
        let mut done = skipped;
        // Python lists its script's directory before its imports. Few disks differ in that listing,
        // so a second snapshot is worth having, which serves only those with the same one.
        for notice in [first_notice, first_lookup] {
            if let Some(turn) = self.next_snapshot(disk, done, notice)
                && run.take_turns(turn - done)?
            {
                let lookups = run.machine.lookups();
                done = lookups.turns();
                let disk = Rc::clone(&disk.all);
                self.snapshots.truncate(SNAPSHOTS_MAX - 1);
                self.snapshots.push_front(Snapshot { run: run.fork(), disk, lookups });
            }
        }
        run.finish_or_kill(is_enough)?;

        let (footprint, lookups) = run.machine.end_footprint();
        let lookups = Arc::new(lookups);
        debug!(program = ?self.program, skipped, turns = lookups.turns(), "ran a check");
        if matches!(self.start, Start::Warm) {
            self.history.truncate(HISTORY_MAX - 1);
            self.history.push_front((Rc::clone(&disk.all), Arc::clone(&lookups)));
        }
        Ok(Checked { run, footprint, lookups })
    }

    fn begin(&self, machine: &mut Machine) -> Run {
        let mut machine = machine.fork();
        machine.begin_footprint();
        let mut run = self.launcher.start(&mut machine, self.program, self.stage);
        if let Start::Cold(Some(capture)) = &self.start {
            run.record(capture.named(self.program));
        }
        run
    }

    /// Continues the latest snapshot that cannot tell `disk` from its own.
    fn resume(&mut self, machine: &mut Machine, disk: &Disk) -> Option<Run> {
        let fits = |snapshot: &Snapshot| {
            first_notice(&snapshot.lookups, &snapshot.disk.mismatches(&disk.all)).is_none()
        };
        let candidates = self.snapshots.iter().enumerate().filter(|(_, snapshot)| fits(snapshot));
        let (index, _) = candidates.max_by_key(|(_, snapshot)| snapshot.lookups.turns())?;
        self.snapshots.make_contiguous()[..=index].rotate_right(1);

        let snapshot = &mut self.snapshots[0];
        let mismatches = snapshot.disk.mismatches(&disk.all);
        let paths: Vec<_> = mismatches.iter().map(|mismatch| mismatch.path).collect();
        let fork = snapshot.run.machine.fork_with_files(machine, &paths)?;
        Some(snapshot.run.continued_on(fork))
    }

    /// The turn up to which this run will repeat an earlier one, if that is worth a snapshot. A
    /// wrong guess only costs time, because each snapshot records its own lookups.
    fn next_snapshot(
        &self,
        disk: &Disk,
        done: u64,
        notice: fn(&Lookups, &[Mismatch<'_>]) -> Option<u64>,
    ) -> Option<u64> {
        let shared_turns = |(earlier, lookups): &(Rc<Fingerprint>, Arc<Lookups>)| {
            let turn = notice(lookups, &earlier.mismatches(&disk.all))?.checked_sub(MARGIN)?;
            let gain = turn.checked_sub(done)?;
            (gain >= GAIN_MIN.max((lookups.turns() - done) / 4)).then_some(turn)
        };
        self.history.iter().filter_map(shared_turns).max()
    }
}
