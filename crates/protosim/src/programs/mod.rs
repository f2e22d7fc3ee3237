//! A cluster of simulated Linux machines as a system under test.
//!
//! | module | role |
//! |---|---|
//! | `command` | the command line |
//! | `project` | reads `protosim.toml`, or takes the same from a test in Rust |
//! | `node`, `supervisor`, `client` | one machine: its packets, programs and requests |
//! | `load`, `operation`, `history`, `oracle`, `assertions` | what clients request, and how it is judged |
//! | `draw`, `cluster`, `system` | scenarios, and the vocabulary for the engine |
//! | `boot`, `run`, `workers` | snapshots, the phases of a run, and the threads that own machines |
//! | `monitor`, `capture`, `transcript` | observers of a run |
//! | `maelstrom` | the clients, services and faults of `protosim maelstrom` |

mod assertions;
mod boot;
mod capture;
mod client;
mod cluster;
mod command;
mod draw;
mod event;
mod history;
mod load;
mod maelstrom;
mod monitor;
mod node;
mod operation;
mod oracle;
mod output;
mod project;
mod run;
mod supervisor;
mod system;
mod transcript;
mod workers;

pub use command::main;
pub(crate) use command::service_main;
pub use oracle::Servers;
pub(crate) use oracle::{Calls, Oracle, Requests};
pub use project::{Executable, FaultKind};
pub(crate) use project::{Executables, Flags, Project, Service, address};
pub(crate) use supervisor::FACT;
pub(crate) use system::Programs;
