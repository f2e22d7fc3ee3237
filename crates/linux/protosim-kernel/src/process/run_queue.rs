//! The run queue: the threads that can take a step now, and the times at which others can.
//!
//! [`Tasks::ready_at`] defines when a thread can run, and the queue is an index of its answers.
//! Nothing else has to maintain it. Threads and processes live in tracked maps, and
//! [`Tasks::refresh`] looks again at the ones that were borrowed mutably. Idle threads cost
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{Pid, Process, Signal, SignalSet, State, Tasks, Thread, goroutine_holds};
use crate::call::OnSignal;
use crate::clock::Nanos;

#[derive(Clone, Debug, Default)]
pub(super) struct RunQueue {
    /// Sorted, so that a choice does not depend on the order of wakeups.
    ready: Vec<Pid>,
    /// The other threads that have a deadline.
    sleeping: Deadlines,
    /// The next expiry among the timers of each process.
    timers: Deadlines,
    /// As of the last refresh. Processes in the default state have no entry.
    signal_states: BTreeMap<Pid, SignalState>,
}

/// All that [`Tasks::ready_at`] reads outside of the thread itself. A process changes at every
/// step, but its idle threads need another look only if this does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SignalState {
    is_stopped: bool,
    pending: SignalSet,
    /// The pending signals that only the main thread may take.
    for_main_thread: SignalSet,
}

/// A priority queue with at most one deadline for each ID.
#[derive(Clone, Debug, Default)]
struct Deadlines {
    by_time: BTreeSet<(Nanos, Pid)>,
    by_id: BTreeMap<Pid, Nanos>,
}

impl Deadlines {
    fn set(&mut self, id: Pid, deadline: Option<Nanos>) {
        if self.by_id.get(&id).copied() == deadline {
            return;
        }
        if let Some(old) = self.by_id.remove(&id) {
            self.by_time.remove(&(old, id));
        }
        if let Some(new) = deadline {
            self.by_id.insert(id, new);
            self.by_time.insert((new, id));
        }
    }

    fn earliest(&self) -> Option<Nanos> {
        self.by_time.first().map(|(time, _)| *time)
    }

    fn due(&self, now: Nanos) -> impl Iterator<Item = Pid> {
        self.by_time.iter().take_while(move |(time, _)| *time <= now).map(|(_, id)| *id)
    }
}

impl Tasks {
    /// The earliest time at which a thread may be able to take a step. It is 0 for "at once", and
    /// `None` if only an event can wake the thread.
    fn ready_at(&self, thread: &Thread) -> Option<Nanos> {
        let process = &self.processes[&thread.pid];
        if process.is_stopped {
            return None;
        }
        if process.pending.iter().any(|info| info.signal == Signal::KILL) {
            return Some(0);
        }
        if thread.stopped_by.is_some() {
            return None;
        }

        // This runs at every step, so the cheap test comes first.
        let has_pending = !(thread.pending.is_empty() && process.pending.is_empty());
        let has_signal = || has_pending && self.deliverable(thread).is_some();
        match &thread.state {
            State::Running { .. } if has_signal() => Some(0),
            State::Running { from } | State::Entering { from } => Some(*from),
            State::Preempted { until } => Some(goroutine_holds::next_step(thread, *until)),
            State::Blocked(blocked) if blocked.is_woken => Some(0),
            State::Blocked(blocked) if blocked.on_signal != OnSignal::Wait && has_signal() => {
                Some(0)
            }
            State::Blocked(blocked) => blocked.until,
        }
    }

    /// Whether a thread exists, and can take a step.
    pub(super) fn is_ready(&self, tid: Pid, now: Nanos) -> bool {
        let time = self.threads.get(&tid).and_then(|thread| self.ready_at(thread));
        time.is_some_and(|time| time <= now)
    }

    /// The threads that can take a step, in ascending order.
    pub(super) fn ready(&mut self, now: Nanos) -> &[Pid] {
        self.refresh(now);
        &self.run_queue.ready
    }

    /// The processes that have an expired timer.
    pub(super) fn with_expired_timers(&mut self, now: Nanos) -> Vec<Pid> {
        self.refresh(now);
        self.run_queue.timers.due(now).collect()
    }

    /// When the next thread can run or the next timer expires. It may be in the past.
    pub(super) fn deadline(&self) -> Option<Nanos> {
        // The index is out of date only between an input and the next step of the machine.
        if !self.threads.is_clean() || !self.processes.is_clean() {
            return self.deadline_by_scan();
        }
        let RunQueue { ready, sleeping, timers, .. } = &self.run_queue;
        if !ready.is_empty() {
            return Some(0);
        }
        [sleeping.earliest(), timers.earliest()].into_iter().flatten().min()
    }

    pub(super) fn deadline_by_scan(&self) -> Option<Nanos> {
        let threads = self.threads.values().filter_map(|thread| self.ready_at(thread));
        threads.chain(self.processes.values().filter_map(Process::next_expiry)).min()
    }

    /// Brings the run queue up to date.
    pub(super) fn refresh(&mut self, now: Nanos) {
        while let Some(pid) = self.processes.pop_dirty() {
            self.refresh_process(pid);
        }
        for tid in self.run_queue.sleeping.due(now) {
            self.threads.mark_dirty(tid);
        }
        while let Some(tid) = self.threads.pop_dirty() {
            // A main thread has the ID of its process, and its mask decides who takes a signal.
            if self.run_queue.signal_states.contains_key(&tid) {
                self.refresh_process(tid);
            }
            self.refresh_thread(tid, now);
        }
    }

    fn refresh_thread(&mut self, tid: Pid, now: Nanos) {
        let time = self.threads.get(&tid).and_then(|thread| self.ready_at(thread));
        let is_ready = time.is_some_and(|time| time <= now);
        let RunQueue { ready, sleeping, .. } = &mut self.run_queue;
        sleeping.set(tid, if is_ready { None } else { time });
        match ready.binary_search(&tid) {
            Err(index) if is_ready => ready.insert(index, tid),
            Ok(index) if !is_ready => drop(ready.remove(index)),
            Ok(_) | Err(_) => {}
        }
    }

    fn refresh_process(&mut self, pid: Pid) {
        self.run_queue.timers.set(pid, self.processes.get(&pid).and_then(Process::next_expiry));

        let state = self.signal_state(pid);
        let states = &mut self.run_queue.signal_states;
        let before = if state == SignalState::default() {
            states.remove(&pid)
        } else {
            states.insert(pid, state)
        };
        if state != before.unwrap_or_default() {
            for tid in self.tids(pid) {
                self.threads.mark_dirty(tid);
            }
        }
    }

    fn signal_state(&self, pid: Pid) -> SignalState {
        let Some(process) = self.processes.get(&pid) else { return SignalState::default() };
        let pending = process.pending.iter().map(|info| info.signal);
        SignalState {
            is_stopped: process.is_stopped,
            pending: pending.clone().collect(),
            for_main_thread: pending.filter(|signal| self.is_for_main(pid, *signal)).collect(),
        }
    }
}
