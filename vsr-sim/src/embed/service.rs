//! Adapts a user's service to the interface of the cluster.

use std::fmt::{self, Debug, Write as _};
use std::marker::PhantomData;
use std::sync::Arc;

use linearizability::Model;
use vsr_core::state_machine::StateMachine;

use super::model::Shared;
use super::operations::Operations;
use crate::cluster::history::{Codec, KeptHistory, StreamedHistory};
use crate::cluster::service::{
    Assignment, HistoryRecorder, Machine, Script, Service, StreamingChecker,
};
use protosim_engine::engine::random::Seed;
use protosim_harness::testing::Draw;

/// The separator between the text of an operation and its bytes.
const BYTES: &str = "0x";

/// A service with its operations and its model.
pub(super) struct Embedded<S, O, M> {
    operations: Arc<O>,
    model: Arc<M>,
    machine: PhantomData<fn() -> S>,
}

impl<S, O, M> Embedded<S, O, M> {
    pub(super) fn new(operations: O, model: M) -> Self {
        Self { operations: Arc::new(operations), model: Arc::new(model), machine: PhantomData }
    }
}

impl<S, O, M> Debug for Embedded<S, O, M> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Embedded({})", std::any::type_name::<S>())
    }
}

impl<S, O, M> Service for Embedded<S, O, M>
where
    S: StateMachine + Default + Debug + 'static,
    O: Operations,
    M: Model<Input = O::Operation, Output = O::Answer> + Send + Sync + 'static,
{
    fn machine(&self) -> Machine {
        Box::new(S::default())
    }

    fn script(&self, assignment: &Assignment) -> Box<dyn Script> {
        let Assignment { seed, client, body_size_max, .. } = *assignment;
        let operations = Arc::clone(&self.operations);
        Box::new(DrawnScript { operations, seed, client, body_size_max })
    }

    fn is_read(&self, operation: &[u8]) -> bool {
        let decoded = self.operations.decode(operation);
        decoded.is_some_and(|operation| self.operations.is_read(&operation))
            || S::default().read_at(0, operation, &mut Vec::new())
    }

    fn recorder(&self) -> Box<dyn HistoryRecorder> {
        let (operations, model) = (Arc::clone(&self.operations), Arc::clone(&self.model));
        Box::new(KeptHistory::of(Shared { operations, model }))
    }

    fn streaming_checker(&self) -> Option<Box<dyn StreamingChecker>> {
        let (operations, model) = (Arc::clone(&self.operations), Arc::clone(&self.model));
        Some(Box::new(StreamedHistory::of(Shared { operations, model })))
    }

    fn parse_operation(&self, words: &str) -> Result<Vec<u8>, String> {
        if let Some(operation) = self.operations.read(words) {
            return Ok(self.operations.encode(&operation));
        }
        let Some((_, digits)) = words.rsplit_once(BYTES) else {
            return Err(format!(
                "`{words}` is not an operation and does not end with its bytes (0x…)"
            ));
        };
        let bytes = from_hexadecimal(digits).ok_or_else(|| {
            format!("`{BYTES}{digits}` is not hexadecimal: each byte needs two digits")
        })?;
        match self.operations.decode(&bytes) {
            Some(_) => Ok(bytes),
            None => Err(format!("`{BYTES}{digits}` does not decode to an operation")),
        }
    }

    fn format_operation(&self, operation: &[u8]) -> String {
        match self.operations.decode(operation) {
            Some(operation) => self.operations.words(&operation),
            None => format!("not an operation: {}", hexadecimal(operation)),
        }
    }

    /// The text of the operation, with its bytes unless the text parses to the same operation.
    fn format_operation_in_full(&self, operation: &[u8]) -> String {
        let words = self.format_operation(operation);
        let read = self.operations.read(&words).map(|read| self.operations.encode(&read));
        if read.as_deref() == Some(operation) {
            return words;
        }
        format!("{words} = {}", hexadecimal(operation))
    }

    fn format_result(&self, answer: &[u8]) -> String {
        match self.operations.decode_answer(answer) {
            Some(answer) => self.operations.answer_in_words(&answer),
            None => format!("not an answer: {}", hexadecimal(answer)),
        }
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut text = BYTES.to_owned();
    for byte in bytes {
        // Writing to a string never fails.
        write!(text, "{byte:02x}").ok();
    }
    text
}

fn from_hexadecimal(digits: &str) -> Option<Vec<u8>> {
    let is_digit = |letter: u8| letter.is_ascii_hexdigit();
    if !digits.len().is_multiple_of(2) || !digits.bytes().all(is_digit) {
        return None;
    }
    let places = (0..digits.len()).step_by(2);
    places.map(|place| u8::from_str_radix(&digits[place..place + 2], 16).ok()).collect()
}

/// The drawn operations of one client.
struct DrawnScript<O> {
    operations: Arc<O>,
    seed: Seed,
    client: u8,
    body_size_max: usize,
}

impl<O> Debug for DrawnScript<O> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DrawnScript").field("client", &self.client).finish_non_exhaustive()
    }
}

impl<O: Operations> Script for DrawnScript<O> {
    fn operation(&mut self, number: u32, bytes: &mut Vec<u8>) {
        let operation = self.operations.draw(&mut Draw::new(self.seed, self.client, number));
        let encoded = self.operations.encode(&operation);
        let (size, most) = (encoded.len(), self.body_size_max);
        assert!(size <= most, "an operation of {size} bytes exceeds the maximum of {most}");
        bytes.extend_from_slice(&encoded);
    }
}

/// Decodes the service's bytes for the history checker.
impl<O, M> Codec for Shared<O, M>
where
    O: Operations,
    M: Model<Input = O::Operation, Output = O::Answer>,
{
    type Model = Self;

    fn input(&mut self, operation: &[u8]) -> Option<O::Operation> {
        self.operations.decode(operation)
    }

    fn output(&mut self, _: &O::Operation, answer: &[u8]) -> Option<O::Answer> {
        self.operations.decode_answer(answer)
    }

    fn model(self) -> Self {
        self
    }
}
