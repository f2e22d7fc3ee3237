//! The usual way to verify a cluster: the first client makes some last requests, which must succeed.
//!
//! The simulation polls this in its last phase, when the faults are over and all clients are idle.
//! The client chooses the requests itself, from the history that it is sent.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_cluster::history::Entry;
use protosim_cluster::machine::NodeCommand;
use protosim_cluster::workload::{Coordinator, Due};
use protosim_cluster::{Run, Wait, unfinished_clients};
use protosim_engine::engine::{NodeIndex, Span, Time};

/// The message that tells a client to begin its final requests.
#[derive(Debug)]
pub(crate) struct Conclude {
    /// The operations of all clients so far.
    pub(crate) entries: Vec<Entry>,
}

/// Sends [`Conclude`], and waits until the client is idle again.
#[derive(Clone, Debug)]
pub(crate) struct FinalRequests {
    client: NodeIndex,
    /// How long the requests may take. `None` if the client has deadlines of its own.
    limit: Option<Span>,
    /// `None` until the message is sent.
    wait: Option<Wait>,
}

impl FinalRequests {
    pub(crate) const fn new(config: &Config, limit: Option<Span>) -> Self {
        Self { client: NodeIndex::new(config.names.servers), limit, wait: None }
    }

    /// Returns when to poll again, or `None` once the clients are idle. Fails after the limit.
    pub(crate) fn poll(&mut self, run: &mut Run<'_>) -> Due {
        if let Some(wait) = &mut self.wait {
            let missing = unfinished_clients(run);
            return wait.poll(run, missing);
        }

        let now = run.world.now();
        let message = Arc::new(Conclude { entries: run.world.monitor().history().entries });
        run.world.command(self.client, NodeCommand::Message(message));
        self.wait = Some(Wait::until(run, self.limit.map_or(Time::MAX, |limit| now.plus(limit))));
        Ok(Some(now))
    }
}

impl Coordinator for FinalRequests {
    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        // A scenario without a `workload` section has exactly the requests that its steps list.
        if run.scenario.workload.is_none() {
            return Ok(None);
        }
        self.poll(run)
    }
}
