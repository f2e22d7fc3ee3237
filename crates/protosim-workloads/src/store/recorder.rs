//! Notes what happens between two steps of the store's coordinator: replies, stops and starts.
//!
//! The *coordinator* sends commands and reads the store's state, but it runs only now and then. The
//! simulation calls this recorder at every event. From it, the coordinator learns that its clients
//! have finished, or that a fault has stopped the store and its state must be compared.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::machine::Event;
use protosim_cluster::workload::Recorder;
use protosim_engine::engine::{NodeIndex, NodeSet, Time};
use protosim_engine::faults::{Fault, FaultId};

use super::cause::Cause;
use super::dump::Response;

/// A client's report of the outcomes of all the commands that it was given.
#[derive(Debug)]
pub(super) struct Responded(pub(super) Arc<[Response]>);

/// A fault that has stopped the primary.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    pub(super) at: Time,
    pub(super) cause: Cause,
}

#[derive(Clone, Debug)]
pub(super) struct StoreRecorder {
    /// The server that gets the commands.
    primary: NodeIndex,
    /// The faults that have stopped it, in order.
    pub(super) stops: Vec<Stop>,
    /// When it has started a program.
    pub(super) starts: Vec<Time>,
    /// The reports of clients, until the coordinator takes them.
    pub(super) responses: BTreeMap<NodeIndex, Arc<[Response]>>,
}

impl StoreRecorder {
    pub(super) const fn new(primary: NodeIndex) -> Self {
        Self { primary, stops: Vec::new(), starts: Vec::new(), responses: BTreeMap::new() }
    }
}

impl Recorder for StoreRecorder {
    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        if node == self.primary && matches!(event, Event::Started(_)) {
            self.starts.push(now);
        }
        if let Event::Reported { data, .. } = event
            && let Some(Responded(responses)) = data.downcast_ref()
        {
            self.responses.insert(node, Arc::clone(responses));
        }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, _: Option<FaultId>) {
        if nodes.contains(self.primary)
            && let Some(cause) = Cause::of(fault)
        {
            self.stops.push(Stop { at: now, cause });
        }
    }
}
