//! PostgreSQL's protocol, version 3: <https://www.postgresql.org/docs/current/protocol.html>.
//!
//! A client either sends SQL in a `Query`, or uses three steps: `Parse` names a statement, `Bind`
//! makes a *portal* from it and its values, and `Execute` runs the portal. The server answers in
//! order. After an error, it skips everything up to the next `Sync`.

mod values;

use std::collections::{BTreeMap, VecDeque};

use super::decoder::{MALFORMED, Stop};
use super::session::Session;
use super::{DatabaseError, Done, Engine, Event, Kind};
use crate::Side;
use crate::bytes::{Reader, printable};
use crate::sql::{self, Dialect, Parsed};

#[derive(Clone, Debug, Default)]
pub(super) struct Postgres {
    phase: Phase,
    prepared: BTreeMap<String, Prepared>,
    portals: BTreeMap<String, (Parsed, Vec<String>)>,
    /// What the server still has to answer, oldest first.
    pending: VecDeque<Pending>,
    /// The statement that has completed since the last `Sync`. Its implicit commit can still fail.
    last_completed: Option<u64>,
    /// The size of the current result so far.
    rows: u64,
    first_row: Option<String>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Startup,
    /// The client has asked for encryption, and the server answers with a single byte.
    Negotiation,
    Messages,
}

#[derive(Clone, Debug)]
struct Prepared {
    sql: Parsed,
    /// The OIDs of the types of the prepared statement's parameters, as far as either side has
    /// named them.
    types: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pending {
    /// The statement with this number.
    Statement(u64),
    /// The parameter types of the prepared statement with this name.
    Description(String),
    Sync,
}

impl Postgres {
    /// Consumes one message.
    pub(super) fn read(
        &mut self,
        side: Side,
        input: &mut Reader<'_>,
        session: &mut Session,
    ) -> Result<(), Stop> {
        let handled = match (self.phase, side) {
            (Phase::Startup, Side::Client) => self.on_startup(body(input)?, session),
            (Phase::Negotiation, Side::Server) => {
                if matches!(input.byte().ok_or(Stop::Incomplete)?, b'S' | b'G') {
                    session.events.push(Event::Encrypted(Engine::Postgres));
                    return Err(Stop::Opaque("TLS"));
                }
                self.phase = Phase::Startup;
                Some(())
            }
            (_, Side::Client) => {
                self.on_request(input.byte().ok_or(Stop::Incomplete)?, body(input)?, session)
            }
            (_, Side::Server) => match input.byte().ok_or(Stop::Incomplete)? {
                b'W' => return Err(Stop::NoStatements),
                tag => self.on_response(tag, body(input)?, session),
            },
        };
        handled.ok_or(MALFORMED)
    }

    fn on_startup(&mut self, mut body: Reader<'_>, session: &mut Session) -> Option<()> {
        let major_version = body.big_endian(4)? >> 16;
        if major_version != 3 {
            self.phase = Phase::Negotiation;
            return Some(());
        }
        let mut options = BTreeMap::new();
        while body.0 != [0] {
            options.insert(body.c_string()?, body.c_string()?);
        }
        session.log_in(options.remove("user")?, options.remove("database").unwrap_or_default());
        self.phase = Phase::Messages;
        self.pending.push_back(Pending::Sync);
        Some(())
    }

    fn on_request(&mut self, tag: u8, mut body: Reader<'_>, session: &mut Session) -> Option<()> {
        match tag {
            // Query
            b'Q' => {
                for sql in sql::split(&body.c_string()?, Dialect::Postgres) {
                    self.pending.push_back(Pending::Statement(session.execute(sql, Vec::new())));
                }
                self.pending.push_back(Pending::Sync);
            }
            // Parse
            b'P' => {
                let name = body.c_string()?;
                let sql = Parsed::new(&sql::tokens(&body.c_string()?, Dialect::Postgres));
                session.events.push(Event::Prepare(sql.text.clone()));
                self.prepared.insert(name, Prepared { sql, types: integers(&mut body, 4)? });
            }
            b'B' => self.on_bind(body)?,
            // Describe, of a statement
            b'D' if body.byte()? == b'S' => {
                self.pending.push_back(Pending::Description(body.c_string()?));
            }
            // Execute. Only the first one runs the statement, and later ones fetch more rows.
            b'E' => {
                let name = body.c_string()?;
                let (sql, values) = self.portals.remove(&name).unwrap_or_else(|| {
                    (Parsed { text: format!("FETCH {name}"), kind: Kind::Read }, Vec::new())
                });
                self.pending.push_back(Pending::Statement(session.execute(sql, values)));
            }
            // Close, of a statement
            b'C' if body.byte()? == b'S' => {
                self.prepared.remove(&body.c_string()?);
            }
            // Sync and FunctionCall
            b'S' | b'F' => self.pending.push_back(Pending::Sync),
            _ => {}
        }
        Some(())
    }

    fn on_bind(&mut self, mut body: Reader<'_>) -> Option<()> {
        let portal = body.c_string()?;
        let name = body.c_string()?;
        // The SQL command `PREPARE` also creates statements.
        let Prepared { sql, types } = self.prepared.get(&name).cloned().unwrap_or_else(|| {
            let sql = Parsed { text: format!("EXECUTE {name}"), kind: Kind::Write };
            Prepared { sql, types: Vec::new() }
        });
        let formats = integers(&mut body, 2)?;
        let mut literals = Vec::new();
        for (index, value) in fields(&mut body)?.into_iter().enumerate() {
            // A single format applies to all values.
            let is_binary = formats.get(index).or_else(|| formats.first()) == Some(&1);
            let oid = types.get(index).copied().unwrap_or_default();
            literals.push(match value {
                None => "NULL".to_owned(),
                Some(bytes) if is_binary => values::from_binary(oid, bytes),
                Some(bytes) => values::from_text(oid, bytes),
            });
        }
        self.portals.insert(portal, (sql, literals));
        Some(())
    }

    fn on_response(&mut self, tag: u8, mut body: Reader<'_>, session: &mut Session) -> Option<()> {
        match tag {
            // ParameterDescription
            b't' => {
                if let Pending::Description(name) = self.pending.pop_front()?
                    && let Some(prepared) = self.prepared.get_mut(&name)
                {
                    prepared.types = integers(&mut body, 4)?;
                }
            }
            // DataRow
            b'D' => {
                if self.rows == 0 {
                    self.first_row = text_row(body);
                }
                self.rows += 1;
            }
            // CommandComplete, EmptyQueryResponse and PortalSuspended
            b'C' | b'I' | b's' => self.on_complete(body.c_string(), session),
            // CopyInResponse. The server ignores a Sync that was sent along with an Execute, and
            // the client sends another one. Dropping that of a Query does no harm.
            b'G' => self.pending.retain(|pending| *pending != Pending::Sync),
            // ErrorResponse
            b'E' => {
                let failed = self.skip_to_sync().or(self.last_completed);
                session.fail(failed, error(body)?);
            }
            // ReadyForQuery
            b'Z' => {
                self.skip_to_sync();
                self.pending.pop_front();
                self.last_completed = None;
                self.rows = 0;
                if self.pending.is_empty() {
                    session.set_in_transaction(body.byte()? != b'I');
                }
            }
            _ => {}
        }
        Some(())
    }

    fn on_complete(&mut self, command_tag: Option<String>, session: &mut Session) {
        let returned = Done::with_rows(std::mem::take(&mut self.rows), self.first_row.take());
        let Some(&Pending::Statement(number)) = self.pending.front() else { return };
        self.pending.pop_front();
        self.last_completed = Some(number);
        let done = match command_tag {
            Some(text) if !text.starts_with("SELECT") => {
                let rows = text.rsplit(' ').next().and_then(|count| count.parse().ok());
                Done { rows, text }
            }
            Some(_) | None => returned,
        };
        session.succeed(number, done);
    }

    /// Drops what is pending before the next `Sync`. Returns the first statement among it.
    fn skip_to_sync(&mut self) -> Option<u64> {
        let mut first = None;
        while let Some(skipped) = self.pending.pop_front_if(|pending| *pending != Pending::Sync) {
            if let Pending::Statement(number) = skipped {
                first.get_or_insert(number);
            }
        }
        first
    }
}

/// The bytes after a length that includes itself.
fn body<'a>(input: &mut Reader<'a>) -> Result<Reader<'a>, Stop> {
    let length = input.big_endian(4).ok_or(Stop::Incomplete)?.checked_sub(4).ok_or(MALFORMED)?;
    input.take(length).map(Reader).ok_or(Stop::Incomplete)
}

/// A count, and that many integers of this size.
fn integers(body: &mut Reader<'_>, size: usize) -> Option<Vec<u64>> {
    (0..body.big_endian(2)?).map(|_| body.big_endian(size)).collect()
}

/// A count, and that many values.
fn fields<'a>(body: &mut Reader<'a>) -> Option<Vec<Option<&'a [u8]>>> {
    (0..body.big_endian(2)?).map(|_| values::nullable(body)).collect()
}

/// The values of a row, unless some are binary.
fn text_row(mut body: Reader<'_>) -> Option<String> {
    let texts = fields(&mut body)?.into_iter().map(|value| value.map_or(Some("NULL"), printable));
    Some(texts.collect::<Option<Vec<_>>>()?.join(", "))
}

fn error(mut body: Reader<'_>) -> Option<DatabaseError> {
    let mut error = DatabaseError::default();
    loop {
        match body.byte()? {
            0 => return Some(error),
            b'C' => error.code = body.c_string()?,
            b'M' => error.message = body.c_string()?,
            b'n' => error.constraint = Some(body.c_string()?),
            _ => _ = body.until(0)?,
        }
    }
}
