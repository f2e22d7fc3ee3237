//! The simulated network.
//!
//! It behaves like UDP: packets may be lost, duplicated, late or out of order. A packet is
//! addressed to a node, not to a process, so one sent before a crash may reach the next process.
//!
//! The outcome of a packet depends only on the seed and its [`PacketName`]. Other packets and
//! faults elsewhere don't change it.
//!
//! Each packet has [`Dice`], and each random decision about it reads its own *lane* of them. A
//! *slot* is the key of a packet in flight.
//!
//! For each message, the event loop calls `pack` to name it and `route` to decide its fate, and
//! then schedules the arrival itself. A message's *identity* is a number for what it is about, and
//! its *digest* a hash of its content. The *tail* is a rare, long delay.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use slab::Slab;

use super::node::NodeIndex;
use super::occurrence_counter::OccurrenceCounter;
use super::packet_overrides::{PacketFault, PacketOverrides};
use super::process::MessageInfo;
use super::random::{Dice, Keyed, Seed};
use super::time::{Span, Time};

/// Identifies a packet in every run of a seed in which it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PacketName {
    /// The sender.
    pub from: NodeIndex,
    /// The receiver.
    pub to: NodeIndex,
    /// [`MessageInfo::kind`].
    pub kind: u8,
    /// [`MessageInfo::identity`].
    pub identity: u64,
    /// The number of earlier packets with the same link, kind and identity.
    pub nth: u32,
}

/// A message under way.
#[derive(Clone, Debug)]
pub struct Packet<M> {
    /// Identifies the packet across runs, and decides its delay and loss.
    pub name: PacketName,
    /// Zero for the original, one for the duplicate.
    pub copy: u8,
    /// The time of sending.
    pub sent: Time,
    /// [`MessageInfo::digest`].
    pub digest: u64,
    /// The payload, which the network never alters.
    pub message: M,
}

/// The reason why a packet was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Dropped {
    /// Random loss: [`LinkRates::loss_ppm`].
    Lost,
    /// The packet was to be lost by name.
    Listed,
    /// The link was cut at the time of sending or arrival.
    Cut,
    /// The receiver was down.
    NodeDown,
}

impl Dropped {
    /// The number of reasons.
    pub const COUNT: usize = 4;

    /// The index in a table of all reasons.
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }
}

/// The latency and reliability of links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct LinkRates {
    /// Lost packets per million.
    pub loss_ppm: u32,
    /// Duplicated packets per million.
    pub duplicate_ppm: u32,
    /// The minimum latency.
    pub latency: Span,
    /// The maximum additional latency, uniformly distributed. With zero the packets of a link stay
    /// in order.
    pub jitter: Span,
    /// Packets per million that are delayed by the tail.
    pub tail_ppm: u32,
    /// The maximum delay of the tail. Short delays are more likely than long ones.
    pub tail: Span,
}

impl LinkRates {
    /// Returns these link rates without random faults and long delays.
    #[must_use]
    pub const fn without_faults(self) -> Self {
        Self { loss_ppm: 0, duplicate_ppm: 0, tail_ppm: 0, ..self }
    }
}

impl Default for LinkRates {
    /// Half a millisecond with some jitter, and no loss.
    fn default() -> Self {
        Self {
            loss_ppm: 0,
            duplicate_ppm: 0,
            latency: Span::from_us(500),
            jitter: Span::from_us(200),
            tail_ppm: 0,
            tail: Span::ZERO,
        }
    }
}

/// A temporary change of the rates of some links. Missing values stay the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RateChange {
    /// Lost packets per million.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss_ppm: Option<u32>,
    /// Duplicated packets per million.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duplicate_ppm: Option<u32>,
    /// Packets per million that are delayed by the tail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail_ppm: Option<u32>,
    /// Latency, jitter and tail in percent of their usual values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_percent: Option<u32>,
}

impl RateChange {
    fn apply(&self, rates: &mut LinkRates) {
        rates.loss_ppm = self.loss_ppm.unwrap_or(rates.loss_ppm);
        rates.duplicate_ppm = self.duplicate_ppm.unwrap_or(rates.duplicate_ppm);
        rates.tail_ppm = self.tail_ppm.unwrap_or(rates.tail_ppm);
        if let Some(percent) = self.latency_percent {
            rates.latency = rates.latency.percent(percent.into());
            rates.jitter = rates.jitter.percent(percent.into());
            rates.tail = rates.tail.percent(percent.into());
        }
    }
}

/// Identifies a network fault until it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NetworkFaultId(u32);

#[derive(Clone, Copy, Debug)]
enum NetworkFault {
    Cut,
    Hold {
        kinds: u64,
    },
    Rates(RateChange),
    /// One packet is held back when it arrives.
    Delay(PacketName),
}

#[derive(Clone, Debug)]
struct ActiveFault {
    id: NetworkFaultId,
    /// The indices of the affected links.
    links: Vec<usize>,
    fault: NetworkFault,
}

/// One direction between two nodes, with the sum of all faults on it.
#[derive(Clone, Copy, Debug)]
struct Link {
    /// The number of faults that cut the link.
    cuts: u32,
    /// The packet kinds that are held back, as a bit mask.
    held: u64,
    rates: LinkRates,
}

/// The network's decision about a packet that is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Route {
    Drop(Dropped),
    Hold,
    /// The packet is `late` by more than the jitter of its link, or not at all.
    Carry {
        arrives: Time,
        late: Span,
        copy_arrives: Option<Time>,
    },
}

/// All links and the packets under way.
#[derive(Clone, Debug)]
pub struct Network<M> {
    node_count: u8,
    base: LinkRates,
    /// By sender and then by receiver.
    links: Vec<Link>,
    faults: Vec<ActiveFault>,
    next_fault_id: u32,
    keyed: Keyed,
    occurrences: OccurrenceCounter,
    kind_count: usize,
    /// The packets to lose by name.
    listed: BTreeSet<PacketName>,
    /// The decided faults of single packets.
    overrides: PacketOverrides,
    /// The random packet faults since [`Self::record`].
    recorded: Option<Vec<(PacketName, PacketFault)>>,
    pub(crate) packets: Slab<Packet<M>>,
    /// The packets that [`Self::delay`] holds back.
    delayed: Vec<PacketName>,
    /// The packets held back, in order of sending for each link.
    held: Vec<usize>,
}

/// The lanes of a packet's dice.
mod lane {
    pub(super) const LOSS: u64 = 0;
    pub(super) const DUPLICATE: u64 = 1;
    /// Four lanes for each copy.
    pub(super) const DELAY: u64 = 2;
    pub(super) const DELAY_LANES: u64 = 4;
}

impl<M> Network<M> {
    /// A network of `node_count` nodes with the rates `base`, for `kind_count` kinds of messages.
    pub(crate) fn new(seed: Seed, node_count: u8, kind_count: usize, base: LinkRates) -> Self {
        let link_count = usize::from(node_count) * usize::from(node_count);
        Self {
            node_count,
            base,
            links: vec![Link { cuts: 0, held: 0, rates: base }; link_count],
            faults: Vec::new(),
            next_fault_id: 0,
            keyed: Keyed::new(seed, "packet"),
            occurrences: OccurrenceCounter::new(link_count * kind_count),
            kind_count,
            listed: BTreeSet::new(),
            overrides: PacketOverrides::default(),
            recorded: None,
            packets: Slab::new(),
            delayed: Vec::new(),
            held: Vec::new(),
        }
    }

    /// Draws the outcomes of later packets from another seed.
    pub(crate) fn reseed(&mut self, seed: Seed) {
        self.keyed = Keyed::new(seed, "packet");
    }

    /// Leaves out a random half of the listed faults of single packets.
    pub(crate) fn omit_packet_faults(&mut self, seed: Seed) {
        self.overrides.halve(&mut seed.stream("omitted packet faults"));
    }

    fn link(&self, from: NodeIndex, to: NodeIndex) -> usize {
        from.index() * usize::from(self.node_count) + to.index()
    }

    /// Names a packet and draws its dice.
    pub(crate) fn pack(
        &mut self,
        now: Time,
        from: NodeIndex,
        to: NodeIndex,
        message: M,
        MessageInfo { kind, identity, digest, .. }: MessageInfo,
    ) -> (Packet<M>, Dice) {
        assert!(usize::from(kind) < self.kind_count);
        let link_and_kind = u64::from_le_bytes([from.number(), to.number(), kind, 0, 0, 0, 0, 0]);
        let hashed = self.keyed.name(link_and_kind, identity);
        let stream = self.link(from, to) * self.kind_count + usize::from(kind);
        let nth = self.occurrences.count(stream, identity);
        let name = PacketName { from, to, kind, identity, nth };
        (Packet { name, copy: 0, sent: now, digest, message }, Dice::of(hashed, nth))
    }

    /// Routes a packet that is sent `now`. Unless `resent_after` is zero, it is late instead of
    /// lost.
    pub(crate) fn route(
        &mut self,
        now: Time,
        name: &PacketName,
        dice: Dice,
        resent_after: Span,
    ) -> Route {
        if name.from == name.to {
            let arrives = now.plus(LOOPBACK);
            return Route::Carry { arrives, late: Span::ZERO, copy_arrives: None };
        }

        let Link { cuts, held, rates } = self.links[self.link(name.from, name.to)];
        if cuts > 0 {
            return Route::Drop(Dropped::Cut);
        }
        if self.listed.contains(name) {
            return Route::Drop(Dropped::Listed);
        }

        let decision = self.overrides.of(name);
        let is_lost_at_random = rates.loss_ppm > 0 && dice.chance_ppm(lane::LOSS, rates.loss_ppm);
        let is_lost = is_lost_at_random || decision.is_lost;
        if is_lost {
            self.record_fault(name, PacketFault::Lost);
            if resent_after == Span::ZERO {
                return Route::Drop(Dropped::Lost);
            }
        }
        if held >> name.kind & 1 == 1 {
            return Route::Hold;
        }

        let (latency, late) = delay(&rates, dice, 0);
        let late = late.plus(decision.late);
        if late > Span::ZERO {
            self.record_fault(name, PacketFault::Late { by: late });
        }
        // The time to resend is added after recording, because the recorded loss implies it.
        let late = if is_lost { late.plus(resent_after) } else { late };

        let is_copied =
            rates.duplicate_ppm > 0 && dice.chance_ppm(lane::DUPLICATE, rates.duplicate_ppm);
        let copy_arrives = if is_copied || decision.copy_late.is_some() {
            let (latency, late) = delay(&rates, dice, 1);
            let late = late.plus(decision.copy_late.unwrap_or_default());
            self.record_fault(name, PacketFault::Twice { late });
            Some(now.plus(latency.plus(late)))
        } else {
            None
        };
        Route::Carry { arrives: now.plus(latency.plus(late)), late, copy_arrives }
    }

    /// Whether the link `from` one node `to` another is cut.
    #[must_use]
    pub fn is_cut(&self, from: NodeIndex, to: NodeIndex) -> bool {
        self.links[self.link(from, to)].cuts > 0
    }

    /// The packets under way, including those held back, in no particular order.
    pub fn in_flight(&self) -> impl Iterator<Item = &Packet<M>> {
        self.packets.iter().map(|(_, packet)| packet)
    }

    pub(crate) fn hold(&mut self, packet: usize) {
        self.held.push(packet);
    }

    /// Loses the packet with this name if it is ever sent.
    pub fn lose(&mut self, name: PacketName) {
        self.listed.insert(name);
    }

    /// Applies a fault to the packet with this name if it is ever sent, in addition to the rates.
    pub fn decide(&mut self, name: PacketName, fault: PacketFault) {
        self.overrides.add(name, fault);
    }

    /// Starts to record random packet faults for [`Self::take_recorded`].
    pub fn record(&mut self) {
        self.recorded = Some(Vec::new());
    }

    /// The random packet faults since [`Self::record`], in order. With them a run can be repeated
    /// without rates.
    pub fn take_recorded(&mut self) -> Vec<(PacketName, PacketFault)> {
        self.recorded.take().unwrap_or_default()
    }

    fn record_fault(&mut self, name: &PacketName, fault: PacketFault) {
        if let Some(recorded) = &mut self.recorded {
            recorded.push((*name, fault));
        }
    }

    /// Cuts links until [`Self::lift`]. Packets under way are dropped on arrival.
    pub fn cut(
        &mut self,
        links: impl IntoIterator<Item = (NodeIndex, NodeIndex)>,
    ) -> NetworkFaultId {
        self.add_fault(links, NetworkFault::Cut)
    }

    /// Holds back packets of `kinds` that are sent from now on, until [`Self::lift`]. Bit `n`
    /// stands for kind `n`.
    pub fn hold_back(
        &mut self,
        links: impl IntoIterator<Item = (NodeIndex, NodeIndex)>,
        kinds: u64,
    ) -> NetworkFaultId {
        self.add_fault(links, NetworkFault::Hold { kinds })
    }

    /// Delays a packet under way until [`Self::lift`], together with its duplicate. Returns `None`
    /// if it isn't under way.
    pub fn delay(&mut self, name: PacketName) -> Option<NetworkFaultId> {
        let is_under_way = self.packets.iter().any(|(_, packet)| packet.name == name);
        is_under_way.then(|| self.add_fault([], NetworkFault::Delay(name)))
    }

    /// Whether [`Self::delay`] holds back this packet.
    #[inline]
    pub(crate) fn is_delayed(&self, name: &PacketName) -> bool {
        !self.delayed.is_empty() && self.delayed.contains(name)
    }

    /// Changes the rates of links until [`Self::lift`]. Later changes are applied after earlier
    /// ones.
    pub fn change_rates(
        &mut self,
        links: impl IntoIterator<Item = (NodeIndex, NodeIndex)>,
        change: RateChange,
    ) -> NetworkFaultId {
        self.add_fault(links, NetworkFault::Rates(change))
    }

    fn add_fault(
        &mut self,
        links: impl IntoIterator<Item = (NodeIndex, NodeIndex)>,
        fault: NetworkFault,
    ) -> NetworkFaultId {
        let id = NetworkFaultId(self.next_fault_id);
        self.next_fault_id += 1;
        let mut links: Vec<usize> = links
            .into_iter()
            .filter(|(from, to)| from != to)
            .map(|(from, to)| self.link(from, to))
            .collect();
        // A link that is listed twice must not get a rate change twice.
        links.sort_unstable();
        links.dedup();
        self.faults.push(ActiveFault { id, links, fault });
        self.recompute_links();
        id
    }

    /// Ends a fault. `release` gets the packets that no other fault holds back, in order of
    /// sending.
    ///
    /// Returns false if the fault had ended before.
    pub(crate) fn lift(
        &mut self,
        id: NetworkFaultId,
        mut release: impl FnMut(usize, Span),
    ) -> bool {
        let Some(index) = self.faults.iter().position(|active| active.id == id) else {
            return false;
        };
        self.faults.remove(index);
        self.recompute_links();

        let mut held = std::mem::take(&mut self.held);
        held.retain(|slot| {
            let name = &self.packets[*slot].name;
            let link = &self.links[self.link(name.from, name.to)];
            let stays = link.held >> name.kind & 1 == 1 || self.is_delayed(name);
            if !stays {
                release(*slot, link.rates.latency);
            }
            stays
        });
        self.held = held;
        true
    }

    /// The active faults.
    pub(crate) fn active_faults(&self) -> Vec<NetworkFaultId> {
        self.faults.iter().map(|active| active.id).collect()
    }

    /// Recomputes each link from the base rates and all active faults.
    fn recompute_links(&mut self) {
        self.links.fill(Link { cuts: 0, held: 0, rates: self.base });
        self.delayed.clear();
        for ActiveFault { links, fault, .. } in &self.faults {
            if let NetworkFault::Delay(name) = fault {
                self.delayed.push(*name);
            }
            for link in links {
                let link = &mut self.links[*link];
                match fault {
                    NetworkFault::Cut => link.cuts += 1,
                    NetworkFault::Hold { kinds } => link.held |= kinds,
                    NetworkFault::Rates(change) => change.apply(&mut link.rates),
                    NetworkFault::Delay(_) => {}
                }
            }
        }
    }
}

/// The latency of a packet from a node to itself.
const LOOPBACK: Span = Span::from_us(1);

/// The usual latency of a copy, and its additional delay from the tail.
fn delay(rates: &LinkRates, dice: Dice, copy: u64) -> (Span, Span) {
    let first = lane::DELAY + copy * lane::DELAY_LANES;
    let jitter = Span::from_ns(dice.up_to(first, rates.jitter.as_ns()));
    let latency = rates.latency.plus(jitter);
    if rates.tail_ppm == 0 || !dice.chance_ppm(first + 1, rates.tail_ppm) {
        return (latency, Span::ZERO);
    }
    // A uniform draw below the whole tail, half of it, a quarter and so on, with equal chances.
    let halvings = dice.up_to(first + 2, TAIL_HALVINGS_MAX);
    (latency, Span::from_ns(dice.up_to(first + 3, rates.tail.as_ns() >> halvings)))
}

const TAIL_HALVINGS_MAX: u64 = 7;
