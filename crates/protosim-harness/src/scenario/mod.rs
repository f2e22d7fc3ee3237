//! Scenarios as files: how they are read, written and described.

pub mod file;
pub mod readable;
pub mod schema;
