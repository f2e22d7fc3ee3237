//! dbcop's `history.bincode`, in which the benchmarks of `PolySI` and `VeriStrong` come, too.
//!
//! Numbers and lengths have eight bytes, the lowest one first. The file has five numbers, three
//! texts, and a list of sessions. A session is a list of transactions. A transaction is a list of
//! events and a flag that it committed. An event is a flag that it writes, a key, a value, and a
//! flag that it succeeded.

use super::sessions::{NO_TIME, scalar};
use super::tape::Tape;
use super::{ReadError, ReadErrorKind};
use crate::transactions::{Access, Outcome, Transaction};

/// The bytes that are left.
struct Bytes<'a>(&'a [u8]);

impl<'a> Bytes<'a> {
    fn number(&mut self) -> Option<u64> {
        let bytes;
        (bytes, self.0) = self.0.split_first_chunk()?;
        Some(u64::from_le_bytes(*bytes))
    }

    fn flag(&mut self) -> Option<bool> {
        self.0.split_off_first().filter(|byte| **byte <= 1).map(|byte| *byte == 1)
    }

    /// Skips what comes before the sessions.
    fn after_header(text: &'a [u8]) -> Option<Self> {
        let mut bytes = Self(text.get(5 * size_of::<u64>()..)?);
        for _ in 0..3 {
            let length = usize::try_from(bytes.number()?).ok()?;
            std::str::from_utf8(bytes.0.split_off(..length)?).ok()?;
        }
        Some(bytes)
    }
}

/// Whether a file begins like this format. No text has lengths that are this small.
pub(super) fn is_bincode(text: &[u8]) -> bool {
    Bytes::after_header(text).is_some()
}

/// The transactions. They are numbered from 1.
pub(super) fn read(text: &[u8], tape: &mut Tape) -> Result<Vec<Transaction>, ReadError> {
    let mut transactions = Vec::new();
    if sessions(text, tape, &mut transactions).is_some() {
        return Ok(transactions);
    }
    let line = transactions.len() as u64 + 1;
    let problem = format!("dbcop's file is damaged or cut off at transaction {line}");
    Err(ReadError { line, kind: ReadErrorKind::invalid(problem, "Write it again.") })
}

fn sessions(text: &[u8], tape: &mut Tape, transactions: &mut Vec<Transaction>) -> Option<()> {
    let mut bytes = Bytes::after_header(text)?;
    for process in 0..bytes.number()? {
        for _ in 0..bytes.number()? {
            let mut events = Vec::new();
            for _ in 0..bytes.number()? {
                events.push((bytes.flag()?, bytes.number()?, bytes.number()?, bytes.flag()?));
            }
            let outcome = if bytes.flag()? { NO_TIME } else { Outcome::Aborted };
            let mut accesses = Vec::with_capacity(events.len());
            for (is_write, key, value, _) in events.into_iter().filter(|event| event.3) {
                let (key, value) =
                    (scalar(tape, key.into()).ok()?, scalar(tape, value.into()).ok()?);
                let access =
                    if is_write { Access::Write(value) } else { Access::Read(Some(value)) };
                accesses.push((key, access));
            }
            let id = transactions.len() as u64 + 1;
            transactions.push(Transaction { id, process, call: 0, outcome, accesses });
        }
    }
    bytes.0.is_empty().then_some(())
}
