//! The result of a search, as text for a terminal.

use clap::ValueEnum as _;
use protosim_engine::format::{count, counted, wall};
use protosim_harness::report::color::{Palette, Tone};
use protosim_harness::report::text::{INTERRUPTED, row};

use super::{CrashFinding, CrashRecord};
use crate::oracle::Problem;

/// The columns to the right of a row's label.
const WIDTH: usize = 86;
/// A longer call does not widen the column of all others.
const CALL_WIDTH_MAX: usize = 48;
const PATHS_MAX: usize = 5;

impl CrashRecord {
    /// The report, with colors.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text: String = self.findings.iter().map(|finding| finding.text() + "\n").collect();
        let (tone, verdict) = match self.exit_code {
            0 => (Tone::Success, "PASS"),
            INTERRUPTED => (Tone::Warning, "INTERRUPTED"),
            _ if self.findings.is_empty() => (Tone::Warning, "UNKNOWN"),
            _ => (Tone::Alarm, "FAIL"),
        };
        text += &format!(
            "{}  {} at {} left {}, in {}\n\n",
            Palette::Ansi.verdict(tone, verdict),
            counted(self.trials.values().sum(), "fault"),
            counted(self.points as u64, "crash point"),
            counted(self.disks, "distinct disk"),
            wall(self.wall_ns),
        );

        let trials = self.trials.iter().filter_map(|(kind, number)| {
            Some(format!("{} {}", kind.to_possible_value()?.get_name(), count(*number)))
        });
        text += &paragraph("faults", &trials.collect::<Vec<_>>().join(", "));
        text += &paragraph("changes", &some_of(&self.changed));
        for reason in &self.incomplete {
            text += &paragraph("incomplete", reason);
        }
        if self.exit_code == 0 {
            text += &rows("not tested", &self.caveats);
        }
        if self.findings.iter().any(|finding| finding.export.is_none()) {
            text += &row("next", "add `--export DIR` to open the damaged files with the real tool");
        }
        text
    }
}

impl CrashFinding {
    fn text(&self) -> String {
        let mut faults: Vec<_> = self.faults.iter().map(|kind| kind.phrase()).collect();
        let last = faults.pop().unwrap_or_default();
        let others = if faults.is_empty() { String::new() } else { faults.join(", ") + " or " };
        let effect = match self.problem {
            Problem::Unreadable => "the state is unreadable",
            Problem::NeitherOldNorNew => "the state is neither old nor new",
            Problem::OriginalLost => "a file is gone, and its replacement is incomplete",
            Problem::FalseSuccess => "the command reports success without having done its work",
            Problem::LostAfterSuccess => "the work of a successful command is lost",
            Problem::SecondTryDiffers => "a second try gives a wrong result",
            Problem::SecondTryFails => "a second try fails",
        };
        let verdict = Palette::Ansi.verdict(Tone::Alarm, "FAIL");
        [
            format!("{verdict}  after {others}{last}, {effect}\n\n"),
            rows("calls", &self.window_lines()),
            paragraph("example", &self.example),
            rows("result", &self.evidence),
            paragraph("cause", &self.explanation),
            paragraph("fix", &self.fix),
            paragraph("also for", &some_of(&self.paths[1..])),
            paragraph("happens on", self.file_systems),
            paragraph("hint", self.hint.unwrap_or_default()),
            rows("exported", self.export.as_slice()),
        ]
        .concat()
    }

    fn window_lines(&self) -> Vec<String> {
        let lengths = self.window.iter().map(|call| call.text.chars().count());
        let width = lengths.filter(|length| *length <= CALL_WIDTH_MAX).max().unwrap_or(0);
        let digits = self.window.last().map_or(0, |call| call.number.to_string().len());
        let mut lines = Vec::new();
        let mut previous = None;
        for call in &self.window {
            if previous.replace(call.number).is_some_and(|number| number + 1 < call.number) {
                lines.push(format!("  {:digits$}  ...", ""));
            }
            let mark = if call.is_unsafe { '!' } else { ' ' };
            let source = call.source.as_ref().map(|source| format!("in {source}"));
            let source = source.unwrap_or_default();
            lines.push(format!("{mark} {:digits$}  {:width$}   {source}", call.number, call.text));
        }
        let points = counted(self.points as u64, "crash point");
        let marked = self.window.iter().filter(|call| call.is_unsafe).count();
        let shown =
            if marked < self.points { format!(" in all, {marked} shown") } else { String::new() };
        lines.push(format!("! marks the unsafe window ({points}{shown})"));
        lines
    }
}

fn some_of(paths: &[String]) -> String {
    if paths.len() <= PATHS_MAX {
        return paths.join(", ");
    }
    format!("{} and {} more", paths[..PATHS_MAX].join(", "), paths.len() - PATHS_MAX)
}

/// Only the first line has the label.
fn rows(label: &str, lines: &[String]) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| row(label, line)).collect()
}

/// Wraps a text. An empty one has no row.
fn paragraph(label: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => *line += &format!(" {word}"),
            Some(_) | None => lines.push(word.to_owned()),
        }
    }
    rows(label, &lines)
}
