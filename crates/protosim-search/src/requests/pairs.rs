//! Chooses the pairs of requests to race, and their order.
//!
//! A writer meets itself, as after a double click, and the next few writers of its test. A unit test
//! often has only one request, so in-process writers also meet those of other tests that work on the
//! same kind of object. Such a request is [borrowed](super::borrowing).
//!
//! Each route gets its most promising pair before any route gets a second one.

use std::collections::{BTreeMap, BTreeSet};

use super::borrowing::{adds_object_of, have_same_ids, have_same_path, share_object};
use super::plan::Writer;
use super::recording::Server;

/// How many later writers of its test each one meets.
const WINDOW: usize = 4;

/// A large suite of unit tests has dozens of shapes for one route, which hardly differ.
const IN_PROCESS_PAIRS_PER_ROUTES: usize = 2;

/// How likely a pair is to show a race, the most likely first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    /// Two different requests of one test name the same object.
    SameObject,
    DoubleClick,
    /// Two requests of different tests are made to name the same object.
    Borrowed,
    SameTables,
    /// The second request probably needs an object that is created after the base.
    Dependent,
}

struct Pair<'a> {
    writers: [&'a Writer<'a>; 2],
    promise: Promise,
}

/// The pairs to race, in order.
pub(super) fn choose<'a>(writers: &'a [Writer<'a>]) -> Vec<[&'a Writer<'a>; 2]> {
    let mut pairs = within_tests(writers);
    if writers.iter().any(|writer| writer.exchange.server == Server::InProcess) {
        pairs.extend(across_tests(writers));
        pairs.sort_by_key(|pair| pair.promise);
        let mut counts = BTreeMap::new();
        pairs.retain(|Pair { writers, promise }| {
            let routes = BTreeSet::from(writers.map(|writer| &writer.route));
            let count = counts.entry((routes, *promise == Promise::DoubleClick)).or_insert(0);
            *count += 1;
            *count <= IN_PROCESS_PAIRS_PER_ROUTES
        });
    }
    pairs.sort_by_key(|pair| pair.promise);

    // A pair counts only for its first route, because the second request may fail without the others.
    let mut turns = BTreeMap::<&String, usize>::new();
    let mut rounds = Vec::new();
    for Pair { writers, promise } in pairs {
        if promise == Promise::Dependent {
            rounds.push((usize::MAX, writers));
        } else {
            let turn = turns.entry(&writers[0].route).or_default();
            rounds.push((*turn, writers));
            *turn += 1;
        }
    }
    // Within a round, the order of the suite saves repetitions of it.
    rounds.sort_by_key(|(round, writers)| (*round, writers.map(|writer| writer.exchange.began)));
    rounds.into_iter().map(|(_, writers)| writers).collect()
}

fn within_tests<'a>(writers: &'a [Writer<'a>]) -> Vec<Pair<'a>> {
    let mut seen = BTreeSet::new();
    let mut pairs = Vec::new();
    for first in writers {
        if first.was_refused {
            continue;
        }
        let later = writers[first.position..].iter().take_while(|second| second.test == first.test);
        let refused = later.clone().skip(1).take_while(|second| second.was_refused).take(WINDOW);
        for second in later.filter(|second| !second.was_refused).take(WINDOW + 1).chain(refused) {
            let [one, other] = [first, second].map(|writer| &writer.exchange.request);
            let is_double_click = one.bytes == other.bytes;
            if !may_conflict(first, second) || second.was_refused && is_double_click {
                continue;
            }
            let between = &writers[first.position..second.position];
            let mut since_base = between.iter().filter(|each| !each.was_refused);
            let promise = if is_double_click {
                Promise::DoubleClick
            } else if since_base.any(|each| adds_object_of(&each.exchange.request, other)) {
                Promise::Dependent
            } else if share_object(one, other) && have_same_ids(one, other) {
                Promise::SameObject
            } else {
                Promise::SameTables
            };
            // Two updates of one object are another case than updates of two objects.
            if seen.insert((&first.shape, &second.shape, promise, have_same_path(one, other))) {
                pairs.push(Pair { writers: [first, second], promise });
            }
        }
    }
    pairs
}

fn across_tests<'a>(writers: &'a [Writer<'a>]) -> Vec<Pair<'a>> {
    let mut shapes = BTreeSet::new();
    let successful = writers.iter().filter(|writer| !writer.was_refused);
    let distinct =
        Vec::from_iter(successful.filter(|each| shapes.insert((&each.route, &each.shape))));
    let mut pairs = Vec::new();
    for (index, first) in distinct.iter().enumerate() {
        for second in &distinct[index + 1..] {
            if first.test != second.test
                && may_conflict(first, second)
                && share_object(&first.exchange.request, &second.exchange.request)
            {
                pairs.push(Pair { writers: [first, second], promise: Promise::Borrowed });
            }
        }
    }
    pairs
}

fn may_conflict(first: &Writer<'_>, second: &Writer<'_>) -> bool {
    match (&first.footprint, &second.footprint) {
        (Some(one), Some(other)) => one.conflicts_with(other) || first.position == second.position,
        _ => true,
    }
}
