//! Decides which values are secrets. [`Secrets`] then hides them in all that is saved.
//!
//! A value from the environment, `.env` or an `env_file` is secret, unless a Compose service clearly
//! takes it as a setting. A value that is written in a Compose file or in `protosim.toml` is mostly
//! an ordinary setting, so it is secret only if it is a *credential*.
//! `credentials` recognizes those, and `arguments` keeps them out of saved command lines.

mod arguments;
mod credentials;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use protosim_cluster::config::{MachineConfig, Secrets};
use protosim_containers::compose::{MountSource, Options, Service};

pub use self::arguments::{conceal, conceal_parameter, reveal};
use self::credentials::{Credential, is_opaque, is_public};
use crate::lookup::Environment;

/// The variables whose values are ordinary words in the output of programs.
const PUBLIC_VARIABLES: &str = "COMPOSE_* LANG LANGUAGE LC_* LOGNAME TZ USER";

/// The addresses that the logs of any cluster contain.
const PUBLIC_ADDRESSES: &str = "localhost 127.0.0.1 0.0.0.0";

/// A larger file among Compose's `secrets` is no password or key.
const SECRET_FILE_BYTES_MAX: u64 = 1 << 20;

/// Collects the secrets of one test.
#[derive(Default)]
pub(crate) struct Finder {
    secrets: Secrets,
    /// The credentials in the user's environment that no setting has contained so far.
    unused: BTreeMap<String, String>,
}

impl std::fmt::Debug for Finder {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Finder").finish_non_exhaustive()
    }
}

impl Finder {
    /// A finder for a cluster whose settings may contain credentials from the user's `environment`.
    pub(crate) fn new(environment: &Environment) -> Self {
        Self { secrets: Secrets::default(), unused: credentials::of_environment(environment) }
    }

    /// Adds a variable that does not come from the project's committed files.
    pub(crate) fn add_input(&mut self, name: &str, value: &str) {
        if crate::host::is_listed(PUBLIC_VARIABLES, name) || is_public(value) {
            return;
        }
        self.secrets.add(name, value);
        if is_opaque(value) {
            self.secrets.add_credential(name, value);
        }
        self.scan_variable(name, value);
    }

    /// Adds the credentials in the file `.env` of a directory, which programs may read themselves.
    pub(crate) fn scan_env_file(&mut self, directory: &Path) {
        self.secrets.add_file(&directory.join(".env"));
        // The file need not be meant for Compose. If it is, loading the project reports a mistake.
        for (name, value) in Options::default().variables(directory).unwrap_or_default() {
            self.scan_variable(&name, &value);
        }
    }

    /// Adds the credentials in a variable that is written in one of the project's files.
    pub(crate) fn scan_variable(&mut self, name: &str, value: &str) {
        self.add_all(value, credentials::in_variable(name, value));
    }

    /// Adds the credentials in a parameter of `protosim.toml`.
    pub(crate) fn scan_parameter(&mut self, name: &str, value: &str) {
        self.add_all(value, credentials::in_setting(name, value));
    }

    /// Adds the credentials in a file of `protosim.toml`. A file with one line may be a credential
    /// itself, by its `name`.
    pub(crate) fn scan_file(&mut self, name: &str, contents: &str) {
        if contents.trim().lines().count() == 1 {
            self.scan_parameter(name, contents.trim());
        } else {
            self.scan_text(contents);
        }
    }

    /// Adds the credentials in a script or in a configuration file.
    fn scan_text(&mut self, text: &str) {
        self.add_all(text, credentials::in_text(text));
    }

    /// Adds the credentials in the words of a command.
    pub(crate) fn scan_arguments(&mut self, words: &[String]) {
        self.add_all(&words.join(" "), credentials::in_arguments(words));
    }

    /// Adds the inputs of a Compose service. Some variables may be written in `protosim.toml`.
    pub(crate) fn add_inputs(&mut self, service: &Service, is_written: impl Fn(&str) -> bool) {
        for (name, value) in &service.inputs.variables {
            if is_written(name) || credentials::is_setting(name, value) {
                self.scan_variable(name, value);
            } else {
                self.add_input(name, value);
            }
        }
        for (name, source) in &service.inputs.secrets {
            if let MountSource::Bind(path) = source {
                self.secrets.add_file(path);
            }
            if let Some(contents) = contents_of_secret(source) {
                self.secrets.add_credential(name, contents.trim());
                self.scan_text(&contents);
            }
        }
    }

    /// Adds the credentials that the Compose file has for a service.
    pub(crate) fn scan_service(&mut self, service: &Service) {
        for (name, value) in &service.environment {
            self.scan_variable(name, value.as_deref().unwrap_or_default());
        }
        let commands = [&service.entrypoint, &service.command].into_iter().flatten();
        for words in commands.chain([&service.health_check.test]) {
            self.scan_arguments(words);
        }
        for mount in service.mounts.values() {
            if let MountSource::Text(text, _) = &mount.source {
                self.scan_text(text);
            }
        }
    }

    /// Adds the credentials that were `found` in a text, and those of the user that it contains.
    fn add_all(&mut self, text: &str, found: Vec<Credential<'_>>) {
        // The names of the settings come first, so that a placeholder, and with it the signature of a
        // failure, does not depend on the variables of one computer.
        for Credential { name, value } in found {
            self.secrets.add_credential(name, value);
        }
        for (name, value) in self.unused.extract_if(.., |_, value| text.contains(&**value)) {
            self.secrets.add_credential(&name, &value);
        }
    }

    /// The secrets of a test in `directory`. Reports are full of that path, so it is exempt.
    pub(crate) fn finish(mut self, directory: &Path) -> Secrets {
        self.secrets.exempt(&directory.to_string_lossy());
        self.secrets
    }

    /// The secrets of a cluster. Hiding the password `postgres` in the name of an image or of a
    /// machine would only give that password away, so those names are exempt.
    pub(crate) fn finish_cluster(self, directory: &Path, machines: &[MachineConfig]) -> Secrets {
        let mut secrets = self.finish(directory);
        secrets.exempt(PUBLIC_ADDRESSES);
        for machine in machines {
            let image = machine.container.as_ref().map(|container| &container.service.image);
            for name in machine.aliases.iter().chain([&machine.name]).chain(image) {
                secrets.exempt(name);
            }
        }
        secrets
    }
}

fn contents_of_secret(source: &MountSource) -> Option<String> {
    match source {
        MountSource::Text(text, _) => Some(text.clone()),
        MountSource::Bind(path) => {
            path.metadata().ok().filter(|metadata| metadata.len() <= SECRET_FILE_BYTES_MAX)?;
            // Programs get these very bytes, and their output is read in the same way.
            Some(String::from_utf8_lossy(&std::fs::read(path).ok()?).into_owned())
        }
        MountSource::Volume { .. } | MountSource::Memory(_) => None,
    }
}
