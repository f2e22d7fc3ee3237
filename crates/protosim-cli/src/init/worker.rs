//! Writes the test of a job queue, from the command of its worker.
//!
//! That command comes from the command line, a Procfile or a Compose file. The worker then runs from
//! the host's programs, beside the known services that the project declares or has a client for.

use std::collections::BTreeMap;
use std::path::Path;

use protosim_commands::CONFIG_FILE;
use protosim_config::{KnownService, compose};
use protosim_containers::compose::{Options, Project, find_files};
use protosim_harness::cli::{CliError, print};
use serde_json::json;

use super::guess::files_below;
use super::write;

/// The files that list a project's dependencies.
const MANIFESTS: [&str; 4] = ["requirements.txt", "pyproject.toml", "Pipfile", "package.json"];

/// Each known service, with the names of packages that need it.
const CLIENTS: [(&str, &str); 4] = [
    (
        "postgres",
        "asyncpg graphile-worker pg pg-boss procrastinate psycopg psycopg2 psycopg2-binary",
    ),
    ("mysql", "mysql2 mysqlclient pymysql"),
    ("redis", "arq bee-queue bull bullmq ioredis redis rq saq"),
    ("rabbitmq", "aio-pika amqplib pika rabbitmq rabbitmq-client"),
];

/// The name and the contents of a file for the function that the user must still write.
const PYTHON_STUB: (&str, &str) =
    ("jobs_test.py", include_str!("../../template/worker/jobs_test.py"));
const NODE_STUB: (&str, &str) =
    ("jobs_test.cjs", include_str!("../../template/worker/jobs_test.cjs"));

/// A worker, as a project describes it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Worker {
    command: String,
    /// The command that must run first, such as a migration.
    setup: Option<String>,
    /// The entries of the key `services`.
    services: Vec<String>,
    environment: BTreeMap<String, String>,
    /// The names of the worker's other variables. Their values may be secrets, so the file does not
    /// get them.
    omitted: Vec<String>,
}

impl Worker {
    /// The worker that these `words` start, or else that of the current directory.
    pub(super) fn find(words: &[String]) -> Option<Self> {
        let procfile = super::read_or_warn("Procfile").unwrap_or_default();
        let mut worker = match words {
            [] => Self::of_procfile(&procfile).or_else(Self::of_compose)?,
            [line] => Self { command: line.clone(), ..Self::default() },
            _ => Self { command: join(words), ..Self::default() },
        };
        if worker.services.is_empty() {
            let manifests = MANIFESTS.map(|name| super::read_or_warn(name).unwrap_or_default());
            worker.services =
                services_for(&format!("{}\n{}", worker.command, manifests.join("\n")));
        }
        Some(worker)
    }

    fn of_procfile(text: &str) -> Option<Self> {
        let entries = || text.lines().filter_map(|line| line.split_once(':'));
        let command = |is_wanted: &dyn Fn(&str) -> bool| {
            let mut entries = entries().filter(|(name, _)| !name.starts_with('#'));
            entries.find(|(name, _)| is_wanted(name)).map(|(_, line)| line.trim().to_owned())
        };
        Some(Self {
            command: command(&|name| name.contains("worker"))?,
            setup: command(&|name| name == "release"),
            ..Self::default()
        })
    }

    fn of_compose() -> Option<Self> {
        let files = find_files(".".as_ref()).into_iter().map(Into::into).collect();
        let options = Options { files, environment: compose::variables(), ..Options::default() };
        let mut worker = Self::default();
        let mut hosts = Vec::new();
        for (name, service) in Project::load(&options).ok()?.services {
            let variables = service.environment.into_iter();
            let variables = variables.filter_map(|(name, value)| Some((name, value?))).collect();
            if let Some(known) = KnownService::of_container(&service.image, &variables, |_| None) {
                // The worker's variables use the name of the service as its host.
                worker.services.push(known.to_url().replacen("localhost", &name, 1));
                hosts.push(name);
            } else if name.contains("worker")
                && let Some(words) = service.command
            {
                worker.command = join(&words);
                worker.environment = variables;
            }
        }
        let others = worker.environment.extract_if(.., |_, value| !leads_to(value, &hosts));
        worker.omitted = others.map(|(name, _)| name).collect();
        (!worker.command.is_empty()).then_some(worker)
    }

    fn file(&self, submit: &str) -> String {
        // Braces would be read as placeholders.
        let text = |value: &str| json!(protosim_config::escape(value));
        let mut file = format!("services = {}\n", json!(self.services));
        for (name, value) in &self.environment {
            file += &format!("environment.{} = {}\n", json!(name), text(value));
        }
        file += "\n[workload.jobs]\n";
        if let Some(setup) = &self.setup {
            file += &format!("setup = {}\n", text(setup));
        }
        file + &format!("worker = {}\nsubmit = {}\n", text(&self.command), json!(submit))
    }

    pub(super) fn write_test(&self) -> Result<(), CliError> {
        let (stub, contents) =
            if Path::new("package.json").exists() { NODE_STUB } else { PYTHON_STUB };
        let existing = existing_function();
        let mut new_files = vec![CONFIG_FILE];
        if existing.is_none() {
            new_files.push(stub);
        }
        if let Some(name) = new_files.into_iter().find(|name| Path::new(name).exists()) {
            let hint = "edit it, or remove it and repeat this command to start over";
            return Err(CliError::usage(format!("{name} exists")).hint(hint));
        }

        let file = self.file(&format!("{}:submit", existing.as_deref().unwrap_or(stub)));
        write(CONFIG_FILE, &file)?;
        let mut text = format!("wrote {CONFIG_FILE}:\n\n{file}\nNext:\n");
        if self.services.is_empty() {
            text += "  - Add your broker to `services`: redis, postgres, mysql or rabbitmq.\n";
        }
        if !self.omitted.is_empty() {
            let names = self.omitted.join(", ");
            text +=
                &format!("  - Add test values to `environment` for those it needs of: {names}.\n");
        }
        if existing.is_none() {
            write(stub, contents)?;
            text += &format!("  - Let `submit` in {stub} enqueue a job.\n");
        }
        text +=
            "  - Let that job call `protosim_job.run(id)`, or print `done ID` when it is done.\n";
        print(&(text + "  - Check the test with: protosim doctor\n"))
    }
}

/// Whether the value of a variable is one of these hosts, or a URL with one.
fn leads_to(value: &str, hosts: &[String]) -> bool {
    let address = value.split_once("://").map_or(value, |(_, rest)| rest);
    let address = address.rsplit_once('@').map_or(address, |(_, rest)| rest);
    hosts.iter().any(|host| address.split([':', '/']).next() == Some(host))
}

fn join(words: &[String]) -> String {
    shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
}

/// The known services for which these lists of dependencies have a client.
fn services_for(manifests: &str) -> Vec<String> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '-';
    let names =
        Vec::from_iter(manifests.split(|letter| !is_in_name(letter)).map(str::to_lowercase));
    let is_used = |package: &str| names.iter().any(|name| name == package);
    let used = CLIENTS.into_iter().filter(|(_, packages)| packages.split(' ').any(is_used));
    used.map(|(service, _)| service.to_owned()).collect()
}

/// The file of the project that defines a function `submit` at its top level.
fn existing_function() -> Option<String> {
    let beginnings = [
        "def submit(",
        "async def submit(",
        "exports.submit =",
        "export function submit(",
        "export async function submit(",
    ];
    let is_source = |path: &&std::path::PathBuf| {
        path.extension().is_some_and(|end| ["py", "js", "cjs", "mjs"].iter().any(|own| end == *own))
    };
    let defines = |path: &&std::path::PathBuf| {
        let text = super::read_or_warn(path).unwrap_or_default();
        text.lines().any(|line| beginnings.iter().any(|start| line.starts_with(start)))
    };
    let files = files_below(".".as_ref(), 0);
    files.iter().filter(is_source).find(defines).map(|path| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn procfile_gives_the_worker_and_its_setup() {
        let procfile =
            "web: gunicorn app\n# worker: old\nrelease: ./migrate\nworker: rq worker {q}\n";
        let worker = Worker::of_procfile(procfile).unwrap();
        let expected = "services = []\n\n[workload.jobs]\nsetup = \"./migrate\"\n\
                        worker = \"rq worker {{q}}\"\nsubmit = \"app.py:submit\"\n";
        assert_eq!(worker.file("app.py:submit"), expected);
        assert_eq!(Worker::of_procfile("web: gunicorn app"), None);
    }

    #[test]
    fn only_variables_that_lead_to_a_service_are_copied() {
        let hosts = ["db".to_owned()];
        assert!(leads_to("db", &hosts) && leads_to("postgres://app@db:5432/shop", &hosts));
        assert!(!leads_to("postgres://app@db.example.com/db", &hosts) && !leads_to("k3y", &hosts));
    }

    #[test]
    fn services_follow_from_the_names_of_clients() {
        assert_eq!(services_for("celery[redis]==5\npsycopg2-binary\njpg"), ["postgres", "redis"]);
    }
}
