//! What happens on a database connection, in the same terms for all protocols.

use std::collections::BTreeSet;
use std::fmt;

use super::redis_commands;
use crate::sql::{self, Class, Dialect};

/// A family of servers with one wire protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Engine {
    /// PostgreSQL.
    Postgres,
    /// MySQL or MariaDB.
    MySql,
    /// Redis or Valkey.
    Redis,
    /// SQLite, which has no server. Only a plugin can report its statements.
    Sqlite,
}

/// A complete message of a client or a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The client executes a statement.
    Statement(Statement),
    /// The server has finished one.
    Reply(Reply),
    /// The client prepares this SQL, and does not execute it yet.
    Prepare(String),
    /// The client logs in to an SQL server.
    Login {
        /// The protocol.
        engine: Engine,
        /// The name of the account.
        user: String,
        /// Empty if the client names none.
        database: String,
    },
    /// The connection switches to TLS, so no further event follows.
    Encrypted(Engine),
}

/// One execution of an SQL statement or a Redis command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The protocol.
    pub engine: Engine,
    /// Identifies the statement within its connection.
    pub number: u64,
    /// The SQL with its placeholders and without comments, or the name of the command.
    pub text: String,
    /// The bound values as SQL literals, or the arguments of the command.
    pub parameters: Vec<String>,
    /// What the statement does.
    pub kind: Kind,
    /// Whether the statement is part of a transaction that only an explicit commit ends.
    pub in_transaction: bool,
    /// Whether an earlier statement of that transaction is a write.
    pub follows_write: bool,
}

/// What a statement does, as far as its text tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A plain query.
    Read,
    /// `SELECT ... FOR UPDATE`, or another way to take a lock.
    LockingRead,
    /// The statement may change data. Procedures and scripts count as writes.
    Write,
    /// `BEGIN` or `MULTI`.
    Begin,
    /// `COMMIT` or `EXEC`.
    Commit,
    /// `ROLLBACK` or `DISCARD`.
    Rollback,
    /// A setting, a savepoint, a ping or the like.
    Other,
}

/// A value by which a statement chooses rows, or by which a row that it writes refers to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The table, as in [`Statement::tables`].
    pub table: String,
    /// The column that must have the value.
    pub column: String,
    /// The value, without quotes.
    pub value: String,
}

/// The end of a server's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The [`Statement::number`]. An error outside any statement, as in a login, has its own.
    pub statement: u64,
    /// How the statement has ended. An error may follow a success, if the implicit commit fails.
    pub result: Result<Done, DatabaseError>,
}

/// The result of a successful statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// The number of rows that the statement has returned or changed.
    pub rows: Option<u64>,
    /// A summary, such as `UPDATE 1` or `1 row: ann, 100`.
    pub text: String,
}

/// An error that a server has sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabaseError {
    /// The SQLSTATE, or the first word of a Redis error.
    pub code: String,
    /// The name of the violated constraint or unique index.
    pub constraint: Option<String>,
    /// The server's explanation.
    pub message: String,
}

impl Statement {
    /// The statement with its values in place of the placeholders.
    #[must_use]
    pub fn bound(&self) -> String {
        let Some(dialect) = self.dialect() else {
            return format!("{} {}", self.text, self.parameters.join(" ")).trim_end().to_owned();
        };
        let mut in_order = self.parameters.iter();
        let bound = sql::render(&sql::tokens(&self.text, dialect), |token| {
            if token.class != Class::Placeholder {
                return None;
            }
            let value = match token.text[1..].parse::<usize>() {
                Ok(position) => self.parameters.get(position.checked_sub(1)?),
                Err(_) => in_order.next(),
            };
            value.map(String::as_str)
        });
        bound.replace(char::is_control, " ")
    }

    /// The bound statement for a report. Of a long list of columns, it keeps only these.
    #[must_use]
    pub fn brief(&self, columns: &BTreeSet<String>) -> String {
        match self.dialect() {
            Some(dialect) => sql::brief(&self.bound(), dialect, columns),
            None => self.bound(),
        }
    }

    /// The statement without its values. It is equal for all executions of one line of code.
    #[must_use]
    pub fn shape(&self) -> String {
        let Some(dialect) = self.dialect() else { return self.text.clone() };
        let shape = sql::render(&sql::tokens(&self.text, dialect), |token| {
            matches!(token.class, Class::Literal | Class::Placeholder).then_some("?")
        });
        // The length of a list, as after `IN`, is data too.
        shape.replace(", ?", "").replace(",?", "")
    }

    /// The tables that it names, or the keys of a Redis command.
    #[must_use]
    pub fn tables(&self) -> BTreeSet<String> {
        match self.dialect() {
            Some(dialect) => sql::tables(&sql::tokens(&self.text, dialect), dialect),
            None => redis_commands::keys(&self.text, &self.parameters),
        }
    }

    /// The statement's conditions `column = value` and `column IN (values)`, and the values that it
    /// writes to columns such as `post_id`. A Redis command has none.
    #[must_use]
    pub fn conditions(&self) -> Vec<Condition> {
        let Some(dialect) = self.dialect() else { return Vec::new() };
        sql::conditions(&sql::tokens(&self.bound(), dialect), dialect)
    }

    /// Whether the statement's success makes writes visible to other connections.
    #[must_use]
    pub const fn commits(&self) -> bool {
        match self.kind {
            Kind::Commit => self.follows_write,
            Kind::Write => !self.in_transaction,
            Kind::Read | Kind::LockingRead | Kind::Begin | Kind::Rollback | Kind::Other => false,
        }
    }

    const fn dialect(&self) -> Option<Dialect> {
        match self.engine {
            Engine::Postgres => Some(Dialect::Postgres),
            Engine::MySql => Some(Dialect::MySql),
            Engine::Sqlite => Some(Dialect::Sqlite),
            Engine::Redis => None,
        }
    }
}

impl Done {
    /// The result of a query. It shows the values only if there is a single row.
    pub(super) fn with_rows(count: u64, first_row: Option<String>) -> Self {
        let text = match (count, first_row) {
            (1, Some(values)) => format!("1 row: {}", values.replace(char::is_control, " ")),
            (1, None) => "1 row".to_owned(),
            _ => format!("{count} rows"),
        };
        Self { rows: Some(count), text }
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Postgres => "PostgreSQL",
            Self::MySql => "MySQL",
            Self::Redis => "Redis",
            Self::Sqlite => "SQLite",
        })
    }
}

impl fmt::Display for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Statement(statement) => statement.fmt(formatter),
            Self::Reply(reply) => reply.fmt(formatter),
            Self::Prepare(sql) => write!(formatter, "prepare {sql}"),
            Self::Login { user, database, .. } if database.is_empty() => {
                write!(formatter, "log in as {user}")
            }
            Self::Login { user, database, .. } => {
                write!(formatter, "log in to {database} as {user}")
            }
            Self::Encrypted(engine) => write!(formatter, "start TLS for {engine}"),
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.bound())
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Ok(done) => formatter.write_str(&done.text),
            Err(error) => error.fmt(formatter),
        }
    }
}

impl fmt::Display for DatabaseError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "error {}: {}", self.code, self.message)
    }
}
