//! Faults at code locations: stalls that provoke race conditions, and stops within the focus.
//!
//! The locations, called *sites*, come from a survey, which has to run the programs. So these faults
//! are added to a finished scenario, and only a seed that gets some asks for the survey.
//!
//! A stall pauses one thread there, and the thread is *overtaken* if another one changes that
//! memory meanwhile. A *stop* is a kill, a `SIGTERM` or a power loss. *Operators* send
//! administrative commands. Shares are in parts per million (ppm).

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::scenario::{Drawn, Scenario, Section};
use protosim_engine::engine::{NodeIndex, Seed, Span, Time};
use protosim_engine::faults::plan::REACHED;
use protosim_engine::faults::{Fault, Gate, Selector, Step, Trigger};
use protosim_engine::scenario::Action;
use protosim_linux::{Sharing, Site};

use crate::named::featured_kind;
use crate::patterns::event;
use crate::plan::{EVEN_PPM, Plan, small};

/// Of the seeds that have stalls and no other fault, the share that has them at sites instead.
const INSTEAD_PPM: u32 = 750_000;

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

/// How many threads each of them holds.
pub(crate) const TIMES: u32 = 24;

/// Between these numbers of visits, a site is drawn the more often the rarer it is. Common code
/// meets other threads all the time in production, so its races were found long ago.
const RARE_VISITS: u32 = 32;
const COMMON_VISITS: u32 = 512;

/// Neighbors, such as the loads that copy one structure, share a weight, up to this many. The first
/// stall on the way of a thread shields the later ones, so a crowd would get all holds.
const CROWD: u32 = 12;

/// The share of the runs for races in which operators are busy. Their work is what requests seldom meet.
const MAINTENANCE_PPM: u32 = 750_000;

/// The share of the stalls at shared memory that end when the thread is overtaken.
const OVERTAKEN_PPM: u32 = 700_000;

/// A thread of CPython asks for the interpreter's lock only after it has waited for 5 ms.
pub(crate) const INTERPRETER_SPAN: Span = Span::from_ms(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    None,
    /// Stalls replace all faults.
    Races,
    /// Stalls join the other faults.
    MoreStalls,
    /// Stops replace all faults.
    Failpoints,
}

/// Adds faults to a scenario, if its seed says so.
pub(crate) fn add<'a>(config: &Config, scenario: &mut Scenario, survey: impl Fn() -> &'a [Site]) {
    let mut plan = Plan::instead_of(config, scenario, "places");
    if scenario.cluster.drawn() == Drawn::Delays && plan.search_suites(scenario, &survey) {
        return;
    }
    let change = plan.change(scenario);
    if plan.stalls_suite(change, scenario, &survey) && plan.search_suites(scenario, &survey) {
        return;
    }
    match change {
        Change::None => {}
        Change::Races => plan.races(scenario.seed, survey()),
        Change::MoreStalls => plan.stalls_at(survey()),
        Change::Failpoints => plan.stops_at(survey()),
    }
    // A server with one thread has no races.
    if change == Change::Races && plan.steps.is_empty() && !config.faults.focus.is_empty() {
        plan.stops_at(survey());
    }
    if plan.steps.is_empty() {
        return;
    }

    if change != Change::MoreStalls {
        scenario.steps.clear();
    }
    if change == Change::Races {
        plan.load_for_races(&mut scenario.cluster);
    }
    scenario.steps.extend(plan.steps.into_iter().map(|step| step.map(Action::Fault)));
}

/// How likely a stall at a site is to show a race condition.
pub(crate) fn weight(site: &Site) -> u32 {
    let evidence = match site.sharing {
        Sharing::Private => 0,
        Sharing::Possible | Sharing::Interpreter => 1,
        Sharing::Intended => 3,
        Sharing::Observed => 8,
    };
    let ownership = if site.is_own { 4 } else { 1 };
    let rarity = COMMON_VISITS / site.visits.clamp(RARE_VISITS, COMMON_VISITS);
    let solitude = CROWD / site.crowd.min(CROWD);
    evidence * ownership * rarity * solitude
}

impl Plan<'_> {
    fn change(&mut self, scenario: &Scenario) -> Change {
        // Faults at sites may replace all others, which must not cost a seed its featured kind.
        let featured = featured_kind(self.config, scenario.seed);
        if featured
            .is_some_and(|kind| kind != FaultKind::Stall && !FaultKind::STOPS.contains(&kind))
        {
            return Change::None;
        }

        let faults = scenario.steps.iter().filter_map(|step| step.action.fault());
        let (stalls, others): (Vec<_>, Vec<_>) =
            faults.filter_map(FaultKind::of).partition(|kind| *kind == FaultKind::Stall);
        if !self.config.faults.focus.is_empty() && !scenario.cluster.boot {
            let changes = [(7, Change::Races), (2, Change::Failpoints), (1, Change::None)];
            return *self.stream.pick_weighted(&changes);
        }

        let may_stall =
            self.config.servers().iter().any(|server| server.faults.contains(&FaultKind::Stall));
        if !may_stall || stalls.is_empty() {
            return Change::None;
        }
        // Any run may have wall clocks that differ.
        let (ppm, change) = if others.iter().all(|kind| *kind == FaultKind::Clock) {
            (INSTEAD_PPM, Change::Races)
        } else {
            (BESIDES_PPM, Change::MoreStalls)
        };
        if self.stream.chance_ppm(ppm) { change } else { Change::None }
    }

    /// Whether a seed that was asked to look for races looks for them in the suite.
    fn stalls_suite<'a>(
        &mut self,
        change: Change,
        scenario: &Scenario,
        survey: &impl Fn() -> &'a [Site],
    ) -> bool {
        let is_asked = featured_kind(self.config, scenario.seed) == Some(FaultKind::Stall)
            || change == Change::Races && !self.config.faults.focus.is_empty();
        if !is_asked || self.config.scheduled_clients().next().is_none() {
            return false;
        }
        let mut machines = survey().iter().flat_map(|site| &site.machines);
        machines.all(|machine| *machine >= self.names.servers) || self.stream.chance_ppm(SUITE_PPM)
    }

    /// Searches the schedules of one server, or stalls it at many sites.
    fn races(&mut self, seed: Seed, sites: &[Site]) {
        let shared: Vec<_> = sites.iter().filter(|site| weight(site) > 0).collect();
        let share = if shared.len() <= FEW_SITES { SEARCH_FEW_PPM } else { SEARCH_MANY_PPM };
        if !seed.stream("search").chance_ppm(share) {
            return self.stalls_at(sites);
        }
        if let Some((node, sites)) = self.server_with(&[FaultKind::Stall], &shared) {
            self.search_server(seed, &node, &sites);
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
