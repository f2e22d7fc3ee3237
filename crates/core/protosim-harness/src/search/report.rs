//! The report of one run, and its files. Commands and tests differ only in their [`Launcher`].
//!
//! Sweeps record nothing, to stay fast. A [`Report`] therefore runs its scenario again, with the
//! listeners that produce the explanation, the trace and the web page.

use std::io::{self, Write};
use std::path::Path;

use protosim_engine::command::argument;
use protosim_engine::engine::Seed;
use protosim_engine::format::{counted, wall};
use protosim_engine::run::history::ClientHistory;
use protosim_engine::run::{Outcome, Purpose};
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::{Names, System};

use super::artefacts::{
    ENVIRONMENT, EVENTS, HISTORY, PROGRAM, README, REPORT, SCENARIO, SHRUNK, TRACE,
};
use super::recording::Recorder;
use super::shrink::{End, Shrunk};
use crate::explain::Explanation;
use crate::explain::decision::Decision;
use crate::report::color::Palette;
use crate::report::event_at::SharedText;
use crate::report::grid::{Detail, Grid};
use crate::report::html::{self, Diagram};
#[cfg(feature = "cli")]
use crate::report::json::Explained;
use crate::report::text::{self, FailureContext, NextStep};
use crate::scenario::file::text_of;

/// Runs with more events leave no event hashes.
const EVENTS_MAX: u64 = 1 << 21;

/// How many bytes of a trace are kept. The end is kept.
const TRACE_MAX: usize = 16 << 20;

/// The end of the README of a failure.
const FILES: &str = "\
| file | content |
|---|---|
| `report.html` | the run as a diagram, for a browser, with more commands to try |
| `scenario.json` | all inputs of the run |
| `history.jsonl` | what the clients saw |
| `trace.txt` | what the nodes did, with a column for each server |
| `events.hash` | a hash for each event, with which a replay finds the first difference |
| `program.txt` | how the program was started |
| `shrunk.json` `shrunk.html` | a smaller run with the same failure, which `replay` prefers |
";

/// Knows the commands with which the user starts a run again.
pub trait Launcher {
    /// The command that draws and runs `seed`.
    fn by_seed(&self, seed: Seed, overrides: &Overrides) -> String;

    /// The command that runs the scenario at `path`, under its own seed or another one.
    fn by_file(&self, path: &Path, seed: Option<Seed>) -> String;

    /// What else the user can do with the scenario at `path`, which had this outcome.
    fn next_steps(&self, path: &Path, outcome: &Outcome) -> Vec<NextStep>;
}

/// The command line of the system.
impl Launcher for System {
    fn by_seed(&self, seed: Seed, overrides: &Overrides) -> String {
        format!("{} run --seed {}{}", self.names().command, seed.number(), overrides.flags())
    }

    fn by_file(&self, path: &Path, seed: Option<Seed>) -> String {
        let seed = seed.map_or_else(String::new, |seed| format!(" --seed {}", seed.number()));
        format!("{} replay {}{seed}", self.names().command, argument(path))
    }

    fn next_steps(&self, path: &Path, outcome: &Outcome) -> Vec<NextStep> {
        let Names { command, regressions, .. } = self.names();
        let option = |label, arguments: &str, purpose| {
            let command = format!("{} {arguments}", self.by_file(path, None));
            NextStep::advised(label, command, format!("add `{arguments}` to {purpose}"))
        };
        let own = self.replay_options.iter();
        let mut steps: Vec<_> =
            own.map(|own| option(own.label, own.arguments, own.purpose)).collect();
        steps.push(option("look", "--trace grid", "watch the run"));
        let file = argument(path);
        steps.push(if path.ends_with(SHRUNK) {
            option("needs", "--without each", "find the steps that the failure needs")
        } else {
            let advice = "replace `replay` with `shrink` to find a shorter run".to_owned();
            NextStep::advised("shrink", format!("{command} shrink {file}"), advice)
        });
        if let Some(finding) = outcome.finding() {
            steps.push(option(
                "state",
                &format!("--at {}", finding.at),
                "see the state of each node",
            ));
        }

        let keep = format!("mkdir -p {regressions} && cp {file} {regressions}/NAME.json");
        let advice = format!("copy the file to {regressions}/, where each sweep replays it");
        steps.push(NextStep::advised("keep", keep, advice));
        steps
    }
}

/// A run, what led to its failure, and what the user can do next.
#[expect(missing_debug_implementations, reason = "it has a text")]
pub struct Report<'a> {
    system: &'a System,
    launcher: &'a dyn Launcher,
    /// The scenario.
    pub scenario: Scenario,
    /// How the run went.
    pub outcome: Outcome,
    /// The explanation and the commands.
    pub context: FailureContext,
    /// The last paragraph of the text.
    pub note: String,
}

impl<'a> Report<'a> {
    /// Explains the run if it failed. This runs the scenario again.
    pub fn new(
        system: &'a System,
        launcher: &'a dyn Launcher,
        scenario: Scenario,
        outcome: Outcome,
    ) -> Self {
        let explanation = Explanation::of(&system.reusing(), &scenario, &outcome);
        let context = FailureContext { explanation, ..FailureContext::default() };
        Self { system, launcher, scenario, outcome, context, note: String::new() }
    }

    /// A report without the causes of the failure, which take several runs to find.
    #[must_use]
    pub fn unexplained(system: &'a System, scenario: Scenario, outcome: Outcome) -> Self {
        let explanation = Explanation::brief(system, &outcome);
        let context = FailureContext { explanation, ..FailureContext::default() };
        let note = "  Replay this run to see what led to its failure.\n".to_owned();
        Self { system, launcher: system, scenario, outcome, context, note }
    }

    /// The report of a failure that was shrunk in `wall_ns`.
    pub fn of_shrunk(
        system: &'a System,
        launcher: &'a dyn Launcher,
        shrunk: &Shrunk,
        wall_ns: u64,
    ) -> Self {
        let Shrunk { size_before, size, runs, end, .. } = shrunk;
        let wall = wall(wall_ns);
        let runs = counted(*runs, "run");
        let more = if *end == End::Shortest { "" } else { ". A shorter one may exist" };
        let is_unchanged = !size.is_smaller_than(size_before);
        let mut note = if system.tested_command.is_some() && *end == End::Shortest {
            String::new()
        } else if is_unchanged && *end == End::Shortest {
            format!("  This is already the smallest failing run that we could find: {size}\n")
        } else if is_unchanged {
            format!(
                "  Shrinking stopped before it found a smaller failing run than this one: {size}\n"
            )
        } else if size.events > size_before.events {
            // A run with fewer faults often gets further, so its events would read as a loss.
            let [before, after] = [size_before, size].map(|size| size.inputs());
            format!("  Shrunk from {before} to {after} in {wall}, {runs}{more}\n")
        } else {
            format!("  Shrunk from {size_before} to {size} in {wall}, {runs}{more}\n")
        };
        for (name, times) in &shrunk.others {
            note += &text::row("also seen", &format!("{name}, {}", counted(*times, "time")));
        }
        let Shrunk { scenario, outcome, explanation, .. } = shrunk.clone();
        let context = FailureContext { explanation, ..FailureContext::default() };
        Self { system, launcher, scenario, outcome, context, note }
    }

    /// Adds the command that draws the scenario again, with these overrides. A branch has none.
    pub fn add_seed(&mut self, overrides: &Overrides) {
        if self.outcome.is_branch {
            return;
        }
        let command = self.launcher.by_seed(self.outcome.seed, overrides);
        self.context.next_steps.push(NextStep::new("by seed", command));
    }

    /// Adds the commands for the file of the scenario.
    pub fn add_file(&mut self, path: &Path) {
        let steps = &mut self.context.next_steps;
        steps.push(NextStep::new("reproduce", self.launcher.by_file(path, None)));
        steps.extend(self.launcher.next_steps(path, &self.outcome));
    }

    /// Points the reader to the HTML report at `path`, unless it could not be written.
    pub fn mention_page(&mut self, path: &Path) {
        if path.exists() {
            self.note += &text::row("report", &path.display().to_string());
        }
    }

    /// Finds out when the failure became inevitable, in at most `runs` runs or until `is_over`.
    pub fn add_decision(&mut self, runs: u64, is_over: &dyn Fn() -> bool) {
        let explanation = &mut self.context.explanation;
        explanation.decision = Decision::of(
            &self.system.reusing().for_purpose(Purpose::Explain),
            &self.scenario,
            &self.outcome,
            &explanation.causes,
            runs,
            is_over,
        );
    }

    /// The report for people. A wall time of zero is left out.
    #[must_use]
    pub fn text(&self, wall_ns: u64, palette: Palette) -> String {
        self.with_note(text::run(self.system, &self.outcome, wall_ns, &self.context, palette))
    }

    /// As [`Self::text`], without the evidence that does not fit on one screen.
    #[must_use]
    pub fn one_screen(&self, palette: Palette) -> String {
        // The note follows an empty line.
        let lines = self.note.lines().count() + 1;
        self.with_note(text::one_screen(self.system, &self.outcome, &self.context, lines, palette))
    }

    fn with_note(&self, text: String) -> String {
        if self.note.is_empty() { text } else { format!("{text}\n{}", self.note) }
    }

    /// The report for programs.
    #[cfg(feature = "cli")]
    #[must_use]
    pub fn explained(&self) -> Explained {
        Explained::of(self.system, &self.outcome, &self.context)
    }

    /// Runs the scenario once more, and writes the report as a web page, unless that is cancelled.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_page(&self, path: &Path) -> io::Result<()> {
        let diagram = Diagram::new(self.scenario.names(), self.outcome.counters.events);
        let mut runner = self.system.reusing().for_purpose(Purpose::Explain).runner();
        let (again, mut diagram, history) = runner.run_with_history(&self.scenario, diagram);
        if again.verdict.is_unfinished() {
            return Ok(());
        }
        protosim_files::write(path, self.page(&mut diagram, &*history).as_bytes())
    }

    fn page(&self, diagram: &mut Diagram, history: &dyn ClientHistory) -> String {
        html::run(self.system, &self.recorded(), &self.outcome, &self.context, diagram, history)
    }

    /// The text of the scenario, with all that another process needs to repeat the run.
    fn recorded(&self) -> String {
        let mut scenario = self.scenario.clone();
        self.system.record(&mut scenario);
        text_of(&scenario)
    }

    /// Writes the scenario to `path` and a web page beside it, and adds the commands for the file.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_file(&mut self, path: &Path) -> io::Result<()> {
        self.write_scenario(path)?;
        self.add_file(path);
        self.write_page(&path.with_extension("html"))
    }

    /// Writes only the scenario to `path`.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_scenario(&self, path: &Path) -> io::Result<()> {
        protosim_files::write(path, text_of(&self.scenario).as_bytes())
    }

    /// Writes only those files of a failure to `directory` that take no further run.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_essentials(&mut self, directory: &Path) -> io::Result<()> {
        self.write_origin(directory)?;
        let readme = format!(
            "# A failure\n\n```\n{}```\n\nThe sweep has had no time for the trace and the page of this \
             run. To get them, run its seed.\n",
            self.text(0, Palette::Plain)
        );
        protosim_files::write(&directory.join(README), readme.as_bytes())?;
        protosim_files::write(&directory.join(SCENARIO), self.recorded().as_bytes())
    }

    /// Writes what a replay needs besides the scenario, and adds the commands for its file.
    fn write_origin(&mut self, directory: &Path) -> io::Result<()> {
        let write =
            |name, text: &str| protosim_files::write(&directory.join(name), text.as_bytes());
        self.add_file(&directory.join(SCENARIO));
        let environment = self.system.environment();
        if !environment.is_empty() {
            let lines = environment.iter().map(|(name, value)| format!("{name}\t{value}\n"));
            write(ENVIRONMENT, &lines.collect::<String>())?;
        }
        write(PROGRAM, &format!("{}\n", self.system.names().command))
    }

    /// Runs the scenario once more, writes all about it to `directory`, and adds the commands for
    /// its file. Returns false if the second run contradicts the first one.
    ///
    /// # Errors
    ///
    /// When the file system refuses.
    pub fn write_directory(&mut self, directory: &Path) -> io::Result<bool> {
        let write =
            |name, text: &str| protosim_files::write(&directory.join(name), text.as_bytes());
        self.write_origin(directory)?;

        let names = self.scenario.names();
        let trace = Tail::default();
        let diagram = Diagram::new(names, self.outcome.counters.events);
        let grid = Grid::new(Box::new(trace.clone()), Detail::Grid, names);
        let listeners = (Recorder::default(), (diagram, grid));
        let mut runner = self.system.for_purpose(Purpose::Explain).runner();
        runner.controls().directory = Some(directory.to_owned());
        let (again, (recorder, (mut diagram, mut grid)), history) =
            runner.run_with_history(&self.scenario, listeners);
        grid.finish();

        let mut readme =
            format!("# A failure\n\n```\n{}```\n\n{FILES}", self.text(0, Palette::Plain));
        if again.is_cut_short {
            readme += "\nThe run that wrote the page, the history and the trace was stopped, so they are \
                       incomplete. The scenario is complete.\n";
        }
        write(README, &readme)?;
        write(REPORT, &self.page(&mut diagram, &*history))?;
        write(HISTORY, &history.lines())?;
        protosim_files::write(&directory.join(TRACE), &trace.text.take())?;
        if again.counters.events <= EVENTS_MAX && !again.is_cut_short {
            write(EVENTS, &recorder.finish(again.trace_hash).text())?;
        }
        write(SCENARIO, &self.recorded())?;
        Ok(again.is_cut_short || again.equals(&self.outcome))
    }
}

/// Keeps the end of what is written to it.
#[derive(Clone, Debug, Default)]
struct Tail {
    text: SharedText,
}

impl Write for Tail {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut kept = self.text.bytes();
        // Trimming moves all remaining bytes, so it waits until there are twice too many.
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
    fn long_trace_keeps_only_its_end() {
        let mut tail = Tail::default();
        let line = [b"x".repeat(1_023), b"\n".to_vec()].concat();
        for _ in 0..3 * TRACE_MAX / line.len() {
            tail.write_all(&line).unwrap();
        }
        tail.write_all(b"the last\n").unwrap();
        let kept = tail.text.take();
        assert!((TRACE_MAX / 2..=2 * TRACE_MAX + 2 * line.len()).contains(&kept.len()));
        assert!(kept.starts_with(&line) && kept.ends_with(b"x\nthe last\n"));
    }
}
