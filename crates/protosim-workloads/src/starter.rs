//! Writes the first `protosim.toml` of a Compose project, for `protosim init`.

use std::path::Path;

use protosim_config::Result;
use protosim_config::compose::{check_size, is_awaited, kind_name, variables};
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
    let tests = services.iter().find(|(name, _)| ["test", "tests", "sut"].contains(&&**name));
    let suite = SUITES.iter().find(|(file, _)| directory.join(file).exists());
    let mut sources = directory.join("tests").read_dir().into_iter().flatten().flatten();
    let has_python = sources.any(|it| it.path().extension().is_some_and(|it| it == "py"));
    let suite = suite.map(|(_, command)| *command).or_else(|| has_python.then_some(PYTEST));
    let workload = match (tests, suite) {
        (Some((name, _)), _) => format!("\n[workload.suite]\nservice = {name:?}\n"),
        (None, Some(command)) => format!("\n[workload.suite]\ncommand = {command:?}\n"),
        (None, None) => {
            "\n# [workload.suite]\n# command = \"the command that runs your tests\"\n".to_owned()
        }
    };
    for (name, service) in services.iter().filter(|_| tests.is_some() || suite.is_some()) {
        if service.build.is_none()
            && service.replicas > 0
            && project
                .as_ref()
                .is_ok_and(|project| !is_awaited(project, name, Condition::Completed))
            && tests.is_none_or(|tests| tests.0 != *name)
        {
            let name = kind_name(name);
            let key = if name.contains('.') { format!("{name:?}") } else { name };
            text +=
                &format!("machines.{key}.trusted = true  # it has outages, but never crashes\n");
        }
    }
    Some((text + FAULTS + &workload, project.and_then(|project| check_size(&project))))
}
