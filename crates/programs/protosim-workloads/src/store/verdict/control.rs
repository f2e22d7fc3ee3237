//! Compares the last dump of a run with that of its *control*: a twin without any fault.
//!
//! The twin of a stop repeats all earlier faults, and suffers the same damage. So it misses a
//! counter that a restart forgets, and a loss that a full disk causes long before the next stop.
//!
//! The control sends the commands that have taken effect in the run. Where that is not certain, it
//! guesses, and a second control tries the opposite. Replies are never compared: they often describe
//! the server, such as the length of its log.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use protosim_engine::engine::Time;
use regex::Regex;

use super::{Survival, UNKNOWN_OUTCOMES, Verdict, culprits, variation};
use crate::store::cause::Cause;
use crate::store::coordinator::{Control, Observed, Twins};
use crate::store::dump::{self, Dump, Reply, Response};
use crate::store::journal::{self, Comparison, Journal};
use crate::store::report::Report;
use crate::store::templates::{Batch, Command, Owner};

/// What has become of a command in the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Applied,
    /// A dump has shown that a stop took the command.
    Lost,
    /// The command has failed after a fault. That may be its usual result, which can have an effect
    /// too.
    Failed,
    /// The command has failed only because of a fault.
    Refused,
    /// The command may or may not have taken effect.
    Open {
        is_likely: bool,
    },
    /// The client has given up on a running store, which may still execute the command at any time.
    Pending,
}

/// A batch of the run.
struct Sent {
    began: Time,
    planned: Time,
    commands: Vec<(Command, Fate)>,
}

/// Adds the findings about the last dump, if the primary has had a fault. `report` is about that
/// dump.
pub(super) fn judge(
    report: &Report<'_>,
    twins: Twins<'_>,
    survival: &Survival,
    verdict: &mut Verdict,
) -> Result<(), String> {
    let Report { store, owned, journal, comparison, .. } = *report;
    let Some((diverges_at, mut sent)) = since_first_fault(report, survival) else { return Ok(()) };
    let agrees = |owner: Owner, one: &Dump, other: &Dump| {
        journal::agree(store, owned, owner, [&one[&owner], &other[&owner]])
    };

    let likely = twins.control(plan(report, diverges_at, &sent, Fate::is_likely_applied))?;
    let mut suspects = comparable(report);
    suspects.retain(|owner| !agrees(*owner, &likely.dump, &comparison.dump));
    let mut uncertain = likely.uncertain();
    if journal.is_impaired(comparison.at) {
        let refuses = |owner: &&Owner| dump::refuses(&comparison.dump[owner], &likely.dump[owner]);
        uncertain.extend(suspects.iter().filter(refuses));
    }

    find_refusals(&mut sent, &likely, Fate::is_likely_applied);
    let doubts = doubts(&sent);
    let mut second_dump = None;
    if !suspects.is_subset(&uncertain) && !doubts.is_empty() {
        // A refused command may have failed in a control too, but only because that had applied an
        // earlier refused one. So it goes on until each failed command that it sends fails again.
        let other = loop {
            let other =
                twins.control(plan(report, diverges_at, &sent, Fate::is_perhaps_applied))?;
            suspects.retain(|owner| !agrees(*owner, &other.dump, &comparison.dump));
            if suspects.is_empty() || !find_refusals(&mut sent, &other, Fate::is_perhaps_applied) {
                break other;
            }
        };
        uncertain.extend(other.uncertain());
        let is_mixed = |owner: &&Owner| {
            may_be_mixed(&doubts, **owner, !agrees(**owner, &likely.dump, &other.dump))
        };
        uncertain.extend(suspects.iter().filter(is_mixed));
        second_dump = Some(other.dump);
    }
    if !suspects.is_disjoint(&uncertain) {
        verdict.caveats.insert(UNKNOWN_OUTCOMES);
    }

    let suspects = &suspects - &uncertain;
    let (owners, masks) = confirm(
        report,
        twins,
        (diverges_at, &sent),
        suspects,
        &likely.dump,
        second_dump.as_deref(),
    )?;
    let Verdict { findings, symptoms, .. } = verdict;
    let report = Report { masks: &masks, ..*report };
    let culprits = culprits::find(&report, twins, &owners, &likely.dump);
    findings.extend(report.differences(&owners, &likely.dump, &culprits, symptoms));
    Ok(())
}

/// Some of the `suspects` that differ from both controls at paths that do not vary, and the masks for
/// the `first` one.
fn confirm(
    report: &Report<'_>,
    twins: Twins<'_>,
    (diverges_at, sent): (Time, &[Sent]),
    mut suspects: BTreeSet<Owner>,
    first: &Dump,
    second: Option<&Dump>,
) -> Result<(BTreeSet<Owner>, Vec<Regex>), String> {
    let narrow = |suspects: &BTreeSet<Owner>, is_sent, dump: &Dump| {
        let all = [script_before(report, diverges_at), batches(sent, is_sent)].concat();
        let all: Vec<_> = all.into_iter().map(|(at, batch)| Batch { at, ..batch }).collect();
        variation::narrow(report, twins, &all, suspects.clone(), dump)
    };
    loop {
        let (sample, masks) = narrow(&suspects, Fate::is_likely_applied, first)?;
        let Some(second) = second else { return Ok((sample, masks)) };
        let (confirmed, _) = narrow(&sample, Fate::is_perhaps_applied, second)?;
        if sample.is_empty() || !confirmed.is_empty() {
            return Ok((confirmed, masks));
        }
        suspects = &suspects - &sample;
    }
}

/// The dump that the control must equal, if the run has got that far.
pub(super) fn last_dump(journal: &Journal) -> Option<Comparison> {
    let settled = journal.settled.as_ref()?;
    let at = journal.points[settled.point].at;
    let dump = Rc::clone(&settled.dump);
    let own = Comparison { cause: Cause::Faults, last: settled.point, restarted: None, at, dump };

    // After a disk error, a store may refuse to work until it restarts.
    let ending = journal
        .comparisons
        .last()
        .filter(|ending| ending.last == settled.point && ending.cause <= Cause::PowerLoss);
    if let Some(ending) = ending
        && journal.is_impaired(at)
    {
        return Some(Comparison { cause: Cause::Faults, ..ending.clone() });
    }
    Some(own)
}

/// The owners whose state no restart should change, not even later.
fn comparable(report: &Report<'_>) -> BTreeSet<Owner> {
    let Report { store, script, comparison, .. } = *report;
    let mut owners: BTreeSet<_> = comparison.dump.keys().copied().collect();
    // The shared state depends on the order of all sequences, so its variation cannot be tried.
    if owners.len() > 1 {
        owners.remove(&None);
    }
    // A counter whose replies are judged may skip numbers.
    for command in script.batches.iter().flat_map(|batch| &batch.commands) {
        if store.templates.promises.iter().any(|each| command.is_instance_of(&each.template)) {
            owners.remove(&command.owner);
        }
    }
    owners
}

/// When the control diverges, and the batches from then on. `None` if there is nothing to compare.
fn since_first_fault(report: &Report<'_>, survival: &Survival) -> Option<(Time, Vec<Sent>)> {
    let Report { script, journal, clients, comparison, .. } = *report;
    let first_fault = journal.first_fault?;
    let mut diverges_at = first_fault;
    let mut all = Vec::new();
    let mut last_unrepeatable = None;
    for (position, point) in journal.points[..comparison.last].iter().enumerate() {
        let Some(index) = point.batch else { continue };
        let batch = &script.batches[index];
        let fate_of = |(command, response): (&Command, _)| {
            let survived = survival.get(&(position, command.owner)).copied();
            (command.clone(), fate(journal, position, response, survived))
        };
        let commands: Vec<_> = journal.sent(script, position).map(fate_of).collect();
        if commands.iter().any(|(_, fate)| *fate != Fate::Applied) {
            diverges_at = diverges_at.min(point.at);
        }
        let is_mixed = batch.count(None) > 0 && commands.len() > 1;
        if batch.rounds > 1 || clients > 1 && (batch.has_overlap() || is_mixed) {
            last_unrepeatable = Some(point.at);
        }
        all.push(Sent { began: point.at, planned: batch.at, commands });
    }

    // Without a later command, the comparisons of the stops have seen all that there is.
    let has_work = all.last().is_some_and(|last| last.began > first_fault);
    // Commands that race may have another order in the control, and bulk commands cost too much.
    let is_repeatable = last_unrepeatable.is_none_or(|at| at < diverges_at);
    all.retain(|batch| batch.began >= diverges_at);
    (is_repeatable && (has_work || !journal.disk_errors.is_empty())).then_some((diverges_at, all))
}

/// The batches that the control shares with the run, and when they have begun.
fn script_before(report: &Report<'_>, diverges_at: Time) -> Vec<(Time, Batch)> {
    let points = report.journal.points.iter().filter(|point| point.at < diverges_at);
    points
        .filter_map(|point| Some((point.at, report.script.batches[point.batch?].clone())))
        .collect()
}

/// The fate of a command in the batch at `point`. `survived` is its entry in the [`Survival`].
fn fate(journal: &Journal, point: usize, response: &Response, survived: Option<bool>) -> Fate {
    let Response { sent, at, outcome } = response;
    let meets_error = journal.disk_errors.iter().any(|time| (sent..=at).contains(&time));
    let meets_stop = journal.points[point + 1].at <= *at;
    let follows_fault = journal.first_fault.is_some_and(|first| first <= *at);
    match (outcome, survived) {
        (_, Some(false)) => Fate::Lost,
        // The dump would be the same if the command had only invisible effects.
        (_, Some(true)) => Fate::Open { is_likely: true },
        (Reply::Unknown(_), None) if !meets_error && !meets_stop => Fate::Pending,
        (Reply::Unknown(_), None) => Fate::Open { is_likely: false },
        (Reply::Error(_), None) if meets_error => Fate::Open { is_likely: false },
        (Reply::Error(_), None) if follows_fault => Fate::Failed,
        (Reply::Ok(_) | Reply::Error(_), None) => Fate::Applied,
    }
}

impl Fate {
    /// Whether the first control sends it.
    const fn is_likely_applied(self) -> bool {
        match self {
            Self::Applied | Self::Failed | Self::Refused => true,
            Self::Lost | Self::Pending => false,
            Self::Open { is_likely } => is_likely,
        }
    }

    /// Whether the second control sends it.
    const fn is_perhaps_applied(self) -> bool {
        match self {
            Self::Applied | Self::Failed | Self::Pending => true,
            Self::Lost | Self::Refused => false,
            Self::Open { is_likely } => !is_likely,
        }
    }
}

/// The batches of a control, and when they begin.
fn batches(sent: &[Sent], is_sent: fn(Fate) -> bool) -> Vec<(Time, Batch)> {
    let mut batches = Vec::new();
    for Sent { began, planned, commands } in sent {
        let chosen = commands.iter().filter(|(_, fate)| is_sent(*fate));
        let commands = chosen.map(|(command, _)| command.clone()).collect();
        batches.push((*began, Batch { at: *planned, ..Batch::of(commands) }));
    }
    batches.retain(|(_, batch)| !batch.commands.is_empty());
    batches
}

fn plan(
    report: &Report<'_>,
    diverges_at: Time,
    sent: &[Sent],
    is_sent: fn(Fate) -> bool,
) -> Control {
    let dumps_at = report.comparison.at;
    let dumps = report.journal.comparisons.iter().map(|comparison| comparison.at);
    Control {
        diverges_at,
        batches: batches(sent, is_sent),
        reconnections: dumps.filter(|at| (diverges_at..dumps_at).contains(at)).collect(),
        dumps_at,
    }
}

/// Marks the commands that have failed in the run, but not in a control. Returns whether there are any.
fn find_refusals(sent: &mut [Sent], control: &Observed, is_sent: fn(Fate) -> bool) -> bool {
    let mut has_marked = false;
    let commands = sent.iter_mut().flat_map(|batch| &mut batch.commands);
    let commands = commands.filter(|(_, fate)| is_sent(*fate));
    // The control may begin by finishing a batch of the run.
    for ((_, fate), (_, reply)) in commands.rev().zip(control.outcomes.iter().rev()) {
        if *fate == Fate::Failed && matches!(reply, Reply::Ok(_)) {
            *fate = Fate::Refused;
            has_marked = true;
        }
    }
    has_marked
}

/// The fates of the commands that only one of the two controls sends.
fn doubts(sent: &[Sent]) -> BTreeMap<Owner, Vec<Fate>> {
    let mut doubts = BTreeMap::<_, Vec<_>>::new();
    for (command, fate) in sent.iter().flat_map(|batch| &batch.commands) {
        if fate.is_likely_applied() != fate.is_perhaps_applied() {
            doubts.entry(command.owner).or_default().push(*fate);
        }
    }
    doubts
}

/// Whether the run may have applied the doubtful commands of `owner` in a mix that neither control
/// has. Most maintenance changes no data, so it counts only if the `controls_differ`.
fn may_be_mixed(doubts: &BTreeMap<Owner, Vec<Fate>>, owner: Owner, controls_differ: bool) -> bool {
    let mut fates = doubts.get(&owner).cloned().unwrap_or_default();
    if owner.is_some() && controls_differ {
        fates.extend(doubts.get(&None).into_iter().flatten());
    }
    fates.contains(&Fate::Pending)
        || fates.len() > 1 && fates.iter().any(|fate| *fate != Fate::Refused)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::templates::SequenceId;

    #[test]
    fn two_controls_cover_one_open_command_or_any_number_of_refusals() {
        let owner = Some(SequenceId(0));
        let open = Fate::Open { is_likely: true };
        let is_mixed = |own: &[Fate], shared: &[Fate], controls_differ| {
            let doubts = [(owner, own.to_vec()), (None, shared.to_vec())].into();
            may_be_mixed(&doubts, owner, controls_differ)
        };
        assert!(!is_mixed(&[open], &[], true));
        assert!(!is_mixed(&[Fate::Refused; 3], &[], true));
        assert!(is_mixed(&[open, Fate::Refused], &[], false));
        assert!(!is_mixed(&[], &[open, open], false));
        assert!(is_mixed(&[open], &[open], true));
        assert!(is_mixed(&[Fate::Pending], &[], false));
    }
}
