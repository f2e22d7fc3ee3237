//! The result of a search, as text for a terminal.

use protosim_engine::format::{count, counted, wall};
use protosim_harness::report::color::{Palette, Tone};
use protosim_harness::report::text::row;
use protosim_harness::search::artefacts::REPORT;

use super::CrashRecord;
use super::finding::{CrashFinding, Status};
use crate::agenda::{Agenda, Coverage};
use crate::options::name_of;

/// The columns to the right of a row's label.
const WIDTH: usize = 86;
/// A longer call does not widen the column of all others.
const CALL_WIDTH_MAX: usize = 48;
const PATHS_MAX: usize = 5;

impl CrashRecord {
    /// The number of trials, and their time.
    pub(super) fn effort(&self) -> String {
        format!(
            "{} left {} in {}",
            counted(self.trials.values().sum(), "fault"),
            counted(self.disks, "distinct disk"),
            wall(self.wall_ns),
        )
    }

    /// The report, with colors.
    #[must_use]
    pub fn text(&self) -> String {
        let findings = self.findings.iter().map(|finding| finding.text(Palette::Ansi) + "\n");
        let mut text: String = findings.collect();
        let has_failed = self.findings.iter().any(|finding| finding.status == Status::Fail);
        text += &self.searched.line(&self.effort(), Palette::Ansi);
        text += "\n\n";

        let trials = self.trials.iter();
        let trials = trials.map(|(kind, number)| format!("{} {}", name_of(kind), count(*number)));
        text += &paragraph("faults", &trials.collect::<Vec<_>>().join(", "));
        text += &paragraph("changes", &some_of(&self.changed));
        if self.acknowledgements > 0 {
            let lines = counted(self.acknowledgements.into(), "printed line");
            let commits = counted(self.commits as u64, "commit");
            text += &paragraph("must keep", &format!("{lines}, from {commits}"));
        }
        if let Some(slice) = &self.slice {
            text += &paragraph(
                "slice",
                &format!("{slice}. All of this covers only its share of the faults."),
            );
        }
        if let Some(forecast) = &self.forecast {
            text += &paragraph("sampled", &format!("{}. {forecast}", tried(&self.coverage)));
        }
        for reason in &self.incomplete {
            text += &paragraph("incomplete", reason);
        }
        if self.exit_code == 0 {
            text += &rows("not tested", &self.caveats);
        }
        if has_failed && self.findings.iter().any(|finding| finding.directory.is_some()) {
            text += &paragraph(
                "next",
                "`replay` takes `--files DIR`, `--strace FILE` and `--gdb command`. To accept a \
                 finding, leave its class out of `--fail-on`, or list its signatures in `--known`.",
            );
        }
        text
    }
}

/// The line that a running search prints now and then.
pub(crate) fn progress(agenda: &Agenda, jobs: usize) -> String {
    format!("{}. {}", tried(&agenda.coverage()), forecast(agenda, jobs).unwrap_or_default())
}

fn tried(coverage: &[Coverage]) -> String {
    let part = |round: &Coverage| {
        format!("{} {}/{}", round.faults, count(round.tried as u64), count(round.points as u64))
    };
    coverage.iter().map(part).collect::<Vec<_>>().join(", ")
}

/// A sentence about the rest of a search on this many threads. `None` if it is complete.
pub(super) fn forecast(agenda: &Agenda, jobs: usize) -> Option<String> {
    if agenda.is_complete() {
        return None;
    }
    let forecast = agenda.forecast();
    let bound = if forecast.is_lower_bound { "more than" } else { "about" };
    let time = format!("{bound} {}", wall(forecast.ns / jobs as u64));
    Some(match (agenda.has_tried_all_sites(), forecast.ns) {
        (true, _) => format!("Each kind of call has had each fault. All others would take {time}."),
        (false, 0) => "Some kinds of calls have yet to be tried.".to_owned(),
        (false, _) => format!("The remaining kinds of calls take {time}."),
    })
}

impl CrashFinding {
    pub(super) const fn verdict(&self) -> &'static str {
        match self.status {
            Status::Fail => "FAIL",
            Status::Warning => "WARNING",
            Status::Known => "KNOWN",
        }
    }

    pub(super) fn headline(&self) -> String {
        let mut faults: Vec<_> = self.faults.iter().map(|kind| kind.phrase()).collect();
        let last = faults.pop().unwrap_or_default();
        let others = if faults.is_empty() { String::new() } else { faults.join(", ") + " or " };
        format!("after {others}{last}, {}", self.problem.phrase())
    }

    pub(super) fn text(&self, palette: Palette) -> String {
        let tone = if self.status == Status::Fail { Tone::Alarm } else { Tone::Warning };
        let mut text =
            format!("{}  {}\n\n", palette.verdict(tone, self.verdict()), self.headline());
        text += &match &self.known {
            Some(reason) => paragraph("known", reason) + &paragraph("files", &some_of(&self.paths)),
            None => self.details(),
        };
        text += &paragraph("class", &name_of(&self.class));
        text += &paragraph("signature", &self.signatures.join(" "));
        text += &rows("replay", self.replay_command().as_slice());
        let page = self.directory.as_ref().map(|directory| format!("{directory}/{REPORT}"));
        text + &rows("page", page.as_slice())
    }

    fn details(&self) -> String {
        let guess = if self.proof.is_some() { "" } else { "A guess: " };
        [
            rows("calls", &self.window_lines()),
            paragraph("example", &self.example),
            rows("result", &self.evidence),
            paragraph("cause", &format!("{guess}{}", self.explanation)),
            paragraph("proof", self.proof.as_deref().unwrap_or_default()),
            paragraph("likely fix", &self.fix),
            paragraph("also for", &some_of(&self.paths[1..])),
            paragraph("happens on", self.file_systems),
            paragraph("hint", self.hint.unwrap_or_default()),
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
        let points = counted(self.calls.len() as u64, "crash point");
        let marked = self.window.iter().filter(|call| call.is_unsafe).count();
        let shown = if marked < self.calls.len() {
            format!(" found, {marked} shown")
        } else {
            String::new()
        };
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
pub(super) fn rows(label: &str, lines: &[String]) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(lines).map(|(label, line)| row(label, line)).collect()
}

/// Wraps a text. An empty one has no row.
pub(super) fn paragraph(label: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => *line += &format!(" {word}"),
            Some(_) | None => lines.push(word.to_owned()),
        }
    }
    rows(label, &lines)
}
