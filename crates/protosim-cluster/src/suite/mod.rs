//! The data about the tests of a suite that workloads, searches and commands exchange.
//!
//! If the test runner allows it, seed 0 is the *inventory*: a run without delays that takes the
//! tests one by one, and notes what each uses. Each test then has seeds of its own, which run only
//! that test. All other seeds run the whole suite.
//!
//! The crate `protosim-suite` takes the inventory, and decides which of those seeds run.

mod inventory;
mod plugins;
mod profile;
mod results;
mod single_test;

pub use self::inventory::{Inventory, TakeInventory, assign_seeds, is_part_of};
pub use self::plugins::{RunnerVersion, UnattachedPlugin};
pub use self::profile::{CalmResult, Omission, TestCounts, TestProfile, Variation};
pub use self::results::{TEST_ORDER, TestResults, Timeline};
pub(crate) use self::single_test::TestStudy;
