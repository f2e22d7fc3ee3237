//! Warm starts: a job begins in the same way in many runs, so that the platform can skip that part.
//!
//! The job behaves as if it had been launched at a fixed, earlier time, and had been paused just
//! before its first contact with the outside. Up to there, it has clocks, a seed, process IDs and
//! inode numbers of its own, and its threads run in a fixed order. Its system calls are executed as
//! usual and take their usual time, so faults can still strike it.

use std::mem::swap;

use super::{Pid, State, scheduler};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{ClockId, Clocks, MILLISECOND, Nanos};
use crate::event::Job;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::random::Seed;
use crate::wait_queues;

/// Warm starts take their process IDs from the end of the range, in blocks of this size.
const FIRST_TASK: u32 = 4_000_000;
const TASKS_MAX: u32 = 500;

/// The most time that a start may compute. A loop may be waiting for another thread or job.
const DURATION_MAX: Nanos = 250 * MILLISECOND;

/// All that a warm start depends on, apart from its command and the files that it reads.
#[derive(Clone, Copy, Debug)]
pub struct WarmStart {
    /// Selects its random bytes and process IDs. A machine must use each number only once.
    pub number: u8,
    /// The time at which it seems to begin. The machine's clocks must not be earlier.
    pub clocks: Clocks,
}

/// A warm start that has not ended.
#[derive(Clone, Debug)]
pub(crate) struct Starting {
    origin: WarmStart,
    /// The time that its own steps have taken.
    elapsed: Nanos,
    previous_thread: Pid,
    /// These three are exchanged with the machine's for each of its steps.
    seed: Seed,
    tasks_created: u32,
    files_opened: u64,
    has_opened_newer_file: bool,
}

impl Starting {
    const fn clocks(&self) -> Clocks {
        let mut clocks = self.origin.clocks;
        clocks.advance(self.elapsed);
        clocks
    }

    const fn is_exhausted(&self) -> bool {
        self.elapsed > DURATION_MAX || self.tasks_created % TASKS_MAX == TASKS_MAX - 1
    }
}

pub(crate) fn begin(kernel: &mut Kernel, job: Job, origin: WarmStart) {
    let subject = [kernel.config.address.to_bits().into(), origin.number.into()];
    let starting = Starting {
        origin,
        elapsed: 0,
        previous_thread: 0,
        seed: Seed(Seed::default().draw("warm start", &subject)),
        tasks_created: FIRST_TASK + u32::from(origin.number) * TASKS_MAX,
        files_opened: (1 << 31) + (u64::from(origin.number) << 22),
        has_opened_newer_file: false,
    };
    kernel.tasks.warm_starts.insert(job, starting);
}

/// Does some work with the seed, the counters and the wall clock of a starting job.
pub(crate) fn within<T>(kernel: &mut Kernel, job: Job, work: impl FnOnce(&mut Kernel) -> T) -> T {
    let before = kernel.clocks;
    kernel.clocks.realtime = exchange(kernel, job).clocks().realtime;
    let result = work(kernel);
    let elapsed = kernel.now() - before.monotonic;
    exchange(kernel, job).elapsed += elapsed;
    kernel.clocks.realtime = before.realtime + elapsed;
    result
}

fn exchange(kernel: &mut Kernel, job: Job) -> &mut Starting {
    let starting = kernel.tasks.warm_starts.get_mut(&job).expect("the job is starting");
    swap(&mut kernel.seed, &mut starting.seed);
    swap(&mut kernel.tasks.created, &mut starting.tasks_created);
    swap(&mut kernel.files.opened, &mut starting.files_opened);
    starting
}

/// The job of a thread, if that is in a warm start.
pub(crate) fn job_of(kernel: &Kernel, tid: Pid) -> Option<Job> {
    if kernel.tasks.warm_starts.is_empty() {
        return None;
    }
    let job = kernel.tasks.find(tid)?.job;
    kernel.tasks.warm_starts.contains_key(&job).then_some(job)
}

pub(super) fn includes(call: &Call<'_>) -> bool {
    job_of(call.kernel, call.tid).is_some()
}

/// The clocks that the caller sees, if it is in a warm start.
pub(super) fn clocks(call: &Call<'_>) -> Option<Clocks> {
    job_of(call.kernel, call.tid).map(|job| call.kernel.tasks.warm_starts[&job].clocks())
}

/// Ends the caller's warm start if a file has changed after the time that the caller sees. It could
/// otherwise read timestamps from the future, such as those of its own previous life.
pub(crate) fn note_open(call: &mut Call<'_>, changed: Nanos) {
    if changed > call.kernel.clocks.realtime
        && let Some(job) = job_of(call.kernel, call.tid)
        && let Some(starting) = call.kernel.tasks.warm_starts.get_mut(&job)
    {
        starting.has_opened_newer_file = true;
    }
}

/// Takes one step of a starting job. Its ready threads take turns, whichever the seed has chosen.
pub(super) fn step(kernel: &mut Kernel, platform: &mut dyn Platform, job: Job) {
    let previous = kernel.tasks.warm_starts[&job].previous_thread;
    let ready = kernel.tasks.ready(kernel.clocks.monotonic).to_vec();
    let own = ready.into_iter().filter(|tid| job_of(kernel, *tid) == Some(job));
    let tid = own.min_by_key(|tid| (*tid <= previous, *tid));
    let tid = tid.expect("the scheduler has chosen a ready thread of this job");
    within(kernel, job, |kernel| scheduler::step(&mut Call::idle(kernel, platform, tid)));
    wait_queues::deliver(kernel);

    let starting = kernel.tasks.warm_starts.get_mut(&job).expect("the job is starting");
    starting.previous_thread = tid;
    if starting.has_opened_newer_file
        || starting.is_exhausted()
        || needs_outside(kernel, platform, job, tid)
    {
        kernel.tasks.warm_starts.remove(&job);
        for pid in kernel.tasks.of_job(job) {
            platform.end_start(kernel.tasks.processes[&pid].space);
        }
    }
}

fn threads(kernel: &Kernel, job: Job) -> impl Iterator<Item = Pid> {
    let all = kernel.tasks.threads.keys().copied();
    all.filter(move |tid| job_of(kernel, *tid) == Some(job))
}

/// Whether a job cannot go on by itself, after a step of this thread.
fn needs_outside(kernel: &mut Kernel, platform: &mut dyn Platform, job: Job, tid: Pid) -> bool {
    match kernel.tasks.threads.get(&tid).map(|thread| &thread.state) {
        Some(State::Running { .. } | State::Preempted { .. }) => false,
        Some(State::Entering { .. }) => {
            uses_network_or_time(&mut Call::idle(kernel, platform, tid))
        }
        Some(State::Blocked(blocked)) if blocked.until.is_some() => true,
        Some(State::Blocked(_)) | None => threads(kernel, job).all(|tid| {
            let thread = &kernel.tasks.threads[&tid];
            matches!(thread.state, State::Blocked(_)) && !kernel.tasks.is_ready(tid, kernel.now())
        }),
    }
}

/// Whether the call that a thread is about to make communicates, or needs the real monotonic clock.
fn uses_network_or_time(call: &mut Call<'_>) -> bool {
    let registers = call.thread().registers;
    let [first, second, _, timeout, ..] = registers.arguments();
    match registers.syscall() {
        // glibc tries the socket of `nscd` whenever it looks up a user.
        Some(Sysno::connect) => call.read_struct::<u16>(second) != Ok(AF_UNIX as u16),
        Some(Sysno::clock_gettime) => ClockId::new(first) == Ok(ClockId::Monotonic),
        Some(Sysno::futex) => {
            timeout != 0 && second as u32 & !FUTEX_PRIVATE_FLAG == FUTEX_WAIT_BITSET
        }
        Some(number) => matches!(
            number,
            Sysno::listen
                | Sysno::sendto
                | Sysno::sendmsg
                | Sysno::sendmmsg
                | Sysno::recvfrom
                | Sysno::recvmsg
                | Sysno::recvmmsg
                | Sysno::clock_nanosleep
                | Sysno::timer_settime
                | Sysno::timerfd_settime
        ),
        None => false,
    }
}
