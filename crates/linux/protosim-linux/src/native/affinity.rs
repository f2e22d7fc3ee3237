//! Pins a simulator thread to one CPU while it has machines. The real processes of these machines
//! inherit the restriction.
//!
//! The thread and its processes never run at the same time, and waking a process on an idle CPU
//! costs several times as much as a switch on the same one. To spread out, all simulators on the
//! host claim numbered places on CPUs, called *ranks*: rank 1 is tried only when rank 0 is taken on
//! every CPU. Other programs claim nothing, so between runs Linux may move the thread away from
//! them.

use std::cell::{Cell, RefCell};
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::OnceLock;
use std::time::Duration;

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;
use tracing::debug;

use crate::coarse_time;

const THIS_THREAD: Pid = Pid::from_raw(0);

/// The most simulator threads that are pinned to one CPU.
const CLAIMS_PER_CPU: u32 = 16;

/// How often a thread looks for an idle CPU.
const REBALANCE_INTERVAL: Duration = Duration::from_millis(250);

/// Long enough for the thread's own processes to go to sleep.
const REBALANCE_SLEEP: Duration = Duration::from_micros(200);

/// The CPUs of this process. A thread may have inherited fewer from a restricted one.
static ALLOWED: OnceLock<nix::Result<CpuSet>> = OnceLock::new();

/// Restricts the current thread until it is dropped. If Linux refuses, runs are only slower.
#[derive(Debug)]
pub(super) struct Affinity {
    claim: RefCell<Option<Claim>>,
    next_rebalance: Cell<Duration>,
}

#[derive(Debug)]
struct Claim {
    processor: usize,
    rank: u32,
    /// The socket's abstract name shows other simulators that this CPU is taken. Unlike a lock
    /// file, it vanishes with its process.
    _socket: UnixDatagram,
}

impl Affinity {
    pub(super) fn new() -> Self {
        let claim = claim_processor();
        if let Err(error) = &claim {
            debug!(%error, "cannot pin this thread to a CPU: system calls are slower");
        }
        Self {
            claim: RefCell::new(claim.ok()),
            next_rebalance: Cell::new(coarse_time() + REBALANCE_INTERVAL),
        }
    }

    pub(super) fn processor(&self) -> Option<usize> {
        self.claim.borrow().as_ref().map(|claim| claim.processor)
    }

    /// Moves the thread to an idle CPU if its own is busy. None of its processes may be running.
    pub(super) fn rebalance(&self) {
        let Some(claim) = &mut *self.claim.borrow_mut() else { return };
        if coarse_time() < self.next_rebalance.get() {
            return;
        }
        self.next_rebalance.set(coarse_time() + REBALANCE_INTERVAL);

        // The CPU of another simulator is idle only for a moment, so a higher rank is no gain.
        if let Ok(processor) = processor_after_sleep()
            && processor != claim.processor
            && let Some(new) = (0..=claim.rank).find_map(|rank| pin(processor, rank).ok())
        {
            debug!(from = claim.processor, to = processor, "moving to an idle CPU");
            *claim = new;
        } else if let Err(error) = restrict(THIS_THREAD, claim.processor) {
            debug!(%error, "cannot pin this thread again: system calls are slower");
        }
    }
}

/// Unpins the thread, and lets Linux place it. A thread wakes up on its previous CPU unless that is
/// busy and another one is idle. Load figures could not tell our own work from that of others.
#[expect(clippy::disallowed_methods, reason = "the host's scheduler decides only at a wakeup")]
fn processor_after_sleep() -> nix::Result<usize> {
    sched_setaffinity(THIS_THREAD, &allowed()?)?;
    std::thread::sleep(REBALANCE_SLEEP);
    sched_getcpu()
}

fn allowed() -> nix::Result<CpuSet> {
    *ALLOWED.get_or_init(|| sched_getaffinity(THIS_THREAD))
}

pub(super) fn restrict(pid: Pid, processor: usize) -> nix::Result<()> {
    let mut only = CpuSet::new();
    only.set(processor)?;
    sched_setaffinity(pid, &only)
}

/// Takes one of the CPUs with the fewest simulators, and prefers the current one.
fn claim_processor() -> io::Result<Claim> {
    let allowed = allowed()?;
    let current = sched_getcpu()?;
    let processors = (current..CpuSet::count()).chain(0..current);
    let processors = processors.filter(|processor| allowed.is_set(*processor) == Ok(true));

    let mut last_error = io::ErrorKind::NotFound.into();
    for rank in 0..CLAIMS_PER_CPU {
        for processor in processors.clone() {
            match pin(processor, rank) {
                Ok(claim) => return Ok(claim),
                Err(error) => last_error = error,
            }
        }
    }
    Err(last_error)
}

/// Fails if another simulator holds this rank on this CPU.
fn pin(processor: usize, rank: u32) -> io::Result<Claim> {
    let name = SocketAddr::from_abstract_name(format!("protosim/{processor}/{rank}"))?;
    let socket = UnixDatagram::bind_addr(&name)?;
    restrict(THIS_THREAD, processor)?;
    Ok(Claim { processor, rank, _socket: socket })
}

impl Drop for Affinity {
    fn drop(&mut self) {
        if let Some(Ok(allowed)) = ALLOWED.get()
            && let Err(error) = sched_setaffinity(THIS_THREAD, allowed)
        {
            debug!(%error, "cannot restore the CPU affinity: this thread stays on one CPU");
        }
    }
}
