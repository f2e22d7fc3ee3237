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
//!         .profile(protosim::scenario::Profile::Calm)
//!         .seeds(0..20)
//!         .run();
//! }
//! ```
//!
//! The same test also runs as a command line ([`Test::main`](protocol::Test::main)). A protocol
//! with its own clients and checkers implements [`sut::SystemUnderTest`].

pub use protosim_engine::*;
