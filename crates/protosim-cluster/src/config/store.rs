//! A test in which a store is its own model.

use std::sync::Arc;

use protosim_engine::engine::Span;
use regex::Regex;

use crate::templates::{Template, Templates};

/// The commands of a store, and how to read its state.
#[derive(Debug)]
pub struct Store {
    pub(crate) templates: Arc<Templates>,
    /// The most sequences of a run.
    pub(crate) sequences: u16,
    /// The names and the commands of the parts of a dump. Without them, nothing is compared.
    pub(crate) dump: Vec<(String, Template)>,
    /// The paths in a dump that may differ.
    pub(crate) masks: Vec<Regex>,
    /// With this, a kill or a power loss may take the latest commands.
    pub(crate) durability: Option<Durability>,
    pub(crate) transport: Transport,
}

impl Store {
    /// The mark that counts the dumps that are compared.
    pub(crate) const COMPARISON: &str = "comparison";
}

/// How commands reach a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// A built-in client gets whole batches.
    Driver,
    /// The user's client gets one command at a time.
    Client,
    /// Each command is a line for the shell.
    Shell,
}

/// When an acknowledged change must survive.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Durability {
    /// From this age on, unless a fault may have delayed the sync.
    pub(crate) age: Option<Span>,
    /// When one of these commands or scripts has succeeded after it.
    pub(crate) commands: Vec<String>,
}

/// The name of the script with which a client runs the shell.
pub(crate) const SHELL: &str = "sh";

/// In a command, this stands for the host name of the server.
pub(crate) const SERVER: &str = "{server}";
