//! The workload in which each client runs one command, usually an existing test suite.
//!
//! The command must exit with 0. Each failed test in its JUnit XML or its output is a finding.
//! Tests can also inject faults themselves, through an HTTP server on their machine.
//!
//! `table` reads the keys in `protosim.toml`, and `standalone` builds a cluster without that file,
//! with the `services` that the user has named.
//! `client` starts each `launch`. `junit`, `console` and `plugin` read the `results`, which
//! `failure` and `limitation` explain. `summaries` tells whether any test has run, and `witness`
//! what the kernel has seen when one failed.
//!
//! `protosim test` also runs single tests: a plugin asks before each one, and a compiled `harness`
//! starts it alone. The `inventory` notes what each test uses, and `native` has the commands with
//! which a user runs some of them. The `declared_names` of a project are never hidden as secrets.
//! `own_schedules` gives each test of a batch its own delays, and a `neighbor` runs beside a single
//! test. `attachment` notices a plugin that has failed to attach.
//!
//! A test that passes may still have done harm. Its process can `linger` to show blocked threads, and its
//! output may have `panics`, whose `origin` is either the test or the code under test.
//!
//! The calm run shows which tests reach which servers, from their `contacts`. `targeting` uses
//! that to choose the tests of a seed, through the plugin for `pytest`, and to time its faults.
//!
//! For races between requests, `web` has the plugins that record those within a test's process.
//!
//! `control` is the HTTP server, and `injection` carries out each `fault_request`. `workload`
//! connects these to the phases of a run, and `real_run` reads the results of one on Docker.

mod attachment;
mod client;
mod console;
mod contacts;
mod control;
mod declared_names;
mod failure;
mod fault_request;
mod harness;
mod injection;
mod inventory;
mod junit;
mod launch;
mod limitation;
mod linger;
mod native;
mod neighbor;
pub mod origin;
mod own_schedules;
mod panics;
mod plugin;
pub mod pytest;
mod real_run;
mod results;
mod running;
mod services;
mod standalone;
mod summaries;
mod table;
mod targeting;
mod web;
mod witness;
mod workload;

pub use self::fault_request::FaultRequest;
pub use self::harness::Harness;
pub use self::launch::{Launch, Reporting, Scope};
pub use self::native::NativeRunner;
pub use self::plugin::RESUME_FILE;
pub use self::real_run::failed_tests;
pub use self::services::ServiceSource;
pub use self::standalone::Standalone;
pub(crate) use self::table::REGISTRATION;
