//! Draws a branch: a scenario that repeats a run up to a rare state, and continues in another way.
//!
//! In some branches the faults just stop, and a newly drawn quorum must recover from that state. The
//! others get further faults from the [pool](super::pool). The first few strike at once, and often
//! hit the server that is in the rare state. The rest are spread out as in an ordinary run.
//!
//! More than half of the branches also change the way to the state, by other timing or by leaving
//! out some faults. Such branches reach new states more often than others.

use protosim_engine::engine::{Seed, Span, Stream, Time};
use protosim_engine::faults::{Fault, Gate, Selector};
use protosim_engine::names::{NodeNames, Party};
use protosim_engine::scenario::check::has_valid_steps;
use protosim_engine::scenario::{Branch, Scenario, UntypedStep};
use protosim_engine::system::System;

use super::corpus::BranchPoint;
use super::parent::drop_late_steps;
use super::pool::{Chain, chains, has_only_faults};

/// The most chains of faults that a branch adds. With only a few, most of its events would go into
/// repeating its parent and into the recovery.
pub(super) const CHAINS_MAX: u64 = 12;

/// Half of the branches with faults also keep chains of their parent that have not begun yet. They
/// keep one for each chain that they add from the pool, but at least this many.
const PENDING_CHAINS_MIN: u64 = 3;

/// How many of the added chains are aimed at the rare state.
const AIMED_CHAINS: u64 = 2;

/// The share of branches in which the faults just stop, in parts per million.
const RECOVERY_PPM: u32 = 200_000;

/// The share of branches that also change the timing before their state. They keep the faults that
/// have led there, so they often reach the same state in another way, or a similar one.
const EARLIER_PPM: u32 = 400_000;

/// The share of the remaining branches that leave out some faults. The state may not need those
/// faults, and they may have hidden its consequences.
const FEWER_FAULTS_PPM: u32 = 330_000;

/// The range of the chance that such a branch leaves out any one chain of faults.
const OMISSION_PPM: (u64, u64) = (100_000, 500_000);

/// The share of delays that are zero.
const NO_DELAY_PPM: u32 = 300_000;

const EVEN_PPM: u32 = 500_000;

/// The shortest delay other than zero.
const DELAY_MIN: Span = Span::from_us(10);

/// An aimed fault waits for at most this many occurrences of its trigger.
const OCCURRENCES_MAX: u64 = 8;

/// Draws the branch with this `seed`, which may add any of `chains`.
pub(super) fn draw(system: &System, point: &BranchPoint, chains: &[Chain], seed: Seed) -> Scenario {
    let mut branching = Branching {
        system,
        point,
        seed,
        at: point.at,
        timeout: system.suspicion(&point.parent.scenario),
        stream: seed.stream("branch"),
    };
    let mut scenario = branching.continuation(chains);
    if branching.stream.chance_ppm(EARLIER_PPM) {
        branching.change_earlier_timing(&mut scenario);
    } else if branching.stream.chance_ppm(FEWER_FAULTS_PPM) {
        branching.leave_out_faults(&mut scenario);
    }
    scenario
}

struct Branching<'a> {
    system: &'a System,
    point: &'a BranchPoint,
    seed: Seed,
    /// The moment at which the branch begins.
    at: Time,
    /// The system's failure detection timeout, which scales all times.
    timeout: Span,
    stream: Stream,
}

impl Branching<'_> {
    fn continuation(&mut self, chains: &[Chain]) -> Scenario {
        if !self.stream.chance_ppm(RECOVERY_PPM) {
            let scenario = self.with_faults(chains);
            if has_valid_steps(&scenario, self.system) {
                return scenario;
            }
        }
        self.recovery()
    }

    /// Adds a branch at any time before the state.
    fn change_earlier_timing(&mut self, scenario: &mut Scenario) {
        let elapsed = self.at.as_ns();
        let earlier = self.stream.magnitude((elapsed / 1_000).max(1), elapsed.max(1));
        let at = Time::from_ns(elapsed.saturating_sub(earlier));
        let index = scenario.branches.partition_point(|branch| branch.at < at);
        scenario.branches.insert(index, Branch { at, seed: self.seed, requests: None });
    }

    fn leave_out_faults(&mut self, scenario: &mut Scenario) {
        let ppm = self.stream.magnitude(OMISSION_PPM.0, OMISSION_PPM.1);
        let ppm = u32::try_from(ppm).expect("parts of a million");
        let mut steps = Vec::new();
        for chain in chains(&scenario.steps) {
            if !has_only_faults(chain) || !self.stream.chance_ppm(ppm) {
                steps.extend_from_slice(chain);
            }
        }
        // A system may refuse the remaining faults without the others, such as a second lost disk
        // without the replacement of the first one.
        let all_steps = std::mem::replace(&mut scenario.steps, steps);
        if !has_valid_steps(scenario, self.system) {
            scenario.steps = all_steps;
        }
    }

    fn recovery(&mut self) -> Scenario {
        let end = self.at.plus(self.delay(self.timeout));
        self.point.parent.branch(Branch { at: self.at, seed: self.seed, requests: None }, end)
    }

    /// The more faults a branch has, the more time and requests it gets.
    fn with_faults(&mut self, chains: &[Chain]) -> Scenario {
        let parent = &self.point.parent;
        let size = self.stream.magnitude(1, CHAINS_MAX);
        let length = self.timeout.percent(self.stream.magnitude(25 * size, 100 * (size + 4)));
        let clients = u64::from(parent.scenario.cluster.clients()).max(1);
        let requests = self.stream.magnitude(size, 3 * size + 8).div_ceil(clients);
        let requests = u32::try_from(requests).ok().filter(|_| parent.scenario.workload.is_some());
        let branch = Branch { at: self.at, seed: self.seed, requests };
        let mut scenario = parent.branch(branch, self.at.plus(length));

        let system = self.system;
        if self.stream.chance_ppm(EVEN_PPM) {
            let mut pending = parent.pending(self.at);
            // A seed may have drawn a fault that is harmless only among its own few others.
            pending.retain(|chain| fits(system, &parent.scenario, chain));
            self.stream.shuffle(&mut pending);
            for (_, chain) in (0..size.max(PENDING_CHAINS_MIN)).zip(pending) {
                let mut chain = chain.to_vec();
                self.spread(&mut chain[0], length);
                scenario.steps.append(&mut chain);
            }
        }

        let usable = chains.iter().filter(|chain| fits(system, &parent.scenario, chain));
        for (index, chain) in (0..size).zip(usable) {
            let mut chain = chain.to_vec();
            if index < AIMED_CHAINS {
                self.aim(&mut chain[0], length);
            } else {
                self.spread(&mut chain[0], length);
            }
            scenario.steps.append(&mut chain);
        }
        drop_late_steps(&mut scenario);
        scenario
    }

    /// Moves a step of another run close to the rare state.
    fn aim(&mut self, step: &mut UntypedStep, length: Span) {
        let delay = self.delay(length);
        step.gate = self.gate(delay);
        if let Some(trigger) = &mut step.on {
            let nth = self.stream.magnitude(1, OCCURRENCES_MAX);
            trigger.nth = u32::try_from(nth).expect("a few");
            trigger.identity = None;
        }

        let names = self.point.parent.scenario.names();
        let Some(fault) = step.action.fault_mut() else { return };
        if self.stream.chance_ppm(EVEN_PPM) {
            let mut selectors = fault.selectors_mut().into_iter();
            if let Some(target) = selectors.find(|selector| picks_a_server(names, selector)) {
                *target = names.name(self.point.server);
            }
        }
        let names_trigger = |selector: &&Selector| matches!(selector.word(), "subject" | "peer");
        let needs_trigger =
            fault.check_trigger(None).is_err() || fault.selectors().iter().any(names_trigger);
        if !needs_trigger && self.stream.chance_ppm(EVEN_PPM) {
            step.on = None;
        }
    }

    /// Moves a step of any run to any moment of the branch.
    fn spread(&mut self, step: &mut UntypedStep, length: Span) {
        if let Some(trigger) = &mut step.on {
            // Most branches are much shorter than the run for which the step was drawn.
            let nth = self.stream.magnitude(1, trigger.nth.div_ceil(2).into());
            trigger.nth = u32::try_from(nth).expect("no more than before");
            trigger.identity = None;
            step.gate = self.gate(Span::ZERO);
        } else {
            let delay = Span::from_ns(self.stream.within(0, length.as_ns()));
            step.gate = self.gate(delay);
        }
    }

    const fn gate(&self, delay: Span) -> Gate {
        // One nanosecond more, so that everything up to the branch stays the same.
        Gate::At(self.at.plus(delay).plus(Span::from_ns(1)))
    }

    /// No time, or a time up to `longest` in which each order of magnitude is equally likely.
    fn delay(&mut self, longest: Span) -> Span {
        if self.stream.chance_ppm(NO_DELAY_PPM) {
            return Span::ZERO;
        }
        Span::from_ns(self.stream.magnitude(DELAY_MIN.as_ns(), longest.max(DELAY_MIN).as_ns()))
    }
}

/// Whether the cluster of `scenario` has all nodes that `chain` names, and must survive its faults.
fn fits(system: &System, scenario: &Scenario, chain: &[UntypedStep]) -> bool {
    let names = scenario.names();
    let exists =
        |selector: &Selector| names.possible(selector).is_some_and(|nodes| !nodes.is_empty());
    let step_fits = |step: &UntypedStep| {
        let triggers = step.on.iter().chain(step.lasts.trigger());
        let mut watched = triggers.flat_map(|trigger| trigger.node.iter().chain(&trigger.peer));
        let fault_fits = |fault: &Fault| {
            fault.selectors().into_iter().all(exists) && system.survives(scenario, fault)
        };
        watched.all(exists) && step.action.fault().is_none_or(fault_fits)
    };
    chain.iter().all(step_fits)
}

/// Whether the selector stands for one server that a role, chance or the trigger chooses.
fn picks_a_server(names: NodeNames, selector: &Selector) -> bool {
    let is_any_server = names.possible(selector) == Some(names.party(Party::Server));
    *selector == Selector::subject() || is_any_server && names.fixed(selector.word()).is_none()
}
