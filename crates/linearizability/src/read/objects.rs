//! Queues, locks, sets, counters and banks.

#![expect(clippy::wildcard_enum_match_arm, reason = "each object has only a few of all functions")]

use super::calls::{Call, Calls, End};
use super::events::scalar;
use super::object::{Action, Object, ObjectOperation, ObjectOutput};
use super::store::are_keyed;
use super::tape::{Node, Scalar, Tape, Value};
use super::verb::Verb;
use super::{Initial, ModelName, ReadError, ReadErrorKind, Text};
use crate::hash::Map;
use crate::{
    Bag, BagInput, Bank, BankInput, Completion, Counter, CounterInput, History, Lock, LockInput,
    Operation, Queue, QueueInput, Set, SetInput, SetOutput, Stack, StackInput,
};
use std::collections::BTreeMap;

/// The history of objects with names.
pub type Objects = History<(Text, Action), ObjectOutput>;

/// Converts the operations of objects.
pub(super) struct Reader<'a> {
    pub(super) tape: &'a Tape,
    pub(super) calls: &'a Calls,
    pub(super) verbs: &'a [Verb],
    has_keys: bool,
    texts: Map<Scalar, Text>,
}

/// An operation without its name: the values of the call, and of the return if there is one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Plain {
    verb: Verb,
    process: u64,
    pub(super) input: Option<Node>,
    pub(super) output: Option<Option<Node>>,
}

/// The operation, or its parts. An operation without a useful result has none.
type Converted = Result<Vec<(Action, Option<ObjectOutput>)>, ReadErrorKind>;

impl<'a> Reader<'a> {
    pub(super) fn new(tape: &'a Tape, calls: &'a Calls, verbs: &'a [Verb]) -> Self {
        let has_keys = calls.has_events && are_keyed(tape, &calls.calls, verbs);
        Self { tape, calls, verbs, has_keys, texts: Map::default() }
    }

    pub(super) fn text(&mut self, node: Node) -> Text {
        let Some(scalar) = scalar(self.tape, Some(node)) else {
            return Text::from(&*self.tape.show(node));
        };
        let tape = self.tape;
        self.texts.entry(scalar).or_insert_with(|| Text::from(&*tape.text(scalar))).clone()
    }

    /// The value that a call or a return must have.
    pub(super) fn value(&mut self, node: Option<Node>) -> Result<Text, ReadErrorKind> {
        let missing = || {
            let remedy = "Add the value of the operation.";
            ReadErrorKind::invalid("missing field `value`", remedy)
        };
        let node = node.filter(|node| self.tape.value(*node) != Value::Nil);
        Ok(self.text(node.ok_or_else(missing)?))
    }

    pub(super) fn number(&mut self, node: Option<Node>) -> Result<i64, ReadErrorKind> {
        let text = self.value(node)?;
        let problem = || {
            let remedy = "Counters and accounts have 64-bit integers.";
            ReadErrorKind::invalid(format!("{text:?} is no integer"), remedy)
        };
        format!("{text:?}").parse().map_err(|_| problem())
    }

    /// The parts of a list or set.
    pub(super) fn elements(&mut self, node: Option<Node>) -> Result<Vec<Text>, ReadErrorKind> {
        match node.map(|node| self.tape.value(node)) {
            Some(Value::List(parts) | Value::Set(parts)) => {
                Ok(self.tape.parts(parts).map(|node| self.text(node)).collect())
            }
            None | Some(Value::Nil | Value::Missing) => Ok(Vec::new()),
            Some(Value::Bool(_) | Value::Scalar(_) | Value::Map(_)) => {
                let found = node.map_or_else(String::new, |node| self.tape.short(node));
                let remedy = "The result is a list or a set.";
                Err(ReadErrorKind::invalid(format!("{found} is no list"), remedy))
            }
        }
    }

    /// Converts all operations. Those that failed had no effect.
    fn convert(
        &mut self,
        convert: &dyn Fn(&mut Self, Plain) -> Converted,
    ) -> Result<Objects, ReadError> {
        let mut operations = Vec::with_capacity(self.calls.calls.len());
        let mut process = 1 << 50;
        for (call, verb) in self.calls.calls.iter().zip(self.verbs) {
            let output = match call.end {
                End::Ok(output) => Some(output),
                End::Unknown => None,
                End::Failed => continue,
            };
            let fail = |kind| ReadError { line: call.line, kind };
            let (key, plain) = self.split(call, *verb, output);
            let converted = convert(self, plain).map_err(fail)?;
            let has_parts = converted.len() > 1;
            for (input, output) in converted {
                // The parts of an operation are concurrent.
                process += u64::from(has_parts);
                let process = if has_parts { process } else { call.process };
                let completion = output.map(|output| Completion { at: call.returned, output });
                let input = (key.clone(), input);
                operations.push(Operation {
                    id: call.line,
                    process,
                    call: call.call,
                    input,
                    completion,
                });
            }
        }
        let mut known: BTreeMap<u64, u64> = BTreeMap::new();
        for operation in &mut operations {
            // Ids are unique. The parts of an operation have its line in their upper bits.
            let count = known.entry(operation.id).or_insert(0);
            operation.id |= *count << 40;
            *count += 1;
        }
        History::from_operations(operations).map_err(|error| {
            let line = error.operation().unwrap_or(0);
            ReadError { line, kind: ReadErrorKind::History(error) }
        })
    }

    pub(super) fn split(
        &mut self,
        call: &Call,
        verb: Verb,
        output: Option<Option<Node>>,
    ) -> (Text, Plain) {
        let mut plain = Plain { verb, process: call.process, input: call.input, output };
        if !self.has_keys {
            let key = call.key.map_or_else(Text::default, |key| self.text(key));
            return (key, plain);
        }
        let parts = |node: Option<Node>| {
            let mut parts = self.tape.parts(self.tape.list(node?)?);
            Some((parts.next()?, parts.next()))
        };
        let Some((key, input)) = parts(plain.input) else { return (Text::default(), plain) };
        plain.input = input;
        plain.output = plain.output.map(|output| parts(output).map_or(output, |parts| parts.1));
        let key = self.text(key);
        (key, plain)
    }

    /// The operations of an object, with the words for its model. `None` for registers,
    /// transactions and workloads.
    pub(super) fn object(
        mut self,
        model: ModelName,
        initial: &Initial,
        notes: &mut Vec<String>,
    ) -> Result<Option<(&'static str, Object, Objects)>, ReadError> {
        Ok(Some(match model {
            ModelName::Queue => ("a queue", Object::Queue(Queue::default()), self.queue()?),
            ModelName::Stack => ("a stack", Object::Stack(Stack::default()), self.stack()?),
            ModelName::Bag => {
                ("a queue without an order", Object::Bag(Bag::default()), self.bag()?)
            }
            ModelName::Lock => ("a lock", Object::Lock(Lock::default()), self.lock()?),
            ModelName::Set => {
                let history = self.set()?;
                let is_read = |it: &ObjectOperation| it.input.1 == Action::Set(SetInput::Read);
                let has_reads = history.operations().iter().any(is_read);
                let model = if has_reads { Set::new() } else { Set::without_reads() };
                ("a set", Object::Set(model), history)
            }
            ModelName::Counter => {
                let history = self.counter()?;
                let initial = first_total(&history, initial, notes)?;
                ("a counter", Object::Counter(Counter { initial, ..Counter::default() }), history)
            }
            ModelName::Bank => {
                notes.push("the first read shows what was in the accounts".to_owned());
                ("bank accounts", Object::Bank(Bank::default()), self.bank()?)
            }
            _ => return Ok(None),
        }))
    }

    fn queue(&mut self) -> Result<Objects, ReadError> {
        self.convert(&|reader, plain| {
            Ok(match plain.verb {
                Verb::Enqueue | Verb::Push | Verb::Send => {
                    let input = QueueInput::Enqueue(reader.value(plain.input)?);
                    vec![queue(input, plain.output.map(|_| None))]
                }
                Verb::Dequeue | Verb::Pop | Verb::Poll => {
                    let value = |output: Option<Node>| {
                        let output = output.filter(|it| reader.tape.value(*it) != Value::Nil);
                        output.map(|output| reader.text(output))
                    };
                    vec![queue(QueueInput::Dequeue, plain.output.map(value))]
                }
                verb => return Err(foreign(verb, "a queue has enqueue, dequeue and drain")),
            })
        })
    }

    fn stack(&mut self) -> Result<Objects, ReadError> {
        self.convert(&|reader, plain| {
            let input = match plain.verb {
                Verb::Push => StackInput::Push(reader.value(plain.input)?),
                Verb::Pop => StackInput::Pop,
                verb => return Err(foreign(verb, "a stack has push and pop")),
            };
            let is_popped = |it: &Node| input == StackInput::Pop && !reader.tape.is_nil(Some(*it));
            let output = plain.output.map(|output| output.filter(is_popped));
            let output = output.map(|it| ObjectOutput::Stack(it.map(|it| reader.text(it))));
            Ok(vec![(Action::Stack(input), output)])
        })
    }

    /// A queue that was drained. Its workloads allow any order.
    fn bag(&mut self) -> Result<Objects, ReadError> {
        let mut values = Vec::new();
        for (call, verb) in self.calls.calls.iter().zip(self.verbs) {
            if let (Verb::Enqueue | Verb::Push | Verb::Send, Some(input)) =
                (verb, self.split(call, *verb, None).1.input)
            {
                values.push(self.text(input));
            }
        }
        values.sort_unstable();
        values.dedup();
        self.convert(&|reader, plain| {
            let output = plain.output.flatten();
            let done = plain.output.map(|_| ObjectOutput::Bag(()));
            let bag = |input| (Action::Bag(input), done.clone());
            Ok(match plain.verb {
                Verb::Enqueue | Verb::Push | Verb::Send => {
                    vec![bag(BagInput::Enqueue(reader.value(plain.input)?))]
                }
                Verb::Dequeue | Verb::Pop | Verb::Poll if reader.tape.is_nil(output) => Vec::new(),
                Verb::Dequeue | Verb::Pop | Verb::Poll => {
                    vec![bag(BagInput::Dequeue(reader.value(output)?))]
                }
                Verb::Drain if plain.output.is_none() => Vec::new(),
                Verb::Drain => {
                    let removed = reader.elements(output)?;
                    let is_kept = |value: &&Text| !removed.contains(value);
                    let kept = values.iter().filter(is_kept).cloned().map(BagInput::Drain);
                    let removed = removed.iter().cloned().map(BagInput::Dequeue);
                    removed.chain(kept).map(bag).collect()
                }
                verb => return Err(foreign(verb, "a queue has enqueue, dequeue and drain")),
            })
        })
    }

    fn lock(&mut self) -> Result<Objects, ReadError> {
        let names = &self.calls.processes;
        self.convert(&|reader, plain| {
            // Without a name, the process holds the lock.
            let input = plain.input.filter(|it| reader.tape.value(*it) != Value::Nil);
            let holder = match input {
                Some(input) => reader.text(input),
                None => match names.get(&plain.process) {
                    Some(name) => Text::from(&**name),
                    None => Text::from(&*plain.process.to_string()),
                },
            };
            let input = match plain.verb {
                Verb::Acquire => LockInput::Acquire(holder),
                Verb::Release => LockInput::Release(holder),
                verb => return Err(foreign(verb, "a lock has acquire and release")),
            };
            let is_done = |output: Option<Node>| match output.map(|it| reader.tape.value(it)) {
                Some(Value::Bool(is_done)) => Some(is_done),
                _ => None,
            };
            let output = plain.output.map(is_done).map(ObjectOutput::Lock);
            Ok(vec![(Action::Lock(input), output)])
        })
    }

    fn set(&mut self) -> Result<Objects, ReadError> {
        self.convert(&|reader, plain| {
            let input = match plain.verb {
                Verb::Add | Verb::Write | Verb::Broadcast => {
                    SetInput::Add(reader.value(plain.input)?)
                }
                Verb::Remove | Verb::Delete => SetInput::Remove(reader.value(plain.input)?),
                Verb::Contains => SetInput::Contains(reader.value(plain.input)?),
                Verb::Read => {
                    let Some(output) = plain.output else { return Ok(Vec::new()) };
                    let mut elements = reader.elements(output)?;
                    elements.sort_unstable();
                    return Ok(vec![set(SetInput::Read, Some(SetOutput::Elements(elements)))]);
                }
                verb => return Err(foreign(verb, "a set has add, remove, contains and read")),
            };
            let is = |output: Option<Node>| match output.map(|it| reader.tape.value(it)) {
                Some(Value::Bool(is)) => SetOutput::Is(is),
                _ => SetOutput::Done(()),
            };
            Ok(vec![set(input, plain.output.map(is))])
        })
    }

    fn counter(&mut self) -> Result<Objects, ReadError> {
        // Some clients repeat the amount in the return, and others return the new total.
        let repeats = self.calls.calls.iter().zip(self.verbs).all(|(call, verb)| match call.end {
            End::Ok(Some(output)) if *verb != Verb::Read => {
                call.input.is_some_and(|input| self.tape.value(input) == self.tape.value(output))
            }
            End::Ok(_) | End::Failed | End::Unknown => true,
        });
        self.convert(&|reader, plain| {
            let one = reader.tape.is_nil(plain.input);
            let mut amount = || if one { Ok(1) } else { reader.number(plain.input) };
            let input = match plain.verb {
                Verb::Add | Verb::Increase => CounterInput::Add(amount()?),
                Verb::Decrease => CounterInput::Add(-amount()?),
                Verb::Write => CounterInput::Write(reader.number(plain.input)?),
                Verb::Read => CounterInput::Read,
                verb => return Err(foreign(verb, "a counter has increment, decrement and read")),
            };
            let has_total = input == CounterInput::Read || !repeats;
            let Some(output) = plain.output else {
                return Ok(vec![(Action::Counter(input), None)]);
            };
            let total = output.filter(|it| has_total && reader.tape.value(*it) != Value::Nil);
            let total = total.map(|total| reader.number(Some(total))).transpose()?;
            Ok(vec![(Action::Counter(input), Some(ObjectOutput::Counter(total)))])
        })
    }

    fn bank(&mut self) -> Result<Objects, ReadError> {
        self.convert(&|reader, plain| {
            if plain.verb == Verb::Read {
                let Some(Some(output)) = plain.output else { return Ok(Vec::new()) };
                let balances = reader.pairs(output)?;
                let balances = balances
                    .into_iter()
                    .map(|(account, balance)| Ok((account, reader.number(Some(balance))?)));
                let balances: Result<BTreeMap<Text, i64>, ReadErrorKind> = balances.collect();
                let output = ObjectOutput::Bank(Some(balances?));
                return Ok(vec![(Action::Bank(BankInput::Read), Some(output))]);
            }
            let parts = plain.input.map_or(Ok(Vec::new()), |input| reader.pairs(input))?;
            let part = |name: &str| {
                parts.iter().find(|(other, _)| format!("{other:?}") == name).map(|(_, node)| *node)
            };
            let input = BankInput::Transfer {
                from: reader.value(part("from"))?,
                to: reader.value(part("to"))?,
                amount: reader.number(part("amount"))?,
            };
            Ok(vec![(Action::Bank(input), plain.output.map(|_| ObjectOutput::Bank(None)))])
        })
    }

    fn pairs(&mut self, node: Node) -> Result<Vec<(Text, Node)>, ReadErrorKind> {
        let Value::Map(parts) = self.tape.value(node) else {
            let found = self.tape.short(node);
            let remedy = "A transfer has from, to and amount. A read returns all balances.";
            return Err(ReadErrorKind::invalid(format!("{found} is no map"), remedy));
        };
        let parts: Vec<Node> = self.tape.parts(parts).collect();
        Ok(parts.chunks_exact(2).map(|pair| (self.text(pair[0]), pair[1])).collect())
    }
}

/// The first total that the caller states.
pub(super) fn stated_total(initial: &Initial) -> Result<Option<i64>, ReadError> {
    let remedy = "The first value of a counter is an integer.";
    let wrong = |_| ReadErrorKind::invalid("--initial is no integer", remedy);
    match initial {
        Initial::Unknown => Ok(None),
        Initial::Absent => Ok(Some(0)),
        Initial::Value(value) => {
            value.parse().map(Some).map_err(wrong).map_err(|kind| ReadError { line: 1, kind })
        }
    }
}

/// The first total of the counters. It is 0, unless the file shows each total from the beginning.
/// Otherwise any first total would explain a lost change.
fn first_total(
    history: &Objects,
    initial: &Initial,
    notes: &mut Vec<String>,
) -> Result<Option<i64>, ReadError> {
    if let Some(total) = stated_total(initial)? {
        return Ok(Some(total));
    }
    let total = |it: &ObjectOperation| match it.output() {
        Some(ObjectOutput::Counter(total)) => *total,
        _ => None,
    };
    let is_read = |it: &&ObjectOperation| it.input.1 == Action::Counter(CounterInput::Read);
    let (reads, changes): (Vec<_>, Vec<_>) = history.operations().iter().partition(is_read);
    let first = changes.iter().map(|it| it.call).min().unwrap_or(i64::MAX);
    let is_shown = changes.iter().any(|it| total(it).is_some())
        || reads.iter().any(|it| it.returned() <= first && total(it).is_some_and(|it| it != 0));
    notes.push(match is_shown {
        true => "the first total that was seen shows what the counter was before".to_owned(),
        false => "the counter is 0 at first. If it is not, use --initial".to_owned(),
    });
    Ok((!is_shown).then_some(0))
}

pub(super) fn foreign(verb: Verb, known: &str) -> ReadErrorKind {
    let remedy = format!("Here, {known}. Use --model to select another model.");
    let name = format!("{verb:?}").to_lowercase();
    ReadErrorKind::invalid(format!("`{name}` does not belong to the model"), remedy)
}

fn queue(input: QueueInput<Text>, output: Option<Option<Text>>) -> (Action, Option<ObjectOutput>) {
    (Action::Queue(input), output.map(ObjectOutput::Queue))
}

fn set(input: SetInput<Text>, output: Option<SetOutput<Text>>) -> (Action, Option<ObjectOutput>) {
    (Action::Set(input), output.map(ObjectOutput::Set))
}
