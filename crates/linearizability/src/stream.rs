//! Checks a history while it happens, with a known order. It stores only open operations.

use crate::witness::deduplicate;
use crate::{Completion, HistoryError, Model, Operation, Refusal};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

#[cfg(test)]
mod tests;

/// The number of states that a stream keeps for a key. It forgets further ones, which can only
/// cause a refusal.
const STATES_MAX: usize = 16;

/// An operation that is not verified yet.
struct Held<I, O> {
    index: usize,
    operation: Operation<I, O>,
    /// Whether the operation takes effect in the known order.
    is_ordered: bool,
    /// How often the rest of the order contains the operation.
    places: u32,
    /// Whether the operation will never have an output.
    is_abandoned: bool,
}

/// The last operation of a process.
#[derive(Debug, Clone, Copy)]
enum Last {
    /// The operation is open, and has this index.
    Open(usize),
    /// The operation with this index returned at this time.
    Closed { index: usize, at: i64 },
}

/// Records and verifies a history at the same time, for callers that know the order in which
/// operations take effect.
///
/// It receives calls and returns like a [`Recorder`](crate::Recorder), and also the order. It
/// replays completed operations with a known position and forgets them, so a history may have any
/// length.
///
/// It accepts a history only if [`check_order`](crate::check_order) would accept it without a search.
/// If the model allows many states, it follows only the first few. A refusal proves nothing. For a
/// verdict, record the whole history and check it.
///
/// ```
/// use linearizability::{Register, RegisterInput::{Read, Write}, RegisterOutput::{Value, Written}, Stream};
///
/// let mut stream = Stream::new(Register { initial: 0 });
/// let write = stream.invoke(0, 0, Write(1)).unwrap();
/// let read = stream.invoke(1, 10, Read).unwrap();
/// stream.take_effect(write);
/// stream.take_effect(read);
/// stream.complete(1, 30, Value(1)).unwrap();
/// assert_eq!(stream.held(), 2, "the write has not returned yet, and precedes the read");
/// stream.complete(0, 35, Written).unwrap();
/// assert_eq!(stream.held(), 0);
/// assert_eq!(stream.finish(), Ok(()));
/// ```
pub struct Stream<M: Model> {
    model: M,
    /// Operations by index.
    held: VecDeque<Held<M::Input, M::Output>>,
    /// The number of calls.
    count: usize,
    processes: BTreeMap<u64, Last>,
    /// The known order that is not replayed yet.
    order: VecDeque<usize>,
    states: BTreeMap<M::Key, Vec<M::State>>,
    next: Vec<M::State>,
    /// The latest call among replayed operations, and its operation.
    latest: Option<(i64, usize)>,
    refusal: Option<Refusal>,
}

impl<M: Model> fmt::Debug for Stream<M> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Stream")
            .field("count", &self.count)
            .field("held", &self.held.len())
            .field("refusal", &self.refusal)
            .finish_non_exhaustive()
    }
}

impl<M: Model> Stream<M> {
    /// An empty history.
    pub fn new(model: M) -> Self {
        Self {
            model,
            held: VecDeque::new(),
            count: 0,
            processes: BTreeMap::new(),
            order: VecDeque::new(),
            states: BTreeMap::new(),
            next: Vec::new(),
            latest: None,
            refusal: None,
        }
    }

    /// The number of calls.
    pub const fn len(&self) -> usize {
        self.count
    }

    /// Whether there are no calls.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The number of stored operations: those without an output or position, and those after such
    /// an operation in the order.
    pub fn held(&self) -> usize {
        self.held.len()
    }

    /// The first operation that the order does not explain. From then on, nothing is verified or
    /// forgotten.
    pub const fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    /// Records a call. Returns the operation's index in the history.
    ///
    /// # Errors
    ///
    /// [`HistoryError::StillOpen`] when the process has an open operation.
    pub fn invoke(
        &mut self,
        process: u64,
        call: i64,
        input: M::Input,
    ) -> Result<usize, HistoryError> {
        let index = self.count;
        let refused = match self.processes.get(&process) {
            Some(&Last::Open(open)) => Some(open),
            Some(&Last::Closed { index, at }) => (call < at).then_some(index),
            None => None,
        };
        if let Some(first) = refused {
            let (first, second) = (first as u64, index as u64);
            return Err(HistoryError::StillOpen { process, first, second, call });
        }
        self.count += 1;
        self.processes.insert(process, Last::Open(index));
        let operation = Operation { id: index as u64, process, call, input, completion: None };
        self.held.push_back(Held {
            index,
            operation,
            is_ordered: false,
            places: 0,
            is_abandoned: false,
        });
        Ok(index)
    }

    /// Records the return of the open operation. Returns its index.
    ///
    /// # Errors
    ///
    /// [`HistoryError::NothingOpen`] when there is none, such as after a duplicate reply, and
    /// [`HistoryError::ReturnBeforeCall`].
    pub fn complete(
        &mut self,
        process: u64,
        at: i64,
        output: M::Output,
    ) -> Result<usize, HistoryError> {
        let Some(&Last::Open(index)) = self.processes.get(&process) else {
            return Err(HistoryError::NothingOpen { process, at });
        };
        let place = place(&self.held, index).expect("open operations are held");
        let held = &mut self.held[place];
        let call = held.operation.call;
        if at < call {
            return Err(HistoryError::ReturnBeforeCall { id: index as u64, call, returned: at });
        }
        held.operation.completion = Some(Completion { at, output });
        self.processes.insert(process, Last::Closed { index, at });
        self.replay();
        Ok(index)
    }

    /// The open operation of `process`. Its id is its index.
    pub fn open(&self, process: u64) -> Option<&Operation<M::Input, M::Output>> {
        match self.processes.get(&process) {
            Some(&Last::Open(index)) => {
                place(&self.held, index).map(|place| &self.held[place].operation)
            }
            Some(Last::Closed { .. }) | None => None,
        }
    }

    /// Records that `process` has ended. Its open operation stays pending.
    pub fn abandon(&mut self, process: u64) {
        if let Some(Last::Open(index)) = self.processes.remove(&process)
            && let Some(place) = place(&self.held, index)
        {
            self.held[place].is_abandoned = true;
            self.replay();
        }
    }

    /// Records that the operation with this index takes effect next.
    pub fn take_effect(&mut self, index: usize) {
        match place(&self.held, index).map(|place| &mut self.held[place]) {
            Some(held) if !held.is_ordered => {
                held.is_ordered = true;
                held.places += 1;
                self.order.push_back(index);
                self.replay();
            }
            Some(_) => self.refuse(Refusal::Twice(index)),
            None => self.refuse(Refusal::Stranger(index)),
        }
    }

    /// Records that the operation with this index, which changes nothing, may take effect next.
    ///
    /// A read may be answered several times, and its caller receives one of the answers. The first
    /// place in the order that explains its output counts.
    pub fn observe(&mut self, index: usize) {
        if let Some(place) = place(&self.held, index) {
            self.held[place].places += 1;
            self.order.push_back(index);
            self.replay();
        }
    }

    /// Records that an operation of an abandoned process will never take effect.
    pub fn never(&mut self, index: usize) {
        let Some(place) = place(&self.held, index) else { return };
        let held = &self.held[place];
        if held.operation.is_pending() {
            if held.is_abandoned && held.places == 0 {
                self.held.remove(place);
            }
        } else if held.places == 0 {
            self.refuse(Refusal::Missing(index));
        }
    }

    /// Completes the recording. Open operations are pending.
    ///
    /// # Errors
    ///
    /// The first operation that the order does not explain.
    pub fn finish(mut self) -> Result<(), Refusal> {
        for held in &mut self.held {
            held.is_abandoned |= held.operation.is_pending();
        }
        self.replay();
        let mut rest = self.held.iter();
        let missing = rest.find(|held| held.places == 0 && !held.operation.is_pending());
        match (self.refusal, missing) {
            (Some(refusal), _) => Err(refusal),
            (None, Some(held)) => Err(Refusal::Missing(held.index)),
            (None, None) => Ok(()),
        }
    }

    fn refuse(&mut self, refusal: Refusal) {
        self.refusal.get_or_insert(refusal);
    }

    /// Replays the order up to the first open operation.
    fn replay(&mut self) {
        while self.refusal.is_none()
            && let Some(&index) = self.order.front()
        {
            let Some(place) = place(&self.held, index) else {
                // A read, which an earlier place has explained.
                self.order.pop_front();
                continue;
            };
            let held = &self.held[place];
            if held.operation.is_pending() && !held.is_abandoned {
                return;
            }
            self.order.pop_front();
            let mut held = self.held.remove(place).expect("found just now");
            held.places -= 1;
            match self.step(index, &held.operation) {
                Ok(()) => {}
                Err(_) if held.places > 0 => self.held.insert(place, held),
                Err(refusal) => self.refuse(refusal),
            }
        }
    }

    /// One step of [`verify`](crate::verify).
    fn step(
        &mut self,
        index: usize,
        operation: &Operation<M::Input, M::Output>,
    ) -> Result<(), Refusal> {
        if let Some((call, before)) = self.latest
            && operation.returned() < call
        {
            return Err(Refusal::RealTime { operation: index, before });
        }
        let key = self.model.key(&operation.input);
        let model = &self.model;
        let now = self.states.entry(key).or_insert_with_key(|key| vec![model.initial(key)]);
        self.next.clear();
        for state in &*now {
            model.step(state, &operation.input, operation.output(), &mut self.next);
            deduplicate(&mut self.next);
            if self.next.len() >= STATES_MAX {
                self.next.truncate(STATES_MAX);
                break;
            }
        }
        if self.next.is_empty() {
            // The result is unknown, so the operation may have had no effect, like a failed swap.
            let is_pending = operation.is_pending();
            return if is_pending { Ok(()) } else { Err(Refusal::Answer(index)) };
        }
        std::mem::swap(now, &mut self.next);
        if self.latest.is_none_or(|(call, _)| call < operation.call) {
            self.latest = Some((operation.call, index));
        }
        Ok(())
    }
}

fn place<I, O>(held: &VecDeque<Held<I, O>>, index: usize) -> Option<usize> {
    held.binary_search_by_key(&index, |held| held.index).ok()
}
