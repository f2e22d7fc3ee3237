//! Decides whether a dump is a state that the store may have.
//!
//! A sequence has at most one command in a batch. So wherever a stop cuts the commands off, each
//! sequence is as at the point before a batch, or as at the one after it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use protosim_cluster::config::FaultKind;
use protosim_engine::run::Finding;

use super::cause::Cause;
use super::coordinator::Loader;
use super::dump::{Dump, Reply, Response};
use super::journal::{self, Comparison, Twin};
use super::report::Report;
use super::templates::Owner;

/// Runs a twin, and returns its dump, or the reason why it has none.
type Twins<'a> = &'a mut dyn FnMut(Twin) -> Result<Rc<Dump>, String>;

/// The findings of all comparisons, and whether one of them has had to leave out a sequence.
///
/// # Errors
///
/// The reason why a twin has no dump.
pub(crate) fn judge(loader: &Loader, twins: Twins<'_>) -> Result<(Vec<Finding>, bool), String> {
    let Loader { config, store, script, journal, .. } = loader;
    let (mut findings, mut has_skipped) = (Vec::<Finding>::new(), false);
    let owned = &journal::commands(&script.batches);
    for comparison in &journal.comparisons {
        let report = Report {
            config,
            store,
            script,
            is_ordered: loader.clients == 1,
            owned,
            journal,
            comparison,
        };
        let mut judge = Judge { report, twins: &mut *twins, dumps: BTreeMap::new() };
        has_skipped |= !judge.uncertain().is_empty();
        let new = match judge.findings() {
            Ok(new) => new,
            // A later twin without a dump takes nothing from what is known to be wrong.
            Err(_) if !findings.is_empty() => break,
            Err(reason) => return Err(reason),
        };
        for finding in new {
            if findings.iter().all(|earlier| earlier.signature() != finding.signature()) {
                findings.push(finding);
            }
        }
    }
    Ok((findings, has_skipped))
}

struct Judge<'a> {
    report: Report<'a>,
    twins: Twins<'a>,
    /// The dumps of twins so far, by their points and by whether they restart.
    dumps: BTreeMap<(usize, bool), Rc<Dump>>,
}

/// The earliest points that a dump may equal.
struct Floor {
    point: usize,
    /// The owners that may also be as at the point before it.
    lagging: BTreeSet<Owner>,
}

impl Floor {
    fn of(&self, owner: Owner) -> usize {
        self.point - usize::from(self.lagging.contains(&owner))
    }
}

impl<'a> Judge<'a> {
    fn findings(&mut self) -> Result<Vec<Finding>, String> {
        let Comparison { cause, last, ref dump, .. } = *self.report.comparison;
        let (floor, uncertain) = (self.floor(), self.uncertain());
        let mut judged: BTreeSet<_> = dump.keys().copied().collect();
        judged.retain(|owner| !uncertain.contains(owner));
        // No twin has the shared state from the middle of a batch.
        if (floor.of(None)..last).any(|point| self.commands(point).count() > 1) {
            judged.remove(&None);
        }
        let mut open = judged.clone();
        let allowed = self.explain(&mut open, false, |owner, point| point >= floor.of(owner))?;
        if open.is_empty() {
            return self.hole(&judged, &floor, &allowed).map(Vec::from_iter);
        }
        let (mut findings, mut differing) = (Vec::new(), open.clone());
        let mut at_restart = BTreeMap::new();
        if matches!(cause, Cause::Kill | Cause::PowerLoss | Cause::Restore(_)) {
            // What an orderly restart changes too is not a matter of durability.
            if self.report.config.machines[self.report.store.primary.index()]
                .faults
                .contains(&FaultKind::Terminate)
            {
                at_restart =
                    self.explain(&mut open, true, |owner, point| point >= floor.of(owner))?;
            }
            let lost = self.explain(&mut open, false, |owner, point| point < floor.of(owner))?;
            differing.retain(|owner| !lost.contains_key(owner));
            // A lost end of the commands says nothing about them. A single lost one is named by
            // its path, so that it hides no other cause.
            let mut places = BTreeMap::<Option<String>, BTreeSet<Owner>>::new();
            for (owner, point) in lost {
                let expected = self.twin(floor.of(owner), false)?;
                let is_single = self.keeps_later(owner, point, &allowed)?;
                let path = self.report.pattern(owner, &expected).filter(|_| is_single);
                places.entry(path).or_default().insert(owner);
            }
            for (path, owners) in places {
                let Some(owner) = self.report.shortest(owners.iter().copied()) else { continue };
                let expected = self.twin(floor.of(owner), false)?;
                findings.push(self.report.lost(owner, &expected, path, owners.len()));
            }
        }
        // A command that the stop was allowed to take is no part of a difference.
        let mut expected = Dump::clone(&*self.twin(last, false)?);
        for (owner, point) in at_restart {
            expected.insert(owner, self.twin(point, false)?[&owner].clone());
        }
        findings.extend(self.report.differences(&differing, &expected));
        Ok(findings)
    }

    /// Takes the owners out of `open` that are as at a point that counts for them. Returns the
    /// latest such point of each.
    fn explain(
        &mut self,
        open: &mut BTreeSet<Owner>,
        restarts: bool,
        counts: impl Fn(Owner, usize) -> bool,
    ) -> Result<BTreeMap<Owner, usize>, String> {
        let mut explained = BTreeMap::new();
        for point in (0..=self.report.comparison.last).rev() {
            if open.iter().any(|owner| counts(*owner, point)) {
                let twin = self.twin(point, restarts)?;
                let is_so = |owner: &Owner| counts(*owner, point) && self.agrees(*owner, &twin);
                explained.extend(open.extract_if(.., is_so).map(|owner| (owner, point)));
            }
        }
        Ok(explained)
    }

    /// Whether one of the `others` has kept a command that came after that of `owner` at `point`.
    fn keeps_later(
        &mut self,
        owner: Owner,
        point: usize,
        others: &BTreeMap<Owner, usize>,
    ) -> Result<bool, String> {
        let (before, after) = (self.twin(point, false)?, self.twin(point + 1, false)?);
        let is_ordered = self.report.is_ordered;
        let batch = self.commands(point).map(|(other, ..)| other);
        let later: BTreeSet<_> = batch.skip_while(|other| *other != owner || !is_ordered).collect();
        Ok(others.keys().any(|other| {
            !self.agrees(*other, &before) && (later.contains(other) || !self.agrees(*other, &after))
        }))
    }

    fn agrees(&self, owner: Owner, twin: &Dump) -> bool {
        let Report { store, owned, comparison, .. } = self.report;
        journal::agree(store, owned, owner, [&twin[&owner], &comparison.dump[&owner]])
    }

    fn twin(&mut self, point: usize, restarts: bool) -> Result<Rc<Dump>, String> {
        let Report { journal, comparison, .. } = self.report;
        match (&journal.settled, self.dumps.entry((point, restarts))) {
            (Some((own, dump)), _) if *own == point && !restarts => Ok(Rc::clone(dump)),
            (_, Entry::Occupied(known)) => Ok(Rc::clone(known.get())),
            (_, Entry::Vacant(new)) => {
                let (parts_at, dumps_at) = (journal.points[point].at, comparison.at);
                Ok(Rc::clone(new.insert((self.twins)(Twin { parts_at, restarts, dumps_at })?)))
            }
        }
    }

    /// The commands between a point and the next one.
    fn commands(
        &self,
        point: usize,
    ) -> impl Iterator<Item = (Owner, &'a str, &'a Response)> + use<'a> {
        let Report { script, journal, .. } = self.report;
        journal.points[point].batch.into_iter().flat_map(|index| {
            let (batch, responses) = (&script.batches[index], &*journal.responses[index]);
            let commands = batch.owners().zip(&batch.commands).zip(responses);
            commands.map(|((owner, command), response)| (owner, &**command, response))
        })
    }

    fn floor(&self) -> Floor {
        let Comparison { cause, last, .. } = *self.report.comparison;
        let (stop, lagging) = (self.report.journal.points[last].at, BTreeSet::new());
        let promise = match cause {
            Cause::Restore(point) => return Floor { point, lagging },
            Cause::Replica(_) => return Floor { point: last, lagging },
            Cause::Restart | Cause::Upgrade => None,
            Cause::Kill | Cause::PowerLoss => self.report.store.durability.as_ref(),
        };
        let is_required = |command: &str, response: &Response| {
            let is_ok = matches!(response.outcome, Reply::Ok(_));
            let is_done =
                is_ok || matches!(response.outcome, Reply::Error(_)) && response.at < stop;
            promise.map_or(is_done, |promise| {
                is_done && promise.age.is_some_and(|age| response.at.plus(age) <= stop)
                    || is_ok && promise.commands.iter().any(|barrier| barrier == command)
            })
        };
        let has_required = |point: &usize| {
            promise.is_none() || self.commands(*point).any(|(_, it, reply)| is_required(it, reply))
        };
        let Some(point) = (0..last).rfind(has_required) else { return Floor { point: 0, lagging } };
        let optional = self.commands(point).filter(|(_, it, reply)| !is_required(it, reply));
        let mut lagging: BTreeSet<_> = optional.map(|(owner, ..)| owner).collect();
        // A command without an ID may change anything, and any command may change what is shared.
        if lagging.contains(&None) {
            return Floor { point, lagging: BTreeSet::new() };
        } else if !lagging.is_empty() {
            lagging.insert(None);
        }
        Floor { point: point + 1, lagging }
    }

    /// The owners with a command that may take effect at another time than in a twin.
    fn uncertain(&self) -> BTreeSet<Owner> {
        let Report { journal, comparison, .. } = self.report;
        let Comparison { cause, last, restarted, .. } = *comparison;
        let is_settled = journal.settled.as_ref().is_some_and(|(point, _)| *point == last);
        let mut owners = BTreeSet::new();
        for point in (0..last).filter(|_| !is_settled || matches!(cause, Cause::Restore(_))) {
            let next = journal.points[point + 1].at;
            for (owner, _, Response { sent, at, outcome }) in self.commands(point) {
                let is_interrupted = *at >= next;
                let is_orderly = point + 1 == last && cause <= Cause::Upgrade;
                if match outcome {
                    _ if is_interrupted && is_orderly => true,
                    // A client that was still connecting gets through to the restarted store.
                    Reply::Ok(_) => {
                        point + 1 == last && (*sent > next || restarted.is_some_and(|it| *at > it))
                    }
                    Reply::Error(_) => false,
                    Reply::Unknown(_) => !is_interrupted,
                } {
                    owners.extend([owner, None]);
                }
            }
        }
        owners
    }

    /// With one client, the commands have one order, and what remains must be a prefix of it.
    /// `latest` has the latest point of each owner.
    fn hole(
        &mut self,
        judged: &BTreeSet<Owner>,
        floor: &Floor,
        latest: &BTreeMap<Owner, usize>,
    ) -> Result<Option<Finding>, String> {
        let last = self.report.comparison.last;
        let behind = latest.iter().min_by_key(|(_, point)| **point);
        let Some((&behind, &lowest)) = behind.filter(|(_, point)| **point < last) else {
            return Ok(None);
        };
        if !self.report.is_ordered {
            return Ok(None);
        }
        let mut ahead = None;
        for point in (floor.of(None)..=lowest).rev() {
            let (before, after) = (self.twin(point, false)?, self.twin(point + 1, false)?);
            let is_kept = |owner: &Owner| !judged.contains(owner) || self.agrees(*owner, &after);
            let kept = self.commands(point).map(|(owner, ..)| owner).take_while(is_kept);
            let kept: BTreeSet<_> = kept.collect();
            let is_ahead = |owner: &&Owner| !kept.contains(owner) && !self.agrees(**owner, &before);
            let Some(owner) = judged.iter().find(is_ahead) else { return Ok(None) };
            ahead.get_or_insert(*owner);
        }
        Ok(ahead.map(|ahead| self.report.hole(behind, ahead)))
    }
}
