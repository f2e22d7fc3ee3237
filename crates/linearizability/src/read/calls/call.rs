//! The operations of a file before their model is known.

use super::processes::Processes;
use crate::read::records::functions::Verb;
use crate::read::records::outcome::OpenField;
use crate::read::records::record::{Outcome, Record};
use crate::read::values::spelling::short;
use crate::read::values::tape::{Node, Scalar, Tape};

/// The time of a return that never came.
pub(crate) const NEVER: i64 = i64::MAX;

/// An operation of a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    /// The line of the call.
    pub(crate) line: u64,
    /// The line of the return, or of the call.
    pub(crate) end_line: u64,
    /// The process that made the call. After [`Calls::separate`], the operations of a process are
    /// sequential.
    pub(crate) process: u64,
    /// The session that made the call. Unlike a process, a session may include operations with an
    /// unknown outcome.
    pub(crate) session: u64,
    pub(crate) function: Option<Scalar>,
    pub(crate) verb: Verb,
    pub(crate) key: Option<Node>,
    pub(crate) input: Option<Node>,
    /// The `value` of a return event, which often only repeats the input.
    pub(crate) answer: Option<Node>,
    pub(crate) output: Option<Node>,
    /// Whether the field of the output has another name than `output`, such as `response`.
    pub(crate) is_output_guessed: bool,
    pub(crate) outcome: Outcome,
    /// Whether a field such as `type` or `status` states the outcome.
    pub(crate) is_stated: bool,
    pub(crate) error: Option<Node>,
    pub(crate) server: Option<Node>,
    /// The version of an absence.
    pub(crate) version: Option<Node>,
    /// The place of a write in the order of the store.
    pub(crate) revision: Option<Node>,
    pub(crate) is_final: bool,
    pub(crate) call: i64,
    /// [`NEVER`] without a return.
    pub(crate) returned: i64,
}

impl Call {
    /// A call that has not returned.
    pub(crate) const fn new(record: &Record, process: u64, time: i64) -> Self {
        Self {
            line: record.line,
            end_line: record.line,
            process,
            session: process,
            function: record.function,
            verb: Verb::Unknown,
            key: record.key,
            input: record.value,
            answer: None,
            output: None,
            is_output_guessed: false,
            outcome: Outcome::Unknown,
            is_stated: false,
            error: None,
            server: record.server,
            version: None,
            revision: None,
            is_final: record.is_final,
            call: time,
            returned: NEVER,
        }
    }

    /// Adds what the record of the return says.
    pub(crate) fn end(&mut self, record: &Record, outcome: Outcome, time: i64) {
        (self.end_line, self.returned) = (record.line, time);
        (self.outcome, self.is_stated) = (outcome, record.is_stated);
        (self.output, self.error, self.revision) = (record.output, record.error, record.revision);
        self.is_output_guessed = record.is_output_guessed;
        self.is_final |= record.is_final;
        self.function = self.function.or(record.function);
        self.server = record.server.or(self.server);
        self.key = self.key.or(record.key);
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// Whether the operation succeeded under some meaning of its fields.
    pub(crate) const fn may_be_ok(&self) -> bool {
        matches!(self.outcome, Outcome::Ok | Outcome::Open(_)) && self.returned < NEVER
    }

    /// What the operation returned, if it succeeded.
    pub(crate) fn result(&self) -> Option<Option<Node>> {
        self.is_ok().then_some(self.output)
    }
}

/// Something that happened to the system, such as a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Where the file has the fault, counted from 1.
    pub line: u64,
    /// The time in the history.
    pub at: i64,
    /// The function and its value.
    pub words: String,
}

impl Fault {
    pub(crate) fn new(tape: &Tape, record: &Record, at: i64) -> Self {
        let function = record.function.map(|name| tape.text(name).into_owned());
        let value = tape.present(record.value).map(|value| short(tape, value));
        let words = [function, value].into_iter().flatten().collect::<Vec<_>>().join(" ");
        Self { line: record.line, at, words }
    }
}

/// Why the lines of a history without times don't show which operations were concurrent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gap {
    /// There are several files. The second one begins at this line.
    Files(u64),
    /// There are only returns.
    Calls,
}

/// The operations of a file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Calls {
    pub(crate) calls: Vec<Call>,
    /// The name of the format.
    pub(crate) format: &'static str,
    /// Whether the file has separate calls and returns, as Jepsen writes them.
    pub(crate) has_events: bool,
    pub(crate) processes: Processes,
    /// The fields that [`Outcome::Open`] refers to.
    pub(crate) open_fields: Vec<OpenField>,
    /// Whether the times are those of the file. Otherwise they count events.
    pub(crate) has_times: bool,
    pub(crate) gap: Option<Gap>,
    /// How many time units are one unit of the file.
    pub(crate) scale: i64,
    /// Whether [`Calls::separate`] has run.
    pub(crate) is_separate: bool,
    pub(crate) faults: Vec<Fault>,
    pub(crate) notes: Vec<String>,
}

impl Calls {
    /// Whether the key, the input, the output and the outcome of each call are the same in every
    /// reading.
    pub(crate) const fn is_settled(&self) -> bool {
        !self.has_events && self.open_fields.is_empty()
    }

    /// Gives a process of its own to each operation that never returns, or that overlaps another
    /// one of its process.
    pub(crate) fn separate(&mut self) {
        if std::mem::replace(&mut self.is_separate, true) {
            return;
        }
        let place = |(index, call): (usize, &Call)| (call.process, call.call, call.returned, index);
        let mut order: Vec<_> = self.calls.iter().enumerate().map(place).collect();
        // This takes almost linear time, and usually leaves nothing to do for the second sort.
        order.sort_by_key(|&(process, ..)| process);
        order.sort_unstable();
        let (mut last, mut overlaps) = (None::<(u64, i64)>, 0);
        for (process, .., index) in order {
            let call = &mut self.calls[index];
            let is_unknown = call.returned == NEVER;
            let overlaps_last = last.is_some_and(|last| last.0 == process && last.1 > call.call);
            overlaps += usize::from(overlaps_last && !is_unknown);
            if overlaps_last || is_unknown {
                call.process = self.processes.another(self.processes.name(process));
            } else {
                last = Some((process, call.returned));
            }
            call.session = if overlaps_last { call.process } else { process };
        }
        if overlaps > 0 {
            self.notes.push(format!(
                "{overlaps} operations overlap others of their process: they count as concurrent"
            ));
        }
    }
}
