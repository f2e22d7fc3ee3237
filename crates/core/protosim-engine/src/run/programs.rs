//! The parts of a report that only a run of real programs has.
//!
//! `protosim-cluster` fills them in, and the reports of `protosim-harness` show them. They are
//! defined here because the harness does not depend on that crate.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Effects;
use crate::engine::{NodeIndex, Span, Time};

/// The details of a run of real programs.
#[derive(Clone, Debug)]
pub struct ProgramDetails {
    /// Whether the boot that all seeds share has failed, so that no other seed can get further.
    pub fails_for_all_seeds: bool,
    /// The wall time at which the boot has begun.
    pub booted_at: Option<crate::engine::WallTime>,
    /// How long the machines had been running at time zero. Their wall clocks include this time.
    pub boot: Span,
    /// The search that has drawn the run's scenario.
    pub search: String,
    /// For the signature of each finding, the purpose of the runs that have revealed it.
    pub found_by: BTreeMap<u64, super::Purpose>,
    /// What the run's faults have hit.
    pub effects: Effects,
    /// What did not vary, and what was excused.
    pub reservations: super::Reservations,
    /// How much of the planned load the run had.
    pub requests: RequestCounts,
    /// Further results, whose type only the system and the commands built on it know.
    pub extension: Arc<dyn Any + Send + Sync>,
    /// The places that were wrong along with each finding, if its workload knows them.
    pub symptoms: super::Symptoms,
    /// Each property of the test.
    pub properties: Vec<PropertyResult>,
    /// Events that often cause a failure, such as an error of a disk. Each text begins
    /// with the name of its machine.
    pub suspects: Vec<(Time, NodeIndex, String)>,
    /// What power losses have taken, in order. Most of it is harmless.
    pub lost_writes: Vec<LostWrite>,
}

/// A file or a directory of one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineFile {
    /// The machine.
    pub node: NodeIndex,
    /// The absolute path there.
    pub path: String,
}

/// Unsynced changes of a file's name or contents that a power loss has taken.
#[derive(Clone, Debug)]
pub struct LostWrite {
    /// When the machine has started again.
    pub at: Time,
    /// The file.
    pub file: MachineFile,
    /// Describes the loss. It begins with the name of the machine.
    pub text: String,
}

/// The drawn requests of one or many runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCounts {
    /// How many the scenarios asked for.
    pub planned: u64,
    /// How many of the planned requests began. The others are dropped when the fault phase ends.
    pub sent: u64,
    /// Whether a run has dropped more requests than its user would expect.
    pub falls_short: bool,
}

impl std::ops::AddAssign for RequestCounts {
    fn add_assign(&mut self, other: Self) {
        self.planned += other.planned;
        self.sent += other.sent;
        self.falls_short |= other.falls_short;
    }
}

/// A property, and its result in one run.
#[derive(Clone, Debug, Serialize)]
pub struct PropertyResult {
    /// The property's name, as in a finding.
    pub name: String,
    /// What the property demands, or how it was violated.
    pub text: String,
    /// The property's result.
    pub status: PropertyStatus,
}

/// The result of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PropertyStatus {
    /// The run has a finding about the property.
    Violated,
    /// The property held for as long as the run lasted.
    Held,
    /// The run has not checked the property, or not completely.
    Undecided,
}

/// A program that runs on a machine.
#[derive(Clone, Copy, Debug)]
pub struct RunningProgram<'a> {
    /// Distinguishes this program from the other programs since the machine's boot.
    pub id: u32,
    /// The program's short name.
    pub name: &'a str,
    /// The program's command line.
    pub arguments: &'a [String],
}
