//! Reads the environment variables of a test.
//!
//! A test has no command line of its own. So `PREFIX_SEED`, `PREFIX_SCENARIO`, `PREFIX_DURATION`
//! and `PREFIX_TRACE` select what it runs, and its reports recommend `cargo test` commands that set them. The prefix
//! is the name of the system, such as `PROTOSIM` or `VSR_SIM`.

use std::env;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::thread;

use protosim_engine::engine::random::NoSeed;
use protosim_engine::engine::{Seed, Span};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::Overrides;

use crate::report::text::NextStep;
use crate::search::report::Launcher;

/// The settings from the environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Environment {
    /// The seeds or the scenario that replace the test's own seeds.
    pub(super) selection: Option<Selection>,
    /// The wall time that replaces the test's own seeds or duration.
    pub(super) duration: Option<Span>,
    /// Whether to print the run.
    pub(super) is_traced: bool,
    /// The prefix of all variables.
    prefix: String,
    /// The command that runs this test.
    command: String,
    /// The directory for the failures of this test, and of no other one.
    pub(super) out: PathBuf,
}

/// The seeds or the scenario that replace the test's own seeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    /// A single seed.
    Seed(Seed),
    /// A range of seeds.
    Seeds(Range<u64>),
    /// As many seeds as the test has, from this one on.
    From(u64),
    /// The scenario in this file, under its own seed or another one.
    Scenario(PathBuf, Option<Seed>),
}

impl Environment {
    /// Reads the variables of this process.
    ///
    /// # Errors
    ///
    /// When a variable is invalid.
    #[expect(clippy::disallowed_methods, reason = "a test has no command line of its own")]
    pub(super) fn of_process(name: &str) -> Result<Self, String> {
        let thread = thread::current();
        let executable = env::current_exe().ok();
        Self::read(
            name,
            &|name| env::var(name).ok().filter(|value| !value.is_empty()),
            thread.name(),
            executable.as_deref(),
        )
    }

    /// Reads `variable`, in a thread and an executable with these names.
    fn read(
        name: &str,
        variable: &dyn Fn(&str) -> Option<String>,
        thread: Option<&str>,
        executable: Option<&Path>,
    ) -> Result<Self, String> {
        let prefix = name.to_uppercase().replace('-', "_");
        let [seed, scenario, duration, trace] =
            ["SEED", "SCENARIO", "DURATION", "TRACE"].map(|name| format!("{prefix}_{name}"));
        let parse =
            |text: String| parse_seeds(&text).map_err(|why| format!("{seed}={text}: {why}"));
        let selection = match (variable(&seed).map(parse).transpose()?, variable(&scenario)) {
            (selection, None) => selection,
            (None, Some(path)) => Some(Selection::Scenario(path.into(), None)),
            (Some(Selection::Seed(seed)), Some(path)) => {
                Some(Selection::Scenario(path.into(), Some(seed)))
            }
            (Some(_), Some(_)) => return Err(format!("with {scenario}, {seed} must be one seed")),
        };
        let parse = |text: String| text.parse().map_err(|why| format!("{duration}={text}: {why}"));
        let duration = variable(&duration).map(parse).transpose()?;
        let is_traced = match variable(&trace).as_deref() {
            None => false,
            Some("grid") => true,
            Some(other) => return Err(format!("{trace}={other}: the only value is `grid`")),
        };

        let mut command = "cargo test".to_owned();
        // Cargo sets the package, and the thread has the name of the test. With one test thread its
        // name is `main`.
        let package = variable("CARGO_PKG_NAME").map(|name| format!("-p {name}"));
        let test = thread.filter(|name| *name != "main").map(str::to_owned);
        for word in package.into_iter().chain(test.clone()) {
            command.push(' ');
            command.push_str(&word);
        }

        let target = executable.and_then(target_of).unwrap_or_else(|| PathBuf::from("target"));
        let mut out = target.join(name);
        out.extend(executable.and_then(Path::file_stem));
        out.extend(test.iter().flat_map(|test| test.split("::")));
        Ok(Self { selection, duration, is_traced, prefix, command, out })
    }

    /// The command that runs this test with some variables, named without their prefix.
    pub(super) fn command_with(&self, variables: &[(&str, &str)]) -> String {
        let set = |(name, value): &(&str, &str)| {
            let value = protosim_engine::command::argument(Path::new(value));
            format!("{}_{name}={value} ", self.prefix)
        };
        variables.iter().map(set).collect::<String>() + &self.command
    }
}

impl Launcher for Environment {
    /// The test knows its own overrides.
    fn by_seed(&self, seed: Seed, _: &Overrides) -> String {
        self.command_with(&[("SEED", &format!("{:#x}", seed.number()))])
    }

    fn by_file(&self, path: &Path, seed: Option<Seed>) -> String {
        let path = path.display().to_string();
        match seed {
            None => self.command_with(&[("SCENARIO", &path)]),
            Some(seed) => {
                self.command_with(&[("SCENARIO", &path), ("SEED", &seed.number().to_string())])
            }
        }
    }

    fn next_steps(&self, path: &Path, _: &Outcome) -> Vec<NextStep> {
        let trace = format!("{}_TRACE=grid", self.prefix);
        let command = format!("{trace} {}", self.by_file(path, None));
        vec![NextStep::advised("look", command, format!("also set {trace} to watch the run"))]
    }
}

fn parse_seeds(text: &str) -> Result<Selection, String> {
    let seed = |text: &str| text.parse::<Seed>().map_err(|error: NoSeed| error.to_string());
    if text == "random" {
        let start = random_start();
        super::say(&format!("random start: seed {start}"));
        return Ok(Selection::From(start));
    }
    match text.split_once("..") {
        None => Ok(Selection::Seed(seed(text)?)),
        Some((start, end)) => Ok(Selection::Seeds(seed(start)?.number()..seed(end)?.number())),
    }
}

/// A start that differs from test to test. The runs are functions of their seeds as always.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the user asked for seeds that differ from run to run"
)]
fn random_start() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::SystemTime::UNIX_EPOCH);
    now.map_or(0, |time| time.as_secs() * 1_000_000 + u64::from(time.subsec_micros()))
}

/// The target directory of an executable such as `target/debug/deps/bank-1f2e`.
fn target_of(executable: &Path) -> Option<PathBuf> {
    let mut above = executable.ancestors();
    above.find(|directory| directory.file_name().is_some_and(|name| name == "deps"))?;
    // Skips the directory of the profile.
    above.nth(1).map(Path::to_path_buf)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)], thread: &str) -> Result<Environment, String> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(other, _)| *other == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let executable = Path::new("/home/me/bank/target/debug/deps/bank-1f2e");
        Environment::read("vsr-sim", &variable, Some(thread), Some(executable))
    }

    #[test]
    fn variables_select_what_to_run() {
        let plain = read(&[("CARGO_PKG_NAME", "bank")], "tests::survives").unwrap();
        assert_eq!((&plain.selection, plain.is_traced), (&None, false));
        assert_eq!(plain.out, Path::new("/home/me/bank/target/vsr-sim/bank-1f2e/tests/survives"));
        assert_eq!(
            plain.command_with(&[("SEED", "0x2a")]),
            "VSR_SIM_SEED=0x2a cargo test -p bank tests::survives"
        );
        assert_eq!(
            plain.command_with(&[("TRACE", "grid"), ("SCENARIO", "/my files/it's.json")]),
            r"VSR_SIM_TRACE=grid VSR_SIM_SCENARIO='/my files/it'\''s.json' cargo test -p bank tests::survives"
        );
        let seed = read(&[("VSR_SIM_SEED", "0x2a"), ("VSR_SIM_TRACE", "grid")], "main").unwrap();
        assert_eq!((seed.selection, seed.is_traced), (Some(Selection::Seed(Seed::new(42))), true));
        assert_eq!(seed.command, "cargo test");
        let seeds = read(&[("VSR_SIM_SEED", "5..0x10")], "main").unwrap();
        assert_eq!(seeds.selection, Some(Selection::Seeds(5..16)));
        let random = read(&[("VSR_SIM_SEED", "random")], "main").unwrap();
        assert!(matches!(random.selection, Some(Selection::From(start)) if start > 0));
        let scenario = read(&[("VSR_SIM_SCENARIO", "a.json")], "main").unwrap();
        assert_eq!(scenario.selection, Some(Selection::Scenario("a.json".into(), None)));
        let other = read(&[("VSR_SIM_SCENARIO", "a.json"), ("VSR_SIM_SEED", "7")], "main").unwrap();
        assert_eq!(other.selection, Some(Selection::Scenario("a.json".into(), Some(Seed::new(7)))));
    }

    #[test]
    fn invalid_variables_are_refused_by_name() {
        let refused = |variables: &[(&str, &str)]| read(variables, "main").unwrap_err();
        assert!(refused(&[("VSR_SIM_SEED", "many")]).starts_with("VSR_SIM_SEED=many: "));
        assert_eq!(
            refused(&[("VSR_SIM_TRACE", "all")]),
            "VSR_SIM_TRACE=all: the only value is `grid`"
        );
        let both = refused(&[("VSR_SIM_SEED", "1..3"), ("VSR_SIM_SCENARIO", "a.json")]);
        assert!(both.ends_with("must be one seed"), "{both}");
    }
}
