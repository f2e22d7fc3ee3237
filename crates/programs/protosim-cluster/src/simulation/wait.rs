//! Waiting for progress after the faults have stopped. Phases and workloads share this.

use protosim_engine::engine::{Span, Time};
use protosim_engine::run::{Description, Finding, FindingKind, Part};

use super::late::Grace;
use super::monitor::Run;
use crate::property_names::{BECOMES_READY, REQUESTS_ANSWERED};
use crate::suspicion::WarningSign;
use crate::workload::Due;

/// The first and the longest pause between two polls, in percent of the cluster's timeout.
const FIRST_INTERVAL_PERCENT: u64 = 1;
const MAX_INTERVAL_PERCENT: u64 = 20;

/// Polls a condition with exponential backoff, until a deadline.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    began: Time,
    deadline: Time,
    interval: Span,
    max_interval: Span,
    /// Set once the deadline has passed, with the property that was not met then.
    overdue: Option<(Grace, &'static str)>,
}

impl Wait {
    /// A wait that fails at `deadline`.
    pub fn until(run: &Run<'_>, deadline: Time) -> Self {
        let timeout = run.world.monitor().cluster.config.timeout;
        Self {
            began: run.world.now(),
            deadline,
            interval: timeout.percent(FIRST_INTERVAL_PERCENT),
            max_interval: timeout.percent(MAX_INTERVAL_PERCENT),
            overdue: None,
        }
    }

    /// A wait that fails after `limit`, or sooner in a trial run of the shrinker.
    pub fn at_most(run: &Run<'_>, limit: Span) -> Self {
        let limit = run.world.monitor().run_context.wait_max.map_or(limit, |most| limit.min(most));
        Self::until(run, run.world.now().plus(limit))
    }

    /// Tells the search `what` this wait still lacks, if anything, in case the run is cancelled.
    pub(super) fn warn(&self, run: &Run<'_>, kind: &'static str, what: Option<String>) {
        run.world.monitor().warn(match what {
            Some(what) => WarningSign::Waiting { kind, what, since: self.began },
            None => WarningSign::WaitEnded(kind),
        });
    }

    /// Takes the result of a poll: what is still `missing`, if anything. Returns the time of the
    /// next poll, or `None` if the wait is over.
    ///
    /// # Errors
    ///
    /// `missing` itself, once the deadline has passed and no timer of a connection is worth waiting
    /// for. If the wait succeeds only after its deadline, a finding that says how late it is.
    pub fn poll(&mut self, run: &mut Run<'_>, missing: Option<Finding>) -> Due {
        let Some(finding) = missing else { return self.end(run) };
        let now = run.world.now();
        if now < self.deadline {
            // A client that has restarted meanwhile must get its work again.
            run.assign();
            let due = now.plus(self.interval);
            self.interval = self.interval.times(2).min(self.max_interval);
            return Ok(Some(due));
        }
        // A program need not make progress with a corrupt file. Such a run has a caveat.
        if has_corrupt_file(run) {
            return Ok(None);
        }
        let (grace, _) =
            self.overdue.get_or_insert_with(|| (Grace::new(self.deadline), finding.property));
        let Some(due) = grace.next_poll(run.world) else { return Err(Box::new(finding)) };
        run.assign();
        Ok(Some(due))
    }

    fn end(&self, run: &Run<'_>) -> Due {
        let Some((grace, property)) = &self.overdue else { return Ok(None) };
        let has_within = run.world.monitor().cluster.config.load.drain_timeout.is_some();
        let (event, key) = match *property {
            BECOMES_READY => ("All machines become ready", "recovery"),
            _ => ("The clients finish", if has_within { "within" } else { "recovery" }),
        };
        Err(grace.finding(run.world, event, key))
    }
}

/// Whether a fault has corrupted a file on any machine.
pub(super) fn has_corrupt_file(run: &Run<'_>) -> bool {
    run.world.nodes().any(|node| run.world.view().latest(node).supervisor().has_corrupt_file)
}

/// Describes the clients that have work left, if there are any.
pub fn unfinished_clients(run: &Run<'_>) -> Option<Finding> {
    if run.clients_are_done() {
        return None;
    }
    let config = &run.world.monitor().cluster.config;
    let limit = config.drain_timeout();
    let running = || run.world.nodes().filter_map(|node| run.world.process(node));

    let mut message = Description::new(if config.command.is_some() {
        format!("The command is still running after {limit} of virtual time.")
    } else {
        format!("Clients are still running after {limit} without faults.")
    });
    for problem in running().flat_map(|node| &node.agents).filter_map(|agent| agent.problem()) {
        message.push(Part::prose(problem.trim_end()));
    }
    for node in running() {
        if !node.supervisor().config.is_client() || node.is_busy() {
            message.extend(node.supervisor().status_report().details);
        }
        message.extend(node.supervisor().unreachable(&node.machine.kernel));
    }
    Some(Finding {
        kind: FindingKind::NoProgress,
        property: REQUESTS_ANSWERED,
        test: None,
        place: String::new(),
        message,
        at: run.world.now(),
    })
}
