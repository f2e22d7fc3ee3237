//! Interprets the lines that programs print: readiness, leadership, forbidden lines and Rust
//! panics.
//!
//! A line may also publish a *fact*, a named value from the program's state that invariants can
//! read.

use protosim_engine::run::{Description, FindingKind, Part};
use protosim_kernel::Job;

use super::{Purpose, Stage, Supervisor};
use crate::machine::event::Event;
use crate::machine::output::{Panic, readable};
use crate::machine::reason;
use crate::oracle::Facts;
use crate::property_names::{NO_FORBIDDEN_LOG, NO_PANIC};

/// A program shows a fact with a line that has this prefix, and then `NAME=VALUE`.
pub const FACT: &str = "protosim: ";

/// Rust's test harness prints this before a test becomes a server or a client.
const HARNESS_LINE: &str = "running 1 test";

/// The texts of `ENOSPC` and `EIO`, in lower case.
const DISK_ERRORS: [&str; 2] = ["no space left on device", "input/output error"];

impl Supervisor {
    /// Takes a line that a program has printed at `now`, on the machine's monotonic clock.
    ///
    /// The user's patterns and invariants see the line as it was `printed`. Logs lack its secrets.
    pub(crate) fn on_line(&mut self, now: u64, job: Job, printed: &str) {
        if let Some((name, value)) =
            printed.strip_prefix(FACT).and_then(|fact| fact.split_once('='))
        {
            self.on_fact(job, name, value);
            return;
        }
        if printed == HARNESS_LINE {
            return;
        }
        let line = self.config.secrets.redacted(printed).into_owned();

        // A line may arrive after its program was killed.
        let mut purpose = None;
        if let Some(task) = self.tasks.get_mut(&job) {
            purpose = Some(task.purpose);
            task.tail.push(now, &line);
            if task.panic.as_mut().is_some_and(|panic| panic.push(&line)) {
                self.report_panics();
                return;
            }
        }
        if purpose == Some(Purpose::Probe) || line.is_empty() {
            return;
        }

        let is_service = matches!(purpose, Some(Purpose::Service(_)));
        let service_logs = |pattern: &regex::Regex| is_service && pattern.is_match(printed);
        if let Some(task) = self.tasks.get_mut(&job)
            && self.config.ready.log.as_ref().is_some_and(service_logs)
        {
            task.has_logged_ready = true;
            self.awaits_ready_line = false;
            if self.stage == Stage::Started {
                self.stage = Stage::Logged;
            }
        }
        let leads = self.config.leader.as_ref().is_some_and(service_logs);
        let violation = self.check_forbidden(printed, &line);

        self.events.push(Event::Logged(line));
        if leads {
            self.events.push(Event::Leads);
        }
        if self.is_catching_up() {
            self.was_excused |= violation.is_some();
        } else {
            self.events.extend(violation);
        }
    }

    fn on_fact(&mut self, job: Job, name: &str, value: &str) {
        if !self.tasks.contains_key(&job) {
            return;
        }
        let previous = self.facts.insert(name.into(), value.into());
        if previous.as_deref() != Some(value) {
            self.events.push(Event::Shown(format!("shows {name}={value}"), self.facts.clone()));
        }
    }

    fn check_forbidden(&self, printed: &str, line: &str) -> Option<Event> {
        // A program is right to complain about a corrupt file.
        if self.has_corrupt_file {
            return None;
        }
        let config = &self.config;
        let pattern = config.forbidden.iter().find(|pattern| pattern.is_match(printed))?;
        // It is also right to report the error that a fault has given it.
        let is_quoted = |error: &&str| printed.to_lowercase().contains(error);
        if self.has_seen_disk_error && DISK_ERRORS.iter().any(is_quoted) {
            return None;
        }
        let headline = format!("{} logs a line that matches `{pattern}`:", config.name);
        let message = Description::new(headline).with(Part::log([line]));
        // A pattern such as `ERROR` matches the lines of many bugs.
        let error = reason::of(&readable(line));
        let signature = format!("`{pattern}` on {}: {error}", config.group);
        Some(Event::violated(FindingKind::Safety, NO_FORBIDDEN_LOG, signature, message))
    }

    /// Fails the run if a program has begun to report a panic, even if its runtime has caught it.
    pub(crate) fn report_panics(&mut self) {
        for task in self.tasks.values_mut() {
            let Some(report) = task.panic.as_mut().and_then(Panic::take) else { continue };
            let headline = format!(
                "{} on {} panics at {}:",
                task.program.name, self.config.name, report.location
            );
            let message = Description::new(headline).with(Part::log(report.message));
            self.halt(Event::violated(FindingKind::Panic, NO_PANIC, report.location, message));
            return;
        }
    }

    /// Withdraws all facts, because the program that published them has ended.
    pub(super) fn forget_facts(&mut self) {
        if !std::mem::take(&mut self.facts).is_empty() {
            self.events.push(Event::Shown("shows nothing any more".to_owned(), Facts::new()));
        }
    }
}
