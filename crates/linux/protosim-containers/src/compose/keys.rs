//! Classifies the keys of the Compose specification, so that none is ignored by accident.
//!
//! A service key is simulated, irrelevant, accepted but not enforced, or refused. Any other key is
//! an error. All key lists in this crate are strings with spaces between the keys.

use super::yaml::Node;
use crate::image::PLATFORM;
use crate::{Diagnostic, Result};

pub(super) const TOP: &str = "configs include name networks secrets services version volumes";

const SIMULATED: &str = "build cap_add cap_drop command configs container_name depends_on deploy \
    domainname entrypoint env_file environment expose extends extra_hosts group_add healthcheck \
    hostname image init links network_mode networks platform ports privileged profiles read_only \
    restart scale secrets security_opt stdin_open stop_grace_period stop_signal tmpfs ulimits user \
    dns_opt dns_search shm_size tty volumes volumes_from working_dir pull_policy";

/// The keys that concern only the engine, or the world outside the project.
const IRRELEVANT: &str = "annotations attach cgroup_parent develop dns label_file labels logging \
    pull_refresh_after";

/// The keys that limit or tune resources. The result of each run lists them as not simulated.
const UNENFORCED: &str = "blkio_config cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period \
    cpu_rt_runtime cpu_shares cpus cpuset mem_limit mem_reservation mem_swappiness memswap_limit \
    oom_kill_disable oom_score_adj pids_limit storage_opt";

/// The keys that are not simulated, and that cannot be ignored without changing what the service
/// does.
const REFUSED: &str = "cgroup credential_spec device_cgroup_rules devices external_links gpus \
    isolation mac_address models post_start pre_start pre_stop provider runtime use_api_socket \
    userns_mode uts";

/// The kernel parameters that only lift a limit which simulations do not reach.
const HARMLESS_SYSCTLS: &str = "net.core.somaxconn net.ipv4.ip_unprivileged_port_start \
    net.ipv4.tcp_max_syn_backlog vm.max_map_count vm.overcommit_memory";

/// The kernel parameters that are simulated.
pub(super) const KEEPALIVE_SYSCTLS: [&str; 3] = [
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
];

fn is_listed(list: &str, key: &str) -> bool {
    list.split(' ').any(|other| other == key)
}

/// The error for a feature whose absence would change what a service does.
pub(super) fn not_simulated(node: &Node, what: &str, remedy: &str) -> Diagnostic {
    let hint = format!(
        "{remedy}. To leave this file as it is, use `!reset` or `!override` in a second one, and \
         add that to `compose` in protosim.toml"
    );
    node.error(format!("{what} is not simulated")).hint(hint)
}

/// Refuses the keys of a mapping that are neither `known` nor extensions.
pub(super) fn allow_only(node: &Node, known: &str) -> Result<()> {
    for (key, value) in node.map()? {
        if !key.starts_with("x-") && !is_listed(known, key) {
            let error = value.error(format!("unknown key `{key}`"));
            return Err(error.hint("check its spelling and indentation"));
        }
    }
    Ok(())
}

/// Refuses all keys of a list.
pub(super) fn refuse(node: &Node, keys: &str, remedy: &str) -> Result<()> {
    for key in keys.split(' ') {
        if let Some(value) = node.get(key) {
            return Err(not_simulated(value, &format!("`{key}`"), remedy));
        }
    }
    Ok(())
}

/// Checks the keys of a service, and returns those that are not enforced.
pub(super) fn check_service(service: &Node) -> Result<Vec<String>> {
    allow_only(
        service,
        &[SIMULATED, IRRELEVANT, UNENFORCED, REFUSED, "ipc pid sysctls"].join(" "),
    )?;
    refuse(service, REFUSED, "remove it")?;

    let mut unenforced: Vec<_> =
        service.map()?.keys().filter(|key| is_listed(UNENFORCED, key)).cloned().collect();
    for key in ["ipc", "pid"] {
        let Some(mode) = service.get(key) else { continue };
        match mode.text()? {
            "" | "private" | "shareable" => {}
            // The simulated host has no processes of its own to share.
            "host" => unenforced.push(format!("{key}: host")),
            _ => return Err(not_simulated(mode, &format!("this `{key}`"), "remove it")),
        }
    }
    for (name, value) in service.table("sysctls")? {
        if KEEPALIVE_SYSCTLS.contains(&name.as_str()) {
            continue;
        }
        if !is_listed(HARMLESS_SYSCTLS, name) {
            return Err(not_simulated(value, &format!("`{name}`"), "remove it"));
        }
        unenforced.push(name.clone());
    }
    if let Some(deploy) = service.get("deploy") {
        allow_only(
            deploy,
            "endpoint_mode labels mode placement replicas resources restart_policy \
             rollback_config update_config",
        )?;
        for (name, resources) in deploy.table("resources")? {
            refuse(resources, "devices", "remove it")?;
            unenforced.push(format!("deploy.resources.{name}"));
        }
    }

    if let Some(platform) = service.get("platform") {
        let name = platform.text()?;
        // Both `amd64` and `x86_64` name the architecture. A variant such as `/v8` is ignored.
        let is_own =
            |part| part == std::env::consts::ARCH || PLATFORM.split('/').any(|own| own == part);
        if !name.is_empty() && !name.split('/').take(2).all(is_own) {
            return Err(not_simulated(platform, "this platform", &format!("use `{PLATFORM}`")));
        }
    }
    Ok(unenforced)
}
