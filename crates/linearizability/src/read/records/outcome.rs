//! What the fields of a record say about how its operation ended.
//!
//! Jepsen's `type` decides, whatever else the record has. Other files have many ways to write an
//! abort, and taking one for a commit gives a wrong verdict. So a field such as `"committed":false`
//! states the outcome too. A field that only suggests one, such as `"aborted":1`, leaves the
//! outcome open, and the history is then checked with each meaning of that field.

use super::record::Outcome;
use super::words::{Word, is_not_found, is_timeout, plain};
use crate::hash::Map;
use crate::read::error::ReadErrorKind;
use crate::read::options::Ending;
use crate::read::values::spelling::{short, show};
use crate::read::values::tape::{Node, Parts, Scalar, Tape, Value};

/// What the name of a field suggests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    None,
    /// The field `type`.
    JepsenType,
    /// A word that is an outcome, or something else such as the function.
    Type,
    /// The field `status`, which must be an outcome.
    Status,
    /// Another field that has an outcome.
    Result,
    /// The field says whether the operation took effect.
    Committed,
    /// The field says whether the operation went well. If not, it may have failed or timed out.
    Success,
    /// The field says whether the operation has this outcome.
    Flag(Outcome),
    Error,
    /// The field's name contains a word that suggests an outcome, such as `commit` or `fail`.
    Suspect,
}

/// The role of a name, and whether the name asks a question that 0 and 1 can answer.
fn role(name: &str) -> (Role, bool) {
    let name = plain(name);
    let strip = |prefixes: &[&str]| prefixes.iter().find_map(|it| name.strip_prefix(it));
    let question = strip(&["is", "was", "has", "did"]);
    let role = match question.or_else(|| strip(&["txn", "tx", "transaction"])).unwrap_or(&name) {
        _ if name == "type" => Role::JepsenType,
        _ if name == "status" => Role::Status,
        "type" | "kind" | "event" | "phase" | "state" => Role::Type,
        "status" | "outcome" | "completion" | "disposition" | "verdict" => Role::Result,
        "committed" | "commited" | "commit" | "applied" => Role::Committed,
        "ok" | "success" | "successful" | "succeeded" | "acked" | "acknowledged" | "done"
        | "completed" | "finished" => Role::Success,
        "aborted" | "abort" | "rolledback" | "rollback" | "failed" => Role::Flag(Outcome::Failed),
        "timeout" | "timedout" | "unknown" | "indeterminate" | "pending" => {
            Role::Flag(Outcome::Unknown)
        }
        "error" | "err" | "errors" | "errno" | "errmsg" | "errorcode" | "errormessage"
        | "errormsg" | "exception" | "failure" | "sqlstate" | "abortreason" => Role::Error,
        name => {
            let parts =
                ["commit", "abort", "rollback", "fail", "succe", "error", "status", "outcome"];
            if parts.iter().any(|it| name.contains(it)) { Role::Suspect } else { Role::None }
        }
    };
    (role, question.is_some() || name == "committed")
}

/// A field whose meaning the file leaves open.
#[derive(Debug, Clone)]
pub(crate) struct OpenField {
    /// The field as `--outcome` names it, such as `error` or `aborted:1`.
    pub(crate) name: String,
    /// The first line that has the field.
    pub(crate) line: u64,
    pub(crate) meanings: Meanings,
}

/// The outcomes that a field may stand for. The first one is unknown, which allows the most.
type Meanings = &'static [Outcome];

const ANY: Meanings = &[Outcome::Unknown, Outcome::Ok, Outcome::Failed];
const NOT_OK: Meanings = &[Outcome::Unknown, Outcome::Failed];
const NOT_FAILED: Meanings = &[Outcome::Unknown, Outcome::Ok];

/// What the fields of a record say together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Said {
    Nothing,
    /// The record is a call.
    Call,
    /// A field states this outcome.
    Stated(Outcome),
    /// The outcome follows from other fields, or is open.
    Implied(Outcome),
}

/// The name and the value of a field.
type Pair = (Scalar, Node);

/// What the fields of one record say, one by one.
#[derive(Debug, Default)]
struct Heard {
    jepsen: Option<Word>,
    /// The meaning that the caller gives to a field.
    given: Option<Outcome>,
    is_call: bool,
    has_returned: bool,
    is_ok: bool,
    /// A field that states a failure or a timeout. A timeout takes precedence.
    not_ok: Option<(Outcome, Pair)>,
    /// A `status` that is no outcome.
    invalid: Option<Pair>,
    /// A field that says that the operation went wrong, but not whether it had an effect.
    wrong: Option<Pair>,
    /// A field that may say so.
    suspect: Option<Pair>,
    error: Option<Pair>,
}

/// Reads the outcomes of the records of a file.
#[derive(Debug)]
pub(crate) struct Outcomes<'a> {
    tape: &'a Tape,
    /// What the caller says about `field:value`, or about a field.
    given: &'a [(String, Ending)],
    roles: Map<Scalar, (Role, bool)>,
    /// The meaning of each word, and whether it is one of Jepsen's types.
    words: Map<Scalar, (Word, bool)>,
    indices: Map<(String, Meanings), u32>,
    pub(crate) open: Vec<OpenField>,
}

impl<'a> Outcomes<'a> {
    pub(crate) fn new(tape: &'a Tape, given: &'a [(String, Ending)]) -> Self {
        let (roles, words, indices, open) = Default::default();
        Self { tape, given, roles, words, indices, open }
    }

    /// What a record says. `result` is a further field that has an outcome, and `is_whole` says
    /// whether the record is a whole operation.
    pub(crate) fn of(
        &mut self,
        record: Parts,
        result: Option<Node>,
        is_whole: bool,
        line: u64,
    ) -> Result<Said, ReadErrorKind> {
        let (tape, mut heard) = (self.tape, Heard::default());
        for (name, value) in tape.pairs(record) {
            let Some(name) = tape.scalar(Some(name)) else { continue };
            let role = *self.roles.entry(name).or_insert_with(|| role(&tape.text(name)));
            let role = if Some(value) == result { (Role::Result, false) } else { role };
            if !self.given.is_empty()
                && let Some(outcome) = self.given(&tape.text(name), value)
            {
                heard.given = heard.given.max(outcome);
            } else if role.0 == Role::Type && is_whole {
                self.hear_label(&mut heard, (name, value));
            } else if role.0 != Role::None {
                self.hear(&mut heard, role, (name, value));
            }
        }
        self.decide(&heard, line)
    }

    fn decide(&mut self, heard: &Heard, line: u64) -> Result<Said, ReadErrorKind> {
        match heard.jepsen {
            Some(Word::Is(outcome)) => {
                return Ok(Said::Stated(heard.given.map_or(outcome, |given| given.max(outcome))));
            }
            Some(_) => return Ok(Said::Call),
            None if heard.is_call && !heard.has_returned => return Ok(Said::Call),
            None => {}
        }
        if let Some(given) = heard.given {
            return Ok(Said::Stated(heard.not_ok.map_or(given, |(other, _)| other.max(given))));
        }
        match (heard.is_ok, heard.not_ok.map(|it| it.1).or(heard.wrong), heard.not_ok) {
            (true, None, _) => return Ok(Said::Stated(Outcome::Ok)),
            (true, Some(field), _) => return Ok(Said::Implied(self.open(field, true, line))),
            (false, _, Some((outcome, _))) => return Ok(Said::Stated(outcome)),
            (false, _, None) => {}
        }
        let error = heard.error.map(|(_, error)| show(self.tape, error));
        if error.as_deref().is_some_and(is_timeout) {
            return Ok(Said::Implied(Outcome::Unknown));
        }
        if error.as_deref().is_some_and(is_not_found) {
            return Ok(Said::Implied(Outcome::Failed));
        }
        if let Some((name, value)) = heard.invalid {
            let (name, value) = (self.tape.text(name), short(self.tape, value));
            return Err(ReadErrorKind::invalid(
                format!("`{name}` is {value}, but it must be ok, aborted or unknown"),
                format!("Say what it means: --outcome '{name}:{value}=unknown', =fail or =ok."),
            ));
        }
        Ok(match (heard.wrong, heard.suspect, heard.error) {
            (Some(field), ..) => Said::Implied(self.open(field, false, line)),
            (None, Some(field), _) => Said::Implied(self.open(field, true, line)),
            (None, None, Some((name, _))) => {
                Said::Implied(self.open_named(self.tape.text(name).into_owned(), ANY, line))
            }
            (None, None, None) if heard.has_returned => Said::Implied(Outcome::Ok),
            (None, None, None) => Said::Nothing,
        })
    }

    /// What the result of a change says, which usually is its value or nothing. `is_written` says
    /// whether the history also has the result as data, and `is_code` whether it is a number that
    /// may stand for a refusal.
    pub(crate) fn of_result(
        &mut self,
        result: Node,
        line: u64,
        is_code: bool,
        is_written: impl FnOnce() -> bool,
    ) -> Outcome {
        if let Some(outcome) = self.given("output", result) {
            return outcome.unwrap_or(Outcome::Ok);
        }
        let may_refuse = is_code || self.tape.bool(Some(result)) == Some(false);
        match (self.word(result).0, may_refuse) {
            (Word::Is(outcome), _) if outcome == Outcome::Ok || !is_written() => outcome,
            (Word::Is(_) | Word::Error, _) | (_, true) => {
                self.open_named(format!("output:{}", show(self.tape, result)), ANY, line)
            }
            (Word::Call | Word::Return | Word::Other, _) => Outcome::Ok,
        }
    }

    fn open(&mut self, (name, value): Pair, may_be_ok: bool, line: u64) -> Outcome {
        let name = format!("{}:{}", self.tape.text(name), show(self.tape, value));
        let meanings = match self.word(value).0 {
            _ if !may_be_ok => NOT_OK,
            Word::Is(Outcome::Unknown) => NOT_FAILED,
            Word::Is(_) | Word::Call | Word::Return | Word::Error | Word::Other => ANY,
        };
        self.open_named(name, meanings, line)
    }

    fn open_named(&mut self, name: String, meanings: Meanings, line: u64) -> Outcome {
        let index = self.indices.entry((name, meanings)).or_insert_with_key(|(name, _)| {
            self.open.push(OpenField { name: name.clone(), line, meanings });
            u32::try_from(self.open.len() - 1).expect("a tape has fewer than 2^28 values")
        });
        Outcome::Open(*index)
    }

    fn word(&mut self, value: Node) -> (Word, bool) {
        let tape = self.tape;
        let Some(text) = tape.scalar(Some(value)).filter(|it| tape.integer(*it).is_none()) else {
            return (Word::Other, false);
        };
        *self.words.entry(text).or_insert_with(|| {
            let text = tape.text(text);
            (Word::of(&text), Word::of_jepsen(text.as_bytes()).is_some())
        })
    }

    /// What the caller says about a field. The inner `None` means that it has no outcome.
    fn given(&self, name: &str, value: Node) -> Option<Option<Outcome>> {
        let fits = |(field, ending): &&(String, Ending)| match field.strip_prefix(name) {
            Some("") => *ending == Ending::Ignored || !self.is_blank(value),
            Some(rest) => rest.strip_prefix(':').is_some_and(|it| it == show(self.tape, value)),
            None => false,
        };
        self.given.iter().find(fits).map(|it| match it.1 {
            Ending::Ok => Some(Outcome::Ok),
            Ending::Failed => Some(Outcome::Failed),
            Ending::Unknown => Some(Outcome::Unknown),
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

    /// Keeps the field with the first name, so that the order of fields never matters.
    fn keep(&self, slot: &mut Option<Pair>, field: Pair) {
        let name = |field: Pair| self.tape.text(field.0);
        if slot.is_none_or(|known| name(field) < name(known)) {
            *slot = Some(field);
        }
    }

    fn hear(&mut self, heard: &mut Heard, (role, is_question): (Role, bool), field: Pair) {
        let tape = self.tape;
        let takes_flags = matches!(role, Role::Committed | Role::Success | Role::Flag(_));
        let flag = match tape.value(field.1) {
            _ if role == Role::Error => {
                if !self.is_blank(field.1) {
                    self.keep(&mut heard.error, field);
                }
                return;
            }
            Value::Bool(flag) => flag,
            Value::Scalar(text) if takes_flags && tape.is_any(text, &["true", "yes"]) => true,
            Value::Scalar(text) if takes_flags && tape.is_any(text, &["false", "no"]) => false,
            Value::Scalar(text) if takes_flags && matches!(tape.integer(text), Some(0 | 1)) => {
                let flag = tape.integer(text) == Some(1);
                // The number may also be a count, an index or a duration.
                if !is_question {
                    if flag == matches!(role, Role::Flag(_)) {
                        self.keep(&mut heard.suspect, field);
                    }
                    return;
                }
                flag
            }
            Value::Nil | Value::Missing => {
                if role == Role::Committed && is_question {
                    heard.not_ok = Some((Outcome::Unknown, field));
                } else if matches!(role, Role::Committed | Role::Success) {
                    self.keep(&mut heard.suspect, field);
                }
                return;
            }
            Value::Scalar(_) | Value::List(_) | Value::Set(_) | Value::Map(_) => {
                return self.hear_word(heard, role, field);
            }
        };
        match (role, flag) {
            (Role::Committed | Role::Success | Role::Status | Role::Result, true) => {
                heard.is_ok = true;
            }
            (Role::Committed, false) => heard.state(Outcome::Failed, field),
            (Role::Flag(outcome), true) => heard.state(outcome, field),
            (Role::Success | Role::Status | Role::Result, false) => {
                self.keep(&mut heard.wrong, field);
            }
            (Role::Suspect, _) => self.keep(&mut heard.suspect, field),
            (Role::None | Role::JepsenType | Role::Type | Role::Error | Role::Flag(_), _) => {}
        }
    }

    /// A whole operation needs no type, so its `state` or `kind` may be about anything.
    fn hear_label(&mut self, heard: &mut Heard, field: Pair) {
        match self.word(field.1).0 {
            Word::Is(Outcome::Ok) => heard.is_ok = true,
            Word::Is(_) | Word::Error => self.keep(&mut heard.suspect, field),
            Word::Call | Word::Return | Word::Other => {}
        }
    }

    fn hear_word(&mut self, heard: &mut Heard, role: Role, field: Pair) {
        let (word, is_jepsen) = self.word(field.1);
        match (role, word) {
            (Role::JepsenType, _) if is_jepsen => heard.jepsen = Some(word),
            (Role::Suspect, Word::Is(Outcome::Failed | Outcome::Unknown) | Word::Error)
            | (Role::Result, Word::Other) => self.keep(&mut heard.suspect, field),
            (Role::Status, Word::Error | Word::Other) => heard.invalid = Some(field),
            (Role::Suspect, _) | (_, Word::Other) => {}
            (_, Word::Call) => heard.is_call = true,
            (_, Word::Is(outcome)) => heard.state(outcome, field),
            (_, Word::Return) => heard.has_returned = true,
            (_, Word::Error) => self.keep(&mut heard.wrong, field),
        }
    }
}

impl Heard {
    fn state(&mut self, outcome: Outcome, field: Pair) {
        if outcome == Outcome::Ok {
            self.is_ok = true;
        } else if self.not_ok.is_none_or(|(known, _)| known < outcome) {
            self.not_ok = Some((outcome, field));
        }
    }
}
