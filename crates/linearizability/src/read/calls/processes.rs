//! Assigns numbers to processes.

use crate::hash::Map;
use crate::read::values::tape::{Scalar, Tape};
use std::collections::BTreeMap;

/// The numbers above this one belong to no process of the file.
const FRESH: u64 = 1 << 40;

#[derive(Debug, Clone, Default)]
pub(crate) struct Processes {
    numbers: Map<Scalar, u64>,
    /// The names of processes that are no numbers in the file, or that have several numbers.
    pub(crate) names: BTreeMap<u64, String>,
}

impl Processes {
    /// The number of a process. An operation without a process gets a number of its own.
    pub(crate) fn number(&mut self, tape: &Tape, process: Option<Scalar>) -> u64 {
        let Some(process) = process else { return self.another("?".to_owned()) };
        if let Some(&number) = self.numbers.get(&process) {
            return number;
        }
        let text = tape.text(process).into_owned();
        let number = match text.parse::<u64>() {
            Ok(number) if number < FRESH && number.to_string() == text => number,
            Ok(_) | Err(_) => self.another(text),
        };
        self.numbers.insert(process, number);
        number
    }

    /// Another number for a process with this name.
    pub(crate) fn another(&mut self, name: String) -> u64 {
        let number = FRESH + 1 + self.names.len() as u64;
        self.names.insert(number, name);
        number
    }

    pub(crate) fn name(&self, number: u64) -> String {
        self.names.get(&number).cloned().unwrap_or_else(|| number.to_string())
    }
}
