//! A lock service. Each operation names a lock and an owner, and returns whether it has succeeded.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use vsr_node::Service;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Locks(BTreeMap<u8, u8>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Operation {
    Take(u8, u8),
    Free(u8, u8),
}

impl Service for Locks {
    type Operation = Operation;
    type Reply = bool;

    fn apply(&mut self, operation: Operation) -> bool {
        match operation {
            Operation::Take(lock, owner) => *self.0.entry(lock).or_insert(owner) == owner,
            Operation::Free(lock, owner) if self.0.get(&lock) != Some(&owner) => false,
            Operation::Free(lock, _) => self.0.remove(&lock).is_some(),
        }
    }
}

fn main() -> std::process::ExitCode {
    vsr_node::main::<Locks>()
}

#[test]
fn locks_survive_faults() {
    let kinds = [Operation::Take, Operation::Free];
    vsr_sim::sweep::<Locks>()
        .draw(move |draw| draw.pick(&kinds)(draw.small(0, 2), draw.small(0, 2)))
        .model(|locks: &mut Locks, operation| locks.apply(*operation))
        .run();
}
