//! Decides whether a dump is a state that the store may have.
//!
//! A *point* is a moment between two batches. Each owner is judged separately.
//!
//! A sequence usually has at most one command in a batch. So wherever a stop cuts the commands off,
//! each sequence must match the twin of some point. The durability promise decides how early that
//! point may be: see [`Floor`]. `ambiguity` has the exceptions.
//!
//! `culprits` finds the command behind a difference. If all stops are harmless by themselves,
//! `control` looks for damage that they do later.
//!
//! This runs after the run has ended.

mod ambiguity;
mod control;
mod copies;
mod culprits;
#[cfg(test)]
mod tests;
mod variation;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;

use protosim_cluster::config::FaultKind;
use protosim_engine::run::{Finding, Symptoms};

use super::cause::Cause;
use super::coordinator::{Continuation, StoreCoordinator, Twin, Twins};
use super::dump::{self, Difference, Dump, Reply, Response};
use super::floor::Floor;
use super::journal::{self, Comparison};
use super::report::Report;
use super::templates::{Command, Owner};

const UNKNOWN_OUTCOMES: &str = "sequences with a command whose outcome is unknown";
const REFUSED_DUMPS: &str = "sequences that the store refused to read after a disk error";

/// For the commands that a stop was allowed to take, by point and owner: whether they seem to have
/// survived.
type Survival = BTreeMap<(usize, Owner), bool>;

/// The result of all comparisons of a run.
#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) findings: Vec<Finding>,
    /// The paths that differ along with that of each finding.
    pub(crate) symptoms: Symptoms,
    /// The kinds of sequences that were left out.
    pub(crate) caveats: BTreeSet<&'static str>,
}

/// Judges each dump in the journal.
///
/// # Errors
///
/// The reason why a twin has no dump.
pub(crate) fn judge(coordinator: &StoreCoordinator, twins: Twins<'_>) -> Result<Verdict, String> {
    let StoreCoordinator { config, store, script, journal, .. } = coordinator;
    let owned = &journal::commands(&script.batches);
    let clients = coordinator.clients.into();
    let masks = &store.masks;
    let last_dump = control::last_dump(journal);
    let report =
        |comparison| Report { config, store, script, clients, owned, masks, journal, comparison };

    let mut verdict = Verdict::default();
    let mut survival = Survival::new();
    for comparison in &journal.comparisons {
        let mut judge = Judge {
            report: report(comparison),
            twins,
            dumps: BTreeMap::new(),
            uncertain_in_twins: BTreeSet::new(),
            survival: Survival::new(),
            symptoms: &mut verdict.symptoms,
            caveats: &mut verdict.caveats,
        };
        let new = match judge.findings() {
            Ok(new) => new,
            // A later twin without a dump takes nothing from what is known to be wrong.
            Err(_) if !verdict.findings.is_empty() => break,
            Err(reason) => return Err(reason),
        };
        if last_dump.as_ref().is_some_and(|last| comparison.at <= last.at) {
            for (command, has_survived) in judge.survival {
                *survival.entry(command).or_insert(true) &= has_survived;
            }
        }
        for finding in new {
            if verdict.findings.iter().all(|earlier| earlier.signature() != finding.signature()) {
                verdict.findings.push(finding);
            }
        }
    }

    // The damage that is known would show again, under further signatures.
    if let Some(last_dump) = &last_dump
        && verdict.findings.is_empty()
    {
        control::judge(&report(last_dump), twins, &survival, &mut verdict)?;
    }
    Ok(verdict)
}

/// Judges one comparison.
struct Judge<'a> {
    report: Report<'a>,
    twins: Twins<'a>,
    /// The dumps of twins so far, by their points and continuations.
    dumps: BTreeMap<(usize, Continuation), Rc<Dump>>,
    /// The owners with a command whose outcome is unknown in one of these twins.
    uncertain_in_twins: BTreeSet<Owner>,
    survival: Survival,
    symptoms: &'a mut Symptoms,
    caveats: &'a mut BTreeSet<&'static str>,
}

impl<'a> Judge<'a> {
    fn findings(&mut self) -> Result<Vec<Finding>, String> {
        let Report { store, script, journal, comparison, .. } = self.report;
        let Comparison { last, ref dump, .. } = *comparison;
        let floor = Floor::new(store, script, journal, comparison);
        let uncertain = self.uncertain(&floor);
        if !uncertain.is_empty() {
            self.caveats.insert(UNKNOWN_OUTCOMES);
        }
        let mut judged: BTreeSet<_> = dump.keys().copied().collect();
        judged.retain(|owner| !uncertain.contains(owner));
        // No twin has the shared state from the middle of a batch.
        if (floor.of(None)..last).any(|point| self.commands(point).count() > 1) {
            judged.remove(&None);
        }

        let is_allowed = |owner, point| point >= floor.of(owner);
        let mut open = judged.clone();
        let allowed = self.explain(&mut open, Continuation::Idle, is_allowed)?;
        self.note_survival(&floor, &allowed);
        if open.is_empty() {
            // Each owner is fine by itself, but they must also fit together.
            return self.hole(&judged, &floor, &allowed).map(Vec::from_iter);
        }

        for owner in open.clone() {
            if self.is_excused(owner, &floor)? {
                open.remove(&owner);
            }
        }
        if open.is_empty() { Ok(Vec::new()) } else { self.describe(open, &floor, &allowed) }
    }

    /// Whether `owner` may be correct although it matches no twin.
    fn is_excused(&mut self, owner: Owner, floor: &Floor) -> Result<bool, String> {
        let Report { journal, comparison, .. } = self.report;
        let caveat = if self.uncertain_in_twins.contains(&owner) {
            UNKNOWN_OUTCOMES
        } else if journal.is_impaired(journal.points[comparison.last].at)
            && dump::refuses(&self.twin(comparison.last)?[&owner], &comparison.dump[&owner])
        {
            REFUSED_DUMPS
        } else if self.may_be_within_batch(owner, floor)? {
            ambiguity::CAVEAT
        } else {
            return self.lacks_only_unacknowledged(owner);
        };
        self.caveats.insert(caveat);
        Ok(true)
    }

    /// Notes which commands a stop has taken. `latest` has the latest point that each owner matches.
    fn note_survival(&mut self, floor: &Floor, latest: &BTreeMap<Owner, usize>) {
        for point in floor.of(None)..self.report.comparison.last {
            for (&Command { owner, .. }, response) in self.commands(point) {
                let has_survived = match latest.get(&owner) {
                    _ if point < floor.of(owner) => continue,
                    Some(latest) => point < *latest,
                    None if matches!(response.outcome, Reply::Unknown(_)) => continue,
                    None => true,
                };
                self.survival.insert((point, owner), has_survived);
            }
        }
    }

    /// The findings about the `open` owners, which are wrong. It tells lost commands from other
    /// differences. `allowed` has the points of the correct owners.
    fn describe(
        &mut self,
        mut open: BTreeSet<Owner>,
        floor: &Floor,
        allowed: &BTreeMap<Owner, usize>,
    ) -> Result<Vec<Finding>, String> {
        let Comparison { cause, last, .. } = *self.report.comparison;
        let is_allowed = |owner, point| point >= floor.of(owner);
        let mut findings = Vec::new();
        let mut differing = open.clone();
        let mut at_restart = BTreeMap::new();
        if matches!(cause, Cause::Kill | Cause::PowerLoss | Cause::Restore(_)) {
            // A change that an orderly restart makes too is not a matter of durability.
            let primary = &self.report.config.machines[self.report.store.primary.index()];
            if primary.faults.contains(&FaultKind::Terminate) {
                // The owners are wrong either way, so they are reported even if such a twin fails.
                match self.explain(&mut open, Continuation::Restart, is_allowed) {
                    Ok(explained) => at_restart = explained,
                    Err(reason) => {
                        tracing::debug!(reason, "a twin with an orderly restart has no dump");
                        open.clone_from(&differing);
                    }
                }
            }
            let lost = self
                .explain(&mut open, Continuation::Idle, |owner, point| !is_allowed(owner, point))?;
            differing.retain(|owner| !lost.contains_key(owner));
            findings = self.losses(lost, floor, allowed)?;
        }

        // A command that the stop was allowed to take is no part of a difference.
        let mut expected = Dump::clone(&*self.twin(last)?);
        for (owner, point) in at_restart {
            expected.insert(owner, self.twin(point)?[&owner].clone());
        }
        if matches!(cause, Cause::Kill | Cause::PowerLoss | Cause::Restore(_)) {
            for owner in open {
                let nearest = self.nearest_twin(owner, floor)?;
                expected.insert(owner, nearest[&owner].clone());
            }
        }
        let culprits = culprits::find(&self.report, self.twins, &differing, &expected);
        findings.extend(self.report.differences(&differing, &expected, &culprits, self.symptoms));
        Ok(findings)
    }

    /// The twin that differs least from an owner that matches none.
    ///
    /// The stop may have taken the owner's last command too. That command's paths are arbitrary, so
    /// they would give the bug behind the other differences ever new signatures.
    fn nearest_twin(&mut self, owner: Owner, floor: &Floor) -> Result<Rc<Dump>, String> {
        let report = self.report;
        let distance = |twin: &Dump| -> usize {
            report.compare(owner, twin).iter().map(Difference::size).sum()
        };
        let last = report.comparison.last;
        let mut nearest = self.twin(last)?;
        for point in (floor.of(owner).saturating_sub(1)..last).rev() {
            let twin = self.twin(point)?;
            // Without a command that had to survive, a twin may explain differences, but not add
            // any. Otherwise the half of a command that was kept would be reported as wrong.
            let is_candidate = point >= floor.of(owner)
                || are_within(&report.compare(owner, &twin), &report.compare(owner, &nearest));
            if is_candidate && distance(&twin) < distance(&nearest) {
                nearest = twin;
            }
        }
        Ok(nearest)
    }

    /// The findings about the `lost` owners, each of which matches a point that is too early.
    fn losses(
        &mut self,
        lost: BTreeMap<Owner, usize>,
        floor: &Floor,
        allowed: &BTreeMap<Owner, usize>,
    ) -> Result<Vec<Finding>, String> {
        // If all of the latest commands are lost, it does not matter which they were. A single lost
        // one is named by its path, so that it hides no other cause.
        let mut singles = Dump::new();
        for (&owner, &point) in &lost {
            // Only the first lost command names the path. Later ones may be lost to another bug.
            if self.keeps_later(owner, point, allowed, &lost)? {
                singles.insert(owner, self.twin(point + 1)?[&owner].clone());
            }
        }
        let owners = singles.keys().copied().collect();
        let culprits = culprits::find(&self.report, self.twins, &owners, &singles);
        let mut by_path = BTreeMap::<Option<String>, BTreeSet<Owner>>::new();
        for &owner in lost.keys() {
            let single = owners.get(&owner);
            let path = single.and_then(|owner| self.report.pattern(*owner, &singles, &culprits));
            by_path.entry(path).or_default().insert(owner);
        }

        let mut findings = Vec::new();
        for (path, owners) in by_path {
            let Some(owner) = self.report.shortest(owners.iter().copied()) else { continue };
            let expected = self.twin(floor.of(owner))?;
            let finding = self.report.lost(owner, &expected, path.clone(), owners.len());
            let mut places = path.as_ref().map(|path| culprits.beside(path)).unwrap_or_default();
            places.extend(path);
            self.symptoms.record(finding.signature(), &places);
            findings.push(finding);
        }
        Ok(findings)
    }

    /// Removes the owners from `open` that match the twin of a point that `counts` for them. Returns
    /// the latest such point of each.
    fn explain(
        &mut self,
        open: &mut BTreeSet<Owner>,
        continuation: Continuation,
        counts: impl Fn(Owner, usize) -> bool,
    ) -> Result<BTreeMap<Owner, usize>, String> {
        let mut explained = BTreeMap::new();
        for point in (0..=self.report.comparison.last).rev() {
            // A twin costs a whole run, so it is only made if some owner needs it. One that is left
            // has not matched the next point, and only a command can make this one different.
            let is_new = |owner: Owner| {
                point == self.report.comparison.last
                    || !counts(owner, point + 1)
                    || self.may_change(owner, point)
            };
            if open.iter().any(|owner| counts(*owner, point) && is_new(*owner)) {
                let twin = self.continued_twin(point, continuation)?;
                let matches = |owner: &Owner| counts(*owner, point) && self.agrees(*owner, &twin);
                explained.extend(open.extract_if(.., matches).map(|owner| (owner, point)));
            }
        }
        Ok(explained)
    }

    /// Whether anything between a point and the next one can change `owner`.
    fn may_change(&self, owner: Owner, point: usize) -> bool {
        let mut owners = self.commands(point).map(|(command, _)| command.owner).peekable();
        // Without commands, the point is that of a stop.
        owner.is_none()
            || owners.peek().is_none()
            || owners.any(|other| other.is_none() || other == owner)
    }

    /// Whether most commands after that of `owner` at `point` have survived: in `others`, which are
    /// correct, and not in `lost`. One alone is no proof, because another bug can mimic its effect.
    fn keeps_later(
        &mut self,
        owner: Owner,
        point: usize,
        others: &BTreeMap<Owner, usize>,
        lost: &BTreeMap<Owner, usize>,
    ) -> Result<bool, String> {
        let before = self.twin(point)?;
        let after = self.twin(point + 1)?;
        let later = self.later_in_batch(owner, point);
        let kept = others.keys().filter(|other| {
            !self.agrees(**other, &before)
                && (later.contains(other) || !self.agrees(**other, &after))
        });
        let missing = lost
            .iter()
            .filter(|(other, at)| **at > point || **at == point && later.contains(other));
        Ok(kept.count() > missing.count())
    }

    /// The owners whose commands follow that of `owner`. Only those of one client have an order.
    fn later_in_batch(&self, owner: Owner, point: usize) -> BTreeSet<Owner> {
        let Report { script, journal, clients, .. } = self.report;
        let Some(index) = journal.points[point].batch else { return BTreeSet::new() };
        let batch = &script.batches[index];
        let sent = batch.commands.iter().map(|command| command.owner).zip(batch.senders(clients));
        let mut rest = sent.skip_while(|(other, _)| *other != owner);
        let Some((_, client)) = rest.next() else { return BTreeSet::new() };
        rest.filter(|(_, sender)| *sender == client).map(|(other, _)| other).collect()
    }

    fn agrees(&self, owner: Owner, twin: &Dump) -> bool {
        let Report { store, owned, comparison, .. } = self.report;
        journal::agree(store, owned, owner, [&twin[&owner], &comparison.dump[&owner]])
    }

    /// The correct dump at a point.
    fn twin(&mut self, point: usize) -> Result<Rc<Dump>, String> {
        self.continued_twin(point, Continuation::Idle)
    }

    fn continued_twin(
        &mut self,
        point: usize,
        continuation: Continuation,
    ) -> Result<Rc<Dump>, String> {
        let Report { journal, comparison, .. } = self.report;
        if let Some(settled) = &journal.settled
            && settled.point == point
            && continuation == Continuation::Idle
        {
            return Ok(Rc::clone(&settled.dump));
        }
        if let Some(known) = self.dumps.get(&(point, continuation)) {
            return Ok(Rc::clone(known));
        }

        let diverges_at = journal.points[point].at;
        let seen = self.twins.twin(Twin { diverges_at, continuation, dumps_at: comparison.at })?;
        self.uncertain_in_twins.extend(seen.uncertain());
        self.dumps.insert((point, continuation), Rc::clone(&seen.dump));
        Ok(seen.dump)
    }

    /// The commands between a point and the next one.
    fn commands(
        &self,
        point: usize,
    ) -> impl Iterator<Item = (&'a Command, &'a Response)> + use<'a> {
        self.report.journal.sent(self.report.script, point)
    }

    /// The owners with a command that may take effect at another time than in a twin.
    fn uncertain(&self, floor: &Floor) -> BTreeSet<Owner> {
        let Report { journal, comparison, .. } = self.report;
        let Comparison { cause, last, restarted, .. } = *comparison;
        let mut owners = BTreeSet::new();
        // A comparison with the run's own settled dump needs no twin.
        let is_settled = journal.settled.as_ref().is_some_and(|settled| settled.point == last);
        let needs_no_twin = is_settled && (floor.of(None) == last || cause == Cause::Restart);

        // A write that has failed may be in the log but not in memory, until a restart. Even then,
        // it may be in the page cache but not on the disk.
        let is_half_written = |at| {
            let mut restarts = journal.restarts();
            let is_replayed = restarts.any(|start| (at..journal.points[last].at).contains(&start));
            journal.is_impaired(at) && (cause == Cause::PowerLoss || !is_replayed)
        };

        for point in 0..last {
            let next = journal.points[point + 1].at;
            let is_last = point + 1 == last;
            let is_orderly = is_last && cause <= Cause::Upgrade;
            for (command, Response { sent, at, outcome }) in self.commands(point) {
                let is_interrupted = *at >= next;
                let is_uncertain = match outcome {
                    Reply::Error(_) | Reply::Unknown(_) if is_half_written(*at) => true,
                    _ if needs_no_twin => false,
                    _ if is_interrupted && is_orderly => true,
                    // A client that was still connecting gets through to the restarted store.
                    Reply::Ok(_) => {
                        is_last && (*sent > next || restarted.is_some_and(|start| *at > start))
                    }
                    Reply::Error(_) => false,
                    Reply::Unknown(_) => !is_interrupted,
                };
                if is_uncertain {
                    owners.extend([command.owner, None]);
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
        let Report { script, journal, clients, .. } = self.report;
        let mut batches =
            journal.points[floor.of(None)..last].iter().filter_map(|point| point.batch);
        if clients > 1 || batches.any(|index| script.batches[index].has_overlap()) {
            return Ok(None);
        }

        // Looks for a batch that can be cut so that all owners match. Without one, there is a hole.
        let mut ahead = None;
        for point in (floor.of(None)..=lowest).rev() {
            let before = self.twin(point)?;
            let after = self.twin(point + 1)?;
            let is_kept = |owner: &Owner| !judged.contains(owner) || self.agrees(*owner, &after);
            let kept = self.commands(point).map(|(command, _)| command.owner).take_while(is_kept);
            let kept: BTreeSet<_> = kept.collect();
            let is_ahead = |owner: &&Owner| !kept.contains(owner) && !self.agrees(**owner, &before);
            let Some(owner) = judged.iter().find(is_ahead) else { return Ok(None) };
            ahead.get_or_insert(*owner);
        }
        // A twin that has not finished its batch is no prefix either.
        if !self.uncertain_in_twins.is_empty() {
            return Ok(None);
        }
        Ok(ahead.map(|ahead| self.report.hole(behind, ahead)))
    }
}

/// Whether each of the `inner` differences is at or below the path of an `outer` one.
fn are_within(inner: &[Difference<'_>], outer: &[Difference<'_>]) -> bool {
    inner
        .iter()
        .all(|inner| outer.iter().any(|outer| Path::new(&inner.path).starts_with(&outer.path)))
}
