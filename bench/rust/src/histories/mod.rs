//! Generates histories for benchmarks: clients of one register or queue, which wait and sometimes
//! crash.

pub mod transactions;

use linearizability::{
    CasRegisterInput, CasRegisterOutput, Completion, History, Operation, QueueInput, Recorder,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use std::collections::VecDeque;

/// A history of one register.
pub type RegisterHistory = History<CasRegisterInput<u64>, CasRegisterOutput<u64>>;

/// The parameters of a history of one register.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    /// The number of operations.
    pub operations: usize,
    /// The number of concurrent clients.
    pub clients: usize,
    /// The number of further clients that send one request at a random time and never get a reply.
    pub crashed: usize,
    /// The number of different values. `None` gives each write its own value.
    pub values: Option<u64>,
    /// Whether one read, after nine tenths of the history, returns an impossible value.
    pub bad: bool,
}

/// The progress of a client's operation.
#[derive(Debug, Clone, Copy)]
enum Client {
    Idle,
    Asked(usize),
    Answered(usize),
}

struct Random(ChaCha8Rng);

impl Random {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.0.next_u64() % bound as u64).expect("below a usize")
    }
}

/// Generates a history of a queue: half enqueues, half dequeues. A bad one ends with two values in
/// the wrong order.
pub fn queue(shape: Shape, seed: u64) -> History<QueueInput<u64>, Option<u64>> {
    let mut random = Random(ChaCha8Rng::seed_from_u64(seed));
    let mut recorder = Recorder::new();
    let (mut state, mut fresh, mut time) = (VecDeque::new(), 0, 0);
    // The input of each open operation, and its output once it has taken effect.
    let mut clients: Vec<Option<(QueueInput<u64>, Option<Option<u64>>)>> =
        vec![None; shape.clients];
    while recorder.len() < shape.operations || clients.iter().any(Option::is_some) {
        time += 1;
        let client = random.below(clients.len());
        let process = client as u64;
        clients[client] = match clients[client].take() {
            None if recorder.len() >= shape.operations => None,
            None => {
                fresh += 1;
                let value = shape.values.map_or(fresh, |values| fresh * 7 % values);
                let is_enqueue = random.below(2) == 0;
                let input =
                    if is_enqueue { QueueInput::Enqueue(value) } else { QueueInput::Dequeue };
                recorder.invoke(process, time, input.clone()).expect("the client is idle");
                Some((input, None))
            }
            Some((input, None)) => {
                let output = match input {
                    QueueInput::Enqueue(value) => {
                        state.push_back(value);
                        None
                    }
                    QueueInput::Dequeue => state.pop_front(),
                };
                Some((input, Some(output)))
            }
            Some((_, Some(output))) => {
                recorder.complete(process, time, output).expect("the client waits");
                None
            }
        };
    }
    let (first, second) = (u64::MAX - 1, u64::MAX);
    let rest = state.into_iter().map(|value| (QueueInput::Dequeue, Some(value)));
    let wrong = [
        (QueueInput::Enqueue(first), None),
        (QueueInput::Enqueue(second), None),
        (QueueInput::Dequeue, Some(second)),
        (QueueInput::Dequeue, Some(first)),
    ];
    for (input, output) in rest.chain(wrong).filter(|_| shape.bad) {
        recorder.invoke(u64::MAX, time + 1, input).expect("the client is idle");
        recorder.complete(u64::MAX, time + 2, output).expect("the client waits");
        time += 2;
    }
    recorder.finish()
}

/// Generates a history for `shape`: a quarter writes, a quarter swaps, half reads. Failed swaps
/// return the current value.
pub fn register(shape: Shape, seed: u64) -> RegisterHistory {
    let mut random = Random(ChaCha8Rng::seed_from_u64(seed));
    let mut register =
        World { state: 0, fresh: 0, values: shape.values, time: 0, operations: Vec::new() };
    let mut clients = vec![Client::Idle; shape.clients];
    let crash_period = shape.operations / (shape.crashed + 1).max(1);
    let mut crashed = 0;
    let bad_at = shape.bad.then_some(shape.operations * 9 / 10);
    while register.operations.len() < shape.operations {
        register.time += 1;
        if crashed < shape.crashed && register.operations.len() >= (crashed + 1) * crash_period {
            crashed += 1;
            let input = register.draw(&mut random);
            let index = register.ask(1_000_000 + crashed as u64, input);
            // Half of them take effect.
            if random.below(2) == 0 {
                register.take_effect(index);
                register.operations[index].completion = None;
            }
            continue;
        }
        if bad_at == Some(register.operations.len()) {
            register.quiesce(&mut clients);
            register.contradict();
            continue;
        }
        let client = random.below(clients.len());
        clients[client] = match clients[client] {
            Client::Idle => {
                let input = register.draw(&mut random);
                Client::Asked(register.ask(client as u64, input))
            }
            Client::Asked(index) => {
                register.take_effect(index);
                Client::Answered(index)
            }
            Client::Answered(index) => {
                register.answer(index);
                Client::Idle
            }
        };
    }
    register.quiesce(&mut clients);
    History::from_operations(register.operations).expect("clients wait for their answers")
}

struct World {
    state: u64,
    fresh: u64,
    values: Option<u64>,
    time: i64,
    operations: Vec<Operation<CasRegisterInput<u64>, CasRegisterOutput<u64>>>,
}

impl World {
    fn value(&mut self, random: &mut Random) -> u64 {
        self.fresh += 1;
        match self.values {
            Some(values) => random.below(usize::try_from(values).expect("few")) as u64,
            None => self.fresh,
        }
    }

    fn draw(&mut self, random: &mut Random) -> CasRegisterInput<u64> {
        match random.below(4) {
            0 => CasRegisterInput::Write(self.value(random)),
            1 => {
                let new = self.value(random);
                let expected = if random.below(2) == 0 { self.state } else { self.value(random) };
                CasRegisterInput::Cas { expected, new }
            }
            _ => CasRegisterInput::Read,
        }
    }

    fn ask(&mut self, process: u64, input: CasRegisterInput<u64>) -> usize {
        let id = self.operations.len();
        let call = self.time;
        self.operations.push(Operation { id: id as u64, process, call, input, completion: None });
        id
    }

    fn take_effect(&mut self, index: usize) {
        let output = match self.operations[index].input {
            CasRegisterInput::Read => CasRegisterOutput::Value(self.state),
            CasRegisterInput::Write(value) => {
                self.state = value;
                CasRegisterOutput::Written
            }
            CasRegisterInput::Cas { expected, new } if expected == self.state => {
                self.state = new;
                CasRegisterOutput::Swapped
            }
            CasRegisterInput::Cas { .. } => CasRegisterOutput::Was(self.state),
        };
        // The time is set when the reply arrives.
        self.operations[index].completion = Some(Completion { at: i64::MAX, output });
    }

    fn answer(&mut self, index: usize) {
        let at = self.time;
        self.operations[index].completion.as_mut().expect("it took effect").at = at;
    }

    /// Completes the operations of all clients.
    fn quiesce(&mut self, clients: &mut [Client]) {
        for client in clients {
            self.time += 1;
            if let Client::Asked(index) = *client {
                self.take_effect(index);
            }
            if let Client::Asked(index) | Client::Answered(index) = *client {
                self.answer(index);
            }
            *client = Client::Idle;
        }
    }

    /// Two writes and a read of the first value, one after the other, without concurrent
    /// operations.
    fn contradict(&mut self) {
        let values = match self.values {
            Some(_) => [1, 2],
            None => [self.fresh + 1, self.fresh + 2],
        };
        self.fresh += 2;
        for value in values {
            self.time += 1;
            let index = self.ask(2_000_000, CasRegisterInput::Write(value));
            self.take_effect(index);
            self.time += 1;
            self.answer(index);
        }
        self.time += 1;
        let index = self.ask(2_000_000, CasRegisterInput::Read);
        self.time += 1;
        let output = CasRegisterOutput::Value(values[0]);
        self.operations[index].completion = Some(Completion { at: self.time, output });
    }
}
