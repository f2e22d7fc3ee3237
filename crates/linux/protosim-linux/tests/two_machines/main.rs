//! Probes that need two machines, faults or a known network.
//!
//! Each runs on two simulated machines, and must print what it printed on Linux. `linux.txt` keeps
//! that. This command records the probes whose names contain a word again, or all without one:
//!
//! ```text
//! cargo test -p protosim-linux --test two_machines -- --record [WORD]
//! ```
//!
//! It needs iproute2 and user namespaces, sends packets only inside namespaces of its own, and
//! takes as long as the longest probe: 16 minutes.

#![expect(clippy::undocumented_unsafe_blocks, reason = "probes call libc")]

#[cfg(native)]
mod addresses;
#[cfg(native)]
mod buffers;
#[cfg(native)]
mod faults;
#[cfg(native)]
mod probe;
#[cfg(native)]
mod real;
#[cfg(native)]
mod runner;
#[cfg(native)]
mod simulated;
#[cfg(native)]
#[path = "../common/sockets.rs"]
mod sockets;

fn main() {
    #[cfg(native)]
    runner::main();
}
