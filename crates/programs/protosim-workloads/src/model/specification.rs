//! The trait of models: what client programs request, and what they may get.
//!
//! For each request, the simulator calls `draw`, sends the operation to a client program, and
//! passes the reply to `output`. After the faults it asks for `final_reads` and a `final_change`. A
//! *function* is a kind of operation, such as `read`.

use std::fmt::Debug;
use std::sync::Arc;

use linearizability::transactions::Level;
use protosim_cluster::history::{Entry, Operation, Output, is_key};
use protosim_cluster::oracle::Oracle;
use protosim_engine::engine::{Seed, Stream};
use serde_json::Value;

/// The object that client programs work on. As an [`Oracle`], it judges their history.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Model: Oracle + Debug {
    /// An example of each operation, such as `write k0 7`. See [`Operation::of`].
    fn examples(&self) -> &'static [&'static str];

    /// Draws an operation.
    fn draw(&self, turn: &mut Turn<'_>) -> Operation;

    /// Reads the `value` with which a client has answered.
    ///
    /// # Errors
    ///
    /// What the value must be, such as "an integer".
    fn output(&self, operation: &Operation, value: &Value) -> Result<Output, &'static str>;

    /// What a history that passes is, in words.
    fn guarantee(&self) -> String {
        "history linearizable".to_owned()
    }

    /// The functions that the key `operations` may name. If there are none, the model is opaque:
    /// the simulator cannot tell reads from changes, and clients cannot say that a request failed.
    fn functions(&self) -> Vec<&'static str> {
        self.examples().iter().filter_map(|example| example.split(' ').next()).collect()
    }

    /// The functions without that key.
    fn default_functions(&self) -> Vec<&'static str> {
        self.functions()
    }

    /// Whether operations have keys such as `k0`.
    fn has_keys(&self) -> bool {
        self.examples().iter().any(|example| example.split(' ').any(is_key))
    }

    /// Returns this model with the isolation level `level`, or `None` if it has no transactions.
    fn with_isolation(&self, level: Level) -> Option<Arc<dyn Model>> {
        None
    }

    /// Reads an operation of a scenario. By default, it must look like one of the examples.
    fn parse(&self, text: &str) -> Option<Operation> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let is_number = |word: &str| word.parse::<i64>().is_ok();
        let fits = |(word, model): (&&str, &str)| {
            *word == model || is_key(word) && is_key(model) || is_number(word) && is_number(model)
        };
        let is_like = |example: &&str| {
            example.split(' ').count() == words.len()
                && words.iter().zip(example.split(' ')).all(fits)
        };
        self.examples().iter().any(is_like).then(|| Operation::of(words.join(" ")))
    }

    /// The reads of all that `entries` may have changed. A run repeats them until they succeed.
    fn final_reads(&self, entries: &[Entry]) -> Vec<Operation> {
        Vec::new()
    }

    /// The operation with this function that shows a recovery, if the function changes anything.
    /// No other operation has `value`.
    fn final_change(&self, function: &str, value: i64) -> Option<Operation> {
        None
    }

    /// The value that the key of an operation had when it succeeded. See [`Turn::known`].
    fn learn(&self, operation: &Operation, output: &Output) -> Option<i64> {
        None
    }
}

/// What a model knows when it draws an operation.
#[derive(Debug)]
pub struct Turn<'a> {
    /// The seed of the run.
    pub seed: Seed,
    /// The index of the client.
    pub client: u8,
    /// The number of the client's earlier operations.
    pub number: u32,
    /// The randomness of this operation.
    pub stream: &'a mut Stream,
    /// The function to draw.
    pub function: &'a str,
    /// All functions of the workload.
    pub functions: &'a [&'static str],
    /// One of the keys in use.
    pub key: String,
    /// The last value that the client has seen of that key.
    pub known: Option<i64>,
    /// No other operation has this value, or one of the next nine.
    pub unique: i64,
    pub(super) keys: HotKeys,
}

impl Turn<'_> {
    /// Draws another one of the keys in use.
    pub fn next_key(&mut self) -> String {
        self.keys.draw(self.stream)
    }
}

/// The `count` keys from `first` on, among `all`.
#[derive(Clone, Copy, Debug)]
pub(super) struct HotKeys {
    pub(super) first: u64,
    pub(super) count: u64,
    pub(super) all: u64,
}

impl HotKeys {
    pub(super) fn draw(self, stream: &mut Stream) -> String {
        format!("k{}", (self.first + stream.below(self.count)) % self.all)
    }
}
