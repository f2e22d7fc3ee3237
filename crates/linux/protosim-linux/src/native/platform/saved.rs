//! The stopped processes from which the programs of one machine, and of its forks, resume.
//!
//! Each is named by its *state*, a hash of all requests that it has executed. Its value is the
//! number of turns that it has spared so far. Only the most valuable ones are kept.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::rc::Rc;

use crate::native::key::{Key, Table};
use crate::native::stub::Stub;

/// The most bytes of all processes but the largest. So a machine saves one application of any size,
/// and about ten small commands.
const SIZE_MAX: u64 = 16 << 20;

/// The bytes of a process's page tables and mailbox.
const OVERHEAD: u64 = 512 << 10;

/// The most states whose values are remembered.
const VALUES_MAX: usize = 4096;

#[derive(Debug)]
struct Entry {
    state: Key,
    stub: Rc<RefCell<Stub>>,
    size: u64,
}

#[derive(Debug, Default)]
pub(super) struct SavedProcesses {
    entries: Vec<Entry>,
    /// Includes states without a process, so that a frequent one displaces a rare one in the end.
    values: Table<u64>,
}

impl SavedProcesses {
    pub(super) fn get(&self, state: Key) -> Option<Rc<RefCell<Stub>>> {
        let entry = self.entries.iter().find(|entry| entry.state == state)?;
        Some(Rc::clone(&entry.stub))
    }

    /// Notes that a process in this state has spared some turns, or could have.
    pub(super) fn credit(&mut self, state: Key, turns: u64) {
        if self.values.len() == VALUES_MAX {
            self.values.clear();
        }
        *self.values.entry(state).or_default() += turns;
    }

    /// Keeps a process if there is room for it. Its other owner must fork it before any change.
    pub(super) fn offer(&mut self, state: Key, stub: &Rc<RefCell<Stub>>) {
        if self.get(state).is_some() {
            return;
        }
        let Ok(size) = stub.borrow().private_memory() else { return };
        self.entries.push(Entry { state, stub: Rc::clone(stub), size: size + OVERHEAD });
        self.entries.sort_by_key(|entry| Reverse(self.values.get(&entry.state).copied()));

        let mut total = 0;
        let mut largest = 0;
        self.entries.retain(|entry| {
            let fits = total + entry.size - entry.size.max(largest) <= SIZE_MAX;
            if fits {
                total += entry.size;
                largest = entry.size.max(largest);
            }
            fits
        });
    }
}
