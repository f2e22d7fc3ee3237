//! What nodes say about their health, and whether it is true.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use protosim::Servers;
use protosim_tokio::{Machine, Server};
use tokio::time::sleep;

use super::Node;
use super::admin::Admin;

/// The pause between two health checks.
const PAUSE: Duration = Duration::from_millis(250);

/// A node joins a cluster that works within this many checks.
const JOINING_CHECKS: u32 = 20;

/// Checks the node of this machine, and shows the results. Without `may_vote`, its vote does not
/// count, whatever it says.
pub(crate) async fn watch(machine: Machine, may_vote: bool) {
    let me = machine.servers().nth(machine.number().into()).expect("this server");
    let mut without_vote = 0;
    for number in 1_u64.. {
        sleep(PAUSE).await;
        let (votes, reply) = check(me).await.unwrap_or_else(|_| (false, "error".to_owned()));
        without_vote = if reply == "PONG" && !(votes && may_vote) { without_vote + 1 } else { 0 };
        machine.show("ping", format_args!("{number}:{reply}"));
        machine.show("ready_without_vote", without_vote >= JOINING_CHECKS);
    }
}

/// Whether a node votes, and its reply to `PING`.
async fn check(me: Server) -> io::Result<(bool, String)> {
    let mut admin = Admin::connect(me).await?;
    Ok((admin.info(["votes"]).await? == [1], admin.ask("PING").await?))
}

/// The last health check of a node.
#[derive(Debug, Default)]
pub(crate) struct Check {
    result: String,
    /// Whether the node has had a link to another one since then.
    had_link: bool,
}

/// A node that was cut off during a whole health check does not reply `PONG`.
pub(crate) fn pong_needs_peers(
    checks: &mut BTreeMap<u8, Check>,
    servers: &Servers<'_, Node>,
) -> Result<(), String> {
    for (me, node) in servers.running() {
        let mut peers = (0..servers.count()).filter(|peer| *peer != me);
        let has_link = peers.any(|peer| servers.can_reach(me, peer) || servers.can_reach(peer, me));
        let (last, result) = (checks.entry(me).or_default(), node.shown("ping").unwrap_or(""));
        last.had_link |= has_link;
        if last.result != result {
            if result.ends_with("PONG") && !last.had_link {
                return Err(format!("r{me} replies PONG, but cannot have asked another node"));
            }
            *last = Check { result: result.to_owned(), had_link: has_link };
        }
    }
    Ok(())
}

/// No disk loses a byte, so no replica has a reason to halt. An operator can provoke `UnknownDisk`.
pub(crate) fn no_halt((): &mut (), servers: &Servers<'_, Node>) -> Result<(), String> {
    let is_halt = |exit: &&str| exit.contains("halted") && !exit.contains("UnknownDisk");
    servers.latest().1.last_exit().filter(is_halt).map_or(Ok(()), |exit| Err(exit.to_owned()))
}

/// A node that looks healthy for seconds also votes. Otherwise the next crash stops the cluster.
pub(crate) fn ready_nodes_vote(servers: &Servers<'_, Node>) -> Result<(), String> {
    let found = servers.running().find(|(_, it)| it.shown("ready_without_vote") == Some("true"));
    found.map_or(Ok(()), |(me, _)| Err(format!("r{me} replies PONG, but does not vote")))
}
