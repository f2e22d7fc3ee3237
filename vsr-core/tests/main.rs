//! All tests that use the replica as other crates do: one program, so that the replica is compiled
//! for them once.

mod contract;
mod format;
mod group;
mod limits;
mod spoiled;
mod timed;
