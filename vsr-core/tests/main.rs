//! All tests that use the replica as other crates do: one program, so that the replica is compiled
//! for them once.

mod contract;
mod format;
mod limits;
mod spoiled;
mod timed;
mod world;
