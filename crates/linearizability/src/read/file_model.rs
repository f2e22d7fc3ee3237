//! The checker, compiled for the two models that a file can select.

use super::object::Object;
use crate::{Budget, Evidence, History, KeyValue, Model, Options, Others, Verdict, Violation};
use std::collections::BTreeSet;

/// A history of the model `M`.
type HistoryOf<M> = History<<M as Model>::Input, <M as Model>::Output>;

/// A model for which this crate contains a compiled checker.
///
/// A generic function such as [`check_with`](crate::check_with) is compiled in the crate that calls
/// it, with that crate's optimization level. These methods are not generic, so an unoptimized
/// caller, such as the command line, still searches at full speed.
pub trait FileModel: Model {
    /// See [`check_with`](crate::check_with).
    fn check(&self, history: &HistoryOf<Self>, options: &Options<'_>) -> Verdict;

    /// See [`check_others`](crate::check_others).
    fn check_others(
        &self,
        history: &HistoryOf<Self>,
        first: &Violation,
        options: &Options<'_>,
    ) -> Others;

    /// See [`explain`](crate::explain()).
    fn evidence(
        &self,
        history: &HistoryOf<Self>,
        violation: &Violation,
        budget: &Budget<'_>,
    ) -> Evidence;

    /// See [`symptoms`](crate::symptoms). Operations are named by their lines.
    fn symptoms_of(&self, history: &HistoryOf<Self>, violation: &Violation) -> Vec<String>;

    /// The number of different keys in a history.
    fn count_keys(&self, history: &HistoryOf<Self>) -> usize;
}

// Default methods would be generic again, and so would be compiled in the caller.
macro_rules! impl_file_model {
    ($model:ty) => {
        impl FileModel for $model {
            fn check(&self, history: &HistoryOf<Self>, options: &Options<'_>) -> Verdict {
                crate::check_with(self, history, options)
            }

            fn check_others(
                &self,
                history: &HistoryOf<Self>,
                first: &Violation,
                options: &Options<'_>,
            ) -> Others {
                crate::check_others(self, history, first, options)
            }

            fn evidence(
                &self,
                history: &HistoryOf<Self>,
                violation: &Violation,
                budget: &Budget<'_>,
            ) -> Evidence {
                crate::explain(self, history, violation, budget)
            }

            fn symptoms_of(&self, history: &HistoryOf<Self>, violation: &Violation) -> Vec<String> {
                crate::symptoms(self, history, violation, "line")
            }

            fn count_keys(&self, history: &HistoryOf<Self>) -> usize {
                let mut keys = BTreeSet::new();
                for operation in history.operations() {
                    keys.insert(self.key(&operation.input));
                }
                keys.len()
            }
        }
    };
}

impl_file_model!(KeyValue);
impl_file_model!(Object);
