//! Reads PostgreSQL through `psql`.

use protosim_kernel::{Command, ListenAddress, Machine};

use super::server::Product;
use super::{Client, State};
use crate::wire::Engine;

pub(super) const PRODUCT: Product = Product {
    engine: Engine::Postgres,
    servers: &["postgres", "postmaster"],
    clients: &["psql"],
    administrators: &["", "postgres"],
    password_variable: "PGPASSWORD",
    user_option: "--username",
    options,
    list,
};

/// A standby only repeats the data of its primary.
const DATABASES: &str = "SELECT datname FROM pg_database
    WHERE datallowconn AND NOT datistemplate AND NOT pg_is_in_recovery() ORDER BY 1;
    \\echo end\n";

const ANY_TABLE: &str = "SELECT 1 FROM pg_stat_user_tables LIMIT 1;\n\\echo end\n";

fn options(address: &ListenAddress) -> Vec<String> {
    let mut options = match address {
        ListenAddress::Tcp(address) => {
            vec![format!("--host={}", address.ip()), format!("--port={}", address.port())]
        }
        ListenAddress::Unix(path) => {
            let (directory, port) = path.rsplit_once("/.s.PGSQL.").unwrap_or_default();
            vec![format!("--host={directory}"), format!("--port={port}")]
        }
    };
    let plain = "--no-psqlrc --no-password --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1";
    options.extend(plain.split(' ').map(str::to_owned));
    options
}

fn list(machine: &mut Machine, login: &Command) -> Result<Vec<String>, String> {
    let all = Client::start(machine, login, &["--dbname=template1"])?.ask(DATABASES)?;
    let mut with_tables = Vec::new();
    for name in all {
        if !Client::start(machine, login, &["--dbname", &name])?.ask(ANY_TABLE)?.is_empty() {
            with_tables.push(name);
        }
    }
    Ok(with_tables)
}

pub(super) fn dump(machine: &mut Machine, login: &Command, name: &str) -> Result<State, String> {
    let mut client = Client::start(machine, login, &["--dbname", name])?;
    match client.ask_for_tables(include_str!("postgres.sql")) {
        Err(error) if error.contains(&format!("database \"{name}\" does not exist")) => {
            Ok(State::default())
        }
        result => result,
    }
}
