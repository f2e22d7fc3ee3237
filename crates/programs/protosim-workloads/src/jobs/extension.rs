//! Extends `within` while a worker may only be waiting for a timer of its kernel.
//!
//! The first client keeps the deadline, but only the coordinator sees the timers of other machines.
//! So the coordinator asks the client to go on beyond the deadline, and then decides when it lists
//! the jobs. Without such a timer, the client gets no message at all.

use std::sync::Arc;

use protosim_cluster::machine::NodeCommand;
use protosim_cluster::{Grace, Run};
use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::Finding;

use super::client::Client;
use super::promise::Jobs;

/// The state of the client's deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extension {
    /// The deadline holds.
    None,
    /// If the client misses the deadline, it will wait for messages.
    Granted,
    /// The client has missed the deadline, and still lacks a job.
    InUse,
    /// The client has missed the deadline, but has all its jobs by now.
    CaughtUp,
    /// No timer has helped, so the deadline holds again.
    Spent,
}

/// The coordinator's messages to the client.
#[derive(Clone, Copy, Debug)]
pub(super) enum ExtensionMessage {
    Grant,
    ListJobs,
    GiveUp,
}

/// The coordinator's side of an extension.
#[derive(Clone, Debug, Default)]
pub(super) struct Extender {
    grace: Option<Grace>,
    next_listing: Option<Time>,
}

impl Extender {
    /// Must be called several times in each `timeout`. Fails if the jobs are done, but too late.
    pub(super) fn poll(&mut self, run: &mut Run<'_>, jobs: &Jobs) -> Result<(), Box<Finding>> {
        let node = NodeIndex::new(jobs.config.names.servers);
        let client = run.world.view().latest(node).agent::<Client>();
        let Some((extension, deadline)) = client.and_then(Client::extension) else { return Ok(()) };
        let now = run.world.now();
        let message = match extension {
            Extension::None if now.plus(jobs.config.timeout) >= deadline => {
                Grace::new(now).next_poll(run.world).map(|_| ExtensionMessage::Grant)
            }
            Extension::InUse => self.next_message(run, deadline),
            Extension::CaughtUp => {
                let grace = self.grace.unwrap_or_else(|| Grace::new(deadline));
                return Err(grace.finding(run.world, "The workers finish their jobs", "within"));
            }
            Extension::None | Extension::Granted | Extension::Spent => None,
        };
        if let Some(message) = message {
            run.world.command(node, NodeCommand::Message(Arc::new(message)));
        }
        Ok(())
    }

    fn next_message(&mut self, run: &Run<'_>, deadline: Time) -> Option<ExtensionMessage> {
        let Some(due) = self.next_listing else {
            let grace = self.grace.get_or_insert_with(|| Grace::new(deadline));
            self.next_listing = grace.next_poll(run.world);
            return self.next_listing.is_none().then_some(ExtensionMessage::GiveUp);
        };
        if run.world.now() < due {
            return None;
        }
        self.next_listing = None;
        Some(ExtensionMessage::ListJobs)
    }
}
