//! The end of a run with a model: the first client reads all data back, and then changes it.
//!
//! The reads expose writes that a fault has lost, and the change shows that the cluster works
//! again. The simulation polls `verify` after the faults until it returns `None`. `FinalRequests`
//! starts the client and waits for it. This file adds the time limit, and a caveat if some servers
//! never answered.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::Run;
use protosim_cluster::config::Config;
use protosim_cluster::history::output;
use protosim_cluster::workload::{Coordinator, Due};

use super::mix::Mix;
use crate::shared::final_requests::FinalRequests;

#[derive(Clone, Debug)]
pub(super) struct ReadBack {
    config: Arc<Config>,
    requests: FinalRequests,
    /// Whether the model has final reads, which go to each server.
    reads_each_server: bool,
}

impl ReadBack {
    pub(super) fn new(mix: &Mix) -> Self {
        let config = Arc::clone(&mix.config);
        let reads_each_server = !mix.model.final_reads(&[]).is_empty();
        let mut limit = config.recovery_timeout();
        if reads_each_server {
            // All servers but one may hold a read until the client gives up.
            let others = config.load.servers.len().saturating_sub(1) as u64;
            limit = limit.plus(config.load.request_timeout.times(others));
        }
        Self { requests: FinalRequests::new(&config, Some(limit)), config, reads_each_server }
    }

    /// Whether all requests to one of several machine groups have failed, the final ones too.
    fn has_silent_group(&self, run: &Run<'_>) -> bool {
        let mut has_answered = BTreeMap::new();
        for entry in &run.world.monitor().history().entries {
            let group =
                entry.input.server.map(|server| &self.config.machines[usize::from(server)].group);
            *has_answered.entry(group).or_insert(false) |= output(entry).is_some();
        }
        has_answered.len() > 1 && has_answered.values().any(|has_answered| !has_answered)
    }
}

impl Coordinator for ReadBack {
    fn verify(&mut self, run: &mut Run<'_>) -> Due {
        let due = self.requests.verify(run)?;
        let has_read = due.is_none() && self.reads_each_server && run.scenario.workload.is_some();
        if has_read && self.has_silent_group(run) {
            run.waive("a machine group that never answered a request: is `servers` right?");
        }
        Ok(due)
    }
}
