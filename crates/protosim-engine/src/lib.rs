//! The engine of `protosim`: it runs a scenario with its faults, and returns a verdict.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.

#![expect(
    clippy::disallowed_macros,
    reason = "serde passes no context on to the types it reads, so `scenario::untyped` has one"
)]

pub mod command;
pub mod engine;
pub mod faults;
pub mod fields;
pub mod format;
pub mod model;
pub mod names;
pub mod run;
pub mod scenario;
pub mod sut;
pub mod system;
