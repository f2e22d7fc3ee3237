//! End-to-end tests of the workspace; see the `tests` directory.

pub mod browser;
pub mod command;
pub mod mutants;
