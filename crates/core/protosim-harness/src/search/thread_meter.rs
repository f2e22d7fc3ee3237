//! Charges the harness's own work, such as drawing a scenario or rendering a report, to a purpose.
//!
//! A system that measures its runs makes them on other threads, so nothing counts twice.

use std::cell::Cell;

use protosim_engine::run::{Cost, Costs, Purpose};
use protosim_engine::system::System;

thread_local! {
    /// The purpose of the innermost meter, and the thread's CPU time when that last took over.
    static CURRENT: Cell<Option<(Purpose, u64)>> = const { Cell::new(None) };
}

pub(crate) fn charge(system: &System, purpose: Purpose, cpu_ns: u64) {
    let mut costs = Costs::default();
    costs.charge(purpose, Cost { cpu_ns, ..Cost::default() });
    system.add_costs(&costs);
}

/// Measures this thread until it is dropped. An outer meter pauses meanwhile.
#[derive(Debug)]
pub struct ThreadMeter<'a> {
    system: &'a System,
    outer: Option<Purpose>,
}

impl<'a> ThreadMeter<'a> {
    /// `None` if the system's runs are too cheap to measure.
    #[must_use]
    pub fn start(system: &'a System, purpose: Purpose) -> Option<Self> {
        system.has_costly_runs().then(|| Self { system, outer: switch(system, Some(purpose)) })
    }
}

impl Drop for ThreadMeter<'_> {
    fn drop(&mut self) {
        switch(self.system, self.outer);
    }
}

/// Charges the current purpose for its time, and returns it.
fn switch(system: &System, next: Option<Purpose>) -> Option<Purpose> {
    let now = thread_cpu_ns();
    let (purpose, since) = CURRENT.replace(next.map(|next| (next, now)))?;
    charge(system, purpose, now - since);
    Some(purpose)
}

/// The CPU time of the calling thread. Zero where the system does not report it.
#[cfg(all(unix, feature = "cli"))]
fn thread_cpu_ns() -> u64 {
    use nix::sys::time::TimeValLike as _;

    let used = nix::time::clock_gettime(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID);
    used.map_or(0, |used| used.num_nanoseconds().unsigned_abs())
}

#[cfg(not(all(unix, feature = "cli")))]
fn thread_cpu_ns() -> u64 {
    0
}
