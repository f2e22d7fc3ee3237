//! Decides whether a dump is a state that the store may have.
//!
//! A *point* is a moment between two batches. Each owner is judged separately.
//!
//! A sequence usually has at most one command in a batch. So wherever a stop cuts the commands off,
//! each sequence must match the twin of some point. The durability promise decides how early that
//! point may be: see [`Floor`]. `ambiguity` has the exceptions.
//!
//! This runs after the run has ended.

mod ambiguity;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;

use protosim_cluster::config::FaultKind;
use protosim_engine::run::{Finding, Symptoms};

use super::cause::Cause;
use super::coordinator::StoreCoordinator;
use super::dump::{Difference, Dump, Reply, Response};
use super::floor::Floor;
use super::journal::{self, Comparison, Continuation, Twin};
use super::report::Report;
use super::templates::{Command, Owner};

/// Runs a twin, and returns its dump, or the reason why it has none.
type Twins<'a> = &'a mut dyn FnMut(Twin) -> Result<Rc<Dump>, String>;

/// The result of all comparisons of a run.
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
    let mut findings = Vec::<Finding>::new();
    let mut symptoms = Symptoms::default();
    let mut caveats = BTreeSet::new();
    let owned = &journal::commands(&script.batches);
    for comparison in &journal.comparisons {
        let report = Report {
            config,
            store,
            script,
            clients: coordinator.clients.into(),
            owned,
            journal,
            comparison,
        };
        let mut judge = Judge {
            report,
            twins: &mut *twins,
            dumps: BTreeMap::new(),
            symptoms: &mut symptoms,
            caveats: &mut caveats,
        };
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
    Ok(Verdict { findings, symptoms, caveats })
}

/// Judges one comparison.
struct Judge<'a> {
    report: Report<'a>,
    twins: Twins<'a>,
    /// The dumps of twins so far, by their points and continuations.
    dumps: BTreeMap<(usize, Continuation), Rc<Dump>>,
    symptoms: &'a mut Symptoms,
    caveats: &'a mut BTreeSet<&'static str>,
}

impl<'a> Judge<'a> {
    fn findings(&mut self) -> Result<Vec<Finding>, String> {
        let Report { store, script, journal, comparison, .. } = self.report;
        let Comparison { cause, last, ref dump, .. } = *comparison;
        let floor = Floor::new(store, script, journal, comparison);
        let uncertain = self.uncertain(&floor);
        if !uncertain.is_empty() {
            self.caveats.insert("sequences with a command whose outcome is unknown");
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
        if open.is_empty() {
            // Each owner is fine by itself, but they must also fit together.
            return self.hole(&judged, &floor, &allowed).map(Vec::from_iter);
        }

        for owner in open.clone() {
            if self.may_be_within_batch(owner, &floor)? {
                self.caveats.insert(ambiguity::CAVEAT);
                open.remove(&owner);
            } else if self.lacks_only_unacknowledged(owner)? {
                open.remove(&owner);
            }
        }
        if open.is_empty() {
            return Ok(Vec::new());
        }

        // The dump is wrong. What remains is to tell lost commands from other differences.
        let mut findings = Vec::new();
        let mut differing = open.clone();
        let mut at_restart = BTreeMap::new();
        if matches!(cause, Cause::Kill | Cause::PowerLoss | Cause::Restore(_)) {
            // A change that an orderly restart makes too is not a matter of durability.
            let primary = &self.report.config.machines[self.report.store.primary.index()];
            if primary.faults.contains(&FaultKind::Terminate) {
                at_restart = self.explain(&mut open, Continuation::Restart, is_allowed)?;
            }
            let lost = self
                .explain(&mut open, Continuation::Idle, |owner, point| !is_allowed(owner, point))?;
            differing.retain(|owner| !lost.contains_key(owner));
            findings = self.losses(lost, &floor, &allowed)?;
        }

        // A command that the stop was allowed to take is no part of a difference.
        let mut expected = Dump::clone(&*self.twin(last)?);
        for (owner, point) in at_restart {
            expected.insert(owner, self.twin(point)?[&owner].clone());
        }
        if matches!(cause, Cause::Kill | Cause::PowerLoss | Cause::Restore(_)) {
            for owner in open {
                let nearest = self.nearest_twin(owner, &floor)?;
                expected.insert(owner, nearest[&owner].clone());
            }
        }
        findings.extend(self.report.differences(&differing, &expected, self.symptoms));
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
        let mut by_path = BTreeMap::<Option<String>, BTreeSet<Owner>>::new();
        for (&owner, &point) in &lost {
            // Only the first lost command names the path. Later ones may be lost to another bug.
            let expected = self.twin(point + 1)?;
            let is_single = self.keeps_later(owner, point, allowed, &lost)?;
            let path = if is_single { self.report.pattern(owner, &expected) } else { None };
            by_path.entry(path).or_default().insert(owner);
        }

        let mut findings = Vec::new();
        for (path, owners) in by_path {
            let Some(owner) = self.report.shortest(owners.iter().copied()) else { continue };
            let expected = self.twin(floor.of(owner))?;
            let finding = self.report.lost(owner, &expected, path.clone(), owners.len());
            self.symptoms.record(finding.signature(), &path.into_iter().collect());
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
            // A twin costs a whole run, so it is only made if some owner needs it.
            if open.iter().any(|owner| counts(*owner, point)) {
                let twin = self.continued_twin(point, continuation)?;
                let matches = |owner: &Owner| counts(*owner, point) && self.agrees(*owner, &twin);
                explained.extend(open.extract_if(.., matches).map(|owner| (owner, point)));
            }
        }
        Ok(explained)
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
        let dump = (self.twins)(Twin { diverges_at, continuation, dumps_at: comparison.at })?;
        self.dumps.insert((point, continuation), Rc::clone(&dump));
        Ok(dump)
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
        if is_settled && (floor.of(None) == last || cause == Cause::Restart) {
            return owners;
        }

        for point in 0..last {
            let next = journal.points[point + 1].at;
            let is_last = point + 1 == last;
            let is_orderly = is_last && cause <= Cause::Upgrade;
            for (command, Response { sent, at, outcome }) in self.commands(point) {
                let is_interrupted = *at >= next;
                let is_uncertain = match outcome {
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
        Ok(ahead.map(|ahead| self.report.hole(behind, ahead)))
    }
}

/// Whether each of the `inner` differences is at or below the path of an `outer` one.
fn are_within(inner: &[Difference<'_>], outer: &[Difference<'_>]) -> bool {
    inner
        .iter()
        .all(|inner| outer.iter().any(|outer| Path::new(&inner.path).starts_with(&outer.path)))
}
