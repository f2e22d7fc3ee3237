//! Recognizes the writes that are not the purpose of any request.
//!
//! Many applications touch a session or a token in each request, even in a `GET`. Such a *routine*
//! write would make all requests conflict. Others add to a feed or an audit *log* after their real
//! work, and accept that this may fail.

use std::collections::{BTreeMap, BTreeSet};

use protosim_traffic::wire::{Kind, Statement};

use super::recording::{Exchange, is_sql_write};

/// A write of fewer routes may be just what the suite tests.
const ROUTES_MIN: usize = 4;

/// Last words, and parts of them, in the names of tables for audits, revisions and statistics.
const RECORD_WORDS: [&str; 7] =
    ["action", "activities", "activity", "log", "logs", "stat", "stats"];
const RECORD_STEMS: [&str; 7] =
    ["audit", "changelog", "eventlog", "histor", "logentry", "revision", "statistic"];

#[derive(Debug, Default)]
pub(crate) struct Bookkeeping {
    /// The shapes of the routine writes.
    routine: BTreeSet<String>,
    /// The tables to which the routine writes add rows.
    pub(crate) routine_tables: BTreeSet<String>,
    /// The tables to which requests add rows, but which they never read or update.
    logs: BTreeSet<String>,
    /// The tables whose columns show that they record the changes of others.
    histories: BTreeSet<String>,
}

impl Bookkeeping {
    pub(crate) fn of(exchanges: &[Exchange]) -> Self {
        let mut routes = BTreeMap::<String, BTreeSet<String>>::new();
        let mut of_safe_requests = BTreeMap::new();
        let mut written = BTreeSet::new();
        let mut read = BTreeSet::new();
        for Exchange { request, statements, .. } in exchanges {
            for statement in statements {
                if is_sql_write(statement) {
                    routes.entry(statement.shape()).or_default().insert(request.route());
                    if request.is_safe() {
                        of_safe_requests.insert(statement.shape(), statement);
                    }
                }
                if !is_sql_write(statement) || begins_with(statement, "UPDATE") {
                    // Deleting an object also cleans up the log entries about it.
                    if request.method != "DELETE" {
                        read.extend(statement.tables());
                    }
                } else if begins_with(statement, "INSERT") {
                    written.extend(statement.tables());
                }
            }
        }

        let writing_routes = BTreeSet::from_iter(routes.values().flatten()).len();
        of_safe_requests
            .retain(|shape, _| routes[shape].len() >= ROUTES_MIN.max(writing_routes / 2));
        let inserts = of_safe_requests.values().filter(|write| begins_with(write, "INSERT"));
        Self {
            routine_tables: inserts.flat_map(|insert| insert.tables()).collect(),
            routine: of_safe_requests.into_keys().collect(),
            logs: &written - &read,
            histories: histories(exchanges),
        }
    }

    pub(crate) fn is_log(&self, table: &str) -> bool {
        self.logs.contains(unqualified(table)) || self.keeps_records(table)
    }

    /// Whether a table only keeps track of the real data: audits, revisions or statistics.
    pub(crate) fn keeps_records(&self, table: &str) -> bool {
        let name = unqualified(table);
        has_name_of_records(name) || self.histories.contains(name)
    }

    /// Whether a statement only adds to a log, in a transaction of its own.
    pub(crate) fn is_log_entry(&self, statement: &Statement) -> bool {
        !statement.in_transaction
            && begins_with(statement, "INSERT")
            && statement.tables().is_subset(&self.logs)
    }

    /// Makes a routine write count as a plain read.
    pub(crate) fn discount(&self, statement: &mut Statement) {
        if statement.kind == Kind::Write && self.routine.contains(&statement.shape()) {
            statement.kind = Kind::Read;
        }
    }
}

/// A name such as `package_version` says nothing: that may well be the real data.
fn histories(exchanges: &[Exchange]) -> BTreeSet<String> {
    let statements = exchanges.iter().flat_map(|exchange| &exchange.statements);
    let mut tables = BTreeSet::new();
    for insert in statements.filter(|statement| begins_with(statement, "INSERT")) {
        let shape = insert.shape();
        let has = |columns: [&str; 2]| columns.iter().all(|column| shape.contains(column));
        if has(["old_value", "new_value"]) {
            tables.extend(insert.tables());
        }
        // SQLAlchemy-Continuum numbers its versions in one more table.
        if has(["end_transaction_id", "operation_type"]) {
            tables.extend(insert.tables());
            tables.insert("transaction".to_owned());
        }
    }
    tables
}

/// Only the last word counts. Django begins the name of each table with that of its application.
fn has_name_of_records(table: &str) -> bool {
    let name = table.to_lowercase();
    let word = name.rsplit(['_', '-', ':']).next().unwrap_or_default();
    RECORD_WORDS.contains(&word) || RECORD_STEMS.iter().any(|stem| word.contains(stem))
}

/// The name of a table in statements. In a dump, it may follow a database and a schema.
pub(crate) fn unqualified(table: &str) -> &str {
    table.rsplit('.').next().unwrap_or(table)
}

fn begins_with(statement: &Statement, keyword: &str) -> bool {
    statement.text.split_whitespace().next().is_some_and(|word| word.eq_ignore_ascii_case(keyword))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_keeping_is_told_by_whole_words_or_long_stems() {
        for table in ["django_admin_log", "db:app.public.shop_historicalorder", "repo_stats"] {
            assert!(Bookkeeping::default().keeps_records(table), "{table}");
        }
        for table in [
            "catalog",
            "blog_post",
            "order_status",
            "transaction",
            "log.users",
            "stats_team",
            "package_version",
        ] {
            assert!(!Bookkeeping::default().keeps_records(table), "{table}");
        }
    }
}
