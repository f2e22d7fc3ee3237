//! A key-value store that executes each request once, and its sequential model.

use std::collections::BTreeMap;

use protosim::{Draw, Request};
use serde::{Deserialize, Serialize};

/// The operations of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    Put(u8, u64),
    Get(u8),
}

/// The value of a key. `Put` has none.
pub type Answer = Option<u64>;

/// The state machine of a server.
#[derive(Debug, Default)]
pub struct Store {
    pub values: BTreeMap<u8, u64>,
    /// The last request of each client, and its answer.
    sessions: BTreeMap<u64, (u32, Answer)>,
}

impl Store {
    /// Executes a request, unless it was executed before. Returns nothing for an old request, whose
    /// client no longer waits.
    pub fn execute(&mut self, request: Request, operation: Operation) -> Option<Answer> {
        let (last, answer) = self.sessions.entry(request.client).or_default();
        if *last < request.number {
            *last = request.number;
            *answer = match operation {
                Operation::Put(key, value) => self.values.insert(key, value).and(None),
                Operation::Get(key) => self.values.get(&key).copied(),
            };
        }
        (*last == request.number).then_some(*answer)
    }
}

/// Draws what a client requests.
pub fn draw(draw: &mut Draw) -> Operation {
    let key = draw.small(0, 2);
    if draw.chance_ppm(500_000) { Operation::Put(key, draw.unique()) } else { Operation::Get(key) }
}

/// The part of the model that an operation belongs to.
pub fn key(operation: &Operation) -> u8 {
    let (Operation::Put(key, _) | Operation::Get(key)) = operation;
    *key
}

/// The model of one key.
pub fn apply(stored: &mut Answer, operation: &Operation) -> Answer {
    match operation {
        Operation::Put(_, value) => stored.replace(*value).and(None),
        Operation::Get(_) => *stored,
    }
}
