//! Prepares a new world for a scenario.
//!
//! A system's runner builds a world from the result of `setup`, and calls `prepare` before the
//! first event. The scenario's steps are not applied here: they follow during the run.

use super::Controls;
use crate::engine::random::Keyed;
use crate::engine::world::Setup;
use crate::engine::{Kinds, NodeSet, Observer, Process, Seed, World};
use crate::scenario::{Clocks, Scenario};
use crate::sut::{Cluster as _, SystemUnderTest};

/// The parameters of the scenario's world, for a run with at most `events_max` events.
#[must_use]
pub fn setup<G: SystemUnderTest>(
    scenario: &Scenario<G>,
    controls: &Controls,
    events_max: u64,
) -> Setup {
    let servers = scenario.cluster.servers();
    Setup {
        nodes: servers + scenario.cluster.clients(),
        links: scenario.network,
        disks: scenario.disk,
        uptime: scenario.clock.uptime,
        events_max,
        mutation: controls.mutation.map(|mutation| (mutation, NodeSet::first(servers))),
    }
}

/// Applies the packet faults and the clock errors of `scenario`. The network records each packet
/// fault if `controls` ask for that.
///
/// # Panics
///
/// When the skew is a million parts per million or more. Validation refuses that.
pub fn prepare<G: SystemUnderTest, O: Observer<G::Node>>(
    scenario: &Scenario<G>,
    world: &mut World<G::Node, O>,
    controls: &Controls,
) {
    let names = scenario.names();
    let kinds = Kinds::of::<G::Node>();
    for named in &scenario.packet_faults {
        // The shrinker may have removed the node.
        if let Some(packet) = named.packet(names, kinds) {
            world.network_mut().decide(packet, named.fault);
        }
    }
    if controls.recorded.is_some() {
        world.network_mut().record();
    }
    set_clocks(scenario.seed, &scenario.clock, world);
}

/// Draws the error of each clock within `clocks`.
fn set_clocks<P: Process, O: Observer<P>>(seed: Seed, clocks: &Clocks, world: &mut World<P, O>) {
    let keyed = Keyed::new(seed, "clock");
    for node in world.nodes() {
        let dice = keyed.dice(u64::from(node.number()), 0);
        let draw_signed = |lane, bound: u64| {
            // Twice the bound must fit into a signed number.
            let bound = bound.min(i64::MAX.unsigned_abs() / 2);
            let drawn = dice.up_to(lane, 2 * bound);
            drawn.cast_signed() - bound.cast_signed()
        };
        let skew = draw_signed(0, clocks.skew_ppm.into());
        if skew != 0 {
            world.set_skew(node, i32::try_from(skew).expect("a skew is below a million"));
        }
        world.jump_wall_clock(node, draw_signed(1, clocks.wall_offset.as_ns()));
    }
}
