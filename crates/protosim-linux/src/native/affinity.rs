//! Keeps a thread and its stubs on one CPU.
//!
//! They never run at the same time, and waking a process on an idle CPU costs several times
//! as much as a switch on the same one.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::OnceLock;

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

const THIS_THREAD: Pid = Pid::from_raw(0);

/// The CPUs of this process. A thread may have inherited fewer from a restricted one.
static ALLOWED: OnceLock<Option<CpuSet>> = OnceLock::new();

/// Restricts the current thread until it is dropped. If Linux refuses, runs are only slower.
#[derive(Debug)]
pub(super) struct Affinity {
    /// An abstract name shows other simulators which CPU is taken. It vanishes with its
    /// owner.
    _claim: Option<UnixDatagram>,
}

impl Affinity {
    pub(super) fn new() -> Self {
        Self { _claim: claim_processor() }
    }
}

/// Takes one of the CPUs with the fewest simulators, and prefers the current one.
fn claim_processor() -> Option<UnixDatagram> {
    let allowed = (*ALLOWED.get_or_init(|| sched_getaffinity(THIS_THREAD).ok()))?;
    let current = sched_getcpu().ok()?;
    let processors = (current..CpuSet::count()).chain(0..current);
    let processors = processors.filter(|processor| allowed.is_set(*processor) == Ok(true));
    let mut places = (0..16).flat_map(|rank| processors.clone().map(move |cpu| (cpu, rank)));
    places.find_map(|(processor, rank)| {
        let name = SocketAddr::from_abstract_name(format!("protosim/{processor}/{rank}")).ok()?;
        let claim = UnixDatagram::bind_addr(&name).ok()?;
        let mut only = CpuSet::new();
        only.set(processor).and_then(|()| sched_setaffinity(THIS_THREAD, &only)).ok()?;
        Some(claim)
    })
}

impl Drop for Affinity {
    fn drop(&mut self) {
        if let Some(Some(allowed)) = ALLOWED.get() {
            sched_setaffinity(THIS_THREAD, allowed).ok();
        }
    }
}
