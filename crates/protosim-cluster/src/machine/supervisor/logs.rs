//! Interprets the lines that programs print: readiness, leadership, forbidden lines and Rust panics.
//!
//! A line may also publish a *fact*, a named value from the program's state that invariants can read.

use std::sync::Arc;

use protosim_engine::run::FindingKind;
use protosim_kernel::Job;

use super::{Purpose, Stage, Supervisor, Task};
use crate::machine::event::Event;
use crate::oracle::Facts;

/// A program shows a fact with a line that has this prefix, and then `NAME=VALUE`.
pub const FACT: &str = "protosim: ";

/// The harness of Rust prints this before a test becomes a server or a client.
const HARNESS_LINE: &str = "running 1 test";

impl Supervisor {
    pub(crate) fn on_line(&mut self, now: u64, job: Job, line: String) {
        if let Some((name, value)) = line.strip_prefix(FACT).and_then(|it| it.split_once('=')) {
            let is_alive = self.tasks.contains_key(&job);
            if is_alive && self.facts.insert(name.into(), value.into()).as_deref() != Some(value) {
                self.events.push(Event::Shown(format!("shows {name}={value}"), self.facts.clone()));
            }
            return;
        } else if line == HARNESS_LINE {
            return;
        }
        let (config, task, mut has_panicked) =
            (Arc::clone(&self.config), self.tasks.get_mut(&job), false);
        let purpose = task.map(|task| {
            task.tail.push(now, &line);
            has_panicked = task.panic.as_mut().is_some_and(|panic| panic.push(&line));
            task.purpose
        });
        if has_panicked {
            return self.report_panics();
        }
        if purpose == Some(Purpose::Probe) || line.is_empty() {
            return;
        }
        let has =
            |pattern: &Option<regex::Regex>| pattern.as_ref().is_some_and(|it| it.is_match(&line));
        let is_service = matches!(purpose, Some(Purpose::Service(_)));
        if is_service && self.stage == Stage::Started && has(&config.ready.log) {
            self.stage = Stage::Logged;
        }
        let leads = (is_service && has(&config.leader)).then_some(Event::Leads);
        let forbidden =
            config.forbidden.iter().find(|it| !self.has_corrupt_file && it.is_match(&line));
        let violation = forbidden.map(|pattern| {
            let message =
                format!("{} logs a line that matches `{pattern}`:\n\n    {line}", config.name);
            let place = format!("`{pattern}` on {}", config.group);
            Event::violated(FindingKind::Safety, "no-forbidden-log", place, message)
        });
        self.events.push(Event::Logged(line));
        self.events.extend(leads.into_iter().chain(violation));
    }

    /// Fails the run if a program has begun to report a panic, even if its runtime has caught it.
    pub(crate) fn report_panics(&mut self) {
        let panic =
            |task: &mut Task| Some((Arc::clone(&task.program), task.panic.as_mut()?.take()?));
        if let Some((program, (place, text))) = self.tasks.values_mut().find_map(panic) {
            let message =
                format!("{} on {} panics at {place}:{text}", program.name, self.config.name);
            self.halt(Event::violated(FindingKind::Panic, "no-panic", place, message));
        }
    }

    pub(super) fn forget_facts(&mut self) {
        if !std::mem::take(&mut self.facts).is_empty() {
            self.events.push(Event::Shown("shows nothing any more".to_owned(), Facts::new()));
        }
    }
}
