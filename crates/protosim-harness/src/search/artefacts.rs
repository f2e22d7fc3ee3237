//! The files of a command: one directory for each command, and inside it one directory for each
//! failure.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use protosim_engine::command::argument;
use protosim_engine::engine::Seed;
use protosim_engine::report::event_at::SharedText;
use protosim_engine::report::grid::{Detail, Grid};
use protosim_engine::report::html::{self, Diagram};
use protosim_engine::report::summary::Failure;
use protosim_engine::report::text::{self, FailureContext, Kept};
use protosim_engine::run::history::ClientHistory;
use protosim_engine::run::{Finding, Outcome};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;
use serde::Serialize;

use super::recording::Recorder;
use crate::scenario::file::{text_of, write_atomically};

/// The name that stands for the newest directory of a system.
pub const LATEST: &str = "latest";

/// The directory with a directory for each failure.
pub const FAILURES: &str = "failures";

/// The file with the scenario.
pub const SCENARIO: &str = "scenario.json";

/// The file with the shrunk scenario.
pub const SHRUNK: &str = "shrunk.json";

/// The file with a hash for each event.
pub const EVENTS: &str = "events.hash";

/// The file with the result of a command.
pub const SUMMARY: &str = "summary.json";

/// The file with the commands that reproduce a failure.
pub const README: &str = "README.md";

/// The file with the command line of the program that failed, without its arguments.
pub const PROGRAM: &str = "program.txt";

/// The file with what a run depends on apart from its scenario: one name and value on each line.
pub const ENVIRONMENT: &str = "environment.txt";

/// The file that explains the failure.
pub const REPORT: &str = "report.html";

/// Runs with more events leave no event hashes.
const EVENTS_MAX: u64 = 1 << 21;

/// How many bytes of a trace are kept. The end is kept.
const TRACE_MAX: usize = 16 << 20;

/// The directory of all output of a system, in the target directory of Cargo.
#[must_use]
pub fn root(system: &System) -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    Path::new(&target).join(system.names().name)
}

/// The directory of one command.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    events: File,
}

impl Directory {
    /// Creates the directory `out`. Without `out`, creates a new directory named after date and
    /// command, and points [`LATEST`] to it.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn create(
        system: &System,
        out: Option<&Path>,
        date: &str,
        command: &str,
    ) -> io::Result<Self> {
        let root = root(system);
        let path = match out {
            Some(out) => {
                fs::create_dir_all(out)?;
                out.to_owned()
            }
            None => create_new(&root.join("runs"), &format!("{date}-{command}"))?,
        };
        let events = File::options().create(true).append(true).open(path.join("events.ndjson"))?;
        if out.is_none() {
            point_latest_to(&root, &path)?;
        }
        Ok(Self { path, events })
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends a line to `events.ndjson`. It survives a kill of the process.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn note(&mut self, record: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_string(record)?;
        line.push('\n');
        self.events.write_all(line.as_bytes())
    }

    /// Writes a file. It is complete or unchanged.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        write_atomically(&self.path.join(name), text.as_bytes())
    }

    /// Writes a record to a file. It is complete or unchanged.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_record(&self, name: &str, record: &impl Serialize) -> io::Result<()> {
        self.write(name, &(serde_json::to_string_pretty(record)? + "\n"))
    }
}

/// Creates a directory called `name`, or with a number behind the name if that exists.
fn create_new(runs: &Path, name: &str) -> io::Result<PathBuf> {
    fs::create_dir_all(runs)?;
    let mut path = runs.join(name);
    for number in 2.. {
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                path = runs.join(format!("{name}-{number}"));
            }
            done => return done.map(|()| path),
        }
    }
    unreachable!("there are more numbers than directories")
}

#[cfg(unix)]
fn point_latest_to(root: &Path, path: &Path) -> io::Result<()> {
    let Some(name) = path.file_name() else { return Ok(()) };
    let link = root.join(LATEST);
    let beside = link.with_file_name(format!("{LATEST}.{}.tmp", std::process::id()));
    std::os::unix::fs::symlink(Path::new("runs").join(name), &beside)?;
    fs::rename(&beside, &link)
}

/// Without symbolic links, [`latest`] finds the newest directory by its name.
#[cfg(not(unix))]
fn point_latest_to(_: &Path, _: &Path) -> io::Result<()> {
    Ok(())
}

fn latest(root: &Path) -> Option<PathBuf> {
    let link = root.join(LATEST);
    if link.exists() {
        return Some(link);
    }
    let runs = fs::read_dir(root.join("runs")).ok()?;
    runs.filter_map(|entry| Some(entry.ok()?.path())).max()
}

/// Finds the scenario at `path`: a file, the directory of a failure, the directory of a command, or
/// [`LATEST`]. In a directory, it has one of these `names`. The first name that exists wins.
///
/// # Errors
///
/// When there is no scenario, with the directory that was searched.
pub fn resolve(system: &System, path: &Path, names: &[&str]) -> Result<PathBuf, PathBuf> {
    if path.is_file() {
        return Ok(path.to_owned());
    }
    let directory = if path == Path::new(LATEST) && !path.exists() {
        let root = root(system);
        latest(&root).ok_or_else(|| root.join(LATEST))?
    } else {
        path.to_owned()
    };
    let failures = fs::read_dir(directory.join(FAILURES)).into_iter().flatten();
    let mut directories: Vec<_> = failures.filter_map(|entry| Some(entry.ok()?.path())).collect();
    directories.push(directory.clone());
    let find = |name| {
        directories.iter().map(|directory| directory.join(name)).filter(|it| it.is_file()).min()
    };
    names.iter().find_map(find).ok_or(directory)
}

/// The directory of a failure below `directory`. `flags` repeat the run together with its seed.
#[must_use]
pub fn failure_directory(
    directory: &Path,
    scenario: &Scenario,
    finding: &Finding,
    flags: &str,
) -> PathBuf {
    directory.join(FAILURES).join(failure_name(scenario.seed, finding, flags))
}

/// The directory of a failure in the directory of a sweep.
#[must_use]
pub fn directory_in_sweep(directory: &Directory, failure: &Failure) -> PathBuf {
    let Failure { seed, finding, flags, .. } = failure;
    directory.path().join(FAILURES).join(failure_name(*seed, finding, flags))
}

/// The name of the directory of a failure, such as `0123456789abcdef-seed-42-profile-calm`.
#[must_use]
pub fn failure_name(seed: Seed, finding: &Finding, flags: &str) -> String {
    let flags = flags.replace(" --", "-").replace(' ', "-");
    format!("{:016x}-seed-{}{flags}", finding.signature(), seed.number())
}

/// The URL of a failure's report, relative to the directory of its sweep.
#[must_use]
pub fn report_link(failure: &Failure) -> String {
    let name = failure_name(failure.seed, &failure.finding, &failure.flags);
    format!("{FAILURES}/{name}/{REPORT}")
}

/// The directory of a failure with this signature whose scenario is shrunk, if there is one below
/// `directory`.
#[must_use]
pub fn shrunk_failure(directory: &Path, signature: u64) -> Option<PathBuf> {
    let failures = fs::read_dir(directory.join(FAILURES)).ok()?;
    let prefix = format!("{signature:016x}-");
    let is_shrunk = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(&prefix) && path.join(SHRUNK).is_file()
    };
    failures.filter_map(|entry| Some(entry.ok()?.path())).filter(is_shrunk).min()
}

/// Runs `scenario`, which had this outcome, once more, and writes a report to `path`.
///
/// # Errors
///
/// When the file system refuses.
pub fn write_report(
    path: &Path,
    system: &System,
    (scenario, outcome): (&Scenario, &Outcome),
    context: &FailureContext,
) -> io::Result<()> {
    let page = Evidence::collect(system, scenario, outcome).page(context);
    write_atomically(path, page.as_bytes())
}

/// Everything about a failure, collected by running its scenario again with listeners.
#[derive(Debug)]
pub struct Evidence {
    system: System,
    outcome: Outcome,
    recorder: Recorder,
    history: Box<dyn ClientHistory>,
    diagram: Diagram,
    trace: Tail,
}

impl Evidence {
    /// Runs `scenario`, which had this outcome, once more.
    #[must_use]
    pub fn collect(system: &System, scenario: &Scenario, outcome: &Outcome) -> Self {
        let trace = Tail::default();
        let servers = scenario.cluster.servers();
        let diagram = Diagram::new(servers, outcome.counters.events);
        let grid = Grid::new(Box::new(trace.clone()), Detail::Grid, servers);
        let listeners = (Recorder::default(), (diagram, grid));
        let (outcome, (recorder, (diagram, mut grid)), history) =
            system.runner().run_with_history(scenario, listeners);
        grid.finish();
        Self { system: system.clone(), outcome, recorder, history, diagram, trace }
    }

    /// The report of the run as a web page.
    #[must_use]
    pub fn page(&mut self, context: &FailureContext) -> String {
        html::run(&self.system, &self.outcome, context, &mut self.diagram, &*self.history)
    }

    /// Whether the second run was the same as the first one, and was judged alike.
    #[must_use]
    pub fn is_same(&self, outcome: &Outcome) -> bool {
        self.outcome.equals(outcome)
    }

    /// Writes everything to `directory`. The scenario comes last, so a directory with a scenario is
    /// complete.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write(
        mut self,
        directory: &Path,
        scenario: &Scenario,
        context: &FailureContext,
    ) -> io::Result<()> {
        let write =
            |name: &str, text: &str| write_atomically(&directory.join(name), text.as_bytes());
        write(README, &readme(&self.system, &self.outcome, context))?;
        write(REPORT, &self.page(context))?;
        write(PROGRAM, &format!("{}\n", self.system.names().command))?;
        let environment = self.system.environment();
        if !environment.is_empty() {
            let lines = environment.iter().map(|(name, value)| format!("{name}\t{value}\n"));
            write(ENVIRONMENT, &lines.collect::<String>())?;
        }
        write("history.jsonl", &self.history.lines())?;
        write_atomically(&directory.join("trace.txt"), &self.trace.take())?;
        if self.outcome.counters.events <= EVENTS_MAX {
            let recording = self.recorder.finish(self.outcome.trace_hash);
            write(EVENTS, &recording.text())?;
        }
        let mut scenario = scenario.clone();
        scenario.cluster.record();
        write(SCENARIO, &text_of(&scenario))
    }
}

/// The paths of a failure's directory and scenario, as the report prints them.
#[must_use]
pub fn kept_at(directory: &Path) -> Kept {
    Kept { replay: argument(directory), scenario: argument(&directory.join(SCENARIO)) }
}

/// The README of a failure's directory.
fn readme(system: &System, outcome: &Outcome, context: &FailureContext) -> String {
    let (text, name) = (text::run(system, outcome, 0, context), system.names().name);
    format!(
        "# A failure\n\n```\n{text}```\n\n\
         | file | content |\n|---|---|\n\
         | `report.html` | the run as a diagram, for a browser |\n\
         | `scenario.json` | everything that the run is a function of |\n\
         | `history.jsonl` | what the clients saw |\n\
         | `trace.txt` | what the nodes did, with a column for each replica |\n\
         | `events.hash` | a hash for each event, with which a replay on another build finds the first difference |\n\
         | `program.txt` | how the program was started |\n\
         | `shrunk.json` `shrunk.html` | the smallest scenario that fails in the same way, and its report, written by `{name} shrink` |\n"
    )
}

/// Keeps the end of what is written to it.
#[derive(Clone, Debug, Default)]
struct Tail(SharedText);

impl Tail {
    fn take(&self) -> Vec<u8> {
        self.0.take()
    }
}

impl Write for Tail {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut kept = self.0.bytes();
        if kept.len() > 2 * TRACE_MAX {
            let cut = kept.len() - TRACE_MAX;
            let line = kept[cut..].iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            kept.drain(..cut + line);
        }
        kept.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_trace_without_end_the_end_is_kept() {
        let mut tail = Tail::default();
        let line = [b"x".repeat(1_023), b"\n".to_vec()].concat();
        for _ in 0..3 * TRACE_MAX / line.len() {
            tail.write_all(&line).unwrap();
        }
        tail.write_all(b"the last\n").unwrap();
        let kept = tail.take();
        assert!((TRACE_MAX / 2..=2 * TRACE_MAX + 2 * line.len()).contains(&kept.len()));
        assert!(kept.starts_with(&line) && kept.ends_with(b"x\nthe last\n"));
        // A run that never ends must not fill the memory, and how it ends is what matters.
    }
}
