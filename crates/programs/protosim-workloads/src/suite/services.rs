//! The servers of `protosim test --service`: known services, or the databases of a Compose file.
//!
//! The tests reach each server at its usual address, on `localhost` or under its name in the URL.

use std::path::Path;

use protosim_cluster::config::{Config, Flags};
use protosim_config::{Environment, KnownService, compose};
use protosim_containers::compose::{Options, Project};
use protosim_diagnostic::Diagnostic;
use serde_json::json;

/// One value of `--service`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceSource {
    /// A server from the host's programs.
    Known(KnownService),
    /// The databases and brokers in the Compose file with this path.
    Compose(String),
}

impl std::str::FromStr for ServiceSource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = &protosim_config::reveal(text).map_err(|error| error.to_string())?;
        match text.parse() {
            Ok(service) => Ok(Self::Known(service)),
            Err(_) if Path::new(text).is_file() => Ok(Self::Compose(text.to_owned())),
            Err(advice) if text.contains("://") => Err(advice),
            Err(advice) => Err(format!("{advice}, or the path of a Compose file")),
        }
    }
}

impl std::fmt::Display for ServiceSource {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Known(service) => service.fmt(formatter),
            Self::Compose(path) => formatter.write_str(path),
        }
    }
}

/// The known services among the `sources`, completed by the user's `environment`.
fn known(sources: &[ServiceSource], environment: &Environment) -> Vec<KnownService> {
    let services = sources.iter().filter_map(|source| match source {
        ServiceSource::Known(service) => Some(service.as_in(environment)),
        ServiceSource::Compose(_) => None,
    });
    services.collect()
}

/// The variables that lead tests to these services, apart from those that the user has set.
pub(super) fn variables(sources: &[ServiceSource], environment: &Environment) -> Environment {
    let mut variables = Environment::new();
    for service in known(sources, environment) {
        // Under the name `localhost`, the clients of MySQL would look for a Unix socket.
        for (name, value) in service.variables("127.0.0.1") {
            if !environment.contains_key(&name) {
                variables.entry(name).or_insert(value);
            }
        }
    }
    variables
}

/// A configuration with only these servers.
pub(super) fn servers(
    sources: &[ServiceSource],
    environment: &Environment,
    directory: &Path,
    flags: &Flags,
) -> Result<Config, Diagnostic> {
    let mut files = sources.iter().filter_map(|source| match source {
        ServiceSource::Compose(path) => Some(path),
        ServiceSource::Known(_) => None,
    });
    let mut keys = String::new();
    let mut entries = Vec::new();
    if let Some(path) = files.next() {
        keys = format!("compose = {}\n", json!(path));
        entries = databases_of(path, directory)?;
    }
    if let Some(second) = files.next() {
        let error = Diagnostic::new(format!("--service {second} is a second Compose file"));
        return Err(error.hint("name its servers instead, as in `--service redis`"));
    }
    // Beside a Compose file, a bare name would mean one of its services.
    entries.extend(known(sources, environment).iter().map(KnownService::to_url));
    keys += &format!("services = {}\n", json!(entries));
    protosim_config::load_servers(&keys, directory, flags)
}

/// The names of the databases and brokers in a Compose file.
fn databases_of(path: &str, directory: &Path) -> Result<Vec<String>, Diagnostic> {
    let options = Options {
        files: vec![directory.join(path)],
        environment: compose::variables(),
        ..Options::default()
    };
    let mut names = Vec::new();
    for (name, service) in Project::load(&options)?.services {
        if KnownService::of_container(&service.image, &Environment::new(), |_| None).is_some() {
            names.push(name);
        }
    }
    if names.is_empty() {
        let error =
            Diagnostic::new(format!("{path} has no database or broker that protosim knows"));
        return Err(error.hint("pass the URL that your tests use instead"));
    }
    Ok(names)
}
