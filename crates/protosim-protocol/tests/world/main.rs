//! Tests of whole worlds. They need a disk model, which the engine does not contain.

#![cfg(test)]

mod broadcast;
mod disk_swarm;
mod event_loop;
mod faults;
mod network;
mod plan;
