//! A replicated key-value server that speaks the Redis protocol.
//!
//! Every node accepts clients. It collects their commands into batches, and requests each batch
//! from the cluster as one operation.
//!
//! This library is the program `vsr-kv`, so that `vsr-chaos` can contain it. To replicate
//! a service of your own, use [`vsr_node`].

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
mod resp;
mod serve;
mod server;
mod store;
mod syntax;
mod tls;
mod usage;

pub use cli::run;
