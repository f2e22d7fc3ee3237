//! The active `fail-http` faults of a run. The monitor updates them, and mocks look them up.

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::{Fault, FaultId, HttpFailure};

use crate::config::Config;

#[derive(Clone, Copy, Debug)]
pub(crate) struct HttpFault {
    id: FaultId,
    mocks: NodeSet,
    pub(crate) how: HttpFailure,
    pub(crate) status: Option<u16>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct HttpFaults {
    active: Vec<HttpFault>,
}

impl HttpFaults {
    pub(crate) fn fault_begins(&mut self, fault: &Fault, mocks: NodeSet, id: Option<FaultId>) {
        if let (&Fault::FailHttp { how, status, .. }, Some(id)) = (fault, id) {
            let status = status.or_else(|| how.default_status());
            self.active.push(HttpFault { id, mocks, how, status });
        }
    }

    /// Ends the fault with this `id`, or else all.
    pub(crate) fn faults_end(&mut self, id: Option<FaultId>) {
        self.active.retain(|fault| id.is_some_and(|id| id != fault.id));
    }

    /// The latest fault of a mock.
    pub(crate) fn of(&self, mock: NodeIndex) -> Option<HttpFault> {
        self.active.iter().rfind(|fault| fault.mocks.contains(mock)).copied()
    }
}

/// Why a cluster cannot have this fault, if it is a `fail-http`.
pub(crate) fn invalid_fault(config: &Config, fault: &Fault) -> Option<String> {
    let Fault::FailHttp { node, how, status } = fault else { return None };
    let mut targets = config.names.possible(node)?.iter();
    let message = if !targets.any(|node| config.machines[node.index()].is_mock) {
        "`fail-http` needs a mock: put one in front of this server with `mock.upstream`"
    } else if status.is_some() && how.default_status().is_none() {
        "`status` has no effect on a truncated or stalled body: remove it"
    } else if status.is_some_and(|status| !(200..=599).contains(&status)) {
        "`status` must be 200 to 599"
    } else {
        return None;
    };
    Some(message.to_owned())
}
