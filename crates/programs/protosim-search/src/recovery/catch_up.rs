//! A second fault while a replica catches up.
//!
//! A replica that has missed writes gets a log or a snapshot, and is in an unusual state until it
//! has applied all of that.

use protosim_cluster::config::Config;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::plan::CRASH_POINT;
use protosim_engine::faults::{Selector, Step, Trigger, WorldEventName};

use crate::nemesis::{EVEN_PPM, Plan, apart, event, small};

/// Gives a scenario both faults, if the cluster has several servers and allows that.
pub(super) fn aim(config: &Config, mut scenario: Scenario) -> Option<Scenario> {
    if config.names.servers < 2 {
        return None;
    }
    let mut plan = Plan::new(config, &scenario, "catch-up");
    plan.interrupt_catch_up();
    plan.add_to(&mut scenario);
    (scenario.steps.len() > 1).then_some(scenario)
}

impl Plan<'_> {
    fn interrupt_catch_up(&mut self) {
        let replica = self.server();
        let is_cut_off = self.stream.chance_ppm(EVEN_PPM);
        let absence = if is_cut_off { apart(replica.clone()) } else { self.stop(replica.clone()) };
        if !self.allowed(&absence).contains(&replica) {
            return;
        }
        let at = Time::ZERO.plus(self.duration.percent(self.stream.within(2, 15)));
        let mut gap = self.duration.percent(self.stream.within(20, 50));
        self.add(Step::at(at, absence), gap, "a replica misses some writes");

        for _ in 0..self.stream.within(1, 2) {
            let nth = self.stream.magnitude(1, 15);
            let on = if self.stream.below(3) == 0 {
                event(CRASH_POINT, nth, Some(replica.clone()))
            } else {
                Trigger {
                    nth: small(nth),
                    node: Some(replica.clone()),
                    peer: Some(Selector::new("replicas")),
                    ..Trigger::first(WorldEventName::Delivered, "Data")
                }
            };
            // Without its leader for long enough, the unfinished replica may be elected.
            let leader = Selector::new("leader");
            let (fault, least, most) = match self.stream.below(4) {
                0 => (self.stop(leader), 50, 400),
                1 => (apart(leader), 200, 400),
                _ => (self.stop(replica.clone()), 2, 50),
            };
            let step = Step { on: Some(on), ..Step::after(gap, fault) };
            self.push_for(step, least, most, "a second fault while it catches up");
            gap = Span::ZERO;
        }
    }
}
