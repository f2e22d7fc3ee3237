//! Reads a cluster from `protosim.toml`.

mod antithesis;
mod application;
mod compose;
mod container;
mod dns;
mod drivers;
mod file;
mod load;
mod mix;
mod placeholders;
mod resolve;
mod store;
mod suite;
mod volumes;

pub use self::compose::starter;
pub use self::file::schema;
