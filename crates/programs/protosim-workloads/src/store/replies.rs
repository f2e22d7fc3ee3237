//! Judges the replies to templates that are marked `@unique` or `@increasing`.
//!
//! Such a promise is invisible in a dump: a counter may skip ahead after a crash, but must never go
//! back. Each sequence is judged separately. Commands of one batch may overlap, so their replies
//! need only differ.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protosim_cluster::oracle::Property;
use protosim_cluster::workload::Judgement;
use protosim_engine::run::{Description, Finding, FindingKind, Part, TimedLine};
use serde_json::Value;

use super::dump::{Reply, Response};
use super::floor::Floor;
use super::journal::Journal;
use super::report::exchange;
use super::script::Script;
use super::settings::Store;
use super::templates::{Command, Owner, ReplyPromise, ReplyRule};

/// Violated when a store gives one sequence the same reply twice, for a template marked `@unique`.
const UNIQUE_REPLIES: &str = "unique-replies";

/// Violated when a store's reply to a template marked `@increasing` does not exceed the earlier ones.
const INCREASING_REPLIES: &str = "increasing-replies";

/// A reply that later ones are compared with.
struct Issued<'a> {
    /// The index of the reply's batch among the journal's points.
    point: usize,
    command: &'a Command,
    response: &'a Response,
}

/// The part of a reply that a rule compares.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Text(String),
    Words(Vec<Word>),
}

/// A number in any base, or an ID.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Word {
    Negative(Reverse<Magnitude>),
    Positive(Magnitude),
}

/// The derived order is the numeric one: a longer word is greater.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Magnitude {
    length: usize,
    whole: String,
    fraction: String,
}

impl ReplyRule {
    const fn name(self) -> &'static str {
        match self {
            Self::Unique => UNIQUE_REPLIES,
            Self::Increasing => INCREASING_REPLIES,
        }
    }

    fn property(self) -> Vec<Property> {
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
        Some(match self {
            Self::Unique => Key::Text(text),
            Self::Increasing => Key::Words(words(&text)),
        })
    }
}

/// Adds the first violation of a promise. Its property counts as checked once two replies have met.
pub(super) fn judge(
    store: &Store,
    script: &Script,
    journal: &Journal,
    promise: &ReplyPromise,
    judgement: &mut Judgement,
) {
    let mut issued = BTreeMap::<Owner, BTreeMap<Key, Issued<'_>>>::new();
    let mut has_compared = false;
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
            if !has_compared && !earlier.is_empty() {
                has_compared = true;
                judgement.properties.extend(promise.rule.property());
            }
            let new = Issued { point, command, response };
            if let Some(old) = earlier.get(&key) {
                return judgement.findings.push(finding(
                    promise,
                    "repeats an earlier one",
                    [old, &new],
                ));
            }
            if promise.rule == ReplyRule::Increasing
                && let Some((_, old)) = earlier.range(&key..).rfind(|(_, old)| old.point < point)
            {
                return judgement.findings.push(finding(
                    promise,
                    "is less than an earlier one",
                    [old, &new],
                ));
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
}

fn finding(promise: &ReplyPromise, problem: &str, replies: [&Issued<'_>; 2]) -> Finding {
    let events = replies.map(|Issued { command, response, .. }| {
        TimedLine::new(response.sent, None, exchange(command, response))
    });
    let message = Description::new(format!("A reply to `{}` {problem}.", promise.source))
        .with(Part::Timeline { title: None, events: events.into() });
    Finding {
        kind: FindingKind::Safety,
        property: promise.rule.name(),
        test: None,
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

/// The words of a text. A hyphen between two, as in the ID `1700-2`, is not a minus sign.
fn words(text: &str) -> Vec<Word> {
    let mut words = Vec::new();
    for token in text.split(|letter: char| !letter.is_alphanumeric() && !"-.".contains(letter)) {
        for (index, part) in token.split('-').filter(|part| !part.is_empty()).enumerate() {
            let (whole, fraction) = part.split_once('.').unwrap_or((part, ""));
            let magnitude =
                Magnitude { length: whole.len(), whole: whole.into(), fraction: fraction.into() };
            words.push(if index == 0 && token.starts_with('-') {
                Word::Negative(Reverse(magnitude))
            } else {
                Word::Positive(magnitude)
            });
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use protosim_engine::engine::{Span, Time};

    use super::*;
    use crate::store::cause::Cause;
    use crate::store::journal::{Comparison, Point};
    use crate::store::templates::{Annotation, Batch, Template};
    use crate::store::test_support::store;

    fn promise(line: &str) -> ReplyPromise {
        let (annotations, source) = Annotation::split(line).unwrap();
        let [Annotation::Replies(rule)] = annotations[..] else { panic!("no promise in {line}") };
        let template = Template::parse(source, &|word| Err(format!("no {word}"))).unwrap();
        ReplyPromise { rule, template, source: source.to_owned() }
    }

    /// The property and the text of each violation of the promise in `line`. The `steps` are 100 ms
    /// apart, and each is a `power loss` or a command with its reply, such as `next seq000 -> 9`.
    fn violations(line: &str, durable_after: Option<Span>, steps: &[&str]) -> Vec<String> {
        let mut script = Script::default();
        let mut journal = Journal::default();
        for (index, step) in (0..).zip(steps) {
            let at = Time::ZERO.plus(Span::from_ms(100 * index));
            let Some((command, reply)) = step.split_once(" -> ") else {
                journal.comparisons.push(Comparison {
                    cause: Cause::PowerLoss,
                    last: journal.points.len(),
                    restarted: Some(at),
                    at,
                    dump: Rc::default(),
                });
                journal.points.push(Point { at, batch: None });
                continue;
            };
            journal.points.push(Point { at, batch: Some(script.batches.len()) });
            script.batches.push(Batch::of(vec![command.to_owned().into()]));
            let outcome = Reply::Ok(reply.parse().unwrap());
            journal.responses.push([Response { sent: at, at, outcome }].into());
        }

        let mut judgement = Judgement::default();
        judge(&store(durable_after), &script, &journal, &promise(line), &mut judgement);
        let describe = |finding: &Finding| format!("{}: {}", finding.property, finding.message);
        judgement.findings.iter().map(describe).collect()
    }

    const FALLING: [&str; 4] =
        ["next seq000 -> 9", "next seq001 -> 9", "next seq000 -> 10", "next seq000 -> 8"];

    #[test]
    fn unique_replies_may_fall_and_may_equal_those_of_another_sequence() {
        assert_eq!(violations("@unique next {id}", None, &FALLING), [""; 0]);
    }

    #[test]
    fn increasing_reply_must_exceed_the_earlier_ones() {
        assert_eq!(violations("@increasing next {id}", None, &FALLING[..3]), [""; 0]);
        let found = violations("@increasing next {id}", None, &FALLING).concat();
        for part in ["increasing-replies: ", "is less than an earlier one", "-> 10", "-> 8"] {
            assert!(found.contains(part), "no `{part}` in:\n{found}");
        }
    }

    #[test]
    fn reply_may_repeat_only_if_a_stop_may_undo_its_command() {
        let steps = ["next seq000 -> 1", "power loss", "next seq000 -> 1"];
        let judge = |durable_after| violations("@unique next {id}", durable_after, &steps).concat();
        assert_eq!(judge(Some(Span::from_secs(1))), "");
        for durable_after in [Some(Span::from_ms(10)), None] {
            assert!(judge(durable_after).starts_with("unique-replies: "), "{durable_after:?}");
        }
    }

    #[test]
    fn numbers_and_ids_have_their_natural_order() {
        let pairs = [
            ("[[9]]", "[[10]]"),
            ("-10", "-9"),
            ("-1", "0"),
            ("1.25", "1.5"),
            ("1700-9", "1700-10"),
            ("0/99", "0/A0"),
            ("12:00:01+02", "12:00:01.1+02"),
        ];
        for (less, greater) in pairs {
            assert!(words(less) < words(greater), "{less} < {greater}");
        }
    }
}
