//! Whether a real container is ready, by the rules of the simulation.

use std::collections::BTreeSet;
use std::time::Duration;

use protosim_containers::compose::Restart;
use protosim_engine::engine::NodeIndex;

use crate::project::Project;

/// A container that does not listen on its ports counts as started after this time.
const PORTS_TIMEOUT: Duration = Duration::from_secs(20);

/// A container that has restarted must run this long, because it may be in a crash loop.
const STABLE_AFTER: Duration = Duration::from_secs(2);

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// Whether the container of `node` has exited with 0 by itself, and stays stopped.
pub(super) fn has_completed(project: &Project<'_>, node: NodeIndex) -> bool {
    let machine = &project.machines[node.index()];
    let restarts = machine.restart_policy() == Restart::Always;
    let mut live = project.live.lock();
    !restarts
        && live.run.life(node).is_some_and(|life| life.exit_code == Some(0) && !life.is_signalled)
}

pub(super) fn is_ready(project: &Project<'_>, node: NodeIndex) -> bool {
    if has_completed(project, node) {
        return true;
    }
    let machine = &project.machines[node.index()];
    let container = machine.container.as_ref().expect("all servers are containers");
    let Some(age) = age_if_running(project, node) else { return false };
    if container.is_one_shot {
        return false;
    }

    let Ok(details) = project.api.inspect(&project.container(node)) else { return false };
    let health = &details["State"]["Health"];
    if !health.is_null() && (health["Status"] != "healthy" || health["FailingStreak"] != 0) {
        return false;
    }

    let listening = listening_ports(details["State"]["Pid"].as_u64().unwrap_or(0));
    if !machine.ready.ports.iter().all(|port| listening.contains(port)) {
        return false;
    }
    let ports = || container.ports.iter().filter(|port| !port.is_udp);
    let has_all_published =
        ports().all(|port| port.published.is_none() || listening.contains(&port.target));
    let has_any = ports().next().is_none() || ports().any(|port| listening.contains(&port.target));
    has_all_published && has_any || age > PORTS_TIMEOUT
}

/// The time since its start, if it runs steadily and has logged what `ready.log` asks for.
fn age_if_running(project: &Project<'_>, node: NodeIndex) -> Option<Duration> {
    let live = project.live.lock();
    let (life, earlier) = live.run.lives.get(&node)?.split_last()?;
    let age = live.now().saturating_sub(life.started_at);
    if life.exit_code.is_some() || !earlier.is_empty() && age < STABLE_AFTER {
        return None;
    }
    if let Some(pattern) = &project.machines[node.index()].ready.log
        && !life.lines.iter().any(|line| pattern.is_match(line))
    {
        return None;
    }
    Some(age)
}

/// Connecting to a port would disturb the program, but any user can read the table of its sockets.
fn listening_ports(pid: u64) -> BTreeSet<u16> {
    let mut ports = BTreeSet::new();
    for table in ["tcp", "tcp6"] {
        let text = std::fs::read_to_string(format!("/proc/{pid}/net/{table}")).unwrap_or_default();
        for line in text.lines() {
            if let [_, local, _, LISTEN, ..] = line.split_whitespace().collect::<Vec<_>>()[..]
                && let Some((_, port)) = local.split_once(':')
            {
                ports.extend(u16::from_str_radix(port, 16));
            }
        }
    }
    ports
}
