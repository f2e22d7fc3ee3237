//! Draws the scenario of a seed: the links, and the faults that `--nemesis` names.
//!
//! As in Maelstrom, faults strike only nodes and the links between them. Clients and services can
//! reach every node that runs.

use std::sync::Arc;

use protosim_cluster::config::NODES;
use protosim_cluster::scenario::{Scenario, Section};
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{LinkRates, RateChange, Span, Stream, Time};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};
use protosim_engine::scenario::{Action, Profile};
use protosim_harness::scenario::Workload;

use super::options::{Distribution, Nemesis, Test};

/// The latency of a link that should have none.
const NEAR: Span = Span::from_us(100);

/// The share of runs in which the nodes start. In all others, they resume one snapshot, and with it
/// the random generators that they have seeded.
const BOOT_PPM: u32 = 200_000;
const EVEN_PPM: u32 = 500_000;

/// The only search of a Maelstrom test.
#[derive(Debug)]
pub(super) struct NemesisSearch {
    pub(super) test: Arc<Test>,
}

impl Search for NemesisSearch {
    fn name(&self) -> &'static str {
        "nemesis"
    }

    fn draw(&self, draw: &Draw<'_>, _: u64) -> Option<Scenario> {
        Some(scenario(&self.test, draw))
    }
}

fn scenario(test: &Test, draw: &Draw<'_>) -> Scenario {
    let Draw { config, seed, overrides, .. } = *draw;
    let duration = test.options.time_limit;
    let requests = overrides.requests.unwrap_or(test.requests);
    let clients = overrides.clients.unwrap_or(test.clients);
    let rounds = u64::from(requests.div_ceil(clients.into())).max(1);
    let think_max = Span::from_us(duration.as_ns() / rounds / 1_000);
    let boot = seed.stream("cluster").chance_ppm(BOOT_PPM);

    let mut steps = Vec::new();
    if !draw.is_calm() {
        for &nemesis in &test.options.nemesis {
            // Each kind has its own stream, so that adding one leaves the others unchanged.
            let stream = &mut seed.derive("nemesis", nemesis as u64).stream("faults");
            steps.extend(faults(test, nemesis, stream));
        }
    }
    steps.sort_by_key(|(at, _)| *at);

    let strict = overrides.profile == Profile::HarshDisk;
    let mut section = Section::of(config);
    section.clients = Some(clients);
    section.boot = boot;
    section.strict = strict;
    Scenario {
        cluster: section,
        network: links(test),
        workload: Some(Workload { requests, think_max }),
        duration,
        steps: steps.into_iter().map(|(_, step)| step.map(Action::Fault)).collect(),
        ..Scenario::empty(seed)
    }
}

fn links(test: &Test) -> LinkRates {
    let mean = test.latency();
    let rates = LinkRates::default();
    let rates = LinkRates { latency: NEAR, jitter: Span::ZERO, ..rates };
    match test.options.latency_dist {
        Distribution::Constant => LinkRates { latency: mean.max(NEAR), ..rates },
        Distribution::Uniform => LinkRates { jitter: mean.times(2), ..rates },
        // The engine has no exponential distribution. The mean of its tail is an eighth.
        Distribution::Exponential => {
            LinkRates { tail_ppm: 1_000_000, tail: mean.times(8), ..rates }
        }
    }
}

/// Clients are next to the nodes, because their latency would hide anomalies.
pub(super) fn client_latency_percent(test: &Test) -> Option<u32> {
    u32::try_from(100 * NEAR.as_ns() / test.latency().max(NEAR).as_ns()).ok()
}

/// Faults of one kind, with their times. They take turns with calm periods, as those of Jepsen do.
fn faults(test: &Test, nemesis: Nemesis, stream: &mut Stream) -> Vec<(u64, Step)> {
    let options = &test.options;
    let percent = if stream.chance_ppm(EVEN_PPM) { 100 } else { stream.magnitude(10, 100) };
    let interval = options.nemesis_interval.percent(percent);
    let end = options.time_limit.as_ns();
    let longest = 2 * interval.as_ns();

    let mut at = stream.below(longest.min(end * 3 / 4));
    let mut steps = Vec::new();
    while at < end {
        let span = Span::from_us(stream.within(1, longest / 1_000));
        let (faults, on) = strike(test, nemesis, stream);
        for fault in faults {
            let is_instant = matches!(fault, Fault::WallAhead { .. } | Fault::WallBack { .. });
            let mut step = Step { on: on.clone(), ..Step::at(Time::from_ns(at), fault) };
            if !is_instant {
                step.lasts = StepDuration::For(span.min(options.time_limit));
            }
            steps.push((at, step));
        }
        at += span.as_ns() + stream.below(longest);
    }
    steps
}

/// Faults that begin together, and the event that they wait for.
fn strike(test: &Test, nemesis: Nemesis, stream: &mut Stream) -> (Vec<Fault>, Option<Trigger>) {
    let mut nodes: Vec<_> =
        (0..test.node_count()).map(|number| Selector::new(format!("r{number}"))).collect();
    stream.shuffle(&mut nodes);
    let node = nodes[0].clone();
    let all = Selector::new(NODES);
    // A node that has just sent a message may have promised more than it can keep.
    let on =
        Trigger { node: Some(node.clone()), ..Trigger::first(WorldEventName::Sent, "Datagram") };
    let on = stream.chance_ppm(EVEN_PPM).then_some(on);
    let by = Span::from_ms(stream.magnitude(1, 100_000));

    let fault = match (nemesis, stream.below(3)) {
        (Nemesis::Partition | Nemesis::Cut | Nemesis::Packets, _) if nodes.len() == 1 => {
            return (Vec::new(), None);
        }
        (Nemesis::Partition, _) => return (partition(&nodes, stream), None),
        (Nemesis::Cut, 0) => Fault::Cut { from: node, to: nodes[1].clone() },
        (Nemesis::Cut, 1) => Fault::Cut { from: node, to: all },
        (Nemesis::Cut, _) => Fault::Cut { from: all, to: node },
        (Nemesis::Packets, _) => {
            let mut rate = || u32::try_from(stream.magnitude(1_000, 300_000)).ok();
            let loss_ppm = rate();
            let duplicate_ppm = rate();
            let latency_percent = Some(*stream.pick(&[100, 300, 1_000]));
            let change = RateChange { loss_ppm, duplicate_ppm, latency_percent, tail_ppm: None };
            Fault::Rates { from: all.clone(), to: all, change }
        }
        (Nemesis::Pause, _) => Fault::Pause { node },
        (Nemesis::Clock, 0) => Fault::WallAhead { node, by },
        (Nemesis::Clock, _) => Fault::WallBack { node, by },
        (Nemesis::Kill, _) => Fault::Kill { node },
        (Nemesis::PowerLoss, 0) => Fault::PowerLoss { nodes: all },
        (Nemesis::PowerLoss, _) => Fault::PowerLoss { nodes: node },
    };
    (vec![fault], on)
}

/// One of Jepsen's shapes: a single node, less than a third or half of them, or a ring in which
/// each node reaches another majority.
fn partition(nodes: &[Selector], stream: &mut Stream) -> Vec<Fault> {
    let count = nodes.len();
    let split = |one: &[Selector], other: &[Selector]| Fault::Partition {
        sides: vec![one.into(), other.into()],
    };
    let size = match stream.below(4) {
        0 if count > 3 => {
            // Each node keeps this many neighbors on either side, and loses all others.
            let reach = (count / 2).div_ceil(2);
            let far = |node: usize| nodes.get(node + reach + 1..count.min(node + count - reach));
            let cuts = (0..count)
                .filter_map(|node| Some((node, far(node).filter(|far| !far.is_empty())?)));
            return cuts.map(|(node, far)| split(&nodes[node..=node], far)).collect();
        }
        1 => ((count - 1) / 3).max(1),
        2 => 1,
        _ => count / 2,
    };
    vec![split(&nodes[..size], &nodes[size..])]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use protosim_engine::engine::Seed;
    use protosim_engine::names::NodeNames;

    use super::*;

    #[test]
    fn five_nodes_are_split_or_form_a_ring() {
        let nodes = ["a", "b", "c", "d", "e"].map(Selector::new);
        let text = |fault: &Fault| {
            protosim_engine::format::fault(fault, Default::default(), NodeNames::of(5, 0))
        };
        let draw = |seed| partition(&nodes, &mut Seed::new(seed).stream("test"));
        let shape = |seed| draw(seed).iter().map(text).collect::<String>().replace("partition", "");
        let shapes: BTreeSet<String> = (0..40).map(shape).collect();
        let ring = " {a} | {c d} {b} | {d e} {c} | {e}";
        assert!(shapes.iter().eq([" {a b} | {c d e}", " {a} | {b c d e}", ring]), "{shapes:?}");
    }
}
