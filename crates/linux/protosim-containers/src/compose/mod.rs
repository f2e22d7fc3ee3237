//! Reads Compose files. `docker compose config` is the reference for what they mean.
//!
//! [`Project::load`] works in three stages. `yaml` and `scalar` parse each file into a tree, and
//! `variables` interpolates it with the values from `env_file`. `loader` joins the trees into one
//! *document*, by the rules of `canonical` and `merge`. Finally, `service` and its helpers convert
//! each service of that document to a [`Service`].
//!
//! Those helpers are `build`, `command`, `network` and `volumes`, and `keys` rejects what is unknown
//! or not simulated. `project` drives the stages and orders the services, and `model` has the
//! resulting types. Apart from all that, `declared` only skims a project for the images that it uses.

mod build;
mod canonical;
mod command;
mod declared;
mod env_file;
mod inputs;
mod keys;
mod limits;
mod loader;
mod merge;
mod model;
mod mount_options;
mod network;
mod project;
mod scalar;
mod service;
#[cfg(test)]
mod tests;
mod text;
mod variables;
mod volumes;
mod yaml;

pub use self::declared::{DeclaredService, declared_services};
pub use self::inputs::Inputs;
pub use self::model::{
    Condition, Membership, Mount, MountSource, Ownership, Port, Resolver, Restart, Service, Tmpfs,
};
pub use self::project::{Options, Project, find_files};
pub use self::variables::{Variables, expand};
pub use self::yaml::SourceLocation;
