//! Moves a run to any of its moments, and injects a fault there.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_kernel::{CrashPoint, CrashState, Machine, Persistence};

use crate::fault::{DiskError, Ending, Fault, LINES_BEFORE_KILL, Round, Trial, is_output};
use crate::run::{Abort, Outcome, Run};
use crate::scope::{Role, Scope};
use crate::site::sites;

/// The run keeps at most about this many snapshots, at least this many turns apart.
const SNAPSHOTS: u64 = 32;
const SNAPSHOT_TURNS_MIN: u64 = 64;

/// What a fault has left.
#[derive(Debug)]
pub(crate) struct Aftermath {
    /// The machine after the fault. It has no processes, and its disk works again.
    pub(crate) machine: Machine,
    /// What the program has printed, and how it has ended after a disk error.
    pub(crate) outcome: Outcome,
    /// The program's crash points from a disk error on.
    pub(crate) later: Vec<CrashPoint>,
    /// Whether the disk has failed another call or another file after that.
    pub(crate) has_other_errors: bool,
}

impl Aftermath {
    fn fork(&mut self) -> Self {
        let machine = self.machine.fork();
        Self { machine, outcome: self.outcome.clone(), later: self.later.clone(), ..*self }
    }

    fn reboot(&mut self, state: CrashState) {
        self.machine.set_persistence(Persistence::Chosen(state));
        self.machine.lose_power(0);
    }
}

/// How far a run has come at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    /// The hash of all system calls so far.
    pub(crate) hash: u64,
    /// The number of lines that the run has printed.
    pub(crate) lines: usize,
    /// The number of the run's crash points, including the ignored ones.
    all_points: usize,
    turns: u64,
}

impl Mark {
    const fn of(run: &Run, all_points: usize) -> Self {
        let lines = run.outcome.stdout.len();
        Self { hash: run.machine.hash(), lines, all_points, turns: run.machine.turns() }
    }
}

/// A run that can be moved to any of its moments.
#[derive(Debug)]
pub(crate) struct Cursor {
    pub(crate) points: Arc<[CrashPoint]>,
    /// The mark of each moment. `sites` also has an item for each.
    pub(crate) marks: Vec<Mark>,
    pub(crate) sites: Vec<u64>,
    /// All that the run prints.
    pub(crate) stdout: Vec<String>,
    /// The run at some moments. Most programs do most of their work before moment 1.
    snapshots: BTreeMap<usize, Run>,
    run: Run,
    moment: usize,
    /// The latest fault without its reboot, which the next trial often shares.
    latest: Option<(Trial, Option<Aftermath>)>,
}

impl Cursor {
    /// Completes a run that has just started, and also returns its end.
    pub(crate) fn record(mut run: Run) -> Result<(Self, Run), Abort> {
        run.watch();
        let start = run.fork();
        let mut snapshots = BTreeMap::from([(0, run.fork())]);
        let mut points = Vec::new();
        let mut marks = vec![Mark::of(&run, 0)];
        while let Some((point, number)) = run.next_point()? {
            snapshots.entry(1).or_insert_with(|| run.fork());
            points.push(point);
            marks.push(Mark::of(&run, number));
        }
        marks.push(Mark::of(&run, usize::MAX));
        snapshots.insert(points.len() + 1, run.fork());

        let cursor = Self {
            sites: sites(&points),
            points: points.into(),
            marks,
            stdout: run.outcome.stdout.clone(),
            snapshots,
            run: start,
            moment: 0,
            latest: None,
        };
        Ok((cursor, run))
    }

    /// The last moment.
    pub(crate) fn exit(&self) -> usize {
        self.points.len() + 1
    }

    /// The lines that are printed at the crash point with this index, or since the one before.
    pub(crate) fn printed_at(&self, index: usize) -> &[String] {
        &self.stdout[self.marks[index].lines..self.marks[index + 1].lines]
    }

    pub(crate) fn seek(&mut self, moment: usize) -> Result<&mut Run, Abort> {
        let mut earlier = self.snapshots.range_mut(..=moment);
        let (&nearest, snapshot) = earlier.next_back().expect("the start has a snapshot");
        if !(nearest..=moment).contains(&self.moment) {
            self.run = snapshot.fork();
            self.moment = nearest;
        }

        let length = self.marks[self.exit()].turns - self.marks[1].turns;
        let spacing = (length / SNAPSHOTS).max(SNAPSHOT_TURNS_MIN);
        let mut last_snapshot = self.marks[nearest].turns;
        while self.moment < moment {
            // After an error, the run is between two moments.
            let next = std::mem::replace(&mut self.moment, usize::MAX) + 1;
            self.run.next_point()?;
            let mark = self.marks[next];
            if self.run.machine.hash() != mark.hash {
                return Err(Abort::Diverged);
            }
            self.moment = next;
            if mark.turns >= last_snapshot + spacing {
                self.snapshots.insert(next, self.run.fork());
                last_snapshot = mark.turns;
            }
        }
        Ok(&mut self.run)
    }

    /// The faults of a round at one moment.
    pub(crate) fn faults(
        &mut self,
        moment: usize,
        round: Round,
        scope: &Scope,
    ) -> Result<Vec<Fault>, Abort> {
        if !round.applies(&self.points, moment) {
            return Ok(Vec::new());
        }
        let mut faults = match round {
            Round::FullDisks | Round::IoErrors => return Ok(self.disk_errors(moment, round)),
            Round::Kills => return Ok(vec![Fault::Kill]),
            Round::PowerLosses | Round::TornWrites => Vec::new(),
            Round::Recoveries => vec![Fault::Kill],
        };
        let killed = self.inject(&Trial { moment, fault: Fault::Kill })?.ok_or(Abort::Diverged)?;
        let mut states = killed.machine.crash_states(&|path| scope.role(path) == Role::Data);
        states.retain(|state| state.is_torn() == (round == Round::TornWrites));
        faults.extend(states.into_iter().map(Fault::PowerLoss));
        Ok(faults)
    }

    /// Each disk error with each of its endings.
    fn disk_errors(&self, moment: usize, round: Round) -> Vec<Fault> {
        // Lines are crash points only if `--state` can check them.
        let mut lines = self.points.iter().skip(moment).filter(|point| is_output(point));
        let prints_more = lines.nth(LINES_BEFORE_KILL - 1).is_some();

        let mut faults = Vec::new();
        for error in round.disk_errors(&self.points, moment) {
            let is_brief = !matches!(error, DiskError::Full { calls: None, .. });
            for is_killed in [true, false] {
                if is_killed && !(is_brief && prints_more) {
                    continue;
                }
                faults.push(Fault::Error(error, Ending { is_killed, reboots: false }));
                if error == DiskError::Sync {
                    faults.push(Fault::Error(error, Ending { is_killed, reboots: true }));
                }
            }
        }
        faults
    }

    /// `None` if the fault is a disk error that fails no call at this moment, or whose kill never
    /// comes.
    pub(crate) fn inject(&mut self, trial: &Trial) -> Result<Option<Aftermath>, Abort> {
        let (fault, reboot) = match &trial.fault {
            Fault::Kill => (Fault::Kill, None),
            Fault::PowerLoss(state) => (Fault::Kill, Some(state.clone())),
            Fault::Error(error, ending) => (
                Fault::Error(*error, Ending { reboots: false, ..*ending }),
                ending.reboots.then(CrashState::default),
            ),
        };
        let first = Trial { moment: trial.moment, fault };
        if self.latest.as_ref().is_none_or(|(latest, _)| *latest != first) {
            let aftermath = self.strike(&first)?;
            self.latest = Some((first, aftermath));
        }
        let Some((_, Some(shared))) = &mut self.latest else { return Ok(None) };

        let mut aftermath = shared.fork();
        if let Some(state) = reboot {
            aftermath.reboot(state);
        }
        Ok(Some(aftermath))
    }

    fn strike(&mut self, trial: &Trial) -> Result<Option<Aftermath>, Abort> {
        let due = self.due(trial);
        let run = self.seek(trial.moment)?;
        if trial.fault == Fault::Kill {
            let outcome = run.outcome.clone();
            let machine = run.killed();
            return Ok(Some(Aftermath {
                machine,
                outcome,
                later: Vec::new(),
                has_other_errors: false,
            }));
        }

        let mut run = run.fork();
        run.plan(due, trial.fault.clone());
        let first = run.next_point()?;
        // A later call has a trial of its own.
        let mut errors = run.machine.disk_errors();
        if errors.is_empty() {
            return Ok(None);
        }
        let mut later = Vec::from_iter(first.map(|(point, _)| point));
        later.extend(run.finish()?);
        // If the program ends or hangs before its kill, that is another trial too.
        if matches!(trial.fault, Fault::Error(_, ending) if ending.is_killed)
            && !run.outcome.is_cut_short
        {
            return Ok(None);
        }
        run.machine.limit_disk_space(None);
        errors.extend(run.machine.disk_errors());
        let has_other_errors = errors.iter().any(|error| *error != errors[0]);
        Ok(Some(Aftermath { machine: run.machine, outcome: run.outcome, later, has_other_errors }))
    }

    /// The number of crash points before a fault. A brief error must not be spent on an ignored file.
    fn due(&self, trial: &Trial) -> usize {
        let number = self.marks[trial.call_number()].all_points;
        number - usize::from(trial.fault.fails_next_call())
    }

    /// The run at its start, with the fault of a trial ahead of it.
    pub(crate) fn restart(&mut self, trial: &Trial) -> Result<Run, Abort> {
        let mut run = self.seek(0)?.fork();
        run.plan(self.due(trial), trial.fault.clone());
        Ok(run)
    }
}
