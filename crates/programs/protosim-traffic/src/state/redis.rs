//! Reads Redis and Valkey through their client, with a Lua script that sees one consistent state.

use protosim_kernel::{Command, ListenAddress, Machine};

use super::server::Product;
use super::{Client, State};
use crate::wire::Engine;

pub(super) const PRODUCT: Product = Product {
    engine: Engine::Redis,
    // On Debian, the server is a symbolic link to the checker.
    servers: &["redis-server", "redis-check-rdb", "valkey-server", "valkey-check-rdb"],
    clients: &["redis-cli", "valkey-cli"],
    administrators: &[""],
    password_variable: "REDISCLI_AUTH",
    user_option: "--user",
    options,
    list,
};

fn options(address: &ListenAddress) -> Vec<String> {
    match address {
        ListenAddress::Tcp(address) => {
            vec!["-h".into(), address.ip().to_string(), "-p".into(), address.port().to_string()]
        }
        ListenAddress::Unix(path) => vec!["-s".into(), path.clone()],
    }
}

/// A primary counts as one database, which is named after its port. Replicas and sentinels have
/// no data of their own.
fn list(machine: &mut Machine, login: &Command) -> Result<Vec<String>, String> {
    // Unlike `ECHO`, `PING` also works on a sentinel.
    Client::start(machine, login, &["PING", "end"])?.ask("")?;
    let info = Client::start(machine, login, &[])?.ask("INFO\nPING end\n")?;
    let field = |name| info.iter().find_map(|line| line.trim_end().strip_prefix(name));
    if field("role:") == Some("slave") || field("sentinel_masters:").is_some() {
        return Ok(Vec::new());
    }
    Ok(vec![format!("port {}", field("tcp_port:").unwrap_or("unknown"))])
}

pub(super) fn dump(machine: &mut Machine, login: &Command) -> Result<State, String> {
    Client::start(machine, login, &["EVAL", include_str!("redis.lua"), "0"])?.ask_for_tables("")
}
