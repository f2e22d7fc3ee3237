//! Tests of Rust services in `cargo test`, as real processes on simulated Linux machines.
//!
//! Give [`test()`] a server and a client. The server is the package's own executable or a function,
//! and keeps its `main`, runtime, allocator, signals and statics:
//!
//! ```no_run
//! use std::io::{self, Read, Write};
//! use std::net::{TcpListener, TcpStream};
//!
//! use protosim::service::{self, Machine, Server};
//!
//! /// Counts its connections, but only in memory.
//! fn serve(_: Machine) -> io::Result<()> {
//!     for (count, stream) in (1_u64..).zip(TcpListener::bind("0.0.0.0:7000")?.incoming()) {
//!         stream?.write_all(&count.to_le_bytes()).ok();
//!     }
//!     Ok(())
//! }
//!
//! fn count(server: Server, (): ()) -> io::Result<u64> {
//!     let mut count = [0; 8];
//!     TcpStream::connect(server.port(7000))?.read_exact(&mut count)?;
//!     Ok(u64::from_le_bytes(count))
//! }
//!
//! // It fails, and reports one crash between two requests.
//! service::test(serve, count)
//!     .operations(|_| ())
//!     .model(|()| (), |count: &mut u64, ()| { *count += 1; *count })
//!     .run();
//! ```
//!
//! With the feature `tokio`, both functions may be async. Only Linux can run these tests.
//!
//! # How functions get to their machines
//!
//! Each machine starts the executable of the test again, and runs the same test function up to
//! [`Test::run`], where it becomes a server or a client. So closures may capture anything, but the
//! code before `run` must build the same test there. It does not see the command line, and only the
//! variables that [`Test::inherit_env`] names.

// `builder` and `test` are the chain of calls above, and `machine` is what its functions are given.
// `program` accepts their different forms, and `guest` runs them on a simulated machine. `cluster`
// builds the machines, and `model` and `property` turn the test's closures into checks.
mod builder;
mod cluster;
mod guest;
mod machine;
mod model;
mod program;
mod property;
mod test;

pub use protosim_cluster::config::{FaultKind, FaultMix};
pub use protosim_cluster::oracle::Servers;

pub use self::builder::{Untested, test, test_upgrade};
pub use self::cluster::Executable;
pub use self::machine::{Machine, Server};
pub use self::program::{Main, Reply};
pub use self::test::Test;
pub use crate::Unmodelled;
