//! The built-in clients. They are Python programs, which are installed on the machines.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::ModelName;

/// Where machines have the files.
const DIRECTORY: &str = "/run/protosim";

macro_rules! files {
    ($($name:literal),+) => {
        &[$(($name, include_str!(concat!("../../../drivers/", $name)))),+]
    };
}

#[derive(Debug)]
pub(super) struct Driver {
    pub(super) name: &'static str,
    /// The names and the texts of its files. The first one is the client.
    files: &'static [(&'static str, &'static str)],
    /// The module that Python must have, and how to install it.
    module: (&'static str, &'static str),
    has_watches: bool,
    /// Whether the client prepares the servers when it gets `--setup`.
    pub(super) has_setup: bool,
}

const DRIVERS: [Driver; 4] = [
    Driver {
        name: "etcd",
        files: files!["etcd_client.py", "driver.py"],
        module: ("json", "`apt-get install python3`"),
        has_watches: true,
        has_setup: false,
    },
    Driver {
        name: "postgres",
        files: files!["postgres_client.py", "driver.py", "sql.py"],
        module: ("psycopg2", "`apt-get install python3-psycopg2` or `pip install psycopg2-binary`"),
        has_watches: false,
        has_setup: true,
    },
    Driver {
        name: "redis",
        files: files!["redis_client.py", "driver.py"],
        module: ("redis", "`apt-get install python3-redis` or `pip install redis`"),
        has_watches: false,
        has_setup: false,
    },
    Driver {
        name: "sqlite",
        files: files!["sqlite_client.py", "sqlite_server.py", "driver.py", "sql.py"],
        module: ("_sqlite3", "`apt-get install python3`"),
        has_watches: false,
        has_setup: false,
    },
];

impl Driver {
    /// The driver that the first word of the key `driver` names.
    pub(super) fn named(text: &str) -> Result<&'static Self, String> {
        let name = text.split_whitespace().next().unwrap_or_default();
        DRIVERS.iter().find(|driver| driver.name == name).ok_or_else(|| {
            format!("unknown driver. Use one of: {}", DRIVERS.map(|it| it.name).join(", "))
        })
    }

    pub(super) fn has(&self, model: ModelName) -> bool {
        model != ModelName::Watch || self.has_watches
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

    /// The first of `candidates` that has the module. It is searched for once.
    pub(super) fn python(
        &self,
        candidates: &[PathBuf],
        environment: &BTreeMap<String, String>,
    ) -> Result<PathBuf, String> {
        static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
        let (module, remedy) = self.module;
        let test = format!("import importlib.util as it; exit(not it.find_spec('{module}'))");
        let has_module = |python: &&PathBuf| {
            let mut command = Command::new(python);
            command.args(["-s", "-c", &test]).env_clear().envs(environment).current_dir("/");
            command.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
        };
        FOUND.get_or_init(|| candidates.iter().find(has_module).cloned()).clone().ok_or_else(|| {
            format!(
                "this driver needs `python3` with the module `{module}`. Run {remedy}. For a \
                 virtual environment, add its `bin` to `path`"
            )
        })
    }
}
