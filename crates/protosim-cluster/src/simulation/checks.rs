//! Runs the user's named checks. Each runs in a fork, so the run itself does not notice.
//!
//! The faults end in that fork. So a check can always reach what it asks, and it has no excuse.

use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::run::{Ended, Finding, FindingKind, Monitor as _};
use protosim_kernel::Exit;

use super::boot;
use super::run::Simulation;
use crate::config::{Check, HISTORY_FILE, Holds};
use crate::machine::{Execution, Goal, Order};

/// The most lines of a check's output in a message.
const LINES: usize = 12;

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
        let all = self.cluster.config.machines.iter().flat_map(|machine| &machine.checks);
        let (now, timeout) = (self.now(), self.cluster.config.timeout);
        let distance = now.since(Time::ZERO).percent(10).max(timeout.percent(50));
        all.into_iter().any(|check| check.holds == Holds::Always).then(|| now.plus(distance))
    }

    /// Runs the checks that hold always, or all at the end of the workload.
    pub(super) fn check(&mut self, is_end: bool) {
        let at = self.now();
        for (node, check) in self.checks() {
            if !self.phases.is_twin && (is_end || check.holds == Holds::Always) {
                match self.fork().examine(node, &check) {
                    Ok(None) => {}
                    Ok(Some(finding)) => {
                        self.world.monitor_mut().report(Finding { at, ..finding });
                        self.ended = Some(Err(Ended::Violation));
                    }
                    Err(Ended::Violation) => {
                        let reason = format!("the simulator failed in the check `{}`", check.name);
                        self.ended = Some(Err(Ended::Budget(reason)));
                    }
                    Err(ended) => self.ended = Some(Err(ended)),
                }
            }
        }
    }

    /// Repeats a check until it passes, or until that is too late.
    fn examine(mut self, node: NodeIndex, check: &Check) -> Result<Option<Finding>, Ended> {
        let (config, began) = (Arc::clone(&self.cluster.config), self.now());
        let history = self.world.monitor().history().to_json_lines();
        self.world.monitor_mut().is_executing = true;
        self.drive(|run| run.stop_faults(NodeSet::first(run.world.setup().nodes)));
        let within = if let Holds::Within(span) = check.holds { span } else { Span::ZERO };
        loop {
            self.world.command(node, Order::Install(HISTORY_FILE, history.clone()));
            let execution = self.execute(node, Arc::clone(&check.program))?.unwrap_or_default();
            let is_silent = execution.stdout.iter().all(|line| line.trim().is_empty());
            if is_silent && execution.exit == Some(Exit::Code(0)) {
                return Ok(None);
            }
            let limit = if is_silent { within.max(config.patience()) } else { within };
            let waited = self.now().since(began);
            if waited >= limit {
                return Ok(Some(finding(check, &execution, is_silent, limit)));
            }
            boot::start_machines(&mut self.world, &config, Goal::Running);
            let next = self.now().plus(waited.percent(50).max(config.timeout.percent(10)));
            self.drive(|run| run.advance(next.min(began.plus(limit))))?;
        }
    }
}

fn finding(check: &Check, execution: &Execution, is_silent: bool, limit: Span) -> Finding {
    let (name, Execution { stdout, stderr, .. }) = (&check.name, execution);
    let (kind, place, mut message) = match check.holds {
        _ if is_silent => {
            let message = format!("The check `{name}` does not succeed within {limit}.\n");
            (FindingKind::NoProgress, format!("`{name}` does not succeed"), message)
        }
        Holds::Within(_) => {
            let message = format!("The check `{name}` still prints this after {limit}:\n");
            (FindingKind::NoProgress, format!("`{name}`"), message)
        }
        Holds::Always | Holds::AtEnd => {
            (FindingKind::Safety, format!("`{name}`"), format!("The check `{name}` prints:\n"))
        }
    };
    let lines = if is_silent { &stderr[stderr.len().saturating_sub(LINES)..] } else { stdout };
    message.extend(lines.iter().take(LINES).map(|line| format!("\n    {line}")));
    let message = message.trim_end().to_owned();
    Finding { kind, property: "check", place, message, at: Time::ZERO }
}
