//! Histories of client requests, in the form that the linearizability checker reads.

use std::fmt;

use linearizability::{Budget, History, HistoryError, Model, Recorder, Stream, check_order};

use super::service::{HistoryRecorder, RecordError, StreamingChecker};
use protosim_engine::engine::time::Time;
use protosim_engine::model::{HistoryVerdict, explained};

/// Converts the bytes of operations and results to the inputs and outputs of a model.
pub trait Codec {
    /// The model that decides which results are correct.
    type Model: Model;

    /// The model's input for an operation, or `None` for malformed bytes.
    fn input(&mut self, operation: &[u8]) -> Option<<Self::Model as Model>::Input>;

    /// The model's output for the result of `input`, or `None` for malformed bytes.
    fn output(
        &mut self,
        input: &<Self::Model as Model>::Input,
        answer: &[u8],
    ) -> Option<<Self::Model as Model>::Output>;

    /// The input that replaces `input` in a kept history, if its result shows another effect.
    fn revised(
        &self,
        input: &<Self::Model as Model>::Input,
        answer: &[u8],
    ) -> Option<<Self::Model as Model>::Input> {
        let _ = (input, answer);
        None
    }

    /// The model, with the symbols that this codec has assigned.
    fn model(self) -> Self::Model;
}

/// Keeps the whole history of a run.
pub struct KeptHistory<C: Codec> {
    recorder: Recorder<<C::Model as Model>::Input, <C::Model as Model>::Output>,
    /// The results of [`Codec::revised`], with the numbers of their requests.
    revised: Vec<(usize, <C::Model as Model>::Input)>,
    codec: C,
}

impl<C: Codec> fmt::Debug for KeptHistory<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("KeptHistory")
            .field("requests", &self.recorder.len())
            .finish_non_exhaustive()
    }
}

impl<C: Codec> KeptHistory<C> {
    /// An empty history.
    #[must_use]
    pub fn of(codec: C) -> Self {
        Self { recorder: Recorder::new(), revised: Vec::new(), codec }
    }
}

impl<C: Codec> HistoryRecorder for KeptHistory<C> {
    fn invoke(&mut self, process: u64, now: Time, operation: &[u8]) -> Result<usize, RecordError> {
        let input = self.codec.input(operation).ok_or(RecordError::Operation)?;
        self.recorder.invoke(process, time(now), input).map_err(RecordError::Order)
    }

    fn complete(&mut self, process: u64, now: Time, answer: &[u8]) -> Result<usize, RecordError> {
        let Some((request, open)) = self.recorder.open(process) else {
            let error = HistoryError::NothingOpen { process, at: time(now) };
            return Err(RecordError::Order(error));
        };
        self.revised.extend(self.codec.revised(&open.input, answer).map(|input| (request, input)));
        let answer = self.codec.output(&open.input, answer).ok_or(RecordError::Result)?;
        self.recorder.complete(process, time(now), answer).map_err(RecordError::Order)
    }

    fn check(self: Box<Self>, commit_order: Vec<usize>, steps: u64) -> HistoryVerdict {
        let mut operations = self.recorder.finish().into_operations();
        for (request, input) in self.revised {
            operations[request].input = input;
        }
        let history = History::from_operations(operations).expect("only inputs have changed");
        let model = self.codec.model();
        let budget = Budget { steps, bytes: 64 << 20, stop: None };
        let verdict = check_order(&model, &history, commit_order, &budget);
        explained(&model, &history, verdict, &budget)
    }
}

/// The largest number of operations that the streaming checker holds. Where a run exceeds it, the
/// run is repeated and its whole history is checked.
const HELD_MAX: usize = 1 << 16;

/// Checks a history while the run continues, and keeps only what is still pending.
pub struct StreamedHistory<C: Codec> {
    stream: Stream<C::Model>,
    codec: C,
}

impl<C: Codec> fmt::Debug for StreamedHistory<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("StreamedHistory")
            .field("stream", &self.stream)
            .finish_non_exhaustive()
    }
}

impl<C: Codec + Clone> StreamedHistory<C> {
    /// An empty history. The model of `codec` must not depend on the operations that it has
    /// converted.
    #[must_use]
    pub fn of(codec: C) -> Self {
        Self { stream: Stream::new(codec.clone().model()), codec }
    }
}

impl<C: Codec> StreamingChecker for StreamedHistory<C> {
    fn invoke(&mut self, process: u64, now: Time, operation: &[u8]) -> Result<usize, RecordError> {
        let input = self.codec.input(operation).ok_or(RecordError::Operation)?;
        self.stream.invoke(process, time(now), input).map_err(RecordError::Order)
    }

    fn complete(&mut self, process: u64, now: Time, answer: &[u8]) -> Result<usize, RecordError> {
        let Some(open) = self.stream.open(process) else {
            let error = HistoryError::NothingOpen { process, at: time(now) };
            return Err(RecordError::Order(error));
        };
        let answer = self.codec.output(&open.input, answer).ok_or(RecordError::Result)?;
        self.stream.complete(process, time(now), answer).map_err(RecordError::Order)
    }

    fn abandon(&mut self, process: u64) {
        self.stream.abandon(process);
    }

    fn take_effect(&mut self, request: usize) {
        self.stream.take_effect(request);
    }

    fn observe(&mut self, request: usize) {
        self.stream.observe(request);
    }

    fn exclude(&mut self, request: usize) {
        self.stream.never(request);
    }

    fn is_uncertain(&self) -> bool {
        self.stream.refusal().is_some() || self.stream.held() > HELD_MAX
    }

    fn finish(self: Box<Self>) -> bool {
        self.stream.finish().is_ok()
    }
}

/// The time as the linearizability checker counts it.
fn time(now: Time) -> i64 {
    i64::try_from(now.as_ns()).unwrap_or(i64::MAX)
}
