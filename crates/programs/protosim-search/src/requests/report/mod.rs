//! The findings, written for a web developer: what went wrong, the requests, their statements side by
//! side, the line at which one was held, the rows that differ, and the usual remedy.
//!
//! A signature has one table and one route: that of the request whose read has become stale. A
//! defect damages other columns and looks like another anomaly with each request that overtakes it.
//! Only a generic view of a library is one defect for all its tables and routes.

mod anomaly;
mod curl;
mod rows;
mod timeline;

use protosim_cluster::oracle::{Checked, Property};
use protosim_engine::format::counted;
use protosim_engine::run::{Description, Finding, FindingKind, Labeled, Part};
use protosim_traffic::in_process::Origin;
use protosim_traffic::wire::DatabaseError;

use self::anomaly::Anomaly;
pub(crate) use self::rows::sort as sort_rows;
pub(crate) use self::timeline::response;
use crate::requests::compare::Difference;
use crate::requests::proxy::{Call, Target, TrialProxy};
use crate::requests::recording::Server;
use crate::requests::trial::Trial;

/// Violated when two concurrent requests have a result that neither serial order produces.
const SERIALIZABLE: &str = "requests-serializable";
/// Violated when a concurrent request gets an internal server error, although the data is correct.
const NO_ERROR: &str = "no-race-error";
/// Violated when an interrupted request reports success with wrong data, or a retry does not repair
/// the data.
const ATOMIC: &str = "requests-atomic";

/// Joins the table and the route of a signature.
const IN: &str = " in ";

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
        let culprit = log.targets[log.culprit().side].request.route();
        let refusal = log.calls.iter().find(|call| call.is_refused());
        let (mut place, title, data) = if let Some(table) = rows::main_table(&self.difference) {
            let title = format!("{subject} at the same time {}", rows::effect(&self.difference));
            (
                format!("{table}{IN}{culprit}"),
                title,
                rows::part(&self.difference, order(self.nearest)),
            )
        } else if let Some(call) = refusal {
            let route = log.targets[call.side].request.route();
            let title = format!("{route} is refused in a race, but takes effect");
            (route, title, Part::prose(format!("The data matches {}.", order(self.nearest))))
        } else {
            let data = Part::prose("The data is as if one of them had been refused.");
            (
                format!("both succeed{IN}{culprit}"),
                format!("{subject} both succeed, but only one may"),
                data,
            )
        };
        if let Some((.., Origin { library: Some(function), .. })) =
            timeline::origin(log, &self.difference)
        {
            place = format!("{}{IN}{function}", name.to_lowercase());
        }
        if results.iter().all(|result| result.value == results[0].value) {
            results.clear();
        }
        let message = describe(&format!("{name}: {title}."), log, &self.difference)
            .with(Part::Table { title: Some("Statuses".to_owned()), rows: results })
            .with(data)
            .with(Part::Fix { text: anomaly::adapt(remedy, self.trial) });
        Finding {
            kind: FindingKind::NotLinearizable,
            property: SERIALIZABLE,
            test: None,
            place,
            message,
            at: self.trial.ended,
        }
    }
}

/// What a finding is about, without its route.
pub(crate) fn subject_of(finding: &Finding) -> &str {
    finding.place.split(IN).next().unwrap_or_default()
}

/// A race that leaves the right data, but in which a `call` fails with an internal error.
pub(crate) fn race_error(trial: &Trial, call: &Call) -> Finding {
    let error = database_error(call);
    let Anomaly { name, remedy } = Anomaly::of_error(error);
    let route = trial.log.targets[call.side].request.route();
    let cause = error.and_then(|error| error.constraint.as_ref()).unwrap_or(&route);
    let other = trial.log.targets[1 - call.side].request.route();
    let other = if other == route { "another one".to_owned() } else { other };
    let title = format!("{name}: {route} gets {} when it overlaps with {other}.", status(call));
    Finding {
        kind: FindingKind::Panic,
        property: NO_ERROR,
        test: None,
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
        test: None,
        place: format!("{}{IN}{route}", rows::main_table(difference).unwrap_or_default()),
        message: describe(&title, &trial.log, difference)
            .with(rows::part(difference, reference))
            .with(Part::Fix { text: remedy.to_owned() }),
        at: trial.ended,
    }
}

/// The requests of a trial, and what the servers did for them, above all in the tables that differ.
pub(crate) fn describe(headline: &str, log: &TrialProxy, difference: &Difference) -> Description {
    let mut text = format!("A: {}", request(&log.targets[0]));
    match log.targets.get(1) {
        Some(other) if other.request.bytes == log.targets[0].request.bytes => {
            text += "\nB: the same request, as after a double click";
        }
        Some(other) => text += &format!("\nB: {}", request(other)),
        None => {}
    }
    if let earlier @ 1.. = log.targets[0].earlier_calls {
        text += &format!("\nBefore them, it was sent {}", counted(earlier as u64, "time"));
    }
    if let Some(test) = &log.targets[0].test {
        text += &format!("\nAs in {}", abridge(test, Description::COLUMNS - "As in ".len()));
    }
    Description::new(headline)
        .with(Part::preformatted(text))
        .with(timeline::steps(log, difference))
        .with(timeline::source_line(log, difference))
}

/// A command that sends the request. One for a test client would not work, so it gets only a line.
fn request(target: &Target) -> String {
    if let Server::At(server) = target.server {
        return curl::command(&target.request, server);
    }
    let request = &target.request;
    let line = format!("{} {} {}", request.method, request.target, curl::readable_body(request));
    abridge(line.trim_end(), Description::COLUMNS - "A: ".len())
}

/// The first error that a database has sent for a call.
pub(crate) fn database_error(call: &Call) -> Option<&DatabaseError> {
    call.activity.queries.iter().find_map(|query| Some(query.error()?.1))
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
