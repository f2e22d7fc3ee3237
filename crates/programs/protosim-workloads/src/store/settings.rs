//! The validated contents of `[workload.store]`, which all runs share.
//!
//! Seeds draw commands from *templates* such as `SET {id} {1|2}`. The dump must be the same after a
//! restart, on a replica and in a backup.

use protosim_engine::engine::{NodeIndex, Span};
use regex::Regex;

use super::templates::{Command, Template, Templates};

/// The name of this workload.
pub(crate) const NAME: &str = "store";

/// The names of two commands of the primary.
pub(crate) const BACKUP: &str = "backup";
pub(crate) const RESTORE: &str = "restore";

/// The commands of a store, and how to read its state.
#[derive(Debug)]
pub(crate) struct Store {
    /// The server that gets the commands. The other servers of the load are its replicas.
    pub(crate) primary: NodeIndex,
    pub(crate) has_backup: bool,
    /// How long the store is left idle before a dump, so that its short deadlines pass.
    pub(crate) settle: Span,
    /// How long a stop of the primary usually delays the later commands.
    pub(crate) pause: Span,
    pub(crate) templates: Templates,
    /// The most sequences of a run.
    pub(crate) sequences: u16,
    /// The most commands that a deep run adds.
    pub(crate) bulk_commands: u32,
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

    /// The mark of a run in which some command of the templates has succeeded.
    pub(crate) const COMMAND_SUCCEEDS: &str = "a command without an error";

    /// The mark of a run in which some command of a dump has succeeded.
    pub(crate) const DUMP_SUCCEEDS: &str = "a dump command without an error";

    /// Whether the success of this command makes it and all earlier batches durable.
    pub(crate) fn is_barrier(&self, command: &Command) -> bool {
        self.templates.barriers.iter().any(|template| command.is_instance_of(template))
    }
}

/// The promise of a store that acknowledges a command before it is durable.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Durability {
    /// A command must survive from this age on. Without an age, only barriers protect it.
    pub(crate) age: Option<Span>,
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

/// The name of the script with which a client runs the shell.
pub(crate) const SHELL: &str = "sh";

/// In a command, this stands for the host name of the server.
pub(crate) const SERVER: &str = "{server}";

/// In a command, this stands for how many times its batch has been repeated.
pub(crate) const ROUND: &str = "{round}";
