//! Judges a set on servers that may lose their latest changes when they stop.
//!
//! An acknowledged element may be missing only if a server has stopped before the element had to be
//! durable. Even then, what is lost is the end of the history: no later element from before the
//! same stop remains. An element that was at risk once stays so, because a server that was killed
//! serves data that a later power loss takes back.
//!
//! With the key `durable_after`, this check replaces linearizability. The promise names an age, or
//! commands after which earlier changes are durable. Times are nanoseconds since the start of the
//! run.

use protosim_cluster::history::{Entry, History, Outages, output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_config::{OneOrMany, Spanned, Values, fill};
use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_engine::model::HistoryVerdict;

use super::models::set;

/// Violated when an element that `durable_after` protects is lost, or an element is lost while a
/// later one survives.
const DURABLE: &str = "durable";

/// When an acknowledged change must survive a kill or a power loss.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Durability {
    /// From this age on, unless a fault may have delayed the sync.
    pub(super) age: Option<Span>,
    /// A change must survive once one of these commands or scripts has succeeded after it.
    pub(super) commands: Vec<String>,
}

impl Durability {
    /// Reads the key. Each item is an age, or a command of the workload as `is_command` decides.
    pub(super) fn resolve(
        key: Option<&Spanned<OneOrMany<String>>>,
        values: &Values,
        is_command: &dyn Fn(&str) -> bool,
    ) -> protosim_config::Result<Option<Self>> {
        let Some(items) = key else { return Ok(None) };
        let mut durability = Self::default();
        for item in &items.get_ref().0 {
            let item = items.locate(fill(item, values))?;
            if is_command(&item) {
                durability.commands.push(item);
            } else if let Ok(age) = item.parse() {
                durability.age = Some(age);
            } else {
                return items.refuse(format!("`{item}` is not a duration, command or script"));
            }
        }
        Ok(Some(durability))
    }
}

/// An acknowledged element.
struct Added {
    /// The index of the element's `add` in the history.
    index: usize,
    element: i64,
    call: i64,
    returned: i64,
    /// The first stop after the call of the element's `add`.
    stop: i64,
}

/// What is wrong with a read.
struct Violation {
    /// The kind of violation, by which failures are grouped.
    name: &'static str,
    reason: String,
    /// The indices of the operations that the read contradicts.
    evidence: Vec<usize>,
}

const fn nanos(time: Time) -> i64 {
    time.as_ns().cast_signed()
}

impl Oracle for Durability {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(DURABLE, "Acknowledged writes survive as promised")
    }

    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        let History { entries, outages: Some(outages), .. } = history else { return Vec::new() };
        let adds = acknowledged(entries, outages);

        let mut verdicts = Vec::new();
        let mut reported = Vec::new();
        for (index, read) in entries.iter().enumerate() {
            let violations = [
                impossible_element(entries, read),
                forbidden_loss(self, entries, outages, &adds, read),
            ];
            for Violation { name, reason, mut evidence } in violations.into_iter().flatten() {
                if !reported.contains(&name) {
                    reported.push(name);
                    evidence.push(index);
                    verdicts.push(history.violation(DURABLE, name, reason, evidence));
                }
            }
        }
        verdicts
    }
}

fn acknowledged(entries: &[Entry], outages: &Outages) -> Vec<Added> {
    let mut adds = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        if let Some(element) = set::added(&entry.input)
            && output(entry).is_some()
        {
            let mut stops = outages.stops.iter().copied().map(nanos);
            let stop = stops.find(|stop| *stop > entry.call).unwrap_or(i64::MAX);
            adds.push(Added { index, element, call: entry.call, returned: entry.returned(), stop });
        }
    }
    adds
}

fn impossible_element(entries: &[Entry], read: &Entry) -> Option<Violation> {
    let (element, name) = set::impossible(entries, read)?;
    let add = entries.iter().position(|entry| set::added(&entry.input) == Some(element));
    Some(Violation {
        name,
        reason: format!("a read has {element}, which is {name}"),
        evidence: Vec::from_iter(add),
    })
}

/// One stop loses many elements, so the first loss that breaks the promise stands for all.
fn forbidden_loss(
    promise: &Durability,
    entries: &[Entry],
    outages: &Outages,
    adds: &[Added],
    read: &Entry,
) -> Option<Violation> {
    let elements = set::elements(output(read)?)?;
    let has = |add: &Added| elements.binary_search(&add.element).is_ok();
    for add in adds.iter().filter(|add| add.returned < read.call && !has(add)) {
        let loss = |name, clause: &str, other: Option<usize>| Violation {
            name,
            reason: format!("a read lacks {}, {clause}", add.element),
            evidence: std::iter::once(add.index).chain(other).collect(),
        };

        if add.stop > read.returned() {
            let clause = "although no server has stopped since its add";
            return Some(loss("data loss without a crash", clause, None));
        }
        if let Some(sync) = entries.iter().position(|entry| is_sync(promise, entry, add)) {
            let clause = format!("although `{}` succeeded", entries[sync].input);
            return Some(loss("data loss after a command", &clause, Some(sync)));
        }
        if is_old(promise, outages, add) {
            let age = Span::from_ns((add.stop - add.returned).max(0).cast_unsigned());
            let clause = format!("which was {} old at the stop", format::seconds(age));
            return Some(loss("loss of an old write", &clause, None));
        }
        let is_later = |other: &Added| other.call > add.returned && other.returned <= add.stop;
        if let Some(later) = adds.iter().find(|other| is_later(other) && has(other)) {
            let clause = format!("but has {}, which came later", later.element);
            return Some(loss("a hole", &clause, Some(later.index)));
        }
    }
    None
}

/// Whether `entry` is a command that has made the element durable.
fn is_sync(promise: &Durability, entry: &Entry, add: &Added) -> bool {
    entry.input.is_admin()
        && promise.commands.iter().any(|name| entry.input.value() == name)
        && output(entry).is_some()
        && entry.call > add.returned
        && entry.returned() <= add.stop
}

/// Whether the element had reached the promised age when its server stopped.
fn is_old(promise: &Durability, outages: &Outages, add: &Added) -> bool {
    let Some(age) = promise.age else { return false };
    // The sync then precedes the reply, so no fault excuses a loss.
    if age == Span::ZERO {
        return true;
    }
    let due = add.returned + age.as_ns().cast_signed();
    let may_be_delayed = outages.delayed.is_some_and(|since| nanos(since) < due);
    due <= add.stop && !may_be_delayed
}
