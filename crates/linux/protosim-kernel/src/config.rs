//! The settings with which the simulator creates a machine ([`Config`]) and starts a program on it
//! ([`Command`]).

use std::net::{Ipv4Addr, SocketAddrV4};

use crate::abi::USER;
use crate::fs::Source;

/// The properties of a machine that survive a power loss.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Config {
    /// The host name.
    pub name: String,
    /// The address that identifies the machine in its cluster. It never changes.
    pub address: Ipv4Addr,
    /// The addresses of `eth0`, `eth1` and so on, at least one. Each network has a prefix of 24 bits.
    pub interfaces: Vec<Ipv4Addr>,
    /// The next hop of the default route, if there is one. It is in the network of `eth0`.
    pub gateway: Option<Ipv4Addr>,
    /// An address of each network that lies behind the gateway. All others are unreachable.
    pub routed: Vec<Ipv4Addr>,
    /// The names in `/etc/hosts`.
    pub hosts: Vec<(String, Ipv4Addr)>,
    /// The server in `/etc/resolv.conf`, which resolvers ask for all other names.
    pub name_server: Ipv4Addr,
    /// Absolute paths of directories of the host that programs can read, in addition to `/usr`,
    /// `/etc` and the other directories of the system.
    pub visible: Vec<String>,
    /// A container image. It is the machine's writable root, and replaces all of those directories.
    pub image: Option<Source>,
    /// A certificate in PEM format that programs find at the end of each CA bundle.
    pub extra_ca: Option<&'static str>,
    /// The local ports that are forwarded to other machines.
    pub forwards: Vec<Forward>,
    /// The sysctls `tcp_keepalive_time`, `_intvl` and `_probes`, unless they have their defaults.
    pub tcp_keepalive: [Option<u32>; 3],
    /// The number of CPUs that programs see, from 1 to 64.
    pub processors: u32,
    /// The size of the memory that programs see, in bytes.
    pub memory: u64,
    /// Whether files get the time of the last timer tick, as they always did before Linux 6.13.
    pub has_coarse_file_times: bool,
    /// Whether `bind` prefers the ephemeral port that it has chosen before. Linux draws a random
    /// one, which may be the same.
    pub reuses_ports: bool,
    /// Whether every other nonblocking write to the standard streams finds their pipe full, unless it
    /// directly follows a poll.
    pub has_full_output: bool,
    /// Whether CPython's threads ask for the interpreter's lock as soon as its holder is held.
    pub has_quick_switches: bool,
}

impl Config {
    /// A machine with two CPUs and 4 GiB of memory, which knows only its own name.
    #[must_use]
    pub fn new(name: &str, address: Ipv4Addr) -> Self {
        let hosts = vec![(name.to_owned(), address)];
        let name = name.to_owned();
        let [a, b, c, _] = address.octets();
        Self {
            name,
            address,
            interfaces: vec![address],
            gateway: Some(Ipv4Addr::new(a, b, c, 254)),
            routed: Vec::new(),
            hosts,
            name_server: Ipv4Addr::LOCALHOST,
            visible: Vec::new(),
            image: None,
            extra_ca: None,
            forwards: Vec::new(),
            tcp_keepalive: [None; 3],
            processors: 2,
            memory: 4 << 30,
            has_coarse_file_times: false,
            reuses_ports: false,
            has_full_output: false,
            has_quick_switches: false,
        }
    }
}

/// A program to start.
#[derive(Clone, Debug, Default)]
pub struct Command {
    /// The program and its arguments. A name without a slash is looked up in the `PATH` of
    /// `environment`.
    pub arguments: Vec<String>,
    /// All variables of the environment, with their values.
    pub environment: Vec<(String, String)>,
    /// The absolute path of the working directory.
    pub directory: String,
    /// The rows and columns of the user's terminal, if that replaces the standard streams.
    pub terminal: Option<[u16; 2]>,
    /// The command's standard streams, unless it has the user's terminal.
    pub stdio: Stdio,
    /// Whether the command starts a container.
    pub namespace: PidNamespace,
    /// The user that the program runs as.
    pub user: User,
    /// The limits that differ from the default: the `RLIMIT_` number, and the soft and hard limit.
    pub limits: Vec<(usize, [u64; 2])>,
}

/// What the standard streams of a command are. Its output always becomes lines of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stdio {
    /// Three pipes.
    #[default]
    Pipes,
    /// `/dev/null`, and two pipes.
    NoInput,
    /// A terminal without input, as with `docker run --tty`.
    Tty,
}

/// The place of a command among the processes of its machine. See `pid_namespaces(7)`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PidNamespace {
    /// The command gets the next process ID.
    #[default]
    Existing,
    /// Process IDs start over, and the command is process 1.
    New,
    /// Process IDs start over. A built-in process 1 reaps orphans, and forwards signals to it.
    NewWithInit,
}

/// A user ID and a group ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The user ID.
    pub user: u32,
    /// The group ID.
    pub group: u32,
}

impl Owner {
    /// The superuser.
    pub const ROOT: Self = Self { user: 0, group: 0 };
}

impl Default for Owner {
    fn default() -> Self {
        Self { user: USER, group: USER }
    }
}

/// The identity of a *job*: a started command with all its descendants. The default is the user
/// 1000, who cannot gain any privilege.
#[derive(Clone, Debug, Default)]
pub struct User {
    /// The job's user and primary group.
    pub ids: Owner,
    /// The job's supplementary groups.
    pub groups: Vec<u32>,
    /// The capabilities that root has in this job, one bit for each.
    pub capabilities: u64,
    /// Whether the set-user-ID and set-group-ID bits of programs are ignored.
    pub no_new_privileges: bool,
}

/// A local port whose packets go to another machine, like a published port of a container.
#[derive(Clone, Copy, Debug)]
pub struct Forward {
    /// The address that programs use. `0.0.0.0` matches every address of this machine.
    pub from: SocketAddrV4,
    /// The real receiver.
    pub to: SocketAddrV4,
    /// Whether the forwarding applies to UDP instead of TCP.
    pub is_udp: bool,
}
