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
//! with its own clients and checkers implements [`guest::Guest`].

#![expect(
    clippy::disallowed_macros,
    reason = "serde passes no context on to the types it reads, so `scenario::untyped` has one"
)]

#[cfg(feature = "cli")]
pub mod cli;
pub mod command;
pub mod engine;
pub mod explain;
pub mod faults;
mod fields;
pub mod format;
pub mod guest;
pub mod model;
pub mod names;
pub mod protocol;
pub mod report;
pub mod run;
pub mod scenario;
pub mod search;
pub mod system;
pub mod testing;

pub use engine::{Boot, LocalTime, Span, Stream, Token};
pub use fields::Fields;
pub use protocol::{Draw, Input, Output, Protocol, Request, Servers, Test, same, test};
