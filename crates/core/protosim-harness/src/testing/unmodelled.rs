//! The step of a builder that chooses the oracle for the history of the clients.
//!
//! A builder's `operations` returns an [`Unmodelled`], and only choosing a model turns that into a
//! test that can run. So a test cannot forget to check its answers.

use std::fmt::{self, Debug};
use std::hash::Hash;

use linearizability::History;
#[cfg(feature = "transactions")]
use linearizability::transactions::Level;
use protosim_engine::model::{HistoryVerdict, judge, nondeterministic, sequential};

#[cfg(feature = "transactions")]
use super::transactions::{self, Accesses};

/// Judges a history of operations `O` and answers `A`, with a limit on the steps of the checker.
pub type Judge<O, A> = Box<dyn Fn(&History<O, A>, u64) -> HistoryVerdict + Send + Sync>;

/// A test whose model is not known yet. Its clients request operations `O` and get answers `A`.
/// With a model, it becomes the test `R`.
#[must_use]
pub struct Unmodelled<O, A, R> {
    finish: Box<dyn FnOnce(Judge<O, A>) -> R>,
}

impl<O, A, R> Unmodelled<O, A, R>
where
    O: Clone + Debug + Eq + Hash + 'static,
    A: Clone + Debug + Eq + Hash + 'static,
{
    /// `finish` makes the test from its oracle.
    #[doc(hidden)]
    pub fn new(finish: impl FnOnce(Judge<O, A>) -> R + 'static) -> Self {
        Self { finish: Box::new(finish) }
    }

    /// The sequential specification, against which the clients' history is checked.
    ///
    /// `key` finds the independent part that an operation belongs to, such as the key of a store.
    /// `step` applies an operation to that part and returns the answer.
    pub fn model<K, T>(
        self,
        key: impl Fn(&O) -> K + Send + Sync + 'static,
        step: impl Fn(&mut T, &O) -> A + Send + Sync + 'static,
    ) -> R
    where
        K: Clone + Ord + Debug + 'static,
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        let model = sequential(key, step);
        (self.finish)(Box::new(move |history, steps| judge(&model, history, steps)))
    }

    /// As [`Self::model`], for a service that may behave in several ways, such as a lock that can
    /// expire at any time.
    ///
    /// `step` returns each state that the service may be in after it gave this answer, and none if
    /// it must not give it. Without an answer, the client does not know what happened.
    pub fn nondeterministic_model<K, T>(
        self,
        key: impl Fn(&O) -> K + Send + Sync + 'static,
        step: impl Fn(&T, &O, Option<&A>) -> Vec<T> + Send + Sync + 'static,
    ) -> R
    where
        K: Clone + Ord + Debug + 'static,
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        let model = nondeterministic(key, step);
        (self.finish)(Box::new(move |history, steps| judge(&model, history, steps)))
    }

    /// Clients request transactions, which must satisfy an isolation level.
    ///
    /// `accesses` returns the keys that a transaction reads and writes. Without an answer, the
    /// reads don't matter. An error has the accesses of a transaction that aborted. Appended
    /// elements and written values must be unique for their key, such as
    /// [`Draw::unique`](super::Draw::unique).
    #[cfg(feature = "transactions")]
    pub fn transactions(
        self,
        level: Level,
        accesses: impl Fn(&O, Option<&A>) -> Accesses + Send + Sync + 'static,
    ) -> R {
        (self.finish)(Box::new(move |history, _| {
            transactions::judge(history.operations(), level, &(), &accesses)
        }))
    }
}

impl<O, A, R> Debug for Unmodelled<O, A, R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Unmodelled")
    }
}
