//! Judges the replies to templates that are marked `@unique` or `@increasing`.
//!
//! Such a promise is invisible in a dump: a counter may skip ahead after a crash, but must never go
//! back. Each sequence is judged separately. Commands of one batch may overlap, so their replies
//! need only differ.

use std::collections::BTreeMap;

use protosim_cluster::oracle::Property;
use protosim_engine::format;
use protosim_engine::run::{Finding, FindingKind};
use serde_json::Value;

use super::coordinator::StoreCoordinator;
use super::dump::{Reply, Response};
use super::floor::Floor;
use super::report::exchange;
use super::templates::{Command, Owner, ReplyPromise, ReplyRule};

/// Violated when a store gives one sequence the same reply twice, for a template marked `@unique`.
const UNIQUE_REPLIES: &str = "unique-replies";

/// Violated when a store's reply to a template marked `@increasing` does not exceed the earlier ones.
const INCREASING_REPLIES: &str = "increasing-replies";

/// A reply that later ones are compared with.
struct Issued<'a> {
    /// The index of its batch among the journal's points.
    point: usize,
    command: &'a Command,
    response: &'a Response,
}

/// The part of a reply that a rule compares.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Text(String),
    Integers(Vec<i128>),
}

impl ReplyRule {
    const fn name(self) -> &'static str {
        match self {
            Self::Unique => UNIQUE_REPLIES,
            Self::Increasing => INCREASING_REPLIES,
        }
    }

    pub(super) fn property(self) -> Vec<Property> {
        let meaning = match self {
            Self::Unique => "No reply to a `@unique` template repeats",
            Self::Increasing => "The replies to an `@increasing` template grow",
        };
        Property::of_history(self.name(), meaning)
    }

    /// `None` if the reply issues nothing, like that of a pop from an empty queue.
    fn key(self, reply: &Value) -> Option<Key> {
        if is_empty(reply) {
            return None;
        }
        let text = reply.to_string();
        let integers = integers(&text);
        match self {
            Self::Increasing if !integers.is_empty() => Some(Key::Integers(integers)),
            Self::Unique | Self::Increasing => Some(Key::Text(text)),
        }
    }
}

/// The first violation of a promise, if there is one.
pub(super) fn judge(coordinator: &StoreCoordinator, promise: &ReplyPromise) -> Option<Finding> {
    let StoreCoordinator { store, script, journal, .. } = coordinator;
    let mut issued = BTreeMap::<Owner, BTreeMap<Key, Issued<'_>>>::new();
    for point in 0..journal.points.len() {
        // If a stop may undo a command, the store may also give its reply again.
        let mut lossy_stops = journal.comparisons.iter().filter(|comparison| {
            store.durability.is_some() && comparison.cause.is_abrupt() && comparison.last > point
        });
        let next_stop = lossy_stops.next();

        for (command, response) in journal.sent(script, point) {
            let Reply::Ok(reply) = &response.outcome else { continue };
            let is_after_stop =
                next_stop.is_some_and(|stop| response.at > journal.points[stop.last].at);
            if is_after_stop || !command.is_instance_of(&promise.template) {
                continue;
            }
            let Some(key) = promise.rule.key(reply) else { continue };

            let earlier = issued.entry(command.owner).or_default();
            let new = Issued { point, command, response };
            if let Some(old) = earlier.get(&key) {
                return Some(finding(promise, "repeats an earlier one", [old, &new]));
            }
            if promise.rule == ReplyRule::Increasing
                && let Some((_, old)) = earlier.range(&key..).rfind(|(_, old)| old.point < point)
            {
                return Some(finding(promise, "is less than an earlier one", [old, &new]));
            }
            earlier.insert(key, new);
        }

        if let Some(stop) = next_stop
            && stop.last == point + 1
        {
            let floor = Floor::new(store, script, journal, stop);
            for (owner, replies) in &mut issued {
                replies.retain(|_, reply| reply.point < floor.of(*owner));
            }
        }
    }
    None
}

fn finding(promise: &ReplyPromise, problem: &str, replies: [&Issued<'_>; 2]) -> Finding {
    let mut message = format!("A reply to `{}` {problem}.\n", promise.source);
    for Issued { command, response, .. } in replies {
        let sent = format::time(response.sent);
        message += &format!("\n{sent:>12}  {}", exchange(command, response));
    }
    Finding {
        kind: FindingKind::Safety,
        property: promise.rule.name(),
        place: promise.source.clone(),
        message,
        at: replies[1].response.at,
    }
}

fn is_empty(reply: &Value) -> bool {
    match reply {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.iter().all(is_empty),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// The integers in a text. A hyphen within a word, as in the ID `1700-2`, is not a minus sign.
fn integers(text: &str) -> Vec<i128> {
    let mut integers = Vec::new();
    for word in text.split(|letter: char| !letter.is_alphanumeric() && letter != '-') {
        if let Ok(integer) = word.parse() {
            integers.push(integer);
        } else {
            let parts = word.split(|letter: char| !letter.is_ascii_digit());
            integers.extend(parts.filter_map(|digits| digits.parse::<i128>().ok()));
        }
    }
    integers
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_leading_hyphen_is_a_minus_sign() {
        assert_eq!(super::integers(r#"[["-3"],"1700-2","job-10",9]"#), [-3, 1700, 2, 10, 9]);
    }
}
