//! The database servers of `protosim test --web-races`, from their URLs or from a Compose file.
//!
//! Each is a new, empty server in the simulation, which the tests reach at their usual address. So the
//! real one is never touched. It runs the programs that are installed on the host, and trusts everyone.

use std::collections::BTreeSet;
use std::path::Path;

use protosim_cluster::config::{Config, Flags};
use protosim_config::compose;
use protosim_containers::compose::{Options, Project};
use protosim_diagnostic::Diagnostic;
use regex::Regex;

const URL: &str = r"(?x)
    ^ (?<scheme>[a-z]+) (?:\+\w+)? ://
    (?: (?<user>[\w.-]*) (?::[^@]*)? @ )?
    (?<host>[\w.-]+) (?: :(?<port>\d+) )?
    (?: /(?<name>[\w.-]*) )? (?:\?.*)? $";

/// Debian keeps the programs of a PostgreSQL server out of `PATH`.
const DEBIAN_POSTGRES: &str = "/usr/lib/postgresql";

/// Parts of the names of the images whose data a race compares.
const IMAGES: [&str; 8] =
    ["postgres", "postgresql", "postgis", "pgvector", "mysql", "mariadb", "redis", "valkey"];

/// One value of `--database`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DatabaseSource {
    /// A server from the host's programs.
    Url(DatabaseUrl),
    /// The database services in the Compose file with this path.
    Compose(String),
}

/// Where tests expect a server. Its password is not needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseUrl {
    product: Product,
    user: String,
    host: String,
    port: u16,
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Product {
    Postgres,
    MySql,
    Redis,
}

impl Product {
    const fn scheme(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::MySql => "mysql",
            Self::Redis => "redis",
        }
    }
}

impl std::str::FromStr for DatabaseSource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains("://") && Path::new(text).is_file() {
            return Ok(Self::Compose(text.to_owned()));
        }
        let advice = "use a Compose file, or a URL such as postgres://app@localhost:5432/app";
        let parts = Regex::new(URL).expect("it is valid").captures(text).ok_or(advice)?;
        let (product, default_user, default_port) = match &parts["scheme"] {
            "postgres" | "postgresql" => (Product::Postgres, "postgres", 5432),
            "mysql" | "mariadb" => (Product::MySql, "root", 3306),
            "redis" => (Product::Redis, "default", 6379),
            "sqlite" => return Err("SQLite needs no server: leave this option out".to_owned()),
            _ => return Err("only postgres://, mysql:// and redis:// are supported".to_owned()),
        };
        let part =
            |name| parts.name(name).map(|part| part.as_str()).filter(|text| !text.is_empty());
        let port = part("port").map_or(Ok(default_port), str::parse);
        Ok(Self::Url(DatabaseUrl {
            product,
            user: part("user").unwrap_or(default_user).to_owned(),
            host: parts["host"].to_owned(),
            port: port.map_err(|error| format!("the port is invalid: {error}"))?,
            name: part("name").unwrap_or_default().to_owned(),
        }))
    }
}

impl std::fmt::Display for DatabaseSource {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Compose(path) => formatter.write_str(path),
            Self::Url(DatabaseUrl { product, user, host, port, name }) => {
                write!(formatter, "{}://{user}@{host}:{port}/{name}", product.scheme())
            }
        }
    }
}

impl DatabaseUrl {
    /// Its table in a `protosim.toml`.
    fn table(&self, machine: &str) -> String {
        let Self { product, user, host, port, name } = self;
        let mut table = format!("[machines.{machine}]\n");
        if !["localhost", "127.0.0.1", machine].contains(&host.as_str()) {
            table += &format!("aliases = ['{host}']\n");
        }
        let name = if name.is_empty() { user } else { name };
        table += &match product {
            Product::Postgres => format!(
                r#"environment = {{ PGDATA = "/data/pg", PGUSER = "{user}" }}
                setup = [
                    "initdb --username {user} --auth trust --no-sync --no-locale --encoding UTF8",
                    "echo host all all all trust >> pg/pg_hba.conf",
                    """echo 'CREATE DATABASE "{name}"' | postgres --single -F template1""",
                ]
                run = "postgres -h 0.0.0.0 -p {port} -k '' -F -c shared_buffers=8MB -c autovacuum=off"
                ready.log = "ready to accept connections""#
            ),
            Product::MySql => format!(
                r#"setup = "mariadb-install-db --no-defaults --datadir=/data/db --skip-test-db --innodb-log-file-size=8M"
                files.init = "CREATE DATABASE IF NOT EXISTS `{name}` CHARACTER SET utf8mb4;"
                run = """mariadbd --no-defaults --datadir=/data/db --socket=own.sock --port={port} \
                    --skip-grant-tables --init-file=/data/init --innodb-log-file-size=8M"""
                ready.log = "ready for connections""#
            ),
            Product::Redis => format!(
                r#"run = "redis-server --port {port} --protected-mode no --save ''"
                ready.port = {port}"#
            ),
        };
        table + "\n"
    }
}

/// A configuration with only these servers.
pub(super) fn servers(
    sources: &[DatabaseSource],
    directory: &Path,
    flags: &Flags,
) -> Result<Config, Diagnostic> {
    let mut keys = String::new();
    let mut tables = String::new();
    let mut ports = Vec::new();
    if Path::new(DEBIAN_POSTGRES).is_dir() {
        keys += &format!("path = ['{DEBIAN_POSTGRES}/*/bin']\n");
    }
    let mut seen = BTreeSet::new();
    for source in sources {
        let port = if let DatabaseSource::Url(url) = source { Some(url.port) } else { None };
        if !seen.insert(port) {
            let error =
                Diagnostic::new(format!("--database {source} repeats a port or a Compose file"));
            return Err(
                error.hint("name each server once. Your tests can create further databases on it")
            );
        }
        match source {
            DatabaseSource::Compose(path) => keys += &compose_keys(path, directory)?,
            DatabaseSource::Url(url) => {
                let mut machine = url.product.scheme().to_owned();
                if ports.iter().any(|(other, _)| *other == machine) {
                    machine += &url.port.to_string();
                }
                tables += &url.table(&machine);
                ports.push((machine, url.port));
            }
        }
    }

    let mut config = protosim_config::load_servers(&(keys + &tables), directory, flags)?;
    for machine in &mut config.machines {
        let port = ports.iter().find(|(name, _)| *name == machine.name).map(|(_, port)| *port);
        std::sync::Arc::make_mut(machine).published_port = port;
    }
    Ok(config)
}

/// The keys that start only the databases of a Compose file.
fn compose_keys(path: &str, directory: &Path) -> Result<String, Diagnostic> {
    let options = Options {
        files: vec![directory.join(path)],
        environment: compose::variables(),
        ..Options::default()
    };
    let project = Project::load(&options)?;
    let mut names = Vec::new();
    for (name, service) in &project.services {
        let reference = service.image.strip_prefix("oci:").unwrap_or(&service.image);
        let image = reference.rsplit('/').next().unwrap_or_default();
        let is_database = |product: &&str| image.split([':', '@', '.']).next() == Some(product);
        if IMAGES.iter().any(is_database) {
            names.push(name);
        }
    }
    if names.is_empty() {
        let error = Diagnostic::new(format!("{path} has no PostgreSQL, MySQL or Redis service"));
        return Err(error.hint("pass the URL that your tests use instead"));
    }
    Ok(format!("compose = {}\nservices = {}\n", serde_json::json!(path), serde_json::json!(names)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalized(text: &str) -> Result<String, String> {
        text.parse::<DatabaseSource>().map(|source| source.to_string())
    }

    #[test]
    fn url_gets_its_defaults_and_loses_its_password() {
        let url = "postgresql+psycopg://app:s3cret!@db/shop?sslmode=disable";
        assert_eq!(normalized(url).unwrap(), "postgres://app@db:5432/shop");
        assert_eq!(
            normalized("redis://localhost:7000").unwrap(),
            "redis://default@localhost:7000/"
        );
    }

    #[test]
    fn other_values_are_refused_with_advice() {
        assert!(normalized("mongodb://localhost").unwrap_err().contains("postgres://"));
        assert!(normalized("postgres://a b@localhost").unwrap_err().contains("a URL such as"));
        assert!(normalized("mysql://localhost:99999").unwrap_err().contains("port"));
    }
}
