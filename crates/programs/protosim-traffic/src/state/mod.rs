//! Finds the databases of a machine, and reads their committed rows.
//!
//! A server is recognized by the program that listens on a socket. Its own command-line client,
//! which packages and images install next to it, reads the data in a disposable fork of the
//! machine. SQLite has no server and often no client, so its files are read directly.
//!
//! - `server`: finds servers, and a way to log in. `client` runs their client programs.
//! - `postgres`, `mysql`, `redis`, `sqlite`: the queries or the file format of each.
//! - `rows`: the result, which is the same for all.

mod client;
mod mysql;
mod postgres;
mod redis;
mod rows;
mod server;
mod sqlite;

use std::fmt;

use protosim_kernel::{Command, Contents, Machine};

use self::client::Client;
pub use self::rows::{Change, State, Table};
use crate::Traffic;
use crate::wire::Engine;

/// A database on a machine, with the way to read it.
#[derive(Clone)]
pub struct Database {
    /// The name of the machine.
    machine: String,
    /// The database's name within the server, the address of Redis, or the path of the file.
    name: String,
    access: Access,
}

#[derive(Clone)]
enum Access {
    /// This command logs in to the server.
    Client(Engine, Command),
    /// The server refuses all known accounts, or has no client program.
    Failed(Engine, String),
    SqliteFile,
}

/// Why a database cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpError {
    /// Describes the database.
    pub database: String,
    /// Usually the error message of the database's client program.
    pub reason: String,
}

/// Finds the databases of the machine with this name. `fork` is changed, so it must be disposable.
///
/// Passwords are looked for in the `commands` of the machine's services, and in the `traffic`.
pub fn detect(
    name: &str,
    fork: &mut Machine,
    commands: &[&Command],
    traffic: &Traffic,
) -> Vec<Database> {
    let mut found = server::detect(fork, commands, traffic);
    found.extend(sqlite::detect(fork).into_iter().map(|path| (path, Access::SqliteFile)));
    let machine = name.to_owned();
    let database = |(name, access)| Database { machine: machine.clone(), name, access };
    found.into_iter().map(database).collect()
}

impl Database {
    /// The protocol of its server. SQLite has none.
    #[must_use]
    pub const fn engine(&self) -> Option<Engine> {
        match &self.access {
            Access::Client(engine, _) | Access::Failed(engine, _) => Some(*engine),
            Access::SqliteFile => None,
        }
    }

    /// The path of its file, if it is an SQLite database.
    #[must_use]
    pub fn file(&self) -> Option<&str> {
        matches!(self.access, Access::SqliteFile).then_some(&self.name)
    }

    /// Tells its tables from those of a similar database.
    #[must_use]
    pub fn qualifier(&self) -> String {
        format!("{}:{}.", self.machine, self.name)
    }

    /// Reads all rows in a fork of its machine. It has none if it has not been created yet.
    ///
    /// # Errors
    ///
    /// If the server is down, refuses the login or does not answer, or if the file is damaged.
    pub fn dump(&self, mut fork: Machine) -> Result<State, DumpError> {
        let result = match &self.access {
            Access::Client(Engine::Postgres, login) => postgres::dump(&mut fork, login, &self.name),
            Access::Client(Engine::MySql, login) => mysql::dump(&mut fork, login, &self.name),
            Access::Client(Engine::Redis, login) => redis::dump(&mut fork, login),
            Access::Failed(_, reason) => Err(reason.clone()),
            Access::SqliteFile | Access::Client(Engine::Sqlite, _) => {
                sqlite::dump(&mut fork, &self.name)
            }
        };
        result.map_err(|reason| DumpError { database: self.to_string(), reason })
    }
}

impl fmt::Display for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { machine, name, .. } = self;
        match self.engine() {
            Some(engine) => write!(formatter, "{engine} ({name}) on {machine}"),
            None => write!(formatter, "SQLite ({name}) on {machine}"),
        }
    }
}

/// Leaves out the password.
impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl fmt::Display for DumpError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "cannot read {}: {}", self.database, self.reason)
    }
}

impl std::error::Error for DumpError {}

/// The bytes of a file. A missing one is empty.
fn read_file(machine: &mut Machine, path: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    machine.read_tree(path, &mut |_, contents, _| {
        if let Contents::File(image) = contents {
            bytes = image.to_vec();
        }
    });
    bytes
}
