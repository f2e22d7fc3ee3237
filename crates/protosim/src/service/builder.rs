//! The first steps of a test, which know the types of its operations and answers.
//!
//! The chain is `test(server, call).operations(..).model(..)`. It boxes the user's functions, so
//! that the resulting `Test` has no type parameters. The simulator and the client's process each
//! draw an operation from the same `Draw`, so operations need no serialization.
//!
//! `O` is an operation and `A` an answer. `SM`, `TM` and `RM` are inferred markers, which tell
//! executables, functions and async functions apart.

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use protosim_harness::testing::{Draw, Unmodelled};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cluster::NewModel;
use super::guest;
use super::machine::{Machine, Server};
use super::model::{DrawOperation, Typed};
use super::program::{Main, Reply, Version};
use super::test::Test;

/// The program of a client. It gets the number of servers, and the time for a request.
type Client<O> = Box<dyn FnOnce(DrawOperation<O>, u8, Duration)>;

/// Tests a service. [`operations`](Untested::operations) comes next.
///
/// `server` is the program of each server: see [`Main`]. It must listen on `0.0.0.0`, and it must
/// not end. `call` sends one request to a server and returns the answer: see [`Reply`].
pub fn test<S, R, O, A, SM, RM>(
    server: impl Fn(Machine) -> S + Send + Sync + 'static,
    call: impl Fn(Server, O) -> R + 'static,
) -> Untested<O, A>
where
    S: Main<SM>,
    R: Reply<A, RM>,
    O: Debug + 'static,
    A: Debug + Eq + Serialize + DeserializeOwned,
{
    let client = move |operation: DrawOperation<O>, servers, request_timeout| {
        let call = |server, mut draw, text: &str| {
            let operation = operation(&mut draw);
            assert_eq!(format!("{operation:?}"), text, "{}", guest::OTHER_TEST);
            call(server, operation)
        };
        guest::client(call, servers, request_timeout)
    };
    Untested { versions: vec![S::version(server)], client: Box::new(client), answer: PhantomData }
}

/// Tests a rolling upgrade from the server `old` to `new`, and the way back.
///
/// All servers begin with `old`. The fault `upgrade` stops one with `SIGTERM`, and starts its other
/// version on the same files.
pub fn test_upgrade<S, T, R, O, A, SM, TM, RM>(
    old: impl Fn(Machine) -> S + Send + Sync + 'static,
    new: impl Fn(Machine) -> T + Send + Sync + 'static,
    call: impl Fn(Server, O) -> R + 'static,
) -> Untested<O, A>
where
    S: Main<SM>,
    T: Main<TM>,
    R: Reply<A, RM>,
    O: Debug + 'static,
    A: Debug + Eq + Serialize + DeserializeOwned,
{
    let mut untested = test(old, call);
    untested.versions.push(T::version(new));
    untested
}

/// A service whose workload is not known yet.
#[must_use]
pub struct Untested<O, A> {
    versions: Vec<Version>,
    client: Client<O>,
    answer: PhantomData<fn(A)>,
}

impl<O, A> Untested<O, A> {
    /// Draws what clients request. The result must depend on nothing but the draw.
    pub fn operations(
        self,
        draw: impl Fn(&mut Draw) -> O + Send + Sync + 'static,
    ) -> Unmodelled<O, A, Test>
    where
        O: Clone + Debug + Eq + Hash + 'static,
        A: Clone + Debug + Eq + Hash + DeserializeOwned + 'static,
    {
        let Self { versions, client, .. } = self;
        let draw: DrawOperation<O> = Arc::new(draw);
        Unmodelled::new(move |judge| {
            let own = Arc::clone(&draw);
            let model: NewModel = Box::new(move |servers, clients| {
                Arc::new(Typed { draw: own, judge, servers, clients })
            });
            let client =
                Box::new(move |servers, request_timeout| client(draw, servers, request_timeout));
            Test::new(versions, Some((client, model)))
        })
    }

    /// The cluster has no clients, as with membership or gossip. Panics, [`Test::always`] and
    /// [`Test::eventually`] judge it.
    pub fn no_clients(self) -> Test {
        Test::new(self.versions, None)
    }
}

impl<O, A> Debug for Untested<O, A> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Untested")
    }
}
