//! Draws faults of the kinds that `--only-faults` names.
//!
//! The usual patterns favor stops and partitions, so narrowing them to a rare kind would leave most
//! seeds without a fault. Instead, each seed *features* one of the named kinds, and is certain to
//! get it. The patterns that the named kinds allow stay, because they are better aimed.

use protosim_cluster::config::FaultKind;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeIndex, RateChange, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger, WorldEventName};

use super::plan::{EVEN_PPM, Plan, SLOW_DISK_PERCENT, small};

/// The limits of clock faults, which are those of the swarm.
const SKEW_MAX_PPM: u64 = 200_000;
const JUMP_MAX_MS: u64 = 100_000;

const WHY: &str = "--only-faults asks for it";

/// A systematic search gets one in this many seeds of its kind, if random faults have that kind too.
const SYSTEMATIC_PERIOD: u64 = 3;

/// The index for a search that shares its kind with the random faults. `None` leaves the seed to
/// those. Only `--only-faults` changes anything, because it offers the search all seeds of the kind.
pub(crate) fn index_beside_random(draw: &Draw<'_>, index: u64) -> Option<u64> {
    if draw.featured_kind().is_none() {
        return Some(index);
    }
    (index % SYSTEMATIC_PERIOD == 1).then_some(index / SYSTEMATIC_PERIOD)
}

impl Plan<'_> {
    /// Adds faults of `kind` on some of the `servers`, unless one is certain to begin already.
    pub fn feature(&mut self, kind: FaultKind, servers: impl Iterator<Item = NodeIndex>) {
        let is_certain = |step: &Step| {
            let is_timed = step.on.is_none() && matches!(step.gate, Gate::At(_));
            is_timed && FaultKind::of(&step.action) == Some(kind)
        };
        let servers: Vec<_> = servers.filter(|node| self.config.allows_on(kind, *node)).collect();
        if servers.is_empty() || self.steps.iter().any(is_certain) {
            return;
        }
        if kind == FaultKind::Stall {
            return self.brief_stalls();
        }

        // No system promises to survive the corruption of several copies.
        let count = if kind == FaultKind::BitRot { 1 } else { self.stream.within(1, 3) };
        for index in 0..count {
            let node = self.names.name(*self.stream.pick(&servers));
            let Some(fault) = self.fault_of(kind, node.clone()) else { return };
            let mut step = Step::at(self.start_time(), fault);
            // The first fault must not depend on traffic. The others wait for some.
            if index > 0 {
                let arrival = Trigger::first(WorldEventName::Delivered, "Data");
                step.on = Some(Trigger { node: Some(node), ..arrival });
            }
            if let Fault::WallAhead { .. } | Fault::WallBack { .. } | Fault::BitRot { .. } =
                step.action
            {
                self.push(Step { why: WHY.to_owned(), ..step });
            } else {
                self.push_for(step, 10, 300, WHY);
            }
        }
    }

    fn start_time(&mut self) -> Time {
        let latest_us = (self.duration.percent(75).as_ns() / 1_000).max(1);
        // A client with its own pace may be done within milliseconds, so early times are favored.
        let us = if self.config.load.is_self_paced {
            self.stream.magnitude(latest_us.min(500), latest_us)
        } else {
            self.stream.below(latest_us)
        };
        Time::ZERO.plus(Span::from_us(us))
    }

    /// `None` for the kinds that need more than one step, which have their own modules.
    fn fault_of(&mut self, kind: FaultKind, node: Selector) -> Option<Fault> {
        let stream = &mut self.stream;
        let coin = stream.chance_ppm(EVEN_PPM);
        Some(match kind {
            FaultKind::Kill => Fault::Kill { node },
            FaultKind::Terminate => Fault::terminate(node),
            FaultKind::PowerLoss => Fault::PowerLoss { nodes: node },
            FaultKind::Upgrade => Fault::Upgrade { node },
            FaultKind::Pause => Fault::Pause { node },
            FaultKind::Outage => Fault::Outage { node, silent: coin },
            FaultKind::BitRot => Fault::BitRot { node, seed: small(stream.below(1_000)) },
            FaultKind::Clock => self.clock_fault(node),
            FaultKind::Disk if coin => Fault::HangDisk { node, zone: None },
            FaultKind::Disk => {
                let percent = small(stream.magnitude(500, SLOW_DISK_PERCENT.into()));
                Fault::SlowDisk { node, percent, zone: None }
            }
            FaultKind::Partition if coin => Fault::Isolate { node },
            FaultKind::Partition => Fault::Cut { from: node, to: Selector::all() },
            FaultKind::Packets => {
                let change = RateChange {
                    loss_ppm: Some(small(stream.magnitude(50_000, 500_000))),
                    duplicate_ppm: Some(small(stream.magnitude(1_000, 300_000))),
                    ..RateChange::default()
                };
                let [from, to] =
                    if coin { [node, Selector::all()] } else { [Selector::all(), node] };
                Fault::Rates { from, to, change }
            }
            FaultKind::Stall
            | FaultKind::Dns
            | FaultKind::Delay
            | FaultKind::Idle
            | FaultKind::Http
            | FaultKind::Job => return None,
            _ => unreachable!("no search can draw `{kind}`"),
        })
    }

    fn clock_fault(&mut self, node: Selector) -> Fault {
        let by = Span::from_ms(self.stream.magnitude(100, JUMP_MAX_MS));
        let ppm = small(self.stream.magnitude(10_000, SKEW_MAX_PPM)).cast_signed();
        match self.stream.below(6) {
            0 => Fault::Skew { node, ppm },
            1 => Fault::Skew { node, ppm: -ppm },
            2 | 3 => Fault::WallAhead { node, by },
            _ => Fault::WallBack { node, by },
        }
    }
}
