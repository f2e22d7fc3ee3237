//! Explains a hang: which threads wait for what, since when, and where in their code.
//!
//! | module | step |
//! |---|---|
//! | `runtime` | asks the kernel and each language runtime what its threads are waiting for |
//! | `graph` | joins the answers of all machines into one wait-for graph |
//! | `culprit` | separates the threads that are stuck from the many that are merely idle |
//! | `report`, `signature` | describe those threads, for a reader and for grouping failures |
//!
//! `survivors` uses only the first step, to list the threads that outlive a test. `asyncio` adds
//! the tasks of Python to a report, and has no part in the verdict.
//!
//! This crate makes no promise of stability.

mod asyncio;
mod culprit;
mod graph;
mod report;
mod runtime;
mod signature;
mod stack;
mod survivors;
#[cfg(test)]
mod test_support;
mod thread;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use protosim_engine::engine::{Span, Time};
use protosim_engine::run::Part;
use protosim_kernel::{Job, Machine};

pub use self::asyncio::AsyncioTasks;
use self::graph::Graph;
pub use self::runtime::{
    Goroutine, call_site, callers, goroutines, is_in_go_library, is_in_python_library,
};
pub use self::survivors::{Blockage, Survivor, survivors};

/// A running machine to examine.
#[derive(Debug)]
pub struct Subject<'a> {
    /// The machine's host name.
    pub name: &'a str,
    /// The name that the machine shares with its replicas.
    pub group: &'a str,
    /// The addresses under which the machine's peers see it.
    pub addresses: Vec<Ipv4Addr>,
    /// Whether the machine's threads can explain the failure. If not, it only counts as a network
    /// peer.
    pub is_suspect: bool,
    /// The programs for which the test is waiting.
    pub expectations: BTreeMap<Job, Expectation>,
    /// The machine's monotonic clock minus the time of the run, in nanoseconds.
    pub clock_offset: i128,
    /// The machine itself, which is forked, but not changed.
    pub kernel: &'a mut Machine,
}

/// What a program should have done by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The program is a command, such as a test suite.
    Exits,
    /// The program is a server that is still starting.
    BecomesReady,
}

/// The explanation of a hang.
#[derive(Debug)]
pub struct Hang {
    /// First the waits, and then the stacks.
    pub parts: Vec<Part>,
    /// The code locations of the waits, without anything that varies between seeds.
    pub signature: String,
    /// How well the waits explain the failure.
    pub certainty: Certainty,
}

/// The strength of the evidence against some threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// The threads may just be idle, or slow.
    Possible,
    /// The threads have been blocked for long, although their process has work to do.
    Likely,
    /// Nothing is left that could wake the threads.
    Stuck,
}

/// Finds the threads that best explain why nothing happens at `now`, if there are any.
///
/// A wait that has lasted less than `long_wait` is normal, unless it is part of a deadlock.
pub fn diagnose(subjects: &mut [Subject<'_>], now: Time, long_wait: Span) -> Option<Hang> {
    let cutoff = Time::from_ns(now.as_ns().saturating_sub(long_wait.as_ns()));
    let graph = Graph::collect(subjects, cutoff);
    let culprits = culprit::find(&graph)?;
    Some(Hang {
        parts: report::parts(&graph, &culprits),
        signature: signature::of(&graph, &culprits),
        certainty: culprits.evidence.certainty(),
    })
}
