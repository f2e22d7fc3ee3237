//! A service that records its results for a report, or makes a mistake on purpose for `mutate`.
//!
//! The reference of the checkers makes the mistake too, as it would with a bug in the service. So
//! only the model can notice it.

use std::sync::mpsc::Sender;

use protosim_engine::engine::Mutation;
use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;

use super::service::Machine;

/// An instance of a service, its mistake, and the receiver of its results.
#[derive(Debug)]
pub(super) struct Instrumented {
    pub(super) machine: Machine,
    pub(super) mutation: Option<Mutation>,
    pub(super) results: Option<Sender<Vec<u8>>>,
}

impl Instrumented {
    fn alter(&self, answer: &mut [u8]) {
        if let (Some(Mutation::AlteredAnswer), Some(last)) = (self.mutation, answer.last_mut()) {
            *last ^= 1;
        }
    }
}

impl StateMachine for Instrumented {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        let start = reply.len();
        self.machine.apply_at(time, operation, reply);
        self.alter(&mut reply[start..]);
        if let Some(results) = &self.results {
            // The receiver may be gone.
            results.send(reply[start..].to_vec()).ok();
        }
        if self.mutation == Some(Mutation::ExecutedTwice) {
            self.machine.apply_at(time, operation, &mut Vec::new());
        }
    }

    fn read(&self, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        self.read_at(0, operation, reply)
    }

    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        let start = reply.len();
        let is_read = self.machine.read_at(time, operation, reply);
        self.alter(&mut reply[start..]);
        is_read
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.machine.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.machine.restore(snapshot);
    }

    fn digest(&self) -> Option<u128> {
        self.machine.digest()
    }

    fn paged(&self) -> Option<&PagedMap> {
        self.machine.paged()
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        self.machine.paged_mut()
    }
}
