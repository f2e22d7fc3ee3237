//! The processes of a simulated cluster: replicas and clients, their messages, and the workload.

pub mod bootstrap;
pub mod budget;
pub mod client;
mod client_log;
mod diagnosis;
pub mod disk_health;
mod disk_use;
pub mod distrust;
pub mod event;
mod forgery;
pub mod format;
pub mod history;
mod instrumented;
pub mod key_value;
pub mod load;
pub mod monitor;
pub mod node;
pub mod packet;
pub mod recorded;
pub mod removal;
pub mod replica;
pub mod selector;
pub mod service;
mod streaming_check;
mod wire;
pub mod workload;
pub mod wrong_state;

pub use node::{Blueprint, Node};
