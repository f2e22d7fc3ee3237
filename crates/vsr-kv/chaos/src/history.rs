//! The operations of clients, and their sequential specification.

use std::io;
use std::time::Instant;

use linearizability::{Budget, Completion, History, Model, Operation, Verdict, check, explain};

use crate::client::{Connection, Reply};

/// A command for one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Call {
    /// `GET`
    Get,
    /// `SET`
    Set(String),
    /// `SET NX`
    SetIfAbsent(String),
    /// `SET XX`
    SetIfPresent(String),
    /// `APPEND`
    Append(String),
    /// `DEL`
    Delete,
    /// `INCR`
    Increment,
}

/// A reply. Error messages are equal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// `OK`
    Done,
    /// An integer reply, such as a length or a count of keys.
    Number(i64),
    /// A value, or `None` if there is none.
    Value(Option<String>),
    /// The value is not a number.
    NoNumber,
}

/// The operations of one client.
#[derive(Debug)]
pub struct Log {
    start: Instant,
    /// The current process of the history. After an unknown result, the client becomes a new one.
    process: u64,
    /// The distance to the next process, so that clients never share one.
    stride: u64,
    operations: Vec<Operation<(String, Call), Answer>>,
}

impl Log {
    /// An empty log of client `number`, below `clients`. All clients share `start`.
    #[must_use]
    pub const fn new(start: Instant, number: u64, clients: u64) -> Self {
        Self { start, process: number, stride: clients, operations: Vec::new() }
    }

    /// The recorded operations.
    #[must_use]
    pub fn into_operations(self) -> Vec<Operation<(String, Call), Answer>> {
        self.operations
    }

    fn now(&self) -> i64 {
        i64::try_from(self.start.elapsed().as_nanos()).expect("centuries")
    }

    /// Sends a command and records it.
    ///
    /// # Errors
    ///
    /// When the result is unknown. The connection is useless then.
    pub fn call(&mut self, to: &mut Connection, key: &str, call: Call) -> io::Result<Answer> {
        let began = self.now();
        let result = call.send(to, key);
        let returned = self.now();
        let completion = result.as_ref().ok();
        let completion =
            completion.map(|output| Completion { at: returned, output: output.clone() });
        let input = (key.to_owned(), call);
        let process = self.process;
        if completion.is_none() {
            self.process += self.stride;
        }
        // `judge` numbers the operations of all clients.
        self.operations.push(Operation { id: 0, process, call: began, input, completion });
        result
    }
}

impl Call {
    fn send(&self, to: &mut Connection, key: &str) -> io::Result<Answer> {
        let reply = match self {
            Self::Get => to.call(&["GET", key]),
            Self::Set(value) => to.call(&["SET", key, value]),
            Self::SetIfAbsent(value) => to.call(&["SET", key, value, "NX"]),
            Self::SetIfPresent(value) => to.call(&["SET", key, value, "XX"]),
            Self::Append(suffix) => to.call(&["APPEND", key, suffix]),
            Self::Delete => to.call(&["DEL", key]),
            Self::Increment => to.call(&["INCR", key]),
        }?;
        match reply {
            Reply::Status(_) => Ok(Answer::Done),
            Reply::Integer(number) => Ok(Answer::Number(number)),
            Reply::Value(value) => Ok(Answer::Value(value)),
            Reply::Error(text) if text.contains("not an integer") => Ok(Answer::NoNumber),
            Reply::Error(text) => Err(io::Error::other(text)),
        }
    }
}

/// One key of the store.
#[derive(Clone, Copy, Debug)]
struct Store;

impl Model for Store {
    type State = Option<String>;
    type Input = (String, Call);
    type Output = Answer;
    type Key = String;

    fn key(&self, (key, _): &(String, Call)) -> String {
        key.clone()
    }

    fn initial(&self, _: &String) -> Option<String> {
        None
    }

    fn step(
        &self,
        state: &Option<String>,
        (_, call): &(String, Call),
        output: Option<&Answer>,
        next: &mut Vec<Option<String>>,
    ) {
        let mut state = state.clone();
        let answer = apply(&mut state, call);
        if output.is_none_or(|output| *output == answer) {
            next.push(state);
        }
    }

    fn is_read(&self, (_, call): &(String, Call), output: Option<&Answer>) -> bool {
        match call {
            Call::Get => true,
            Call::SetIfAbsent(_) | Call::SetIfPresent(_) => output == Some(&Answer::Value(None)),
            Call::Increment => output == Some(&Answer::NoNumber),
            Call::Delete => output == Some(&Answer::Number(0)),
            Call::Set(_) | Call::Append(_) => false,
        }
    }
}

fn apply(state: &mut Option<String>, call: &Call) -> Answer {
    match call {
        Call::Get => Answer::Value(state.clone()),
        Call::Set(value) => {
            *state = Some(value.clone());
            Answer::Done
        }
        Call::SetIfAbsent(value) | Call::SetIfPresent(value) => {
            if state.is_some() != matches!(call, Call::SetIfPresent(_)) {
                return Answer::Value(None);
            }
            *state = Some(value.clone());
            Answer::Done
        }
        Call::Append(suffix) => {
            let value = state.get_or_insert_default();
            value.push_str(suffix);
            Answer::Number(i64::try_from(value.len()).expect("short"))
        }
        Call::Delete => Answer::Number(state.take().is_some().into()),
        Call::Increment => {
            let text = state.as_deref().unwrap_or("0");
            let Ok(number) = text.parse::<i64>() else { return Answer::NoNumber };
            *state = Some((number + 1).to_string());
            Answer::Number(number + 1)
        }
    }
}

/// Checks the operations of all clients. Returns the number of completed ones.
///
/// # Errors
///
/// The operations that contradict each other, or the reason why the check is not complete.
pub fn judge(logs: impl IntoIterator<Item = Log>) -> Result<usize, String> {
    let mut operations: Vec<_> = logs.into_iter().flat_map(Log::into_operations).collect();
    for (operation, id) in operations.iter_mut().zip(0..) {
        operation.id = id;
    }
    let completed = operations.iter().filter(|operation| !operation.is_pending()).count();
    let history = History::from_operations(operations).map_err(|error| error.to_string())?;
    let budget = Budget::default();
    match check(&Store, &history, &budget) {
        Verdict::Linearizable(_) => Ok(completed),
        Verdict::Unknown(exhausted) => Err(format!("unknown: {exhausted}")),
        Verdict::NotLinearizable(violation) => {
            let evidence = explain(&Store, &history, &violation, &budget);
            let mut text = format!("not linearizable: {}\n", evidence.reason);
            for place in evidence.operations {
                let operation = &history.operations()[place];
                let output = operation.output();
                let line = Store.describe(&operation.input, output);
                let (call, returned) = (operation.call, operation.returned());
                text.push_str(&format!("  {call:>14} .. {returned:>14}  {line}\n"));
            }
            Err(text)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(operations: &[(i64, i64, Call, Option<Answer>)]) -> Log {
        let mut log = Log::new(Instant::now(), 0, 1);
        for (process, (call, at, input, output)) in (0..).zip(operations) {
            log.operations.push(Operation {
                id: 0,
                process,
                call: *call,
                input: ("k".to_owned(), input.clone()),
                completion: output.clone().map(|output| Completion { at: *at, output }),
            });
        }
        log
    }

    #[test]
    fn lost_write_and_second_execution_are_found() {
        let set = (0, 1, Call::Set("1".into()), Some(Answer::Done));
        let value = |value: &str| Some(Answer::Value(Some(value.into())));
        assert_eq!(judge([log(&[set.clone(), (2, 3, Call::Get, value("1"))])]), Ok(2));
        let lost = judge([log(&[set.clone(), (2, 3, Call::Get, Some(Answer::Value(None)))])]);
        assert!(lost.unwrap_err().starts_with("not linearizable"));
        let pending = (2, 0, Call::Increment, None);
        assert!(
            judge([log(&[set.clone(), pending.clone(), (3, 4, Call::Get, value("2"))])]).is_ok()
        );
        assert!(judge([log(&[set, pending, (3, 4, Call::Get, value("3"))])]).is_err());
    }
}
