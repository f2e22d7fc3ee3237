//! The results of the tests in one run, whichever runner has reported them.

use std::collections::BTreeMap;

use protosim_cluster::config::Secrets;

#[derive(Clone, Debug)]
pub(super) struct Test {
    pub(super) name: String,
    pub(super) status: TestStatus,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TestStatus {
    Running,
    Passed,
    Skipped,
    /// The test has failed, with the output that explains it.
    Failed(String),
}

impl Test {
    pub(super) fn redact(&mut self, secrets: &Secrets) {
        self.name = secrets.redact_name(&self.name);
        if let TestStatus::Failed(output) = &mut self.status {
            secrets.redact(output);
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.status, TestStatus::Failed(_))
    }
}

/// The latest status of each test.
#[derive(Clone, Debug, Default)]
pub(super) struct Results(BTreeMap<String, TestStatus>);

impl Results {
    /// The first failure of a test is final, even if a repetition passes.
    pub(super) fn record(&mut self, name: &str, status: TestStatus) {
        if !matches!(self.0.get(name), Some(TestStatus::Failed(_))) {
            self.0.insert(name.to_owned(), status);
        }
    }

    pub(super) fn has_passed(&self, name: &str) -> bool {
        self.0.get(name) == Some(&TestStatus::Passed)
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.0.remove(name);
    }

    pub(super) fn tests(&self) -> Vec<Test> {
        self.0.clone().into_iter().map(|(name, status)| Test { name, status }).collect()
    }
}

/// The names of the tests that have not finished, without those that only wait for a subtest.
pub(super) fn running(tests: &[Test]) -> Vec<&str> {
    let running = tests.iter().filter(|test| test.status == TestStatus::Running);
    let names: Vec<&str> = running.map(|test| test.name.as_str()).collect();
    let is_parent = |name: &str| names.iter().any(|other| other.starts_with(&format!("{name}/")));
    names.iter().copied().filter(|name| !is_parent(name)).collect()
}
