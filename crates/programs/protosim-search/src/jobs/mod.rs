//! The seeds in which clients and jobs misbehave, as the network does in other seeds.
//!
//! Polite clients and jobs that always succeed never reach a queue's code for backlogs, duplicate
//! IDs, retries, time limits and expired leases. Each seed has one pattern, and few other faults, so
//! that those cannot excuse a duplicate.

use protosim_cluster::config::{FaultKind, FaultMix};
use protosim_cluster::machine::JOB_STARTED;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, Search};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, JobFailure, Selector, Step};
use protosim_engine::scenario::{Action, Request};

use crate::nemesis::{Conditions, Plan, batch, event};

/// A burst has this many times the usual number of jobs, which is more than most workers take at once.
const BURST_FACTOR: u32 = 4;

/// An ID is submitted again after this time, and then after twice the previous gap. So it meets its
/// job while that waits, while it runs, and after it is done.
const FIRST_GAP: Span = Span::from_ms(5);
const RESUBMISSIONS: u8 = 12;

/// A fault of this length strikes about one job: usually the one that triggers it.
const ONE_JOB: Span = Span::from_ms(60);

/// The number of jobs that fail in one run.
const FAILED_JOBS: u64 = 3;

const DEPLOY_LENGTH: Span = Span::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pattern {
    /// Clients submit many jobs at once.
    Burst,
    /// The workers are restarted in good order while they hold the jobs of a burst.
    DeployInBurst,
    /// Clients submit one ID many times.
    Resubmit,
    /// Some jobs fail in this way.
    Fail(JobFailure),
    /// A worker is restarted in good order while its job hangs, and so outlasts the grace period.
    DeployInHang,
}

#[derive(Debug)]
pub(crate) struct Jobs;

impl Search for Jobs {
    fn name(&self) -> &'static str {
        "jobs"
    }

    fn fault_kind(&self) -> Option<FaultKind> {
        Some(FaultKind::Job)
    }

    fn lap_length(&self, draw: &Draw<'_>) -> u64 {
        patterns(draw).len() as u64
    }

    fn draw(&self, draw: &Draw<'_>, index: u64) -> Option<Scenario> {
        let mut patterns = patterns(draw);
        if draw.featured_kind().is_some() {
            patterns.retain(|pattern| matches!(pattern, Pattern::Fail(_)));
        }
        let pattern = batch::nth(patterns, index)?;
        let mut scenario = Conditions::after_boot(draw)?.scenario;
        let mut plan = Plan::new(draw.config, &scenario, "jobs");
        match pattern {
            Pattern::Burst => plan.burst(),
            Pattern::DeployInBurst => plan.deploy_in_burst(),
            Pattern::Resubmit => plan.resubmit(&mut scenario),
            Pattern::Fail(JobFailure::Hang) => plan.hang_job(),
            Pattern::Fail(how) => plan.fail_jobs(how),
            Pattern::DeployInHang => plan.deploy_in_hang(),
        }
        plan.spread_requests(&mut scenario, &draw.overrides);
        plan.add_to(&mut scenario);
        // Nothing excuses a job that comes back after its lease in this run, so it is worth the wait.
        scenario.cluster.linger = pattern == Pattern::Burst;
        Some(scenario)
    }
}

/// The fault patterns that the test allows, cheapest first.
fn patterns(draw: &Draw<'_>) -> Vec<Pattern> {
    let config = draw.config;
    if config.load.background.is_none() || config.faults.mix != FaultMix::Application {
        return Vec::new();
    }
    let workers = config.load.workers();
    let allows =
        |kind| !workers.is_empty() && workers.iter().all(|node| config.allows_on(kind, node));
    let can_fail = allows(FaultKind::Job)
        && draw.study.calm_run().is_some_and(|calm| calm.servers.jobs_started > 0);
    let all = [
        (config.load.idempotent_request.is_some(), Pattern::Resubmit),
        (can_fail, Pattern::Fail(JobFailure::Error)),
        (true, Pattern::Burst),
        (allows(FaultKind::Terminate), Pattern::DeployInBurst),
        (can_fail, Pattern::Fail(JobFailure::Kill)),
        (can_fail, Pattern::Fail(JobFailure::Hang)),
        (can_fail && allows(FaultKind::Terminate), Pattern::DeployInHang),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, pattern)| pattern).collect()
}

/// The step that strikes the `nth` job that any worker starts.
fn fail_job(nth: u64, how: JobFailure) -> Step {
    let node = Selector::new("subject");
    Step::on(event(JOB_STARTED, nth, None), Fault::FailJob { node, how })
}

impl Plan<'_> {
    fn burst(&mut self) {
        self.requests = self.config.load.requests * BURST_FACTOR;
        self.duration = Span::ZERO;
    }

    fn deploy_in_burst(&mut self) {
        self.burst();
        for worker in self.config.load.workers().iter() {
            let at = Time::ZERO.plus(Span::from_ms(self.stream.magnitude(10, 2_000)));
            let stop = Step::at(at, Fault::terminate(self.names.name(worker)));
            self.add(stop, DEPLOY_LENGTH, "a deploy meets a backlog");
        }
    }

    fn resubmit(&mut self, scenario: &mut Scenario) {
        let load = &self.config.load;
        let operation = load.idempotent_request.as_ref().expect("the pattern applies");
        let clients = load.requesting_clients.min(self.names.clients);
        let request = |number: u8| {
            let from = self.names.name(NodeIndex::new(self.names.servers + number % clients));
            Action::Request(Request { from, operation: operation.clone() })
        };
        // The first submissions race with each other.
        scenario.steps.extend((0..clients).map(|each| Step::at(Time::ZERO, request(each))));
        for number in 0..RESUBMISSIONS {
            let at = Time::ZERO.plus(FIRST_GAP.times(1 << number));
            scenario.steps.push(Step::at(at, request(number)));
        }
        self.requests = 0;
        self.duration = FIRST_GAP.times(1 << RESUBMISSIONS);
    }

    fn fail_jobs(&mut self, how: JobFailure) {
        self.requests = self.config.load.requests;
        let mut nth = 0;
        for _ in 0..FAILED_JOBS {
            nth += self.stream.within(1, 3);
            self.add(fail_job(nth, how), ONE_JOB, "a job fails");
        }
    }

    /// By its definition, `within` is longer than any lease.
    fn hang_job(&mut self) {
        let within = self.config.load.background.expect("the pattern applies").within;
        let nth = self.stream.within(1, 2);
        self.add(fail_job(nth, JobFailure::Hang), within, "a job outlasts its lease");
    }

    fn deploy_in_hang(&mut self) {
        let workers = self.config.load.workers();
        let machines = &self.config.machines;
        let grace = workers.iter().filter_map(|worker| machines[worker.index()].grace).max();
        let length = grace.unwrap_or_default().plus(self.config.timeout.times(3));
        self.add(fail_job(1, JobFailure::Hang), length, "a job outlasts the grace period");
        let stop = Fault::terminate(Selector::new("subject"));
        self.add(Step::on(event(JOB_STARTED, 1, None), stop), DEPLOY_LENGTH, "a deploy begins");
    }
}

#[cfg(test)]
mod tests {
    use protosim_cluster::config::Background;
    use protosim_engine::engine::NodeSet;

    use super::*;
    use crate::testing::{Fixture, faults};

    fn fixture() -> Fixture {
        let mut test = Fixture::new(FaultMix::Application);
        let workers = NodeSet::only(NodeIndex::new(0));
        test.config.load.background = Some(Background { workers, within: Span::from_secs(60) });
        test
    }

    #[test]
    fn jobs_fail_only_if_they_run_through_the_module() {
        let mut test = fixture();
        assert_eq!(patterns(&test.seed(0)), [Pattern::Burst, Pattern::DeployInBurst]);
        test.study.calm_run.as_mut().unwrap().servers.jobs_started = 1;
        assert!(patterns(&test.seed(0)).contains(&Pattern::Fail(JobFailure::Hang)));
    }

    #[test]
    fn resubmissions_and_bursts_have_no_fault_that_would_excuse_a_duplicate() {
        let mut test = fixture();
        test.config.load.idempotent_request = Some("submit 1".to_owned());
        let [again, burst] = &test.scenarios(&Jobs, 2)[..] else { panic!("two seeds") };
        assert_eq!(again.steps.len(), usize::from(RESUBMISSIONS) + 1);
        assert_eq!(burst.workload.unwrap().think_max, Span::ZERO);
        assert_eq!(faults(again).chain(faults(burst)).count(), 0);
    }
}
