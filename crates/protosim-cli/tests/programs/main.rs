//! End-to-end tests of the `protosim` command. Most simulate shell scripts, a few need Python or a
//! C compiler, and those that need anything else are ignored by default.
//!
//! `snapshots/` has whole errors and reports as a user sees them. After an intended change, run the
//! tests with `INSTA_UPDATE=always`, and review the diff.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::unwrap_used, reason = "a helper that fails should fail its test")]

mod antithesis;
mod causes;
mod checks;
mod combined;
mod command_line;
mod compose;
mod container_files;
mod controls;
mod costs;
mod crash;
mod databases;
mod debugger;
mod directed;
mod disk_faults;
mod dns;
mod docker;
mod effects;
mod environment;
mod fault_mix;
mod file;
mod hangs;
mod health;
mod host_changes;
mod host_memory;
mod idle;
mod images;
mod in_process;
mod init;
mod interruptions;
mod jobs;
mod kill_process;
mod late;
mod leftovers;
mod life_cycle;
mod maelstrom;
mod mocks;
mod neighbors;
mod nodes;
mod only_faults;
mod places;
mod plugins;
mod properties;
mod pulls;
mod questions;
mod report;
mod requests;
mod round_trips;
mod runtimes;
mod sanitizers;
mod schedules;
mod secrets;
mod services;
mod settings;
mod short_jobs;
mod signatures;
mod simulation;
mod single_tests;
mod starts;
mod store;
mod suites;
mod support;
mod supported;
mod targeting;
mod templates;
mod test_command;
mod user_files;
mod waiting;
mod watching;
