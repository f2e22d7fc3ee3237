//! What the ledger, the excuses and the signatures conclude from a recorded run.

use std::sync::Arc;

use protosim_cluster::history::{Answer, History, Operation, Output};
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::Finding;
use protosim_engine::sut::{ClientEvent, Seen};
use serde_json::json;

use super::excuses::Excuses;
use super::id::JobId;
use super::ledger::{DONE, FAILED, OPTIONAL, OVERDUE, STATE, SUBMIT, about, listing};
use super::promise::{Delivery, Jobs};
use super::recorder::JobRecorder;
use super::signature::LoggedError;
use crate::test_support::load;

const APP: NodeIndex = NodeIndex::new(0);
const DB: NodeIndex = NodeIndex::new(1);

const JOB: &str = "7700001";

/// The first job that tests the workers after the faults.
const PROBE: &str = "7790001";

/// A run that is written down step by step. The steps are a second apart.
struct Run {
    jobs: Jobs,
    scenario: Scenario,
    recorder: JobRecorder,
    seen: Vec<Seen<Operation, Answer>>,
    now: Time,
}

fn id(job: &str) -> JobId {
    JobId::parse(job).unwrap()
}

impl Run {
    /// A run in which the queue has accepted these jobs.
    fn new(delivery: Delivery, accepted: &[&str]) -> Self {
        let file = "machines.app.run = 'sleep 9'\nmachines.db.run = 'sleep 9'\n\
                    workload.jobs = { submit = 'true {id}', done = 'true', clients = 1 }";
        let (cluster, _directory) = load(file).unwrap();
        let workers = NodeSet::only(APP);
        let jobs = Jobs {
            config: Arc::clone(&cluster.config),
            delivery,
            is_unique: false,
            retries: 0,
            workers,
            within: Span::from_secs(60),
        };
        let mut run = Self {
            jobs,
            scenario: cluster.calm_scenario(),
            recorder: JobRecorder::new(workers),
            seen: Vec::new(),
            now: Time::ZERO,
        };
        for job in accepted {
            run.submit(job, Some(Output::done()));
        }
        run
    }

    fn tick(&mut self) -> Time {
        self.now = self.now.plus(Span::from_secs(1));
        self.now
    }

    /// Without an `output`, the client never gets an answer.
    fn request(&mut self, operation: Operation, output: Option<Output>) {
        let process = self.seen.len() as u64;
        let at = self.tick();
        let end = output.map_or(ClientEvent::Restarted, |output| {
            ClientEvent::Returned(Answer::Ok(Arc::new(output)))
        });
        let events = [ClientEvent::Invoked(operation), end];
        self.seen.extend(events.map(|event| Seen { process, at, event }));
    }

    fn submit(&mut self, job: &str, output: Option<Output>) {
        self.recorder.trail.submit(id(job));
        self.request(about(SUBMIT, id(job)), output);
    }

    /// `done` or `failed` prints these rows, after the time for the jobs is up.
    fn list(&mut self, function: &str, rows: &[&str]) {
        let optional = Vec::from_iter(self.excuses().optional().iter().map(JobId::to_string));
        let fields = [("f", function.into()), (OVERDUE, true.into()), (OPTIONAL, optional.into())];
        let rows = Vec::from_iter(rows.iter().map(|row| (*row).to_owned()));
        self.request(Operation::new(function.to_owned(), fields), Some(listing(&rows)));
    }

    /// `done` lists some jobs `before` the probe, and `further` ones after it.
    fn end(&mut self, before: &[&str], further: &[&str]) {
        self.list(DONE, before);
        self.submit(PROBE, Some(Output::done()));
        self.list(DONE, &[before, further].concat());
    }

    fn excuses(&self) -> Excuses<'_> {
        Excuses::new(&self.jobs, &self.recorder, &self.scenario)
    }

    fn history(&self) -> History {
        History::new(&self.seen, None, self.jobs.config.names)
    }

    fn findings(&self) -> Vec<Finding> {
        self.jobs.findings(&self.history(), &self.recorder.trail, self.excuses(), true)
    }

    /// Asserts that there is one finding, about this property, and with `part` in its message.
    #[track_caller]
    fn violates(&self, property: &str, part: &str) {
        let findings = self.findings();
        let [finding] = &findings[..] else { panic!("expected `{part}` alone: {findings:?}") };
        assert_eq!(finding.property, property, "{part}");
        assert!(finding.message.to_string().contains(part), "no `{part}` in:\n{}", finding.message);
    }

    #[track_caller]
    fn passes(&self) {
        let findings = self.findings();
        assert!(findings.is_empty(), "{findings:?}");
    }
}

#[test]
fn each_way_to_go_wrong_is_its_own_property() {
    for (before, further, property, part) in [
        (&[][..], &[PROBE][..], "no-lost-jobs", "Job 7700001 was accepted"),
        (&[JOB, JOB], &[PROBE], "no-duplicate-jobs", "Job 7700001 was done more than once"),
        (&[], &[PROBE, JOB], "jobs-complete", "only after another job is submitted"),
        (&[JOB], &[], "jobs-complete", "Workers have stopped processing jobs"),
        (&[], &[], "jobs-complete", "`done` did not list any jobs"),
    ] {
        let mut run = Run::new(Delivery::ExactlyOnce, &[JOB]);
        run.end(before, further);
        run.violates(property, part);
    }
}

#[test]
fn failed_job_must_not_be_done_too() {
    let failed_and_done = |done| {
        let mut run = Run::new(Delivery::ExactlyOnce, &[JOB]);
        run.list(FAILED, &[JOB]);
        run.end(done, &[PROBE]);
        run
    };
    failed_and_done(&[]).passes();
    failed_and_done(&[JOB]).violates("accurate-job-status", "was done, but is listed as failed");
}

#[test]
fn submission_without_an_answer_may_or_may_not_count() {
    for done in [&[][..], &[JOB]] {
        let mut run = Run::new(Delivery::ExactlyOnce, &[]);
        run.submit(JOB, None);
        run.end(done, &[PROBE]);
        run.passes();
    }
}

#[test]
fn weaker_guarantee_excuses_a_loss_or_a_duplicate_only_after_a_fault() {
    let run = |delivery, done, has_fault| {
        let mut run = Run::new(delivery, &[JOB]);
        if has_fault {
            let pause = serde_json::from_value(json!({"pause": {"node": "db"}})).unwrap();
            run.recorder.trail.fault_begins(Time::ZERO, &pause, NodeSet::only(DB), None);
        }
        run.end(done, &[PROBE]);
        run
    };
    for (delivery, done, property, excuse) in [
        (Delivery::AtMostOnce, &[][..], "no-lost-jobs", "the workers missed a job"),
        (Delivery::AtLeastOnce, &[JOB, JOB], "no-duplicate-jobs", "the workers repeated a job"),
    ] {
        run(delivery, done, false).violates(property, "does not excuse this");
        run(Delivery::ExactlyOnce, done, true).violates(property, JOB);

        let excused = run(delivery, done, true);
        excused.passes();
        let reservations = excused.jobs.reservations(&excused.history(), excused.excuses());
        let counts = reservations.excused.iter().map(|each| (&*each.event, each.times));
        assert_eq!(Vec::from_iter(counts), [(excuse, 1)]);
    }
}

#[test]
fn lost_jobs_are_named_after_their_last_steps_their_errors_and_their_states() {
    let lost = ["7700001", "7700002", "7700003"];
    let mut run = Run::new(Delivery::ExactlyOnce, &lost);
    for (packet, line) in [
        ("take 7700001", "ConnectionError: reset by peer"),
        ("ack 7700002", "recovery 7 failed: Connection refused"),
        ("take 7700003", "error: cannot send 7700003: timed out"),
    ] {
        let sent = run.tick();
        run.recorder.trail.read(sent, APP, Some(DB), packet.as_bytes());
        let logged = run.tick();
        run.recorder.trail.errors.extend(LoggedError::of(logged, APP, line));
    }
    run.end(&[], &[PROBE]);
    for job in lost {
        run.request(about(STATE, id(job)), Some(Output::of(format!("{job} running"))));
    }
    assert_eq!(
        Vec::from_iter(run.findings().into_iter().map(|finding| finding.place)),
        [
            "last step app → db `take`, state `running`",
            "last step app → db `ack`, error `recovery failed`, state `running`",
            "error `error cannot send`, state `running`",
        ]
    );
}
