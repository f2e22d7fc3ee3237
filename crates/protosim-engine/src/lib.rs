//! The engine of `protosim`: events, faults, scenarios, search and reports.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.

#![expect(
    clippy::disallowed_macros,
    reason = "serde passes no context on to the types it reads, so `scenario::untyped` has one"
)]

#[cfg(feature = "cli")]
pub mod cli;
pub mod command;
pub mod engine;
pub mod explain;
pub mod faults;
mod fields;
pub mod format;
pub mod model;
pub mod names;
pub mod protocol;
pub mod report;
pub mod run;
pub mod scenario;
pub mod search;
pub mod sut;
pub mod system;
pub mod testing;

pub use engine::{Boot, LocalTime, Span, Stream, Token};
pub use fields::Fields;
pub use protocol::{Draw, Input, Output, Protocol, Request, Servers, Test, same, test};
