//! Deterministic simulation testing for replicated systems: one seed, one run, one hash.
//!
//! Implement [`Protocol`] and call [`test()`]:
//! ```
//! use std::collections::BTreeMap;
//!
//! use protosim::{Boot, Input, LocalTime, Output, Protocol};
//!
//! /// A counter on a single server: the last request and the last answer of each client, and the count.
//! #[derive(Debug, Default)]
//! struct Counter(BTreeMap<u64, (u32, u64)>, u64);
//!
//! impl Protocol for Counter {
//!     type Message = ();
//!     type Operation = ();
//!     type Answer = u64;
//!
//!     fn boot(_me: u8, _servers: u8, _boot: &Boot) -> Self {
//!         Self::default()
//!     }
//!
//!     fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
//!         let Input::Request { request, .. } = input else { return };
//!         let (last, answer) = self.0.entry(request.client).or_default();
//!         // A client repeats a request until it has the answer.
//!         if *last < request.number {
//!             self.1 += 1;
//!             (*last, *answer) = (request.number, self.1);
//!         }
//!         out.answer(request, *answer);
//!     }
//! }
//!
//! fn main() {
//!     protosim::test::<Counter>()
//!         .operations(|_| ())
//!         .model(
//!             |()| (),
//!             |count: &mut u64, ()| {
//!                 *count += 1;
//!                 *count
//!             },
//!         )
//!         .servers(1)
//!         .profile(protosim::Profile::Calm)
//!         .seeds(0..20)
//!         .run();
//! }
//! ```
//!
//! # Where to look
//!
//! | to | see |
//! |---|---|
//! | test a service as it is, with its threads, sockets and files | the module `service`, with the feature `programs` or `tokio` |
//! | write a server | [`Protocol`], [`Input`], [`Output`], [`Boot`] |
//! | draw the workload | [`Untested::operations`], [`Draw`] |
//! | give the oracle: a model, or with the default feature `transactions` an isolation level | [`Unmodelled`] |
//! | add invariants, and choose seeds and the faults to inject | [`Test`], [`Servers`], [`Profile`] |
//! | get a command line that sweeps, replays and shrinks | `Test::main`, with the feature `cli` |
//! | read results in code | [`Summary`], [`Failed`], [`Review`] |
//!
//! # Stability
//!
//! The items on this page follow semantic versioning. They are implemented in the `protosim-*`
//! crates, whose other items may change in any release, even if a field or a method here leads to
//! them.
//!
//! # Sources
//!
//! The method is that of FoundationDB (Zhou et al., SIGMOD 2021) and of TigerBeetle's VOPR. Each
//! seed enables a random subset of the faults, as in "Swarm Testing" (Groce et al., ISSTA 2012).
//! Histories are checked for linearizability (Herlihy and Wing, TOPLAS 1990), and failures are
//! shrunk by delta debugging (Zeller and Hildebrandt, TSE 2002).

#[cfg(feature = "programs")]
pub mod service;

pub use protosim_engine::engine::{Boot, DiskError, Incarnation, Mutation, NodeIndex, Token};
pub use protosim_engine::engine::{LocalTime, Seed, Span, Stream, Time, WallTime};
pub use protosim_engine::run::{Description, Finding, FindingKind, Outcome, Verdict};
pub use protosim_engine::scenario::Profile;
pub use protosim_harness::report::summary::Summary;
pub use protosim_harness::search::review::{Detection, Review, Tried};
pub use protosim_harness::search::shrink::Shrunk;
pub use protosim_harness::testing::{Failed, Unmodelled};
#[cfg(feature = "transactions")]
pub use protosim_protocol::{Access, Accesses, Level};
pub use protosim_protocol::{
    Draw, Fields, Input, Output, Protocol, Request, Servers, Test, Untested, Value, same, test,
};
