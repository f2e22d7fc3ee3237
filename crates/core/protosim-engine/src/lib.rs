//! The engine of `protosim`: it runs a scenario with its faults, and returns a verdict.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.
//!
//! A *scenario* is everything that a run is a function of. A *system under test* is the code that
//! runs in it: a protocol, or real programs. The main modules, from the bottom up:
//!
//! - `engine`: the event loop, with nodes, clocks, the network and all randomness.
//! - `faults`: what can go wrong, when it strikes, and how a seed draws it.
//! - `scenario`: the format of scenarios, and their validation.
//! - `run`: drives the engine through a scenario, and produces the outcome.
//! - `sut`: the traits that a system under test implements.
//! - `system`: hides the types of such a system from sweeps, the shrinker and reports.
//!
//! `draw` is the randomness of a client's operation, `model` checks what clients have seen against
//! a sequential specification, and `fields` holds the state that a server shows. `names`, `format`
//! and `command` word nodes, values and command lines. `control_codes` removes the colors from the
//! output of programs.
//!
//! # Determinism
//!
//! Each use of randomness has its own named `ChaCha8` stream. The random decisions for a packet or
//! a write come from a keyed hash of its identity instead, so removing one fault does not change
//! the other decisions. All values are integers, all maps are ordered, and every event enters the
//! trace hash.
//!
//! # Runaway code
//!
//! The code under test must not bring down a sweep. A panic is a finding, even if a checker called
//! that code, and so is a flood of packets or disk requests. Only a step that never returns ends
//! the process: see `run/watchdog.rs`.

#![expect(
    clippy::disallowed_macros,
    reason = "serde passes no context on to the types it reads, so `scenario::untyped` has one"
)]

pub mod command;
pub mod control_codes;
pub mod draw;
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
