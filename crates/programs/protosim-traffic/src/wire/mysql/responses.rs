//! Follows a MySQL server through the packets that answer a command.
//!
//! A result is an OK packet, an error, or a result set: the number of columns, their definitions,
//! an EOF packet unless that is deprecated, the rows, and a final EOF or OK packet.

use super::values::{length_encoded, length_prefixed};
use super::{CACHE_METADATA, DEPRECATE_EOF, MySql, Pending, Prepared};
use crate::bytes::{Reader, lossy, printable};
use crate::wire::session::Session;
use crate::wire::{DatabaseError, Done};

// The first byte of a packet.
const OK: u8 = 0x00;
const LOCAL_INFILE: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// A field of a text row.
const NULL: u8 = 0xfb;

// The server's status flags.
const IN_TRANSACTION: u64 = 1;
const AUTOCOMMIT: u64 = 1 << 1;
const MORE_RESULTS: u64 = 1 << 3;
const CURSOR_EXISTS: u64 = 1 << 6;

/// The SQLSTATE of a deadlock, which rolls back the whole transaction.
const DEADLOCK: &str = "40001";

/// The next packet of a response.
#[derive(Clone, Debug)]
pub(super) enum Expected {
    /// Any number of challenges, and then OK.
    Authentication,
    /// A single packet.
    Acknowledgement,
    StatementId(Prepared),
    /// This many packets that describe a prepared statement.
    Definitions(u64),
    Result,
    EndOfUpload,
    /// This many packets before the rows.
    Columns(u64),
    Rows {
        count: u64,
        first: Option<String>,
    },
    /// The response is complete.
    Nothing,
}

impl Expected {
    pub(super) const FIRST_ROW: Self = Self::Rows { count: 0, first: None };
}

impl MySql {
    pub(super) fn on_response(&mut self, body: Reader<'_>, session: &mut Session) -> Option<()> {
        match body.0 {
            // MariaDB reports progress as an error with the number 65535.
            [ERROR, 0xff, 0xff, ..] => {}
            [ERROR, _, _, rest @ ..] => {
                let error = error(rest);
                if error.code == DEADLOCK {
                    session.set_in_transaction(false);
                }
                let failed = self.pending.pop_front();
                session.fail(failed.and_then(|mut command| command.statements.pop_front()), error);
            }
            _ => {
                let mut command = self.pending.pop_front()?;
                command.expected = self.advance(&mut command, body, session)?;
                if !matches!(command.expected, Expected::Nothing | Expected::Definitions(0)) {
                    self.pending.push_front(command);
                }
            }
        }
        Some(())
    }

    /// Takes a packet other than an error, and returns what must follow it.
    fn advance(
        &mut self,
        command: &mut Pending,
        mut body: Reader<'_>,
        session: &mut Session,
    ) -> Option<Expected> {
        let eof_packets = u64::from(!self.has(DEPRECATE_EOF));
        let expected = std::mem::replace(&mut command.expected, Expected::Nothing);
        Some(match (expected, *body.0.first()?) {
            (Expected::StatementId(prepared), _) => {
                body.byte()?;
                self.prepared.insert(body.little_endian(4)?, prepared);
                let columns_and_parameters = [body.little_endian(2)?, body.little_endian(2)?];
                let lists = columns_and_parameters.into_iter().filter(|count| *count > 0);
                Expected::Definitions(lists.map(|count| count + eof_packets).sum())
            }
            (Expected::Definitions(left), _) => Expected::Definitions(left - 1),
            // The rows of a cursor come only when the client fetches them.
            (Expected::Columns(_), EOF) if eof_status(body)? & CURSOR_EXISTS != 0 => {
                let done = Done { rows: None, text: "OK".to_owned() };
                self.finish(command, done, eof_status(body)?, session)
            }
            (Expected::Columns(1), _) => Expected::FIRST_ROW,
            (Expected::Columns(left), _) => Expected::Columns(left - 1),
            (Expected::Rows { count, first }, EOF) => {
                let status = if self.has(DEPRECATE_EOF) { ok(body)?.1 } else { eof_status(body)? };
                self.finish(command, Done::with_rows(count, first), status, session)
            }
            (Expected::Rows { count: 0, .. }, _) if command.has_text_rows => {
                Expected::Rows { count: 1, first: text_row(body) }
            }
            (Expected::Rows { count, first }, _) => Expected::Rows { count: count + 1, first },
            (_, OK) => {
                let (done, status) = ok(body)?;
                self.finish(command, done, status, session)
            }
            (Expected::Result, LOCAL_INFILE) => Expected::EndOfUpload,
            (Expected::Result, _) => {
                let columns = length_encoded(&mut body)?;
                let is_cached = self.has(CACHE_METADATA) && body.byte() == Some(0);
                match eof_packets.checked_add(if is_cached { 0 } else { columns })? {
                    0 => Expected::FIRST_ROW,
                    packets => Expected::Columns(packets),
                }
            }
            (Expected::Authentication, _) => Expected::Authentication,
            (Expected::Acknowledgement | Expected::EndOfUpload | Expected::Nothing, _) => {
                Expected::Nothing
            }
        })
    }

    /// Ends one result of a command.
    fn finish(
        &self,
        command: &mut Pending,
        done: Done,
        status: u64,
        session: &mut Session,
    ) -> Expected {
        let has_more = status & MORE_RESULTS != 0;
        // A procedure sends its result sets first, and then its own result.
        let is_intermediate = has_more && command.statements.len() == 1;
        if !is_intermediate && let Some(number) = command.statements.pop_front() {
            session.succeed(number, done);
        }
        if has_more {
            return Expected::Result;
        }
        session.autocommits = status & AUTOCOMMIT != 0;
        if self.pending.is_empty() {
            session.set_in_transaction(status & IN_TRANSACTION != 0);
        }
        Expected::Nothing
    }
}

/// The result and the status flags in an OK packet.
fn ok(mut body: Reader<'_>) -> Option<(Done, u64)> {
    body.byte()?;
    let rows = length_encoded(&mut body)?;
    let _last_insert_id = length_encoded(&mut body)?;
    let text = match rows {
        0 => "OK".to_owned(),
        1 => "1 row affected".to_owned(),
        _ => format!("{rows} rows affected"),
    };
    Some((Done { rows: Some(rows), text }, body.little_endian(2)?))
}

fn eof_status(mut body: Reader<'_>) -> Option<u64> {
    let _header_and_warnings = body.take(3)?;
    body.little_endian(2)
}

/// The values of a row, unless some are binary.
fn text_row(mut body: Reader<'_>) -> Option<String> {
    let mut values = Vec::new();
    while let Some(&first) = body.0.first() {
        if first == NULL {
            body.byte();
            values.push("NULL");
        } else {
            values.push(printable(length_prefixed(&mut body)?)?);
        }
    }
    Some(values.join(", "))
}

/// Reads what follows the number of an error.
fn error(bytes: &[u8]) -> DatabaseError {
    let with_state = bytes.strip_prefix(b"#").and_then(|rest| rest.split_at_checked(5));
    let (code, message) = with_state.unwrap_or((b"HY000", bytes));
    let message = lossy(message);
    // Only the text names the constraint.
    let constraint = ["for key '", "CONSTRAINT `", "Check constraint '"].iter().find_map(|label| {
        let (_, rest) = message.rsplit_once(label)?;
        rest.split(['\'', '`']).next().map(str::to_owned)
    });
    DatabaseError { code: lossy(code), constraint, message }
}
