//! Loads protosim's plugin into pytest. It uses variables, which also work behind a wrapper.

use protosim_config::Environment;
use protosim_kernel::Exit;

const DIRECTORY: &str = "/run/protosim/plugins";
const MODULE: &str = "protosim_pytest";

const USAGE_EXIT: Exit = Exit::Code(4);
const USAGE_ERRORS: [&str; 5] = [
    "error: argument ",
    "error: unrecognized arguments",
    "ERROR: file or directory not found",
    "ERROR: not found",
    "ERROR: Wrong expression",
];

/// The paths and the contents of the plugin, and of the module through which it reports.
#[must_use]
pub fn files() -> [(String, String); 2] {
    protosim_plugins::PYTEST.map(|file| file.installed_in(DIRECTORY))
}

/// The variables that must change in `environment`.
#[must_use]
pub fn variables(environment: &Environment) -> Environment {
    // The reporter precedes the installed plugins, whose imports may create random generators.
    let lists = [
        ("PYTHONPATH", ':', DIRECTORY),
        ("PYTEST_PLUGINS", ',', MODULE),
        ("PYTEST_ADDOPTS", ' ', "-pprotosim_reporter"),
    ];
    let mut changed = Environment::new();
    for (name, separator, item) in lists {
        let value = match environment.get(name) {
            Some(list) if !list.is_empty() => format!("{list}{separator}{item}"),
            Some(_) | None => item.to_owned(),
        };
        changed.insert(name.to_owned(), value);
    }
    changed
}

/// Whether a command names pytest, even within a shell line.
pub(super) fn is_named_in(arguments: &[String]) -> bool {
    let mut words = arguments.iter().flat_map(|argument| argument.split_whitespace());
    words.any(|word| matches!(word.rsplit('/').next(), Some("pytest" | "py.test" | "pytest-3")))
}

/// The line with which pytest rejects its command line, among the last lines of its output.
pub(super) fn usage_error(exit: Exit, output: &str) -> Option<&str> {
    // An exception in `conftest.py` has the same exit code, and may be a real failure.
    let is_error = |line: &&str| USAGE_ERRORS.iter().any(|text| line.contains(text));
    output.lines().find(is_error).filter(|_| exit == USAGE_EXIT).map(str::trim)
}
