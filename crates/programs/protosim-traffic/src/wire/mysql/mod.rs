//! The protocol of MySQL and MariaDB: <https://mariadb.com/kb/en/clientserver-protocol/>.
//!
//! Packets have no type. Their meaning follows from the command that they answer, and their layout
//! from the *capabilities* that both sides have announced. This file has the login and the client's
//! commands, and `responses` has the server's side.

mod responses;
mod values;

use std::collections::{BTreeMap, VecDeque};

use self::responses::Expected;
use self::values::{Parameters, length_encoded, length_prefixed};
use super::decoder::{MALFORMED, Stop};
use super::session::Session;
use super::{Engine, Event};
use crate::Side;
use crate::bytes::{Reader, lossy};
use crate::sql::{self, Class, Dialect, Parsed};

// Capabilities. Those above bit 31 exist only in MariaDB.
const CONNECT_WITH_DB: u64 = 1 << 3;
const COMPRESS: u64 = 1 << 5 | 1 << 26;
const SSL: u64 = 1 << 11;
const DEPRECATE_EOF: u64 = 1 << 24;
const QUERY_ATTRIBUTES: u64 = 1 << 27;
const CACHE_METADATA: u64 = 1 << 36;

const COM_QUIT: u8 = 0x01;
const COM_QUERY: u8 = 0x03;
const COM_FIELD_LIST: u8 = 0x04;
const COM_CHANGE_USER: u8 = 0x11;
const COM_BINLOG_DUMP: u8 = 0x12;
const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;
const COM_STMT_SEND_LONG_DATA: u8 = 0x18;
const COM_STMT_CLOSE: u8 = 0x19;
const COM_STMT_FETCH: u8 = 0x1c;
const COM_BINLOG_DUMP_GTID: u8 = 0x1e;
const COM_STMT_BULK_EXECUTE: u8 = 0xfa;

/// With this ID, MariaDB's drivers execute a statement before they have learned its real one.
const LAST_PREPARED: u64 = 0xffff_ffff;

#[derive(Clone, Debug, Default)]
pub(super) struct MySql {
    phase: Phase,
    capabilities: u64,
    prepared: BTreeMap<u64, Prepared>,
    /// The commands that the server still has to answer, oldest first.
    pending: VecDeque<Pending>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Greeting,
    Login,
    Commands,
}

#[derive(Clone, Debug)]
struct Prepared {
    sql: Parsed,
    parameters: Parameters,
}

#[derive(Clone, Debug)]
struct Pending {
    /// The numbers of the statements that have no result yet.
    statements: VecDeque<u64>,
    has_text_rows: bool,
    expected: Expected,
}

impl MySql {
    /// Consumes one packet.
    pub(super) fn read(
        &mut self,
        side: Side,
        input: &mut Reader<'_>,
        session: &mut Session,
    ) -> Result<(), Stop> {
        let length = input.little_endian(3).ok_or(Stop::Incomplete)?;
        let sequence = input.byte().ok_or(Stop::Incomplete)?;
        let body = Reader(input.take(length).ok_or(Stop::Incomplete)?);
        let handled = match (self.phase, side) {
            (Phase::Greeting, _) => self.on_greeting(body),
            (Phase::Login, Side::Client) => return self.on_login(body, session),
            (Phase::Login | Phase::Commands, Side::Server) => self.on_response(body, session),
            // The packet continues an authentication or an upload, in which the number can wrap.
            (Phase::Commands, Side::Client) if sequence != 0 || self.is_uploading() => Some(()),
            (Phase::Commands, Side::Client) => match body.0 {
                [COM_BINLOG_DUMP | COM_BINLOG_DUMP_GTID, ..] => {
                    return Err(Stop::NoStatements);
                }
                _ => self.on_command(body, session),
            },
        };
        handled.ok_or(MALFORMED)
    }

    const fn has(&self, capability: u64) -> bool {
        self.capabilities & capability != 0
    }

    fn is_uploading(&self) -> bool {
        matches!(self.pending.front(), Some(Pending { expected: Expected::EndOfUpload, .. }))
    }

    fn on_greeting(&mut self, mut body: Reader<'_>) -> Option<()> {
        let _version = body.until(0)?;
        let _connection_id_and_salt = body.take(13)?;
        self.capabilities = body.little_endian(2)?;
        let _collation_and_status = body.take(3)?;
        self.capabilities |= body.little_endian(2)? << 16;
        let _reserved = body.take(7)?;
        self.capabilities |= body.little_endian(4)? << 32;
        self.phase = Phase::Login;
        Some(())
    }

    fn on_login(&mut self, mut body: Reader<'_>, session: &mut Session) -> Result<(), Stop> {
        let common = body.little_endian(4).ok_or(MALFORMED)?;
        let _limits_and_reserved = body.take(24);
        self.capabilities &= common | body.little_endian(4).ok_or(MALFORMED)? << 32;
        if self.has(SSL) {
            session.events.push(Event::Encrypted(Engine::MySql));
            return Err(Stop::Opaque("TLS"));
        }

        let user = body.c_string().ok_or(MALFORMED)?;
        let _password_hash = length_prefixed(&mut body);
        let database = if self.has(CONNECT_WITH_DB) { body.c_string() } else { None };
        session.log_in(user, database.unwrap_or_default());
        if self.has(COMPRESS) {
            return Err(Stop::Opaque("compression"));
        }
        self.phase = Phase::Commands;
        let expected = Expected::Authentication;
        self.pending.push_back(Pending { statements: [].into(), has_text_rows: false, expected });
        Ok(())
    }

    fn on_command(&mut self, mut body: Reader<'_>, session: &mut Session) -> Option<()> {
        let command = body.byte()?;
        let mut statements = VecDeque::new();
        let expected = match command {
            COM_QUERY => {
                if self.has(QUERY_ATTRIBUTES) {
                    let count = length_encoded(&mut body)?.try_into().ok()?;
                    let _sets = body.byte()?;
                    Parameters::new(count).read(&mut body, true)?;
                }
                for sql in sql::split(&lossy(body.0), Dialect::MySql) {
                    statements.push_back(session.execute(sql, Vec::new()));
                }
                Expected::Result
            }
            COM_STMT_PREPARE => {
                let prepared = Prepared::new(&lossy(body.0));
                session.events.push(Event::Prepare(prepared.sql.text.clone()));
                self.prepared.insert(LAST_PREPARED, prepared.clone());
                Expected::StatementId(prepared)
            }
            COM_STMT_EXECUTE | COM_STMT_BULK_EXECUTE => {
                let has_attributes = self.has(QUERY_ATTRIBUTES);
                // The server answers an unknown ID with an error.
                if let Some(prepared) = self.prepared.get_mut(&body.little_endian(4)?) {
                    // A batch has many rows of values, so it keeps its placeholders.
                    let values = match command {
                        COM_STMT_EXECUTE => prepared.bind(body, has_attributes).unwrap_or_default(),
                        _ => Vec::new(),
                    };
                    statements.push_back(session.execute(prepared.sql.clone(), values));
                }
                Expected::Result
            }
            COM_STMT_SEND_LONG_DATA => {
                let prepared = self.prepared.get_mut(&body.little_endian(4)?)?;
                prepared.parameters.append(u16::from_le_bytes(body.array()?).into(), body.0);
                return Some(());
            }
            COM_STMT_CLOSE => {
                self.prepared.remove(&body.little_endian(4)?);
                return Some(());
            }
            COM_QUIT => return Some(()),
            COM_CHANGE_USER => Expected::Authentication,
            COM_STMT_FETCH | COM_FIELD_LIST => Expected::FIRST_ROW,
            _ => Expected::Acknowledgement,
        };
        self.pending.push_back(Pending {
            statements,
            has_text_rows: command == COM_QUERY,
            expected,
        });
        Some(())
    }
}

impl Prepared {
    fn new(sql: &str) -> Self {
        let tokens = sql::tokens(sql, Dialect::MySql);
        let count = tokens.iter().filter(|token| token.class == Class::Placeholder).count();
        Self { sql: Parsed::new(&tokens), parameters: Parameters::new(count) }
    }

    /// The values of an execution.
    fn bind(&mut self, mut body: Reader<'_>, has_attributes: bool) -> Option<Vec<String>> {
        let _flags_and_iterations = body.take(5)?;
        if has_attributes {
            // Attributes follow the parameters, and have the same format.
            self.parameters.count = length_encoded(&mut body)?.try_into().ok()?;
        }
        self.parameters.read(&mut body, has_attributes)
    }
}
