//! Runs probes on two simulated machines.
//!
//! This file is a minimal network and event loop for the two programs of a probe. The caller
//! compares the output of the first machine with a recording from Linux.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use protosim_kernel::{Clocks, Command, Config, Event, Job, Machine, Packet};
use protosim_linux::{Host, Options};

use crate::probe::{END, FAULT_AT, Fault, OWN, PEER, Probe, WAITS};

const MILLISECOND: u64 = 1_000_000;
const LATENCY: u64 = 50_000;
/// When each probe starts, in milliseconds since 1970.
const START: u64 = 1_800_000_000_000;

struct Computer {
    machine: Machine,
    address: Ipv4Addr,
    job: Job,
    booted_at: u64,
}

impl Computer {
    fn new(host: &Host, probe: &Probe, side: &str) -> Self {
        let executable = std::env::current_exe().expect("the test has a path");
        let directory = executable.parent().expect("it is in a directory").display().to_string();
        let address = side.parse().expect("a side is an address");
        let config = Config { visible: vec![directory], ..Config::new("machine", address) };
        let mut machine = host.machine(config, address.to_bits().into()).expect("there is room");
        machine.set_clocks(Clocks { monotonic: 0, realtime: START * MILLISECOND });
        let (program, start) = (executable.display().to_string(), START.to_string());
        let arguments = [&program, "--play", probe.name, side, &start].map(str::to_owned).into();
        let command = Command { arguments, directory: "/data".to_owned(), ..Command::default() };
        let job = machine.start(&command).expect("the test can be loaded");
        Self { machine, address, job, booted_at: 0 }
    }

    fn set_clocks(&mut self, now: u64) {
        let (monotonic, realtime) = (now - self.booted_at, START * MILLISECOND + now);
        self.machine.set_clocks(Clocks { monotonic, realtime });
    }
}

/// The packet that results from one sent at `now`, the index of its receiver, and when it arrives.
fn forward(fault: Fault, now: u64, sender: usize, packet: Packet) -> Option<(u64, usize, Packet)> {
    match (fault, (now / MILLISECOND).checked_sub(FAULT_AT)) {
        (Fault::Cut(span), Some(since)) if since < span => None,
        (Fault::PeerReboots, Some(..1000)) => None,
        (Fault::PeerOff, Some(_)) => {
            Some((now + Packet::UNANSWERED_AFTER, sender, packet.unanswered()?))
        }
        _ => Some((now + LATENCY, 1 - sender, packet)),
    }
}

/// The output of a probe.
pub(crate) fn run(probe: &Probe) -> String {
    let host = &Host::new(Options::default()).expect("this computer can run programs");
    let mut computers = [OWN, PEER].map(|side| Computer::new(host, probe, side));
    let (mut flying, mut sent, mut lines) = (BTreeMap::new(), 0, Vec::new());
    let (mut now, mut fault_at) = (0, Some(FAULT_AT * MILLISECOND));
    while now < probe.limit * MILLISECOND {
        computers.iter_mut().for_each(|computer| computer.set_clocks(now));
        if fault_at.take_if(|at| *at <= now).is_some() {
            let peer = &mut computers[1];
            match probe.fault {
                Fault::None | Fault::Cut(_) => {}
                Fault::PeerKilled => peer.machine.kill(peer.job),
                Fault::PeerOff | Fault::PeerReboots => {
                    peer.machine.lose_power(0);
                    peer.booted_at = now;
                }
            }
        }
        for (_, (receiver, packet)) in flying.extract_if(..(now + 1, 0), |_, _| true) {
            let Computer { machine, .. }: &mut Computer = &mut computers[receiver];
            machine.receive(packet);
        }
        for (index, computer) in computers.iter_mut().enumerate() {
            let events = computer.machine.run();
            computer.machine.audit();
            for event in events {
                match event {
                    Event::Packet(packet) => {
                        assert_eq!(packet.from, computer.address);
                        sent += 1;
                        let arrival = forward(probe.fault, now, index, packet);
                        flying.extend(arrival.map(|(at, to, packet)| ((at, sent), (to, packet))));
                    }
                    Event::Line { text, .. } if index == 0 && text == END => {
                        return lines.join("\n");
                    }
                    Event::Line { text, .. } if index == 0 => lines.push(text),
                    Event::Failed(_) | Event::Crashed { .. } => lines.push(format!("{event:?}")),
                    _ => {}
                }
            }
        }
        let deadlines = computers.iter().map(|it| Some(it.machine.deadline()? + it.booted_at));
        let arrival = flying.keys().next().map(|(at, _)| *at);
        now = deadlines.chain([arrival, fault_at]).flatten().min().unwrap_or(u64::MAX);
    }
    lines.push(WAITS.to_owned());
    lines.join("\n")
}
