//! Clusters of real nodes in one process.

mod cluster;
mod typed;
