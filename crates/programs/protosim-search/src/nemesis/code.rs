//! Faults at code locations: stalls that provoke race conditions, and stops within the focus.
//!
//! The locations, called *sites*, come from a survey, which has to run the programs. So only a
//! seed that gets such faults asks for the survey.
//!
//! A stall pauses one thread there, and the thread is *overtaken* if another one changes that
//! memory meanwhile. A *stop* is a kill, a `SIGTERM` or a power loss. *Operators* send
//! administrative commands. Shares are in parts per million (ppm).

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::{Scenario, Section};
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::plan::REACHED;
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger};
use protosim_linux::{Sharing, Site};

use super::plan::{EVEN_PPM, Plan, event, small};
use super::sites::{INTERPRETER_SPAN, RARE_VISITS, STREAM, TIMES, weight};

/// Of the seeds that have stalls and no other fault, the share that has them at sites. The others
/// have them at system calls.
const RACES_PPM: u32 = 750_000;

/// Of the seeds that have stalls among other faults, the share that has them at sites too.
const BESIDES_PPM: u32 = 200_000;

/// Of the runs for races, the share that goes to the suite if servers have sites too.
const SUITE_PPM: u32 = 250_000;

/// The share of a server's runs for races that search its schedules. With many sites, stalls at
/// dozens of them cover more in each run. With few, those stalls would shield each other.
const SEARCH_FEW_PPM: u32 = 750_000;
const SEARCH_MANY_PPM: u32 = 100_000;
const FEW_SITES: usize = 64;

/// The numbers of sites at which a run has stalls.
const SITE_COUNTS: [usize; 4] = [6, 12, 18, 36];

/// The share of the runs for races in which operators are busy. Their work is what requests seldom meet.
const MAINTENANCE_PPM: u32 = 750_000;

/// The share of the stalls at shared memory that end when the thread is overtaken.
const OVERTAKEN_PPM: u32 = 700_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Aim {
    Races,
    Failpoints,
    Elsewhere,
}

/// In most seeds of a test with a focus, gives a scenario stalls or stops there. Returns whether it
/// has done so.
pub fn aim_at_focus(draw: &Draw<'_>, scenario: &mut Scenario) -> bool {
    let has_other_kind = draw
        .featured_kind()
        .is_some_and(|kind| kind != FaultKind::Stall && !FaultKind::STOPS.contains(&kind));
    if draw.config.faults.focus.is_empty() || scenario.cluster.boot || has_other_kind {
        return false;
    }
    let mut plan = Plan::new(draw.config, scenario, STREAM);
    let aims = [(7, Aim::Races), (2, Aim::Failpoints), (1, Aim::Elsewhere)];
    let aim = *plan.stream.pick_weighted(&aims);
    if aim == Aim::Elsewhere {
        return false;
    }
    if aim == Aim::Races {
        if plan.races_in_suite(draw, scenario) {
            return true;
        }
        plan.races(draw.study.sites(), scenario);
    }
    // A server with one thread has no races.
    if plan.steps.is_empty() {
        plan.stops_at(draw.study.sites());
    }
    plan.add_to(scenario)
}

/// In most seeds, gives a scenario without faults the stalls or the schedule that provoke race
/// conditions. Returns whether it has done so.
pub fn provoke_races(draw: &Draw<'_>, scenario: &mut Scenario) -> bool {
    let mut plan = Plan::new(draw.config, scenario, STREAM);
    let is_drawn = may_stall(draw.config) && plan.stream.chance_ppm(RACES_PPM);
    if draw.featured_kind() == Some(FaultKind::Stall) && plan.races_in_suite(draw, scenario) {
        return true;
    }
    if is_drawn {
        plan.races(draw.study.sites(), scenario);
    }
    plan.add_to(scenario)
}

/// In some seeds whose threads stall at system calls, stalls them at sites too.
pub fn add_to_stalls(draw: &Draw<'_>, scenario: &mut Scenario) {
    let mut faults = scenario.steps.iter().filter_map(|step| step.action.fault());
    let has_stalls = faults.any(|fault| FaultKind::of(fault) == Some(FaultKind::Stall));
    let mut plan = Plan::new(draw.config, scenario, STREAM);
    if has_stalls && plan.stream.chance_ppm(BESIDES_PPM) {
        plan.stalls_at(draw.study.sites());
        plan.add_to(scenario);
    }
}

fn may_stall(config: &Config) -> bool {
    config.servers().iter().any(|server| server.faults.contains(&FaultKind::Stall))
}

impl Plan<'_> {
    /// Lets some seeds look for races in the suite instead of the servers. Returns whether this one
    /// does.
    fn races_in_suite(&mut self, draw: &Draw<'_>, scenario: &mut Scenario) -> bool {
        if self.config.scheduled_clients().next().is_none() {
            return false;
        }
        let mut machines = draw.study.sites().iter().flat_map(|site| &site.machines);
        if machines.all(|machine| *machine >= self.names.servers)
            || self.stream.chance_ppm(SUITE_PPM)
        {
            self.search_suites(draw, scenario);
        }
        !scenario.steps.is_empty()
    }

    /// Searches the schedules of one server, or stalls it at many sites.
    fn races(&mut self, sites: &[Site], scenario: &mut Scenario) {
        let seed = scenario.seed;
        let shared: Vec<_> = sites.iter().filter(|site| weight(site) > 0).collect();
        let share = if shared.len() <= FEW_SITES { SEARCH_FEW_PPM } else { SEARCH_MANY_PPM };
        if !seed.stream("search").chance_ppm(share) {
            self.stalls_at(sites);
        } else if let Some((node, sites)) = self.server_with(&[FaultKind::Stall], &shared) {
            self.search_server(seed, &node, &sites);
        }
        if !self.steps.is_empty() {
            self.load_for_races(&mut scenario.cluster);
        }
    }

    /// Large values cost time, and add no interleavings.
    fn load_for_races(&mut self, section: &mut Section) {
        let load = &self.config.load;
        section.maintenance = self.stream.chance_ppm(MAINTENANCE_PPM) && load.has_admin;
        if !load.sizes.is_empty() {
            section.size = section.size.min(*self.stream.pick(&load.sizes));
        }
    }

    /// A server that may have one of these faults, and the sites of its machine group.
    fn server_with<'a>(
        &mut self,
        faults: &[FaultKind],
        sites: &[&'a Site],
    ) -> Option<(Selector, Vec<&'a Site>)> {
        let servers = self.config.servers();
        let mut nodes: Vec<_> = NodeIndex::first(self.names.servers).collect();
        nodes.retain(|node| faults.iter().any(|kind| servers[node.index()].faults.contains(kind)));
        self.stream.shuffle(&mut nodes);
        nodes.into_iter().find_map(|node| {
            let is_alike = |other: &u8| {
                // The site may belong to a suite, whose machine is no server.
                let other = servers.get(usize::from(*other));
                other.is_some_and(|other| other.group == servers[node.index()].group)
            };
            let own: Vec<_> =
                sites.iter().copied().filter(|site| site.machines.iter().any(is_alike)).collect();
            (!own.is_empty()).then(|| (self.names.name(node), own))
        })
    }

    /// The threads of one server stand still, each for too short a time to be suspected.
    fn stalls_at(&mut self, sites: &[Site]) {
        let sites: Vec<_> = sites.iter().filter(|site| weight(site) > 0).collect();
        let Some((node, sites)) = self.server_with(&[FaultKind::Stall], &sites) else { return };
        let mut left: Vec<_> = sites.into_iter().map(|site| (weight(site), site)).collect();
        let timeout = self.config.timeout.as_ns();
        for _ in 0..left.len().min(*self.stream.pick(&SITE_COUNTS)) {
            let site = *self.stream.pick_weighted(&left);
            left.retain(|(_, other)| !std::ptr::eq(*other, site));

            let least =
                if site.sharing == Sharing::Interpreter { INTERPRETER_SPAN } else { Span::ZERO };
            let until_overtaken =
                self.stream.chance_ppm(OVERTAKEN_PPM) && site.sharing == Sharing::Observed;
            let shortest = if until_overtaken { timeout / 20 } else { timeout / 200 };
            let span = Span::from_ns(self.stream.magnitude(shortest, timeout / 3)).max(least);
            // A rare site may never be reached again, so none of its visits is skipped.
            let is_eager = self.stream.chance_ppm(EVEN_PPM) || site.visits <= 2 * RARE_VISITS;
            let after = if is_eager { 0 } else { small(self.stream.magnitude(1, 31)) };

            let at = Some(site.location.to_string());
            let fault = Fault::Stall {
                node: node.clone(),
                after,
                span,
                places: None,
                at,
                times: TIMES,
                until_overtaken,
                all_threads: false,
            };
            let start = Time::from_ns(self.stream.below(self.duration.as_ns() / 8 + 1));
            self.push(Step::at(start, fault));
        }
    }

    /// A server stops at some of the sites.
    fn stops_at(&mut self, sites: &[Site]) {
        let sites: Vec<_> = sites.iter().collect();
        let Some((node, sites)) = self.server_with(&FaultKind::STOPS, &sites) else { return };
        for _ in 0..self.stream.within(1, 4) {
            let text = Some(self.stream.pick(&sites).location.to_string());
            let nth =
                if self.stream.chance_ppm(EVEN_PPM) { 1 } else { self.stream.magnitude(2, 15) };
            let on = Trigger { text, ..event(REACHED, nth, Some(node.clone())) };
            let start = Time::from_ns(self.stream.below(self.duration.as_ns() / 2 + 1));
            let step = Step { gate: Gate::At(start), ..Step::on(on, self.stop(node.clone())) };
            self.push_for(step, 2, 50, "a server stops within the focus");
        }
    }
}
