//! Questions of an operator to a node.

use std::io;
use std::time::Duration;

use protosim_tokio::Server;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::client::ask;

/// The longest time for a connection or a reply.
const PATIENCE: Duration = Duration::from_secs(2);

/// A write to a key that no client uses.
pub(crate) const FILLER: &str = "INCR filler";

#[derive(Debug)]
pub(crate) struct Admin(TcpStream);

impl Admin {
    pub(crate) async fn connect(server: Server) -> io::Result<Self> {
        timeout(PATIENCE, TcpStream::connect(format!("{server}:6379"))).await?.map(Self)
    }

    pub(crate) async fn ask(&mut self, command: &str) -> io::Result<String> {
        let arguments = command.split(' ').map(Vec::from).collect();
        timeout(PATIENCE, ask(&mut self.0, [arguments])).await??.text()
    }

    /// Numbers from the reply to `INFO`.
    pub(crate) async fn info<const N: usize>(&mut self, names: [&str; N]) -> io::Result<[u64; N]> {
        let info = self.ask("INFO").await?;
        let number = |name| {
            let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            value.and_then(|value| value.parse().ok()).expect("a number of INFO")
        };
        Ok(names.map(number))
    }
}
