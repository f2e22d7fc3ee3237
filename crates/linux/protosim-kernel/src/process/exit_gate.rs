//! Stops the first process of a job where it is about to exit, while its other threads go on.
//!
//! The gate is at the function that begins the exit, and not at the system call. By then, destructors
//! would have freed what the other threads still use.

use super::goroutine_holds;
use super::{State, runtime};
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::Job;
use crate::kernel::Kernel;
use crate::platform::{PlaceId, Platform, Tripwire};

#[derive(Clone, Copy, Debug)]
pub(crate) struct ExitGate {
    pub(crate) job: Job,
    pub(crate) place: PlaceId,
    /// Set once a thread waits at the gate.
    pub(crate) arrival: Option<Arrival>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub(crate) tid: u32,
    /// The address of the runtime's list of all goroutines, if the program is written in Go.
    pub(crate) goroutine_list: Option<u64>,
}

/// The tripwire that the caller needs in its next turn, if any.
pub(super) fn tripwire(call: &Call<'_>) -> Option<Tripwire> {
    let gate = call.kernel.scheduler.exit_gate?;
    let process = &call.kernel.tasks.processes[&call.pid];
    (process.leads_job && process.job == gate.job)
        .then_some(Tripwire { place: gate.place, visits: 1 })
}

/// Makes the caller wait, because it has hit that tripwire. A goroutine comes back here whenever its
/// runtime has preempted it.
pub(super) fn arrive(call: &mut Call<'_>) {
    let Some(gate) = call.kernel.scheduler.exit_gate else { return };
    let goroutine_list = match gate.arrival {
        Some(earlier) => earlier.goroutine_list,
        None => runtime::find_goroutine_list(call),
    };
    let arrival = Some(Arrival { tid: call.tid, goroutine_list });
    call.kernel.scheduler.exit_gate = Some(ExitGate { arrival, ..gate });
    call.thread().state = State::Preempted { until: Nanos::MAX };
    if goroutine_list.is_some() {
        goroutine_holds::allow(call);
    }
}

/// Removes the gate, and lets the process exit.
pub(crate) fn open(kernel: &mut Kernel) {
    kernel.scheduler.exit_gate = None;
    let now = kernel.now();
    for tid in Vec::from_iter(kernel.tasks.threads.keys().copied()) {
        if let State::Preempted { until: until @ Nanos::MAX } = &mut kernel.tasks.thread(tid).state
        {
            *until = now;
        }
    }
}

/// The number of goroutines in the process that waits at the gate. `None` unless it is written in Go.
pub(crate) fn count_goroutines(kernel: &mut Kernel, platform: &mut dyn Platform) -> Option<u32> {
    let Arrival { tid, goroutine_list } = kernel.scheduler.exit_gate?.arrival?;
    kernel.tasks.threads.get(&tid)?;
    runtime::count_goroutines(&mut Call::idle(kernel, platform, tid), goroutine_list?)
}
