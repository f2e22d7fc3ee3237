//! Chooses the cases of a recording. Each becomes one seed.
//!
//! A writing request meets itself, as after a double click, and the next few writers of its test.
//! Both are sent unchanged, in the state before the earlier one, so no ID has to be rewritten.
//!
//! A *fixture* is a request that resets the application between tests. It is never raced, and no
//! pair reaches across it. Requests of the same *shape* run the same code, and are tried only once.

use std::collections::{BTreeMap, BTreeSet};

use protosim_traffic::wire::{Kind, Statement};
use serde::{Deserialize, Serialize};

use super::points::Footprint;
use super::recording::{Exchange, Recording, is_sql_write};

/// How many later writers each one meets.
const WINDOW: usize = 4;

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
    /// Describes the plan in the summary of a sweep.
    pub(crate) notes: BTreeSet<String>,
    /// What none of its cases can check.
    pub(crate) caveat: Option<&'static str>,
}

struct Writer<'a> {
    name: &'a String,
    exchange: &'a Exchange,
    /// The number of resets before it.
    test: usize,
    /// Tests often show that a request is refused after another one. Those two are worth a race.
    was_refused: bool,
    shape: String,
    /// `None` if its writes are invisible, as with SQLite.
    footprint: Option<Footprint>,
}

impl Plan {
    pub(crate) fn of(recording: &Recording) -> Self {
        let names = names(&recording.exchanges);
        let (writers, fixtures) = writers(recording, &names);
        let mut cases = pairs(&writers);
        let pairs = cases.len();
        let mut shapes = BTreeSet::new();
        for writer in &writers {
            if !writer.was_refused && shapes.insert(&writer.shape) {
                cases.push(Case::Interrupt(writer.name.clone()));
            }
        }

        let mut notes = BTreeSet::from([format!(
            "plan: {} of {} requests may write, which gives {pairs} pairs and {} to interrupt",
            writers.len(),
            names.len(),
            shapes.len(),
        )]);
        notes.extend(fixtures.iter().map(|route| format!("skipped as a fixture: {route}")));
        if recording.has_unreadable {
            notes.insert("skipped: the requests over HTTPS or HTTP/2".to_owned());
        }
        Self { cases, names, notes, caveat: None }
    }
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
    for (exchange, name) in recording.exchanges.iter().zip(names) {
        let has_writes = exchange.statements.iter().any(is_sql_write);
        // After 307 or 308, the client sends the same request elsewhere.
        let has_succeeded = exchange.status.is_some_and(|status| status < 307);
        let was_refused = matches!(exchange.status, Some(400 | 402 | 403 | 409 | 412 | 422));
        if !(has_succeeded || was_refused) || exchange.request.is_safe() && !has_writes {
            continue;
        }
        if is_fixture(exchange, recording) {
            fixtures.insert(exchange.request.route());
            resets.push(exchange.began);
            continue;
        }
        writers.push(Writer {
            name,
            exchange,
            test: resets.iter().filter(|time| **time < exchange.began).count(),
            was_refused,
            shape: shape(exchange, has_writes),
            footprint: (has_writes && has_succeeded).then(|| Footprint::of(&exchange.statements)),
        });
    }
    (writers, fixtures)
}

fn pairs(writers: &[Writer<'_>]) -> Vec<Case> {
    let mut seen = BTreeSet::new();
    let mut cases = Vec::new();
    for (index, first) in writers.iter().enumerate() {
        if first.was_refused {
            continue;
        }
        let later = writers[index..].iter().take_while(|second| second.test == first.test);
        let refused = later.clone().skip(1).take_while(|second| second.was_refused).take(WINDOW);
        for second in later.filter(|second| !second.was_refused).take(WINDOW + 1).chain(refused) {
            if let (Some(one), Some(other)) = (&first.footprint, &second.footprint)
                && !one.conflicts_with(other)
            {
                continue;
            }
            // Two updates of one object are another case than updates of two objects.
            let [one, other] = [first, second].map(|writer| &writer.exchange.request);
            let likeness = (one.bytes == other.bytes, one.target == other.target);
            if second.was_refused && one.bytes == other.bytes {
                continue;
            }
            if seen.insert((&first.shape, &second.shape, likeness)) {
                cases.push(Case::Race([first.name.clone(), second.name.clone()]));
            }
        }
    }
    cases
}

fn shape(Exchange { request, statements, .. }: &Exchange, has_writes: bool) -> String {
    let mut parts = BTreeSet::new();
    if has_writes {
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
