//! The operations of a user's service, and their encoding.

use std::fmt::Debug;
use std::hash::Hash;

use protosim_harness::testing::Draw;

/// Draws the operations of a service, and encodes them.
pub trait Operations: Send + Sync + 'static {
    /// A client's request.
    type Operation: Clone + Eq + Hash + Debug + 'static;

    /// The answer to a request.
    type Answer: Clone + Eq + Hash + Debug + 'static;

    /// Draws an operation. The result must depend on nothing but `draw`.
    ///
    /// Histories with unique values are checked fastest: see [`Draw::unique`].
    fn draw(&self, draw: &mut Draw) -> Self::Operation;

    /// Encodes an operation for the service.
    fn encode(&self, operation: &Self::Operation) -> Vec<u8>;

    /// Decodes an operation. `None` if the bytes are invalid.
    fn decode(&self, bytes: &[u8]) -> Option<Self::Operation>;

    /// Decodes an answer of the service. `None` if the bytes are invalid.
    fn decode_answer(&self, bytes: &[u8]) -> Option<Self::Answer>;

    /// Whether an operation changes nothing. Clients then request some of these operations without
    /// the log, which tests the service's
    /// [`read`](vsr_core::state_machine::StateMachine::read).
    ///
    /// An operation that `read` answers in the initial state counts anyway. So you need this only
    /// for one that it refuses at first, such as the read of a key that does not exist yet.
    fn is_read(&self, operation: &Self::Operation) -> bool {
        let _ = operation;
        false
    }

    /// The text of an operation in traces and reports.
    fn words(&self, operation: &Self::Operation) -> String {
        format!("{operation:?}")
    }

    /// Parses the text of [`words`](Self::words), so that scenario files need no bytes. Without it,
    /// scenario files contain both: `Deposit { amount: 7 } = 0x0107`.
    fn read(&self, words: &str) -> Option<Self::Operation> {
        let _ = words;
        None
    }

    /// The text of an answer in traces and reports.
    fn answer_in_words(&self, answer: &Self::Answer) -> String {
        format!("{answer:?}")
    }
}
