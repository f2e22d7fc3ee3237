//! Runs a [`vsr_core`] replica on a real machine.
//!
//! This program runs the first of three nodes of a replicated sum, and adds a number to it:
//!
//! ```no_run
//! use vsr_node::{Node, Security, Service, Start, Tls, TlsFiles, typed::TypedClient};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Sum(u64);
//!
//! impl Service for Sum {
//!     type Operation = u64;
//!     type Reply = u64;
//!
//!     fn apply(&mut self, number: u64) -> u64 {
//!         self.0 += number;
//!         self.0
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let addresses = ["10.0.0.1:7100", "10.0.0.2:7100", "10.0.0.3:7100"];
//!     let security = Security::Tls(Tls::read(&TlsFiles {
//!         certificate: "tls/10.0.0.1.pem".into(),
//!         key: "tls/10.0.0.1.key".into(),
//!         node_ca: "tls/ca.pem".into(),
//!         client_ca: None,
//!     })?);
//!     // Each later start needs `Start::Restart`.
//!     let (start, sum) = (Start::NewCluster, Sum::default());
//!     let node = Node::open_with("data", start, 0, &addresses, sum, security.clone()).await?;
//!     let client = TypedClient::<Sum>::connect_with(&addresses, security)?;
//!     println!("the sum is {}", client.call(5).await?);
//!     Err(node.ended().await.into())
//! }
//! ```
//!
//! A cluster on loopback addresses needs no [`Security`]: use [`Node::open`] there.
//!
//! With the feature `cli`, the function `main` is a ready-made program of this kind. For tests, a
//! [`LocalCluster`] runs all nodes in memory.
//!
//! # The parts of a node
//!
//! A [`Node`] gives the replica a thread, a clock, a disk and a network. The replica itself is the
//! one that the simulator tests. A [`Client`] finds the primary, repeats requests, and executes
//! each operation once.
//!
//! [`storage`] has files and memory, and [`transport`] has TCP and channels. Both are traits, so a
//! program can bring its own. This example puts the parts together, for a state machine on bytes:
//!
//! ```
//! use vsr_node::vsr_core::{configuration::Configuration, state_machine::StateMachine};
//! use vsr_node::{Client, Node, storage, transport::Local};
//!
//! #[derive(Default)]
//! struct Sum(u64);
//!
//! impl StateMachine for Sum {
//!     fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
//!         self.0 += u64::from(operation[0]);
//!         reply.extend_from_slice(&self.0.to_le_bytes());
//!     }
//!     fn snapshot(&self, snapshot: &mut Vec<u8>) {
//!         snapshot.extend_from_slice(&self.0.to_le_bytes());
//!     }
//!     fn restore(&mut self, snapshot: &[u8]) {
//!         self.0 = u64::from_le_bytes(snapshot.try_into().unwrap());
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (configuration, network) = (Configuration::of(3), Local::new());
//! let mut nodes = Vec::new();
//! for me in configuration.replicas() {
//!     let disk = storage::Memory::new();
//!     storage::format(&configuration, me, &disk)?;
//!     nodes.push(Node::start(configuration, me, Sum::default(), disk, network.node(me))?);
//! }
//! let client = Client::new(configuration, 1, network.client());
//! assert_eq!(*client.call([5]).await?, 5_u64.to_le_bytes());
//! # Ok(())
//! # }
//! ```
//!
//! # Telemetry
//!
//! The crate reports events with `tracing`, and metrics with the `metrics` crate. Every metric has
//! the label `replica`.
//!
//! | metric | meaning |
//! |---|---|
//! | `vsr_view`, `vsr_primary`, `vsr_op`, `vsr_commit`, `vsr_checkpoint`, `vsr_sessions` | the state of the replica |
//! | `vsr_votes` | whether the replica counts for the majority: 1 or 0 |
//! | `vsr_foreign_addresses` | the number of addresses that answer for another cluster |
//! | `vsr_clock_offset_seconds{peer}` | how far the wall clock of `peer` is ahead of the own one. 0 without recent messages from it, as between backups |
//! | `vsr_log_time_ahead_seconds` | how far the time of the log is ahead of the clocks, at the primary |
//! | `vsr_commits_total` | executed operations |
//! | `vsr_commit_seconds` | the time from prepare to commit, at the primary |
//! | `vsr_round_seconds`, `vsr_round_inputs` | the time for one round of inputs, and their number |
//! | `vsr_flush_seconds`, `vsr_flush_writes` | the time of a flush, and the writes that shared it |
//! | `vsr_events_total{event}` | view changes, votes, state transfers, checkpoints, evictions, repairs |
//! | `vsr_ignored_total{reason}` | ignored messages |
//! | `vsr_messages_total{kind}` | messages sent to other replicas |
//! | `vsr_lost_inputs_total` | messages that an overloaded replica has lost. It has no label |
//! | `vsr_client_refusals_total` | requests that an overloaded cluster has refused. They are repeated. It has no label |
//!
//! # Implementation
//!
//! One thread owns the replica (`node.rs`). It takes all waiting inputs in a round, and then
//! performs their effects in order. Two more threads own the disk, one for the log and one for
//! checkpoints (`disk.rs`), so a disk that hangs does not stop the heartbeats. Connections are
//! tokio tasks.
//!
//! A node refuses a connection from another cluster if the logs of both sides contain an operation.
//! All other rules about identity are in `vsr-core`, where the simulator tests them.
//!
//! A node makes a higher feature level durable before it uses it (`level.rs`). It then talks only
//! to nodes that support this level, which adopt it when the node connects to them. So an old
//! version never receives an entry in the new format. To such a node, an upgrade looks like a
//! partition, which the protocol survives.

pub mod backup;
#[cfg(feature = "cli")]
mod cli;
pub mod client;
mod clock;
mod clock_telemetry;
mod disk;
mod inbox;
mod level;
mod local_cluster;
mod log_name;
mod node;
mod open;
mod state;
pub mod storage;
mod telemetry;
pub mod transport;
pub mod typed;

#[cfg(feature = "cli")]
pub use cli::main;
pub use client::Client;
pub use level::Level;
pub use local_cluster::LocalCluster;
pub use node::{Membership, Node, StartError};
pub use open::Start;
pub use state::{Ended, State};
pub use transport::{Security, Tls, TlsFiles};
pub use vsr_core;
pub use vsr_core::service::Service;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
