//! What a machine is, and what it runs.

use std::net::Ipv4Addr;

/// The properties of a machine that survive a power loss.
#[derive(Clone, Debug)]
pub struct Config {
    /// The host name.
    pub name: String,
    /// The address of the one network interface, in a network with a prefix of 24 bits.
    pub address: Ipv4Addr,
    /// The names in `/etc/hosts`.
    pub hosts: Vec<(String, Ipv4Addr)>,
    /// The server in `/etc/resolv.conf`, which resolvers ask for all other names.
    pub name_server: Ipv4Addr,
    /// Absolute paths of directories of the host that programs can read, in addition to `/usr`,
    /// `/etc` and the other directories of the system.
    pub visible: Vec<String>,
    /// The number of CPUs that programs see, from 1 to 64.
    pub processors: u32,
    /// The size of the memory that programs see, in bytes.
    pub memory: u64,
}

impl Config {
    /// A machine with two CPUs and 4 GiB of memory, which knows only its own name.
    #[must_use]
    pub fn new(name: &str, address: Ipv4Addr) -> Self {
        let hosts = vec![(name.to_owned(), address)];
        let name = name.to_owned();
        Self {
            name,
            address,
            hosts,
            name_server: Ipv4Addr::LOCALHOST,
            visible: Vec::new(),
            processors: 2,
            memory: 4 << 30,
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
}
