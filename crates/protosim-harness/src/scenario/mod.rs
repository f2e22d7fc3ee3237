//! Scenarios as files: how they are read, written and described.

mod expectation;
pub mod file;
pub mod readable;
pub mod schema;
mod workload;

pub use self::expectation::Expectation;
pub use self::workload::Workload;
