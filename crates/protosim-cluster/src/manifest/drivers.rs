//! The built-in clients. They are Python programs, which are installed on the machines.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crate::config::ConfigError;

/// Where machines have the files.
const DIRECTORY: &str = "/run/protosim";

/// The models that all drivers have.
const MODELS: [&str; 5] = ["register", "set", "counter", "lock", "list-append"];

/// The interpreter of a file's driver. Asking for it is slow, so that happens once.
pub(super) type Python = OnceLock<Option<PathBuf>>;

macro_rules! files {
    ($($name:literal),+) => {
        &[$(($name, include_str!(concat!("../../drivers/", $name)))),+]
    };
}

#[derive(Debug)]
pub(super) struct Driver {
    pub(super) name: &'static str,
    /// The names and the texts of its files. The first one is the client.
    files: &'static [(&'static str, &'static str)],
    /// The module that Python must have, and how to install it.
    module: (&'static str, &'static str),
    /// The models that it has in addition to [`MODELS`].
    more_models: &'static [&'static str],
    /// Whether the client prepares the servers when it gets `--setup`.
    pub(super) has_setup: bool,
}

const PYTHON: (&str, &str) = ("json", "`apt-get install python3`");
const PSYCOPG: (&str, &str) =
    ("psycopg2", "`apt-get install python3-psycopg2` or `pip install psycopg2-binary`");

const DRIVERS: [Driver; 4] = [
    Driver {
        name: "etcd",
        files: files!["etcd_client.py", "driver.py"],
        module: PYTHON,
        more_models: &["watch"],
        has_setup: false,
    },
    Driver {
        name: "postgres",
        files: files!["postgres_client.py", "driver.py", "sql.py"],
        module: PSYCOPG,
        more_models: &[],
        has_setup: true,
    },
    Driver {
        name: "redis",
        files: files!["redis_client.py", "driver.py"],
        module: ("redis", "`apt-get install python3-redis` or `pip install redis`"),
        more_models: &[],
        has_setup: false,
    },
    Driver {
        name: "sqlite",
        files: files!["sqlite_client.py", "sqlite_server.py", "driver.py", "sql.py"],
        module: ("_sqlite3", "`apt-get install python3`"),
        more_models: &[],
        has_setup: false,
    },
];

/// The drivers that pass on commands from templates.
const RELAYS: [Driver; 5] = [
    Driver::relay("etcd", files!["relays/etcd.py", "relays/rest.py", "relays/relay.py"]),
    Driver::relay("http", files!["relays/rest.py", "relays/relay.py"]),
    Driver::relay("lines", files!["relays/lines.py", "relays/relay.py"]),
    Driver {
        module: PSYCOPG,
        ..Driver::relay("postgres", files!["relays/postgres.py", "relays/relay.py"])
    },
    Driver::relay("redis", files!["relays/resp.py", "relays/relay.py"]),
];

impl Driver {
    const fn relay(name: &'static str, files: &'static [(&'static str, &'static str)]) -> Self {
        Self { name, files, module: PYTHON, more_models: &[], has_setup: false }
    }

    /// The driver that the first word of the key `driver` names.
    pub(super) fn named(text: &str, has_templates: bool) -> Result<&'static Self, ConfigError> {
        let name = text.split_whitespace().next().unwrap_or_default();
        let (all, what): (&[Self], _) =
            if has_templates { (&RELAYS, "`templates`") } else { (&DRIVERS, "a `model`") };
        all.iter().find(|driver| driver.name == name).ok_or_else(|| {
            let names: Vec<_> = all.iter().map(|driver| driver.name).collect();
            let hint = format!("with {what}, use one of: {}", names.join(", "));
            ConfigError::new("unknown driver").hint(hint)
        })
    }

    pub(super) fn has(&self, model: &str) -> bool {
        MODELS.contains(&model) || self.more_models.contains(&model)
    }

    /// The paths and the contents of its files on a machine.
    pub(super) fn files(&self) -> impl Iterator<Item = (String, String)> {
        self.files.iter().map(|(name, text)| (format!("{DIRECTORY}/{name}"), (*text).to_owned()))
    }

    /// The commands that start the client, and the server if the system is a library.
    pub(super) fn commands(&self, python: &Path) -> (String, Option<String>) {
        let python = python.to_string_lossy();
        let python = shlex::try_quote(&python).unwrap_or_default();
        let command = |(name, _): &(&str, &str)| format!("{python} -B {DIRECTORY}/{name}");
        let server = self.files.iter().find(|(name, _)| name.ends_with("_server.py"));
        (command(&self.files[0]), server.map(command))
    }

    /// The first of `candidates` that has the module.
    pub(super) fn python(
        &self,
        found: &Python,
        candidates: &[PathBuf],
        environment: &BTreeMap<String, String>,
    ) -> Result<PathBuf, ConfigError> {
        let (module, remedy) = self.module;
        let test = format!("import importlib.util as it; exit(not it.find_spec('{module}'))");
        let has_module = |python: &&PathBuf| {
            let mut command = Command::new(python);
            command.args(["-s", "-c", &test]).env_clear().envs(environment).current_dir("/");
            command.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
        };
        found.get_or_init(|| candidates.iter().find(has_module).cloned()).clone().ok_or_else(|| {
            ConfigError::new(format!("this driver needs `python3` with the module `{module}`"))
                .hint(format!("run {remedy}. For a virtual environment, add its `bin` to `path`"))
        })
    }
}
