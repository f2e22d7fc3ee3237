//! The workload in which each client runs one command, usually an existing test suite.
//!
//! The command must exit with 0. If it writes JUnit XML, each failed test is a finding of its own.
//! Tests can also inject faults themselves, through an HTTP server on their machine.

mod client;
mod control;
mod injection;
mod junit;
mod table;
mod workload;

pub(crate) use self::table::REGISTRATION;
