//! Keeps other users of this computer away from the debugger's port.
//!
//! A debugger can read all memory of a process, which has the variables that it has inherited.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};

use procfs_core::net::{TcpNetEntries, TcpNetEntry};
use procfs_core::{ExplicitSystemInfo, FromReadSI as _};

const ROOT: u32 = 0;

/// Waits for a connection from the listener's own user or from root, and closes all others.
pub(super) fn accept_own(listener: &TcpListener) -> io::Result<TcpStream> {
    loop {
        let (stream, peer) = listener.accept()?;
        if is_trusted(&sockets()?, listener.local_addr()?, peer) {
            return Ok(stream);
        }
        crate::say(&format!("Refused {peer}, which is not a connection of yours.\n"));
    }
}

/// All TCP sockets of this computer. A socket for IPv6 can connect to an address of IPv4 too.
fn sockets() -> io::Result<Vec<TcpNetEntry>> {
    let mut sockets = parse(&std::fs::read("/proc/net/tcp")?)?;
    // The second table is missing if IPv6 is turned off.
    sockets.extend(parse(&std::fs::read("/proc/net/tcp6").unwrap_or_default())?);
    Ok(sockets)
}

fn parse(table: &[u8]) -> io::Result<Vec<TcpNetEntry>> {
    // Of these, only the byte order matters for a table of sockets.
    let system = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
        is_little_endian: cfg!(target_endian = "little"),
    };
    Ok(TcpNetEntries::from_read(table, &system).map_err(io::Error::other)?.0)
}

fn is_trusted(sockets: &[TcpNetEntry], listener: SocketAddr, peer: SocketAddr) -> bool {
    let canonical =
        |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let owner = |local: SocketAddr, remote: SocketAddr| {
        // A socket that its process has closed has no inode, and is listed as root's.
        let mut open = sockets.iter().filter(|socket| socket.inode != 0);
        let socket = open.find(|socket| {
            canonical(socket.local_address) == local && canonical(socket.remote_address) == remote
        });
        socket.map(|socket| socket.uid)
    };
    let peers_user = owner(peer, listener);
    peers_user.is_some() && [Some(ROOT), owner(listener, peer)].contains(&peers_user)
}

#[cfg(all(test, target_os = "linux", target_endian = "little"))]
mod tests {
    use super::*;

    /// Whether a listener of the user 1000 trusts a peer with this user and inode.
    fn trusts(user: u32, inode: u64) -> bool {
        let row = |local: u16, remote: u16, user: u32, inode: u64| {
            let addresses = format!("0100007F:{local:04X} 0100007F:{remote:04X}");
            format!("0: {addresses} 01 0:0 00:0 0 {user} 0 {inode}\n")
        };
        let table = format!("header\n{}{}", row(1234, 5000, 1000, 7), row(5000, 1234, user, inode));
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let sockets = parse(table.as_bytes()).expect("the table is valid");
        is_trusted(&sockets, address(1234), address(5000))
    }

    #[test]
    fn only_the_same_user_and_root_are_trusted() {
        assert!(trusts(1000, 8));
        assert!(trusts(ROOT, 8));
        assert!(!trusts(1001, 8));
        assert!(!trusts(ROOT, 0));
    }

    #[test]
    fn a_connection_of_this_process_is_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let stream = accept_own(&listener).unwrap();
        assert_eq!(stream.peer_addr().unwrap(), client.local_addr().unwrap());
    }
}
