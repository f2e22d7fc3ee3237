//! The properties that every run must have, one per file.
//!
//! Checkers judge by ground truth: packets, replies, disk bytes and calls of the replicated
//! service. Events that a replica emits about itself are no evidence for them, except for the
//! additional rules in [`steps`], and to tell [`cluster_time`] when an entry gets its time. The
//! rules of the protocol itself are in the specification, with which [`trace_validation`] compares
//! each step.
//!
//! The checkers in [`cost`] are heuristics, and their findings have a kind of their own.
//!
//! A new checker is a file that implements [`checker::Checker`], a `mod` line and an entry in
//! [`All`].

mod ack_truthful;
mod acked_durable;
mod agreement;
mod bounds;
mod checker;
mod checkpoint_equal;
mod checkpoint_kept;
mod cluster_time;
mod contract;
mod cost;
mod coverage;
mod determinism;
mod eviction_truthful;
mod exactly_once;
mod execution_order;
mod ground_truth;
mod liveness;
mod log_reuse;
mod no_fabrication;
mod observer;
mod one_log_per_view;
mod progress_truthful;
mod property;
#[cfg(test)]
mod pruning;
mod quorum_durable;
mod read_current;
mod recoverable;
mod removal_confirmed;
mod reply_match;
mod result_match;
mod root_quorum;
mod steps;
mod table_equal;
#[cfg(test)]
mod test_support;
mod time_bounds;
mod timestamp_monotone;
mod trace_validation;
mod view_monotone;
mod view_survival;

pub use contract::Breach;
pub use coverage::{Coverage, CoverageMark};
pub use observer::{Checkers, Delivery, DiskBytes};
pub use protosim_engine::run::{Finding, FindingKind};
pub use recoverable::LogEnd;
pub use steps::StepRules;
pub use time_bounds::{Bounds, Environment, TRIES};
pub use trace_validation::TraceValidator;

macro_rules! nested {
    ($last:ty $(,)?) => { $last };
    ($first:ty, $($rest:ty),+ $(,)?) => { ($first, nested!($($rest),+)) };
}

/// All checkers. If several object to one observation, the first of them reports it.
type All = nested![
    bounds::Bounds,
    view_monotone::ViewMonotone,
    one_log_per_view::OneLogPerView,
    quorum_durable::QuorumDurable,
    view_survival::ViewSurvival,
    root_quorum::RootQuorum,
    ack_truthful::AckTruthful,
    log_reuse::LogReuse,
    acked_durable::AckedDurable,
    timestamp_monotone::TimestampMonotone,
    cluster_time::ClusterTime,
    exactly_once::ExactlyOnce,
    no_fabrication::NoFabrication,
    determinism::Determinism,
    reply_match::ReplyMatch,
    result_match::ResultMatch,
    read_current::ReadCurrent,
    eviction_truthful::EvictionTruthful,
    table_equal::TableEqual,
    checkpoint_equal::CheckpointEqual,
    checkpoint_kept::CheckpointKept,
    cost::RepeatedFetch,
    cost::SecondTransfer,
    cost::OtherSource,
    cost::FairOrder,
    progress_truthful::ProgressTruthful,
    cost::MissingPages,
    cost::EvictionIdle,
    removal_confirmed::RemovalConfirmed,
];
