//! Tests of the engine's whole worlds. They need a disk model, which the engine does not contain,
//! and they build much faster in this unoptimized package.

#![cfg(test)]

mod broadcast;
mod disk_swarm;
mod event_loop;
mod faults;
mod network;
mod plan;
