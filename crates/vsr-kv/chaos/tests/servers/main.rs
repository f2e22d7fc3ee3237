//! Clusters of real server processes.

mod clients;
mod operations;
mod processes;
