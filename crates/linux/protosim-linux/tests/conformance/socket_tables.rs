//! The tables of sockets in `/proc/net`.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::os::unix::fs::MetadataExt as _;

use crate::sockets::*;

probes!(tcp_states, udp_states, unix_names);

/// The fields of the row that has the inode of `socket` in this column.
fn row(table: &str, column: usize, socket: &Fd) -> Option<Vec<String>> {
    let inode = std::fs::metadata(format!("/proc/self/fd/{}", socket.0)).unwrap().ino();
    // Linux can skip a row while other processes close sockets.
    let texts = [(); 3].map(|()| std::fs::read_to_string(format!("/proc/net/{table}")).unwrap());
    let lines = texts.iter().flat_map(|text| text.lines());
    let mut rows = lines.map(|line| line.split_whitespace().map(String::from).collect::<Vec<_>>());
    rows.find(|fields| fields.get(column) == Some(&inode.to_string()))
}

/// The addresses, the state and the queues of a socket, with names in the place of its ports.
fn describe(table: &str, socket: &Fd) -> Option<String> {
    let mut text = row(table, 9, socket)?[1..5].join(" ");
    for (address, name) in [(socket.name(), ":own "), (socket.peer(), ":peer ")] {
        if let Ok(address) = address {
            text = text.replace(&format!(":{:04X} ", address.port()), name);
        }
    }
    Some(text)
}

fn tcp_states() -> Result {
    for (table, ip) in [("tcp", "127.0.0.1"), ("tcp6", "::ffff:127.0.0.1")] {
        let listener = bound(SOCK_STREAM, &address(ip, 0), &[])?;
        note("bound", describe(table, &listener));
        listener.listen(5)?;
        let client = connected(SOCK_STREAM, &listener.name()?)?;
        listener.until(EPOLLIN)?;
        note("listening", ["tcp", "tcp6"].map(|table| describe(table, &listener)));
        let server = listener.accept()?;
        client.write(20)?;
        server.until(EPOLLIN)?;
        note("established", describe(table, &server));
        client.shutdown(SHUT_WR)?;
        note("reads", [server.read(20), server.read(20)]);
        note("half closed", describe(table, &server));
    }
    Ok(())
}

fn udp_states() -> Result {
    let receiver = bound(SOCK_DGRAM, &any_port(), &[])?;
    let sockets = [socket(AF_INET, SOCK_DGRAM)?, connected(SOCK_DGRAM, &receiver.name()?)?];
    note("bound", describe("udp", &receiver));
    note("new and connected", sockets.map(|socket| describe("udp", &socket)));
    Ok(())
}

fn unix_names() -> Result {
    let name = Address::unix("socket");
    for socket in [listener(&name, &[])?, connected(SOCK_STREAM, &name)?] {
        let fields = row("unix", 6, &socket).unwrap();
        note("flags, type, state and name", (&fields[3..6], fields.get(7)));
    }
    Ok(())
}
