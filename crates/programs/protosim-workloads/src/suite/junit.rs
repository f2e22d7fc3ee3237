//! Reads the results of a test suite from the JUnit XML that it has written.
//!
//! When the suite exits, its machine's files are searched, so the user need not name a path. Each
//! failed test becomes a violation with its own signature.

use protosim_cluster::machine::Machine;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event as Xml};

use super::results::{Test, TestStatus};

/// The tests in all XML files that the programs of a machine have written. `None` if none of
/// those has results.
pub(super) fn collect(machine: &mut Machine) -> Option<Vec<Test>> {
    let mut tests: Option<Vec<_>> = None;
    for (_, file) in machine.kernel.files().iter().filter(|(path, _)| path.ends_with(".xml")) {
        let bytes = Vec::from_iter(file.parts().map(|(_, part)| part)).concat();
        let text = String::from_utf8_lossy(&bytes);
        if text.contains("<testsuite") || text.contains("<testcase") {
            tests.get_or_insert_default().extend(parse(&text));
        }
    }
    for test in tests.iter_mut().flatten() {
        test.redact(&machine.supervisor.config.secrets);
    }
    tests
}

/// The text of an attribute or an element, without its escapes or its CDATA wrapper.
fn decode(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    match text.trim().strip_prefix("<![CDATA[") {
        Some(data) => data.trim_end_matches("]]>").to_owned(),
        None => unescape(&text).as_ref().unwrap_or(&text).to_string(),
    }
}

fn attribute(element: &BytesStart<'_>, name: &str) -> String {
    match element.try_get_attribute(name) {
        Ok(Some(attribute)) => decode(&attribute.value),
        Ok(None) | Err(_) => String::new(),
    }
}

/// The tests in a file, up to its first syntax error.
pub(super) fn parse(text: &str) -> Vec<Test> {
    let mut reader = Reader::from_str(text);
    let mut tests = Vec::<Test>::new();
    reader.config_mut().expand_empty_elements = true;
    let mut is_in_test = false;
    while let Some(event) = reader.read_event().ok().filter(|event| *event != Xml::Eof) {
        if let Xml::End(end) = &event
            && end.name().as_ref() == b"testcase"
        {
            is_in_test = false;
        }
        let Xml::Start(element) = event else { continue };

        // A failure of the suite itself gets a test of its own, which the match then marks as failed.
        if !is_in_test && matches!(element.name().as_ref(), b"failure" | b"error") {
            tests.push(Test { name: "(outside all tests)".to_owned(), status: TestStatus::Passed });
        }
        match (element.name().as_ref(), tests.last_mut()) {
            (b"testcase", _) => {
                is_in_test = true;
                let [class, name] = ["classname", "name"].map(|key| attribute(&element, key));
                // Some frameworks repeat the class in the name.
                let name = if name.starts_with(&class) || name.ends_with(&class) {
                    name
                } else {
                    format!("{class}.{name}")
                };
                tests.push(Test { name, status: TestStatus::Passed });
            }
            (b"skipped", Some(test)) if is_in_test => test.status = TestStatus::Skipped,
            (b"failure" | b"error", Some(test)) if test.status != TestStatus::Skipped => {
                let body =
                    reader.read_text(element.name()).map(|body| decode(&body)).unwrap_or_default();
                let title = attribute(&element, "message");
                let is_repeated = body.contains(title.lines().next().unwrap_or_default());
                test.status =
                    TestStatus::Failed(if is_repeated { body } else { format!("{title}\n{body}") });
            }
            _ => {}
        }
    }
    tests
}
