//! The points at which it is worth holding a request, so that another one can overtake it.
//!
//! A transaction has two. Before its first write, it has read what it relies on, and has locked
//! nothing. Before its commit, its writes are not yet visible to others. Holding it at its other
//! statements costs ten times as many runs, and hardly ever leaves another state.
//!
//! The exception is a pair whose conflict the application notices, as with a unique revision number.
//! That check may be fooled if the other request comes between two reads.

use std::collections::BTreeSet;

use protosim_kernel::{LockHold, LockKind};
use protosim_traffic::wire::{Engine, Kind, Statement};

use super::bookkeeping::Bookkeeping;
use super::proxy::{Activity, Point, Query};
use super::recording::is_sql_write;

/// The tables of a request.
#[derive(Debug, Default)]
pub(crate) struct Footprint {
    used: BTreeSet<String>,
    written: BTreeSet<String>,
    /// The tables that the request reads without a lock, before a write that no constraint decides.
    checked: BTreeSet<String>,
}

impl Footprint {
    pub(crate) fn of<'a>(statements: impl IntoIterator<Item = &'a Statement>) -> Self {
        let mut footprint = Self::default();
        let mut unlocked_reads = BTreeSet::new();
        let mut is_locked = false;
        for statement in statements {
            let tables = statement.tables();
            is_locked |= statement.kind == Kind::LockingRead;
            if statement.kind == Kind::Read && !is_locked {
                unlocked_reads.extend(tables.iter().cloned());
            } else if statement.kind == Kind::Write && !is_upsert(statement) {
                footprint.checked.append(&mut unlocked_reads);
            }
            if takes_locks(statement) {
                footprint.written.extend(tables.iter().cloned());
            }
            footprint.used.extend(tables);
        }
        footprint
    }

    pub(crate) fn written_tables(&self) -> usize {
        self.written.len()
    }

    /// The tables that one of the two writes, and the other uses.
    pub(crate) fn conflicts<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        self.written.intersection(&other.used).chain(self.used.intersection(&other.written))
    }

    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        self.conflicts(other).next().is_some()
    }

    /// Whether this request relies on an unlocked read that the `other` one could make stale.
    pub(crate) fn has_check_against(&self, other: &Self) -> bool {
        !self.checked.is_disjoint(&other.written)
    }

    /// Whether this request writes a table that it has read without a lock, and that the `other`
    /// one writes too.
    pub(crate) fn may_overwrite(&self, other: &Self) -> bool {
        self.checked.intersection(&other.written).any(|table| self.written.contains(table))
    }
}

fn is_upsert(statement: &Statement) -> bool {
    let text = statement.text.to_uppercase();
    ["ON CONFLICT", "ON DUPLICATE KEY", "INSERT OR "].iter().any(|phrase| text.contains(phrase))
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

/// The points before each transaction of SQLite, unless a plugin has reported its statements.
pub(crate) fn locks(activity: &Activity, kind: LockKind, hold: LockHold) -> Vec<Point> {
    let mut points = Vec::new();
    if activity.queries.iter().any(|query| query.statement.engine == Engine::Sqlite) {
        return points;
    }
    for (&(_, node), &count) in activity.locks.iter().filter(|((own, _), _)| *own == kind) {
        points.extend((0..count).map(|earlier| Point::Lock { node, kind, earlier, hold }));
    }
    points
}

/// The points between the reads of the `own` request that the `other` one could make stale.
pub(crate) fn between_reads(own: &Activity, other: &Activity) -> Vec<Point> {
    let footprint = Footprint::of(other.queries.iter().map(|query| &query.statement));
    let last_write = own.queries.iter().rposition(|query| is_sql_write(&query.statement));
    let conflicts = |index: &usize| {
        let statement = &own.queries[*index].statement;
        statement.kind == Kind::Read && Footprint::of([statement]).conflicts_with(&footprint)
    };
    // Before the first of them, a hold would only give a serial order.
    let reads = (0..last_write.unwrap_or(own.queries.len())).filter(conflicts).skip(1);
    let mut points = Vec::from_iter(reads.map(|index| before(&own.queries, index)));
    points.extend(locks(own, LockKind::Read, LockHold::Refuse).into_iter().skip(1));
    points
}

/// The points before the transactions of a request that has read something earlier. A transaction of
/// SQLite keeps others from writing as soon as it has read, so the other request can only come here.
pub(crate) fn before_transactions(own: &Activity) -> Vec<Point> {
    let kind = |index: usize| own.queries[index].statement.kind;
    let later = (0..own.queries.len()).skip_while(|index| kind(*index) != Kind::Read);
    let beginnings = later.filter(|index| kind(*index) == Kind::Begin);
    beginnings.map(|index| before(&own.queries, index)).collect()
}

/// Where to hold the `own` request for the `other` one. Both activities come from running alone.
pub(crate) fn for_race(own: &Activity, other: &Activity, bookkeeping: &Bookkeeping) -> Vec<Point> {
    let footprint = Footprint::of(other.queries.iter().map(|query| &query.statement));
    let mut points = Vec::new();
    // The connections whose transaction has a point already.
    let mut writing = BTreeSet::new();
    let mut has_conflicted = false;
    for (index, Query { statement, link, .. }) in own.queries.iter().enumerate() {
        let conflicts = Footprint::of([statement]).conflicts_with(&footprint);
        let is_point = if matches!(statement.kind, Kind::Commit | Kind::Rollback) {
            writing.remove(link) && statement.kind == Kind::Commit
        } else if conflicts && takes_locks(statement) {
            let is_first = !statement.in_transaction || writing.insert(*link);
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
    let write_locks = locks(own, LockKind::Write, LockHold::Refuse);
    let is_opaque = first_write.is_none() && write_locks.is_empty();
    points.extend(write_locks);
    if is_opaque && (points.is_empty() || own.packets > own.queries.len()) {
        points.extend((0..own.packets).map(|earlier| Point::Packet { earlier }));
    }
    points
}
