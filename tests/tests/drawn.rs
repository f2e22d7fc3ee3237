//! Properties of all drawn scenarios: files preserve them, and removing one part changes no other
//! part.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::{Dropped, Kinds, PacketFault, PacketName, Seed, Time};
use protosim_engine::faults::Fault;
use protosim_engine::run::{Listener, Notice};
use protosim_engine::sut::Runner as _;
use protosim_engine::sut::Workload as _;
use vsr_sim::cluster::Node;
use vsr_sim::scenario;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, draw};
use vsr_sim::scenario::{Scenario, file};

/// Short scenarios, with a few requests for each client. Everything else is as drawn.
#[test_kind::slow]
fn a_thousand_drawn_scenarios_are_the_same_runs_once_they_were_written_and_read() {
    let mut runner: Runner = Runner::default();
    let overrides = Overrides { requests: Some(12), ..Overrides::default() };
    for number in 0..1_000 {
        let drawn = draw::scenario(Seed::new(number), &overrides);
        let read = scenario::parse(&file::text_of(&drawn))
            .unwrap_or_else(|error| panic!("seed {number}: {error}"));
        assert_eq!(read, drawn, "seed {number}");
        let (once, again) = (runner.run(&drawn), runner.run(&read));
        assert_eq!(once.trace_hash, again.trace_hash, "seed {number}");
        assert_eq!(once.counters.events, again.counters.events, "seed {number}");
    }
    // A failure is kept as a file. If the file described another run, the failure would be lost.
}

/// A scenario can name each packet of each client.
#[test]
fn the_bad_luck_of_a_hundred_clients_can_be_written_down() {
    let overrides = Overrides { clients: Some(100), requests: Some(300), ..Overrides::default() };
    let mut runner: Runner = Runner::default();
    let mut named = 0;
    for number in 0..4 {
        let mut scenario = draw::scenario(Seed::new(number), &overrides);
        let (outcome, recorded) = runner.run_recorded(&scenario);
        scenario.decide(Kinds::of::<Node>(), recorded);
        let of_late_ones = |word: &str| word.starts_with('c') && word.len() == 3 && word > "c63";
        named +=
            scenario.packet_faults.iter().filter(|fault| of_late_ones(fault.from.word())).count();
        let read = scenario::parse(&file::text_of(&scenario))
            .unwrap_or_else(|error| panic!("seed {number}: {error}"));
        assert_eq!(runner.run(&read).trace_hash, outcome.trace_hash, "seed {number}");
    }
    assert!(named > 0);
}

/// The outcomes of the packets of one run.
#[derive(Debug, Default)]
struct Packets {
    sent: BTreeMap<PacketName, Time>,
    /// The latency of each packet, in nanoseconds.
    took: BTreeMap<PacketName, u64>,
    /// The packets that a cut link affected.
    cut: BTreeSet<PacketName>,
    /// Whether the faults have stopped and the links lose no more packets.
    is_healed: bool,
    /// The packets whose name was used before.
    ambiguous: BTreeSet<PacketName>,
    luck: BTreeMap<PacketName, Vec<PacketFault>>,
}

impl Packets {
    fn of(runner: &mut Runner, scenario: &Scenario) -> Self {
        let (_, mut packets) = runner.run_watched(scenario, Self::default());
        for (name, fault) in runner.run_recorded(scenario).1 {
            packets.luck.entry(name).or_default().push(fault);
        }
        packets
    }

    /// The number of packets in both runs, and of those with a fault. Both runs must agree on the
    /// outcomes.
    fn compare(&self, other: &Self, what: &str) -> (usize, usize) {
        let (mut common, mut unlucky) = (0, 0);
        for name in self.sent.keys().filter(|name| other.sent.contains_key(name)) {
            if [self, other]
                .iter()
                .any(|run| run.cut.contains(name) || run.ambiguous.contains(name))
            {
                continue;
            }
            common += 1;
            let luck = self.luck.get(name);
            unlucky += usize::from(luck.is_some());
            assert_eq!(luck, other.luck.get(name), "{what}: {name:?}");
            if let (Some(mine), Some(theirs)) = (self.took.get(name), other.took.get(name)) {
                assert_eq!(mine, theirs, "{what}: {name:?} takes another time");
            }
        }
        (common, unlucky)
    }
}

impl Listener for Packets {
    #[expect(clippy::wildcard_enum_match_arm, reason = "it follows only packets")]
    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        match notice {
            Notice::PacketSent(packet) if !self.is_healed => {
                let earlier = self.sent.insert(packet.name, now);
                self.ambiguous.extend(earlier.map(|_| packet.name));
            }
            Notice::PacketDropped(packet, Dropped::Cut) => {
                self.cut.insert(packet.name);
            }
            Notice::PacketDelivered(packet) if packet.copy == 0 => {
                if let Some(sent) = self.sent.get(&packet.name) {
                    self.took.insert(packet.name, now.since(*sent).as_ns());
                }
            }
            Notice::PhaseBegins(_) => self.is_healed = true,
            _ => {}
        }
    }
}

/// A drawn scenario without checkpoints, and without the faults that change the fault of packets:
/// degraded links and paused nodes.
fn plain(number: u64) -> Scenario {
    let overrides = Overrides { requests: Some(24), ..Overrides::default() };
    let mut scenario = draw::scenario(Seed::new(number), &overrides);
    // A checkpoint takes time, during which packets wait.
    scenario.cluster.fit_log(256);
    scenario.steps.retain(|step| {
        let fault = step.action.fault();
        !matches!(
            fault,
            Some(
                Fault::Rates { .. }
                    | Fault::Hold { .. }
                    | Fault::Lose { .. }
                    | Fault::Pause { .. }
                    | Fault::DelayPacket { .. }
                    | Fault::SlowProcess { .. }
            )
        )
    });
    scenario
}

#[test_kind::slow]
fn a_fault_that_is_taken_out_leaves_the_outcome_of_every_other_packet_alone() {
    let mut runner: Runner = Runner::default();
    let (mut common, mut unlucky, mut taken) = (0, 0, 0);
    for number in 0..60 {
        let whole = plain(number);
        if whole.steps.is_empty() {
            continue;
        }
        let place = usize::try_from(number).unwrap() % whole.steps.len();
        let mut less = whole.clone();
        less.steps.remove(place);
        let before = Packets::of(&mut runner, &whole);
        let after = Packets::of(&mut runner, &less);
        let (packets, luck) =
            before.compare(&after, &format!("seed {number} without step {place}"));
        common += packets;
        unlucky += luck;
        taken += usize::from(before.sent.len() != after.sent.len());
    }
    assert!(common > 10_000 && unlucky > 100 && taken > 10, "{common} {unlucky} {taken}");
    // Otherwise, shrinking would not remove parts of a run but draw a new one.
}

#[test_kind::slow]
fn a_client_that_is_taken_out_leaves_the_outcome_of_every_other_packet_alone() {
    let mut runner: Runner = Runner::default();
    let (mut common, mut unlucky) = (0, 0);
    for number in 0..60 {
        let whole = plain(number);
        let clients = whole.cluster.clients;
        let (Some(mut workload), 2..) = (whole.workload, clients) else { continue };
        let mut less = whole.clone();
        workload.requests -= workload.share(clients - 1, clients);
        less.workload = Some(workload);
        less.cluster.clients -= 1;
        for client in 0..clients - 1 {
            let share = whole.workload.map(|workload| workload.share(client, clients));
            assert_eq!(Some(workload.share(client, clients - 1)), share);
        }
        let before = Packets::of(&mut runner, &whole);
        let after = Packets::of(&mut runner, &less);
        let (packets, luck) = before.compare(&after, &format!("seed {number} without a client"));
        common += packets;
        unlucky += luck;
    }
    assert!(common > 5_000 && unlucky > 50, "{common} {unlucky}");
    // Otherwise, a scenario with fewer clients would be a different run.
}
