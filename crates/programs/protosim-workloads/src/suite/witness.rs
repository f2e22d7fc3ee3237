//! Notes what the simulated kernel has seen when a test fails or a launch ends.
//!
//! The text of an error seldom says whether the test has waited in vain, or has tried to reach the
//! internet. The kernel knows both.

use std::collections::BTreeMap;

use protosim_cluster::config::address;
use protosim_cluster::machine::Machine;
use protosim_cluster::suite::Timeline;
use protosim_engine::engine::Span;
use protosim_kernel::Packet;

use super::plugin::{PluginEvent, Report};

/// An assertion that fails this soon after a stall cannot have waited for anything in vain.
const PROMPT: Span = Span::from_ms(50);

/// What was true when a test reported its failure.
#[derive(Clone, Copy, Debug, Default)]
struct Moment {
    since_stall: Span,
    /// Whether the test had tried to reach another machine.
    has_called_out: bool,
}

/// How a run has spent its time up to some moment.
#[derive(Clone, Copy, Debug, Default)]
struct Elapsed {
    duration: Span,
    work: Span,
    silence: Span,
}

impl Elapsed {
    const fn of(machine: &Machine) -> Self {
        Self {
            duration: Span::from_ns(machine.now),
            work: Span::from_ns(machine.kernel.work_time()),
            silence: Span::from_ns(machine.kernel.longest_silence()),
        }
    }
}

/// An assertion has failed, but the test has yet to clean up and to report that.
#[derive(Clone, Copy, Debug)]
struct FailedCheck {
    since_stall: Span,
    elapsed: Elapsed,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Witness {
    /// The packets for other machines than its services, including queries to the name server.
    packets: u64,
    /// The attempts to reach another machine that belong to earlier tests.
    earlier_attempts: u64,
    failures: BTreeMap<String, Moment>,
    /// The end of the latest launch.
    end: Moment,
    elapsed: Elapsed,
    preempted: Span,
    /// The latest one of the current test, if its plugin reports those.
    check: Option<FailedCheck>,
    /// The first one of a test that runs alone, if it cannot catch those.
    final_check: Option<FailedCheck>,
    /// The time up to the check that has failed the latest test, if that was [prompt](PROMPT). Any other
    /// run is compared in full, because a passing run includes its cleanup too.
    until_failed_check: Option<Elapsed>,
}

impl Witness {
    pub(super) fn note_packet(&mut self, packet: &Packet) {
        // The services of the tests have the first addresses, and the machine of the tests the next one.
        let is_for_service = (address(0)..packet.from).contains(&packet.to);
        self.packets += u64::from(!is_for_service);
    }

    /// A launch or a test begins, or a test passes. Later attempts belong to the next failure.
    pub(super) const fn note_progress(&mut self, machine: &Machine) {
        self.earlier_attempts = self.attempts(machine);
        self.check = None;
    }

    /// An assertion of the current test fails. The test may still catch that.
    pub(super) const fn note_check(&mut self, machine: &Machine) {
        let since_stall = self.moment(machine).since_stall;
        self.check = Some(FailedCheck { since_stall, elapsed: Elapsed::of(machine) });
    }

    /// An assertion has failed the only test of the run for good, although the test may go on.
    pub(super) const fn note_final_check(&mut self, machine: &Machine) {
        if self.final_check.is_none() {
            let since_stall = self.moment(machine).since_stall;
            self.final_check = Some(FailedCheck { since_stall, elapsed: Elapsed::of(machine) });
        }
    }

    /// A plugin sends a `report` about this `test`.
    pub(super) fn note_report(&mut self, machine: &Machine, report: &Report, test: &str) {
        if report.event != PluginEvent::Failed {
            return self.note_progress(machine);
        }
        // The failure may have another reason than the latest assertion.
        if !report.is_check {
            self.check = None;
        }
        self.note_failure(machine, test.to_owned());
    }

    /// A test reports a failure, or prints what may turn out to be one. The last call counts.
    pub(super) fn note_failure(&mut self, machine: &Machine, test: String) {
        let now = self.moment(machine);
        let failure = self.failures.entry(test).or_default();
        failure.since_stall = self.check.map_or(now.since_stall, |check| check.since_stall);
        self.until_failed_check =
            self.check.filter(|check| check.since_stall <= PROMPT).map(|check| check.elapsed);
        failure.has_called_out |= now.has_called_out;
        self.note_progress(machine);
    }

    /// A launch is still running, or has just exited. The last call marks the end of the tests.
    pub(super) const fn note_time(&mut self, machine: &Machine) {
        self.end = self.moment(machine);
        self.elapsed = Elapsed::of(machine);
        self.preempted = Span::from_ns(machine.kernel.time_preempted());
    }

    /// A launch with only this test has exited. Its exit code may be the only sign of a failure.
    pub(super) fn note_exit(&mut self, test: String) {
        self.failures.entry(test).or_insert(self.end).has_called_out |= self.end.has_called_out;
    }

    /// Whether a failed test has tried to reach another machine.
    pub(super) fn has_called_out(&self, test: &str) -> bool {
        self.failure(test).has_called_out
    }

    /// The timeline of a run in which these tests have failed.
    pub(super) fn timeline<'a>(&self, failed: impl Iterator<Item = &'a String>) -> Timeline {
        let since_stall = |test: &str| match self.final_check {
            Some(check) => check.since_stall,
            None => self.failure(test).since_stall,
        };
        let failed_after = failed.map(|test| (test.clone(), since_stall(test)));
        // A test that has failed halfway often waits in its cleanup, which says nothing about the cause.
        let is_only_failure = self.failures.len() == 1;
        let Elapsed { duration, work, silence } = match (self.final_check, self.until_failed_check)
        {
            (Some(check), _) if check.since_stall <= PROMPT => check.elapsed,
            (Some(check), _) => Elapsed { silence: check.elapsed.silence, ..self.elapsed },
            (None, Some(elapsed)) if is_only_failure => elapsed,
            (None, Some(_) | None) => self.elapsed,
        };
        let preempted = self.preempted;
        let failed_after = failed_after.collect();
        Timeline { duration, work, silence, preempted, failed_after, ..Timeline::default() }
    }

    /// A test that has never reported its failure has failed with the end of its launch.
    fn failure(&self, test: &str) -> Moment {
        self.failures.get(test).copied().unwrap_or(self.end)
    }

    const fn attempts(&self, machine: &Machine) -> u64 {
        self.packets + machine.kernel.totals().unroutable_connects
    }

    const fn moment(&self, machine: &Machine) -> Moment {
        Moment {
            since_stall: Span::from_ns(machine.kernel.time_since_stall()),
            has_called_out: self.attempts(machine) > self.earlier_attempts,
        }
    }
}
