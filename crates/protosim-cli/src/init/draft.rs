//! The `protosim.toml` that `init` is about to write, and its text.

use std::fmt;
use std::path::PathBuf;

use protosim_cluster::calm_run::CalmRun;
use protosim_config::compose::{group_name, variables};
use protosim_containers::compose::{Options, Variables};
use protosim_engine::engine::{Span, Time};
use protosim_engine::run::Verdict;

use super::{SUITE_TABLE, Trial};

/// `duration` also limits the length of a fault, which must be able to outlast usual timeouts.
const DURATION_MIN_SECONDS: u64 = 10;

/// The default of `within`, and by what factor retries may slow a suite down.
const WITHIN_SECONDS: u64 = 300;
const SLOWDOWN: u64 = 5;

/// The default ports of MySQL, PostgreSQL and Redis, the databases that `races` can read.
pub(super) const DATABASE_PORTS: [u16; 3] = [3306, 5432, 6379];

const FAULTS: &str = "
[faults]
mix = \"application\"  # deploys, outages and failovers
delay_percent = 15   # these seeds have only small delays, to find flaky tests
";

/// Paths start at the current directory.
#[derive(Clone, Debug, Default)]
pub(super) struct Draft {
    /// The day on which the cluster boots.
    pub(super) date: String,
    pub(super) files: Vec<String>,
    pub(super) env_files: Vec<String>,
    pub(super) project_directory: Option<String>,
    pub(super) variables: Variables,
    pub(super) profiles: Vec<String>,
    /// `None` for all. The dependencies of the suite's service start in any case.
    pub(super) services: Option<Vec<String>>,
    /// Whether the user's command line has a `docker compose up`.
    pub(super) starts_services: bool,
    /// The numbers of replicas from `--scale`.
    pub(super) counts: Vec<(String, u8)>,
    pub(super) trusted: Vec<String>,
    pub(super) suite: Suite,
    /// The keys of the suite that a calm run has determined, with their values in TOML.
    pub(super) measured: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Suite {
    pub(super) service: Option<String>,
    pub(super) entrypoint: Option<String>,
    pub(super) command: Option<String>,
    pub(super) setup: Vec<String>,
    pub(super) environment: Variables,
    /// Whether the suite fails with the plugin that `targeted` loads.
    pub(super) rejects_plugin: bool,
}

impl Suite {
    pub(super) const fn is_empty(&self) -> bool {
        self.service.is_none() && self.command.is_none()
    }
}

impl Draft {
    pub(super) fn options(&self) -> Options {
        let absolute =
            |path: &String| std::path::absolute(path).unwrap_or_else(|_| PathBuf::from(path));
        Options {
            files: self.files.iter().map(absolute).collect(),
            env_files: self.env_files.iter().map(absolute).collect(),
            directory: self.project_directory.as_ref().map(absolute),
            environment: variables().into_iter().chain(self.variables.clone()).collect(),
            profiles: self.profiles.clone(),
            services: self.services.clone(),
            runner: self.suite.service.clone(),
        }
    }

    /// What else to try after this draft has `failed`, each with a description.
    pub(super) fn alternatives(&self, failed: &Trial) -> Vec<(&'static str, Self)> {
        let mut others = Vec::new();
        let passed = failed.calm.tests.passed;
        // A wrapper may hide the plugin from pytest, for example by replacing `PYTHONPATH`.
        if failed.cluster.config.load.boots_clients && passed == 0 {
            let suite = Suite { rejects_plugin: true, ..self.suite.clone() };
            others.push(("without the plugin for pytest", Self { suite, ..self.clone() }));
        }
        // The team may run `docker compose up` first, and so need no `depends_on`.
        if self.services.as_ref().is_some_and(Vec::is_empty) {
            others.push(("with all services", Self { services: None, ..self.clone() }));
        }
        others
    }

    fn write_suite(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Suite { service, entrypoint, command, setup, environment, rejects_plugin } =
            &self.suite;
        writeln!(out, "{SUITE_TABLE}")?;
        if self.suite.is_empty() {
            writeln!(out, "# command = \"the command that runs your tests\"")?;
        }
        for (name, value) in
            [("service", service), ("entrypoint", entrypoint), ("command", command)]
        {
            if let Some(value) = value {
                writeln!(out, "{name} = {}", string(value))?;
            }
        }
        if !setup.is_empty() {
            writeln!(out, "setup = {}", list(setup))?;
        }
        for (name, value) in environment {
            writeln!(out, "environment.{} = {}", key(name), string(value))?;
        }
        if !rejects_plugin {
            writeln!(out, "targeted = true  # faults aim at the tests that use the network")?;
        }
        for (name, value) in &self.measured {
            writeln!(out, "{name} = {value}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, paths) in [
            ("compose", &self.files[..]),
            ("env_file", &self.env_files),
            ("project_directory", self.project_directory.as_slice()),
        ] {
            match paths {
                [] => {}
                [only] => writeln!(out, "{name} = {}", string(only))?,
                _ => writeln!(out, "{name} = {}", list(paths))?,
            }
        }
        for (name, value) in &self.variables {
            writeln!(out, "compose_variables.{} = {}", key(name), string(value))?;
        }
        if !self.profiles.is_empty() {
            writeln!(out, "profiles = {}", list(&self.profiles))?;
        }
        match self.services.as_deref() {
            None => {}
            Some([]) => writeln!(out, "services = []  # only those that the suite depends on")?,
            Some(names) => writeln!(out, "services = {}", list(names))?,
        }
        writeln!(out, "date = {}", string(&self.date))?;
        for (service, count) in &self.counts {
            writeln!(out, "machines.{}.count = {count}", key(&group_name(service)))?;
        }
        for service in &self.trusted {
            let name = key(&group_name(service));
            writeln!(
                out,
                "machines.{name}.trusted = true  # it has outages and restarts, but never crashes"
            )?;
        }
        writeln!(out, "{FAULTS}")?;
        self.write_suite(out)
    }
}

/// The keys of the suite that follow from its calm run.
pub(super) fn measured_keys(calm: &CalmRun) -> Vec<(&'static str, String)> {
    let passed = calm.tests.passed;
    // A suite that fails at once says nothing about its length.
    if passed == 0 && calm.verdict != Verdict::Pass {
        return Vec::new();
    }
    let seconds = |span: Span| span.as_ns().div_ceil(Span::from_secs(1).as_ns());
    let busy = calm.window().map_or(0, |window| seconds(window.end().since(Time::ZERO)));
    let mut keys = vec![("duration", format!("\"{}s\"", busy.max(DURATION_MIN_SECONDS)))];
    let within = SLOWDOWN * seconds(calm.length);
    if within > WITHIN_SECONDS {
        keys.push(("within", format!("\"{within}s\"")));
    }
    if calm.writes_over_http()
        && calm.verdict == Verdict::Pass
        && DATABASE_PORTS.into_iter().any(|port| calm.has_backend_on(port))
    {
        keys.push(("races", "true  # sweeps also race and interrupt its HTTP requests".to_owned()));
    }
    keys
}

/// A JSON string is a TOML string too.
fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn list(items: &[String]) -> String {
    format!("[{}]", Vec::from_iter(items.iter().map(|item| string(item))).join(", "))
}

fn key(name: &str) -> String {
    let is_bare =
        name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    if is_bare { name.to_owned() } else { string(name) }
}
