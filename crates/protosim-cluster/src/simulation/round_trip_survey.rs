//! One short run without faults, which lists the round trips of an application.
//!
//! Its seed is fixed, so a scenario that aims at a round trip stays a function of its own seed.

use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::engine::{Seed, Time};
use protosim_engine::faults::{Fault, Step};
use protosim_engine::run::Controls;
use protosim_engine::scenario::Action;
use protosim_linux::Host;
use protosim_traffic::Detail;

use super::boot::Booted;
use super::run::{Observers, Simulation};
use crate::cluster::Cluster;
use crate::round_trips::{RoundTripTracker, RoundTrips};

/// `booted` has all machines running, with the first settings.
pub(crate) fn round_trips(cluster: &Arc<Cluster>, host: &Rc<Host>, booted: Booted) -> RoundTrips {
    let Some(boot) = booted.round_trips() else {
        tracing::debug!("the boot fails, so there are no round trips");
        return RoundTrips::default();
    };

    let load = &cluster.config.load;
    let mut scenario = cluster.calm(Seed::new(0));
    if load.background.is_some() {
        // Jobs go on after the last request.
        scenario.duration = scenario.duration.plus(load.duration);
    }
    // The run stops before its verification, whose requests no fault could meet.
    let mut end = Time::MAX;
    if !load.is_self_paced {
        end = Time::from_ns(scenario.duration.as_ns().saturating_sub(1));
        let wait = Action::Fault(Fault::Wait {});
        scenario.steps.push(Step::at(Time::ZERO.plus(scenario.duration), wait));
    }

    let controls = Controls::default();
    let mut run =
        Simulation::start(cluster, host, booted, &scenario, &controls, Observers::default());
    let context = Rc::clone(&run.world.monitor().run_context);
    context.round_trips.replace(Some(RoundTripTracker::for_survey()));
    context.traffic.borrow_mut().require(Detail::Exchanges);
    run.run_until(end);

    let under_load = context.round_trips.take().as_ref().map(RoundTripTracker::seen);
    let all = RoundTrips { at_startup: boot.seen(), under_load: under_load.unwrap_or_default() };
    for round_trip in &all.under_load {
        tracing::debug!(?round_trip, "a round trip");
    }
    all
}
