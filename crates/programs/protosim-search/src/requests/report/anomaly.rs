//! The usual name and remedy of what went wrong. The evidence only suggests them, so they never
//! decide a verdict.

use std::collections::BTreeSet;

use protosim_traffic::wire::{DatabaseError, Statement};
use serde_json::Value;

use super::WrongResult;
use crate::requests::compare::{Difference, Mismatch, MismatchKind};
use crate::requests::proxy::{Call, Release, Target};
use crate::requests::trial::Trial;

pub(super) struct Anomaly {
    pub(super) name: &'static str,
    pub(super) remedy: &'static str,
}

const LOST_UPDATE: Anomaly = Anomaly {
    name: "Lost update",
    remedy: "A request writes back what it has read earlier. Save only the columns that it changes, \
             or lock the row first with SELECT ... FOR UPDATE.",
};
const WRONG_COUNT: Anomaly = Anomaly {
    name: "Wrong count",
    remedy: "A number misses one of two changes (a lost update), or counts one twice. Lock its row \
             with SELECT ... FOR UPDATE before you read or count. Or use SET n = n + 1, and only if \
             the statement that it counts has affected a row.",
};
const DUPLICATE: Anomaly = Anomaly {
    name: "Duplicate row",
    remedy: "Both requests see that the work is not done yet, and both do it. Add a unique \
             constraint and handle its violation, or lock the row that the check reads with \
             SELECT ... FOR UPDATE.",
};
const CHECK_THEN_ACT: Anomaly = Anomaly {
    name: "Check-then-act",
    remedy: "Both requests pass a check before either has written. Move the condition into the \
             write (UPDATE ... WHERE) and test the number of affected rows, or lock the checked row \
             with SELECT ... FOR UPDATE. If there is no row yet, rely on a unique constraint.",
};
const WRITE_SKEW: Anomaly = Anomaly {
    name: "Write skew",
    remedy: "Each request relies on rows that the other one changes, adds or deletes. Let both lock \
             a common parent row with SELECT ... FOR UPDATE, state the rule as a constraint or a \
             foreign key, or use SERIALIZABLE transactions and retry them.",
};
const RESURRECTION: Anomaly = Anomaly {
    name: "Deleted row returns",
    remedy: "A request saves an object that the other one has deleted, and its ORM inserts it again. \
             Save only the columns that it changes, or lock the row with SELECT ... FOR UPDATE.",
};
const LOST_WRITE: Anomaly = Anomaly {
    name: "Lost write",
    remedy: "One request deletes or skips a row because of a stale read. Read and write in one \
             transaction, and let both requests lock the parent row with SELECT ... FOR UPDATE.",
};
const PARTIAL_WRITE: Anomaly = Anomaly {
    name: "Partial write",
    remedy: "The request commits its work in several steps, and fails between them. Put all its \
             writes into one transaction.",
};
const REPEATED_WRITE: Anomaly = Anomaly {
    name: "Repeated write",
    remedy: "The application or its driver repeats a statement whose reply was lost. Retry only \
             writes that are idempotent, for example by a unique key that the request chooses once.",
};
const IGNORED_FAILURE: Anomaly = Anomaly {
    name: "Ignored failure",
    remedy: "The response does not depend on this write. Commit it with the others before you \
             respond, and report its failure to the client.",
};
const NO_RECOVERY: Anomaly = Anomaly {
    name: "No recovery",
    remedy: "The request keeps failing, although the database is available. Replace connections \
             that have broken, and put all writes of the request into one transaction.",
};
const VIOLATED_CONSTRAINT: Anomaly = Anomaly {
    name: "Unhandled constraint violation",
    remedy: "The constraint has protected the data. Catch its error and answer as the earlier check \
             would have. For a duplicate key, INSERT ... ON CONFLICT also works.",
};
const ROLLBACK: Anomaly = Anomaly {
    name: "Deadlock or serialization failure",
    remedy: "Retry a transaction that the database has rolled back. To avoid deadlocks, let all \
             requests lock rows in the same order.",
};
const UNHANDLED_CONFLICT: Anomaly = Anomaly {
    name: "Unhandled conflict",
    remedy: "The data has changed between two steps of the request. Lock what it reads, or catch the \
             error and answer with 404 or 409.",
};

/// SQLite has no row locks. But tests often use it in place of the real database.
pub(super) fn adapt(remedy: &str, trial: &Trial) -> String {
    let has_locks = trial.log.calls.iter().any(|call| !call.activity.locks.is_empty());
    if !has_locks || trial.log.is_in_process() {
        return remedy.to_owned();
    }
    remedy.replace("SELECT ... FOR UPDATE", "BEGIN IMMEDIATE")
}

/// Whether a request has followed an update by an insertion, in a table from which the other deletes.
fn saves_deleted_row(trial: &Trial) -> bool {
    let tables = |call: &Call, verb: &str| {
        let statements = call.activity.queries.iter().map(|query| &query.statement);
        let matching = statements.filter(|statement| statement.text.starts_with(verb));
        BTreeSet::from_iter(matching.flat_map(Statement::tables))
    };
    let culprit = trial.log.culprit();
    let saved = &tables(culprit, "UPDATE") & &tables(culprit, "INSERT");
    !saved.is_disjoint(&tables(trial.call(1 - culprit.side), "DELETE"))
}

impl Anomaly {
    pub(super) fn of_race(
        WrongResult { trial, serial, difference, is_skewed, .. }: &WrongResult<'_>,
    ) -> Self {
        let all_succeed = |trial: &Trial| trial.log.calls.iter().all(Call::has_succeeded);
        let kinds = || difference.0.iter().map(|mismatch| &mismatch.kind);
        let is_count = |Mismatch { row, kind, .. }: &Mismatch| {
            let MismatchKind::Changed { expected } = kind else { return false };
            let was_found = |cell| row.get(cell).is_some_and(Value::is_number);
            expected.iter().all(|(cell, value)| value.is_number() && was_found(cell))
        };
        let only_one_may_succeed = !serial.iter().any(all_succeed);
        // Two rival edits may add equal rows to a history, but that is not what is wrong.
        let is_edit = |target: &Target| matches!(target.request.method.as_str(), "PUT" | "PATCH");
        let are_rival_edits = only_one_may_succeed && trial.log.targets.iter().all(is_edit);
        // Below a limit, equal rows are allowed. So a unique constraint would be the wrong remedy.
        let exceeds_limit = only_one_may_succeed && trial.log.targets[0].earlier_calls > 0;
        let may_be_duplicate = !are_rival_edits && !exceeds_limit;
        // The headline describes the first row.
        let leads_with_count = difference.0.first().is_some_and(is_count);
        if !all_succeed(trial) {
            PARTIAL_WRITE
        } else if difference.has_duplicate() && may_be_duplicate && !leads_with_count {
            DUPLICATE
        } else if difference.is_empty() || only_one_may_succeed {
            CHECK_THEN_ACT
        } else if leads_with_count && difference.has_duplicate() {
            WRONG_COUNT
        } else if kinds().any(|kind| matches!(kind, MismatchKind::Extra { .. })) {
            if saves_deleted_row(trial) { RESURRECTION } else { WRITE_SKEW }
        } else if kinds().any(|kind| matches!(kind, MismatchKind::Missing)) {
            LOST_WRITE
        } else if difference.0.iter().all(is_count) {
            WRONG_COUNT
        } else if *is_skewed {
            WRITE_SKEW
        } else {
            LOST_UPDATE
        }
    }

    pub(super) fn of_error(error: Option<&DatabaseError>) -> Self {
        // The classes of SQLSTATE.
        match error.and_then(|error| error.code.get(..2)) {
            Some("23") => VIOLATED_CONSTRAINT,
            Some("40") => ROLLBACK,
            _ => UNHANDLED_CONFLICT,
        }
    }

    pub(super) fn of_interruption(trial: &Trial, difference: &Difference) -> Self {
        if !trial.call(0).has_succeeded() {
            let is_served = |call: &Call| matches!(call.status(), Some(..500));
            return if trial.log.calls.iter().any(is_served) { PARTIAL_WRITE } else { NO_RECOVERY };
        }
        let release = trial.log.hold.as_ref().and_then(|hold| hold.ended);
        let lacks_rows = difference.0.iter().any(|row| matches!(row.kind, MismatchKind::Missing));
        if matches!(release, Some((_, Release::LoseReply))) && !lacks_rows {
            REPEATED_WRITE
        } else {
            IGNORED_FAILURE
        }
    }
}
