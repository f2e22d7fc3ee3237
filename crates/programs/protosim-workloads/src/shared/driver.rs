//! Drivers: the built-in clients behind the key `driver`. They are Python programs, whose files are
//! installed on the machines.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use protosim_config::{Builder, Clients, Result, Scope, Text};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;

/// Where machines have the files.
const DIRECTORY: &str = "/run/protosim";

/// Includes files of this crate's directory `drivers`, as pairs of a name and a text.
macro_rules! driver_files {
    ($($name:literal),+) => {
        &[$(($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/drivers/", $name)))),+]
    };
}

pub(crate) use driver_files;

/// A Python module that a driver imports.
#[derive(Debug)]
pub(crate) struct Module {
    pub(crate) name: &'static str,
    /// The commands that install the module, for an error message.
    pub(crate) installation: &'static str,
}

impl Module {
    /// For a driver that needs only the standard library.
    pub(crate) const STANDARD: Self =
        Self { name: "json", installation: "`apt-get install python3`" };
    pub(crate) const PSYCOPG: Self = Self {
        name: "psycopg2",
        installation: "`apt-get install python3-psycopg2` or `pip install psycopg2-binary`",
    };
}

#[derive(Debug)]
pub(crate) struct Driver {
    pub(crate) name: &'static str,
    /// The names and the texts of the driver's files. The first one is the client.
    pub(crate) files: &'static [(&'static str, &'static str)],
    pub(crate) module: Module,
}

/// The driver of a file, and the interpreter that can run it.
#[derive(Debug)]
pub(crate) struct Installed {
    driver: &'static Driver,
    python: PathBuf,
}

/// Gives all machines the files of the driver that `key` names with its first word.
///
/// Finding its interpreter starts real processes. So `cache` keeps the result for all parameters.
pub(crate) fn install(
    key: &Text,
    known: &'static [Driver],
    cache: &OnceLock<Installed>,
    builder: &mut Builder<'_>,
    clients: &Clients,
) -> Result<()> {
    let installed = match cache.get() {
        Some(installed) => installed,
        None => {
            let found = key.locate(Installed::find(
                key.get_ref(),
                known,
                &builder.client_scope(clients, 0)?,
            ))?;
            cache.get_or_init(|| found)
        }
    };

    for (name, text) in installed.driver.files {
        builder.common_files.push((format!("{DIRECTORY}/{name}"), (*text).to_owned()));
        // A library such as SQLite needs a server around it, which `{sqlite}` then starts.
        if name.ends_with("_server.py") {
            builder.values.insert(installed.name().to_owned(), installed.run(name));
        }
    }
    Ok(())
}

impl Installed {
    fn find(key: &str, known: &'static [Driver], scope: &Scope) -> Result<Self> {
        let name = key.split_whitespace().next().unwrap_or_default();
        let Some(driver) = known.iter().find(|driver| driver.name == name) else {
            let names: Vec<_> = known.iter().map(|driver| driver.name).collect();
            return Err(
                Diagnostic::new("unknown driver").hint(format!("use one of: {}", names.join(", ")))
            );
        };

        let Module { name: module, installation } = driver.module;
        let Some(python) = scope
            .candidates("python3")
            .into_iter()
            .find(|python| has_module(python, module, scope))
        else {
            let message = format!("this driver needs `python3` with the module `{module}`");
            let hint =
                format!("run {installation}. For a virtual environment, add its `bin` to `path`");
            return Err(Diagnostic::new(message).hint(hint));
        };
        Ok(Self { driver, python })
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.driver.name
    }

    /// The command line of the client. The user's options in `key` follow `options`, and so they win.
    pub(crate) fn command(&self, options: &str, key: &Text) -> String {
        let (client, _) = self.driver.files[0];
        let of_user = &key.get_ref().trim_start()[self.name().len()..];
        format!("{} {options}{of_user}", self.run(client))
    }

    fn run(&self, file: &str) -> String {
        let python = self.python.to_string_lossy();
        format!("{} -B {DIRECTORY}/{file}", shlex::try_quote(&python).unwrap_or_default())
    }
}

/// The option for a driver's socket timeout, which it takes in seconds.
pub(crate) fn timeout_option(timeout: Span) -> String {
    format!("--timeout={}e-3", timeout.as_ns() / 1_000_000)
}

/// Asks a real Python whether it could import a module in the environment of a client.
fn has_module(python: &Path, module: &str, scope: &Scope) -> bool {
    let test = format!("import importlib.util as util; exit(not util.find_spec('{module}'))");
    let mut command = Command::new(python);
    command.args(["-s", "-c", &test]).env_clear().envs(&scope.environment).current_dir("/");
    command.stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}
