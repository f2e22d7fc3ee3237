//! Clusters of real nodes in one process.

mod cluster;
mod open;
mod security;
mod typed;
mod versions;
