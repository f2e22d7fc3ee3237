//! Measures where the real time of a boot or a run goes, so that a slow one can name its busiest
//! thread.
//!
//! The run's observer calls `sample` after every step. All time since the previous sample is
//! charged to the thread that ran last. The result goes into progress notes and the message of
//! `--run-limit`.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::Duration;

use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::format;
use protosim_harness::search::clock;
use protosim_linux::coarse_time;

use crate::cluster::Cluster;
use crate::machine::Node;
use crate::pool::lock;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// A run names its busiest thread after this long, and again whenever its time has doubled.
const SLOW_RUN: Duration = Duration::from_secs(5);

/// A sampling profiler of simulated threads.
#[derive(Debug)]
pub(super) struct Profile {
    /// The start, moved forward by the time that the process has been suspended since.
    began: Duration,
    /// The last reading of [`clock::suspended`].
    suspended: Duration,
    /// The elapsed time at the last sample.
    sampled: Duration,
    next_report: Duration,
    /// The elapsed time from which `--run-limit` counts.
    limit_start: Duration,
    /// The time of each thread, by what it was doing.
    threads: BTreeMap<String, BTreeMap<String, Duration>>,
}

impl Profile {
    pub(super) fn start() -> Self {
        Self {
            began: coarse_time(),
            suspended: clock::suspended(),
            sampled: Duration::ZERO,
            next_report: SLOW_RUN,
            limit_start: Duration::ZERO,
            threads: BTreeMap::new(),
        }
    }

    /// Takes the machine that has just made a step. Returns the real time since the start.
    pub(super) fn sample(&mut self, node: &Node) -> Duration {
        let mut now = self.elapsed();
        // Asking after each step would take a lock, and send an in-process worker to its thread.
        if now >= self.sampled + clock::SUSPENSION_MIN / 2 {
            let earlier = std::mem::replace(&mut self.suspended, clock::suspended());
            self.began += (self.suspended - earlier).min(now - self.sampled);
            now = self.elapsed();
        }
        if now >= self.sampled + SAMPLE_INTERVAL {
            // The next machine must not get the blame for a thread that has ended in this step.
            let ending = "just before its end (`--logs -` shows whether it crashes)";
            let ended = || ("a thread".to_owned(), ending.to_owned());
            let (thread, activity) = node.machine.kernel.last_activity().unwrap_or_else(ended);
            let thread = format!("{thread} on {}", node.supervisor().config.name);
            let time = now - std::mem::replace(&mut self.sampled, now);
            *self.threads.entry(thread).or_default().entry(activity).or_default() += time;
        }
        now
    }

    /// Tells the user where the time goes, because one busy program can take most of a sweep.
    pub(super) fn report_if_slow(
        &mut self,
        cluster: &Cluster,
        seed: Seed,
        now: Time,
        elapsed: Duration,
    ) {
        if elapsed < self.next_report {
            return;
        }
        self.next_report = elapsed * 2;

        // If all runs of a system are slow, one note is enough.
        let slowest = &mut lock(&cluster.learned).slowest_reported;
        if elapsed < *slowest * 3 / 2 {
            return;
        }
        *slowest = elapsed;

        let Some(busiest) = self.busiest() else { return };
        let seed = seed.number();
        let real = elapsed.as_secs();
        let now = format::seconds(now.since(Time::ZERO));
        let note = format!("seed {seed} has taken {real} s for {now} of virtual time");
        writeln!(io::stderr(), "note: {note}: {busiest}").ok();
    }

    /// Grants the whole limit again.
    pub(super) fn extend_limit(&mut self) {
        self.limit_start = self.elapsed();
    }

    pub(super) fn exceeds(&self, limit: Span, elapsed: Duration) -> bool {
        elapsed > self.limit_start + Duration::from_nanos(limit.as_ns())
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
