//! The results of a running sweep, including those of earlier processes if it was resumed.
//!
//! A *shard* holds the results of one build for consecutive seeds. The same build continues its
//! shard. A new build starts another one at the next seed, so results of different builds are never
//! mixed. If other builds have left no seed, a new build is refused: their results say nothing
//! about it.

use std::path::Path;

use super::CliError;
use crate::search::shards::{Results, Shard};

/// The results of a sweep so far.
#[derive(Debug)]
pub(super) struct Shards {
    /// The results of earlier builds.
    pub(super) earlier: Vec<Shard>,
    /// The results of this build.
    pub(super) current: Shard,
}

impl Shards {
    /// A sweep that fills the empty `shard`, or continues the results in the directory `resumed`.
    pub(super) fn new(shard: Shard, resumed: Option<&Path>) -> Result<Self, CliError> {
        let Some(directory) = resumed else {
            return Ok(Self { earlier: Vec::new(), current: shard });
        };
        let earlier = Results::read(directory)?.shards;

        let plan = |shard: &Shard| (shard.settings, shard.whole.clone(), shard.seeds.end);
        if let Some(other) = earlier.iter().find(|other| plan(other) != plan(&shard)) {
            let Shard { whole, seeds, settings, .. } = other;
            let part = if seeds == whole { String::new() } else { format!(", its part {seeds:?}") };
            let path = directory.display();
            let flags = settings.flags();
            let message = format!(
                "{path} contains the results of another sweep: --seeds {whole:?}{flags}{part}"
            );
            return Err(
                CliError::usage(message).hint("repeat these options, or choose a new directory")
            );
        }

        Self::after(earlier, shard).ok_or_else(|| {
            let path = directory.display();
            CliError::usage(format!("{path} contains the finished sweep of another build"))
                .hint("choose a new directory to test this build")
        })
    }

    /// A sweep that continues the `earlier` results of the same seeds with the build of `shard`.
    /// `None` if other builds have run all seeds.
    fn after(mut earlier: Vec<Shard>, mut shard: Shard) -> Option<Self> {
        for other in &mut earlier {
            // The cancelled seeds come next, and resolve these.
            other.suspicions.clear();
        }
        let next = earlier.iter().map(|other| other.done().end).max().unwrap_or(shard.seeds.start);
        let can_continue = |other: &Shard| other.build == shard.build && other.done().end == next;
        match earlier.iter().position(can_continue) {
            Some(index) => shard = Shard { is_finished: false, ..earlier.swap_remove(index) },
            None if next == shard.seeds.end => return None,
            None => shard.seeds.start = next,
        }
        for other in &mut earlier {
            // The new build replays the regressions again.
            other.regressions = None;
        }
        Some(Self { earlier, current: shard })
    }

    /// The results up to now.
    pub(super) fn results(&self) -> Results {
        let shards = [&self.earlier[..], std::slice::from_ref(&self.current)].concat();
        Results::join(shards).expect("each build has continued where the last one ended")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Resumes a sweep of ten seeds with this build, after the build `old` has run some of them.
    fn resumed(build: &str, done: u64) -> Option<Shards> {
        let shard = |build: &str| Shard {
            build: build.to_owned(),
            seeds: 0..10,
            whole: 0..10,
            ..Shard::default()
        };
        let mut old = shard("old");
        old.summary.seeds = done;
        Shards::after(vec![old], shard(build))
    }

    #[test]
    fn a_new_build_continues_a_sweep_but_not_a_finished_one() {
        let continued = resumed("new", 4).unwrap();
        assert_eq!((continued.earlier.len(), continued.current.seeds), (1, 4..10));

        assert!(resumed("new", 10).is_none());
        assert_eq!(resumed("old", 10).unwrap().current.done(), 0..10);
    }
}
