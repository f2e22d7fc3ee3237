use std::net::SocketAddr;

use crate::kernel::names::Family;
use crate::kernel::{Errno, Kernel};

/// Delivers all packets between two machines, until there are none.
fn exchange(machines: &mut [Kernel; 2]) {
    loop {
        let mut packets = Vec::new();
        for kernel in &mut *machines {
            kernel.flush();
            packets.extend(kernel.leaving());
        }
        if packets.is_empty() {
            return;
        }
        for packet in packets {
            machines[usize::from(packet.to)].take(1 - packet.to, packet.segment);
        }
    }
}

/// Returns the listener of machine 0, and the socket with which machine 1 connects to it.
fn start_to_connect(machines: &mut [Kernel; 2]) -> (i32, i32) {
    let listener = machines[0].tcp_socket(Family::V4, true);
    let address: SocketAddr = "10.0.0.10:80".parse().unwrap();
    machines[0].bind(listener, address).unwrap();
    machines[0].listen(listener, 9).unwrap();
    let client = machines[1].tcp_socket(Family::V4, true);
    assert_eq!(machines[1].connect(client, address), Err(Errno(libc::EINPROGRESS)));
    (listener, client)
}

/// A connection from machine 1 to machine 0, with the descriptors of both ends.
fn connected() -> ([Kernel; 2], i32, i32) {
    let mut machines = [0, 1].map(|me| Kernel::new((me, 2), me.into()));
    let (listener, client) = start_to_connect(&mut machines);
    exchange(&mut machines);
    let (server, _) = machines[0].accept(listener, true).unwrap();
    (machines, server, client)
}

#[test]
fn close_with_unread_bytes_resets_the_connection() {
    let (mut machines, server, client) = connected();
    assert_eq!(machines[1].send(client, &[b"unread"]), Ok(6));
    exchange(&mut machines);
    machines[0].close(server).unwrap();
    exchange(&mut machines);
    let read = machines[1].receive(client, &mut [&mut [0; 9]], false);
    assert_eq!(read, Err(Errno(libc::ECONNRESET)));
}

/// The service would execute a request twice, and would not be to blame.
#[test]
fn old_copies_of_packets_deliver_no_bytes_again() {
    let mut machines = [0, 1].map(|me| Kernel::new((me, 2), me.into()));
    let (listener, client) = start_to_connect(&mut machines);
    machines[1].flush();
    let syn = machines[1].outgoing[0].segment.clone();
    exchange(&mut machines);
    machines[1].send(client, &[b"once"]).unwrap();
    machines[1].flush();
    let data = machines[1].outgoing[0].segment.clone();
    exchange(&mut machines);
    let (server, _) = machines[0].accept(listener, true).unwrap();
    machines[0].close(server).unwrap();
    machines[0].take(1, syn);
    machines[0].take(1, data);
    let (again, _) = machines[0].accept(listener, true).unwrap();
    assert_eq!(machines[0].count_unread(again), Ok(0));
}

#[test]
fn close_ends_the_stream_after_its_last_byte() {
    let (mut machines, server, client) = connected();
    machines[0].send(server, &[b"last"]).unwrap();
    machines[0].close(server).unwrap();
    exchange(&mut machines);
    let mut bytes = [0; 9];
    assert_eq!(machines[1].receive(client, &mut [&mut bytes], false), Ok(4));
    assert_eq!(machines[1].receive(client, &mut [&mut bytes], false), Ok(0));
    machines[1].close(client).unwrap();
    exchange(&mut machines);
    assert_eq!(machines.map(|kernel| kernel.connections.count()), [0, 0]);
}
