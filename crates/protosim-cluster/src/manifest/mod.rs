//! Reads a cluster from `protosim.toml`.

mod application;
mod dns;
mod drivers;
mod file;
mod load;
mod mix;
mod placeholders;
mod resolve;
mod store;

pub use self::file::schema;
