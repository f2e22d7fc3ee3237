//! Workloads that several benchmarks share. README.md lists the benchmarks.

pub mod histories;
pub mod simulator;
