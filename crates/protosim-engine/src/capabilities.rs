//! The ways in which systems under test differ for sweeps, the shrinker and reports.

use crate::engine::Mutation;

/// How the runs of a system behave, and what it offers to the user.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent traits")]
pub struct Capabilities {
    /// Whether any edit of the code or of the seed shifts the timing of a run, as with threads. A
    /// fault at a fixed time may then miss its window. So the shrinker tries other seeds last, and
    /// a regression runs under many seeds.
    pub has_fragile_timing: bool,
    /// Whether real time can end a run without a verdict. Such a run need not repeat.
    pub has_real_time_limit: bool,
    /// Whether a node may handle an input in later steps, so that a step without an effect says
    /// nothing, and a fault can interrupt the work.
    pub defers_work: bool,
    /// Whether nodes use the messages, disks and timers of the engine, whose mutations then apply.
    pub has_engine_mutations: bool,
    /// The mutations that every run with requests has, even if its trace stays the same.
    pub certain_mutations: &'static [Mutation],
    /// The system's own options of `replay` that the report of a failure recommends.
    pub replay_options: &'static [ReplayOption],
}

impl Capabilities {
    /// Those of a state machine.
    pub const DEFAULT: Self = Self {
        has_fragile_timing: false,
        has_real_time_limit: false,
        defers_work: false,
        has_engine_mutations: true,
        certain_mutations: &[Mutation::ExecutedTwice, Mutation::EarlierAnswer],
        replay_options: &[],
    };
}

/// An option of `replay`.
#[derive(Clone, Copy, Debug)]
pub struct ReplayOption {
    /// The key of its command in a record, such as `logs`.
    pub label: &'static str,
    /// The option and its value, such as `--logs -`.
    pub arguments: &'static str,
    /// What the user gets, after the word "to".
    pub purpose: &'static str,
}
