//! Scenarios as files: how they are read, written and described.
//!
//! A scenario is everything that a run is a function of. The engine defines its type.
//!
//! - `file`: parses and validates JSON, with a position for each error, and writes it back.
//! - `readable`: a compact form without default values, for people.
//! - `schema`: the JSON Schema, for editors.
//! - `workload`, `expectation`: the sections that protocols and real programs share.

mod expectation;
pub mod file;
#[cfg(feature = "cli")]
pub mod readable;
#[cfg(feature = "cli")]
pub mod schema;
mod workload;

pub use self::expectation::Expectation;
pub use self::workload::Workload;
