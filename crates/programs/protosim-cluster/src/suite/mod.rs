//! The data about the tests of a suite that workloads, searches and commands exchange.
//!
//! If the test runner allows it, seed 0 is the *inventory*: a run without delays that takes the
//! tests one by one, and notes what each uses. Each test then has seeds of its own, which run only
//! that test. Seeds below a million run the whole suite, and the remaining ones name a `batch`.
//!
//! The crate `protosim-suite` takes the inventory, and decides which of those seeds run.

mod batch;
mod inventory;
mod leftovers;
mod neighbors;
mod plugins;
mod profile;
mod results;
mod single_test;

pub use self::batch::{batch_seed, is_seed_of_batch};
pub use self::inventory::{Inventory, TakeInventory, assign_seeds, is_part_of};
pub use self::leftovers::{BLOCKED_FOR_GOOD, Leftovers};
pub use self::neighbors::{Neighbor, Overlap};
pub use self::plugins::{RunnerVersion, UnattachedPlugin};
pub use self::profile::{CalmResult, Omission, TestCounts, TestProfile, Variation};
pub use self::results::{
    DIRECTED, LATE_MESSAGES, NEIGHBOR, TEST_ORDER, TestEffort, TestResults, Timeline,
};
pub(crate) use self::single_test::{Selection, TestStudy};
