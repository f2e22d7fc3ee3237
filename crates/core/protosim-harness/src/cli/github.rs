//! Reports the results of a sweep to GitHub Actions.
//!
//! An *annotation* is a specially formatted line of output, which GitHub shows as an error of the
//! job. The *job summary* is a Markdown file that GitHub shows on the page of the workflow run.

use std::fs::File;
use std::io::Write as _;

use protosim_engine::control_codes::printable;

use super::print_diagnostic;
use crate::report::json::FindingRecord;

/// GitHub shows at most this many errors of a step.
const ANNOTATIONS_MAX: usize = 10;

/// GitHub's runner keeps this many UTF-16 code units of an annotation's message.
const MESSAGE_MAX: usize = 4096;

/// GitHub rejects the whole summary of a step if it has more bytes than this.
const SUMMARY_MAX: usize = 1 << 20;

/// The longest report in the job summary, in bytes.
const REPORT_MAX: usize = 100_000;

/// Stands for the middle of a text that is too long.
const OMISSION: &str = "\n[...] The output directory has the whole report.\n";

/// Ends a summary that has no room for all reports.
const MORE_REPORTS: &str = "More reports are in the output directory.\n\n";

/// Whether the process is a step of GitHub Actions.
pub(super) fn is_active() -> bool {
    variable("GITHUB_ACTIONS").as_deref() == Some("true")
}

#[expect(clippy::disallowed_methods, reason = "GitHub describes the job in variables")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Writes one annotation for each new signature and each regression, and the job summary.
///
/// `regressions` are the reports of regressions with an unexpected result. `sweep` is the
/// report of the whole sweep.
pub(super) fn report(name: &str, found: &[FindingRecord], regressions: &[String], sweep: &str) {
    let new = found.iter().filter(|found| found.excuse().is_none());
    let findings = new.clone().map(|found| {
        let title = format!("{name}: {} {}", found.property, found.signature);
        annotation(&title, found.report.as_deref().unwrap_or(&found.message.text))
    });
    let regressions_unmet =
        regressions.iter().map(|report| annotation(&format!("{name}: regression"), report));
    for line in regressions_unmet.chain(findings).take(ANNOTATIONS_MAX) {
        // GitHub reads both streams, and stdout may have records.
        print_diagnostic(&line);
    }

    let Some(path) = variable("GITHUB_STEP_SUMMARY") else { return };
    let reports = regressions.iter().chain(new.filter_map(|found| found.report.as_ref()));
    let append = || {
        let mut file = File::options().create(true).append(true).open(&path)?;
        // Earlier commands of the step may have written to the file.
        let used = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
        file.write_all(summary(name, reports, sweep, SUMMARY_MAX.saturating_sub(used)).as_bytes())
    };
    if let Err(error) = append() {
        print_diagnostic(&format!("warning: no job summary: {path}: {error}"));
    }
}

/// The command of GitHub Actions that shows an error.
fn annotation(title: &str, message: &str) -> String {
    let escape = |text: &str| printable(text).replace('%', "%25").replace('\n', "%0A");
    let title = escape(title).replace(':', "%3A").replace(',', "%2C");
    let message = shortened(printable(message).trim_end(), MESSAGE_MAX, char::len_utf16);
    format!("::error title={title}::{}", escape(&message))
}

/// The job summary in Markdown, with as many reports as fit into `room` bytes.
fn summary<'a>(
    name: &str,
    reports: impl Iterator<Item = &'a String>,
    sweep: &str,
    room: usize,
) -> String {
    let Some(room) = room.checked_sub(MORE_REPORTS.len()) else { return String::new() };
    let block = |report: &str| fenced(&shortened(report, REPORT_MAX, char::len_utf8));
    let overview = format!("### {name}\n\n{}", block(sweep));
    let mut text = String::new();
    for part in std::iter::once(overview).chain(reports.map(|report| block(report))) {
        if text.len() + part.len() > room {
            return text + MORE_REPORTS;
        }
        text += &part;
    }
    text
}

/// A report whose characters have at most this total `length`. It loses its middle, because it
/// begins with what has failed, and ends with the commands that repeat the failure.
fn shortened(report: &str, max: usize, length: fn(char) -> usize) -> String {
    if report.chars().map(length).sum::<usize>() <= max {
        return report.to_owned();
    }
    let bytes_within = |characters: &mut dyn Iterator<Item = char>, mut room: usize| -> usize {
        let fitting = characters.map_while(|character| {
            room = room.checked_sub(length(character))?;
            Some(character.len_utf8())
        });
        fitting.sum()
    };
    let room = max - OMISSION.len();
    let start = bytes_within(&mut report.chars(), room - room / 3);
    let end = bytes_within(&mut report.chars().rev(), room / 3);
    [&report[..start], OMISSION, &report[report.len() - end..]].concat()
}

/// A block of code. Its fence is longer than any other one in the text.
fn fenced(text: &str) -> String {
    let text = printable(text);
    let longest = text.split(|character| character != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}text\n{}\n{fence}\n\n", text.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotation_is_one_line_whatever_the_message() {
        assert_eq!(
            annotation("raft: a,b", "50% \x1b[31mlost:\r\n  c0, c1\n::set-output::x\n"),
            "::error title=raft%3A a%2Cb::50%25 lost:%0A  c0, c1%0A::set-output::x"
        );
    }

    #[test]
    fn a_long_annotation_keeps_its_headline_and_its_commands() {
        let line = annotation("t", &format!("headline\n{}\nreplay it", "😀".repeat(5_000)));
        let message = line.strip_prefix("::error title=t::").unwrap().replace("%0A", "\n");
        assert!((MESSAGE_MAX - 2..=MESSAGE_MAX).contains(&message.encode_utf16().count()));
        assert!(message.starts_with("headline") && message.ends_with("replay it"));
        let exact = "é".repeat(MESSAGE_MAX);
        assert!(annotation("t", &exact).ends_with(&exact));
    }

    #[test]
    fn a_summary_fits_into_the_room_that_is_left() {
        let reports = vec!["é".repeat(REPORT_MAX); 20];
        for room in [SUMMARY_MAX, 150_000, 100] {
            let text = summary("raft", reports.iter(), "20 failures", room);
            assert!(text.len() <= room && text.len() + 2 * REPORT_MAX > room, "{}", text.len());
            assert!(text.contains("20 failures") && text.ends_with(MORE_REPORTS));
        }
        assert_eq!(summary("raft", reports.iter(), "20 failures", 10), "");
    }

    #[test]
    fn a_fence_is_longer_than_those_in_the_text() {
        assert_eq!(fenced("\x1b[1ma\n"), "```text\na\n```\n\n");
        assert_eq!(
            fenced("````\n# no title\n````"),
            "`````text\n````\n# no title\n````\n`````\n\n"
        );
    }
}
