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

/// The longest report in the job summary, in bytes. GitHub rejects a summary above 1 MiB.
const REPORT_MAX: usize = 100_000;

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
    let text = summary(name, reports, sweep);
    let file = File::options().create(true).append(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(text.as_bytes())) {
        print_diagnostic(&format!("warning: no job summary: {path}: {error}"));
    }
}

/// The command of GitHub Actions that shows an error.
fn annotation(title: &str, message: &str) -> String {
    let escape = |text: &str| printable(text).replace('%', "%25").replace('\n', "%0A");
    let title = escape(title).replace(':', "%3A").replace(',', "%2C");
    format!("::error title={title}::{}", escape(message.trim_end()))
}

/// The job summary in Markdown.
fn summary<'a>(name: &str, reports: impl Iterator<Item = &'a String>, sweep: &str) -> String {
    let mut text = format!("### {name}\n\n{}", fenced(sweep));
    for report in reports {
        text.push_str(&fenced(&report[..report.floor_char_boundary(REPORT_MAX)]));
    }
    text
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
    fn a_fence_is_longer_than_those_in_the_text() {
        assert_eq!(fenced("\x1b[1ma\n"), "```text\na\n```\n\n");
        assert_eq!(
            fenced("````\n# no title\n````"),
            "`````text\n````\n# no title\n````\n`````\n\n"
        );
    }
}
