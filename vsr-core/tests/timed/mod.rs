//! Replicas with slow links and disks. Each module tests one aspect of progress.

mod catch_up;
mod fetched_checkpoint;
mod rare_states;
mod world;
