//! The result of a sweep as `JUnit` XML, which most CI systems show.
//!
//! `sweep` and `merge` write it to `junit.xml` when they end. A test for each seed would swamp the
//! reader, so all seeds share one, and each signature adds another. A known failure or a warning
//! counts as skipped. An extension may list its own entries in place of the signatures.

use std::io;
use std::time::Duration;

use protosim_engine::control_codes::printable;
use protosim_engine::run::Description;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

use crate::report::json::FindingRecord;
use crate::report::summary::Summary;
use crate::report::sweep_context::SweepContext;
use crate::report::text::effort;

/// A test and its result.
#[derive(Debug)]
pub struct Test {
    name: String,
    /// `None` if the test passed.
    problem: Option<Problem>,
    output: Option<String>,
    /// The real time of the test. The test for the search has all of it, and a finding has none.
    wall_ns: u64,
}

/// Why a test did not pass.
#[derive(Debug)]
struct Problem {
    /// The name of the XML element: [`FAILURE`], [`ERROR`] or [`SKIPPED`].
    element: &'static str,
    /// A summary in one line.
    message: String,
    details: String,
}

impl Test {
    /// A test that has passed.
    #[must_use]
    pub fn passed(name: &str) -> Self {
        Self { name: name.to_owned(), problem: None, output: None, wall_ns: 0 }
    }

    /// A test that does not count, for this reason.
    #[must_use]
    pub const fn skipped(name: String, message: String) -> Self {
        let problem = Problem { element: SKIPPED, message, details: String::new() };
        Self { name, problem: Some(problem), output: None, wall_ns: 0 }
    }

    /// A test without a verdict, for this reason.
    #[must_use]
    pub fn incomplete(name: &str, message: String) -> Self {
        let problem = Problem { element: ERROR, message, details: String::new() };
        Self { problem: Some(problem), ..Self::passed(name) }
    }

    /// A test that has failed. Without a `report`, the message supplies the details.
    #[must_use]
    pub fn failed(name: String, message: &Description, report: Option<&str>) -> Self {
        let details = report.map_or_else(|| message.to_string(), str::to_owned);
        let problem =
            Some(Problem { element: FAILURE, message: message.headline.clone(), details });
        Self { name, problem, output: None, wall_ns: 0 }
    }

    /// The test for one group of signatures, which is skipped if they are excused.
    #[must_use]
    pub fn of_finding(record: &FindingRecord) -> Self {
        let name = format!("{} {}", record.property, record.signature);
        match record.excuse() {
            None => Self::failed(name, &record.message.description, record.report.as_deref()),
            Some(message) => Self::skipped(name, message),
        }
    }

    /// Sets the string that CI systems show as the test's output.
    #[must_use]
    pub fn with_output(self, output: String) -> Self {
        Self { output: Some(output), ..self }
    }

    /// Sets the real time that the test has taken, in nanoseconds.
    #[must_use]
    pub fn with_time(self, wall_ns: u64) -> Self {
        Self { wall_ns, ..self }
    }
}

const FAILURE: &str = "failure";
const ERROR: &str = "error";
const SKIPPED: &str = "skipped";

/// The results of a sweep: its regressions, its seeds, and its `findings`.
pub(super) fn report(
    name: &str,
    summary: &Summary,
    context: &SweepContext,
    findings: Vec<Test>,
) -> String {
    let mut tests = Vec::new();
    if let Some(regressions) = &context.regressions {
        tests.push(Test::passed("regressions"));
        for unmet in &regressions.unmet {
            let mut message = format!("expected {}, found {}", unmet.expected, unmet.found);
            if let Some(seed) = unmet.seed {
                message += &format!(" with --seed {}", seed.number());
            }
            tests.push(Test::failed(unmet.path.clone(), &message.into(), None));
        }
    }

    let searched = context.searched(summary);
    let reason =
        context.why_unknown(summary).unwrap_or("some seeds were not run, or have no verdict");
    let incomplete = Problem {
        element: ERROR,
        message: reason.to_owned(),
        details: if context.is_interrupted {
            "the sweep was interrupted".to_owned()
        } else {
            context.host_change.clone().unwrap_or_default()
        },
    };
    tests.push(Test {
        name: "seeds".to_owned(),
        problem: context.is_incomplete(summary).then_some(incomplete),
        output: Some(searched.plain_text(&effort(summary, context))),
        wall_ns: context.wall_ns,
    });

    tests.extend(findings);
    document(name, context.wall_ns, &tests)
}

/// The XML of one suite, which has taken `wall_ns` nanoseconds.
#[must_use]
pub fn document(name: &str, wall_ns: u64, tests: &[Test]) -> String {
    let bytes = write(name, wall_ns, tests).expect("the report is written to memory");
    String::from_utf8(bytes).expect("the report is made of text")
}

fn write(name: &str, wall_ns: u64, tests: &[Test]) -> io::Result<Vec<u8>> {
    let count = |kind| {
        let is_of_kind =
            |test: &&Test| test.problem.as_ref().is_some_and(|problem| problem.element == kind);
        tests.iter().filter(is_of_kind).count().to_string()
    };
    let all = tests.len().to_string();
    let [skipped, failures, errors] = [SKIPPED, FAILURE, ERROR].map(count);
    let counts = [
        ("name", name),
        ("tests", &all),
        ("skipped", &skipped),
        ("failures", &failures),
        ("errors", &errors),
        ("time", &seconds(wall_ns)),
    ];

    let mut writer = Writer::new_with_indent(Vec::new(), b' ', 4);
    writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    writer.create_element("testsuites").with_attributes(counts).write_inner_content(|writer| {
        writer.create_element("testsuite").with_attributes(counts).write_inner_content(
            |writer| tests.iter().try_for_each(|test| write_test(writer, test)),
        )?;
        Ok(())
    })?;
    Ok(writer.into_inner())
}

fn seconds(ns: u64) -> String {
    let time = Duration::from_nanos(ns);
    format!("{}.{:03}", time.as_secs(), time.subsec_millis())
}

fn write_test(writer: &mut Writer<Vec<u8>>, test: &Test) -> io::Result<()> {
    let case = writer.create_element("testcase").with_attribute(("name", &*printable(&test.name)));
    let case = case.with_attribute(("time", &*seconds(test.wall_ns)));
    case.write_inner_content(|writer| {
        if let Some(Problem { element, message, details }) = &test.problem {
            let problem = writer.create_element(*element);
            let problem = problem.with_attribute(("message", &*printable(message)));
            problem.write_text_content(BytesText::new(&printable(details)))?;
        }
        if let Some(output) = &test.output {
            writer
                .create_element("system-out")
                .write_text_content(BytesText::new(&printable(output)))?;
        }
        Ok(())
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use protosim_engine::run::Part;

    use super::*;

    #[test]
    fn failure_is_counted_and_escaped() {
        let message =
            Description::new("first \x1b[1m&\0").with(Part::log(["\x1b[31msecond\x1b[0m"]));
        let failed = Test::failed("a < b".to_owned(), &message, None).with_time(7_000_000);
        let text = String::from_utf8(write("x", 1_002_000_000, &[failed]).unwrap()).unwrap();
        for part in [
            r#"tests="1" skipped="0" failures="1" errors="0" time="1.002""#,
            r#"<testcase name="a &lt; b" time="0.007">"#,
            r#"<failure message="first &amp;">first &amp;"#,
            "\n\n    second</failure>",
        ] {
            assert!(text.contains(part), "{part} is missing in {text}");
        }
    }
}
