//! Measures where the real time of a boot or a run goes, so that a slow one can name its busiest
//! thread.
//!
//! The run's observer calls `sample` after every step. All time since the previous sample is
//! charged to the thread that ran last. The result goes into progress notes and the message of
//! `--run-limit`.

use std::collections::BTreeMap;
use std::time::Duration;

use protosim_linux::coarse_time;

use crate::machine::Node;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// A sampling profiler of simulated threads.
#[derive(Debug)]
pub(super) struct Profile {
    began: Duration,
    /// The elapsed time at the last sample.
    sampled: Duration,
    /// The time of each thread, by what it was doing.
    threads: BTreeMap<String, BTreeMap<String, Duration>>,
}

impl Profile {
    pub(super) fn start() -> Self {
        Self { began: coarse_time(), sampled: Duration::ZERO, threads: BTreeMap::new() }
    }

    /// Takes the machine that has just made a step. Returns the real time since the start.
    pub(super) fn sample(&mut self, node: &Node) -> Duration {
        let now = self.elapsed();
        if now >= self.sampled + SAMPLE_INTERVAL
            && let Some((thread, activity)) = node.machine.kernel.last_activity()
        {
            let thread = format!("{thread} on {}", node.supervisor().config.name);
            let time = now - std::mem::replace(&mut self.sampled, now);
            *self.threads.entry(thread).or_default().entry(activity).or_default() += time;
        }
        now
    }

    pub(super) fn elapsed(&self) -> Duration {
        coarse_time() - self.began
    }

    /// The real time that the samples cover.
    pub(super) fn covered(&self) -> Duration {
        self.threads.values().flat_map(BTreeMap::values).sum()
    }

    /// Describes the thread that has taken the most time.
    pub(super) fn busiest(&self) -> Option<String> {
        let total = |activities: &BTreeMap<_, Duration>| activities.values().sum::<Duration>();
        let (thread, activities) = self.threads.iter().max_by_key(|(_, all)| total(all))?;
        let (activity, _) = activities.iter().max_by_key(|(_, time)| **time)?;
        let percent = 100 * total(activities).as_micros() / self.covered().as_micros();
        Some(format!("{thread} takes {percent}% of the time, mostly {activity}"))
    }

    /// Forgets all samples.
    pub(super) fn clear(&mut self) {
        self.threads.clear();
    }
}
