//! What the functions of a test know about their cluster.
//!
//! A server's function gets its `Machine`, and a client's function the `Server` to call. Both are
//! only numbers, from which addresses follow, so they work inside a simulated process without
//! asking the simulator. A *fact* is a named value that a server publishes for the test's
//! invariants.

use std::fmt::{self, Display};
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr};

use protosim_cluster::config::address;
use protosim_cluster::machine::FACT;

/// The machine that a server runs on. It stands for the arguments or the configuration of a real
/// one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    pub(super) me: u8,
    pub(super) servers: u8,
}

impl Machine {
    /// The position of this server among [`Self::servers`].
    #[must_use]
    pub const fn number(self) -> u8 {
        self.me
    }

    /// All servers in order, including this one.
    pub fn servers(self) -> impl ExactSizeIterator<Item = Server> {
        (0..self.servers).map(Server)
    }

    /// All other servers in order.
    pub fn peers(self) -> impl Iterator<Item = Server> {
        self.servers().filter(move |server| server.number() != self.me)
    }

    /// Shows a fact until this process ends or replaces it. Reports have it in the state of the
    /// server, and properties read it with [`Servers::shown`](super::Servers::shown).
    ///
    /// It only prints the line `protosim: NAME=VALUE`, which any executable can do too.
    pub fn show(self, name: &str, fact: impl Display) {
        let line = format!("{FACT}{name}={fact}").replace('\n', " ");
        // The program may have begun a line.
        io::stderr().write_all(format!("\n{line}\n").as_bytes()).ok();
    }
}

/// A server, as others see it. Its text is its IP address, for use in URLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Server(pub(super) u8);

impl Server {
    /// 0 for the server that reports call `r0`, and so on.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// 10.0.0.1 for `r0`, and so on.
    #[must_use]
    pub fn ip(self) -> Ipv4Addr {
        address(self.0)
    }

    /// The address of one of its ports.
    #[must_use]
    pub fn port(self, port: u16) -> SocketAddr {
        (self.ip(), port).into()
    }
}

impl Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ip().fmt(formatter)
    }
}
