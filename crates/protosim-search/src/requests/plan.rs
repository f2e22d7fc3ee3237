//! Chooses the cases of a recording. Each becomes one seed.
//!
//! Both requests of a pair are sent in the state before the earlier one. The races come first, and
//! then the interruptions.
//!
//! A *fixture* is a request that resets the application between tests. It is never raced, and no
//! pair reaches across it. Requests of the same *shape* run the same code, and are tried only once.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::Time;
use protosim_traffic::wire::{Kind, Statement};
use serde::{Deserialize, Serialize};

use super::pairs;
use super::points::Footprint;
use super::recording::{Exchange, Recording, Server, is_sql_write};

const FIRST_CASES_MIN: usize = 24;

const RESET_WORDS: [&str; 10] = [
    "reset", "flush", "truncate", "wipe", "purge", "clear", "cleanup", "seed", "fixtures",
    "teardown",
];

/// The value of `cluster.experiment` in a scenario. It names a request by its route and its number
/// among those with that route, so that a stored failure survives most changes of the suite.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Case {
    Race([String; 2]),
    Interrupt(String),
    /// Only reports that the recording has nothing to race.
    Record,
}

#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) cases: Vec<Case>,
    /// The name of each exchange.
    pub(crate) names: Vec<String>,
    /// The test of each exchange that may write, by their indexes.
    pub(crate) tests: BTreeMap<usize, usize>,
    /// The routes that have written.
    pub(crate) routes: BTreeSet<String>,
    /// Describes the plan in the summary of a sweep.
    pub(crate) notes: BTreeSet<String>,
    /// What none of its cases can check.
    pub(crate) caveat: Option<&'static str>,
}

pub(super) struct Writer<'a> {
    /// Its index among all exchanges, and among the writers.
    index: usize,
    pub(super) position: usize,
    name: &'a String,
    pub(super) exchange: &'a Exchange,
    pub(super) route: String,
    /// Differs between tests.
    pub(super) test: usize,
    /// Tests often show that a request is refused after another one. Those two are worth a race.
    pub(super) was_refused: bool,
    pub(super) shape: String,
    /// `None` if its writes are invisible, as with a server that uses SQLite.
    pub(super) footprint: Option<Footprint>,
}

impl Plan {
    pub(crate) fn of(recording: &Recording) -> Self {
        let names = names(&recording.exchanges);
        let (writers, fixtures) = writers(recording, &names);
        let race = |pair: [&Writer<'_>; 2]| Case::Race(pair.map(|writer| writer.name.clone()));
        let mut cases = Vec::from_iter(pairs::choose(&writers).into_iter().map(race));
        let mut size = format!(
            "plan: {} of {} requests may write, which gives {} pairs",
            writers.len(),
            names.len(),
            cases.len(),
        );

        let mut notes = BTreeSet::new();
        let successful = writers.iter().filter(|writer| !writer.was_refused);
        let is_in_process = recording.is_in_process();
        if is_in_process {
            notes.insert("skipped: interruptions, which need a separate server".to_owned());
        } else {
            let mut shapes = BTreeSet::new();
            let distinct = successful.clone().filter(|writer| shapes.insert(&writer.shape));
            cases.extend(distinct.map(|writer| Case::Interrupt(writer.name.clone())));
            size += &format!(" and {} to interrupt", shapes.len());
        }
        notes.insert(size);
        let is_other_kind = |each: &&Exchange| (each.server == Server::InProcess) != is_in_process;
        let ignored = recording.exchanges.iter().filter(is_other_kind);
        for exchange in ignored.filter(|each| !each.request.is_safe()) {
            let kind = if is_in_process { "for a separate server" } else { "in-process" };
            notes.insert(format!("skipped, because it is {kind}: {}", exchange.request.route()));
        }
        notes.extend(fixtures.iter().map(|route| format!("skipped as a fixture: {route}")));
        notes.extend(recording.omissions.iter().map(|what| format!("skipped: {what}")));
        if recording.has_unreadable {
            notes.insert("skipped: the requests over HTTPS or HTTP/2".to_owned());
        }
        let routes = successful.map(|writer| writer.route.clone()).collect();
        let tests = writers.iter().map(|writer| (writer.index, writer.test)).collect();
        Self { cases, names, tests, routes, notes, caveat: None }
    }
}

/// How many cases `protosim test` runs by default: about two for each route.
pub(crate) fn first_cases(cases: &[Case]) -> usize {
    let mut routes = BTreeSet::new();
    let mut needed = 0;
    for (index, case) in cases.iter().enumerate() {
        let Case::Race([first, _]) = case else { continue };
        if routes.insert(first.rsplit_once(" #").map(|(route, _)| route)) {
            needed = index + 1;
        }
    }
    (2 * needed).max(FIRST_CASES_MIN).min(cases.len())
}

fn names(exchanges: &[Exchange]) -> Vec<String> {
    let mut counts = BTreeMap::<String, u32>::new();
    let mut names = Vec::new();
    for exchange in exchanges {
        let route = exchange.request.route();
        let count = counts.entry(route.clone()).or_default();
        *count += 1;
        names.push(format!("{route} #{count}"));
    }
    names
}

/// The requests that may have written, and the routes of the fixtures.
fn writers<'a>(
    recording: &'a Recording,
    names: &'a [String],
) -> (Vec<Writer<'a>>, BTreeSet<String>) {
    let direct = recording.direct.iter().filter(|(_, statement)| empties_table(statement));
    let mut resets: Vec<_> = direct.map(|(time, _)| *time).collect();
    let mut fixtures = BTreeSet::new();
    let mut writers = Vec::new();
    let is_in_process = recording.is_in_process();
    let mut test = None;
    let writing =
        recording.exchanges.iter().filter(|each| each.statements.iter().any(is_sql_write));
    let mut tried = BTreeSet::from_iter(writing.map(|exchange| exchange.request.route()));
    for (index, (exchange, name)) in recording.exchanges.iter().zip(names).enumerate() {
        if is_in_process != (exchange.server == Server::InProcess) {
            continue;
        }
        if std::mem::replace(&mut test, exchange.test.as_ref()) != exchange.test.as_ref() {
            resets.push(Time::ZERO);
        }
        let has_writes = exchange.statements.iter().any(is_sql_write);
        let has_succeeded = exchange.has_succeeded();
        let was_refused = matches!(exchange.status, Some(400 | 402 | 403 | 409 | 412 | 422));
        if !(has_succeeded || was_refused) || exchange.request.is_safe() && !has_writes {
            continue;
        }
        // A function of the database may write, and so may a commit that the test has replaced. So
        // each route gets one chance.
        if has_succeeded && exchange.has_only_read() && !tried.insert(exchange.request.route()) {
            continue;
        }
        if is_fixture(exchange, recording) {
            fixtures.insert(exchange.request.route());
            resets.push(exchange.began);
            continue;
        }
        writers.push(Writer {
            index,
            position: writers.len(),
            name,
            exchange,
            route: exchange.request.route(),
            test: resets.iter().filter(|time| **time < exchange.began).count(),
            was_refused,
            shape: shape(exchange),
            footprint: (has_succeeded && (has_writes || exchange.has_only_read()))
                .then(|| Footprint::of(&exchange.statements)),
        });
    }
    (writers, fixtures)
}

/// Equal for requests that run the same code.
pub(super) fn shape(Exchange { request, server, statements, .. }: &Exchange) -> String {
    let mut parts = BTreeSet::new();
    if statements.iter().any(is_sql_write) {
        // A new connection adds statements of its own, which use no table.
        let on_tables = statements.iter().filter(|statement| !statement.tables().is_empty());
        parts.extend(on_tables.map(Statement::shape));
        // An ORM may write all columns, whatever the action at the end of the path has changed.
        if request.method == "POST" {
            parts.extend(
                request
                    .route()
                    .rsplit('/')
                    .find(|part| !["", "*"].contains(part))
                    .map(str::to_owned),
            );
        }
    } else {
        parts.insert(request.route());
    }
    if let Ok(serde_json::Value::Object(fields)) = serde_json::from_slice(&request.body) {
        parts.extend(fields.keys().cloned());
        // GraphQL and JSON-RPC have one route for everything.
        let operations = ["query", "method"].iter().filter_map(|key| fields.get(*key));
        parts.extend(operations.map(ToString::to_string));
    }
    if *server == Server::InProcess {
        // Its routes are exact, and two of them may send the same statements.
        parts.insert(request.route());
    }
    format!("{} {} {parts:?}", request.method, request.is_conditional())
}

fn is_fixture(Exchange { request, statements, .. }: &Exchange, recording: &Recording) -> bool {
    let path = request.path().to_lowercase();
    let mut words = path.split(|letter: char| !letter.is_alphabetic());
    let is_named_reset = words.any(|word| RESET_WORDS.contains(&word));
    // Replacing a whole list takes arguments, and so does the reset of a password.
    let has_arguments = request.body.len() > "null".len();
    if statements.iter().any(empties_table) {
        return is_named_reset || !has_arguments;
    }
    let same = recording.exchanges.iter().filter(|other| other.request.target == request.target);
    is_named_reset && !has_arguments && same.count() > 1
}

fn empties_table(statement: &Statement) -> bool {
    if statement.kind == Kind::Read {
        return false;
    }
    let text = statement.text.to_uppercase();
    match text.split_whitespace().next() {
        Some("TRUNCATE" | "FLUSHDB" | "FLUSHALL") => true,
        Some("DROP") => text.contains(" SCHEMA ") || text.contains(" DATABASE "),
        Some("DELETE") => !text.contains("WHERE") && !text.contains("JOIN"),
        _ => false,
    }
}
