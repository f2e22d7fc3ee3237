//! Mutants: each patch in `tests/planted` plants one bug in the replica, and the simulator must
//! find it.
//!
//! [`Mutants`] builds `vsr-sim` from a checkout, with and without the patches. The results are
//! used in three ways:
//!
//! - [`FailureRate`] counts failures per core-second over a fixed range of seeds.
//! - [`Detection`] sweeps seeds until the first failure. [`FailureCheck`] reproduces and shrinks
//!   it.
//! - [`ScenarioCheck`] runs the scenarios that must fail with the bug.

mod builder;
mod detection;
mod failure_check;
mod failure_rate;
mod patch;
mod scenario_check;
mod schema;
mod simulator;

pub use builder::{Mutants, workspace};
pub use detection::{Detection, Failure, Mutant, PROBE_SEEDS};
pub use failure_check::{FAILURE_CHECK_COLUMNS, FailureCheck};
pub use failure_rate::{FailureRate, decimal, failing_seeds, geometric_mean, ratio};
pub use patch::Patch;
pub use scenario_check::{ScenarioCheck, check_scenarios, scenario_mutants};
pub use simulator::Simulator;
