//! The subcommands that simulate a cluster of programs, such as `run`, `sweep` and `replay`.
//!
//! The `protosim` command and the tests of Rust services both have them, so they are below both.
//! This interface is not stable.
//!
//! The subcommands themselves are in `protosim-harness`, which knows nothing about programs.
//! `options` adds the flags of a cluster to them, with those of `coverage` and `recorded`, and
//! `simulate` loads the cluster that they run on. `service` is the command line of a Rust test.

mod coverage;
mod environment;
mod options;
mod recorded;
mod service;
mod simulate;

pub use self::environment::configure_system_calls;
pub use self::options::{
    CONFIG_FILE, ClusterSource, ConfigArgs, DEFAULT_RUN_LIMIT, Options, definition, root,
};
pub use self::service::service_main;
pub use self::simulate::{Prepared, without_config_file};
