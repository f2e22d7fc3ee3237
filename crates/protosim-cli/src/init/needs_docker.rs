//! Recognizes a suite that starts or controls containers itself.
//!
//! A run alone cannot tell, because such tests often skip themselves if Docker is missing. So this
//! also searches the sources of the tests.

use std::path::Path;

use protosim_harness::cli::print_diagnostic;

use super::guess::files_below;

pub(super) const REMEDY: &str = "a simulation has no Docker, so such tests fail or skip \
    themselves. Point them at the services of a Compose file, and stop those with \
    `curl protosim/kill/SERVICE`";

const DEPTH_MAX: usize = 12;

const SOURCE_EXTENSIONS: &str = "cjs cs ex exs go java js kt mjs php py rb rs scala ts";

/// Client libraries, and commands at the start of a string.
const USES: [&str; 7] = [
    "testcontainers",
    "dockertest",
    "dockerode",
    "docker.from_env",
    "pytest_docker",
    "python_on_whales",
    "docker/docker/client",
];
const COMMANDS: [&str; 8] = ["exec", "kill", "pause", "ps", "restart", "run", "start", "stop"];

const ERRORS: [&str; 8] = [
    "docker daemon",
    "docker.sock",
    "docker: not found",
    "docker: command not found",
    "docker-compose: not found",
    "valid docker environment",
    "dockerexception",
    "container runtime strategy",
];

/// Names the first line of a test that uses Docker.
pub(super) fn warn() {
    for file in files_below(".".as_ref(), DEPTH_MAX).iter().filter(|file| is_test_source(file)) {
        let text = protosim_files::read_text(file).unwrap_or_default().to_ascii_lowercase();
        if let Some(index) = text.lines().position(uses_docker) {
            return warn_of(&format!("{}:{}", file.display(), index + 1));
        }
    }
}

pub(super) fn warn_of(place: &str) {
    print_diagnostic(&format!("warning: {place} needs Docker itself\nhint: {REMEDY}"));
}

/// Whether the output of a failed test complains about Docker.
pub(super) fn explains(output: &str) -> bool {
    let output = output.to_ascii_lowercase();
    ERRORS.iter().any(|error| output.contains(error))
}

fn is_test_source(file: &Path) -> bool {
    let path = file.to_string_lossy().to_ascii_lowercase();
    let extension = file.extension().unwrap_or_default();
    ["test", "spec", "e2e"].iter().any(|word| path.contains(word))
        && SOURCE_EXTENSIONS.split(' ').any(|known| extension == known)
}

fn uses_docker(line: &str) -> bool {
    if line.trim_start().starts_with(['#', '/', '*']) {
        return false;
    }
    if let Some((before, after)) = line.split_once("docker")
        && before.ends_with(['"', '\'', '`'])
    {
        // The command may be one string, or a list of words.
        let words = after.split(|letter: char| !letter.is_alphabetic());
        let mut words = words.filter(|word| !["", "compose"].contains(word));
        if words.next().is_some_and(|word| COMMANDS.contains(&word)) {
            return true;
        }
    }
    USES.iter().any(|library| line.contains(library))
}
