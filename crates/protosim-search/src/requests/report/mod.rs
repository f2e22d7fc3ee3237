//! The findings, written for a web developer: what went wrong, the requests as `curl` commands,
//! their statements side by side, the rows that differ, and the usual remedy.
//!
//! A signature has the name of the anomaly and the tables and columns that differ. It has no route,
//! because many routes often share one faulty function.

mod anomaly;
mod curl;
mod rows;
mod timeline;

use protosim_cluster::oracle::{Checked, Property};
use protosim_engine::run::{Description, Finding, FindingKind, Labeled, Part};
use protosim_traffic::wire::DatabaseError;

use self::anomaly::Anomaly;
use crate::requests::compare::Difference;
use crate::requests::proxy::{Call, TrialProxy};
use crate::requests::trial::Trial;

/// Violated when two concurrent requests have a result that neither serial order produces.
const SERIALIZABLE: &str = "requests-serializable";
/// Violated when a concurrent request gets an internal server error, although the data is correct.
const NO_ERROR: &str = "no-race-error";
/// Violated when an interrupted request reports success with wrong data, or a retry does not repair
/// the data.
const ATOMIC: &str = "requests-atomic";

/// The names of the two requests.
const SIDES: [&str; 2] = ["A", "B"];

/// What a race or an interruption checks.
pub(crate) fn properties(is_race: bool) -> Vec<Property> {
    let property = |name, meaning| Property::new(name, meaning, Checked::AtEnd);
    if !is_race {
        return vec![property(
            ATOMIC,
            "An interrupted request is complete, at least after a retry",
        )];
    }
    vec![
        property(SERIALIZABLE, "Concurrent requests have the result of some serial order"),
        property(NO_ERROR, "No request gets an internal error because of another one"),
    ]
}

/// A race that matches no serial order.
pub(crate) struct WrongResult<'a> {
    pub(crate) trial: &'a Trial,
    pub(crate) serial: &'a [Trial],
    /// The most similar serial order, and how the race differs from it.
    pub(crate) nearest: &'a Trial,
    pub(crate) difference: Difference,
    /// Whether each row is as in one of the two orders, so that only their combination is wrong.
    pub(crate) is_skewed: bool,
}

impl WrongResult<'_> {
    pub(crate) fn finding(&self) -> Finding {
        let Anomaly { name, remedy } = Anomaly::of_race(self);
        let log = &self.trial.log;
        let mut results = vec![Labeled::new("together", statuses(self.trial))];
        for serial in self.serial {
            results.push(Labeled::new(order(serial), statuses(serial)));
        }
        let subject = subject(log);
        let refusal = log.calls.iter().find(|call| call.is_refused());
        let (place, title, data) = if self.difference.is_empty()
            && let Some(call) = refusal
        {
            let route = log.targets[call.side].request.route();
            let title = format!("{route} is refused in a race, but takes effect");
            (route, title, Part::prose(format!("The data matches {}.", order(self.nearest))))
        } else if self.difference.is_empty() {
            let refused = &log.targets[self.nearest.log.calls[1].side].request;
            let data = Part::prose("The data is as if one of them had been refused.");
            (refused.route(), format!("{subject} both succeed, but only one may"), data)
        } else {
            let data = rows::part(&self.difference, order(self.nearest));
            let title = format!("{subject} leave data that no serial order could produce");
            (rows::signature(&self.difference), title, data)
        };
        let message = describe(&format!("{name}: {title}."), log, &self.difference)
            .with(Part::Table { title: Some("Statuses".to_owned()), rows: results })
            .with(data)
            .with(Part::Fix { text: anomaly::adapt(remedy, self.trial) });
        Finding {
            kind: FindingKind::NotLinearizable,
            property: SERIALIZABLE,
            place: format!("{}: {place}", name.to_lowercase()),
            message,
            at: self.trial.ended,
        }
    }
}

/// A race that leaves the right data, but in which a `call` fails with an internal error.
pub(crate) fn race_error(trial: &Trial, call: &Call) -> Finding {
    let error = database_error(call);
    let Anomaly { name, remedy } = Anomaly::of_error(error);
    let route = trial.log.targets[call.side].request.route();
    let cause = error.and_then(|error| error.constraint.as_ref()).unwrap_or(&route);
    let title = format!("{name}: {route} gets {} in a race. The data is intact.", status(call));
    Finding {
        kind: FindingKind::Panic,
        property: NO_ERROR,
        place: format!("{}: {cause}", name.to_lowercase()),
        message: describe(&title, &trial.log, &Difference::default())
            .with(Part::Fix { text: remedy.to_owned() }),
        at: trial.ended,
    }
}

/// An interruption whose data has this `difference` from that of the `reference`.
pub(crate) fn interruption(trial: &Trial, reference: &str, difference: &Difference) -> Finding {
    let Anomaly { name, remedy } = Anomaly::of_interruption(trial, difference);
    let route = trial.log.targets[0].request.route();
    let title = if trial.call(0).has_succeeded() {
        format!("{name}: an interrupted {route} reports success, but leaves wrong data.")
    } else {
        format!("{name}: a retry does not repair an interrupted {route}.")
    };
    Finding {
        kind: FindingKind::NotLinearizable,
        property: ATOMIC,
        place: format!("{}: {}", name.to_lowercase(), rows::signature(difference)),
        message: describe(&title, &trial.log, difference)
            .with(rows::part(difference, reference))
            .with(Part::Fix { text: remedy.to_owned() }),
        at: trial.ended,
    }
}

/// The requests of a trial, and what the servers did for them, above all in the tables that differ.
pub(crate) fn describe(headline: &str, log: &TrialProxy, difference: &Difference) -> Description {
    let mut text = format!("A: {}", curl::command(&log.targets[0]));
    match log.targets.get(1) {
        Some(other) if other.request.bytes == log.targets[0].request.bytes => {
            text += "\nB: the same request, as after a double click";
        }
        Some(other) => text += &format!("\nB: {}", curl::command(other)),
        None => {}
    }
    Description::new(headline)
        .with(Part::preformatted(text))
        .with(timeline::steps(log, &Vec::from_iter(difference.tables())))
}

/// The first error that a database has sent for a call.
pub(crate) fn database_error(call: &Call) -> Option<&DatabaseError> {
    let mut replies = call.activity.queries.iter().flat_map(|query| &query.reply);
    replies.find_map(|(_, reply)| reply.result.as_ref().err())
}

fn subject(log: &TrialProxy) -> String {
    let [one, other] = [0, 1].map(|side| log.targets[side].request.route());
    if one == other { format!("two calls of {one}") } else { format!("{one} and {other}") }
}

fn order(serial: &Trial) -> &'static str {
    if serial.log.calls[0].side == 0 { "A then B" } else { "B then A" }
}

fn status(call: &Call) -> String {
    call.status().map_or_else(|| "no response".to_owned(), |status| status.to_string())
}

fn statuses(trial: &Trial) -> String {
    format!("A {}, B {}", status(trial.call(0)), status(trial.call(1)))
}

/// Cuts out the middle of a long text. The end of a statement has its conditions.
fn abridge(text: &str, length: usize) -> String {
    let letters: Vec<char> = text.chars().collect();
    if letters.len() <= length {
        return text.to_owned();
    }
    let end = &letters[letters.len() - (length - 1) / 2..];
    letters[..length / 2].iter().chain(&['…']).chain(end).collect()
}
