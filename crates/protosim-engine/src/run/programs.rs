//! The parts of a report that only a run of real programs has.
//!
//! `protosim-cluster` fills them in, and the reports of `protosim-harness` show them. They are
//! defined here because the harness does not depend on that crate.

use serde::Serialize;

use crate::engine::{NodeIndex, Span, Time};

/// The details of a run of real programs.
#[derive(Clone, Debug)]
pub struct ProgramDetails {
    /// How long the machines had been running at time zero. Their wall clocks include this time.
    pub boot: Span,
    /// Each property of the test.
    pub properties: Vec<PropertyResult>,
    /// Events that often cause a failure, such as the loss of an unsynced write. Each text begins
    /// with the name of its machine.
    pub suspects: Vec<(Time, NodeIndex, String)>,
}

/// A property, and its result in one run.
#[derive(Clone, Debug, Serialize)]
pub struct PropertyResult {
    /// Its name, as in a finding.
    pub name: String,
    /// What it demands, or how it was violated.
    pub text: String,
    /// Its result.
    pub status: PropertyStatus,
}

/// The result of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PropertyStatus {
    /// The run has a finding about it.
    Violated,
    /// It held for as long as the run lasted.
    Held,
    /// The run has not checked it, or not completely.
    Undecided,
}

/// A program that runs on a machine.
#[derive(Clone, Copy, Debug)]
pub struct RunningProgram<'a> {
    /// Distinguishes it from the other programs since the machine's boot.
    pub id: u32,
    /// Its short name.
    pub name: &'a str,
    /// Its command line.
    pub arguments: &'a [String],
}
