//! `protosim prune`: frees space in the cache directory.

use std::time::Duration;

use protosim_containers::cache::{self, Pruned};
use protosim_harness::cli::{CliError, print};

const MAX_AGE: Duration = Duration::from_secs(14 * 86_400);

pub(crate) fn run(removes_all: bool) -> Result<(), CliError> {
    let max_age = if removes_all { Duration::ZERO } else { MAX_AGE };
    let Pruned { removed, kept } = cache::prune(max_age).map_err(CliError::usage)?;
    let [removed, kept] = [removed, kept].map(|bytes| bytes.div_ceil(1_000_000));
    print(&format!("removed {removed} MB, kept {kept} MB in {}\n", cache::directory().display()))
}
