//! Reads a cluster of programs from `protosim.toml`.
//!
//! [`load()`] takes three steps. It parses the file (`parse`, `file`), fetches the images of its
//! containers ([`compose`]), and lets a [`Builder`] turn the tables into machines. The last step is
//! repeated for each choice of the file's parameters.
//!
//! This crate knows no workload and no search by name. The caller passes them in a [`Registry`].
//!
//! A *parameter* is a placeholder whose value seeds choose. The other modules, by purpose:
//!
//! - Syntax: `value` keeps source positions, `placeholders` fills in `{name}`, and `schema`
//!   describes the file to editors.
//! - Machines: `layout` names them, `servers`, `clients` and `mock` build them, and `container` and
//!   `volumes` apply Docker's rules. `services` has the databases and brokers that need only a name,
//!   and `workers` the machines that need only a command.
//! - Commands: `scope` resolves them for one machine, and `lookup` finds their programs on the
//!   host.
//! - `host` has what a command inherits from the user's shell if there is no file.
//! - The remaining tables: `checks`, `faults` and `workload`.

mod builder;
mod checks;
mod clients;
pub mod compose;
mod container;
mod faults;
mod file;
mod host;
mod layout;
mod load;
mod lookup;
mod mock;
mod parse;
mod placeholders;
mod properties;
mod registry;
mod schema;
mod scope;
mod secrets;
mod servers;
mod services;
mod value;
mod volumes;
mod workers;
mod workload;

pub use builder::Builder;
pub use clients::{ClientDefaults, ClientKeys, Clients};
pub use container::Definition;
pub use host::{FOREIGN_DIRECTORIES, HostEnvironment};
pub use load::{load, load_servers};
pub use lookup::{Environment, Lookup, interpreter, program_in_image};
pub use placeholders::{Values, escape, fill};
pub use protosim_cluster::config::tomorrow;
pub use registry::Registry;
pub use schema::schema;
pub use scope::Scope;
pub use secrets::{conceal, conceal_parameter, reveal};
pub use servers::DEFAULT_GRACE;
pub use services::KnownService;
pub use value::{
    OneOrMany, Result, Several, Spanned, Table, Text, duration, within, without_effect,
};
pub use volumes::bind;
pub use workers::WORKERS;
pub use workload::{Parameter, Registration, Role, ServiceUse, WorkloadSettings, WorkloadTable};
