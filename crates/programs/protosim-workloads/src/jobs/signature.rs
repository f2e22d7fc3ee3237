//! Describes what has happened to a job, in words that follow the bug and not the fault.
//!
//! A kill, an outage and a lost reply can all expose one bug, and one kill can expose several. So
//! a signature never names a fault. It has a *step* of the job, which is a packet between servers
//! with its ID, and the error that the application has logged then.

use protosim_cluster::config::Config;
use protosim_cluster::machine::{output, reason};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format::abridged;
use protosim_traffic::http::Head;

use super::id::JobId;
use super::trail::{Sighting, Trail};

/// A longer log line is abridged in a report.
const LINE_CHARS: usize = 160;

/// A message with one of these reports a fault, or says that the application copes with one.
const ROUTINE_WORDS: [&str; 6] =
    ["connect", "retry", "socket", "timeout", "timed out", "above exception"];

/// A program that is stopped this soon after an error may have been about to try again.
const RETRY_TIME: Span = Span::from_secs(5);

/// An error in the application's own words.
#[derive(Clone, Debug)]
pub(super) struct LoggedError {
    at: Time,
    node: NodeIndex,
    /// The job that the error names.
    job: Option<JobId>,
    /// The start of the line, without anything that varies between runs.
    words: String,
    line: String,
}

impl LoggedError {
    /// `None` unless the line reports more than a broken connection.
    pub(super) fn of(at: Time, node: NodeIndex, line: &str) -> Option<Self> {
        if output::is_indented(line) || !output::is_error(line) {
            return None;
        }
        // In `recovery failed: connection refused`, only the first clause is about the bug. A
        // single word before it is a log level, or the class of an exception.
        let line = output::readable(line);
        let mut starts = line.match_indices(": ").map(|(end, _)| reason::of(&line[..end]));
        let words = starts.find(|start| start.contains(' ')).unwrap_or_else(|| reason::of(&line));
        let lowercase = words.to_lowercase();
        if reason::is_of_network(&words)
            || ROUTINE_WORDS.iter().any(|word| lowercase.contains(word))
        {
            return None;
        }
        let job = JobId::find(line.as_bytes()).next();
        Some(Self { at, node, job, words, line })
    }

    /// The error as a part of a signature.
    pub(super) fn describe(&self) -> String {
        format!("error `{}`", self.words)
    }

    /// The error as a sentence of a report.
    pub(super) fn sentence(&self, config: &Config) -> String {
        let machine = config.name(self.node.number());
        let mut line = self.line.clone();
        config.redact(&mut line);
        let line = abridged(&line, LINE_CHARS);
        format!("{machine} has handled no job since it logged this at {}: {line}", self.at)
    }
}

/// Reads the parts of signatures from the trail of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence<'a> {
    pub(super) trail: &'a Trail,
    pub(super) config: &'a Config,
}

impl<'a> Evidence<'a> {
    /// Where a job has stopped, and the error that has followed. The first probe ends its time.
    pub(super) fn last_step(self, job: JobId) -> Vec<String> {
        let probes = self.trail.all().filter(|(job, _)| job.round().is_some());
        let end = probes.map(|(_, seen)| seen.at).min().unwrap_or(Time::MAX);
        let last = self.steps(job).take_while(|step| step.at < end).last();

        // An error with the job's ID says why it was given up. How far it came depends on the fault.
        let since = last.map_or(Time::ZERO, |step| step.at);
        let is_own =
            |error: &&LoggedError| error.job == Some(job) && (since..end).contains(&error.at);
        if let Some(error) = self.trail.errors.iter().rfind(is_own)
            && !self.trail.is_stopped(error.node, error.at..error.at.plus(RETRY_TIME))
        {
            return vec![error.describe()];
        }

        let Some(last) = last else { return Vec::new() };
        let mut parts = vec![format!("last step {}", self.describe(last))];
        parts.extend(self.error_after(last.at, last.nodes()).map(LoggedError::describe));
        parts
    }

    /// The first step that a job has taken twice. It tells a second delivery from a retried call.
    pub(super) fn repeated_step(self, job: JobId) -> Option<String> {
        let mut taken = Vec::new();
        for step in self.steps(job) {
            // Timestamps and counts of attempts differ, and so may the worker.
            let key = (self.describe(step), step.text.replace(char::is_numeric, ""));
            if step.is_repeated || taken.contains(&key) {
                return Some(format!("repeated step {}", self.describe(step)));
            }
            taken.push(key);
        }
        None
    }

    /// The error that workers have logged since their last job.
    pub(super) fn last_words(self, workers: NodeSet) -> Option<&'a LoggedError> {
        self.error_after(self.busy_times(workers).max().unwrap_or(Time::ZERO), workers)
    }

    /// The first general error that one of `nodes` logs from `start` on, before its next job.
    fn error_after(self, start: Time, nodes: NodeSet) -> Option<&'a LoggedError> {
        let error =
            self.trail.errors.iter().find(|error| {
                error.job.is_none() && error.at >= start && nodes.contains(error.node)
            })?;
        let mut busy = self.busy_times(NodeSet::only(error.node));
        if busy.any(|at| start < at && at < error.at) {
            return None;
        }
        Some(error)
    }

    /// When one of `nodes` has sent a packet about any job.
    fn busy_times(self, nodes: NodeSet) -> impl Iterator<Item = Time> {
        let sent = self
            .trail
            .all()
            .filter(move |(_, seen)| seen.to.is_some() && nodes.contains(seen.from));
        sent.map(|(_, seen)| seen.at)
    }

    fn steps(self, job: JobId) -> impl Iterator<Item = &'a Sighting> {
        let clients = move |seen: &Sighting| {
            seen.nodes().difference(NodeSet::first(self.config.names.servers))
        };
        self.trail.of(job).iter().filter(move |seen| seen.to.is_some() && clients(seen).is_empty())
    }

    /// Such as ``worker → redis `LREM` ``.
    fn describe(self, step: &Sighting) -> String {
        let groups = [step.from].into_iter().chain(step.to);
        let groups: Vec<_> =
            groups.map(|node| &*self.config.machines[node.index()].group).collect();
        let route = groups.join(" → ");
        match verb(&step.text) {
            Some(verb) => format!("{route} `{verb}`"),
            None => route,
        }
    }
}

/// The command with which a statement begins, such as `UPDATE` or `POST /charges`.
fn verb(statement: &str) -> Option<String> {
    // The header of a binary protocol leaves a few stray letters.
    let mut words = statement.split(' ').skip_while(|word| word.len() < 3);
    let first = words.next()?;
    let second = words.next().unwrap_or_default();
    if let Some(status) = Head::of(format!("{first} {second}").as_bytes()).and_then(Head::status) {
        return Some(format!("HTTP {status}"));
    }
    if !first.chars().all(char::is_alphabetic) {
        return None;
    }
    let Some(path) = second.strip_prefix('/') else { return Some(first.to_owned()) };
    let resource = path.split(['/', '?']).find(|part| part.chars().all(char::is_alphabetic));
    Some(format!("{first} /{}", resource.unwrap_or_default()))
}
