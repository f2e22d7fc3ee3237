//! Follows SQLite's connections, from the statements and errors that a program reports.

use std::collections::BTreeMap;

use super::session::Session;
use super::{DatabaseError, Engine, Event, Statement};
use crate::sql::{self, Dialect, Parsed};

/// The transactions of each connection, by its number.
#[derive(Clone, Debug, Default)]
pub struct SqliteSessions(BTreeMap<u32, Session>);

impl SqliteSessions {
    /// Takes the next statement of a connection, with its values in place.
    pub fn execute(&mut self, connection: u32, sql: &str) -> Statement {
        let session = self.0.entry(connection).or_insert_with(|| Session::new(Engine::Sqlite));
        session.execute(Parsed::new(&sql::tokens(sql, Dialect::Sqlite)), Vec::new());
        let Some(Event::Statement(statement)) = session.events.pop() else {
            unreachable!("it has just been added")
        };
        statement
    }
}

impl DatabaseError {
    /// The error with this message of SQLite. A violated constraint gets the usual SQLSTATE.
    #[must_use]
    pub fn of_sqlite(message: String) -> Self {
        let is_violation = message.contains("constraint failed");
        let constraint = message.split_once("constraint failed: ").map(|(_, name)| name.to_owned());
        let code = if is_violation { "23000" } else { "HY000" };
        Self { code: code.to_owned(), constraint, message }
    }

    /// Whether SQLite has refused a lock. It has only one writer, and cannot always wait for it.
    #[must_use]
    pub fn is_sqlite_busy(&self) -> bool {
        self.message == "database is locked"
    }
}
