//! TCP between two kernels on a network that misbehaves. The conformance tests of `protosim-linux`
//! compare sockets with Linux.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::num::NonZeroU16;

use super::packet::{Body, Control, Segment};
use super::socket::{Common, Family, Shutdown, Type};
use super::table::Key;
use super::{Network, Packet, Transport, address, tcp};
use crate::abi::*;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::config::Config;
use crate::event::Event;
use crate::kernel::Kernel;
use crate::random::Seed;

const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2)];
const CLIENT: usize = 0;
const SERVER: usize = 1;

/// The rates of losses and duplicates in percent, and the longest extra delay of a packet.
#[derive(Clone, Copy)]
struct NetworkFaults {
    loss: u64,
    copies: u64,
    delay: Nanos,
}

const CALM: NetworkFaults = NetworkFaults { loss: 0, copies: 0, delay: 0 };

struct World {
    kernels: [Kernel; 2],
    faults: NetworkFaults,
    seed: Seed,
    /// By arrival time, packet number and copy.
    in_flight: BTreeMap<(Nanos, usize, u64), Packet>,
    sent: Vec<Packet>,
}

impl World {
    fn new(seed: u64, faults: NetworkFaults) -> Self {
        let kernels =
            ADDRESSES.map(|address| Kernel::new(Config::new("host", address), Seed(seed)));
        Self { kernels, faults, seed: Seed(seed), in_flight: BTreeMap::new(), sent: Vec::new() }
    }

    fn now(&self) -> Nanos {
        self.kernels[CLIENT].now()
    }

    fn socket(&mut self, side: usize) -> Key {
        let socket = tcp::Socket::new(Common::new(Family::Inet, Type::Stream));
        self.kernels[side].net.tcp.sockets.insert(socket)
    }

    fn listen(&mut self) -> Key {
        let key = self.socket(SERVER);
        tcp::bind(&mut self.kernels[SERVER], key, &server_name()).unwrap();
        tcp::listen(&mut self.kernels[SERVER], key, 8).unwrap();
        key
    }

    /// The sockets of the client and of the server.
    fn connect(&mut self, listener: Key) -> [Key; 2] {
        let client = self.socket(CLIENT);
        let started = tcp::connect(&mut self.kernels[CLIENT], client, &server_name());
        assert_eq!(started, Err(Errno::EINPROGRESS));
        loop {
            if let Ok((server, _)) = tcp::accept(&mut self.kernels[SERVER], listener) {
                return [client, server];
            }
            assert!(self.step(Nanos::MAX), "the handshake is stuck");
        }
    }

    /// Handles the next packet or timer before `end`. Returns whether there was one.
    fn step(&mut self, end: Nanos) -> bool {
        for event in self.kernels.each_mut().map(|kernel| kernel.events.split_off(0)).concat() {
            let Event::Packet(packet) = event else { panic!("unexpected {event:?}") };
            let number = self.sent.len();
            let NetworkFaults { loss, copies, delay } = self.faults;
            let happens = |rate, what| self.seed.below(100, what, &[number as u64]) < rate;

            // Copy 0 is the original, which a loss skips, and copy 1 is the duplicate.
            for copy in u64::from(happens(loss, "loss"))..=u64::from(happens(copies, "copy")) {
                let delay = MILLISECOND + self.seed.below(delay, "delay", &[number as u64, copy]);
                self.in_flight.insert((self.now() + delay, number, copy), packet.clone());
            }
            self.sent.push(packet);
        }

        let arrival = self.in_flight.first_key_value().map(|((time, ..), _)| *time);
        let next = self.kernels.iter().filter_map(tcp::deadline).chain(arrival).min();
        let Some(next) = next.filter(|next| *next < end) else { return false };
        let span = next - self.now();
        for kernel in &mut self.kernels {
            kernel.clocks.advance(span);
            tcp::expire(kernel);
        }

        if arrival == Some(next) {
            let (_, packet) = self.in_flight.pop_first().unwrap();
            super::receive(&mut self.kernels[usize::from(packet.to == ADDRESSES[SERVER])], packet);
        }
        true
    }

    fn settle(&mut self) {
        while self.step(Nanos::MAX) {}
    }

    fn write(&mut self, side: usize, key: Key, bytes: &[u8]) -> Result<usize, Errno> {
        tcp::send(&mut self.kernels[side], key, bytes, 0)
    }

    fn read(&mut self, side: usize, key: Key, size: usize) -> Result<Vec<u8>, Errno> {
        tcp::receive(&mut self.kernels[side], key, size, false).map(|incoming| incoming.bytes)
    }

    fn kinds(&self) -> Vec<&str> {
        self.sent.iter().map(|packet| Packet::KINDS[usize::from(packet.kind())]).collect()
    }
}

fn server_name() -> Vec<u8> {
    address::encode(Family::Inet, (ADDRESSES[SERVER], 7000).into())
}

/// Both sides write their text in pieces, end it, and read that of the other.
fn exchange(world: &mut World, keys: [Key; 2], texts: &[Vec<u8>; 2]) -> [Vec<u8>; 2] {
    let mut written = [0; 2];
    let mut read = [Vec::new(), Vec::new()];
    let mut has_ended = [false; 2];
    let largest = 1 << (6 + world.seed.below(12, "largest piece", &[]));
    let mut idle_rounds = 0;
    for round in 0.. {
        idle_rounds += 1;
        for (side, key) in keys.into_iter().enumerate() {
            let size = |what| 1 + world.seed.below(largest, what, &[round, side as u64]) as usize;
            let rest = &texts[side][written[side]..];
            let sizes = [size("write"), size("read")];
            if !rest.is_empty() {
                match world.write(side, key, &rest[..rest.len().min(sizes[0])]) {
                    Ok(count) => written[side] += count,
                    Err(error) => assert_eq!(error, Errno::EAGAIN),
                }
                if written[side] == texts[side].len() {
                    tcp::shutdown(&mut world.kernels[side], key, Shutdown::WRITE).unwrap();
                }
            }

            match world.read(side, key, sizes[1]) {
                Ok(bytes) if bytes.is_empty() => has_ended[side] = true,
                Ok(mut bytes) => {
                    read[side].append(&mut bytes);
                    idle_rounds = 0;
                }
                Err(error) => assert_eq!(error, Errno::EAGAIN),
            }
        }

        if has_ended == [true; 2] {
            break;
        }
        assert!(world.step(Nanos::MAX) || idle_rounds < 2, "the transfer is stuck");
    }
    read
}

#[test]
fn streams_survive_loss_copies_and_reordering_and_leave_nothing_behind() {
    let text = Seed(0).bytes(1 << 20, "text", &[]);
    for seed in 0..200 {
        let draw = |bound, what| Seed(seed).below(bound, what, &[]);
        let delay = draw(100, "delay").pow(2) * MILLISECOND / 30;
        let faults = NetworkFaults { loss: draw(20, "loss"), copies: draw(30, "copies"), delay };
        let mut world = World::new(seed, faults);
        let listener = world.listen();
        let keys = world.connect(listener);
        let most = 200 << (6 + draw(12, "largest piece")).min(12);
        let texts = ["first", "second"]
            .map(|what| text[draw(99, what) as usize..][..=draw(most, what) as usize].to_vec());
        let read = exchange(&mut world, keys, &texts);
        assert!(read[CLIENT] == texts[SERVER] && read[SERVER] == texts[CLIENT], "seed {seed}");

        tcp::close(&mut world.kernels[CLIENT], keys[CLIENT]);
        tcp::close(&mut world.kernels[SERVER], keys[SERVER]);
        tcp::close(&mut world.kernels[SERVER], listener);
        world.settle();
        for kernel in &mut world.kernels {
            kernel.clocks.advance(60 * SECOND);
        }

        for side in [CLIENT, SERVER] {
            // Taking a port ends the expired `TIME_WAIT`s.
            let key = world.socket(side);
            tcp::listen(&mut world.kernels[side], key, 1).unwrap();
            assert_eq!(world.kernels[side].net.tcp.sockets.select(|_| true), [key], "seed {seed}");
        }
    }
}

#[test]
fn urgent_byte_survives_loss_copies_and_reordering() {
    for seed in 0..200 {
        let faults = NetworkFaults { loss: 15, copies: 30, delay: 50 * MILLISECOND };
        let mut world = World::new(seed, faults);
        let listener = world.listen();
        let [client, server] = world.connect(listener);

        // The longer writes exceed the range of an urgent pointer.
        let before = vec![b'x'; 1 + 400 * seed as usize];
        let urgent = [&before[..], b"!"].concat();
        tcp::send(&mut world.kernels[CLIENT], client, &urgent, MSG_OOB).unwrap();
        world.write(CLIENT, client, b"after").unwrap();
        world.settle();

        assert!(world.read(SERVER, server, 1 << 20) == Ok(before), "seed {seed}");
        let byte = tcp::receive_urgent(&mut world.kernels[SERVER], server, false);
        assert_eq!(byte, Ok(Some(b'!')), "seed {seed}");
        assert_eq!(world.read(SERVER, server, 9).unwrap(), b"after", "seed {seed}");
    }
}

#[test]
fn split_segments_point_at_the_same_urgent_byte() {
    let [from, to] = ADDRESSES;
    let urgent_pointer = NonZeroU16::new(2);
    let segment = Segment { urgent_pointer, data: b"a!bc".to_vec(), ..Segment::default() };
    let packet = Packet { from, to, ports: (1, 2), body: Body::Segment(segment) };
    let pointer = |part: Packet| {
        let Transport::Tcp { urgent_pointer, .. } = part.header().transport else {
            panic!("unexpected {part:?}")
        };
        urgent_pointer
    };
    for (draw, second) in [(0, Some(1)), (1, None), (2, None)] {
        assert_eq!(packet.split(draw).unwrap().map(pointer), [Some(2), second]);
    }
}

#[test]
fn a_request_and_its_answer_take_two_packets() {
    let mut world = World::new(1, CALM);
    let listener = world.listen();
    let keys = world.connect(listener);
    for turn in 0..40 {
        let from = turn % 2;
        let to = 1 - turn % 2;
        world.write(from, keys[from], b"hello").unwrap();
        while world.read(to, keys[to], 9).is_err() {
            assert!(world.step(Nanos::MAX));
        }
    }
    world.settle();
    assert_eq!(world.kinds(), [&["Syn", "SynAck", "Ack"][..], &["Data"; 40], &["Ack"]].concat());
}

#[test]
fn packets_from_before_a_power_loss_never_make_a_connection() {
    let mut world = World::new(1, CALM);
    let listener = world.listen();
    let [client, _] = world.connect(listener);
    world.write(CLIENT, client, b"pay").unwrap();
    world.settle();

    world.kernels[SERVER].net = Network::default();
    let listener = world.listen();
    for packet in world.sent.clone().into_iter().filter(|packet| packet.to == ADDRESSES[SERVER]) {
        super::receive(&mut world.kernels[SERVER], packet);
    }

    world.settle();
    assert_eq!(tcp::accept(&mut world.kernels[SERVER], listener), Err(Errno::EAGAIN));
    assert_eq!(world.read(CLIENT, client, 9), Err(Errno::ECONNRESET));
}

#[test]
fn a_new_connection_replaces_one_with_the_same_ports_that_its_client_has_forgotten() {
    let mut world = World::new(1, CALM);
    let listener = world.listen();
    let [_, old] = world.connect(listener);
    world.kernels[CLIENT].net = Network::default();
    let [client, server] = world.connect(listener);
    assert_eq!(world.sent[0].ports, world.sent.last().unwrap().ports);
    assert_eq!(world.read(SERVER, old, 9), Err(Errno::ECONNRESET));
    world.write(CLIENT, client, b"new").unwrap();
    world.settle();
    assert_eq!(world.read(SERVER, server, 9).unwrap(), b"new");
}

#[test]
fn headers_have_absolute_sequence_numbers() {
    let [from, to] = ADDRESSES;
    for (control, sequence, acknowledged) in
        [(Control::Syn, 100, 0), (Control::Ack, 106, 7), (Control::Probe, 105, 7)]
    {
        let segment = Segment {
            control,
            tags: (100, u32::MAX),
            offset: 5,
            acknowledged: 7,
            ..Segment::default()
        };
        let header = Packet { from, to, ports: (1, 2), body: Body::Segment(segment) }.header();
        let expected =
            Transport::Tcp { control, sequence, acknowledged, window: 0, urgent_pointer: None };
        assert_eq!(header.transport, expected);
    }
}
