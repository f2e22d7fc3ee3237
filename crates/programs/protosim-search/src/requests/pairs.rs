//! Chooses the pairs of requests to race, and their order.
//!
//! Two requests are worth a race if one writes a table that the other uses. The first of a pair is its
//! *host*: both run in the state before it. A unit test often has only one request, so an in-process
//! request also meets those of other tests, which are [borrowed](super::borrowing).
//!
//! The pairs come in rounds. Each route first gets its double click, then its most promising pair,
//! then its limit and its other double clicks, and then one more pair in each round.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::run::PairReason;

use super::borrowing::{adds_object_of, have_same_ids, have_same_path, share_object};
use super::plan::{Candidate, Role};
use super::points::Footprint;
use super::recording::Server;

/// How many later writers of its test each one meets, even if they use other rows.
const WINDOW: usize = 4;

/// How many later writers of its test each one meets, if they use the same rows.
const WIDE_WINDOW: usize = 64;

/// How many pairs of the same two shapes are examined. A suite may send thousands of similar requests.
const TRIES_MAX: usize = 32;

/// A large suite of unit tests has dozens of shapes for one route, which hardly differ. So two routes
/// get only a few pairs. But a form may have several actions, each of which needs its double click.
const IN_PROCESS_ATTEMPTS_MAX: usize = 3;
const IN_PROCESS_DOUBLE_CLICKS_MAX: usize = 5;

/// The number of pairs grows with the square of the routes. This many for each are kept.
const ROUNDS_MAX: usize = 16;

/// The round of limits, refusals and further double clicks, and that of the requests that only read.
const LIMIT_ROUND: usize = 2;
const READER_ROUND: usize = 4;

pub(super) struct Pair<'a> {
    pub(super) requests: [&'a Candidate<'a>; 2],
    pub(super) reason: PairReason,
    /// Whether the second request probably needs an object that is created after the base.
    is_dependent: bool,
    /// Whether one of the two requests reads a table and then writes it, while the other writes it
    /// too.
    may_lose_update: bool,
}

impl<'a> Pair<'a> {
    const fn new(requests: [&'a Candidate<'a>; 2], reason: PairReason) -> Self {
        Self { requests, reason, is_dependent: false, may_lose_update: false }
    }

    /// `None` if the two have no table in common.
    fn by_data(requests @ [host, guest]: [&'a Candidate<'a>; 2]) -> Option<Self> {
        let [one, other] = requests.map(|each| &*each.exchange.request);
        let is_borrowed = host.test != guest.test;
        let is_same_path = share_object(one, other) && (is_borrowed || have_same_ids(one, other));
        let (Some(own), Some(others)) = (&host.footprint, &guest.footprint) else {
            let reason = if is_same_path { PairReason::SameRows } else { PairReason::SameTables };
            return (is_same_path || !is_borrowed).then(|| Self::new(requests, reason));
        };

        let tables = Vec::from_iter(own.conflicts(others));
        if tables.is_empty() {
            return None;
        }
        let share_rows = is_same_path
            || is_borrowed && guest.lookups.can_take_object_of(&host.lookups)
            || tables.iter().any(|table| host.lookups.share_rows(&guest.lookups, table));
        let reason = if !share_rows {
            PairReason::SameTables
        } else if own.has_check_against(others) || others.has_check_against(own) {
            PairReason::UnlockedCheck
        } else {
            PairReason::SameRows
        };
        let may_lose_update = own.may_overwrite(others) || others.may_overwrite(own);
        Some(Self { may_lose_update, ..Self::new(requests, reason) })
    }

    fn routes(&self) -> [&'a String; 2] {
        self.requests.map(|each| &each.route)
    }

    /// Orders the pairs, the most promising first.
    fn rank(&self) -> impl Ord + use<> {
        let [host, guest] = self.requests;
        let is_backwards = guest.position < host.position;
        let is_borrowed = host.test != guest.test;
        (self.is_dependent, self.reason, !self.may_lose_update, is_borrowed, is_backwards)
    }
}

/// The pairs to race, in order, and the number of those that are left out.
pub(super) fn choose<'a>(
    writers: &'a [Candidate<'a>],
    readers: &'a [Candidate<'a>],
) -> (Vec<Pair<'a>>, usize) {
    let is_in_process = writers.iter().any(|each| each.exchange.server == Server::InProcess);
    let mut shapes = BTreeSet::new();
    let successful = writers.iter().filter(|each| each.role == Role::Writer);
    let distinct =
        Vec::from_iter(successful.filter(|each| shapes.insert((&each.route, &each.shape))));

    let mut pairs = double_clicks_and_limits(&distinct);
    pairs.extend(within_tests(writers, is_in_process));
    if is_in_process {
        pairs.extend(across_tests(&distinct));
    }
    pairs.extend(with_readers(&distinct, readers));
    pairs.sort_by_key(Pair::rank);

    let all = pairs.len();
    let mut rounds = in_rounds(in_attempts(pairs, is_in_process));
    rounds.retain(|(round, _)| *round < ROUNDS_MAX);
    // Within a round, the order of the suite saves repetitions of it.
    rounds.sort_by_key(|(round, pair)| (*round, pair.requests.map(|each| each.exchange.began)));
    let left_out = all - rounds.len();
    (rounds.into_iter().map(|(_, pair)| pair).collect(), left_out)
}

/// Lets a route meet all its equally promising partners before it meets one of them again.
fn in_attempts(pairs: Vec<Pair<'_>>, is_in_process: bool) -> Vec<Pair<'_>> {
    let mut counts = BTreeMap::new();
    let mut attempts = Vec::new();
    for pair in pairs {
        let kind = (!pair.reason.is_by_data()).then_some(pair.reason);
        let count = counts.entry((BTreeSet::from(pair.routes()), kind)).or_insert(0);
        *count += 1;
        let is_double_click = pair.reason == PairReason::DoubleClick;
        let most =
            if is_double_click { IN_PROCESS_DOUBLE_CLICKS_MAX } else { IN_PROCESS_ATTEMPTS_MAX };
        if *count <= most || !is_in_process {
            attempts.push((*count, pair));
        }
    }
    attempts.sort_by_key(|(attempt, pair)| (pair.is_dependent, pair.reason, *attempt));
    attempts.into_iter().map(|(_, pair)| pair).collect()
}

/// Gives each pair the first round in which one of its routes has no such pair yet.
fn in_rounds(pairs: Vec<Pair<'_>>) -> Vec<(usize, Pair<'_>)> {
    let mut turns = BTreeMap::<_, usize>::new();
    let mut rounds = Vec::new();
    for pair in pairs {
        let kind = (!pair.reason.is_by_data()).then_some(pair.reason);
        let mut turn = usize::MAX;
        for route in BTreeSet::from(pair.routes()) {
            let taken = turns.entry((route, kind)).or_default();
            turn = turn.min(*taken);
            *taken += 1;
        }
        let round = match pair.reason {
            PairReason::DoubleClick if turn == 0 => 0,
            PairReason::DoubleClick => LIMIT_ROUND,
            PairReason::Limit | PairReason::Refusal => LIMIT_ROUND + turn,
            PairReason::UnlockedCheck | PairReason::SameRows | PairReason::SameTables => 1 + turn,
            PairReason::Reader | PairReason::Stored => READER_ROUND + turn,
        };
        rounds.push((round, pair));
    }
    rounds
}

fn double_clicks_and_limits<'a>(distinct: &[&'a Candidate<'a>]) -> Vec<Pair<'a>> {
    let mut pairs = Vec::new();
    let mut limited = BTreeSet::new();
    // A request that writes little has often only recorded a failure, such as a wrong answer.
    let mut writers = distinct.to_vec();
    writers.sort_by_key(|each| Reverse(each.footprint.as_ref().map(Footprint::written_tables)));
    for writer in writers {
        pairs.push(Pair::new([writer; 2], PairReason::DoubleClick));
        // Repeating a request of another method has no further effect.
        let can_add_up = ["POST", "PATCH"].contains(&writer.exchange.request.method.as_str());
        let has_check = writer.footprint.as_ref().is_none_or(|own| own.has_check_against(own));
        if can_add_up && has_check && limited.insert(&writer.route) {
            pairs.push(Pair::new([writer; 2], PairReason::Limit));
        }
    }
    pairs
}

fn within_tests<'a>(writers: &'a [Candidate<'a>], is_in_process: bool) -> Vec<Pair<'a>> {
    let mut seen = BTreeSet::new();
    let mut pairs = Vec::new();
    let mut add = |pair: Pair<'a>| {
        let [host, guest] = pair.requests;
        // Two updates of one object are another case than updates of two objects.
        let is_same_path = have_same_path(&host.exchange.request, &guest.exchange.request);
        if seen.insert((&host.shape, &guest.shape, pair.reason, pair.is_dependent, is_same_path)) {
            pairs.push(pair);
        }
    };
    let mut shapes = BTreeSet::new();
    let mut tries = BTreeMap::new();
    for first in writers.iter().filter(|each| each.role == Role::Writer) {
        let is_double_clicked = shapes.insert((&first.route, &first.shape));
        let is_equal =
            |other: &Candidate<'_>| other.exchange.request.bytes == first.exchange.request.bytes;
        let later = writers[first.position + 1..].iter().take_while(|each| each.test == first.test);

        // If a test fills something up, this is the last request that succeeds.
        for refused in later.clone().take_while(|each| each.role == Role::Refused).take(WINDOW) {
            if !(is_double_clicked && is_equal(refused)) {
                add(Pair::new([first, refused], PairReason::Refusal));
            }
        }

        let others = later.filter(|each| each.role == Role::Writer && !is_equal(each));
        for (distance, second) in others.take(WIDE_WINDOW).enumerate() {
            let is_same_path = first.exchange.request.path() == second.exchange.request.path();
            let count = tries.entry((&first.shape, &second.shape, is_same_path)).or_insert(0);
            *count += 1;
            if *count > TRIES_MAX {
                continue;
            }
            let Some(mut pair) = Pair::by_data([first, second]) else { continue };
            if distance >= WINDOW && pair.reason == PairReason::SameTables {
                continue;
            }
            let mut since_base = writers[first.position..second.position].iter();
            pair.is_dependent = since_base.any(|each| {
                each.role == Role::Writer
                    && adds_object_of(&each.exchange.request, &second.exchange.request)
            });
            add(pair);
            // The state before the later request has the objects of both.
            if is_in_process && let Some(backwards) = Pair::by_data([second, first]) {
                add(backwards);
            }
        }
    }
    pairs
}

/// Each of the two is the host once, because a request may work in only one of the two states.
fn across_tests<'a>(distinct: &[&'a Candidate<'a>]) -> Vec<Pair<'a>> {
    let mut pairs = Vec::new();
    for &host in distinct {
        let guests = distinct.iter().filter(|guest| guest.test != host.test);
        pairs.extend(guests.filter_map(|&guest| Pair::by_data([host, guest])));
    }
    pairs
}

/// A request that only reads can fail if its rows change between two of its statements. So each such
/// route meets one writer, and at best a deletion.
fn with_readers<'a>(distinct: &[&'a Candidate<'a>], readers: &'a [Candidate<'a>]) -> Vec<Pair<'a>> {
    let mut pairs = Vec::new();
    for reader in readers {
        let is_in_process = reader.exchange.server == Server::InProcess;
        let hosts = distinct.iter().filter(|host| {
            let pair = Pair::by_data([host, reader]);
            (is_in_process || host.test == reader.test)
                && host.footprint.is_some()
                && pair.is_some_and(|pair| pair.reason != PairReason::SameTables)
        });
        let best = hosts.min_by_key(|host| host.exchange.request.method != "DELETE");
        pairs.extend(best.map(|&host| Pair::new([host, reader], PairReason::Reader)));
    }
    pairs
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::Time;

    use crate::requests::plan::Plan;
    use crate::requests::recording::{Exchange, Recording};
    use crate::requests::testing::exchange;

    const RENAME: &str = "SELECT * FROM posts WHERE id = 1; UPDATE posts SET n = 0 WHERE id = 1";
    const BOOK: &str = "SELECT count(*) FROM seats; INSERT INTO seats VALUES (1)";

    /// The planned pairs of requests, each of which comes with the name of its test.
    fn plan(tests: Vec<(&str, Exchange)>) -> Vec<String> {
        let exchanges = (1..).zip(tests).map(|(ns, (test, mut exchange))| {
            exchange.test = Some(test.to_owned());
            exchange.began = Time::from_ns(ns);
            exchange
        });
        let plan = Plan::of(&Recording { exchanges: exchanges.collect(), ..Recording::default() });
        plan.pairs.iter().map(|pair| format!("{:?}: {}", pair.reason, pair.title())).collect()
    }

    #[test]
    fn double_clicks_come_first_and_then_the_pairs_that_share_rows() {
        let pairs = plan(vec![
            ("a", exchange("PUT /posts/1", RENAME)),
            ("b", exchange("PUT /feeds", "UPDATE posts SET seen = 1")),
            ("c", exchange("PUT /likes post=7", "UPDATE posts SET n = n + 1 WHERE id = 7")),
            ("d", exchange("PUT /users/1", "UPDATE users SET name = 'a' WHERE id = 1")),
        ]);
        assert!(pairs[..4].iter().all(|pair| pair.starts_with("DoubleClick")), "{pairs:#?}");
        assert!(pairs[4..6].contains(&"UnlockedCheck: PUT /posts/* #1 and PUT /likes #1".into()));
        assert!(!pairs[4..].iter().any(|pair| pair.contains("users")), "{pairs:#?}");
    }

    #[test]
    fn last_request_before_a_refusal_is_raced() {
        let book = || exchange("POST /seats", BOOK);
        let mut refused = exchange("POST /seats", "SELECT count(*) FROM seats");
        refused.status = Some(409);
        assert_eq!(
            plan(vec![("a", book()), ("a", book()), ("a", refused)]),
            [
                "DoubleClick: POST /seats #1",
                "Limit: POST /seats #1",
                "Refusal: POST /seats #2 and POST /seats #3"
            ]
        );
    }

    #[test]
    fn reader_of_several_statements_meets_the_deletion_of_its_object() {
        let twice = "SELECT 1 FROM posts WHERE id = 2; SELECT n FROM posts WHERE id = 2";
        let pairs = plan(vec![
            ("a", exchange("PUT /posts/1", RENAME)),
            ("b", exchange("DELETE /posts/1", "DELETE FROM posts WHERE id = 1")),
            ("c", exchange("GET /posts/2", twice)),
        ]);
        assert_eq!(pairs.last().unwrap(), "Reader: DELETE /posts/* #1 and GET /posts/* #1");
    }
}
