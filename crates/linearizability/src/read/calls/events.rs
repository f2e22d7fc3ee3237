//! Joins each call event with its return.

use super::call::{Call, Calls, Fault, Gap};
use super::timing;
use crate::hash::Map;
use crate::read::error::{ReadError, ReadErrorKind};
use crate::read::options::Order;
use crate::read::records::functions::{Functions, Verb};
use crate::read::records::record::{Outcome, Record};
use crate::read::values::spelling::are_equal;
use crate::read::values::tape::{Node, Scalar, Tape};
use crate::read::values::time::Billionths;

/// Joins events, and gives them their times.
pub(crate) fn of_events(
    tape: &Tape,
    mut events: Vec<Record>,
    functions: &mut Functions<'_>,
    order: Option<Order>,
) -> Result<Calls, ReadError> {
    let has_times = order != Some(Order::Lines) && timing::has_times(tape, &events)?;
    if !are_ids_of_requests(tape, &events) {
        events.iter_mut().for_each(|event| event.id = None);
    }
    if has_times && order.is_none() {
        timing::check_clients(tape, &events)?;
    }
    let mut joined = Joiner::join(tape, &events, functions);
    let time = |place: i64| events.get(usize::try_from(place - 1).ok()?)?.time;
    let is_backwards =
        |call: &&Call| time(call.returned).is_some_and(|it| Some(it) < time(call.call));
    let backwards = joined.found.calls.iter().find(is_backwards).filter(|_| has_times);
    if let (Some(call), None) = (backwards, order) {
        return Err(timing::contradiction(call.line, call.end_line));
    }
    // The parts of an operation may be in different files, and those in any order.
    let second = events.iter().find(|event| event.file > 0).map(|event| event.line);
    let may_be_apart = joined.headless > 0 && (order.is_some() || second.is_some());
    if backwards.is_some() || has_times && may_be_apart {
        events.sort_by_key(|event| event.time.unwrap_or(Billionths::MAX));
        joined = Joiner::join(tape, &events, functions);
    }
    let mut found = joined.finish()?;
    if has_times {
        timing::apply(tape, &events, &mut found);
        found.gap = None;
    } else if order == Some(Order::Times) {
        let remedy = "Leave out --order times.";
        return Err(ReadErrorKind::invalid("the file has no times", remedy).at(1));
    } else if let (Some(line), None) = (second, order) {
        found.gap = Some(Gap::Files(line));
    }
    Ok(found)
}

/// Whether each return that has an id shares it with a call of its process. A field such as `id`
/// may also number the events, and then says nothing about which of them belong together.
fn are_ids_of_requests(tape: &Tape, events: &[Record]) -> bool {
    let with_id = events.iter().filter(|event| event.id.is_some() && !event.is_nemesis(tape));
    let calls = with_id.clone().filter(|event| event.outcome.is_none());
    let calls: Map<_, ()> = calls.map(|event| ((event.process, event.id), ())).collect();
    let mut returns = with_id.filter(|event| event.outcome.is_some()).peekable();
    returns.peek().is_some() && returns.all(|event| calls.contains_key(&(event.process, event.id)))
}

/// A call that a later event may complete.
#[derive(Debug, Clone, Copy)]
struct Waiting {
    index: usize,
    id: Option<Scalar>,
    /// Whether the client has given up on it.
    is_over: bool,
}

/// What is known about a process.
#[derive(Debug, Default)]
struct Client {
    waiting: Vec<Waiting>,
    last_return: i64,
    /// Whether the client has made a call without waiting for the return of the one before.
    has_overlapped: bool,
}

/// Joins events in their order. The times of the calls are the places of their events.
struct Joiner<'a> {
    tape: &'a Tape,
    found: Calls,
    has_calls: bool,
    /// The number of calls without a return, although their process went on.
    abandoned: usize,
    /// The number of returns without a call, and of those that show no effect.
    headless: usize,
    ignored: usize,
    /// The lines of a call and of its return, if they name different functions.
    mismatch: Option<[u64; 2]>,
}

impl<'a> Joiner<'a> {
    fn join(tape: &'a Tape, events: &[Record], functions: &mut Functions<'_>) -> Self {
        let mut joiner = Self {
            tape,
            found: Calls { has_events: true, scale: 1, ..Calls::default() },
            has_calls: events.iter().any(|it| it.outcome.is_none() && !it.is_nemesis(tape)),
            abandoned: 0,
            headless: 0,
            ignored: 0,
            mismatch: None,
        };
        let mut clients: Map<Option<Scalar>, Client> = Map::default();
        for (place, event) in (1..).zip(events) {
            if event.is_nemesis(tape) {
                joiner.found.faults.push(Fault::new(tape, event, place));
                continue;
            }
            let client = clients.entry(event.process).or_default();
            match event.outcome {
                None => joiner.begin(client, event, place),
                Some(outcome) => joiner.end(client, (event, outcome), place, functions),
            }
        }
        joiner
    }

    fn add(&mut self, event: &Record, place: i64) -> usize {
        let process = self.found.processes.number(self.tape, event.process);
        self.found.calls.push(Call::new(event, process, place));
        self.found.calls.len() - 1
    }

    fn begin(&mut self, client: &mut Client, event: &Record, place: i64) {
        if event.process.is_some() && event.id.is_none() {
            let abandoned = client.waiting.drain(..).filter(|waiting| !waiting.is_over).count();
            self.abandoned += abandoned;
            client.has_overlapped |= abandoned > 0;
        }
        client.waiting.push(Waiting {
            index: self.add(event, place),
            id: event.id,
            is_over: false,
        });
    }

    fn end(
        &mut self,
        client: &mut Client,
        (event, outcome): (&Record, Outcome),
        place: i64,
        functions: &mut Functions<'_>,
    ) {
        let mut fits = |waiting: &Waiting| {
            if waiting.id.is_some() && event.id.is_some() {
                return waiting.id == event.id;
            }
            let call = &self.found.calls[waiting.index];
            // Without processes, only the value shows which call it was.
            functions.agree(call.function, event.function)
                && (event.process.is_some() || completes(self.tape, call.input, event.value))
        };
        let position = match event.id {
            Some(_) => client.waiting.iter().rposition(&mut fits),
            None => client.waiting.iter().position(&mut fits),
        };
        let index = match position {
            Some(position) if outcome == Outcome::Unknown => {
                client.waiting[position].is_over = true;
                client.waiting[position].index
            }
            Some(position) => client.waiting.remove(position).index,
            None if !self.has_calls => {
                // Only the last return of its process limits when the operation began.
                let since = std::mem::replace(&mut client.last_return, place);
                self.add(event, if event.process.is_some() { since } else { 0 })
            }
            None => {
                let is_known = functions.verb(event.function) != Verb::Unknown;
                if outcome == Outcome::Failed || outcome == Outcome::Unknown && !is_known {
                    self.ignored += 1;
                    return;
                }
                if let [Waiting { index, id: None, is_over: false }] = client.waiting[..]
                    && event.process.is_some()
                    && !client.has_overlapped
                {
                    self.mismatch.get_or_insert([self.found.calls[index].line, event.line]);
                }
                self.headless += 1;
                self.add(event, 0)
            }
        };
        let call = &mut self.found.calls[index];
        if outcome == Outcome::Unknown {
            call.error = event.error;
        } else {
            call.end(event, outcome, place);
            call.answer = event.value;
        }
    }

    fn finish(self) -> Result<Calls, ReadError> {
        let Self { mut found, has_calls, abandoned, headless, ignored, mismatch, .. } = self;
        if let Some([call, line]) = mismatch {
            let problem = format!("the return has another function than its call in line {call}");
            let remedy = "If both names mean one function, say so: --function NAME=write.";
            return Err(ReadErrorKind::invalid(problem, remedy).at(line));
        }
        if abandoned > 0 {
            found.notes.push(format!(
                "{abandoned} operations have no return, although their process went on: their \
                 results are unknown"
            ));
        }
        if headless > 0 {
            found
                .notes
                .push(format!("{headless} returns have no call: it may have been at any time"));
        }
        if ignored > 0 {
            found.notes.push(format!("{ignored} events of the type fail or info have no call"));
        }
        if !has_calls {
            found.gap = Some(Gap::Calls);
            let note = "the file has only returns: each call was at any time after the last return \
                        of its process";
            found.notes.push(note.to_owned());
        }
        Ok(found)
    }
}

/// Whether a returned value may belong to the value of a call, which lacks what was read.
fn completes(tape: &Tape, asked: Option<Node>, found: Option<Node>) -> bool {
    let (Some(asked), Some(found)) = (tape.present(asked), found) else { return true };
    let (Some(one), Some(two)) = (tape.list(asked), tape.list(found)) else {
        return are_equal(tape, Some(asked), Some(found));
    };
    let (one, two) = (tape.parts(one), tape.parts(two));
    one.clone().count() == two.clone().count()
        && one.zip(two).all(|(asked, found)| completes(tape, Some(asked), Some(found)))
}
