//! Deterministic simulation testing for ordinary async services on tokio, without a change.
//!
//! Give [`test()`] the `main` of a server and what a client does. The rest is a test of
//! `protosim`:
//!
//! ```
//! use protosim_tokio::{Machine, Server};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//! use tokio::net::{TcpListener, TcpStream};
//!
//! /// Counts its connections.
//! async fn serve(_: Machine) -> std::io::Result<()> {
//!     let listener = TcpListener::bind("0.0.0.0:7000").await?;
//!     for count in 1.. {
//!         let (mut stream, _) = listener.accept().await?;
//!         stream.write_u64(count).await.ok();
//!     }
//!     Ok(())
//! }
//!
//! async fn count(server: Server, (): ()) -> std::io::Result<u64> {
//!     TcpStream::connect(format!("{server}:7000")).await?.read_u64().await
//! }
//!
//! protosim_tokio::test(serve, count)
//!     .operations(|_| ())
//!     .model(|()| (), |count: &mut u64, ()| { *count += 1; *count })
//!     .servers(1)
//!     .profile(protosim::Profile::Calm)
//!     .seeds(0..5)
//!     .run();
//! ```
//!
//! The servers and clients run on simulated machines. This crate defines the functions of libc that
//! std, tokio and other crates call, so a service keeps its imports and its dependencies.

#![expect(
    clippy::disallowed_macros,
    reason = "the functions of libc find their machine in the memory of the thread"
)]

/// Defines modules for the systems that can be simulated, and one for all others.
macro_rules! modules {
    ($($module:ident)*) => {
        $(
            #[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
            mod $module;
        )*
        #[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
        mod unsupported;
        #[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
        use unsupported::{host, kernel};
    };
}

modules! { computer host kernel run sys watchdog }
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    expect(dead_code, reason = "only simulated machines run programs")
)]
mod program;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::fmt::{Debug, Display};
use std::sync::Arc;

use protosim_engine::protocol::Untested;

pub use crate::host::Host;
pub use crate::program::{Machine, Server, Value};
use crate::program::{Main, Program};

/// Tests a service: `main` is the program of a server, and `call` sends one request to a server and
/// returns the answer.
///
/// A server whose `main` returns starts again after a second. A request that fails may have taken
/// effect or not, and the next one goes to another server.
#[must_use]
pub fn test<MF, CF, O, A, E>(
    main: impl Fn(Machine) -> MF + Send + Sync + 'static,
    call: impl Fn(Server, O) -> CF + Send + Sync + 'static,
) -> Untested<Host<O, A>>
where
    MF: Future<Output: Debug> + Send + 'static,
    CF: Future<Output = Result<A, E>> + Send + 'static,
    O: Value,
    A: Value,
    E: Display + 'static,
{
    test_versions(vec![version(main)], call)
}

/// Tests a rolling upgrade from the server `old` to `new`, and the way back.
///
/// All servers begin with `old`. Each restart may bring the other version, with the files of the
/// one before, so both share a cluster. Cargo can link two versions of a crate under two names.
#[must_use]
pub fn test_upgrade<OF, NF, CF, O, A, E>(
    old: impl Fn(Machine) -> OF + Send + Sync + 'static,
    new: impl Fn(Machine) -> NF + Send + Sync + 'static,
    call: impl Fn(Server, O) -> CF + Send + Sync + 'static,
) -> Untested<Host<O, A>>
where
    OF: Future<Output: Debug> + Send + 'static,
    NF: Future<Output: Debug> + Send + 'static,
    CF: Future<Output = Result<A, E>> + Send + 'static,
    O: Value,
    A: Value,
    E: Display + 'static,
{
    test_versions(vec![version(old), version(new)], call)
}

fn version<MF>(main: impl Fn(Machine) -> MF + Send + Sync + 'static) -> Main
where
    MF: Future<Output: Debug> + Send + 'static,
{
    Box::new(move |machine| {
        let end = main(machine);
        Box::pin(async { format!("{:?}", end.await) })
    })
}

fn test_versions<CF, O, A, E>(
    versions: Vec<Main>,
    call: impl Fn(Server, O) -> CF + Send + Sync + 'static,
) -> Untested<Host<O, A>>
where
    CF: Future<Output = Result<A, E>> + Send + 'static,
    O: Value,
    A: Value,
    E: Display + 'static,
{
    let program = Arc::new(Program {
        versions,
        call: Box::new(move |server, operation| {
            let answer = call(server, operation);
            Box::pin(async { answer.await.map_err(|error| error.to_string()) })
        }),
    });
    protosim_engine::test()
        .boot(move |me, servers, boot| Host::new(Arc::clone(&program), (me, servers), boot))
}
