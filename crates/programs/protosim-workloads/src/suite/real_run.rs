//! Reads the results of a suite that has run outside the simulator.

use super::console::Console;
use super::plugin::Report;
use super::results::{Results, Test, TestStatus};
use super::{failure, junit};

/// The failed tests, each with its error, as the findings of a simulation name them.
///
/// They come from the `reports` of protosim's plugin, from JUnit XML, and from the suite's `output`.
/// These name a test differently, so it may be listed several times.
#[must_use]
pub fn failed_tests(reports: &str, xml: &[String], output: &[String]) -> Vec<String> {
    let mut plugin = Results::default();
    for report in reports.lines().filter_map(Report::parse) {
        if let Some(status) = report.status() {
            plugin.record(&report.test, status);
        }
    }
    let mut console = Console::default();
    for line in output {
        console.read(line);
    }

    let mut tests = plugin.tests();
    tests.extend(
        xml.iter().filter(|text| text.contains("<testcase")).flat_map(|text| junit::parse(text)),
    );
    tests.extend(console.tests());
    let place = |Test { name, status }| {
        let TestStatus::Failed(text) = status else { return None };
        Some(failure::place(&name, &text, failure::Exposure::Faults))
    };
    tests.into_iter().filter_map(place).collect()
}
