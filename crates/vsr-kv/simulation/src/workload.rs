//! The client that `protosim` drives. A list is a string, and `APPEND` extends it.
//!
//! Some jobs of the operator lose the latest writes, as the guide says. They happen while the
//! *gate* is closed: a key that each request reads too. A client believes no reply with a closed
//! gate. So the whole history must be strictly serializable, also across a restore or a fork.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::connection::{Connection, Reply};
use crate::operator::Operator;

/// A list of numbers. The gate is closed if the greatest one is odd, so a late copy of a command
/// changes nothing.
pub(crate) const GATE: &str = "gate";

/// Commands that the server refuses, and with them their transaction.
const MISTAKES: [&str; 4] = ["LPUSH a 1", "INCR", "SET a 1 NX XX", "WATCH a"];

/// One transaction in this many has one of the [`MISTAKES`].
const MISTAKE_ODDS: usize = 8;

#[derive(Debug, Deserialize)]
struct Request {
    server: String,
    seed: u32,
    value: Work,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Work {
    Job(String),
    Transaction(Vec<Access>),
}

/// `r` or `append`, a key, and the list or the new element.
#[derive(Debug, Serialize, Deserialize)]
struct Access(String, String, Value);

impl Access {
    fn is_read(&self) -> bool {
        self.0 == "r"
    }

    /// One key begins with the byte that level 2 reserves, so the upgrade must move it.
    fn key(&self) -> String {
        if self.1 == "k0" { "\u{ff}\0k0".to_owned() } else { self.1.clone() }
    }

    fn command(&self) -> String {
        let key = self.key();
        if self.is_read() { format!("GET {key}") } else { format!("APPEND {key} {},", self.2) }
    }
}

enum Failure {
    /// The request has certainly had no effect.
    Refused(String),
    Unknown(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Unknown(error)
    }
}

/// Reads requests from the standard input, and writes their outcomes.
pub(crate) fn run(mut operator: Option<Operator>) -> io::Result<()> {
    let mut connections = BTreeMap::new();
    for line in io::stdin().lines() {
        let Request { server, seed, value } = serde_json::from_str(&line?)?;
        let result = match (value, &mut operator) {
            (Work::Job(_), None) => Err(Failure::Refused("only c0 is an operator".to_owned())),
            (Work::Job(job), Some(operator)) => {
                operator.work(&job, seed).map(|()| Vec::new()).map_err(Failure::Refused)
            }
            (Work::Transaction(accesses), _) => {
                open(&mut connections, &server).and_then(|it| transact(it, accesses, seed))
            }
        };
        let outcome = match result {
            Ok(accesses) => json!({ "outcome": "ok", "value": accesses }),
            Err(Failure::Refused(error)) => json!({ "outcome": "fail", "error": error }),
            Err(Failure::Unknown(error)) => {
                connections.remove(&server);
                json!({ "outcome": "unknown", "error": error.to_string() })
            }
        };
        writeln!(io::stdout(), "{outcome}")?;
    }
    Ok(())
}

fn open<'a>(
    connections: &'a mut BTreeMap<String, Connection>,
    server: &str,
) -> Result<&'a mut Connection, Failure> {
    Ok(match connections.entry(server.to_owned()) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => {
            entry.insert(Connection::open(server).map_err(|it| Failure::Refused(it.to_string()))?)
        }
    })
}

/// Returns the accesses, with the list in each read.
fn transact(
    connection: &mut Connection,
    mut accesses: Vec<Access>,
    seed: u32,
) -> Result<Vec<Access>, Failure> {
    let mut values = execute(connection, &accesses, seed as usize)?;
    let gate = values.pop().ok_or_else(|| io::Error::other("no replies"))?.text()?;
    if elements(&gate).filter_map(|it| it.parse::<u32>().ok()).max().is_some_and(|it| it % 2 == 1) {
        return Err(io::Error::other("the gate is closed").into());
    }
    for (access, value) in accesses.iter_mut().zip(values) {
        let value = value.text()?;
        if access.is_read() {
            access.2 = elements(&value).collect();
        }
    }
    Ok(accesses)
}

/// The replies to the accesses, and the gate after them. Level 1 has no `MULTI`, so the cheaper
/// commands also keep such a cluster busy.
fn execute(
    connection: &mut Connection,
    accesses: &[Access],
    seed: usize,
) -> Result<Vec<Reply>, Failure> {
    let mut commands: Vec<_> = accesses.iter().map(Access::command).collect();
    commands.push(format!("GET {GATE}"));
    if accesses.iter().all(Access::is_read) {
        let keys: Vec<_> = accesses.iter().map(Access::key).collect();
        return list(connection.call(&[format!("MGET {} {GATE}", keys.join(" "))])?);
    }
    if accesses.len() == 1 {
        connection.send(&commands)?;
        return match [connection.receive()?, connection.receive()?] {
            [error @ Reply::Error(_), _] => list(error),
            replies => Ok(replies.into()),
        };
    }
    if let Reply::Error(error) = connection.call(&["MULTI"])? {
        return Err(Failure::Refused(error));
    }
    if let Some(mistake) = MISTAKES.get(seed % (MISTAKES.len() * MISTAKE_ODDS)) {
        commands.push((*mistake).to_owned());
    }
    commands.push("EXEC".to_owned());
    list(connection.call(&commands)?)
}

fn list(reply: Reply) -> Result<Vec<Reply>, Failure> {
    match reply {
        Reply::List(replies) => Ok(replies),
        Reply::Error(error) if error.starts_with("TRYAGAIN") || error.starts_with("EXECABORT") => {
            Err(Failure::Refused(error))
        }
        Reply::Error(text) | Reply::Text(text) => Err(io::Error::other(text).into()),
    }
}

fn elements(list: &str) -> impl Iterator<Item = &str> {
    list.split_terminator(',')
}
