//! Runs that repeat one fault under a steady load, so that a leak shows as steady growth.

use protosim_cluster::config::{Config, FaultKind, FaultMix, HealthProperty};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, Gate, HttpFailure, Step, StepDuration};
use protosim_engine::scenario::Action;

use crate::nemesis::{Conditions, small};

/// A refused connection fails at once, so a short fault already causes several errors.
const REFUSAL_LENGTH: Span = Span::from_secs(8);
/// Silence causes errors only if it outlasts the timeouts, which are rarely above 30 seconds.
const SILENCE_LENGTH: Span = Span::from_secs(35);
/// The time that an application gets to reconnect between two faults.
const APPLICATION_REST: Span = Span::from_secs(12);

/// The length of the faults in each pass through their list, in percent of the usual one.
const LENGTH_PERCENTS: [u64; 4] = [100, 10, 300, 40];

/// One fault that strikes at regular intervals.
#[derive(Clone, Debug)]
pub(super) struct Repetition {
    /// The fault.
    pub(super) fault: Fault,
    /// When the fault first begins.
    first: Time,
    /// How long the fault lasts each time.
    pub(super) length: Span,
    /// The time between the fault's end and its next start.
    pub(super) rest: Span,
}

impl Repetition {
    /// How often the fault occurs in a scenario. That is enough to suspect a leak, and only a
    /// suspicion is worth more repetitions.
    pub(super) const COUNT: u64 = 6;

    /// Recognizes a scenario whose steps are at least [`Self::COUNT`] repetitions, and nothing else.
    pub(super) fn of(scenario: &Scenario) -> Option<Self> {
        let [step, next, ..] = &scenario.steps[..] else { return None };
        let Gate::At(first) = step.gate else { return None };
        let Gate::At(second) = next.gate else { return None };
        let length = step.lasts.span()?;
        let rest = second.since(first.plus(length));
        if rest.is_zero() || (scenario.steps.len() as u64) < Self::COUNT {
            return None;
        }

        let repetition = Self { fault: step.action.fault()?.clone(), first, length, rest };
        let is_regular = (0..).zip(&scenario.steps).all(|(index, other)| {
            other.gate == Gate::At(repetition.start(index))
                && other.on.is_none()
                && other.lasts == step.lasts
                && other.action == step.action
        });
        let is_complete = repetition.start(Self::COUNT - 1) < Time::ZERO.plus(scenario.duration);
        (is_regular && is_complete).then_some(repetition)
    }

    /// The time from one start to the next.
    pub(super) const fn period(&self) -> Span {
        self.length.plus(self.rest)
    }

    /// When the fault begins after it has already occurred `earlier` times.
    pub(super) const fn start(&self, earlier: u64) -> Time {
        self.first.plus(self.period().times(earlier))
    }

    /// The entry with this index in the endless list of a test's repetitions.
    fn listed(config: &Config, index: u64) -> Option<Self> {
        let mut faults = faults(config);
        let count = faults.len() as u64;
        let fault = faults.swap_remove(small(index.checked_rem(count)?) as usize);
        let pass = small(index / count % LENGTH_PERCENTS.len() as u64);

        let is_silent = matches!(fault, Fault::Isolate { .. });
        let (length, rest) = match config.faults.mix {
            FaultMix::Application if is_silent => (SILENCE_LENGTH, APPLICATION_REST),
            FaultMix::Application => (REFUSAL_LENGTH, APPLICATION_REST),
            FaultMix::Database | FaultMix::Protocol => {
                (config.timeout.times(2), config.timeout.times(2))
            }
        };
        let length = length.percent(LENGTH_PERCENTS[pass as usize]);
        Some(Self { fault, first: Time::ZERO.plus(config.timeout), length, rest })
    }
}

/// The scenario of the repetition with this index, if the test looks for leaks.
pub(super) fn scenario(draw: &Draw<'_>, index: u64) -> Option<Scenario> {
    let config = draw.config;
    let is_wanted = HealthProperty::LEAKS.iter().any(|leak| config.health.contains(leak));
    // The load must be steady. A suite sets its own pace, and `--requests` would end it early.
    if !is_wanted || config.load.is_self_paced || draw.overrides.requests.is_some() {
        return None;
    }
    let repetition = Repetition::listed(config, index)?;

    let mut scenario = Conditions::of(draw).scenario;
    let step = |earlier| Step {
        lasts: StepDuration::For(repetition.length),
        why: "one fault repeats, to expose leaks".to_owned(),
        ..Step::at(repetition.start(earlier), Action::Fault(repetition.fault.clone()))
    };
    scenario.steps = (0..Repetition::COUNT).map(step).collect();
    let last_start = repetition.start(Repetition::COUNT - 1);
    let duration = last_start.plus(repetition.length).since(Time::ZERO);
    if let Some(workload) = &mut scenario.workload {
        // Clients keep the size of their bursts, and send one during each fault and each rest.
        let old_rounds = scenario.duration.as_ns() / workload.think_max.as_ns().max(1);
        let per_round = u64::from(workload.requests).div_ceil(old_rounds.max(1));
        workload.think_max = repetition.period().percent(40);
        let rounds = duration.as_ns().div_ceil(workload.think_max.as_ns());
        workload.requests = small(per_round * rounds);
    }
    scenario.duration = duration;
    // A slow network would act as the backoff that a retry loop lacks.
    scenario.network = Scenario::empty(scenario.seed).network;
    scenario.cluster.boot = false;
    scenario.cluster.idle_traffic = config.health.contains(&HealthProperty::TrafficResumes);
    Some(scenario)
}

/// The allowed faults that cause errors in a server which survives them. Those of dependencies come
/// first, because a short sweep gets only to the start of the list.
fn faults(config: &Config) -> Vec<Fault> {
    let mut victims: Vec<_> = NodeIndex::first(config.names.servers).collect();
    let machine = |node: NodeIndex| &config.machines[node.index()];
    let under_test = victims.iter().filter(|node| !machine(**node).is_trusted).count();
    victims.retain(|node| !machine(*node).faults.is_empty() && !machine(*node).run.is_empty());
    victims.dedup_by_key(|node| &machine(*node).group);

    let mut ranked = Vec::new();
    for victim in victims {
        let node = config.names.name(victim);
        let is_trusted = machine(victim).is_trusted;
        let mut faults =
            vec![Fault::FailHttp { node: node.clone(), how: HttpFailure::Error, status: None }];
        if config.faults.mix == FaultMix::Application {
            faults.push(Fault::Outage { node: node.clone(), silent: false });
        }
        // A restart frees whatever the victim itself has leaked.
        if is_trusted || under_test > 1 {
            faults.push(Fault::Kill { node: node.clone() });
        }
        faults.push(Fault::Isolate { node: node.clone() });
        if is_trusted {
            faults.push(Fault::terminate(node));
        }
        faults.retain(|fault| {
            FaultKind::of(fault).is_some_and(|kind| config.allows_on(kind, victim))
        });
        ranked
            .extend(faults.into_iter().enumerate().map(|(rank, fault)| (rank, !is_trusted, fault)));
    }
    ranked.sort_by_key(|(rank, is_under_test, _)| (*rank, *is_under_test));
    ranked.into_iter().map(|(_, _, fault)| fault).collect()
}
