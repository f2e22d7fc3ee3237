//! The forms that servers and clients can have: executables, functions and async functions.
//!
//! A type could implement several of the traits that tell them apart. So each implementation has a
//! marker, which the compiler infers.

#![expect(unnameable_types, reason = "nobody writes the markers, or implements the traits")]

use std::fmt::Display;
use std::process::{ExitCode, Termination};
use std::time::Duration;

use super::{Executable, Machine};

#[derive(Debug)]
pub enum Stock {}

#[derive(Debug)]
pub enum Blocking {}

#[cfg(feature = "tokio")]
#[derive(Debug)]
pub enum Async {}

type Start<T> = Box<dyn Fn(Machine) -> T + Send + Sync>;

/// One version of a server.
#[expect(missing_debug_implementations, reason = "it has only functions")]
pub enum Version {
    /// The test calls this function, to learn what to start.
    Executable(Start<Executable>),
    /// The machine calls this function.
    Function(Start<ExitCode>),
}

/// What the function of a server returns.
///
/// - An [`Executable`], which then runs.
/// - Anything that `main` may return. The function is the program.
/// - With the feature `tokio`, a future of that. It runs as under `#[tokio::main]`.
#[diagnostic::on_unimplemented(
    note = "a server returns an `Executable`, or what `main` may return",
    note = "an async server needs the feature `tokio` of protosim"
)]
pub trait Main<Marker>: Sized + 'static {
    #[doc(hidden)]
    fn version(start: impl Fn(Machine) -> Self + Send + Sync + 'static) -> Version;
}

impl Main<Stock> for Executable {
    fn version(start: impl Fn(Machine) -> Self + Send + Sync + 'static) -> Version {
        Version::Executable(Box::new(start))
    }
}

impl<T: Termination + 'static> Main<Blocking> for T {
    fn version(start: impl Fn(Machine) -> Self + Send + Sync + 'static) -> Version {
        Version::Function(Box::new(move |machine| start(machine).report()))
    }
}

#[cfg(feature = "tokio")]
impl<F: Future<Output: Termination> + 'static> Main<Async> for F {
    fn version(start: impl Fn(Machine) -> Self + Send + Sync + 'static) -> Version {
        Version::Function(Box::new(move |machine| {
            let runtime = tokio::runtime::Runtime::new().expect("a machine has all that it needs");
            runtime.block_on(async { start(machine).await }).report()
        }))
    }
}

/// The side of a client that faces the simulator.
pub trait Requester<R, A> {
    /// Waits for the next request, and begins it.
    fn next(&mut self) -> R;

    /// Reports its answer, or why it has none.
    fn end(&mut self, outcome: Result<A, String>);
}

/// What the function of a client returns: `Result<A, E>` with any `E` that has `Display`, or with
/// the feature `tokio` a future of that.
///
/// After an error, the request may have taken effect or not, unless its connection was refused. If
/// the server itself rejects a request, return that as an answer, which the model then judges.
#[diagnostic::on_unimplemented(
    note = "a client returns `Result<Answer, E>`, where `E` has `Display`",
    note = "an async client needs the feature `tokio` of protosim"
)]
pub trait Reply<A, Marker>: Sized + 'static {
    #[doc(hidden)]
    fn serve(requester: &mut dyn Requester<Self, A>, request_timeout: Duration) -> !;
}

impl<A: 'static, E: Display + 'static> Reply<A, Blocking> for Result<A, E> {
    /// The simulator kills a client that takes too long.
    fn serve(requester: &mut dyn Requester<Self, A>, _: Duration) -> ! {
        loop {
            let outcome = requester.next();
            requester.end(outcome.map_err(|error| format!("{error:#}")));
        }
    }
}

#[cfg(all(unix, feature = "tokio"))]
impl<A, E: Display, F: Future<Output = Result<A, E>> + 'static> Reply<A, Async> for F {
    /// The tasks of a client go on between its requests, and notice a connection that has ended.
    fn serve(requester: &mut dyn Requester<Self, A>, request_timeout: Duration) -> ! {
        use std::io::{self, ErrorKind};
        use std::os::fd::AsFd as _;

        use tokio::net::unix::pipe::Receiver;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a machine has all that it needs").block_on(async {
            let input = io::stdin().as_fd().try_clone_to_owned();
            let input = input.and_then(Receiver::from_owned_fd_unchecked);
            let input = input.expect("the input of a client can be polled");
            loop {
                input.readable().await.expect("the runtime runs");
                // One whole line arrives at a time, so nothing is left when `next` has read it.
                input.try_io(|| Err::<(), _>(ErrorKind::WouldBlock.into())).ok();
                let outcome = match tokio::time::timeout(request_timeout, requester.next()).await {
                    Ok(outcome) => outcome.map_err(|error| format!("{error:#}")),
                    Err(_) => Err(format!("no answer within {request_timeout:?}")),
                };
                requester.end(outcome);
            }
        })
    }
}
