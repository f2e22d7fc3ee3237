//! Starts and ends faults in a simulated world.
//!
//! The driver of a run calls [`Injector::inject`] when a step is due, and [`Injector::end`] when
//! its duration is over. For each active fault, the injector keeps an `Undo` that says how to end
//! it.
//!
//! Faults may overlap, so ending one cannot simply restore the earlier state. A node boots only
//! when no fault keeps it down, and disk and clock settings are recomputed from all active faults.
//! Faults of Linux machines, such as `kill`, are forwarded to the node as an [`Intervention`].

use std::sync::Arc;

use super::fault::Fault;
use super::plan::number_of;
use super::selector::{Resolver, Selector, TriggerContext};
use crate::engine::clock::STOPPED;
use crate::engine::disk::{DiskFault, Disks as _, HUNG, ORDINARY};
use crate::engine::{
    DiskFailureMode, Intervention, Network, NetworkFaultId, NodeIndex, NodeSet, NodeState,
    Observer, PacketName, Process, RateChange, Span, WallTime, World, WriteFault, Zone,
};

/// The limits of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The servers that the limit applies to.
    pub servers: NodeSet,
    /// The maximum number of servers that [`Fault::Crash`] may keep down at a time.
    pub down_max: u32,
}

/// Identifies an active fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultId(u32);

/// The reason why a fault had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Skipped {
    /// A selector matched no node.
    NoNode,
    /// Too many servers would be down: see [`Limits`].
    TooManyDown,
    /// No selected node was in a state that the fault changes. For example, all were down before a
    /// crash.
    NoEffect,
    /// The disk had no write or sector that may have this fault.
    NotPermitted,
}

impl Skipped {
    /// The reason in words.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::NoNode => "no node matched",
            Self::TooManyDown => "too many servers would have been down",
            Self::NoEffect => "nothing would have changed",
            Self::NotPermitted => "the budget or the state of the disk ruled it out",
        }
    }
}

/// How to end a fault.
#[derive(Clone, Debug)]
enum Undo {
    /// The nodes stay down.
    Down(NodeSet),
    /// The nodes were told that they will restart, which takes some time.
    Drained(NodeSet, Span),
    /// The machines wait for this intervention, which takes back an earlier one.
    Intervened(NodeSet, Intervention),
    Network(NetworkFaultId),
    /// The fault is outside of the world. The monitor of the run begins and ends it.
    External,
    /// With the only slow zone, if any, and the latency in percent of the usual one.
    SlowDisk(NodeSet, Option<Zone>, u64),
    /// With the additional time of each step.
    SlowProcess(NodeSet, Span),
    /// With the error of the clock in parts per million.
    Skew(NodeSet, i32),
    Paused(NodeSet),
    Asleep(NodeSet),
    DiskFailureMode(NodeSet, DiskFailureMode),
}

impl Undo {
    /// Whether [`Injector::set_disks_and_clocks`] starts and ends the fault.
    const fn is_about_disk_or_clock(&self) -> bool {
        match self {
            Self::SlowDisk(..)
            | Self::SlowProcess(..)
            | Self::Skew(..)
            | Self::Asleep(_)
            | Self::DiskFailureMode(..) => true,
            Self::Down(_)
            | Self::Drained(..)
            | Self::Intervened(..)
            | Self::Network(_)
            | Self::External
            | Self::Paused(_) => false,
        }
    }
}

/// The active faults of a world.
#[derive(Clone, Debug)]
pub struct Injector {
    limits: Limits,
    /// The active faults, in the order in which they started.
    active: Vec<(FaultId, Undo)>,
    next_id: u32,
}

/// A fault that has taken effect.
struct Started {
    /// `None` for an instant fault.
    undo: Option<Undo>,
    affected: NodeSet,
}

impl Started {
    const fn instant(affected: NodeSet) -> Self {
        Self { undo: None, affected }
    }

    const fn lasting(undo: Undo, affected: NodeSet) -> Self {
        Self { undo: Some(undo), affected }
    }
}

/// The context in which a fault starts.
struct Injection<'a, P: Process, O: Observer<P>, R> {
    world: &'a mut World<P, O>,
    context: &'a TriggerContext,
    resolver: &'a mut R,
}

impl<P: Process, O: Observer<P>, R: Resolver<P, O>> Injection<'_, P, O, R> {
    /// The selected nodes, at least one.
    fn select(&mut self, selector: &Selector) -> Result<NodeSet, Skipped> {
        let nodes = selector.resolve(self.world, self.context, self.resolver);
        if nodes.is_empty() { Err(Skipped::NoNode) } else { Ok(nodes) }
    }

    fn partition(&mut self, sides: &[Vec<Selector>]) -> Result<Started, Skipped> {
        let mut all = NodeSet::EMPTY;
        let mut cut_links = Vec::new();
        for side in sides {
            // A node that selectors put on two sides belongs to the first one.
            let side = side.iter().fold(NodeSet::EMPTY, |side, word| {
                side.union(word.resolve(self.world, self.context, self.resolver))
            });
            let side = side.difference(all);
            cut_links.extend(links(all, side).chain(links(side, all)));
            all = all.union(side);
        }
        if cut_links.is_empty() {
            return Err(Skipped::NoNode);
        }
        Ok(Started::lasting(Undo::Network(self.world.network_mut().cut(cut_links)), all))
    }

    /// Applies a network fault to all links between two sets of nodes.
    fn on_links(
        &mut self,
        from: &Selector,
        to: &Selector,
        act: impl FnOnce(&mut Network<P::Message>, Vec<(NodeIndex, NodeIndex)>) -> NetworkFaultId,
    ) -> Result<Started, Skipped> {
        let from = self.select(from)?;
        let to = self.select(to)?;
        let id = act(self.world.network_mut(), links(from, to).collect());
        Ok(Started::lasting(Undo::Network(id), from.union(to)))
    }

    fn isolate(&mut self, node: &Selector) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let others = NodeSet::first(self.world.setup().nodes).difference(nodes);
        let id = self.world.network_mut().cut(links(nodes, others).chain(links(others, nodes)));
        Ok(Started::lasting(Undo::Network(id), nodes))
    }

    fn heal(&mut self) -> Started {
        self.world.heal_network();
        Started::instant(NodeSet::first(self.world.setup().nodes))
    }

    fn lose(
        &mut self,
        from: &Selector,
        to: &Selector,
        kind: &str,
        identity: u64,
        nth: u32,
    ) -> Result<Started, Skipped> {
        let from = self.select(from)?;
        let to = self.select(to)?;
        let kind = number_of(P::MESSAGE_KINDS, kind).expect("plans are checked before they run");
        for (from, to) in links(from, to) {
            self.world.network_mut().lose(PacketName { from, to, kind, identity, nth });
        }
        Ok(Started::instant(from.union(to)))
    }

    /// Delays the packet that the step waited for.
    fn delay(&mut self) -> Result<Started, Skipped> {
        let packet = self
            .context
            .observation
            .and_then(|observation| observation.packet)
            .ok_or(Skipped::NoNode)?;
        let id = self.world.network_mut().delay(packet).ok_or(Skipped::NoEffect)?;
        let ends = NodeSet::only(packet.from).union(NodeSet::only(packet.to));
        Ok(Started::lasting(Undo::Network(id), ends))
    }

    /// Pauses processes. `fault` says whether their machines sleep.
    fn pause(&mut self, node: &Selector, fault: &Fault) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let is_asleep = matches!(fault, Fault::Sleep { .. });
        let can_freeze = |node| self.world.process(node).is_some_and(P::can_freeze);
        if !is_asleep && nodes.iter().all(can_freeze) {
            intervene(nodes, Intervention::Freeze, self.world);
            return Ok(Started::lasting(Undo::Intervened(nodes, Intervention::Thaw), nodes));
        }
        for node in nodes.iter() {
            self.world.pause(node);
        }
        let undo = if is_asleep { Undo::Asleep(nodes) } else { Undo::Paused(nodes) };
        Ok(Started::lasting(undo, nodes))
    }

    fn drain(&mut self, node: &Selector, down: Span) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let notified: NodeSet = nodes.iter().filter(|node| self.world.drain(*node)).collect();
        if notified.is_empty() {
            Err(Skipped::NoEffect)
        } else {
            Ok(Started::lasting(Undo::Drained(notified, down), notified))
        }
    }

    fn intervene(
        &mut self,
        node: &Selector,
        intervention: Intervention,
    ) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let nodes: NodeSet =
            nodes.iter().filter(|node| self.world.intervene(*node, intervention.clone())).collect();
        let undo = intervention.end().map(|end| Undo::Intervened(nodes, end));
        if nodes.is_empty() {
            Err(Skipped::NoEffect)
        } else {
            Ok(Started { undo, affected: nodes })
        }
    }

    /// Applies a fault to one zone of each selected disk.
    fn on_disks(
        &mut self,
        node: &Selector,
        zone: &str,
        mut act: impl FnMut(&mut World<P, O>, NodeIndex, Zone) -> bool,
    ) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let zone = zone_named::<P>(zone);
        let affected: NodeSet = nodes.iter().filter(|node| act(self.world, *node, zone)).collect();
        if affected.is_empty() {
            Err(Skipped::NotPermitted)
        } else {
            Ok(Started::instant(affected))
        }
    }

    fn on_whole_disks(
        &mut self,
        node: &Selector,
        act: impl Fn(&mut World<P, O>, NodeIndex) -> bool,
    ) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        let affected: NodeSet = nodes.iter().filter(|node| act(self.world, *node)).collect();
        if affected.is_empty() {
            Err(Skipped::NotPermitted)
        } else {
            Ok(Started::instant(affected))
        }
    }

    fn inject_into_disks(&mut self, node: &Selector, fault: DiskFault) -> Result<Started, Skipped> {
        self.on_whole_disks(node, |world, node| world.inject_disk_fault(node, fault))
    }

    /// Starts a disk fault.
    #[expect(clippy::too_many_lines, reason = "one arm for each fault")]
    fn on_disk(&mut self, fault: &Fault) -> Result<Started, Skipped> {
        let dice = self.context.dice;
        let mode = DiskFailureMode::default();
        let mut failing =
            |node, mode| self.lasting(node, |nodes| Undo::DiskFailureMode(nodes, mode));
        match fault {
            Fault::Rot { node, zone, target, how } => {
                self.on_disks(node, zone, |world, node, zone| {
                    let fault = DiskFault::Corrupt { zone, target: *target, how: *how, dice };
                    world.inject_disk_fault(node, fault)
                })
            }
            Fault::LoseWrite { node, zone } => self.on_disks(node, zone, |world, node, zone| {
                world.inject_disk_fault(node, DiskFault::NewestWrite(zone, WriteFault::Lost))
            }),
            Fault::MisdirectWrite { node, zone } => {
                self.on_disks(node, zone, |world, node, zone| {
                    let fault = DiskFault::NewestWrite(zone, WriteFault::Misdirected);
                    world.inject_disk_fault(node, fault)
                })
            }
            Fault::FailFlush { node } => self.on_whole_disks(node, |world, node| {
                world.intervene(node, Intervention::FailFlush)
                    || world.inject_disk_fault(node, DiskFault::FailFlush)
            }),
            Fault::WipeDisk { node } => self.inject_into_disks(node, DiskFault::Wipe),
            Fault::ReplaceDisk { node } => self.inject_into_disks(node, DiskFault::Replace),
            Fault::CopyDisk { node } => self.inject_into_disks(node, DiskFault::Copy),
            Fault::RestoreDisk { node } => self.inject_into_disks(node, DiskFault::Restore),
            Fault::WriteError { node } => {
                failing(node, DiskFailureMode { writes: Some(WriteFault::Failed), ..mode })
            }
            Fault::FullDisk { node, free } => {
                let free = free.unwrap_or(0);
                failing(node, DiskFailureMode { writes: Some(WriteFault::Full), free, ..mode })
            }
            Fault::ReadError { node } => failing(node, DiskFailureMode { reads: true, ..mode }),
            Fault::Misread { node } => failing(node, DiskFailureMode { misreads: true, ..mode }),
            Fault::Crash { .. }
            | Fault::Restart { .. }
            | Fault::Drain { .. }
            | Fault::PowerLoss { .. }
            | Fault::Partition { .. }
            | Fault::Cut { .. }
            | Fault::Isolate { .. }
            | Fault::Heal {}
            | Fault::Wait {}
            | Fault::Rates { .. }
            | Fault::Hold { .. }
            | Fault::Lose { .. }
            | Fault::DelayPacket {}
            | Fault::SlowDisk { .. }
            | Fault::HangDisk { .. }
            | Fault::SlowProcess { .. }
            | Fault::Skew { .. }
            | Fault::WallAhead { .. }
            | Fault::WallBack { .. }
            | Fault::WallSet { .. }
            | Fault::Pause { .. }
            | Fault::Kill { .. }
            | Fault::KillProcess { .. }
            | Fault::Terminate { .. }
            | Fault::Upgrade { .. }
            | Fault::Stall { .. }
            | Fault::Schedule { .. }
            | Fault::BitRot { .. }
            | Fault::Outage { .. }
            | Fault::SlowDns { .. }
            | Fault::FailDns { .. }
            | Fault::MoveName { .. }
            | Fault::FailHttp { .. }
            | Fault::FailJob { .. }
            | Fault::SkipTime { .. }
            | Fault::DropIdle { .. }
            | Fault::Sleep { .. } => unreachable!("the caller passes only disk faults"),
        }
    }

    fn slow_disk(
        &mut self,
        node: &Selector,
        zone: Option<&str>,
        percent: u64,
    ) -> Result<Started, Skipped> {
        let zone = zone.map(zone_named::<P>);
        self.lasting(node, |nodes| Undo::SlowDisk(nodes, zone, percent))
    }

    /// Starts a fault that [`Injector::set_disks_and_clocks`] puts into effect.
    fn lasting(
        &mut self,
        node: &Selector,
        undo: impl FnOnce(NodeSet) -> Undo,
    ) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        Ok(Started::lasting(undo(nodes), nodes))
    }

    /// Sets the wall clocks of some nodes, given their old values.
    fn set_wall_clocks(
        &mut self,
        node: &Selector,
        change: impl Fn(WallTime) -> WallTime,
    ) -> Result<Started, Skipped> {
        let nodes = self.select(node)?;
        for node in nodes.iter() {
            self.world.set_wall_clock(node, change(self.world.wall_time(node)));
        }
        Ok(Started::instant(nodes))
    }
}

impl Injector {
    /// An injector without active faults.
    #[must_use]
    pub const fn new(limits: Limits) -> Self {
        Self { limits, active: Vec::new(), next_id: 0 }
    }

    /// Forgets all faults, for a new run.
    pub fn reset(&mut self, limits: Limits) {
        self.limits = limits;
        self.active.clear();
        self.next_id = 0;
    }

    /// Whether an active fault keeps the node down.
    #[must_use]
    pub fn is_kept_down(&self, node: NodeIndex) -> bool {
        self.active.iter().any(|(_, undo)| matches!(undo, Undo::Down(down) if down.contains(node)))
    }

    /// Starts `fault`. Returns its id for [`Self::end`], unless it is instant, and the affected
    /// nodes.
    ///
    /// # Errors
    /// The reason why it had no effect.
    ///
    /// # Panics
    /// If the fault names an unknown kind of message: see [`Fault::check`].
    #[expect(clippy::too_many_lines, reason = "one arm for each fault")]
    pub fn inject<P: Process, O: Observer<P>, R: Resolver<P, O>>(
        &mut self,
        world: &mut World<P, O>,
        fault: &Fault,
        context: &TriggerContext,
        resolver: &mut R,
    ) -> Result<(Option<FaultId>, NodeSet), Skipped> {
        let mut injection = Injection { world, context, resolver };
        let Started { undo, affected } = match fault {
            Fault::Crash { node } => self.crash(injection.select(node)?, injection.world)?,
            Fault::PowerLoss { nodes } => power_loss(injection.select(nodes)?, injection.world)?,
            Fault::Restart { node } => {
                Started::instant(self.restart(injection.select(node)?, injection.world)?)
            }
            Fault::Drain { node, down } => injection.drain(node, *down)?,
            Fault::Partition { sides } => injection.partition(sides)?,
            Fault::Cut { from, to } => {
                injection.on_links(from, to, |network, links| network.cut(links))?
            }
            Fault::Isolate { node } => injection.isolate(node)?,
            Fault::Heal {} => injection.heal(),
            Fault::Wait {} => Started::instant(NodeSet::EMPTY),
            Fault::Rates { from, to, change } => {
                injection
                    .on_links(from, to, |network, links| network.change_rates(links, *change))?
            }
            Fault::Hold { from, to, kinds } => {
                let kinds = kind_mask::<P>(kinds);
                injection.on_links(from, to, |network, links| network.hold_back(links, kinds))?
            }
            Fault::Lose { from, to, kind, identity, nth } => {
                injection.lose(from, to, kind, *identity, *nth)?
            }
            Fault::DelayPacket {} => injection.delay()?,
            Fault::SlowDisk { node, percent, zone } => {
                injection.slow_disk(node, zone.as_deref(), (*percent).into())?
            }
            Fault::HangDisk { node, zone } => injection.slow_disk(node, zone.as_deref(), HUNG)?,
            Fault::SlowProcess { node, step } => {
                injection.lasting(node, |nodes| Undo::SlowProcess(nodes, *step))?
            }
            Fault::Skew { node, ppm } => {
                injection.lasting(node, |nodes| Undo::Skew(nodes, *ppm))?
            }
            Fault::WallAhead { node, by } => {
                injection.set_wall_clocks(node, |wall| wall.plus(*by))?
            }
            Fault::WallBack { node, by } => {
                injection.set_wall_clocks(node, |wall| wall.minus(*by))?
            }
            Fault::WallSet { node, to } => {
                injection.set_wall_clocks(node, |_| WallTime::ZERO.plus(*to))?
            }
            Fault::Pause { node } | Fault::Sleep { node } => injection.pause(node, fault)?,
            Fault::Kill { node } => injection.intervene(node, Intervention::Kill)?,
            &Fault::KillProcess { ref node, nth } => {
                injection.intervene(node, Intervention::KillProcess { nth })?
            }
            Fault::Terminate { node, recreate } => injection.intervene(node, stop(*recreate))?,
            Fault::Upgrade { node } => injection.intervene(node, Intervention::Upgrade)?,
            Fault::Stall { node, .. } | Fault::Schedule { node, .. } => {
                injection.intervene(node, on_threads(fault))?
            }
            Fault::BitRot { node, seed } => {
                injection.intervene(node, Intervention::Decay { seed: *seed })?
            }
            &Fault::Outage { ref node, silent } => {
                injection.intervene(node, Intervention::Outage { silent })?
            }
            Fault::SlowDns { node, .. }
            | Fault::FailDns { node, .. }
            | Fault::FailHttp { node, .. }
            | Fault::FailJob { node, .. } => {
                Started::lasting(Undo::External, injection.select(node)?)
            }
            Fault::SkipTime { .. } => {
                injection.intervene(&Selector::all(), Intervention::SkipTime)?
            }
            &Fault::DropIdle { ref node, timeout, blackhole } => {
                injection.intervene(node, Intervention::DropIdle { timeout, blackhole })?
            }
            Fault::MoveName { to, .. } => Started::instant(injection.select(to)?),
            Fault::Rot { .. }
            | Fault::LoseWrite { .. }
            | Fault::MisdirectWrite { .. }
            | Fault::FailFlush { .. }
            | Fault::WriteError { .. }
            | Fault::ReadError { .. }
            | Fault::Misread { .. }
            | Fault::FullDisk { .. }
            | Fault::WipeDisk { .. }
            | Fault::ReplaceDisk { .. }
            | Fault::CopyDisk { .. }
            | Fault::RestoreDisk { .. } => injection.on_disk(fault)?,
        };
        Ok((self.activate(world, undo, affected), affected))
    }

    /// Remembers how to end a fault that lasts.
    fn activate<P: Process, O: Observer<P>>(
        &mut self,
        world: &mut World<P, O>,
        undo: Option<Undo>,
        nodes: NodeSet,
    ) -> Option<FaultId> {
        let undo = undo?;
        let changes_settings = undo.is_about_disk_or_clock();
        let id = FaultId(self.next_id);
        self.next_id += 1;
        self.active.push((id, undo));

        if changes_settings {
            self.set_disks_and_clocks(world, nodes);
        }
        Some(id)
    }

    fn crash<P: Process, O: Observer<P>>(
        &self,
        nodes: NodeSet,
        world: &mut World<P, O>,
    ) -> Result<Started, Skipped> {
        let down = NodeSet::first(world.setup().nodes).difference(world.alive());
        let servers_down = down.union(nodes).intersection(self.limits.servers);
        let newly_down = servers_down.difference(down);
        // A power loss may have exceeded the limit already. A client can still crash then.
        if !newly_down.is_empty() && servers_down.count() > self.limits.down_max {
            return Err(Skipped::TooManyDown);
        }
        power_loss(nodes, world)
    }

    fn restart<P: Process, O: Observer<P>>(
        &mut self,
        nodes: NodeSet,
        world: &mut World<P, O>,
    ) -> Result<NodeSet, Skipped> {
        for (_, undo) in &mut self.active {
            if let Undo::Down(down) = undo {
                *down = down.difference(nodes);
            }
        }
        let restarted: NodeSet = nodes.iter().filter(|node| world.restart(*node)).collect();
        if restarted.is_empty() { Err(Skipped::NoEffect) } else { Ok(restarted) }
    }

    /// Ends a fault. The effects of other active faults remain.
    pub fn end<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>, fault: FaultId) {
        let Some(index) = self.active.iter().position(|(id, _)| *id == fault) else { return };
        let (_, undo) = self.active.remove(index);
        match undo {
            Undo::Down(nodes) => self.boot(nodes, Span::ZERO, world),
            // The limit of crashes applies to planned restarts too.
            Undo::Drained(nodes, down) => {
                if self.crash(nodes, world).is_ok() {
                    self.boot(nodes, down, world);
                }
            }
            Undo::Intervened(nodes, end) => intervene(nodes, end, world),
            Undo::External => {}
            Undo::Network(id) => {
                world.lift(id);
            }
            Undo::SlowDisk(nodes, ..)
            | Undo::SlowProcess(nodes, _)
            | Undo::Skew(nodes, _)
            | Undo::DiskFailureMode(nodes, _) => {
                self.set_disks_and_clocks(world, nodes);
            }
            Undo::Paused(nodes) => {
                for node in nodes.iter() {
                    world.resume(node);
                }
            }
            Undo::Asleep(nodes) => {
                self.set_disks_and_clocks(world, nodes);
                for node in nodes.iter() {
                    world.resume(node);
                }
            }
        }
    }

    /// Boots the nodes that no active fault keeps down.
    fn boot<P: Process, O: Observer<P>>(
        &self,
        nodes: NodeSet,
        duration: Span,
        world: &mut World<P, O>,
    ) {
        for node in nodes.iter().filter(|node| !self.is_kept_down(*node)) {
            world.restart_after(node, duration);
        }
    }

    /// Sets disks and clocks of `nodes` to the state that the active faults require. The latest
    /// fault wins.
    fn set_disks_and_clocks<P: Process, O: Observer<P>>(
        &self,
        world: &mut World<P, O>,
        nodes: NodeSet,
    ) {
        for node in nodes.iter() {
            let mut skew_ppm = 0;
            let mut fails = DiskFailureMode::default();
            let mut step_cost = Span::ZERO;
            let mut is_asleep = false;
            let mut percent = ORDINARY;
            world.disk_mut().set_slowness(node, None, percent);

            for (_, undo) in &self.active {
                match undo {
                    Undo::SlowDisk(nodes, zone, slow) if nodes.contains(node) => {
                        world.disk_mut().set_slowness(node, *zone, *slow);
                        percent = *slow;
                    }
                    Undo::SlowProcess(nodes, cost) if nodes.contains(node) => step_cost = *cost,
                    Undo::Skew(nodes, skew) if nodes.contains(node) => skew_ppm = *skew,
                    Undo::Asleep(nodes) if nodes.contains(node) => is_asleep = true,
                    Undo::DiskFailureMode(nodes, failing) if nodes.contains(node) => {
                        fails = fails.and(*failing);
                    }
                    Undo::SlowDisk(..)
                    | Undo::SlowProcess(..)
                    | Undo::Skew(..)
                    | Undo::Asleep(_)
                    | Undo::DiskFailureMode(..)
                    | Undo::Down(_)
                    | Undo::Drained(..)
                    | Undo::Intervened(..)
                    | Undo::Network(_)
                    | Undo::External
                    | Undo::Paused(_) => {}
                }
            }

            let skew_ppm = if is_asleep { STOPPED } else { skew_ppm };
            world.disk_mut().set_failing(node, fails);
            world.intervene(node, Intervention::Disk { percent, failure: fails });
            world.set_step_cost(node, step_cost);
            if world.skew_ppm(node) != skew_ppm {
                world.set_skew(node, skew_ppm);
            }
        }
    }

    /// Ends all faults of the nodes `healed` for good, and cuts them off from all others.
    ///
    /// All of them run, with healthy links and no new disk faults. Corrupt sectors stay corrupt.
    /// Other nodes keep their faults.
    pub fn heal<P: Process, O: Observer<P>>(&mut self, world: &mut World<P, O>, healed: NodeSet) {
        world.heal_network();
        self.active.retain_mut(|(_, undo)| {
            let left = match undo {
                Undo::Network(_) | Undo::External => return false,
                Undo::Paused(nodes) | Undo::Asleep(nodes) => {
                    for node in nodes.intersection(healed).iter() {
                        world.resume(node);
                    }
                    nodes
                }
                Undo::Intervened(nodes, end) => {
                    intervene(nodes.intersection(healed), end.clone(), world);
                    nodes
                }
                Undo::Down(nodes)
                | Undo::Drained(nodes, _)
                | Undo::SlowDisk(nodes, ..)
                | Undo::SlowProcess(nodes, _)
                | Undo::Skew(nodes, _)
                | Undo::DiskFailureMode(nodes, _) => nodes,
            };
            *left = left.difference(healed);
            !left.is_empty()
        });

        self.set_disks_and_clocks(world, healed);
        for node in healed.iter() {
            world.disk_mut().set_healthy(node);
            if world.state(node) == NodeState::Down {
                world.restart(node);
            }
            world.hurry_boot(node);
        }

        let others = NodeSet::first(world.setup().nodes).difference(healed);
        world.network_mut().cut(links(healed, others).chain(links(others, healed)));
        let calm = RateChange {
            loss_ppm: Some(0),
            duplicate_ppm: Some(0),
            tail_ppm: Some(0),
            latency_percent: None,
        };
        world.network_mut().change_rates(links(healed, healed), calm);
    }
}

/// The zone called `name`.
fn zone_named<P: Process>(name: &str) -> Zone {
    Zone(number_of(P::ZONES, name).expect("plans are checked before they run"))
}

/// All links from one set of nodes to another.
fn links(from: NodeSet, to: NodeSet) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
    from.iter().flat_map(move |from| to.iter().map(move |to| (from, to)))
}

fn power_loss<P: Process, O: Observer<P>>(
    nodes: NodeSet,
    world: &mut World<P, O>,
) -> Result<Started, Skipped> {
    let crashed: NodeSet = nodes.iter().filter(|node| world.crash(*node)).collect();
    // The fault also keeps down those nodes that another fault has crashed first.
    if crashed.is_empty() {
        Err(Skipped::NoEffect)
    } else {
        Ok(Started::lasting(Undo::Down(nodes), crashed))
    }
}

fn intervene<P: Process, O: Observer<P>>(
    nodes: NodeSet,
    intervention: Intervention,
    world: &mut World<P, O>,
) {
    for node in nodes.iter() {
        world.intervene(node, intervention.clone());
    }
}

/// A mask with one bit for each of the message kinds `names`. An empty list means all kinds.
fn kind_mask<P: Process>(names: &[String]) -> u64 {
    if names.is_empty() {
        return u64::MAX;
    }
    let mut mask = 0;
    for name in names {
        let kind = number_of(P::MESSAGE_KINDS, name).expect("plans are checked before they run");
        mask |= 1 << kind;
    }
    mask
}

const fn stop(recreate: bool) -> Intervention {
    if recreate { Intervention::Recreate } else { Intervention::Terminate }
}

/// The intervention for a stall or a schedule.
fn on_threads(fault: &Fault) -> Intervention {
    if let Fault::Schedule { points, random_walk, .. } = fault {
        return Intervention::Schedule { points: points[..].into(), random_walk: *random_walk };
    }
    let Fault::Stall { after, span, places, ref at, times, until_overtaken, all_threads, .. } =
        *fault
    else {
        unreachable!("no other fault strikes single threads")
    };
    let at = at.as_deref().map(Arc::from);
    Intervention::Stall { after, span, places, at, times, until_overtaken, all_threads }
}
