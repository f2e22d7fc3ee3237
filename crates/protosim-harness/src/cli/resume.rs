//! Where a sweep begins: at its first seed, or after those of an earlier process.

use std::ops::Range;
use std::path::{Path, PathBuf};

use protosim_engine::report::summary::Summary;
use protosim_engine::report::text;
use protosim_engine::system::System;

use super::CliError;
use crate::search::artefacts::{self, LATEST};
use crate::search::settings::Settings;
use crate::search::shards::{RESULTS, Results, ResultsError, Shard, build_of};

/// The results of a sweep that has begun.
#[derive(Clone, Debug)]
pub(super) struct Begun {
    /// The directory that the user has chosen, or that of the resumed sweep.
    pub(super) directory: Option<PathBuf>,
    /// The results of earlier builds.
    earlier: Vec<Shard>,
    /// The results of this build.
    pub(super) shard: Shard,
    /// The times of earlier processes of this build.
    times: (u64, u64),
    /// Whether the directory has the files of an earlier process.
    pub(super) is_resumed: bool,
}

impl From<ResultsError> for CliError {
    fn from(error: ResultsError) -> Self {
        match error {
            ResultsError::Io(..) => Self::Internal(error.to_string()),
            ResultsError::Invalid(..) | ResultsError::Overlap(..) | ResultsError::Differ(_) => {
                Self::Usage(error.to_string())
            }
        }
    }
}

impl Begun {
    /// A sweep over `seeds`, which are a slice of `whole`. `out` is the directory, if the user has
    /// chosen one, and whether to continue an earlier sweep.
    pub(super) fn new(
        (out, is_resumed): (Option<&Path>, bool),
        system: &System,
        settings: Settings,
        seeds: &Range<u64>,
        whole: &Range<u64>,
    ) -> Result<Self, CliError> {
        let latest = || std::fs::canonicalize(artefacts::root(system).join(LATEST)).ok();
        let directory = match out {
            Some(out) => Some(out.to_owned()),
            None if is_resumed => Some(latest().ok_or_else(nothing_to_resume)?),
            None => None,
        };
        let shard = Shard {
            build: build_of(system),
            settings,
            seeds: seeds.clone(),
            whole: whole.clone(),
            is_finished: false,
            wall_ns: 0,
            cpu_ns: 0,
            regressions: None,
            summary: Summary::default(),
        };
        let begun = Self {
            directory: directory.clone(),
            earlier: Vec::new(),
            shard,
            times: (0, 0),
            is_resumed: false,
        };
        let Some(directory) = directory else { return Ok(begun) };
        let has_results = directory.join(RESULTS).exists();
        let path = text::path(&directory);
        match (has_results, is_resumed) {
            (true, true) => begun.after(Results::read(&directory)?.shards, &path),
            (true, false) => Err(CliError::Usage(format!(
                "{path} has the results of another sweep: add --resume to continue it, or choose a \
                 new directory"
            ))),
            (false, true) if out.is_none() => Err(nothing_to_resume()),
            (false, _) => Ok(begun),
        }
    }

    /// Continues after the seeds of `shards`.
    fn after(mut self, mut shards: Vec<Shard>, path: &str) -> Result<Self, CliError> {
        let mine = &self.shard;
        let is_other = |shard: &&Shard| {
            (shard.settings, &shard.whole, shard.seeds.end)
                != (mine.settings, &mine.whole, mine.seeds.end)
        };
        if let Some(Shard { whole, seeds, settings, .. }) = shards.iter().find(is_other) {
            let (flags, part) = (settings.flags(), format!("{}..{}", seeds.start, seeds.end));
            let whole = format!("{}..{}", whole.start, whole.end);
            let part = if part == whole { String::new() } else { format!(", its part {part}") };
            return Err(CliError::Usage(format!(
                "{path} has the results of another sweep: --seeds {whole}{flags}{part}"
            )));
        }
        let next = shards.iter().map(|shard| shard.done().end).max().unwrap_or(mine.seeds.start);
        let is_mine = |shard: &Shard| shard.build == mine.build && shard.done().end == next;
        match shards.iter().position(is_mine) {
            Some(place) => {
                self.shard = shards.swap_remove(place);
                self.times = (self.shard.wall_ns, self.shard.cpu_ns);
            }
            None => self.shard.seeds.start = next,
        }
        for shard in &mut shards {
            // The new build replays them again.
            shard.regressions = None;
        }
        (self.earlier, self.is_resumed) = (shards, true);
        Ok(self)
    }

    /// The same sweep with another summary, after this process has run for `wall_ns`.
    pub(super) fn with(&self, summary: Summary, wall_ns: u64, cpu_ns: Option<u64>) -> Self {
        let mut begun = self.clone();
        begun.shard.summary = summary;
        begun.shard.is_finished = false;
        begun.shard.wall_ns = self.times.0 + wall_ns;
        begun.shard.cpu_ns = self.times.1 + cpu_ns.unwrap_or_default();
        begun
    }

    /// The results up to now.
    pub(super) fn results(&self) -> Results {
        let shards = [&self.earlier[..], std::slice::from_ref(&self.shard)].concat();
        Results::join(shards).expect("each build has continued where the last one ended")
    }
}

fn nothing_to_resume() -> CliError {
    CliError::Usage("there is no sweep to resume".to_owned())
}
