//! Writes the first `protosim.toml` of a Compose project, for `protosim init`.
//!
//! It guesses the project's test suite from well-known files and service names, and marks services
//! with stock images as trusted dependencies. It only returns the text, which the command then
//! saves.

use std::path::Path;

use protosim_config::Result;
use protosim_config::compose::{check_size, group_name, is_awaited, variables};
use protosim_containers::compose::{Condition, Project, find_files};

/// The usual commands of suites, by a file that projects with such a suite have.
const SUITES: [(&str, &str); 7] = [
    (".venv/bin/pytest", ".venv/bin/pytest --junitxml=junit.xml"),
    ("pytest.ini", PYTEST),
    ("conftest.py", PYTEST),
    ("tests/conftest.py", PYTEST),
    ("pyproject.toml", PYTEST),
    ("package.json", "npm test"),
    (".rspec", "bundle exec rspec"),
];
const PYTEST: &str = "python3 -m pytest --junitxml=junit.xml";

/// The usual names of a Compose service that runs the tests.
const TEST_SERVICES: [&str; 3] = ["test", "tests", "sut"];

/// The faults of an application with a test suite.
const FAULTS: &str = "
[faults]
mix = \"application\"  # deploys, outages and failovers
delay_percent = 15   # these seeds have only small delays, to find flaky tests
";

/// A first `protosim.toml` for the Compose file in a directory, and whether that can be simulated.
#[must_use]
pub fn starter(directory: &Path) -> Option<(String, Result<()>)> {
    let files = find_files(directory);
    let mut text = match &*files {
        [] => return None,
        [file] => format!("compose = {file:?}\n"),
        _ => format!("compose = {files:?}\n"),
    };
    let paths: Vec<_> = files.iter().map(|file| directory.join(file)).collect();
    let project = Project::load(&paths, &variables(), &[], None);
    let services = project.as_ref().map_or(&[][..], |project| &project.services);

    let tests =
        services.iter().map(|(name, _)| name.as_str()).find(|name| TEST_SERVICES.contains(name));
    let suite = suite_command(directory);
    let workload = match (tests, suite) {
        (Some(name), _) => format!("\n[workload.suite]\nservice = {name:?}\n"),
        (None, Some(command)) => format!("\n[workload.suite]\ncommand = {command:?}\n"),
        (None, None) => {
            "\n# [workload.suite]\n# command = \"the command that runs your tests\"\n".to_owned()
        }
    };
    if let Ok(project) = &project
        && (tests.is_some() || suite.is_some())
    {
        text += &trusted_services(project, tests);
    }
    Some((text + FAULTS + &workload, project.and_then(|project| check_size(&project))))
}

/// Guesses the command that runs the tests of a project.
fn suite_command(directory: &Path) -> Option<&'static str> {
    if let Some((_, command)) = SUITES.iter().find(|(file, _)| directory.join(file).exists()) {
        return Some(command);
    }
    let mut files = directory.join("tests").read_dir().ok()?.flatten();
    files.any(|file| file.path().extension() == Some("py".as_ref())).then_some(PYTEST)
}

/// A line for each long-running service with a stock image. Such a dependency is not under test.
fn trusted_services(project: &Project, test_service: Option<&str>) -> String {
    let mut text = String::new();
    for (name, service) in &project.services {
        let keeps_running =
            service.replicas > 0 && !is_awaited(project, name, Condition::Completed);
        if service.build.is_some() || !keeps_running || test_service == Some(name) {
            continue;
        }
        let name = group_name(name);
        let key = if name.contains('.') { format!("{name:?}") } else { name };
        text += &format!("machines.{key}.trusted = true  # it has outages, but never crashes\n");
    }
    text
}
