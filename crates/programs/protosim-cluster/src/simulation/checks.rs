//! Runs the commands in the user's `[checks]` table.
//!
//! A check passes if it exits with 0 and prints nothing. Each runs in a fork, so the run itself
//! does not notice. The faults end in that fork, but machines may still be restarting there: a bad
//! exit code counts once all of them have been ready for the check's `within`.

use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::{Description, Ended, Finding, FindingKind, Monitor as _, Part, Purpose};
use protosim_kernel::Exit;

use super::run::Simulation;
use super::wait::has_corrupt_file;
use super::{boot, phases};
use crate::config::{Check, HISTORY_FILE, Holds};
use crate::machine::{Execution, Goal, NodeCommand, exit_text, reason};
use crate::property_names::CHECK;

/// The maximum number of lines in a check's output in a message.
const MAX_LINES: usize = 12;

impl Simulation {
    /// The checks of all machines, as the settings of this run have them.
    fn checks(&self) -> Vec<(NodeIndex, Arc<Check>)> {
        let own = |node| self.world.view().latest(node).supervisor().config.checks.clone();
        let nodes = self.world.nodes();
        nodes.flat_map(|node| own(node).into_iter().map(move |check| (node, check))).collect()
    }

    /// The next moment for the checks that hold always. Long runs are mostly idle, so the
    /// distance grows.
    pub(super) fn next_check(&self) -> Option<Time> {
        let mut all = self.cluster.config.machines.iter().flat_map(|machine| &machine.checks);
        let now = self.now();
        let timeout = self.cluster.config.timeout;
        let distance = now.since(Time::ZERO).percent(10).max(timeout.percent(50));
        all.any(|check| check.holds == Holds::Always).then(|| now.plus(distance))
    }

    /// Runs the checks that hold always, or all at the end of the workload.
    pub(super) fn check(&mut self, is_end: bool) {
        if self.phases.is_twin {
            return;
        }
        let at = self.now();
        for (node, check) in self.checks() {
            if is_end || check.holds == Holds::Always {
                let mut fork = self.fork_for(Purpose::Audit);
                let result = fork.examine(node, &check, is_end);
                if is_end {
                    self.world.monitor_mut().notes.adopt_from_check(&fork.world.monitor().notes);
                }
                match result {
                    Ok(None) => {}
                    Ok(Some(finding)) => {
                        self.world.monitor_mut().report(Finding { at, ..finding });
                        self.ended = Some(Err(Ended::Violation));
                    }
                    // No finding of a program stops the fork, so its world itself has broken down.
                    Err(Ended::Violation) => {
                        let aborted = fork.world.monitor().record.aborted.as_deref();
                        let cause = aborted.unwrap_or("the simulator failed");
                        let reason = format!("in the check `{}`: {cause}", check.name);
                        self.ended = Some(Err(Ended::Budget(reason)));
                    }
                    Err(ended) => self.ended = Some(Err(ended)),
                }
            }
        }
    }

    /// Repeats a check in this fork until it passes, or until its failure counts.
    fn examine(
        &mut self,
        node: NodeIndex,
        check: &Check,
        is_end: bool,
    ) -> Result<Option<Finding>, Ended> {
        let config = Arc::clone(&self.cluster.config);
        let began = self.now();
        let history = self.world.monitor().history().to_json_lines();
        let earlier_findings = self.world.monitor().record.findings.len();
        self.drive(|run| phases::end_faults(run, &config));

        // The first attempt counts only if the end of the faults restarts nothing. A paused machine
        // looks ready until it has taken the signals that were waiting for it.
        let was_ready = self.start_machines();
        self.drive(|run| run.advance(began))?;
        let mut ready_since = (self.start_machines() && was_ready).then_some(began);

        loop {
            self.world.command(node, NodeCommand::Install(HISTORY_FILE, history.clone()));
            let execution = self.execute(node, Arc::clone(&check.program))?.unwrap_or_default();

            // At the end the cluster is idle, so a crash or a forbidden line is the check's doing.
            // Earlier, the run itself goes on and finds those of its workload.
            if is_end
                && let Some(finding) = self.world.monitor().record.findings.get(earlier_findings)
            {
                return Ok(Some(finding.clone()));
            }
            let is_silent = execution.stdout.iter().all(|line| line.trim().is_empty());
            if is_silent && execution.exit == Some(Exit::Code(0)) {
                return Ok(None);
            }

            if !self.start_machines() {
                ready_since = None;
            }
            let (counted_from, limit) = match ready_since {
                // A printed violation is the check's own verdict, whatever the machines do.
                _ if !is_silent => (began, check.within),
                // A slow restart must not use up the time for retries.
                Some(since) => (since, check.within),
                None => (began, check.within.max(config.recovery_timeout())),
            };
            let deadline = counted_from.plus(limit);
            if self.now() >= deadline {
                // A program may refuse to work with a corrupt file. Such a run has a caveat.
                if is_silent && self.drive(|run| has_corrupt_file(run)) {
                    return Ok(None);
                }
                return Ok(Some(finding(check, &execution, is_silent, limit)));
            }

            let backoff = self.now().since(began).percent(50).max(config.timeout.percent(10));
            let next = self.now().plus(backoff).min(deadline);
            self.drive(|run| run.advance(next))?;
            if self.start_machines() {
                ready_since.get_or_insert(next);
            } else {
                ready_since = None;
            }
        }
    }

    /// Starts the machines that can start. Returns whether all of them are ready.
    fn start_machines(&mut self) -> bool {
        boot::start_machines(&mut self.world, &self.cluster.config, Goal::Running).is_empty()
    }
}

/// Describes the last execution of a check that was retried for `limit`.
fn finding(check: &Check, execution: &Execution, is_silent: bool, limit: Span) -> Finding {
    let name = &check.name;
    let Execution { stdout, stderr, exit } = execution;
    let symptom = match exit {
        _ if !is_silent => "prints a violation".to_owned(),
        Some(exit) => exit_text(*exit),
        None => "does not end".to_owned(),
    };
    let headline = if limit.is_zero() {
        format!("The check `{name}` {symptom}.")
    } else {
        format!("After {limit}, the check `{name}` still {symptom}.")
    };

    // Violations come first on standard output, and the reason for an exit last on standard error.
    let lines = if is_silent { &stderr[stderr.len().saturating_sub(MAX_LINES)..] } else { stdout };
    let mut message = Description::new(headline).with(Part::log(lines.iter().take(MAX_LINES)));
    if is_silent && limit.is_zero() {
        let hint = "All machines were ready. If the check may fail for a while, set `within`.";
        message.push(Part::prose(hint));
    }

    let place = if is_silent { format!("`{name}` {symptom}") } else { format!("`{name}`") };
    let is_timeout = !limit.is_zero() || is_silent && exit.is_none();
    Finding {
        kind: if is_timeout { FindingKind::NoProgress } else { FindingKind::Safety },
        property: CHECK,
        test: None,
        place: reason::with_status(place, &lines.join("\n")),
        message,
        at: Time::ZERO,
    }
}
