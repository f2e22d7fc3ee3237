//! Reads records from the maps of JSON and EDN.

use super::fields::{Field, FieldNames, Fields};
use super::outcome::{Outcomes, Said};
use super::record::{Outcome, Record};
use super::roots::Root;
use super::shapes::is_transaction;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::Stop;
use crate::read::values::spelling::short;
use crate::read::values::tape::{Node, Parts, Tape};
use crate::read::values::time::{self, Billionths};

/// The fields for which a similar name is a typo, in an event and in a whole operation.
const OF_EVENTS: [Field; 3] = [Field::Process, Field::Kind, Field::Time];
const OF_OPERATIONS: [Field; 6] =
    [Field::Process, Field::Kind, Field::Value, Field::Output, Field::Call, Field::Return];

/// Reads the records of a file.
pub(crate) struct Maps<'a, 'b> {
    tape: &'a Tape,
    outcomes: &'b mut Outcomes<'a>,
    stop: Stop<'b>,
    names: FieldNames,
    count: u64,
}

impl<'a, 'b> Maps<'a, 'b> {
    pub(crate) fn new(tape: &'a Tape, outcomes: &'b mut Outcomes<'a>, stop: Stop<'b>) -> Self {
        Self { tape, outcomes, stop, names: FieldNames::default(), count: 0 }
    }

    /// Whether the records are whole operations with the times of their calls, and no events. The
    /// first record of a client shows it.
    pub(crate) fn are_operations(&mut self, roots: &[Root]) -> Result<bool, ReadError> {
        let tape = self.tape;
        for &root in roots {
            let (_, fields) = self.fields(root).map_err(|kind| kind.at(root.line))?;
            let is = |field, word| {
                tape.scalar(fields.get(field)).is_some_and(|it| tape.is_any(it, &[word]))
            };
            if !is(Field::Process, "nemesis") {
                return Ok(fields.get(Field::Call).is_some() && !is(Field::Kind, "invoke"));
            }
        }
        Err(ReadError::no_operations())
    }

    fn fields(&mut self, root: Root) -> Result<(Parts, Fields), ReadErrorKind> {
        self.count += 1;
        if self.count.is_multiple_of(256) && (self.stop)() {
            return Err(ReadErrorKind::Stopped);
        }
        let Some(map) = self.tape.map(root.node) else {
            return Err(ReadErrorKind::invalid(
                format!("{} is not an operation", short(self.tape, root.node)),
                "A history has an object for each operation, or for each call and return.",
            ));
        };
        Ok((map, self.names.fields(self.tape, map)?))
    }

    /// A record without its time, with its fields and what they say about its outcome.
    /// `is_whole` says whether it is a whole operation.
    fn record(
        &mut self,
        root: Root,
        is_whole: bool,
    ) -> Result<(Record, Fields, Said), ReadErrorKind> {
        let (tape, (map, fields)) = (self.tape, self.fields(root)?);
        let mut record = Record {
            process: tape.scalar(fields.get(Field::Process)),
            function: tape.scalar(fields.get(Field::Function)),
            key: fields.get(Field::Key),
            value: fields.get(Field::Value).or_else(|| fields.get(Field::Input)),
            output: fields.get(Field::Output),
            is_output_guessed: fields
                .name(Field::Output)
                .is_some_and(|name| !name.eq_ignore_ascii_case("output")),
            error: fields.get(Field::Error),
            server: fields.get(Field::Server),
            id: tape.scalar(fields.get(Field::Id)),
            version: fields.get(Field::Version),
            revision: fields.get(Field::Revision).or_else(|| fields.get(Field::Version)),
            is_final: tape.bool(fields.get(Field::Final)) == Some(true),
            ..Record::new(root.line, root.file)
        };
        if record.is_nemesis(tape) {
            return Ok((record, fields, Said::Stated(Outcome::Unknown)));
        }
        // A transaction may have its outcome in the place of its results: `"result":"aborted"`.
        let is_result = |output: &mut Node| {
            let is_word =
                tape.scalar(Some(*output)).is_some() || tape.bool(Some(*output)).is_some();
            is_word && is_transaction(tape, record.value)
        };
        let result = record.output.take_if(is_result);
        let said = self.outcomes.of(map, result, is_whole, root.line)?;
        record.is_stated = matches!(said, Said::Stated(_));
        Ok((record, fields, said))
    }

    /// Reads a call or a return.
    pub(crate) fn event(&mut self, root: Root) -> Result<Record, ReadErrorKind> {
        let (tape, (mut record, fields, said)) = (self.tape, self.record(root, false)?);
        let kind = tape.scalar(fields.get(Field::Kind));
        fields.check_typos(tape, &OF_EVENTS)?;
        if record.value.is_none() && said != Said::Call {
            fields.check_typos(tape, &[Field::Value, Field::Output])?;
        }
        record.time = time_of(tape, fields.get(Field::Time))?;
        record.outcome = match said {
            Said::Call => None,
            Said::Stated(outcome) | Said::Implied(outcome) => Some(outcome),
            // A transaction may be one record without times.
            Said::Nothing
                if kind.is_none_or(|kind| tape.is_any(kind, &["txn", "transaction"]))
                    && is_transaction(tape, record.value) =>
            {
                Some(Outcome::Ok)
            }
            Said::Nothing => {
                let found = fields.get(Field::Kind).map(|kind| format!("{:?}", short(tape, kind)));
                return Err(ReadErrorKind::invalid(
                    format!("the type of the event is {}", found.as_deref().unwrap_or("missing")),
                    "The type is invoke, ok, fail or info.",
                ));
            }
        };
        Ok(record)
    }

    /// Reads a whole operation, and the time of its return.
    pub(crate) fn operation(
        &mut self,
        root: Root,
    ) -> Result<(Record, Option<Billionths>), ReadErrorKind> {
        let (tape, (mut record, fields, said)) = (self.tape, self.record(root, true)?);
        fields.check_typos(tape, &OF_OPERATIONS)?;
        record.function = record.function.or_else(|| tape.scalar(fields.get(Field::Kind)));
        record.time = time_of(tape, fields.get(Field::Call))?;
        let returned = time_of(tape, fields.get(Field::Return))?;
        let invalid = |problem, remedy| Err(ReadErrorKind::invalid(problem, remedy));
        if record.time.is_none() {
            return invalid(
                "missing field `call`",
                "An operation has the times `call` and `return`. An event has a `type`: invoke, \
                 ok, fail or info.",
            );
        }
        if returned.is_some() && returned < record.time {
            return invalid(
                "the operation returns before its call",
                "Take both times from one clock that does not go backwards.",
            );
        }
        record.outcome = Some(match (said, returned) {
            (Said::Stated(Outcome::Ok) | Said::Implied(Outcome::Ok), None) => {
                let problem = "the operation succeeded, but it has no return";
                return invalid(problem, "Add the time `return`.");
            }
            (Said::Stated(outcome) | Said::Implied(outcome), _) => outcome,
            (Said::Nothing | Said::Call, Some(_)) => Outcome::Ok,
            (Said::Nothing | Said::Call, None) if tape.is_nil(record.output) => Outcome::Unknown,
            (Said::Nothing | Said::Call, None) => {
                return invalid(
                    "an output without a return",
                    "Add the time `return`, or remove the output if the result is unknown.",
                );
            }
        });
        Ok((record, returned))
    }
}

fn time_of(tape: &Tape, node: Option<Node>) -> Result<Option<Billionths>, ReadErrorKind> {
    let Some(node) = tape.present(node) else { return Ok(None) };
    let parse =
        |text| tape.integer(text).map(time::whole).or_else(|| time::parse(&tape.text(text)));
    let problem = || {
        let remedy = "A time is a number, or a date such as 2026-01-31T10:20:30.5Z.";
        ReadErrorKind::invalid(format!("{} is no time", short(tape, node)), remedy)
    };
    tape.scalar(Some(node)).and_then(parse).map(Some).ok_or_else(problem)
}
