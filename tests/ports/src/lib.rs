//! Ports for tests that start real servers.
//!
//! A server binds its port some time after the test has chosen it, and again when it restarts. In
//! between, the kernel could give an ephemeral port to anyone. So these ports are outside of that
//! range, and all tests on this machine reserve them here.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

/// The ports that tests share.
const ALL: Range<u16> = 10_000..32_000;

/// The number of ports in a reservation: three for each of three nodes.
const COUNT: usize = 9;

/// Ports that belong to one test until this value is dropped.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    /// Occupies the port before `first`. Unlike a lock file, this works between users.
    _lock: TcpListener,
}

impl Ports {
    /// Reserves nine ports on the loopback address.
    ///
    /// # Errors
    ///
    /// When all ports are taken.
    pub fn reserve() -> io::Result<Self> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        for port in ALL.step_by(COUNT + 1) {
            let Ok(lock) = bind(port) else { continue };
            let ports = Self { first: port + 1, _lock: lock };
            if ports.numbers().all(|port| bind(port).is_ok()) {
                return Ok(ports);
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }

    /// The numbers of the ports.
    pub fn numbers(&self) -> impl Iterator<Item = u16> {
        (self.first..).take(COUNT)
    }
}
