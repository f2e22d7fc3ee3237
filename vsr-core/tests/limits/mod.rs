//! Limits of configurations, counters and clocks. None of them may stop a cluster or make its
//! replicas differ.

mod clock;
mod configurations;
mod divergence;
mod formatting;
mod identity;
mod misread;
mod rescue;
mod room;
mod sessions;
