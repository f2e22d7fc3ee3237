//! Tests of the network, crashes and determinism, with a broadcast as the workload.
//!
//! Node 0 sends values to the others, and a value is *settled* once enough have acknowledged it.
//! The tests change the world directly, without a fault plan, and observe it through `Notes`.

use std::collections::BTreeMap;

use protosim_disk::Disk;
use protosim_engine::engine::disk::Disks as _;
use protosim_engine::engine::{
    Dropped, LinkRates, NodeIndex, NodeSet, NodeState, Observer, Packet, PacketName, Pattern,
    RateChange, Resolution, Seed, Setup, Span, Stop, Time, World, WorldEvent, Write, Zone,
};

use crate::broadcast::*;

/// Notes about a run.
#[derive(Debug, Default)]
struct Notes {
    /// The latency of each packet and copy.
    arrivals: BTreeMap<(PacketName, u8), Span>,
    delivered: Vec<(Time, NodeIndex, NodeIndex)>,
    dropped: Vec<Dropped>,
    settled: Vec<u64>,
    resolved: Vec<Resolution>,
}

impl Observer<BroadcastNode> for Notes {
    fn packet_delivered(&mut self, now: Time, packet: &Packet<BroadcastMessage>) {
        self.arrivals.insert((packet.name, packet.copy), now.since(packet.sent));
        self.delivered.push((now, packet.name.from, packet.name.to));
    }

    fn packet_dropped(&mut self, _: Time, _: &Packet<BroadcastMessage>, reason: Dropped) {
        self.dropped.push(reason);
    }

    fn event(&mut self, _: Time, _: NodeIndex, event: &BroadcastEvent) {
        if let BroadcastEvent::Settled(value) = event {
            self.settled.push(*value);
        }
    }

    fn write_resolved(&mut self, _: Time, _: &Write, resolution: Resolution, _: &Disk) {
        self.resolved.push(resolution);
    }
}

const SENDER: NodeIndex = NodeIndex::new(0);
/// A value that any node sends.
const ANYWHERE: Pattern = Pattern {
    moment: WorldEvent::Sent,
    kind: 0,
    nodes: NodeSet::first(5),
    peers: NodeSet::first(5),
    identity: None,
};
const FINISHED: Pattern = Pattern { moment: WorldEvent::Event, kind: 1, ..ANYWHERE };

fn harsh() -> Setup {
    let links = LinkRates {
        loss_ppm: 100_000,
        duplicate_ppm: 50_000,
        tail_ppm: 10_000,
        tail: Span::from_secs(2),
        ..LinkRates::default()
    };
    Setup { links, ..Setup::of(5) }
}

fn world(setup: Setup, values: u64, seed: u64) -> World<BroadcastNode, Notes> {
    World::new(Broadcast::of(values), setup, Seed::new(seed), Notes::default())
}

/// Runs until the sender has finished, for at most a minute.
fn finish(world: &mut World<BroadcastNode, Notes>) {
    world.watch(FINISHED, 1);
    assert_eq!(world.run_until(world.now().plus(Span::from_secs(60))), Stop::BreakpointHit);
    assert!(world.take_hit().is_some());
}

#[test]
fn broadcast_finishes_over_a_lossy_network() {
    let mut world = world(harsh(), 300, 1);
    finish(&mut world);
    let mut settled = std::mem::take(&mut world.observer_mut().settled);
    settled.sort_unstable();
    assert_eq!(settled, (0..300).collect::<Vec<_>>());
    let counters = *world.counters();
    assert!(counters.dropped[Dropped::Lost.index()] > 100, "{counters:?}");
    assert!(counters.duplicated > 50, "{counters:?}");
    // After the late packets of the tail the queue is empty.
    assert_eq!(world.run_until(Time::MAX), Stop::Idle);
    let counters = *world.counters();
    let gone: u64 = counters.dropped.iter().sum();
    assert_eq!(counters.sent + counters.duplicated, counters.delivered + gone);
}

#[test]
fn same_seed_gives_the_same_hash_after_a_reset() {
    let run = |world: &mut World<BroadcastNode, Notes>| {
        world.run_until(Time::from_ns(30_000_000));
        world.crash(SENDER);
        world.restart(SENDER);
        assert_eq!(world.run_until(Time::MAX), Stop::Idle);
        (world.trace_hash(), *world.counters())
    };
    let first = run(&mut world(harsh(), 100, 7));
    assert_eq!(run(&mut world(harsh(), 100, 7)), first);
    let mut used = world(harsh(), 100, 8);
    assert_ne!(run(&mut used), first);
    used.reset(harsh(), Seed::new(7));
    assert_eq!(run(&mut used), first);
    // Trace hashes must be the same for all machines and builds.
    assert_eq!(first.0, 329577624294330992545200778142342468790);
}

/// Compares two runs of one seed. The second has an isolated node, lossy links and a slow disk.
/// Packets on links without a fault take the same time in both.
#[test]
fn faults_do_not_change_the_outcome_of_other_packets() {
    let arrivals = |with_faults: bool| {
        let mut world = world(harsh(), 50, 3);
        if with_faults {
            let [one, two] = [NodeIndex::new(1), NodeIndex::new(2)];
            world.network_mut().cut([(SENDER, one)]);
            let change = RateChange { loss_ppm: Some(500_000), ..RateChange::default() };
            world.network_mut().change_rates([(two, SENDER)], change);
            world.disk_mut().set_slowness(SENDER, None, 5_000);
        }
        world.run_until(Time::MAX);
        std::mem::take(&mut world.observer_mut().arrivals)
    };
    let untouched = |arrivals: BTreeMap<(PacketName, u8), Span>| {
        let untouched = arrivals.into_iter().filter(|((name, _), _)| name.to.number() > 2);
        untouched.filter(|((name, _), _)| name.nth == 0).collect::<Vec<_>>()
    };
    let calm = untouched(arrivals(false));
    let troubled = untouched(arrivals(true));
    assert!(calm.len() > 80);
    assert_eq!(calm, troubled);
}

#[test]
fn cut_link_delivers_nothing() {
    let mut world = world(harsh(), 1_000, 4);
    world.run_until(Time::from_ns(100_000));
    let two = NodeIndex::new(2);
    let ways = [(SENDER, two), (two, SENDER)];
    let back = [(two, SENDER)];
    assert!(world.network().in_flight().any(|packet| packet.name.to == two));
    let both = world.network_mut().cut(ways);
    let overlapping = world.network_mut().cut(back);
    let cut_at = world.now();
    world.run_until(Time::from_ns(50_000_000));
    world.lift(both);
    world.run_until(Time::from_ns(100_000_000));
    let crossed = |world: &World<BroadcastNode, Notes>, from, to| {
        let delivered = &world.observer().delivered;
        delivered.iter().filter(|(time, ..)| *time > cut_at).any(|(_, a, b)| (*a, *b) == (from, to))
    };
    // The direction that both faults cut stays cut.
    assert!(!crossed(&world, two, SENDER));
    assert!(crossed(&world, SENDER, two));
    assert!(world.lift(overlapping) && !world.lift(overlapping));
    world.run_until(Time::from_ns(200_000_000));
    assert!(crossed(&world, two, SENDER));
}

/// The sender crashes when a write starts. The next process reads the disk and continues.
#[test]
fn sender_continues_after_a_crash_during_a_write() {
    for seed in 0..40 {
        let mut world = world(harsh(), 60, seed);
        for nth in 1..6 {
            world.watch(Pattern { moment: WorldEvent::WriteStarted, ..ANYWHERE }, nth);
            assert_eq!(world.run_until(Time::MAX), Stop::BreakpointHit);
            let hit = world.take_hit().expect("the run stopped for it");
            assert_eq!(hit.observation.node, SENDER);
            assert!(world.disk().writes_under_way(SENDER).len() > 0);
            assert!(world.crash(SENDER) && !world.crash(SENDER));
            assert_eq!(world.state(SENDER), NodeState::Down);
            assert_eq!(world.disk().writes_under_way(SENDER).len(), 0);
            world.run_until(world.now().plus(Span::from_ms(3)));
            assert!(world.restart(SENDER));
        }
        finish(&mut world);
        let mut notes = vec![0; 60];
        world.disk().read(SENDER, Zone(0), 0, &mut notes);
        assert!(notes.iter().all(|note| *note == 1));
        assert_eq!(world.incarnation(SENDER).number(), 5);
        assert!(world.observer().resolved.len() >= 5);
    }
}

#[test]
fn old_packet_reaches_the_next_process() {
    let mut world = world(Setup::of(5), 1, 5);
    world.run_until(Time::from_ns(100_000));
    let one = NodeIndex::new(1);
    assert!(world.network().in_flight().any(|packet| packet.name.to == one));
    world.crash(one);
    world.run_until(world.now().plus(Span::from_us(10)));
    world.restart(one);
    finish(&mut world);
    assert_eq!(world.incarnation(one).number(), 1);
    let arrivals = &world.observer().arrivals;
    assert!(arrivals.keys().any(|(name, _)| name.to == one && name.nth == 0));
}

#[test]
fn crash_between_two_sends_drops_the_second() {
    let mut world = world(Setup::of(5), 1, 6);
    world.watch(Pattern { nodes: NodeSet::only(SENDER), ..ANYWHERE }, 2);
    assert_eq!(world.run_until(Time::MAX), Stop::BreakpointHit);
    let hit = world.take_hit().expect("the run stopped for it");
    assert_eq!(hit.observation.peer, Some(NodeIndex::new(2)));
    world.crash(SENDER);
    assert_eq!(world.run_until(Time::MAX), Stop::Idle);
    assert_eq!(world.counters().sent, 4, "two values and an acknowledgement for each");
    assert_eq!(world.counters().dropped[Dropped::NodeDown.index()], 2);
}

#[test]
fn resumed_node_takes_waiting_inputs() {
    let mut world = world(Setup::of(5), 30, 7);
    world.run_until(Time::from_ns(100_000));
    world.pause(SENDER);
    world.run_until(Time::from_ns(900_000_000));
    let steps = world.counters().steps;
    assert!(world.observer().settled.is_empty());
    world.run_until(Time::from_ns(1_000_000_000));
    assert_eq!(world.counters().steps, steps, "without its sender a broadcast stands still");
    assert!(world.resume(SENDER) && !world.resume(SENDER));
    finish(&mut world);
    // A crash drops the inputs that waited for a paused node.
    world.pause(SENDER);
    world.crash(SENDER);
    world.restart(SENDER);
    world.run_until(Time::from_ns(2_000_000_000));
    assert_eq!(world.state(SENDER), NodeState::Booting);
    world.resume(SENDER);
    world.run_until(Time::from_ns(3_000_000_000));
    assert_eq!(world.state(SENDER), NodeState::Up);
}

#[test]
fn held_packets_arrive_after_their_release() {
    let mut world = world(Setup::of(5), 4, 8);
    let links = NodeIndex::first(5).map(|to| (SENDER, to));
    let hold = world.network_mut().hold_back(links, 0b01);
    world.run_until(Time::from_ns(1_000_000_000));
    assert!(world.observer().delivered.is_empty());
    assert!(world.network().in_flight().count() > 100, "all retries wait");
    world.lift(hold);
    finish(&mut world);
}

#[test]
fn packet_is_lost_by_name() {
    let mut world = world(Setup::of(5), 10, 9);
    let lost = PacketName { from: SENDER, to: NodeIndex::new(3), kind: 0, identity: 4, nth: 0 };
    world.network_mut().lose(lost);
    assert_eq!(world.run_until(Time::MAX), Stop::Idle);
    assert_eq!(world.observer().dropped, [Dropped::Listed]);
    assert!(!world.observer().arrivals.contains_key(&(lost, 0)));
}

/// With a clock at 150% speed the sender retries more often.
#[test]
fn deadlines_follow_the_clock_of_the_node() {
    let retries = |skew_ppm| {
        let mut world = world(Setup::of(5), 1, 10);
        world.set_skew(SENDER, skew_ppm);
        let links = NodeIndex::first(5).map(|to| (SENDER, to));
        world.network_mut().cut(links);
        world.run_until(Time::from_ns(2_000_000_000));
        world.counters().sent / 4
    };
    let [slow, exact, fast] = [-500_000, 0, 500_000].map(retries);
    assert_eq!(exact, 100);
    assert!((49..=51).contains(&slow), "{slow}");
    assert!((148..=151).contains(&fast), "{fast}");
}
