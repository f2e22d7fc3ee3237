//! A replicated key-value server that speaks the Redis protocol.
//!
//! This starts three nodes on one machine, and sends commands to two of them:
//!
//! ```sh
//! vsr-kv local
//! redis-cli SET greeting hello      # in another terminal
//! redis-cli -p 6380 GET greeting
//! ```
//!
//! Every node accepts clients. It collects their commands into batches, and requests each batch
//! from the cluster as one operation.
//!
//! This library is the program `vsr-kv`, so that `vsr-chaos` can contain it. To replicate
//! a service of your own, use [`vsr_node`].
//!
//! # Implementation
//!
//! - `server`, `connection`: client connections, with their requests, transactions and permissions.
//! - `syntax`, `command`: commands as clients send them, and as the log stores them.
//! - `batch`: turns the commands of many connections into one operation.
//! - `store`: the replicated state, with deadlines and watches. It depends on the log alone.
//!
//! Time reaches the store through `apply_at`. Each log header records the median of the wall
//! clocks, and these timestamps never decrease.
//!
//! At a lower feature level, a new version requests only old commands, and its replies and
//! checkpoints equal those of the old version.
//!
//! Next to `src/`, `simulation/` runs the executable in `protosim`, and `chaos/` injects faults
//! into real processes. `planted/` has planted bugs, and `clients/` tests real client libraries. CI
//! runs neither of these two.

mod backup;
mod batch;
mod cli;
mod client_memory;
mod command;
mod connection;
mod failed;
mod health;
mod http;
mod identity;
mod limits;
mod local;
mod memory_limit;
mod passwords;
mod protection;
mod resp;
mod serve;
mod server;
mod store;
mod syntax;
mod usage;

pub use cli::run;
