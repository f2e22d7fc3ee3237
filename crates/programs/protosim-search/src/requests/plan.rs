//! Chooses the cases of a recording. Each becomes one seed.
//!
//! Both requests of a pair are sent in the state before the first one. The races come first, and
//! then the interruptions.
//!
//! A *fixture* is a request that resets the application between tests. It is never raced, and no
//! pair reaches across it. Requests of the same *shape* run the same code, and are tried only once.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::Time;
use protosim_engine::format::counted;
use protosim_engine::run::{PairReason, PairResult, RequestPair};
use protosim_traffic::wire::{Kind, Statement};
use serde::{Deserialize, Serialize};

use super::lookups::Lookups;
use super::pairs::{self, Pair};
use super::points::Footprint;
use super::recording::{Exchange, Recording, Server, is_sql_write};

/// `protosim test` runs the double clicks, and this many other cases for each route. It runs at least
/// `FIRST_CASES_MIN` in all.
const FIRST_CASES_PER_ROUTE: usize = 3;
const FIRST_CASES_MIN: usize = 24;

const RESET_WORDS: [&str; 10] = [
    "reset", "flush", "truncate", "wipe", "purge", "clear", "cleanup", "seed", "fixtures",
    "teardown",
];

/// The value of `cluster.experiment` in a scenario. It names a request by its route and its number
/// among those with that route, so that a stored failure survives most changes of the suite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Case {
    Race([String; 2]),
    /// Repeats a request until it is refused, and then races the last one that has succeeded.
    Limit(String),
    Interrupt(String),
    /// Only reports that the recording has nothing to race.
    Record,
}

#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) cases: Vec<Case>,
    /// Describes each of the first cases, which are the races.
    pub(crate) pairs: Vec<RequestPair>,
    /// The name of each exchange.
    pub(crate) names: Vec<String>,
    /// The same names with any secrets in their routes, as the scenarios of version 0.2.0 have them.
    pub(crate) plain_names: Vec<String>,
    /// The test of each exchange that a case may have, by their indexes.
    pub(crate) tests: BTreeMap<usize, usize>,
    /// The tables that any request has used.
    pub(crate) tables: BTreeSet<String>,
    /// The routes that have written.
    pub(crate) routes: BTreeSet<String>,
    /// Describes the plan in the summary of a sweep.
    pub(crate) notes: BTreeSet<String>,
    /// What none of the plan's cases can check.
    pub(crate) caveat: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Writer,
    /// Tests often show that a request is refused after another one. Those two are worth a race.
    Refused,
    Reader,
}

/// A recorded request that a case may have.
pub(super) struct Candidate<'a> {
    /// The request's index among all exchanges.
    index: usize,
    /// The number of earlier candidates that are no readers.
    pub(super) position: usize,
    name: &'a String,
    pub(super) exchange: &'a Exchange,
    pub(super) route: String,
    /// Differs between tests.
    pub(super) test: usize,
    pub(super) role: Role,
    pub(super) shape: String,
    /// `None` if the request's writes are invisible, as with a server that uses SQLite.
    pub(super) footprint: Option<Footprint>,
    pub(super) lookups: Lookups,
}

impl Case {
    fn of(pair: &RequestPair) -> Self {
        if pair.reason == PairReason::Limit {
            Self::Limit(pair.requests[0].clone())
        } else {
            Self::Race(pair.requests.clone())
        }
    }
}

impl Plan {
    /// All pairs, of which that of this case has a `result`.
    pub(crate) fn pairs_with(&self, case: &Case, result: PairResult) -> Vec<RequestPair> {
        let mut pairs = self.pairs.clone();
        let position = self.cases.iter().position(|own| own == case);
        if let Some(pair) = position.and_then(|index| pairs.get_mut(index)) {
            pair.result = result;
            return pairs;
        }
        // The plan of a fixed application may lack the case of a stored failure.
        let (requests, reason) = match case {
            Case::Race(requests) => (requests.clone(), PairReason::Stored),
            Case::Limit(name) => ([name.clone(), name.clone()], PairReason::Limit),
            Case::Interrupt(_) | Case::Record => return pairs,
        };
        pairs.push(RequestPair { requests, reason, result });
        pairs
    }

    pub(crate) fn of(recording: &Recording) -> Self {
        let names = names(&recording.exchanges);
        let statements = recording.exchanges.iter().flat_map(|exchange| &exchange.statements);
        let tables = statements.flat_map(Statement::tables).collect();
        let (candidates, fixtures) = candidates(recording, &names, &tables);
        let tests = candidates.iter().map(|each| (each.index, each.test)).collect();
        let (readers, writers): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|each| each.role == Role::Reader);

        let (pairs, left_out) = pairs::choose(&writers, &readers);
        let describe = |Pair { requests, reason, .. }: Pair<'_>| RequestPair {
            requests: requests.map(|each| each.name.clone()),
            reason,
            result: PairResult::Untried,
        };
        let pairs = Vec::from_iter(pairs.into_iter().map(describe));
        let mut cases = Vec::from_iter(pairs.iter().map(Case::of));
        let mut size = format!(
            "plan: {} of {} requests may write, which gives {} pairs",
            writers.len(),
            names.len(),
            cases.len(),
        );

        let mut notes = BTreeSet::new();
        if left_out > 0 {
            let pairs = counted(left_out as u64, "similar or unlikely pair");
            notes.insert(format!("skipped: {pairs}"));
        }
        let successful = writers.iter().filter(|writer| writer.role == Role::Writer);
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
        Self { cases, pairs, names, tests, tables, routes, notes, ..Self::default() }
    }
}

/// How many cases `protosim test` runs by default.
pub(crate) fn first_cases(cases: &[Case]) -> usize {
    let mut routes = BTreeSet::new();
    let mut double_clicks = 0;
    for case in cases {
        if let Case::Race([first, second]) = case {
            double_clicks += usize::from(first == second);
            routes.insert(first.rsplit_once(" #").map(|(route, _)| route));
        }
    }
    (double_clicks + FIRST_CASES_PER_ROUTE * routes.len()).max(FIRST_CASES_MIN).min(cases.len())
}

/// The route of each exchange, with its number among those of that route.
pub(super) fn names(exchanges: &[Exchange]) -> Vec<String> {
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

/// The requests that may have written, one reader of each route, and the routes of the fixtures.
fn candidates<'a>(
    recording: &'a Recording,
    names: &'a [String],
    tables: &BTreeSet<String>,
) -> (Vec<Candidate<'a>>, BTreeSet<String>) {
    let direct = recording.direct.iter().filter(|(_, statement)| empties_table(statement));
    let mut resets: Vec<_> = direct.map(|(time, _)| *time).collect();
    let mut fixtures = BTreeSet::new();
    let mut candidates = Vec::new();
    let mut position = 0;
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
        let Some(role) = role(exchange) else { continue };
        let route = exchange.request.route();
        // A function of the database may write, and so may a commit that the test has replaced. So
        // each route gets one chance.
        let seems_to_read =
            role == Role::Reader || role == Role::Writer && exchange.has_only_read();
        if seems_to_read && !tried.insert(route.clone()) {
            continue;
        }
        if role != Role::Reader && is_fixture(exchange, recording) {
            fixtures.insert(route);
            resets.push(exchange.began);
            continue;
        }
        let is_visible = seems_to_read || exchange.statements.iter().any(is_sql_write);
        candidates.push(Candidate {
            index,
            position,
            name,
            exchange,
            route,
            test: resets.iter().filter(|time| **time < exchange.began).count(),
            role,
            shape: shape(exchange),
            footprint: (is_visible && role != Role::Refused)
                .then(|| Footprint::of(&exchange.statements)),
            lookups: Lookups::of(&exchange.request, &exchange.statements, tables),
        });
        position += usize::from(role != Role::Reader);
    }
    (candidates, fixtures)
}

fn role(exchange: &Exchange) -> Option<Role> {
    if exchange.is_reader() {
        // A single statement sees a consistent state.
        let reads = exchange.statements.iter().filter(|each| !each.tables().is_empty());
        (exchange.has_succeeded() && reads.count() > 1).then_some(Role::Reader)
    } else if exchange.has_succeeded() {
        Some(Role::Writer)
    } else {
        matches!(exchange.status, Some(400 | 402 | 403 | 409 | 412 | 422)).then_some(Role::Refused)
    }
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
