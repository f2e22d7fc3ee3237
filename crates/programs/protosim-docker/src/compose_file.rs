//! Writes the Compose file for the real containers.
//!
//! It is generated from the simulated machines, and not edited from the user's file. So it cannot
//! name an existing container, volume or network, publish a port, or grant access to the host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protosim_cluster::config::{Container, MachineConfig, Program};
use protosim_containers::compose::{Mount, MountSource, Restart, Tmpfs};
use protosim_engine::engine::NodeIndex;
use serde_json::{Map, Value, json};

use crate::api::{items, text};
use crate::binds::{Binds, system_directories};
use crate::{Machines, helper};

/// The variables that would mislead a real program.
const SIMULATOR_VARIABLES: [&str; 3] =
    ["ANTITHESIS_OUTPUT_DIR", "ANTITHESIS_SDK_LOCAL_OUTPUT", "HOSTNAME"];

/// The capabilities that end at the border of a container: Docker's defaults, and a few more.
const CONTAINED_CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID IPC_LOCK KILL \
    MKNOD NET_ADMIN NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT SYS_NICE \
    SYS_PTRACE SYS_RESOURCE";

/// Whether a real container may get this item of `cap_add`.
pub(crate) fn is_contained(capability: &str) -> bool {
    let name = capability.to_uppercase();
    CONTAINED_CAPABILITIES.split(' ').any(|known| known == name.trim_start_matches("CAP_"))
}

/// The names that the networks of these machines have in the user's project.
pub(crate) fn networks(machines: &Machines) -> BTreeSet<&str> {
    let endpoints = machines.iter().flat_map(|machine| machine.endpoints());
    let names: BTreeSet<_> = endpoints.map(|endpoint| &*endpoint.network).collect();
    if names.is_empty() { ["default"].into() } else { names }
}

/// The inputs of the file.
pub(crate) struct ComposeFile<'a> {
    /// The name of the project, and of its empty image.
    pub(crate) name: &'a str,
    pub(crate) machines: &'a Machines,
    /// The image of each machine, as Docker knows it.
    pub(crate) images: &'a [String],
    pub(crate) binds: &'a Binds,
    /// The directory with one file for each suite, to which protosim's plugin reports its tests.
    pub(crate) reports: &'a Path,
    /// For a suite without an image: this executable, its `USER:GROUP`, and what else it can read.
    pub(crate) executable: &'a Path,
    pub(crate) user: String,
    pub(crate) visible: &'a [String],
}

impl ComposeFile<'_> {
    pub(crate) fn text(&self) -> String {
        let mut file = json!({});
        for network in networks(self.machines) {
            file["networks"][network] =
                json!({"external": true, "name": format!("{}-{network}", self.name)});
        }
        for (machine, image) in self.machines.iter().zip(self.images) {
            let program = machine.run.iter().chain(machine.commands.values()).next();
            let program = program.expect("a server or a suite has a command");
            let mut service = match &machine.container {
                Some(container) => self.container(machine, container, program),
                None => self.host_suite(machine, program),
            };
            let mut environment = BTreeMap::from_iter(program.command.environment.clone());
            environment.retain(|name, _| !SIMULATOR_VARIABLES.contains(&name.as_str()));
            service["environment"] = json!(environment);
            service["working_dir"] = json!(program.command.directory);
            service["image"] = json!(image);
            service["pull_policy"] = json!("never");
            service["logging"] = json!({"driver": "json-file"});
            service["networks"] = self.memberships(machine);
            if machine.is_client() {
                let source = self.reports.join(&machine.name);
                let mounts = service["volumes"].as_array_mut().expect("it is a list");
                mounts.push(json!({"type": "bind", "source": source, "target": "/dev/assertions"}));
            }

            for mount in items(&service["volumes"]).iter().filter(|mount| mount["type"] == "volume")
            {
                file["volumes"][text(&mount["source"])] = json!({});
            }
            service.as_object_mut().expect("it is a mapping").retain(|_, value| !value.is_null());
            file["services"][&machine.name] = service;
        }
        // All variables have been replaced already.
        format!("{file:#}\n").replace('$', "$$")
    }

    fn container(
        &self,
        machine: &MachineConfig,
        container: &Container,
        program: &Program,
    ) -> Value {
        let service = &container.service;
        let restart = match machine.restart_policy() {
            _ if machine.is_client() => "no".to_owned(),
            Restart::Never => "no".to_owned(),
            Restart::OnFailure(u32::MAX) => "on-failure".to_owned(),
            Restart::OnFailure(count) => format!("on-failure:{count}"),
            Restart::Always => "always".to_owned(),
        };
        let limits = service.limits.iter().map(|(name, [soft, hard])| {
            (name.clone(), json!({"soft": soft.cast_signed(), "hard": hard.cast_signed()}))
        });
        let mut capabilities = service.added_capabilities.clone();
        capabilities.retain(|name| is_contained(name));
        let in_memory = service.mounts.iter().filter_map(|(target, mount)| tmpfs(target, mount));
        let mut sysctls = Vec::new();
        for (name, value) in ["time", "intvl", "probes"].into_iter().zip(service.tcp_keepalive) {
            sysctls.extend(value.map(|value| format!("net.ipv4.tcp_keepalive_{name}={value}")));
        }
        let mut hosts = service.hosts.clone();
        hosts.retain(|_, addresses| {
            addresses.retain(|address| address != "host-gateway");
            !addresses.is_empty()
        });

        json!({
            "entrypoint": program.command.arguments,
            "command": [],
            "user": service.user,
            "group_add": service.groups,
            "cap_add": capabilities,
            "cap_drop": service.dropped_capabilities,
            "security_opt": service.no_new_privileges.then_some(["no-new-privileges:true"]),
            "ulimits": Map::from_iter(limits),
            "sysctls": sysctls,
            "hostname": service.hostname,
            "domainname": service.resolver.domain,
            "dns_search": service.resolver.search,
            "dns_opt": service.resolver.options,
            "links": self.links(container),
            "extra_hosts": hosts,
            "read_only": service.is_read_only,
            "init": service.has_init,
            "tty": service.has_tty,
            "stdin_open": service.keeps_input,
            "stop_signal": service.stop_signal,
            "stop_grace_period": machine.grace.map(|grace| duration(grace.as_ns())),
            "restart": restart,
            "healthcheck": health_check(machine, container),
            "depends_on": self.dependencies(machine, container),
            "volumes": self.volumes(machine, container),
            "tmpfs": Vec::from_iter(in_memory),
        })
    }

    fn links(&self, container: &Container) -> Vec<String> {
        let mut links = Vec::new();
        for (alias, service) in &container.service.resolver.links {
            let service = service.to_lowercase();
            let mut machines = self.machines.iter();
            let linked =
                machines.find(|other| other.name == service || other.aliases.contains(&service));
            links.extend(linked.map(|linked| format!("{}:{alias}", linked.name)));
        }
        links
    }

    fn dependencies(&self, machine: &MachineConfig, container: &Container) -> Map<String, Value> {
        let dependency = |node: &NodeIndex| {
            let other = &self.machines[node.index()];
            let condition = if container.after_start.contains(*node) {
                "service_started"
            } else if other.container.as_ref().is_some_and(|other| other.is_one_shot) {
                "service_completed_successfully"
            } else if other.ready.probe.is_some() {
                "service_healthy"
            } else {
                "service_started"
            };
            (other.name.clone(), json!({"condition": condition}))
        };
        machine.after.iter().map(dependency).collect()
    }

    fn volumes(&self, machine: &MachineConfig, container: &Container) -> Vec<Value> {
        let mut mounts = container.service.mounts.clone();
        // The volumes of the image need names too, or a deploy would leave them behind.
        for target in container.unpacked.settings.volumes.iter().flat_map(BTreeMap::keys) {
            let source = MountSource::Volume { name: None, copies: true };
            mounts
                .entry(format!("/{}", target.trim_matches('/')))
                .or_insert(Mount { source, is_read_only: false });
        }

        let mut volumes = Vec::new();
        for (index, (target, Mount { source, is_read_only })) in mounts.into_iter().enumerate() {
            match source {
                MountSource::Bind(path) => volumes.push(self.bind(&path, &target, is_read_only)),
                MountSource::Volume { name, copies } => {
                    let name =
                        name.unwrap_or_else(|| format!("anonymous-{}-{index}", machine.name));
                    let (name, subpath) = name.split_once('/').unwrap_or((&name, ""));
                    let mut options = json!({"nocopy": !copies});
                    if !subpath.is_empty() {
                        options["subpath"] = json!(subpath);
                    }
                    volumes.push(json!({
                        "type": "volume",
                        "source": name,
                        "target": target,
                        "read_only": is_read_only,
                        "volume": options,
                    }));
                }
                MountSource::Memory(_) | MountSource::Text(..) => {}
            }
        }
        volumes
    }

    /// An original is never writable.
    fn bind(&self, path: &Path, target: &str, is_read_only: bool) -> Value {
        let copy = self.binds.copy_of(path);
        json!({
            "type": "bind",
            "source": copy.as_deref().unwrap_or(path),
            "target": target,
            "read_only": is_read_only || copy.is_none(),
            "bind": {"create_host_path": copy.is_some()},
        })
    }

    /// As in the simulation, it sees the host's programs, and a copy of the project's directory.
    fn host_suite(&self, machine: &MachineConfig, program: &Program) -> Value {
        let own = || machine.mounts.iter().map(|mount| mount.target.as_str());
        let mut readable: BTreeSet<&str> = system_directories().collect();
        readable.extend(self.visible.iter().map(String::as_str));
        readable.retain(|path| !own().any(|own| Path::new(path).starts_with(own)));
        let mut volumes = vec![self.bind(self.executable, helper::EXECUTABLE, true)];
        volumes.extend(readable.iter().map(|path| self.bind(path.as_ref(), path, true)));
        volumes.extend(own().map(|path| self.bind(path.as_ref(), path, false)));

        let mut ports = BTreeMap::new();
        for server in self.machines {
            for port in server.container.iter().flat_map(|container| &container.ports) {
                if let Some(published) = port.published
                    && !port.is_udp
                {
                    ports
                        .entry(published)
                        .or_insert_with(|| format!("{published}={}:{}", server.name, port.target));
                }
            }
        }
        let ports = Vec::from_iter(ports.into_values()).join(",");
        json!({
            "entrypoint": [helper::EXECUTABLE, helper::COMMAND, "suite", ports],
            "command": program.command.arguments,
            "user": self.user,
            "volumes": volumes,
        })
    }

    fn memberships(&self, machine: &MachineConfig) -> Value {
        let mut memberships = json!({});
        let endpoints = machine.endpoints();
        if endpoints.is_empty() {
            // Such a client stands for the host of the containers.
            let mut aliases = machine.aliases.clone();
            if machine.container.is_none() {
                let containers = self.machines.iter().flat_map(|other| &other.container);
                let hosts = containers.flat_map(|container| &container.service.hosts);
                aliases.extend(
                    hosts
                        .filter(|(_, addresses)| addresses.iter().any(|to| to == "host-gateway"))
                        .map(|(name, _)| name.clone()),
                );
            }
            for network in networks(self.machines) {
                memberships[network] = json!({"aliases": BTreeSet::from_iter(&aliases)});
            }
        }
        for endpoint in endpoints {
            let is_global =
                |alias: &&String| endpoints.iter().all(|other| !other.aliases.contains(*alias));
            let mut aliases = BTreeSet::new();
            for alias in machine
                .aliases
                .iter()
                .filter(is_global)
                .chain(&endpoint.aliases)
                .chain([&machine.name])
            {
                aliases.extend([alias.clone(), format!("{alias}.{}", endpoint.network)]);
            }
            memberships[&endpoint.network] = json!({"aliases": aliases});
        }
        memberships
    }
}

fn duration(nanoseconds: u64) -> String {
    format!("{nanoseconds}ns")
}

fn health_check(machine: &MachineConfig, container: &Container) -> Value {
    let Some(probe) = &machine.ready.probe else { return json!({"disable": true}) };
    let own = &container.service.health_check;
    let test = [&["CMD".to_owned()], &probe.command.arguments[..]].concat();
    let mut check = json!({"test": test, "retries": own.retries});
    for (key, value) in [
        ("interval", own.interval),
        ("timeout", own.timeout),
        ("start_period", own.start_period),
        ("start_interval", own.start_interval),
    ] {
        if value != 0 {
            check[key] = json!(duration(value));
        }
    }
    check
}

fn tmpfs(target: &str, mount: &Mount) -> Option<String> {
    let MountSource::Memory(Tmpfs { size, allows_exec, ownership }) = mount.source else {
        return None;
    };
    let mut text = format!("{target}:uid={},gid={}", ownership.user, ownership.group);
    text.extend(size.map(|size| format!(",size={size}")));
    text.extend(ownership.mode.map(|mode| format!(",mode={mode:o}")));
    text.extend(allows_exec.then_some(",exec"));
    text.extend(mount.is_read_only.then_some(",ro"));
    Some(text)
}
