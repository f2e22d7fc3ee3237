//! The points at which it is worth holding a request, so that another one can overtake it.
//!
//! A transaction has two. Before its first write, it has read what it relies on, and has locked
//! nothing. Before its commit, its writes are not yet visible to others. Holding it at its other
//! statements costs ten times as many runs, and hardly ever leaves another state.

use std::collections::BTreeSet;

use protosim_kernel::LockHold;
use protosim_traffic::wire::{Kind, Statement};

use super::bookkeeping::Bookkeeping;
use super::proxy::{Activity, Point, Query};
use super::recording::is_sql_write;

/// The tables of a request.
#[derive(Debug, Default)]
pub(crate) struct Footprint {
    used: BTreeSet<String>,
    written: BTreeSet<String>,
}

impl Footprint {
    pub(crate) fn of<'a>(statements: impl IntoIterator<Item = &'a Statement>) -> Self {
        let mut footprint = Self::default();
        for statement in statements {
            let tables = statement.tables();
            if takes_locks(statement) {
                footprint.written.extend(tables.iter().cloned());
            }
            footprint.used.extend(tables);
        }
        footprint
    }

    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        !self.written.is_disjoint(&other.used) || !self.used.is_disjoint(&other.written)
    }
}

const fn takes_locks(statement: &Statement) -> bool {
    matches!(statement.kind, Kind::Write | Kind::LockingRead)
}

/// The point before the query with this index.
pub(crate) fn before(queries: &[Query], index: usize) -> Point {
    let shape = queries[index].statement.shape();
    let earlier = queries[..index].iter().filter(|query| query.statement.shape() == shape).count();
    Point::Statement { shape, earlier }
}

/// The points before each write transaction of SQLite.
pub(crate) fn locks(activity: &Activity, hold: LockHold) -> impl Iterator<Item = Point> {
    activity.locks.iter().flat_map(move |(&node, &count)| {
        (0..count).map(move |earlier| Point::Lock { node, earlier, hold })
    })
}

/// Where to hold the `own` request for the `other` one. Both activities come from running alone.
pub(crate) fn for_race(own: &Activity, other: &Activity, bookkeeping: &Bookkeeping) -> Vec<Point> {
    let footprint = Footprint::of(other.queries.iter().map(|query| &query.statement));
    let mut points = Vec::new();
    // The connections whose transaction has a point already.
    let mut writing = BTreeSet::new();
    let mut has_conflicted = false;
    for (index, Query { statement, connection, .. }) in own.queries.iter().enumerate() {
        let conflicts = Footprint::of([statement]).conflicts_with(&footprint);
        let is_point = if matches!(statement.kind, Kind::Commit | Kind::Rollback) {
            writing.remove(connection) && statement.kind == Kind::Commit
        } else if conflicts && takes_locks(statement) {
            let is_first = !statement.in_transaction || writing.insert(*connection);
            // Before its first conflict, a hold would only give a serial order.
            is_first && has_conflicted
        } else {
            false
        };
        if is_point && (points.is_empty() || !bookkeeping.is_log_entry(statement)) {
            points.push(before(&own.queries, index));
        }
        has_conflicted |= conflicts;
    }

    // What it relies on may also come from a cache or a file, or be deleted by a cascade.
    let first_write = own.queries.iter().position(|query| is_sql_write(&query.statement));
    if points.is_empty() {
        points.extend(first_write.map(|index| before(&own.queries, index)));
    }
    points.extend(locks(own, LockHold::Refuse));
    let is_opaque = first_write.is_none() && own.locks.is_empty();
    if is_opaque && (points.is_empty() || own.packets > own.queries.len()) {
        points.extend((0..own.packets).map(|earlier| Point::Packet { earlier }));
    }
    points
}
