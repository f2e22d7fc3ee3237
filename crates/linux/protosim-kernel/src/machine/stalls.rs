//! The methods that pause single threads to expose race conditions, and that set failpoints.
//!
//! A *stall* holds threads at a *place*: a named code location, such as a function or a source
//! line. A *failpoint* is a place at which the machine returns to the simulator, so that a fault
//! can be injected exactly there.

use std::collections::{BTreeMap, BTreeSet};

use super::Machine;
use crate::platform::{Activation, Location};
use crate::process::holds::{self, Holds};
use crate::process::interleaving::{Burst, Recorder};
use crate::process::lateness::{Lateness, MIN_TIMEOUT};
use crate::process::schedule::{Schedule, Strategy};
use crate::process::scheduler::ContextSwitches;
use crate::process::{HeldThread, baseline};

/// A fault that stops one thread, while all others go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hold {
    /// The number of visits or calls that pass first. Only calls on files, sockets and locks count.
    pub after: u32,
    /// How long the thread is paused, in nanoseconds.
    pub span: u64,
}

/// A fault that holds threads at a place in their code. Visits during a hold do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// The platform defines the names of places.
    pub place: &'static str,
    /// When each hold begins, and how long it lasts.
    pub hold: Hold,
    /// The number of holds.
    pub times: u32,
    /// Whether a hold ends early when another thread has changed the memory that the held one is
    /// about to use, and then waits for anything but its disk.
    pub until_overtaken: bool,
    /// Whether threads that reach the place during a hold wait for its end, instead of passing.
    pub all_threads: bool,
}

/// What the threads of a machine have done since it has joined a survey.
#[derive(Clone, Debug, Default)]
pub struct Census {
    /// The machine's number in the survey.
    pub(crate) machine: u8,
    /// The processes that have had several threads.
    pub multithreaded: BTreeSet<u32>,
    /// Whether a process has mapped shared memory that it can write.
    pub has_shared_memory: bool,
    /// The number of threads and processes that have started.
    pub starts: u32,
    /// The number of blocking calls that have returned.
    pub wakeups: u32,
    /// The number of calls that have returned without blocking.
    pub syscall_exits: u32,
    /// Whether Java, Ruby or .NET has run. The platform cannot see their preemption points.
    pub has_hidden_points: bool,
    /// Whether Python has run, judging by the names of executables.
    pub has_python: bool,
    /// The first wall times at which they may have read that clock.
    pub clock_readings: Vec<u64>,
    /// The timeouts with which the threads have waited.
    pub timeouts: Timeouts,
}

/// The longest timeout of any wait, for each power of two of nanoseconds.
#[derive(Clone, Debug, Default)]
pub struct Timeouts(BTreeMap<u32, u64>);

impl Census {
    pub(crate) const fn count(&mut self, activation: Activation) {
        match activation {
            Activation::Start => self.starts += 1,
            Activation::Wakeup => self.wakeups += 1,
            Activation::SyscallExit => self.syscall_exits += 1,
            Activation::Contention
            | Activation::TimerExpiry
            | Activation::ClockRead
            | Activation::Output
            | Activation::Sync
            | Activation::ChildWakeup
            | Activation::Message
            | Activation::OlderWaits
            | Activation::YoungerWaits => {}
        }
    }
}

impl Timeouts {
    /// The lengths of the timeouts in nanoseconds, ascending.
    pub fn lengths(&self) -> impl Iterator<Item = u64> {
        self.0.values().copied()
    }

    pub(crate) fn note(&mut self, length: u64) {
        if length >= MIN_TIMEOUT {
            let longest = self.0.entry(length.ilog2()).or_default();
            *longest = length.max(*longest);
        }
    }
}

/// The stalls and the schedule of a machine, while they are suspended.
#[derive(Clone, Debug, Default)]
pub struct Delays(Holds);

impl Machine {
    /// Holds the thread that makes a certain later call. It replaces a hold that has not struck
    /// yet.
    pub const fn hold(&mut self, hold: Hold) {
        self.kernel.scheduler.holds.once = Some(hold);
    }

    /// Holds threads for `span` nanoseconds at one of 16 groups of call sites. The rarer a site is,
    /// the more of its visits are held.
    pub fn hold_at_call_sites(&mut self, group: u8, span: u64) {
        self.kernel.scheduler.holds.add_call_sites(group, span);
    }

    /// Adds a stall to those that have begun.
    pub fn stall(&mut self, stall: Stall) {
        if let Some(lateness) = Lateness::at(stall.place, stall.hold.span) {
            self.kernel.scheduler.holds.lateness = Some(lateness);
            return;
        }
        let place = self.platform.place(stall.place);
        self.kernel.scheduler.holds.preemption.add(place, stall);
    }

    /// How often threads have passed a place since the first call for it, or [`Self::end_holds`].
    pub fn count_visits(&mut self, place: &'static str) -> u64 {
        if let Some(visits) = self.kernel.scheduler.holds.preemption.visits(place) {
            return visits;
        }
        // A stall that never strikes only counts.
        let hold = Hold { after: u32::MAX, span: 0 };
        self.stall(Stall { place, hold, times: 1, until_overtaken: false, all_threads: false });
        0
    }

    /// Runs the threads in a random order from now on, with these places as preemption points.
    pub fn schedule(&mut self, points: &[String], strategy: Strategy) {
        let points = points.iter().map(|name| (name.as_str(), self.platform.place(name)));
        self.kernel.scheduler.holds.schedule = Some(Schedule::new(points, strategy));
    }

    /// Replaces the places at which each visit ends the step with
    /// [`Event::Reached`](crate::Event::Reached).
    pub fn set_failpoints(&mut self, places: impl Iterator<Item = &'static str>) {
        let failpoints = places.map(|place| (place, self.platform.place(place)));
        self.kernel.scheduler.holds.preemption.failpoints = failpoints.collect();
    }

    /// The context switches so far. Without any, holding a thread cannot reorder anything.
    #[must_use]
    pub const fn context_switches(&self) -> ContextSwitches {
        self.kernel.scheduler.switches
    }

    /// The runtimes that have had several threads here, and that switch between them only at system
    /// calls and in native libraries.
    pub fn unpreempted_runtimes(&self) -> impl Iterator<Item = &'static str> {
        self.kernel.scheduler.unpreempted_runtimes.iter().copied()
    }

    /// Holds no further thread. A power loss has the same effect.
    pub fn end_holds(&mut self) {
        self.kernel.scheduler.holds = Holds::default();
    }

    /// Suspends all stalls and the schedule, and lets the threads go on that are being held.
    pub fn take_delays(&mut self) -> Delays {
        holds::release_all(&mut self.kernel);
        Delays(std::mem::take(&mut self.kernel.scheduler.holds))
    }

    /// Begins a test with these delays and this seed. Its draws do not depend on the time, or on the
    /// threads so far. The thread that waits for an [answer](Self::answer) is the one that runs it.
    pub fn begin_test(&mut self, Delays(holds): Delays, seed: u64) {
        self.reseed(seed);
        self.kernel.scheduler.holds = holds;
        baseline::reset(&mut self.kernel);
    }

    /// Returns the sites of the context switches since the previous call, and records further ones.
    /// A site is a hash of where one thread has stopped and where the next one has gone on, so a new
    /// site means a new interleaving.
    pub fn take_switch_sites(&mut self) -> BTreeSet<u32> {
        self.kernel.scheduler.switch_sites.replace(BTreeSet::new()).unwrap_or_default()
    }

    /// Fills [`interleaving`](Self::interleaving) while a schedule or a stall is active. It
    /// includes the visits of the `traced` places, which is slow.
    pub fn record_interleaving(&mut self, traced: &[String]) {
        let traced = traced.iter().map(|name| self.platform.place(name)).collect();
        self.kernel.scheduler.recorder = Some(Recorder::new(traced));
    }

    /// What the threads have done, in order.
    pub fn interleaving(&self) -> impl Iterator<Item = &Burst> {
        self.kernel.scheduler.recorder.iter().flat_map(|recorder| &recorder.bursts)
    }

    /// Whether the latest steps are missing from [`Self::interleaving`], because they were too many.
    #[must_use]
    pub fn is_interleaving_truncated(&self) -> bool {
        self.kernel.scheduler.recorder.as_ref().is_some_and(|recorder| recorder.script_budget == 0)
    }

    /// Fills [`held_threads`](Self::held_threads) from now on. That makes holds slower.
    pub fn record_holds(&mut self) {
        self.kernel.scheduler.held.get_or_insert_default();
    }

    /// The last few holds, the latest one last.
    #[must_use]
    pub fn held_threads(&self) -> &[HeldThread] {
        self.kernel.scheduler.held.as_deref().unwrap_or_default()
    }

    /// The nanoseconds for which faults have held at least one thread. A hold that ends early counts
    /// in full.
    #[must_use]
    pub const fn time_held(&self) -> u64 {
        self.kernel.scheduler.time_held
    }

    /// The nanoseconds for which a stall has held a thread while no other one had work. That time
    /// reorders nothing, and only lets timers expire.
    #[must_use]
    pub const fn time_paused(&self) -> u64 {
        self.kernel.scheduler.time_paused
    }

    /// The nanoseconds for which a schedule has delayed threads to make CPython switch between them.
    #[must_use]
    pub const fn time_preempted(&self) -> u64 {
        self.kernel.scheduler.time_preempted
    }

    /// The nanoseconds since the last stall has released its thread. Zero while a thread is
    /// stalled, and before the first stall.
    #[must_use]
    pub const fn time_since_stall(&self) -> u64 {
        match self.kernel.scheduler.stalls_end {
            0 => 0,
            end => self.kernel.clocks.monotonic.saturating_sub(end),
        }
    }

    /// The longest time in nanoseconds for which all threads have waited, although no fault has
    /// held any of them. A wait counts once a thread has woken up from it.
    #[must_use]
    pub const fn longest_silence(&self) -> u64 {
        self.kernel.scheduler.longest_silence
    }

    /// Makes [`Self::longest_silence`] ignore all that has happened so far.
    pub const fn reset_silence(&mut self) {
        self.kernel.scheduler.last_turn_at = None;
        self.kernel.scheduler.longest_silence = 0;
    }

    /// One line for each function of a stack.
    #[must_use]
    pub fn describe(&self, stack: &[Location]) -> Vec<String> {
        self.platform.describe(stack).iter().map(ToString::to_string).collect()
    }

    /// Lets the platform sample the memory that this machine's threads use, under this number. Such
    /// a *survey* finds the places at which a stall may expose a race.
    pub fn join_survey(&mut self, number: u8) {
        self.kernel.scheduler.survey = Some(Census { machine: number, ..Census::default() });
    }

    /// The timeouts with which threads have waited since the machine was created.
    #[must_use]
    pub const fn timeouts(&self) -> &Timeouts {
        &self.kernel.scheduler.timeouts
    }

    /// `None` unless the machine has joined a survey.
    #[must_use]
    pub const fn census(&self) -> Option<&Census> {
        self.kernel.scheduler.survey.as_ref()
    }
}
