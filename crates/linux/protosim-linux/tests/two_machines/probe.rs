//! What a probe is, and the steps that many of them share.
//!
//! A *probe* is a pair of functions, which run as programs on the machines `OWN` and `PEER`, with
//! at most one fault. What `OWN` prints in the simulator must equal a recording from Linux. The two
//! sides coordinate only by the clock, with `at`.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::OnceLock;

use crate::sockets::*;

/// The machine whose output counts.
pub(crate) const OWN: &str = "10.0.0.10";
pub(crate) const PEER: &str = "10.0.0.11";

/// Every fault begins after this many milliseconds.
pub(crate) const FAULT_AT: u64 = 1000;

/// The last line of a probe that has not ended in time.
pub(crate) const WAITS: &str = "(waits)";
/// The last line of any other.
pub(crate) const END: &str = "(ends)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// No packet passes for this many milliseconds, but ARP still knows the peer.
    Cut(u64),
    /// The peer loses power for good.
    PeerOff,
    /// The peer loses power, and is back after a second without its program.
    PeerReboots,
    /// The process of the peer gets `SIGKILL`.
    PeerKilled,
}

type Body = fn() -> Result;

#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) name: &'static str,
    own: Body,
    peer: Body,
    pub(crate) fault: Fault,
    /// After this many milliseconds, a probe counts as waiting for ever.
    pub(crate) limit: u64,
}

/// When the probe started, in milliseconds since 1970.
static START: OnceLock<u64> = OnceLock::new();

impl Probe {
    pub(crate) const fn new(name: &'static str, own: Body, peer: Body) -> Self {
        Self { name, own, peer, fault: Fault::None, limit: 15_000 }
    }

    pub(crate) const fn with(self, fault: Fault) -> Self {
        Self { fault, ..self }
    }

    pub(crate) const fn seconds(self, limit: u64) -> Self {
        Self { limit: limit * 1000, ..self }
    }

    pub(crate) fn play(&self, side: &str, start: &str) {
        START.get_or_init(|| start.parse().expect("the start is a number"));
        if let Err(error) = if side == OWN { (self.own)() } else { (self.peer)() } {
            note("stops with", error);
        }
        println!("{END}");
    }
}

/// A probe, from the function of its own machine, which names it, and that of the peer.
macro_rules! probe {
    ($own:ident, $peer:ident) => {
        Probe::new(stringify!($own), $own, $peer)
    };
}
pub(crate) use probe;

/// Milliseconds since 1970.
pub(crate) fn now() -> u64 {
    let mut time = [0_u64; 2];
    call!(clock_gettime(CLOCK_REALTIME, time.as_mut_ptr())).expect("the clock exists");
    time[0] * 1000 + time[1] / 1_000_000
}

/// Waits until this many milliseconds after the start, which both machines share.
pub(crate) fn at(milliseconds: u64) {
    pause((START.get().expect("a probe runs") + milliseconds).saturating_sub(now()));
}

/// Notes the result of a call, and how many seconds it took unless that is within `seconds`. The
/// timers of Linux are late by up to an eighth.
pub(crate) fn lasts<T: Debug>(what: &str, seconds: RangeInclusive<u64>, call: impl FnOnce() -> T) {
    let start = now();
    let result = call();
    match (now() - start + 500) / 1000 {
        taken if seconds.contains(&taken) => note(&format!("{what} after {seconds:?} s"), result),
        taken => note(&format!("{what} after {taken} s"), result),
    }
}

pub(crate) fn own() -> Address {
    address(OWN, 7000)
}

pub(crate) fn peer() -> Address {
    address(PEER, 7000)
}

pub(crate) fn everywhere() -> Address {
    address("0.0.0.0", 7000)
}

/// Connects to the peer after 300 ms.
pub(crate) fn dial() -> Result<Fd> {
    at(300);
    connected(SOCK_STREAM, &peer())
}

/// Accepts one connection. The listener stays open.
pub(crate) fn answer() -> Result<Fd> {
    Box::leak(Box::new(listener(&everywhere(), &[])?)).accept()
}

/// Keeps sockets open for ever.
pub(crate) fn hold<T>(_open: T) -> Result {
    call!(pause()).map(drop)
}

pub(crate) fn stays() -> Result {
    hold(answer()?)
}

pub(crate) fn absent() -> Result {
    Ok(())
}
