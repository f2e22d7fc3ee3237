//! Charges the CPU time and the work of one worker to the purposes of its runs.
//!
//! A worker does one thing at a time, so it reads the usage of its host only when the purpose
//! changes. The costs of a *task*, such as one seed with its boot and its forks, stay pending until
//! the worker knows whether it must discard the result.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use protosim_engine::run::{Cost, Costs, Purpose};
use protosim_linux::{Host, Usage, coarse_time};

use crate::cancellation::Timer;
use crate::machine::Node;

/// The accounts of one worker. All its runs share them, and no run depends on them.
#[derive(Clone, Debug)]
pub(crate) struct Accounts(Rc<RefCell<State>>);

#[derive(Debug)]
struct State {
    host: Rc<Host>,
    /// The purpose of the task.
    task: Purpose,
    /// The purpose that pays for all since the last `reading`.
    current: Purpose,
    reading: Usage,
    sampled_at: Duration,
    pending: Costs,
    timer: Timer,
}

impl Accounts {
    /// All that the thread has done so far counts as a part of the boot.
    pub(crate) fn new(host: &Rc<Host>) -> Self {
        Self(Rc::new(RefCell::new(State {
            host: Rc::clone(host),
            task: Purpose::Boot,
            current: Purpose::Boot,
            reading: Usage::default(),
            sampled_at: coarse_time(),
            pending: Costs::default(),
            timer: Timer::default(),
        })))
    }

    /// Measures the present run, or the present test of an inventory, for its time limit.
    pub(crate) fn timer(&self) -> Timer {
        Rc::clone(&self.0.borrow().timer)
    }

    /// Begins a task.
    pub(crate) fn begin(&self, purpose: Purpose) {
        let state = &mut *self.0.borrow_mut();
        state.task = purpose;
        state.sampled_at = coarse_time();
        state.switch(purpose);
    }

    /// Interrupts the task for `work` that later tasks need too, such as a boot.
    pub(crate) fn during<T>(&self, purpose: Purpose, work: impl FnOnce() -> T) -> T {
        let task = self.0.borrow().task;
        self.begin(purpose);
        let result = work();
        self.begin(task);
        result
    }

    /// Notes that the task's own run goes on, or else a `fork` with that purpose.
    pub(crate) fn resume(&self, fork: Option<Purpose>) {
        let state = &mut *self.0.borrow_mut();
        // Other tasks pay for their forks, so that `shrink` shows the whole cost of shrinking.
        let purpose = match fork {
            Some(purpose) if state.task == Purpose::Search => purpose,
            Some(_) | None => state.task,
        };
        state.switch(purpose);
    }

    /// Counts a run under the current purpose.
    pub(crate) fn count_run(&self) {
        let state = &mut *self.0.borrow_mut();
        state.pending.charge(state.current, Cost { runs: 1, ..Cost::default() });
    }

    /// Whether the task has made a run for this purpose.
    pub(crate) fn has_run(&self, purpose: Purpose) -> bool {
        self.0.borrow().pending.purposes.get(&purpose).is_some_and(|cost| cost.runs > 0)
    }

    /// Takes the machine that has just made a step in this `phase` of a run.
    ///
    /// If the host's coarse clock has ticked during the step, the tick goes to the program that ran
    /// last. That includes the simulated kernel's work on its behalf.
    pub(crate) fn sample(&self, node: &Node, phase: &'static str) {
        let state = &mut *self.0.borrow_mut();
        let now = coarse_time();
        if now <= state.sampled_at || state.current.follows_failure() {
            return;
        }
        let elapsed = now - std::mem::replace(&mut state.sampled_at, now);

        let path = node.machine.kernel.last_program().unwrap_or("exited processes");
        let name = path.rsplit('/').next().unwrap_or(path);
        let program = format!("{name} on {}", node.supervisor().config.group);
        let phase = if state.current != Purpose::Search {
            state.current.name()
        } else if node.supervisor().is_ready() {
            phase
        } else {
            "restarts"
        };
        state.pending.sample(program, phase, nanoseconds(elapsed));
    }

    /// Ends a task whose scenario belongs to `search`, and returns its costs.
    pub(crate) fn end(&self, search: &str, is_discarded: bool) -> Costs {
        let state = &mut *self.0.borrow_mut();
        state.read_usage();
        let search = (state.task == Purpose::Search).then_some(search);
        settle(std::mem::take(&mut state.pending), search, is_discarded)
    }
}

impl State {
    fn switch(&mut self, purpose: Purpose) {
        if purpose != self.current {
            self.read_usage();
            self.current = purpose;
        }
    }

    fn read_usage(&mut self) {
        let now = self.host.usage();
        let before = std::mem::replace(&mut self.reading, now);
        let cost = Cost {
            runs: 0,
            // Linux rounds the time of a reaped process down.
            cpu_ns: nanoseconds(now.cpu_time.saturating_sub(before.cpu_time)),
            turns: now.turns - before.turns,
            executed_turns: now.executed_turns - before.executed_turns,
            syscalls: now.syscalls - before.syscalls,
            forks: now.forks - before.forks,
            copied_bytes: now.copied_bytes - before.copied_bytes,
            allocated_bytes: now.allocated_bytes - before.allocated_bytes,
        };
        self.pending.charge(self.current, cost);
    }
}

/// Completes the costs of a task. A search pays for all that no other seed can use.
fn settle(mut costs: Costs, search: Option<&str>, is_discarded: bool) -> Costs {
    if let Some(search) = search {
        let is_own = |purpose| matches!(purpose, Purpose::Search | Purpose::Twin | Purpose::Audit);
        costs.searches.insert(search.to_owned(), costs.total_of(is_own));
    }
    if is_discarded {
        costs.purposes = [(Purpose::Discarded, costs.total())].into();
    }
    costs
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(runs: u64) -> Cost {
        Cost { runs, ..Cost::default() }
    }

    fn task() -> Costs {
        let purposes =
            [(Purpose::Boot, runs(1)), (Purpose::Search, runs(2)), (Purpose::Audit, runs(4))];
        Costs { purposes: purposes.into(), ..Costs::default() }
    }

    #[test]
    fn search_pays_for_its_forks_but_not_for_the_boot() {
        let costs = settle(task(), Some("leaks"), false);
        assert_eq!(costs.searches["leaks"], runs(6));
        assert_eq!(costs.purposes, task().purposes);
    }

    #[test]
    fn discarded_task_has_one_purpose_and_its_search_still_pays() {
        let costs = settle(task(), Some("leaks"), true);
        assert_eq!(costs.searches["leaks"], runs(6));
        assert_eq!(costs.purposes, [(Purpose::Discarded, runs(7))].into());
    }
}
