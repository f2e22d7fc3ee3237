//! A cluster of simulated Linux machines as a system under test.
//!
//! | module | role |
//! |---|---|
//! | `project` | reads `protosim.toml` |
//! | `node`, `supervisor`, `client` | one machine: its packets, programs and requests |
//! | `load`, `operation`, `history`, `assertions` | what clients request, and how it is judged |
//! | `draw`, `cluster`, `system` | scenarios, and the vocabulary for the engine |
//! | `boot`, `run`, `workers` | snapshots, the phases of a run, and the threads that own machines |
//! | `monitor`, `capture`, `transcript` | observers of a run |
//! | `maelstrom` | the clients, services and faults of `protosim maelstrom` |

mod assertions;
mod boot;
mod capture;
mod client;
mod cluster;
mod draw;
mod event;
mod history;
mod load;
mod maelstrom;
mod monitor;
mod node;
mod operation;
mod output;
mod project;
mod run;
mod supervisor;
mod system;
mod transcript;
mod workers;

pub(crate) use capture::Capture;
pub(crate) use maelstrom::{Invocation, statistics};
pub(crate) use project::{FaultKind, Flags, Project, schema};
pub(crate) use system::Programs;
