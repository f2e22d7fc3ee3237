//! The last step: calls become the history of a model, under one reading of what the file leaves
//! open.

pub(crate) mod context;
pub(crate) mod counter;
pub(crate) mod custom;
mod first_values;
pub(crate) mod interpret;
pub(crate) mod lock;
pub(crate) mod logs;
pub(crate) mod names;
pub(crate) mod objects;
pub(crate) mod porcupine;
pub(crate) mod prepare;
pub(crate) mod recognize;
pub(crate) mod store;
pub(crate) mod transactions;
pub(crate) mod workloads;
