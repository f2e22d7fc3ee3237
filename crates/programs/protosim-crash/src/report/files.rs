//! Saves the result of a search: a summary, JUnit XML, and a directory for each finding.

use std::fs;
use std::path::Path;

use protosim_engine::command::argument;
use protosim_harness::cli::{Directory, junit};
use protosim_harness::report::color::Palette;
use protosim_harness::report::html;
use protosim_harness::search::artefacts::{FAILURES, JUNIT, REPORT, SCENARIO, SUMMARY};
use serde_json::json;

use super::CrashRecord;
use super::finding::{CrashFinding, Status};
use crate::options::name_of;
use crate::scenario::REGRESSIONS;

impl CrashRecord {
    /// Writes the files to `out`. Without it, a search with findings gets a new directory below
    /// `root`. Errors are only warnings.
    pub fn save(&mut self, root: &Path, out: Option<&Path>) {
        if out.is_none() && self.findings.is_empty() {
            return;
        }
        let directory = Directory::create_below(root, out, "crash");
        let verdict_line = self.searched.line(&self.effort(), Palette::Plain);
        for (finding, number) in self.findings.iter_mut().zip(1..) {
            // With the number first, `replay latest` takes the most severe finding.
            let name = format!("{FAILURES}/{number:02}-{}", finding.signatures[0]);
            let path = directory.path.join(&name);
            // The first file that cannot be written will report an error.
            fs::create_dir_all(&path).ok();
            if directory.write_record(&format!("{name}/{SCENARIO}"), &finding.scenario).is_some() {
                finding.directory = Some(path.display().to_string());
                directory
                    .write(&format!("{name}/{REPORT}"), &finding.page(self.points, &verdict_line));
            }
        }
        directory.write_record(SUMMARY, self);
        directory.write(JUNIT, &junit::document("protosim crash", self.wall_ns, &self.tests()));
    }

    /// One test stands for the search, and one for each finding.
    fn tests(&self) -> Vec<junit::Test> {
        let name = "crash points";
        let search = match self.incomplete.first() {
            Some(reason) => junit::Test::incomplete(name, reason.clone()),
            None if self.exit_code == super::INTERRUPTED => {
                junit::Test::incomplete(name, "the search was interrupted".to_owned())
            }
            None => junit::Test::passed(name),
        };
        let search = search.with_time(self.wall_ns);
        let mut tests = vec![search.with_output(self.searched.plain_text(&self.effort()))];
        for finding in &self.findings {
            let name = format!("{} {}", name_of(&finding.class), finding.signatures[0]);
            let headline = finding.headline();
            tests.push(match (&finding.known, finding.status) {
                (Some(reason), _) => junit::Test::skipped(name, format!("known failure: {reason}")),
                (None, Status::Warning) => {
                    junit::Test::skipped(name, format!("warning: {headline}"))
                }
                (None, Status::Fail | Status::Known) => {
                    junit::Test::failed(name, &headline.into(), Some(&finding.text(Palette::Plain)))
                }
            });
        }
        tests
    }
}

impl CrashFinding {
    /// The command that repeats it, if it is saved.
    pub(super) fn replay_command(&self) -> Option<String> {
        Some(format!("protosim replay {}", argument(Path::new(self.directory.as_ref()?))))
    }

    /// `points` is the number of all crash points, and `verdict_line` that of the whole search.
    fn page(&self, points: usize, verdict_line: &str) -> String {
        let replay = self.replay_command().unwrap_or_default();
        let file = Path::new(self.directory.as_deref().unwrap_or_default()).join(SCENARIO);
        let keep =
            format!("mkdir -p {REGRESSIONS} && cp {} {REGRESSIONS}/NAME.json", argument(&file));
        let words = self.scenario.crash.command.iter().map(|word| argument(Path::new(word)));
        let data = json!({
            "kind": "crash",
            "verdict": self.verdict(),
            "headline": self.headline(),
            "command": words.collect::<Vec<_>>().join(" "),
            "points": points,
            "verdict_line": verdict_line,
            "finding": self,
            "commands": [
                ["replay", replay],
                ["files", format!("{replay} --files damaged")],
                ["strace", format!("{replay} --strace -")],
                ["gdb", format!("{replay} --gdb command")],
                ["keep", keep],
            ],
        });
        html::page(&format!("protosim crash: {}", self.headline()), data)
    }
}
