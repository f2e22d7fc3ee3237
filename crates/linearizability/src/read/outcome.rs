//! What the fields of a record say about how its operation ended.
//!
//! There are many ways to write an abort, and taking one for a commit gives a wrong verdict. So
//! every field that looks like an outcome counts, and one whose meaning is open is an error.

use super::tape::{Node, Parts, Scalar, Tape, Value};
use super::{Ending, ReadErrorKind};
use crate::hash::Map;
use std::collections::BTreeSet;

/// What an event says about its operation. Of two, the later one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Ok,
    /// The operation had no effect.
    Fail,
    /// The result is unknown.
    Info,
    Invoke,
}

/// What the name of a field suggests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    None,
    /// A word that is an outcome, or something else such as the function.
    Type,
    /// A word that is an outcome.
    Status,
    /// The field says whether the operation took effect.
    Committed,
    /// The field says whether the operation went well. If not, it may have failed or timed out.
    Success,
    /// The field says whether the operation has this outcome.
    Flag(Kind),
    Error,
    /// The field's name contains a word that suggests an outcome, such as `commit` or `fail`.
    Suspect,
}

/// What a value suggests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    Is(Kind),
    /// The operation ended, but this does not say how.
    Return,
    /// The operation went wrong, but this does not say whether it had an effect.
    Error,
    Other,
}

/// A name in small letters, without separators.
fn plain(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|it| it.to_ascii_lowercase()).collect()
}

fn role(name: &str) -> Role {
    let name = plain(name);
    let prefixes = ["is", "was", "has", "did", "txn", "tx", "transaction"];
    match prefixes.iter().find_map(|it| name.strip_prefix(it)).unwrap_or(&name) {
        "type" | "kind" | "event" | "phase" | "state" => Role::Type,
        "status" | "outcome" | "completion" | "disposition" | "verdict" => Role::Status,
        "committed" | "commited" | "commit" | "applied" => Role::Committed,
        "ok" | "success" | "successful" | "succeeded" | "acked" | "acknowledged" | "done"
        | "completed" | "finished" => Role::Success,
        "aborted" | "abort" | "rolledback" | "rollback" | "failed" => Role::Flag(Kind::Fail),
        "timeout" | "timedout" | "unknown" | "indeterminate" | "pending" => Role::Flag(Kind::Info),
        "error" | "err" | "errors" | "errno" | "errmsg" | "errorcode" | "errormessage"
        | "errormsg" | "exception" | "failure" | "sqlstate" | "abortreason" => Role::Error,
        name => {
            let parts =
                ["commit", "abort", "rollback", "fail", "succe", "error", "status", "outcome"];
            if parts.iter().any(|it| name.contains(it)) { Role::Suspect } else { Role::None }
        }
    }
}

fn word(text: &str) -> Word {
    match &*plain(text) {
        "invoke" | "invocation" | "call" | "start" | "begin" | "request" => Word::Is(Kind::Invoke),
        "ok" | "success" | "succeeded" | "commit" | "committed" => Word::Is(Kind::Ok),
        "complete" | "completed" | "return" | "response" | "end" | "done" => Word::Return,
        "fail" | "failed" | "failure" | "abort" | "aborted" | "rollback" | "rolledback" => {
            Word::Is(Kind::Fail)
        }
        "info" | "unknown" | "timeout" | "timedout" | "indeterminate" | "pending" => {
            Word::Is(Kind::Info)
        }
        "error" | "err" | "exception" | "crash" | "crashed" | "cancelled" | "canceled"
        | "rejected" | "conflict" | "retry" => Word::Error,
        _ => Word::Other,
    }
}

/// Whether an error says that a key has no value.
pub(super) fn is_not_found(error: &str) -> bool {
    let error = plain(error);
    let words = ["keydoesnotexist", "keynotfound", "nosuchkey", "nokey", "nonode"];
    error.starts_with("notfound") || words.iter().any(|it| error.contains(it))
}

/// The outcome that the text of an error suggests.
fn of_error(error: &str) -> Option<Kind> {
    let has = |words: &[&str]| words.iter().any(|it| plain(error).contains(it));
    if has(&["timeout", "timedout", "indeterminate", "unknown", "ambiguous", "connection"]) {
        return Some(Kind::Info);
    }
    let is_abort = has(&["abort", "rollback", "rolledback", "serializ", "deadlock", "40001"]);
    (is_abort || is_not_found(error)).then_some(Kind::Fail)
}

/// Reads the outcomes of the records of a file.
#[derive(Debug)]
pub(super) struct Outcomes<'a> {
    tape: &'a Tape,
    /// What the caller says about `field:value`, a value, or a field.
    stated: &'a [(String, Ending)],
    roles: Map<Scalar, Role>,
    words: Map<Scalar, Word>,
    /// What was assumed.
    pub(super) notes: BTreeSet<String>,
}

/// What the fields of one record say.
#[derive(Debug, Default)]
struct Said {
    kind: Option<Kind>,
    has_returned: bool,
    /// Fields that say that the operation went wrong, those that may, and an error. Each is a name
    /// and a value.
    wrong: Option<(Scalar, Node)>,
    unknown: Option<(Scalar, Node)>,
    error: Option<(Scalar, Node)>,
}

impl<'a> Outcomes<'a> {
    pub(super) fn new(tape: &'a Tape, stated: &'a [(String, Ending)]) -> Self {
        Self { tape, stated, roles: Map::default(), words: Map::default(), notes: BTreeSet::new() }
    }

    /// What a record says, if anything. `status` is a further field that has an outcome.
    pub(super) fn of(
        &mut self,
        record: Parts,
        status: Option<Node>,
    ) -> Result<Option<Kind>, ReadErrorKind> {
        let (tape, mut said) = (self.tape, Said::default());
        let mut parts = tape.parts(record);
        while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
            let Value::Scalar(name) = tape.value(name) else { continue };
            let role = *self.roles.entry(name).or_insert_with(|| role(&tape.text(name)));
            let role = if Some(value) == status { Role::Status } else { role };
            if role != Role::None || !self.stated.is_empty() {
                self.hear(&mut said, role, (name, value));
            }
        }
        let open = match said.kind {
            Some(Kind::Invoke | Kind::Info | Kind::Fail) => None,
            Some(Kind::Ok) => said.wrong,
            None => said.wrong.or(said.unknown).or(said.error),
        };
        let Some(field) = open else {
            if let (Some(Kind::Ok), Some((name, _))) = (said.kind, said.error) {
                let name = tape.text(name);
                self.notes
                    .insert(format!("an operation that is ok counts in spite of its `{name}`"));
            }
            return Ok(said.kind.or_else(|| said.has_returned.then_some(Kind::Ok)));
        };
        let error = said.error.and_then(|(name, error)| Some((name, of_error(&tape.show(error))?)));
        let Some((name, kind)) = error else {
            let is_error = Some(field) == said.error;
            return Err(self.unknown(&tape.text(field.0), field.1, is_error));
        };
        let (words, meaning) = match kind == Kind::Fail {
            true => ("an abort or a missing key", "had no effect"),
            false => ("a timeout or a lost connection", "may have had an effect"),
        };
        let name = tape.text(name);
        self.notes.insert(format!("an operation whose `{name}` speaks of {words} {meaning}"));
        Ok(Some(kind))
    }

    /// What the result of a write says, which usually is its value or nothing.
    pub(super) fn of_result(&mut self, result: Node) -> Result<Kind, ReadErrorKind> {
        if let Some(kind) = self.stated("output", result) {
            return Ok(kind.unwrap_or(Kind::Ok));
        }
        match (self.word(result), self.tape.value(result)) {
            (Word::Is(kind @ (Kind::Fail | Kind::Info)), _) => Ok(kind),
            (Word::Error, _) | (_, Value::Bool(false)) => {
                Err(self.unknown("output", result, false))
            }
            (Word::Is(_) | Word::Return | Word::Other, _) => Ok(Kind::Ok),
        }
    }

    fn word(&mut self, value: Node) -> Word {
        let Value::Scalar(text) = self.tape.value(value) else { return Word::Other };
        if self.tape.known(text).is_none() {
            return Word::Other;
        }
        *self.words.entry(text).or_insert_with(|| word(&self.tape.text(text)))
    }

    /// What the caller says about a field. The inner `None` means that it has no outcome.
    fn stated(&self, name: &str, value: Node) -> Option<Option<Kind>> {
        if self.stated.is_empty() {
            return None;
        }
        let both = format!("{name}:{}", self.tape.show(value));
        let is_set = !self.is_blank(value);
        let fits = |it: &&(String, Ending)| {
            it.0 == both || it.0 == name && (is_set || it.1 == Ending::Ignored)
        };
        self.stated.iter().find(fits).map(|it| match it.1 {
            Ending::Ok => Some(Kind::Ok),
            Ending::Failed => Some(Kind::Fail),
            Ending::Unknown => Some(Kind::Info),
            Ending::Ignored => None,
        })
    }

    /// Whether a value says that there is no error.
    fn is_blank(&self, value: Node) -> bool {
        match self.tape.value(value) {
            Value::Nil | Value::Missing | Value::Bool(false) => true,
            Value::Scalar(text) => matches!(&*self.tape.text(text), "" | "0" | "00000" | "none"),
            Value::List(parts) | Value::Set(parts) | Value::Map(parts) => {
                self.tape.parts(parts).next().is_none()
            }
            Value::Bool(true) => false,
        }
    }

    fn hear(&mut self, said: &mut Said, role: Role, field @ (name, value): (Scalar, Node)) {
        if let Some(kind) = self.stated(&self.tape.text(name), value) {
            said.kind = said.kind.max(kind);
            return;
        }
        let flag = match self.tape.value(value) {
            Value::Bool(flag) => Some(flag),
            Value::Scalar(text)
                if matches!(role, Role::Committed | Role::Success | Role::Flag(_)) =>
            {
                match &*plain(&self.tape.text(text)) {
                    "1" | "true" | "yes" => Some(true),
                    "0" | "false" | "no" => Some(false),
                    _ => None,
                }
            }
            Value::Nil | Value::Missing if matches!(role, Role::Committed | Role::Success) => {
                return said.kind = said.kind.max(Some(Kind::Info));
            }
            Value::Nil | Value::Missing => return,
            Value::Scalar(_) | Value::List(_) | Value::Set(_) | Value::Map(_) => None,
        };
        let kind = match (role, flag) {
            (Role::None, _) | (Role::Flag(_), Some(false)) | (Role::Type, Some(_)) => return,
            (Role::Error, _) if self.is_blank(value) => return,
            (Role::Error, _) => return said.error = Some(field),
            (Role::Committed | Role::Success | Role::Status, Some(true)) => Kind::Ok,
            (Role::Committed, Some(false)) => Kind::Fail,
            (Role::Flag(kind), Some(true)) => kind,
            (Role::Success | Role::Status, Some(false)) => return said.wrong = Some(field),
            (Role::Suspect, Some(_)) => return said.unknown = Some(field),
            (_, None) => match self.word(value) {
                Word::Is(Kind::Fail | Kind::Info) | Word::Error if role == Role::Suspect => {
                    return said.wrong = Some(field);
                }
                _ if role == Role::Suspect => return,
                Word::Is(kind) => kind,
                Word::Return => return said.has_returned = true,
                Word::Error => return said.wrong = Some(field),
                Word::Other if role == Role::Status => return said.unknown = Some(field),
                Word::Other => return,
            },
        };
        said.kind = said.kind.max(Some(kind));
    }

    fn unknown(&self, name: &str, value: Node, is_error: bool) -> ReadErrorKind {
        let value = self.tape.short(value);
        let what = if is_error { name.to_owned() } else { format!("{name}:{value}") };
        ReadErrorKind::invalid(
            format!("`{name}` is {value}, which does not say whether the operation took effect"),
            format!("Say so: --outcome '{what}=unknown', or =fail, =ok or =ignore."),
        )
    }
}
