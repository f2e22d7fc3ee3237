//! Groups the failures that have the same cause, so that one bug is one report.
//!
//! A search may skip moments, but it tries those around the first failure of each
//! [kind](Failure::kind). So only that one is diagnosed, and the later ones join its group.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnosis::{Cause, Diagnosis, FailedRun};
use crate::disk::Disk;
use crate::failure::Failure;
use crate::fault::Fault;
use crate::options::FaultKind;

/// The failures with one cause.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// What tells this group from others with the same cause: a file format, or a kind of call.
    pub(crate) detail: String,
    /// The first one with the most severe problem.
    pub(crate) example: &'a Failure,
    pub(crate) diagnosis: Diagnosis,
    /// The one with that problem that loses the most acknowledged lines. Reports show this one.
    pub(crate) worst: &'a Failure,
    /// The groups with another diagnosis that leave the same error in the same file.
    pub(crate) merged: Vec<Self>,
    /// The faults that have led to that problem.
    pub(crate) faults: BTreeSet<FaultKind>,
    pub(crate) paths: BTreeSet<String>,
    /// The moments of the example's run at which a fault has this effect.
    pub(crate) moments: BTreeSet<usize>,
}

/// By their cause and their detail.
type Groups<'a> = BTreeMap<(Cause, String), Group<'a>>;

/// Groups failures, which are in the order of their runs, and of their moments within each. `new` is
/// the result of the command.
pub(crate) fn group<'a>(failures: &'a [Failure], new: &Disk, has_kills: bool) -> Vec<Group<'a>> {
    let mut groups = Groups::new();
    for failures in failures.chunk_by(|one, other| one.recovery == other.recovery) {
        let run = FailedRun::new(failures, new, has_kills);
        let mut firsts = BTreeMap::new();
        let mut deferred = Vec::new();
        for failure in failures {
            if let Some((key, moment)) = firsts.get(&failure.kind())
                && *moment != failure.trial.moment
            {
                groups.get_mut(key).expect("its first failure is there").add(failure);
            } else if let Some(diagnosis) = run.diagnose(failure) {
                let key = file_under(&run, &mut groups, failure, diagnosis);
                firsts.entry(failure.kind()).or_insert((key, failure.trial.moment));
            } else {
                deferred.push(failure);
            }
        }

        // A mistake in the rules for causes must never turn a failure into a pass.
        for failure in deferred {
            if groups.values().all(|group| group.example.class > failure.class) {
                file_under(&run, &mut groups, failure, run.fallback(failure));
            } else if let Some(group) = window_of(&mut groups, failure) {
                group.offer_worst(failure);
            }
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| (group.example.class, group.example.problem));
    merge(groups)
}

/// The group whose unsafe window has most recently opened before this failure.
fn window_of<'g, 'f>(groups: &'g mut Groups<'f>, failure: &Failure) -> Option<&'g mut Group<'f>> {
    let call = failure.trial.call_number();
    let candidates = groups.values_mut().filter(|group| {
        group.example.problem == failure.problem
            && group.faults.contains(&failure.trial.fault.kind())
    });
    let opened =
        candidates.filter_map(|group| Some((*group.moments.range(..=call).last()?, group)));
    opened.max_by_key(|(moment, _)| *moment).map(|(_, group)| group)
}

/// Several kinds of faults can leave a file in a state that the recovery refuses with the same error.
/// That is one bug, whose most severe group comes first.
fn merge(groups: Vec<Group<'_>>) -> Vec<Group<'_>> {
    let mut distinct = Vec::<Group<'_>>::new();
    for group in groups {
        let is_same = |other: &&mut Group<'_>| {
            other.example.class == group.example.class
                && other.diagnosis.path == group.diagnosis.path
                && other.example.error().is_some_and(|error| group.example.error() == Some(error))
        };
        match distinct.iter_mut().find(is_same) {
            Some(first) => {
                first.faults.extend(&group.faults);
                first.merged.push(group);
            }
            None => distinct.push(group),
        }
    }
    distinct
}

/// Adds a failure to the group of its diagnosis, and returns the key of that.
fn file_under<'f>(
    run: &FailedRun<'_>,
    groups: &mut Groups<'f>,
    failure: &'f Failure,
    diagnosis: Diagnosis,
) -> (Cause, String) {
    let key = (diagnosis.cause, run.detail(&diagnosis));
    let group = groups.entry(key.clone()).or_insert_with(|| Group {
        detail: key.1.clone(),
        example: failure,
        worst: failure,
        merged: Vec::new(),
        diagnosis: diagnosis.clone(),
        faults: BTreeSet::new(),
        paths: BTreeSet::new(),
        moments: BTreeSet::new(),
    });
    group.paths.insert(diagnosis.path.clone());
    group.offer_example(failure, diagnosis);
    group.add(failure);
    key
}

impl<'a> Group<'a> {
    fn offer_example(&mut self, failure: &'a Failure, diagnosis: Diagnosis) {
        let is_same_run = failure.recovery == self.example.recovery;
        // One fault is easier to follow than two, unless those do more serious harm.
        let is_better = if is_same_run {
            failure.rank() < self.example.rank()
        } else {
            failure.class < self.example.class
        };
        if !is_better {
            return;
        }
        if !is_same_run {
            self.moments.clear();
        }
        if !is_same_run || failure.problem != self.example.problem {
            self.faults.clear();
        }
        self.example = failure;
        self.worst = failure;
        self.diagnosis = diagnosis;
    }

    fn offer_worst(&mut self, failure: &'a Failure) {
        let is_alike = failure.recovery == self.example.recovery
            && (failure.class, failure.problem) == (self.example.class, self.example.problem);
        if is_alike && failure.lost > self.worst.lost {
            self.worst = failure;
            self.moments.insert(failure.trial.call_number());
        }
    }

    fn add(&mut self, failure: &'a Failure) {
        self.offer_worst(failure);
        // The windows of two files can overlap, and only the first has an opening call.
        if failure.trial.fault == Fault::Kill {
            self.paths.extend(failure.damaged.iter().cloned());
        }
        if failure.recovery != self.example.recovery {
            return;
        }
        if failure.problem == self.example.problem {
            self.faults.insert(failure.trial.fault.kind());
        }
        self.moments.insert(failure.trial.call_number());
    }
}
