//! Shows the number of seeds so far: as a bar in a terminal, and elsewhere in a line now and then.

use std::time::Duration;

use indicatif::{HumanDuration, ProgressBar, ProgressFinish, ProgressStyle};
use protosim_engine::engine::Span;
use protosim_engine::format::count;

use super::print_diagnostic;
use crate::search::clock::{PROGRESS, Stopwatch};
use crate::search::guided::Growth;

/// A line has a forecast if the remaining seeds take longer than this.
const LONG_WAIT: Duration = Duration::from_mins(1);

/// How often the plot of the states changes.
const STATES_INTERVAL: Span = Span::from_ms(250);

/// The progress of a search, on stderr.
#[derive(Debug)]
pub struct Progress {
    pub(super) bar: ProgressBar,
    total: Option<u64>,
    failed: u64,
    /// The plot of the abstract states, if the search is guided.
    states: Option<String>,
    since_states: Stopwatch,
    since_line: Stopwatch,
}

impl Progress {
    /// Begins after the seeds that are `done`. The `total` is `None` if the search has no last seed.
    pub(super) fn new(done: u64, total: Option<u64>) -> Self {
        let bar = progress_bar(total).with_position(done);
        // The earlier seeds must not count towards the rate.
        bar.reset_eta();
        Self { bar, total, ..Self::hidden() }
    }

    /// Shows no bar, for a run before the search.
    #[must_use]
    pub fn hidden() -> Self {
        Self {
            bar: ProgressBar::hidden(),
            total: None,
            failed: 0,
            states: None,
            since_states: Stopwatch::start(),
            since_line: Stopwatch::start(),
        }
    }

    /// Shows how the abstract states of a guided search have grown. Its bar counts runs.
    pub(super) fn show_states(&mut self, growth: &Growth) {
        if self.states.is_none() {
            self.bar.set_style(style("{spinner} {human_pos} runs, {prefix}  {msg:.red}"));
        } else if !self.since_states.lap(STATES_INTERVAL) {
            return;
        }
        self.bar.set_prefix(self.states.insert(growth.text()).clone());
    }

    /// Writes a line to stderr, above the bar.
    pub fn print(&self, line: &str) {
        self.bar.suspend(|| print_diagnostic(line));
    }

    /// Counts a seed, after which this many have `failed`.
    pub fn advance(&mut self, failed: u64) {
        self.bar.inc(1);
        if failed != self.failed {
            self.failed = failed;
            self.bar.set_message(format!("{} failed", count(failed)));
        }
        if self.since_line.lap(PROGRESS) && self.bar.is_hidden() {
            let done = count(self.bar.position());
            let total = self.total.map_or_else(String::new, |all| format!(" of {}", count(all)));
            let mut line = match &self.states {
                Some(states) => format!("{done} runs, {} failed, {states}", count(failed)),
                None => format!("{done}{total} seeds, {} failed", count(failed)),
            };
            if self.bar.eta() > LONG_WAIT {
                line += &format!(", about {} left", HumanDuration(self.bar.eta()));
            }
            print_diagnostic(&line);
        }
    }
}

/// A progress bar on stderr. It is hidden unless stderr is a terminal.
fn progress_bar(seeds: Option<u64>) -> ProgressBar {
    let (bar, template) = match seeds {
        Some(seeds) => (
            ProgressBar::new(seeds),
            "{wide_bar:.cyan/dim} {human_pos} of {human_len} seeds, {per_sec}, {eta} left  {msg:.red}",
        ),
        None => (ProgressBar::new_spinner(), "{spinner} {human_pos} seeds, {per_sec}  {msg:.red}"),
    };
    bar.with_style(style(template)).with_finish(ProgressFinish::AndClear)
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is valid")
}
