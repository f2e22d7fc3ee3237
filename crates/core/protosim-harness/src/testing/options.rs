//! The options that all kinds of tests have.
//!
//! The builders for protocols, services and VSR each contain [`Options`]. A macro gives them the
//! same setters, so that users need not import a trait.

use std::ops::Range;
use std::path::PathBuf;

use protosim_engine::engine::Span;

use crate::search::parallel::cores;

/// How a test searches, apart from its cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seeds, without the end.
    pub seeds: Range<u64>,
    /// The wall time of a search that replaces the seeds.
    pub duration: Option<Span>,
    /// The largest number of runs for shrinking one failure.
    pub shrink_runs: u64,
    /// The wall time after which shrinking ends anyway. An unoptimized build would take many minutes.
    pub shrink_limit: Option<Span>,
    /// The number of threads.
    pub jobs: usize,
    /// The directory of regressions.
    pub regressions: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seeds: 0..200,
            duration: None,
            shrink_runs: 2_000,
            shrink_limit: Some(Span::from_secs(30)),
            jobs: cores(),
            regressions: None,
        }
    }
}

/// The methods of a builder that has its [`Options`] in the field `options`. The arguments are its
/// defaults, for the documentation.
#[doc(hidden)]
#[macro_export]
macro_rules! option_setters {
    ($seeds:literal, $shrink_runs:literal) => {
        #[doc = concat!("The seeds, without the end. The default is 0 to ", $seeds, ".")]
        pub const fn seeds(mut self, seeds: std::ops::Range<u64>) -> Self {
            self.options.seeds = seeds;
            self
        }

        /// Searches for this long, instead of running a fixed range of seeds.
        ///
        /// The search of a state machine is guided: it returns to the rare states that its runs
        /// reach. It keeps those runs in `target`, and the next `cargo test` continues from them. So
        /// unlike a range of seeds, it may find a new bug in code that has not changed.
        pub const fn duration(mut self, duration: $crate::testing::Span) -> Self {
            self.options.duration = Some(duration);
            self
        }

        /// The largest number of runs for shrinking one failure. The result is then the same on every
        #[doc = concat!("machine. The default is ", $shrink_runs, " runs or 30 s, whichever ends first.")]
        pub const fn shrink_runs(mut self, count: u64) -> Self {
            self.options.shrink_runs = count;
            self.options.shrink_limit = None;
            self
        }

        /// The number of runs at a time. The default is the number of cores.
        pub const fn jobs(mut self, count: usize) -> Self {
            self.options.jobs = count;
            self
        }

        /// A directory of scenarios (`*.json`) that failed once, relative to the package. All files
        /// in it and below it run first, and each must have the result that it expects.
        pub fn regressions(mut self, directory: impl Into<std::path::PathBuf>) -> Self {
            self.options.regressions = Some(directory.into());
            self
        }
    };
}
