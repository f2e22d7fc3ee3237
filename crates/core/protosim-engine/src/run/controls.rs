//! The settings of a runner that no scenario contains.
//!
//! A *runner* executes the scenarios of one system. Commands and the shrinker set these fields
//! before a run, to bound it or to learn more from it. Two fields carry results back: `recorded`
//! and `needs_new_listener`. A *listener* watches a run for a trace or a report.

use crate::engine::{Mutation, PacketFault, PacketName, Span, Time};

/// Changes all later runs of a [`Runner`](crate::sut::Runner). The default changes nothing.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Controls {
    /// What the costs of the runs count as.
    pub purpose: super::Purpose,
    /// A run with more events has no verdict. Without this limit, the system has its own.
    pub events_max: Option<u64>,
    /// The most steps for the check of a history, if the system has such a limit. A history that
    /// needs more has no verdict.
    pub check_steps: Option<u64>,
    /// The real time after which a costly run is [cancelled](super::Cancellation), without its boot.
    /// A system may restart this clock during a run, to limit each part of the run instead.
    pub time_limit: Option<Span>,
    /// The time at which a run is interrupted.
    pub until: Option<Time>,
    /// The only property that matters to the caller. A run may end as soon as it can no longer
    /// violate it, so its pass says nothing about the others.
    pub sole_property: Option<&'static str>,
    /// Shortens the waits for progress after the faults. A slow system then looks stuck, so a
    /// failure must be confirmed without this limit.
    pub wait_max: Option<Span>,
    /// The deliberate bug of the servers.
    pub mutation: Option<Mutation>,
    /// The files that keep their unsynced changes at a power loss.
    pub spared: Vec<super::MachineFile>,
    /// Set this to `Some` to receive the random packet faults of each run.
    pub recorded: Option<Vec<(PacketName, PacketFault)>>,
    /// The directory of a failure, to which the run may add files of its own.
    pub directory: Option<std::path::PathBuf>,
    /// Whether the run may skip work that an earlier one has done with the same inputs. A test of
    /// determinism must not allow that.
    pub may_reuse: bool,
    /// Whether the run is a *trial*: a variant of a failure, whose findings no one will read. It
    /// need not collect their evidence, and a report can do without it.
    pub is_trial: bool,
    /// Whether a failure will be run again for its report, so that costly evidence can wait.
    pub defers_evidence: bool,
    /// A runner sets this if its last run must start again, which its listener cannot watch.
    pub needs_new_listener: bool,
}
