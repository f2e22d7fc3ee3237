//! The commands of Redis Sentinel, with which client libraries find a server that works.
//!
//! Every node accepts writes. So each one is a sentinel that names itself as the master, as long as
//! its commands work. A client asks again when it has lost its connection, so a node that is not
//! ready for long closes its connections.

use clap::Args;

use super::Connection;
use crate::failed::Failed;
use crate::resp::Reply;

/// The answers to Sentinel clients.
#[derive(Clone, Debug, Args)]
pub(crate) struct Sentinel {
    /// The name of the master that Sentinel clients ask for
    #[arg(long, default_value = "vsr-kv")]
    sentinel_name: String,
    /// For Sentinel clients: the HOST:PORT at which they reach each node, in the order of --nodes.
    /// By default, a node names the address that the client has connected to
    #[arg(long, value_delimiter = ',', value_parser = split)]
    announce: Vec<(String, u16)>,
    /// A second HOST:PORT for clients, at which `ROLE` replies `sentinel`. redis-rs requires this
    #[arg(long, requires = "announce")]
    pub(crate) sentinel_listen: Option<String>,
}

fn split(address: &str) -> Result<(String, u16), &'static str> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = parts.ok_or("expected HOST:PORT")?;
    Ok((host.trim_matches(['[', ']']).to_owned(), port))
}

impl Sentinel {
    pub(crate) fn check(&self, nodes: u8) -> Result<(), Failed> {
        let count = self.announce.len();
        if count != 0 && count != usize::from(nodes) {
            return Err(Failed::Input(format!(
                "--announce has {count} addresses, --nodes {nodes}"
            )));
        }
        Ok(())
    }
}

impl Connection<'_> {
    pub(super) async fn sentinel(&mut self, name: &str, arguments: &[&[u8]]) {
        let Sentinel { sentinel_name, announce, .. } = &self.shared.sentinel;
        let (me, server) = (self.shared.me.index(), self.ends.server);
        let own = announce.get(me).cloned();
        let own = own.unwrap_or_else(|| (server.ip().to_canonical().to_string(), server.port()));
        let is_known = arguments == [sentinel_name.as_bytes()];
        let is_ready = self.shared.health.is_ready().await;
        match (name, arguments) {
            ("masters", []) => {
                self.reply(Reply::Array(1));
                self.describe(&own, if is_ready { "master" } else { "master,s_down" });
            }
            ("get-master-addr-by-name", [_]) if is_known && is_ready => {
                self.reply(Reply::Array(2));
                self.reply(Reply::text(&own.0));
                self.reply(Reply::text(&own.1.to_string()));
            }
            ("get-master-addr-by-name", [_]) => self.reply(Reply::NullArray),
            ("master" | "sentinels" | "replicas" | "slaves", [_]) if !is_known => {
                self.error("ERR No such master with that name");
            }
            ("master", [_]) if is_ready => self.describe(&own, "master"),
            ("master", [_]) => self.error(&self.shared.not_ready()),
            ("sentinels", [_]) => {
                self.reply(Reply::Array(announce.len().saturating_sub(1)));
                let others = announce.iter().enumerate().filter(|(index, _)| *index != me);
                others.for_each(|(_, address)| self.describe(address, "sentinel"));
            }
            ("replicas" | "slaves", [_]) => self.reply(Reply::Array(0)),
            _ => self.error(&format!("ERR unknown subcommand or wrong arguments for '{name}'")),
        }
    }

    fn describe(&mut self, (host, port): &(String, u16), flags: &str) {
        let Sentinel { sentinel_name, announce, .. } = &self.shared.sentinel;
        self.reply_map(&[
            ("name", Reply::text(sentinel_name)),
            ("ip", Reply::text(host)),
            ("port", Reply::text(&port.to_string())),
            ("flags", Reply::text(flags)),
            ("config-epoch", Reply::text("0")),
            ("num-slaves", Reply::text("0")),
            ("num-other-sentinels", Reply::text(&announce.len().saturating_sub(1).to_string())),
        ]);
    }

    /// Confirms the subscription of node-redis to the events of a sentinel. None will come, because
    /// a node never names another master.
    pub(super) fn subscribe_to_failovers(&mut self, patterns: &[&[u8]]) {
        for (pattern, count) in patterns.iter().zip(1..) {
            self.reply(Reply::Push(3));
            self.reply(Reply::text("psubscribe"));
            self.reply(Reply::Bytes(pattern));
            self.reply(Reply::Integer(count));
        }
    }

    /// Answers `ROLE`: a master without replicas, or the sentinel of one master.
    pub(super) fn role(&mut self) {
        let name = Reply::text(&self.shared.sentinel.sentinel_name);
        let replies = if self.is_at_sentinel {
            [Reply::Array(2), Reply::text("sentinel"), Reply::Array(1), name]
        } else {
            [Reply::Array(3), Reply::text("master"), Reply::Integer(0), Reply::Array(0)]
        };
        replies.into_iter().for_each(|reply| self.reply(reply));
    }
}
