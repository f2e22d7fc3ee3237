//! The protocol of Redis, RESP 2 and 3: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.
//!
//! A command is an array of strings, and gets one reply. Reports need no nesting, so each value is
//! read as the flat list of its scalars.

use std::collections::VecDeque;

use super::decoder::{MALFORMED, Stop};
use super::session::{Account, Fact, Session};
use super::{DatabaseError, Done, redis_commands};
use crate::Side;
use crate::bytes::{Reader, lossy, printable};
use crate::sql::Parsed;

/// How many scalars of a reply are shown.
const MAX_SHOWN: usize = 32;

#[derive(Clone, Debug, Default)]
pub(super) struct Redis {
    /// The numbers of the commands without a reply, oldest first.
    pending: VecDeque<u64>,
}

#[derive(Debug, Default)]
struct Value<'a> {
    scalars: Vec<&'a [u8]>,
    /// The first error. That of a command in a transaction is nested in the reply to `EXEC`.
    error: Option<&'a [u8]>,
}

impl Redis {
    /// Consumes one command or reply.
    pub(super) fn read(
        &mut self,
        side: Side,
        input: &mut Reader<'_>,
        session: &mut Session,
    ) -> Result<(), Stop> {
        // Pushes and attributes answer no command.
        let is_out_of_band = matches!(input.0, [b'>' | b'|', ..]);
        let value = value(input)?;
        if side == Side::Client {
            return self.on_command(&value.scalars, session);
        }
        if is_out_of_band {
            return Ok(());
        }

        let number = self.pending.pop_front();
        if let Some(text) = value.error.map(lossy) {
            let (code, message) = text.split_once(' ').unwrap_or((&text, ""));
            let error =
                DatabaseError { code: code.into(), constraint: None, message: message.into() };
            session.fail(number, error);
            return Ok(());
        }
        let mut words: Vec<_> = value.scalars.iter().copied().take(MAX_SHOWN).map(word).collect();
        if value.scalars.len() > MAX_SHOWN {
            words.push("…".to_owned());
        }
        session.succeed(number.ok_or(MALFORMED)?, Done { rows: None, text: words.join(" ") });
        Ok(())
    }

    fn on_command(&mut self, scalars: &[&[u8]], session: &mut Session) -> Result<(), Stop> {
        let (name, arguments) = scalars.split_first().ok_or(MALFORMED)?;
        let name = word(name).to_ascii_uppercase();
        let mut words: Vec<_> = arguments.iter().copied().map(word).collect();
        if let Some((user, index)) = credentials(&name, arguments) {
            session.facts.push(Fact::LoggedIn(Account { user, password: lossy(arguments[index]) }));
            words[index] = "(password)".to_owned();
        }

        let has_one_reply = redis_commands::has_one_reply(&name, &words);
        let command = Parsed { kind: redis_commands::kind(&name), text: name };
        self.pending.push_back(session.execute(command, words));
        if has_one_reply { Ok(()) } else { Err(Stop::NoStatements) }
    }
}

/// If the command logs in: the user, and the index of the password among the arguments.
fn credentials(name: &str, arguments: &[&[u8]]) -> Option<(String, usize)> {
    match (name, arguments) {
        ("AUTH", [_]) => Some((String::new(), 0)),
        ("AUTH", [user, _]) => Some((lossy(user), 1)),
        ("HELLO", [_, option, user, _, ..]) if option.eq_ignore_ascii_case(b"AUTH") => {
            Some((lossy(user), 3))
        }
        _ => None,
    }
}

fn value<'a>(input: &mut Reader<'a>) -> Result<Value<'a>, Stop> {
    let mut value = Value::default();
    let mut missing = 1_u64;
    while missing > 0 {
        missing -= 1;
        let [tag, line @ .., b'\r'] = input.until(b'\n').ok_or(Stop::Incomplete)? else {
            return Err(MALFORMED);
        };
        let length = || lossy(line).parse::<u32>().map(u64::from).or(Err(MALFORMED));
        let scalar: &[u8] = match (tag, line) {
            (b'_', _) | (b'$' | b'*', b"-1") => b"(nil)",
            (b'*' | b'~' | b'%', b"0") => b"(empty)",
            (b'+' | b'-' | b':' | b',' | b'#' | b'(', _) => line,
            (b'$' | b'=' | b'!', _) => {
                let bytes = input.take(length()? + 2).ok_or(Stop::Incomplete)?;
                bytes.strip_suffix(b"\r\n").ok_or(MALFORMED)?
            }
            (b'*' | b'~' | b'>', _) => {
                missing += length()?;
                continue;
            }
            (b'%' | b'|', _) => {
                missing += 2 * length()?;
                continue;
            }
            _ => return Err(MALFORMED),
        };
        if matches!(tag, b'-' | b'!') {
            value.error.get_or_insert(scalar);
        }
        value.scalars.push(scalar);
    }
    Ok(value)
}

/// A string, in quotes if it would not read as one word.
fn word(bytes: &[u8]) -> String {
    match printable(bytes) {
        Some(text) if !text.is_empty() && !text.contains(char::is_whitespace) => text.to_owned(),
        Some(text) => format!("'{}'", text.replace(char::is_control, " ")),
        None => format!("'{}'", bytes.escape_ascii()),
    }
}
