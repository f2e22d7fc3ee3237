//! Pins a simulator thread to one CPU while it has machines. The real processes of these machines
//! inherit the restriction.
//!
//! The thread and its processes never run at the same time, and waking a process on an idle CPU
//! costs several times as much as a switch on the same one. To spread out, all simulators on the
//! host claim numbered places on CPUs, called *ranks*: rank 1 is tried only when rank 0 is taken on
//! every CPU.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::OnceLock;

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;
use tracing::debug;

const THIS_THREAD: Pid = Pid::from_raw(0);

/// The most simulator threads that are pinned to one CPU.
const CLAIMS_PER_CPU: u32 = 16;

/// The CPUs of this process. A thread may have inherited fewer from a restricted one.
static ALLOWED: OnceLock<nix::Result<CpuSet>> = OnceLock::new();

/// Restricts the current thread until it is dropped. If Linux refuses, runs are only slower.
#[derive(Debug)]
pub(super) struct Affinity {
    /// A socket whose abstract name shows other simulators that this CPU is taken. Unlike a lock
    /// file, it vanishes with its process.
    _claim: Option<UnixDatagram>,
}

impl Affinity {
    pub(super) fn new() -> Self {
        let claim = claim_processor();
        if let Err(error) = &claim {
            debug!(%error, "cannot pin this thread to a CPU: system calls are slower");
        }
        Self { _claim: claim.ok() }
    }
}

/// Takes one of the CPUs with the fewest simulators, and prefers the current one.
fn claim_processor() -> io::Result<UnixDatagram> {
    let allowed = (*ALLOWED.get_or_init(|| sched_getaffinity(THIS_THREAD)))?;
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
fn pin(processor: usize, rank: u32) -> io::Result<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("protosim/{processor}/{rank}"))?;
    let claim = UnixDatagram::bind_addr(&name)?;

    let mut only = CpuSet::new();
    only.set(processor)?;
    sched_setaffinity(THIS_THREAD, &only)?;
    Ok(claim)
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
