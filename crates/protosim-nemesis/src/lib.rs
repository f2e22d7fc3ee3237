//! Draws the faults of each seed for a cluster of programs.
//!
//! *Nemesis* is Jepsen's word for the part of a test that injects faults. The *swarm* is the
//! engine's generic generator, which enables a random subset of all faults for each seed.
//!
//! Real programs are slow to simulate, so runs are short, with few requests and few faults. The
//! faults are patterns that are timed to meet work, and those of the engine's swarm, as far as the
//! test allows them. [`StandardNemesis`] combines them. A workload with a nemesis of its own builds
//! on [`Plan`].
//!
//! The order of all draws is an input of every seed: a refactoring must keep it.
//!
//! `standard` draws a whole scenario, with the building blocks of `plan` and the request rhythm of
//! `pacing`. The faults come from `patterns` for databases, `operations` for applications, `code`
//! at code locations, `containers`, `dns`, `delays` for flaky tests, and `schedules` for the order
//! of threads.
//!
//! `rotation` gives some seeds a systematic search instead: `round_trips` tries each `disruption` at
//! each request of an application, and `recovery` and `catch_up` aim a second fault at a recovery.

mod catch_up;
mod code;
mod containers;
mod delays;
mod disruption;
mod dns;
mod http;
mod idle;
mod named;
mod operations;
pub mod pacing;
mod patterns;
mod plan;
mod recovery;
mod repetition;
mod rotation;
mod round_trips;
mod schedules;
mod serverless;
mod standard;
mod wall_clocks;

pub use named::featured_kind;
pub use patterns::{apart, event};
pub use plan::{FRESH_PPM, Plan, small};
pub use repetition::Repetition;
pub use rotation::{RunKind, Turn};
pub use standard::StandardNemesis;
pub use wall_clocks::offset_wall_clocks;
