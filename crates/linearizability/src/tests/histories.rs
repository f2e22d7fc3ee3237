//! Random small histories: mostly correct ones, sometimes with an error.

use crate::delivery::Request;
use crate::{
    BankInput, CasRegisterInput, CasRegisterOutput, Completion, CounterInput, History,
    KeyValueCall, KeyValueInput, KeyValueOutput, LockInput, Model, Operation, QueueInput, Recorder,
    RegisterInput, RegisterOutput, SetInput, SetOutput, StackInput, Symbol, Symbols,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use test_effort::quick_or_full;

/// The number of histories for each model.
pub(crate) fn count() -> usize {
    match std::env::var_os("LINEARIZABILITY_HISTORIES") {
        Some(digits) => digits.to_string_lossy().parse().expect("a number of histories"),
        None => quick_or_full(400, 3_000),
    }
}

/// The largest number of operations. Brute force is factorial.
const LENGTH_MAX: u64 = 8;

/// A source of histories.
pub(crate) struct Draw {
    random: ChaCha8Rng,
}

/// A client of a busy history.
enum Client<I, O> {
    Idle,
    Called(I),
    Done(O),
}

/// A history that can continue.
pub(crate) struct Busy<I, O> {
    recorder: Recorder<I, O>,
    now: i64,
}

impl<I, O> Busy<I, O> {
    /// Appends operations without concurrency, and completes the history.
    pub(crate) fn then(mut self, operations: impl IntoIterator<Item = (I, O)>) -> History<I, O> {
        for (input, output) in operations {
            self.recorder.invoke(u64::MAX, self.now + 1, input).unwrap();
            self.recorder.complete(u64::MAX, self.now + 2, output).unwrap();
            self.now += 2;
        }
        self.recorder.finish()
    }
}

/// The times of an operation: call, effect, return.
struct Interval {
    call: i64,
    effect: i64,
    returned: Option<i64>,
}

impl Draw {
    pub(crate) fn new(name: &str) -> Self {
        let mut seed = [0; 32];
        for (index, byte) in name.bytes().enumerate() {
            seed[index % 32] ^= byte;
        }
        Self { random: ChaCha8Rng::from_seed(seed) }
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    pub(crate) fn index(&mut self, bound: usize) -> usize {
        usize::try_from(self.below(bound as u64)).unwrap()
    }

    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Intervals in the order of their effects. They have few different times, so that many
    /// overlap.
    fn intervals(&mut self) -> Vec<Interval> {
        let count = 2 + self.below(LENGTH_MAX - 1);
        let span = 4 + self.below(4 * LENGTH_MAX);
        let length = 1 + self.below(10);
        let pending = [0, 10, 40][self.index(3)];
        let mut intervals: Vec<Interval> = (0..count)
            .map(|_| {
                let effect = self.below(span).cast_signed();
                let call = effect - self.below(length).cast_signed();
                let returned = effect + self.below(length).cast_signed();
                Interval { call, effect, returned: (!self.chance(pending)).then_some(returned) }
            })
            .collect();
        intervals.sort_by_key(|interval| interval.effect);
        intervals
    }

    /// Operations with the outputs of `answer`, and with at most one error.
    fn history<I: Clone, O: Clone>(
        &mut self,
        mut answer: impl FnMut(&mut Self) -> (I, O),
        mut spoil: impl FnMut(&mut Self, &I) -> O,
    ) -> History<I, O> {
        let intervals = self.intervals();
        let mut operations: Vec<Operation<I, O>> = (0..)
            .zip(intervals)
            .map(|(id, interval)| {
                let (input, output) = answer(self);
                let completion = interval.returned.map(|at| Completion { at, output });
                Operation { id, process: id, call: interval.call, input, completion }
            })
            .collect();
        if self.chance(60) {
            let index = self.index(operations.len());
            let output = spoil(self, &operations[index].input);
            if let Some(completion) = &mut operations[index].completion {
                completion.output = output;
            }
        }
        // The verdict must not depend on the order of operations in the history.
        for index in (1..operations.len()).rev() {
            operations.swap(index, self.index(index + 1));
        }
        for (id, operation) in (0..).zip(&mut operations) {
            operation.id = id;
        }
        History::from_operations(operations).unwrap()
    }

    /// A long correct history of busy clients. All of them are idle at its end.
    pub(crate) fn busy<I: Clone, O>(
        &mut self,
        (clients, count): (usize, usize),
        mut draw: impl FnMut(&mut Self) -> I,
        mut apply: impl FnMut(&I) -> O,
    ) -> Busy<I, O> {
        let mut busy = Busy { recorder: Recorder::new(), now: 0 };
        let mut states: Vec<Client<I, O>> = (0..clients).map(|_| Client::Idle).collect();
        while busy.recorder.len() < count
            || states.iter().any(|client| !matches!(client, Client::Idle))
        {
            let client = self.index(clients);
            let process = client as u64;
            busy.now += 1;
            states[client] = match std::mem::replace(&mut states[client], Client::Idle) {
                Client::Idle if busy.recorder.len() < count => {
                    let input = draw(self);
                    busy.recorder.invoke(process, busy.now, input.clone()).unwrap();
                    Client::Called(input)
                }
                Client::Idle => Client::Idle,
                Client::Called(input) => Client::Done(apply(&input)),
                Client::Done(output) => {
                    busy.recorder.complete(process, busy.now, output).unwrap();
                    Client::Idle
                }
            };
        }
        busy
    }

    /// A value to write: unique, or one of a few.
    fn value(&mut self, unique: bool, fresh: &mut u64) -> u64 {
        *fresh += 1;
        if unique { *fresh } else { self.below(3) }
    }

    pub(crate) fn register(&mut self) -> History<RegisterInput<u64>, RegisterOutput<u64>> {
        let (unique, mut fresh, mut state) = (self.chance(50), 0, 0);
        self.history(
            |draw| {
                if draw.chance(50) {
                    return (RegisterInput::Read, RegisterOutput::Value(state));
                }
                state = draw.value(unique, &mut fresh);
                (RegisterInput::Write(state), RegisterOutput::Written)
            },
            |draw, input| match input {
                RegisterInput::Read => RegisterOutput::Value(draw.below(4)),
                RegisterInput::Write(_) => RegisterOutput::Written,
            },
        )
    }

    /// Processes whose operations touch, with random outputs.
    pub(crate) fn touching(&mut self) -> History<RegisterInput<u64>, RegisterOutput<u64>> {
        let mut recorder = Recorder::new();
        for process in 0..3 {
            let mut now = self.below(3).cast_signed();
            for _ in 0..2 {
                let (input, output) = match self.chance(50) {
                    true => (RegisterInput::Read, RegisterOutput::Value(self.below(3))),
                    false => (RegisterInput::Write(self.below(3)), RegisterOutput::Written),
                };
                recorder.invoke(process, now, input).unwrap();
                now += self.below(4).cast_signed();
                recorder.complete(process, now, output).unwrap();
            }
        }
        recorder.finish()
    }

    pub(crate) fn cas_register(
        &mut self,
    ) -> History<CasRegisterInput<u64>, CasRegisterOutput<u64>> {
        use {CasRegisterInput as Input, CasRegisterOutput as Output};
        let (unique, tells, mut fresh, mut state) = (self.chance(50), self.chance(50), 0, 0);
        self.history(
            |draw| match draw.below(4) {
                0 => (Input::Read, Output::Value(state)),
                1 => {
                    state = draw.value(unique, &mut fresh);
                    (Input::Write(state), Output::Written)
                }
                _ => {
                    let expected = if draw.chance(70) { state } else { draw.below(4) };
                    let new = draw.value(unique, &mut fresh);
                    let input = Input::Cas { expected, new };
                    if expected == state {
                        state = new;
                        return (input, Output::Swapped);
                    }
                    (input, if tells { Output::Was(state) } else { Output::NotSwapped })
                }
            },
            |draw, input| match input {
                Input::Read => Output::Value(draw.below(4)),
                Input::Write(_) => Output::Written,
                Input::Cas { .. } => match draw.below(3) {
                    0 => Output::Swapped,
                    1 => Output::NotSwapped,
                    _ => Output::Was(draw.below(4)),
                },
            },
        )
    }

    pub(crate) fn key_value(&mut self) -> (Symbols, History<KeyValueInput, KeyValueOutput>) {
        let keys = 1 + usize::from(self.chance(20));
        self.store(keys, None)
    }

    /// A store with one key, which may have a value of an earlier run.
    pub(crate) fn used_key_value(&mut self) -> (Symbols, History<KeyValueInput, KeyValueOutput>) {
        let values = [None, None, Some("a"), Some("ab"), Some("2;"), Some("1;3;"), Some("old")];
        let value = values[self.index(values.len())];
        self.store(1, value)
    }

    fn store(
        &mut self,
        keys: usize,
        initial: Option<&str>,
    ) -> (Symbols, History<KeyValueInput, KeyValueOutput>) {
        let mut symbols = Symbols::new();
        let keys = &[symbols.intern(b"k"), symbols.intern(b"l")][..keys];
        let state = (initial.unwrap_or_default().into(), initial.is_none(), 0);
        let mut service = Service {
            kinds: [2, 3, 5, 5][self.index(4)],
            unique: self.chance(60),
            tells: self.chance(60),
            versions: self.chance(30),
            fresh: 0,
            version: 0,
            states: [state.clone(), state],
        };
        let symbols = std::cell::RefCell::new(symbols);
        let history = self.history(
            |draw| {
                let key = draw.index(keys.len());
                let (call, output) = service.answer(draw, key, &mut symbols.borrow_mut());
                (KeyValueInput { key: keys[key], call }, output)
            },
            |draw, input| spoil(draw, input, &symbols.borrow()),
        );
        (symbols.into_inner(), history)
    }

    pub(crate) fn queue(&mut self) -> History<QueueInput<u64>, Option<u64>> {
        let (unique, mut fresh, mut state) = (self.chance(70), 0, VecDeque::new());
        self.history(
            |draw| {
                if draw.chance(50) {
                    return (QueueInput::Dequeue, state.pop_front());
                }
                let value = draw.value(unique, &mut fresh);
                state.push_back(value);
                (QueueInput::Enqueue(value), None)
            },
            |draw, input| match input {
                QueueInput::Dequeue => Some(draw.below(5)).filter(|&value| value > 0),
                QueueInput::Enqueue(_) => None,
            },
        )
    }

    pub(crate) fn stack(&mut self) -> History<StackInput<u64>, Option<u64>> {
        let (unique, mut fresh, mut state) = (self.chance(80), 0, Vec::new());
        self.history(
            |draw| {
                if draw.chance(if state.is_empty() { 20 } else { 55 }) {
                    return (StackInput::Pop, state.pop());
                }
                let value = draw.value(unique, &mut fresh);
                state.push(value);
                (StackInput::Push(value), None)
            },
            |draw, input| Some(draw.below(4)).filter(|&it| it > 0 && *input == StackInput::Pop),
        )
    }

    /// A queue that delivers its elements in any order, and sometimes twice.
    pub(crate) fn unordered_queue(&mut self) -> History<Request<u64>, Vec<u64>> {
        let (unique, mut fresh, mut state) = (self.chance(50), 0, Vec::new());
        self.history(
            |draw| match draw.below(8) {
                0 | 1 => (Request::Drain, std::mem::take(&mut state)),
                2 | 3 if !state.is_empty() => {
                    let place = draw.index(state.len());
                    let value = if draw.chance(20) { state[place] } else { state.remove(place) };
                    (Request::Dequeue, vec![value])
                }
                _ => {
                    let value = draw.value(unique, &mut fresh);
                    state.extend(draw.chance(80).then_some(value));
                    (Request::Enqueue(value), Vec::new())
                }
            },
            |draw, input| match input {
                Request::Enqueue(_) => Vec::new(),
                Request::Dequeue | Request::Drain => {
                    (0..draw.below(2)).map(|_| draw.below(3)).collect()
                }
            },
        )
    }

    pub(crate) fn counter(&mut self) -> History<CounterInput, Option<i64>> {
        let mut total = self.below(3).cast_signed();
        self.history(
            |draw| match draw.below(10) {
                0 => {
                    total = draw.below(3).cast_signed();
                    (CounterInput::Write(total), None)
                }
                1..5 => {
                    let amount = [1, 1, 2, -1][draw.index(4)];
                    total += amount;
                    (CounterInput::Add(amount), draw.chance(20).then_some(total))
                }
                _ => (CounterInput::Read, Some(total)),
            },
            |draw, _| Some(draw.below(5).cast_signed()),
        )
    }

    /// Transfers between the accounts 0 and 1. A few of them overdraw an account.
    pub(crate) fn bank(&mut self) -> History<BankInput<usize>, Option<BTreeMap<usize, i64>>> {
        let mut balances = [2, 2];
        self.history(
            |draw| {
                let (from, amount) = (draw.index(2), 1 + draw.below(2).cast_signed());
                if draw.chance(if balances[from] < amount { 80 } else { 40 }) {
                    return (BankInput::Read, Some((0..).zip(balances).collect()));
                }
                balances[from] -= amount;
                balances[1 - from] += amount;
                (BankInput::Transfer { from, to: 1 - from, amount }, None)
            },
            |draw, input| {
                let first = draw.below(6).cast_signed();
                (*input == BankInput::Read).then(|| [(0, first), (1, 4 - first)].into())
            },
        )
    }

    pub(crate) fn lock(&mut self, clients: u64) -> History<LockInput<u64>, Option<bool>> {
        let mut state = None;
        self.history(
            |draw| {
                let client = draw.below(clients);
                let (input, from, to) = match draw.chance(50) {
                    true => (LockInput::Acquire(client), None, Some(client)),
                    false => (LockInput::Release(client), Some(client), None),
                };
                let succeeds = state == from;
                if succeeds {
                    state = to;
                }
                (input, Some(succeeds).filter(|succeeds| !succeeds || draw.chance(50)))
            },
            |draw, _| Some(draw.chance(50)),
        )
    }

    /// `reads` adds reads of the whole set.
    pub(crate) fn set(&mut self, reads: bool) -> History<SetInput<u64>, SetOutput<u64>> {
        let mut state = BTreeSet::new();
        let output = |draw: &mut Self, changed| match draw.chance(50) {
            true => SetOutput::Is(changed),
            false => SetOutput::Done(()),
        };
        self.history(
            |draw| {
                let element = draw.below(3);
                match draw.below(3 + u64::from(reads)) {
                    0 => (SetInput::Add(element), output(draw, state.insert(element))),
                    1 => (SetInput::Remove(element), output(draw, state.remove(&element))),
                    2 => (SetInput::Contains(element), SetOutput::Is(state.contains(&element))),
                    _ => (SetInput::Read, SetOutput::Elements(state.iter().copied().collect())),
                }
            },
            |draw, input| match input {
                SetInput::Read => SetOutput::Elements((0..draw.below(4)).collect()),
                SetInput::Add(_) | SetInput::Remove(_) | SetInput::Contains(_) => {
                    SetOutput::Is(draw.chance(50))
                }
            },
        )
    }

    pub(crate) fn sloppy_counter(&mut self) -> History<Bump, u64> {
        let mut state = 0;
        self.history(
            |draw| {
                let bump = Bump(1 + draw.below(2));
                state += draw.below(bump.0 + 1);
                (bump, state)
            },
            |draw, _| draw.below(8),
        )
    }
}

/// A correct key-value store.
struct Service {
    kinds: u64,
    unique: bool,
    tells: bool,
    versions: bool,
    fresh: u64,
    version: u64,
    /// For each key: its value or absence, and the version of the absence.
    states: [(Vec<u8>, bool, u64); 2],
}

impl Service {
    fn text(&mut self, draw: &mut Draw) -> Vec<u8> {
        let number = draw.value(self.unique, &mut self.fresh);
        match self.unique {
            true => format!("{number};").into_bytes(),
            false => vec![b'a' + u8::try_from(number).unwrap()],
        }
    }

    fn answer(
        &mut self,
        draw: &mut Draw,
        key: usize,
        symbols: &mut Symbols,
    ) -> (KeyValueCall, KeyValueOutput) {
        let kind = draw.below(self.kinds + 2);
        let text = self.text(draw);
        let token = symbols.intern(&text);
        let (value, absent, since) = &mut self.states[key];
        let now = (!*absent).then(|| symbols.intern(value));
        match kind {
            2 => {
                (*value, *absent) = (text, false);
                (KeyValueCall::Put(token), KeyValueOutput::Done)
            }
            3 => {
                let expected = if draw.chance(70) { now } else { Some(token) };
                let call = KeyValueCall::Cas { expected, new: token };
                if expected == now {
                    (*value, *absent) = (text, false);
                    return (call, KeyValueOutput::Swapped);
                }
                let failed = KeyValueOutput::NotSwapped;
                (call, if self.tells { KeyValueOutput::Was(now) } else { failed })
            }
            4 => {
                let before = if *absent { Vec::new() } else { std::mem::take(value) };
                (*value, *absent) = ([before, text].concat(), false);
                (KeyValueCall::Append(token), KeyValueOutput::Done)
            }
            6 => {
                self.version += 1;
                (*absent, *since) = (true, self.version);
                let versioned = KeyValueOutput::Deleted(self.version);
                let output = if self.versions { versioned } else { KeyValueOutput::Done };
                (KeyValueCall::Delete, output)
            }
            _ => {
                let absence = match self.versions {
                    true => KeyValueOutput::AbsentSince(*since),
                    false => KeyValueOutput::Absent,
                };
                (KeyValueCall::Get, now.map_or(absence, KeyValueOutput::Value))
            }
        }
    }
}

fn spoil(draw: &mut Draw, input: &KeyValueInput, symbols: &Symbols) -> KeyValueOutput {
    let mut any = || -> Symbol {
        let index = draw.index(symbols.len());
        symbols.iter().nth(index).unwrap()
    };
    match input.call {
        KeyValueCall::Get => match any() {
            key if key == input.key => KeyValueOutput::Absent,
            value => KeyValueOutput::Value(value),
        },
        KeyValueCall::Cas { .. } => match draw.below(3) {
            0 => KeyValueOutput::Swapped,
            1 => KeyValueOutput::NotSwapped,
            _ => KeyValueOutput::Was(None),
        },
        KeyValueCall::Put(_) | KeyValueCall::Append(_) | KeyValueCall::Delete => {
            KeyValueOutput::Done
        }
    }
}

/// A counter that may lose a part of each addition, and returns the sum.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Bump(u64);

/// A counter with nondeterministic steps, also for pending operations.
pub(crate) struct SloppyCounter;

impl Model for SloppyCounter {
    type State = u64;
    type Input = Bump;
    type Output = u64;
    type Key = ();

    fn key(&self, _: &Bump) {}

    fn initial(&self, (): &()) -> u64 {
        0
    }

    fn step(&self, state: &u64, input: &Bump, output: Option<&u64>, next: &mut Vec<u64>) {
        for more in 0..=input.0 {
            let after = state + more;
            if output.is_none_or(|output| *output == after) {
                next.push(after);
            }
        }
    }
}
