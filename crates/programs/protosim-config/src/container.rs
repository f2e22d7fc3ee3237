//! Merges the settings of a Compose service with the defaults of its image, by Docker's rules.
//!
//! The result is a [`Definition`], from which each replica gets its container and its programs.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use protosim_cluster::config::{Container, Health, Program};
use protosim_containers::compose::{Port, Service};
use protosim_containers::image::Image;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeSet, Span};
use protosim_kernel::{
    Attributes, Command, HardLinks, Metadata, Owner, Permissions, Signal, Source, User,
};

use crate::lookup::{Environment, program_in_image};

/// Without this variable, the last lines of a Python program would be missing from reports.
const UNBUFFERED: &str = "PYTHONUNBUFFERED";

/// The environment that an image and a service add to.
const ENVIRONMENT: [(&str, &str); 4] = [
    ("ANTITHESIS_OUTPUT_DIR", "/dev/antithesis"),
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/assertions"),
    ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
    (UNBUFFERED, "1"),
];

/// Linux's capabilities and resource limits, each in the order of their numbers.
const CAPABILITIES: &str = "CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID \
    SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER \
    SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE \
    SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN \
    SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE";
const LIMITS: &str = "cpu fsize data stack core rss nproc nofile memlock as locks sigpending \
    msgqueue nice rtprio rttime";

/// The soft and hard limit. Container engines allow far more open files than the host's default.
const OPEN_FILES: (&str, [u64; 2]) = ("nofile", [65_536; 2]);

/// What root has in a container of Docker.
const USUAL_CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD \
    NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

/// All that the containers of one service have in common.
#[derive(Clone, Debug)]
pub struct Definition {
    /// The service, as the Compose file has it.
    pub service: Service,
    /// The service's unpacked image.
    pub image: Arc<Image>,
    /// Each container adds its name and its neighbours to these settings.
    pub(crate) settings: Container,
    /// The user, the environment and the directory of all programs.
    command: Command,
    /// With the number of a replica, this is a further name of its container.
    pub(crate) prefix: Option<String>,
    /// The program and its arguments, unless there is no health check or it is disabled.
    pub(crate) health_check: Option<Vec<String>>,
}

impl Definition {
    pub(crate) fn new(service: Service, image: Arc<Image>) -> Result<Self, Diagnostic> {
        let check =
            service.health_check.complete(&image.settings.healthcheck.clone().unwrap_or_default());
        let [interval, timeout, period] =
            [check.interval, check.timeout, check.start_period].map(Span::from_ns);
        let health = Health {
            delay: if period.is_zero() { interval } else { Span::from_ns(check.start_interval) },
            interval,
            retries: check.retries,
            timeout,
            is_awaited: false,
            limit: period.plus(interval.times(check.retries)),
        };

        let exposed = image.settings.exposed_ports.iter().flat_map(BTreeMap::keys);
        let exposed = exposed.filter_map(|text| text.trim_end_matches("/tcp").parse().ok());
        let exposed = exposed.map(|target| Port { target, published: None, is_udp: false });
        let stop_signal = service.stop_signal.as_ref().or(image.settings.stop_signal.as_ref());
        let settings = Container {
            service: service.clone(),
            unpacked: Arc::clone(&image),
            image: root(&image),
            is_read_only: service.is_read_only,
            name: String::new(),
            hostname: None,
            hosts: Vec::new(),
            resolver: service.resolver.clone(),
            endpoints: Vec::new(),
            ports: exposed.chain(service.ports.clone()).collect(),
            tcp_keepalive: service.tcp_keepalive,
            after_start: NodeSet::EMPTY,
            is_one_shot: false,
            restart: service.restart,
            health: if check.command().is_some() { health } else { Health::default() },
            stop_signal: stop_signal.map_or(Ok(Signal::TERM), |name| signal(name))?,
            has_init: service.has_init,
            keeps_input: service.keeps_input,
            has_tty: service.has_tty,
            unbuffers_python: !service.has_tty && !is_set(UNBUFFERED, &service, &image),
            unenforced: service.unenforced.clone(),
        };
        let command = command(&service, &image)?;
        Ok(Self { service, image, settings, command, prefix: None, health_check: check.command() })
    }

    /// The settings of one container. `gateway` stands for the host of the engine.
    pub(crate) fn instance(&self, name: &str, gateway: Ipv4Addr) -> Container {
        let mut hosts = Vec::new();
        for (host, addresses) in &self.service.hosts {
            // The only entry that is not an address is `host-gateway`.
            let addresses =
                addresses.iter().map(|text| text.parse().unwrap_or(IpAddr::V4(gateway)));
            hosts.extend(addresses.map(|address| (host.clone(), address)));
        }
        let mut hostname = self.service.hostname.clone();
        // A machine of `protosim.toml` keeps its name, even if it has an image.
        if self.settings.endpoints.is_empty() {
            hostname = Some(name.to_owned());
        }
        Container { name: name.to_owned(), hostname, hosts, ..self.settings.clone() }
    }

    /// What all programs of a container start with, apart from their arguments and `HOSTNAME`.
    pub(crate) fn base(&self, overrides: &Environment) -> Command {
        let all: Environment =
            self.command.environment.iter().cloned().chain(overrides.clone()).collect();
        Command { environment: all.into_iter().collect(), ..self.command.clone() }
    }

    fn entrypoint(&self) -> &[String] {
        let words = self.service.entrypoint.as_ref().or(self.image.settings.entrypoint.as_ref());
        match words {
            // One empty word clears the entrypoint.
            Some(words) if *words != [""] => words,
            Some(_) | None => &[],
        }
    }

    /// Whether the entrypoint is like `sh -c`, which runs only the first word of a command.
    pub fn takes_script(&self) -> bool {
        let [before @ .., option] = self.entrypoint() else { return false };
        option.starts_with('-')
            && option.contains('c')
            && before.iter().any(|word| word.ends_with("sh") && !word.ends_with(".sh"))
    }

    /// Whether the entrypoint is a whole script, which ignores a command.
    pub fn ignores_command(&self) -> bool {
        let [.., shell, option, script] = self.entrypoint() else { return false };
        let is_script = shell.ends_with("sh") && option.starts_with('-') && option.ends_with('c');
        let reads_arguments = ["$0", "$@", "$*"].iter().any(|variable| script.contains(variable));
        is_script && !reads_arguments
    }

    /// The entrypoint with a command, or else with the usual one. `None` if both are empty.
    pub fn main(&self, base: &Command, command: Option<Vec<String>>) -> Option<Program> {
        let service = &self.service;
        let image = &self.image.settings;
        // A service that replaces the entrypoint also drops the image's command.
        let inherited = if service.entrypoint.is_none() { image.cmd.clone() } else { None };
        let command = command.or_else(|| service.command.clone()).filter(|words| !words.is_empty());
        let command = command.or(inherited).unwrap_or_default();
        let mut program = program_in_image(base, [self.entrypoint(), &command].concat());
        // Such a script only prepares for the command, whose name says more.
        if program.name.contains("entrypoint")
            && command.first().is_some_and(|word| !word.starts_with('-'))
        {
            program.name = program_in_image(base, command).name;
        }
        (!program.command.arguments.is_empty()).then_some(program)
    }
}

/// The root file system: the unpacked files, with the metadata that the image gives them.
fn root(image: &Image) -> Source {
    let attributes = image.attributes.iter().map(|(path, file)| {
        let owner = Owner { user: file.user, group: file.group };
        let attributes = Attributes {
            permissions: Permissions { owner, mode: file.mode },
            modified: file.modified,
            is_fifo: file.is_fifo,
            hard_links: file.hard_links.map(|links| HardLinks { id: links.id, count: links.count }),
            extended: file.extended.clone(),
        };
        (format!("{}{path}", image.root), attributes)
    });
    Source { path: (*image.root).into(), metadata: Metadata::Image(Arc::new(attributes.collect())) }
}

/// The user, environment, directory and limits of all programs in a container.
fn command(service: &Service, image: &Image) -> Result<Command, Diagnostic> {
    let settings = &image.settings;
    let user = service.user.as_deref().or(settings.user.as_deref()).unwrap_or_default();
    let account = image.account(user, &service.groups)?;

    // Later variables win, and the service can unset one with `None`.
    let of_image = settings.env.iter().flatten().filter_map(|text| text.split_once('='));
    let usual = ENVIRONMENT.into_iter().chain([("HOME", &*account.home)]).chain(of_image);
    let mut environment: BTreeMap<_, _> =
        usual.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).collect();
    environment.extend(service.environment.clone());

    let directory = service.directory.as_deref().or(settings.working_dir.as_deref());
    let limits = service.limits.iter().map(|(name, limit)| (&**name, *limit));
    let limits = [OPEN_FILES].into_iter().chain(limits);
    let limits = limits.map(|(name, limit)| Ok((position(LIMITS, name, "limit")?, limit)));
    Ok(Command {
        environment: environment
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
        directory: format!("/{}", directory.unwrap_or_default().trim_start_matches('/')),
        limits: limits.collect::<Result<_, Diagnostic>>()?,
        user: User {
            ids: Owner { user: account.user, group: account.group },
            groups: account.groups,
            capabilities: capabilities(service)?,
            no_new_privileges: service.no_new_privileges,
        },
        ..Command::default()
    })
}

/// Whether the service or its image decides about a variable.
fn is_set(variable: &str, service: &Service, image: &Image) -> bool {
    let mut of_image = image.settings.env.iter().flatten().filter_map(|text| text.split_once('='));
    service.environment.contains_key(variable) || of_image.any(|(name, _)| name == variable)
}

/// The index of `name` in a list of words.
fn position(list: &str, name: &str, what: &str) -> Result<usize, Diagnostic> {
    let position = list.split(' ').position(|other| other == name);
    position.ok_or_else(|| {
        Diagnostic::new(format!("unknown {what} `{name}`")).hint(format!("use one of: {list}"))
    })
}

/// The bit mask for some names such as `NET_ADMIN`, `cap_chown` or `ALL`.
fn capability_mask(names: &str) -> Result<u64, Diagnostic> {
    let mut mask = 0;
    for name in names.to_uppercase().replace("ALL", CAPABILITIES).split_whitespace() {
        mask |= 1 << position(CAPABILITIES, name.trim_start_matches("CAP_"), "capability")?;
    }
    Ok(mask)
}

/// Applies `cap_add` and `cap_drop`. An addition wins, unless it is `ALL`.
fn capabilities(service: &Service) -> Result<u64, Diagnostic> {
    let added = capability_mask(&service.added_capabilities.join(" "))?;
    let dropped = capability_mask(&service.dropped_capabilities.join(" "))?;
    if added == capability_mask("ALL")? {
        return Ok(added & !dropped);
    }
    Ok(capability_mask(USUAL_CAPABILITIES)? & !dropped | added)
}

/// Reads a signal such as `SIGINT`, `int` or `2`.
fn signal(text: &str) -> Result<Signal, Diagnostic> {
    let name = format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"));
    let found = (1..=64)
        .map(Signal)
        .find(|signal| signal.to_string() == name || text.parse() == Ok(signal.0));
    found.ok_or_else(|| {
        Diagnostic::new(format!("unknown signal `{text}`")).hint("set `stop_signal` to its number")
    })
}
