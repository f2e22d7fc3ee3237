//! The built-in models. A new one is a file in this directory, and a line in the list below.
//!
//! A model draws the operations on one kind of object, reads the clients' results, and judges the
//! history. The macro declares each module and registers its name, so that the two cannot diverge.

use std::sync::Arc;

use super::specification::Model;

/// Violated when no order of the operations is consistent with their results and their timing.
const LINEARIZABLE: &str = "linearizable";

macro_rules! models {
    ($($name:literal => $module:ident::$model:ident,)+) => {
        $(pub(super) mod $module;)+

        /// The values of the key `type`.
        pub(crate) const NAMES: &[&str] = &[$($name),+];

        /// The model with this name.
        pub(crate) fn named(name: &str) -> Option<Arc<dyn Model>> {
            match name {
                $($name => Some(Arc::<$module::$model>::default()),)+
                _ => None,
            }
        }
    };
}

models! {
    "register" => register::Registers,
    "set" => set::Set,
    "counter" => counter::Counter,
    "lock" => lock::Lock,
    "watch" => watch::Watch,
    "list-append" => list_append::ListAppend,
    "unique-ids" => unique_ids::UniqueIds,
}

#[cfg(test)]
mod tests;
