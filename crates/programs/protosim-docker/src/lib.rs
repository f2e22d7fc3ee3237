//! Repeats the faults of a simulated run on real Docker containers, to confirm its failure.
//!
//! Real programs are slower than simulated ones, so the times of a scenario mean nothing there.
//! Each fault is tied to the messages and log lines that preceded it instead. From the last such
//! message on, the packets of its target are held until the fault has struck.
//!
//! | module | purpose |
//! |---|---|
//! | `confirmation` | the entry point: a control run, the attempts, and the report |
//! | `recording` | turns a simulated run into `event`s, and into `action`s for Docker |
//! | `trigger` | chooses the events that an action waits for, and matches them in a real run |
//! | `attempt`, `symptom` | one real run, and whether it has failed like the simulated one |
//! | `live`, `watcher` | the state of that run, and the threads that follow its containers |
//! | `switch`, `frame` | forwards, holds and drops the packets between containers |
//! | `project`, `compose_file`, `binds` | creates and removes everything that Docker needs |
//! | `helper` | the parts of this executable that run in containers |
//! | `api` | the Docker Engine API |
//!
//! The interface of this crate is not stable.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "real containers run in real time, and no simulation depends on this crate"
)]

mod action;
mod api;
mod attempt;
mod binds;
mod compose_file;
mod confirmation;
mod event;
mod frame;
pub mod helper;
mod interrupt;
mod live;
mod project;
mod recording;
mod switch;
mod symptom;
mod trigger;
mod watcher;

pub use self::confirmation::{Conclusion, Confirmation, check_cluster};

type Result<T> = std::result::Result<T, protosim_diagnostic::Diagnostic>;

/// The machines of a run, by their node indexes.
type Machines = [std::sync::Arc<protosim_cluster::config::MachineConfig>];
