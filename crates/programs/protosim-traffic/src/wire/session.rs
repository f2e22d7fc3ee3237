//! The part of a decoder that all protocols share: it numbers statements, tracks the transaction,
//! and collects events.

use super::{DatabaseError, Done, Engine, Event, Kind, Reply, Statement};
use crate::sql::Parsed;

/// The credentials that a client has sent. Only Redis has the password in clear text.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Account {
    pub(crate) user: String,
    pub(crate) password: String,
}

/// What is worth remembering after a connection has ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fact {
    LoggedIn(Account),
    /// The client has inserted rows into the database with this name.
    Filled(String),
    /// Statements were missed, for this reason.
    Undecoded(&'static str),
}

#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) engine: Engine,
    /// The events of the current packet.
    pub(super) events: Vec<Event>,
    /// What the current packet has revealed.
    pub(super) facts: Vec<Fact>,
    /// The database of the login, until the first insertion.
    unfilled: Option<String>,
    /// Without autocommit, each statement begins a transaction if none is open.
    pub(super) autocommits: bool,
    last_number: u64,
    in_transaction: bool,
    has_written: bool,
}

impl Session {
    pub(super) const fn new(engine: Engine) -> Self {
        Self {
            engine,
            events: Vec::new(),
            facts: Vec::new(),
            unfilled: None,
            autocommits: true,
            last_number: 0,
            in_transaction: false,
            has_written: false,
        }
    }

    pub(super) fn log_in(&mut self, user: String, database: String) {
        self.facts.push(Fact::LoggedIn(Account { user: user.clone(), password: String::new() }));
        if !database.is_empty() {
            self.unfilled = Some(database.clone());
        }
        self.events.push(Event::Login { engine: self.engine, user, database });
    }

    /// Reports a statement, and returns its number.
    pub(super) fn execute(
        &mut self,
        Parsed { text, kind }: Parsed,
        parameters: Vec<String>,
    ) -> u64 {
        // Many drivers prepare and execute in one packet.
        self.events.pop_if(|event| matches!(event, Event::Prepare(sql) if *sql == text));
        if text.split(' ').next().is_some_and(|verb| verb.eq_ignore_ascii_case("INSERT")) {
            self.facts.extend(self.unfilled.take().map(Fact::Filled));
        }
        let number = self.next_number();
        let in_transaction = self.in_transaction || !self.autocommits;
        self.events.push(Event::Statement(Statement {
            engine: self.engine,
            number,
            text,
            parameters,
            kind,
            in_transaction,
            follows_write: self.has_written,
        }));

        // A pipelining client sends more before the server has reported its status, so predict it.
        match kind {
            Kind::Begin => self.set_in_transaction(true),
            Kind::Commit | Kind::Rollback => self.set_in_transaction(false),
            Kind::Write => self.has_written = in_transaction,
            Kind::Read | Kind::LockingRead | Kind::Other => {}
        }
        number
    }

    pub(super) fn succeed(&mut self, statement: u64, done: Done) {
        self.events.push(Event::Reply(Reply { statement, result: Ok(done) }));
    }

    pub(super) fn fail(&mut self, statement: Option<u64>, error: DatabaseError) {
        let statement = statement.unwrap_or_else(|| self.next_number());
        self.events.push(Event::Reply(Reply { statement, result: Err(error) }));
    }

    pub(super) const fn set_in_transaction(&mut self, is_open: bool) {
        self.in_transaction = is_open;
        self.has_written &= is_open;
    }

    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}
