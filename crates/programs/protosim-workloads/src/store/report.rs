//! Words the findings of one comparison: what differs in the dump, and which commands led there.
//!
//! One bug usually affects many owners, so a finding shows only the one with the fewest commands.
//!
//! The verdict has already decided what is wrong. A *dump* is the state that was read from the
//! store. A *pattern* is a path in it with `*` for the parts that vary with the seed, by which
//! failures are grouped. The journal's *points* are the moments between batches of commands.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::config::Config;
use protosim_engine::engine::Time;
use protosim_engine::format::counted;
use protosim_engine::run::{Description, Finding, FindingKind, Labeled, Part, Symptoms, TimedLine};
use regex::Regex;
use serde_json::Value;

use super::cause::{Cause, DURABLE};
use super::dump::{Differ, Difference, Dump, Response, shortened};
use super::journal::{self, Commands, Comparison, Journal};
use super::script::Script;
use super::settings::Store;
use super::templates::{Command, Owner};

/// The command with which a difference first appears.
#[derive(Clone, Debug)]
pub(super) struct Culprit {
    pub(super) command: Command,
    /// The place that differs just after the command. Later commands may move the difference up or
    /// down.
    pub(super) path: String,
}

/// The causes of the differences in one comparison.
#[derive(Debug, Default)]
pub(super) struct Culprits {
    /// By the owner and the place in its dump.
    pub(super) commands: BTreeMap<(Owner, String), Culprit>,
    /// The places at which one event has damaged many sequences, whatever their commands.
    pub(super) widespread: BTreeSet<String>,
}

impl Culprits {
    fn of(&self, owner: Owner, path: &str) -> Option<&Culprit> {
        self.commands.get(&(owner, path.to_owned()))
    }

    /// The places that have the same cause as this one, if it is among the widespread damage.
    pub(super) fn beside(&self, place: &str) -> BTreeSet<String> {
        if self.widespread.contains(place) { self.widespread.clone() } else { BTreeSet::new() }
    }
}

/// The most commands and the most differences in a message.
const COMMANDS: usize = 20;
const DIFFERENCES: usize = 3;

/// The maximum lengths of a value and of a reply.
const VALUE_CHARS: usize = 300;
const REPLY_CHARS: usize = 70;

#[derive(Clone, Copy, Debug)]
pub(super) struct Report<'a> {
    pub(super) config: &'a Config,
    pub(super) store: &'a Store,
    pub(super) script: &'a Script,
    /// The number of clients. Only the commands of one client have a known order.
    pub(super) clients: usize,
    pub(super) owned: &'a Commands<'a>,
    /// The paths that may differ.
    pub(super) masks: &'a [Regex],
    pub(super) journal: &'a Journal,
    pub(super) comparison: &'a Comparison,
}

fn blame(path: &str, command: &str) -> String {
    format!("{path}, by `{command}`")
}

/// The places of the bugs that could explain a difference at `path` after these `commands`. The
/// damage of one command may show only with a later one, or only in a part of its object.
fn possible_places(path: &str, commands: &[&str]) -> Vec<String> {
    let ancestors = path.match_indices('/').map(|(end, _)| &path[..end]);
    let mut places = Vec::new();
    for path in ancestors.chain([path]) {
        places.extend(commands.iter().map(|command| blame(path, command)));
    }
    places
}

impl Report<'_> {
    /// The owner with the fewest commands.
    pub(super) fn shortest(&self, owners: impl Iterator<Item = Owner>) -> Option<Owner> {
        owners.min_by_key(|owner| (owner.is_none(), self.owned.get(owner).map(Vec::len)))
    }

    /// The findings about the paths at which some of `owners` differ from `expected`.
    ///
    /// One bug often changes several paths, such as a list and its length. So paths that differ in
    /// exactly the same owners are one finding. Another bug shows in other owners, and stays apart.
    /// `symptoms` gets the paths that differ in all owners of a finding, and perhaps in others too,
    /// and the places of other commands that may have done the damage.
    pub(super) fn differences(
        &self,
        owners: &BTreeSet<Owner>,
        expected: &Dump,
        culprits: &Culprits,
        symptoms: &mut Symptoms,
    ) -> Vec<Finding> {
        let place_of = |owner: Owner, path: &str| self.place(owner, path, culprits);
        let mut by_place = BTreeMap::<(String, String), BTreeSet<Owner>>::new();
        let key = |owner, difference: &Difference<'_>| {
            (difference.place().to_owned(), place_of(owner, difference.place()))
        };
        for owner in owners {
            for difference in self.compare(*owner, expected) {
                by_place.entry(key(*owner, &difference)).or_default().insert(*owner);
            }
        }

        let property = self.comparison.cause.property();
        let mut shown = BTreeSet::new();
        let mut findings = Vec::new();
        for ((path, place), owners) in &by_place {
            let Some(owner) = self.shortest(owners.iter().copied()) else { continue };
            let mut differences = self.compare(owner, expected);
            differences.retain(|difference| {
                // The user reads the parts of a dump with separate commands. In a run with few
                // sequences, two bugs in different parts would often coincide.
                let is_same_part = difference.place().split('/').next() == path.split('/').next();
                is_same_part && by_place[&key(owner, difference)].is_superset(owners)
            });
            let mut places: BTreeSet<_> =
                differences.iter().map(|each| place_of(owner, each.place())).collect();
            differences.retain(|difference| by_place[&key(owner, difference)] == *owners);
            if outermost(&differences) != Some(path) {
                continue;
            }
            let patterns: BTreeSet<_> =
                differences.iter().map(|difference| &*difference.pattern).collect();
            let headline = format!(
                "{}, the dump differs at {}{}.",
                self.occasion(),
                Vec::from_iter(patterns).join(" and "),
                self.extent(owners.len()),
            );
            let mut message = Description::new(headline);
            if shown.insert(owner) {
                message.push(self.commands(&[owner]));
            }
            message.extend(self.values(&differences));
            message.extend(culprits.of(owner, path).map(|culprit| {
                let name = self.store.templates.name(&culprit.command);
                Part::prose(format!("The difference first appears with `{name}`."))
            }));
            let finding = self.finding(property, place.clone(), message);
            places.extend(possible_places(path, &self.shared_commands(owners)));
            places.extend(culprits.beside(place));
            symptoms.record(finding.signature(), &places);
            findings.push(finding);
        }
        findings
    }

    /// The names of the commands that each of `owners` has sent.
    fn shared_commands(&self, owners: &BTreeSet<Owner>) -> Vec<&str> {
        let mut users = BTreeMap::<&str, BTreeSet<Owner>>::new();
        let points = 0..self.comparison.last;
        for (command, _) in points.flat_map(|point| self.journal.sent(self.script, point)) {
            users.entry(self.store.templates.name(command)).or_default().insert(command.owner);
        }
        users.retain(|_, users| users.is_superset(owners));
        users.into_keys().collect()
    }

    /// The place that stands for all differences of `owner` from `expected`.
    pub(super) fn pattern(
        &self,
        owner: Owner,
        expected: &Dump,
        culprits: &Culprits,
    ) -> Option<String> {
        let differences = self.compare(owner, expected);
        Some(self.place(owner, outermost(&differences)?, culprits))
    }

    /// `owner` is one of `count` that are as they were before a command that had to survive. There
    /// is a `pattern` if later commands have survived.
    pub(super) fn lost(
        &self,
        owner: Owner,
        expected: &Dump,
        pattern: Option<String>,
        count: usize,
    ) -> Finding {
        let headline = format!(
            "{}, an acknowledged command is lost{}{}.",
            self.occasion(),
            if pattern.is_some() { " although later ones are not" } else { "" },
            self.extent(count),
        );
        let mut message = Description::new(headline).with(self.commands(&[owner]));
        message.extend(self.values(&self.compare(owner, expected)));
        let place = match (pattern, self.comparison.cause) {
            (None, _) => self.stop().to_owned(),
            (Some(pattern), Cause::Restore(_)) => format!("{}, only at {pattern}", self.stop()),
            // The command was probably never logged, so the kind of stop does not matter.
            (Some(pattern), _) => pattern,
        };
        self.finding(DURABLE, place, message)
    }

    /// The surviving commands are not a prefix: `behind` has lost one, and `ahead` has a later one.
    pub(super) fn hole(&self, behind: Owner, ahead: Owner) -> Finding {
        let name =
            |owner: Owner| owner.map_or_else(|| "the shared state".to_owned(), |id| id.to_string());
        let headline = format!(
            "{}, a command of {} is lost, although a later one of {} is not.",
            self.occasion(),
            name(behind),
            name(ahead),
        );
        let message = Description::new(headline).with(self.commands(&[behind, ahead]));
        self.finding(DURABLE, format!("a hole, {}", self.stop()), message)
    }

    fn finding(&self, property: &'static str, place: String, message: Description) -> Finding {
        Finding {
            kind: FindingKind::Safety,
            property,
            test: None,
            place,
            message,
            at: self.comparison.at,
        }
    }

    pub(super) fn compare<'a>(&'a self, owner: Owner, expected: &'a Dump) -> Vec<Difference<'a>> {
        self.differ(owner).differences([&expected[&owner], &self.comparison.dump[&owner]])
    }

    pub(super) fn differ(&self, owner: Owner) -> Differ<'_> {
        journal::differ(self.masks, self.owned, owner)
    }

    /// The place of a signature: a path, and the name of the command that makes it differ.
    fn place(&self, owner: Owner, path: &str, culprits: &Culprits) -> String {
        match culprits.of(owner, path) {
            Some(Culprit { command, path }) => blame(path, self.store.templates.name(command)),
            None => path.to_owned(),
        }
    }

    const fn stop(&self) -> &'static str {
        match self.comparison.cause {
            Cause::Restart => "after a clean restart",
            Cause::Upgrade => "after an upgrade",
            Cause::Kill => "after a kill",
            Cause::PowerLoss => "after a power loss",
            Cause::Restore(_) => "after restoring a backup",
            Cause::Replica(_) => "without faults",
            Cause::Faults => "compared with the same commands without faults",
        }
    }

    /// The opening of a message, such as "On db, after a kill".
    fn occasion(&self) -> String {
        let name = self.config.name(self.store.primary.number());
        let Cause::Replica(replica) = self.comparison.cause else {
            return format!("On {name}, {}", self.stop());
        };
        let replica = self.config.name(replica);
        let limit = self.config.recovery_timeout();
        format!("Between {name} and {replica}, even after {limit} {}", self.stop())
    }

    /// A clause such as ", in 3 of 100 sequences".
    fn extent(&self, count: usize) -> String {
        let all = self.comparison.dump.keys().flatten().count() as u64;
        if all > 1 {
            format!(", in {count} of {}", counted(all, "sequence"))
        } else {
            String::new()
        }
    }

    /// A timeline with the commands of these owners and the shared ones, and with the stop.
    fn commands(&self, owners: &[Owner]) -> Part {
        let Comparison { cause, last, .. } = *self.comparison;
        let mut lines = Vec::new();
        for (position, point) in self.journal.points[..last].iter().enumerate() {
            if cause == Cause::Restore(position) {
                lines.push((point.at, "(the backup begins)".to_owned()));
            }
            let Some(index) = point.batch else { continue };
            let batch = &self.script.batches[index];
            for (command, response) in batch.commands.iter().zip(&*self.journal.responses[index]) {
                if command.owner.is_some() && !owners.contains(&command.owner) {
                    continue;
                }
                lines.push((response.sent, exchange(command, response)));
            }
            if batch.rounds > 1 {
                let commands = counted(batch.commands.len() as u64, "command");
                let rounds = counted(batch.rounds.into(), "time");
                lines.push((point.at, format!("(a batch of {commands} is sent {rounds})")));
            }
        }
        if cause.is_abrupt() {
            let stop = self.stop().trim_start_matches("after ");
            lines.push((self.journal.points[last].at, format!("({stop})")));
        } else if cause == Cause::Faults {
            lines.extend(self.faults());
            lines.sort_by_key(|(at, _)| *at);
        }

        let skipped = lines.len().saturating_sub(COMMANDS);
        let events =
            lines.into_iter().skip(skipped).map(|(at, text)| TimedLine::new(at, None, text));
        Part::Timeline { title: None, events: events.collect() }
    }

    /// The lines of a timeline for the first disk error, and for the restarts before this dump.
    fn faults(&self) -> impl Iterator<Item = (Time, String)> {
        let restarts = self.journal.restarts().filter(|at| *at <= self.comparison.at);
        let error = self.journal.disk_errors.first().map(|at| (*at, "(a disk error)".to_owned()));
        restarts.map(|at| (at, "(a restart)".to_owned())).chain(error)
    }

    /// A part for each of the first differences, with both of its values.
    fn values(&self, differences: &[Difference<'_>]) -> Vec<Part> {
        let labels = match self.comparison.cause {
            Cause::Replica(replica) => {
                [self.store.primary.number(), replica].map(|server| self.config.name(server))
            }
            Cause::Restart | Cause::Upgrade => ["before", "after"],
            Cause::Kill | Cause::PowerLoss | Cause::Restore(_) => ["expected", "found"],
            Cause::Faults => ["without faults", "with faults"],
        };
        let mut parts = Vec::new();
        for Difference { path, values, .. } in differences.iter().take(DIFFERENCES) {
            let values = [0, 1].map(|side| {
                let value = values[side].map_or_else(|| "(nothing)".to_owned(), Value::to_string);
                Labeled::new(labels[side], shortened(&value, VALUE_CHARS))
            });
            parts.push(Part::Values { path: path.clone(), values });
        }
        parts
    }
}

/// A command and its reply, on one line.
pub(super) fn exchange(command: &Command, response: &Response) -> String {
    format!("{}  -> {}", command.text, shortened(&response.outcome.to_string(), REPLY_CHARS))
}

/// The place with the fewest steps, after which differences that come together are named.
fn outermost<'a>(differences: &'a [Difference<'_>]) -> Option<&'a str> {
    differences
        .iter()
        .map(Difference::place)
        .min_by_key(|place| (place.matches('/').count(), *place))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_implies_only_a_command_that_its_sequences_always_had() {
        let mut symptoms = Symptoms::default();
        for commands in [["persist", "set"], ["persist", "drop"]] {
            symptoms.record(1, &possible_places("hash/ttl", &commands).into_iter().collect());
        }
        assert!(symptoms.implies(1, "hash/ttl, by `persist`"));
        assert!(symptoms.implies(1, "hash, by `persist`"));
        assert!(!symptoms.implies(1, "hash/ttl, by `set`"));
        assert!(!symptoms.implies(1, "hash/size, by `persist`"));
    }
}
