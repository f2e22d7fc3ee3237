//! Tests a user's own service on `vsr-core`, inside the user's own `cargo test`.
//!
//! A test needs the service, its operations, and a model: the sequential specification of the
//! service. The [front page](crate) has an example for a [`Service`]. A state machine on bytes must
//! also say how its operations and answers are encoded:
//!
//! ```
//! use vsr_core::state_machine::StateMachine;
//! use vsr_sim::{Draw, Operations};
//!
//! /// The service: a sum. An operation is a byte that is added to it; the answer is the sum so far.
//! #[derive(Debug, Default)]
//! struct Sum(u64);
//!
//! impl StateMachine for Sum {
//!     fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
//!         self.0 += u64::from(operation[0]);
//!         reply.extend_from_slice(&self.0.to_le_bytes());
//!     }
//!     fn snapshot(&self, snapshot: &mut Vec<u8>) {
//!         snapshot.extend_from_slice(&self.0.to_le_bytes());
//!     }
//!     fn restore(&mut self, snapshot: &[u8]) {
//!         self.0 = u64::from_le_bytes(snapshot.try_into().unwrap());
//!     }
//! }
//!
//! /// The operations that clients request.
//! struct Additions;
//!
//! impl Operations for Additions {
//!     type Operation = u8;
//!     type Answer = u64;
//!
//!     fn draw(&self, draw: &mut Draw) -> u8 {
//!         draw.small(0, 9)
//!     }
//!     fn encode(&self, operation: &u8) -> Vec<u8> {
//!         vec![*operation]
//!     }
//!     fn decode(&self, bytes: &[u8]) -> Option<u8> {
//!         bytes.first().copied()
//!     }
//!     fn decode_answer(&self, bytes: &[u8]) -> Option<u64> {
//!         Some(u64::from_le_bytes(bytes.try_into().ok()?))
//!     }
//! }
//!
//! /// The sequential specification of the service.
//! fn specification(sum: &mut u64, operation: &u8) -> u64 {
//!     *sum += u64::from(*operation);
//!     *sum
//! }
//!
//! // The test:
//! vsr_sim::sweep::<Sum>().operations(Additions).model(specification).seeds(0..5).run();
//! ```
//!
//! A failing seed is shrunk, and the test panics with the report that `vsr-sim` prints. These
//! environment variables control the test:
//!
//! | variable | effect |
//! |---|---|
//! | `VSR_SIM_SEED=0x2a` | runs this seed alone. Also a range, or `random` |
//! | `VSR_SIM_SCENARIO=FILE` | runs this scenario alone, such as the shrunk one of a failure |
//! | `VSR_SIM_TRACE=grid` | with one of these: prints the run, with a column for each replica |

mod model;
mod operations;
mod service;
mod typed;

use std::fmt::{self, Debug};
use std::hash::Hash;

pub use linearizability::Model;
use vsr_core::service::Service;
use vsr_core::state_machine::StateMachine;

pub use self::operations::Operations;
use self::service::Embedded;
pub use self::typed::TypedOperations;
use crate::cluster::service::AnyService;
use protosim_engine::model::{Whole, sequential};
#[doc(inline)]
pub use protosim_harness::testing::{Draw, Failed, Sweep};

/// Tests the state machine `S`. [`draw`](ServiceBuilder::draw) comes next if it is a [`Service`],
/// and [`operations`](ServiceBuilder::operations) if it works on bytes.
#[must_use]
pub const fn sweep<S>() -> ServiceBuilder<S>
where
    S: StateMachine + Default + Debug + 'static,
{
    ServiceBuilder(std::marker::PhantomData)
}

/// Builds a [`Sweep`]. The operations of the service come next.
pub struct ServiceBuilder<S>(std::marker::PhantomData<fn() -> S>);

/// Builds a [`Sweep`]. The model of the service comes next.
pub struct SweepBuilder<S, O> {
    service: std::marker::PhantomData<fn() -> S>,
    operations: O,
}

impl<S> ServiceBuilder<S>
where
    S: StateMachine + Default + Debug + 'static,
{
    /// Sets the operations of clients for a [`Service`]. The result of `draw` must depend only
    /// on its argument. [`model`](SweepBuilder::model) comes next.
    ///
    /// A run fails if serde cannot encode a drawn operation and decode it again.
    #[must_use]
    pub fn draw(
        self,
        draw: impl Fn(&mut Draw) -> S::Operation + Send + Sync + 'static,
    ) -> SweepBuilder<S, TypedOperations<S>>
    where
        S: Service,
    {
        SweepBuilder { service: self.0, operations: TypedOperations(Box::new(draw)) }
    }

    /// Sets the operations of clients, and their encoding, for a state machine on bytes.
    /// [`model`](SweepBuilder::model) comes next.
    #[must_use]
    pub fn operations<O: Operations>(self, operations: O) -> SweepBuilder<S, O> {
        SweepBuilder { service: self.0, operations }
    }
}

impl<S, O> SweepBuilder<S, O>
where
    S: StateMachine + Default + Debug + 'static,
    O: Operations,
{
    /// Sets the sequential specification. `step` changes the state as one operation does, and
    /// returns the expected answer.
    pub fn model<T>(
        self,
        step: impl Fn(&mut T, &O::Operation) -> O::Answer + Send + Sync + 'static,
    ) -> Sweep
    where
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        self.judged_by(sequential(|_: &O::Operation| Whole, step))
    }

    /// Like [`model`](Self::model), for a service with independent parts, such as the keys of a
    /// store. Each part is judged alone, which is faster.
    pub fn model_by_key<K, T>(
        self,
        key: impl Fn(&O::Operation) -> K + Send + Sync + 'static,
        step: impl Fn(&mut T, &O::Operation) -> O::Answer + Send + Sync + 'static,
    ) -> Sweep
    where
        K: Clone + Ord + Debug + 'static,
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        self.judged_by(sequential(key, step))
    }

    /// Like [`model`](Self::model), for a model that permits several answers, such as one in which
    /// a lease may have expired.
    pub fn judged_by<M>(self, model: M) -> Sweep
    where
        M: Model<Input = O::Operation, Output = O::Answer> + Send + Sync + 'static,
    {
        Sweep::new(crate::system(self.into_service(model)))
    }

    /// The service with its model, for [`system`](crate::system) or for a
    /// [`Runner`](crate::scenario::run::Runner) of single scenarios.
    pub fn into_service<M>(self, model: M) -> AnyService
    where
        M: Model<Input = O::Operation, Output = O::Answer> + Send + Sync + 'static,
    {
        AnyService::new(Embedded::<S, O, M>::new(self.operations, model))
    }
}

impl<S> Debug for ServiceBuilder<S> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ServiceBuilder")
    }
}

impl<S, O> Debug for SweepBuilder<S, O> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SweepBuilder")
    }
}
