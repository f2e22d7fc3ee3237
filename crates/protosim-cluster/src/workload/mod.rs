//! Workloads give a cluster something to do.

mod client;
mod commands;
mod durability;
mod jobs;
mod mix;
mod model;
pub(crate) mod models;
mod reply;
mod sequences;
mod shape;
mod source;

pub use self::commands::Commands;
pub use self::jobs::{Delivery, Jobs};
pub use self::mix::Mix;
pub use self::model::{Model, Turn};
pub(crate) use self::models::register::check as check_registers;
pub(crate) use self::sequences::Sequences;
pub(crate) use self::shape::{Duty, burst};
pub use self::source::Workload;
