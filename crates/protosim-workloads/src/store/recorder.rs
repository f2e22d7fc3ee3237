//! Notes what happens between two steps of the store's coordinator: replies, stops and starts.
//!
//! The *coordinator* sends commands and reads the store's state, but it runs only now and then. The
//! simulation calls this recorder at every event. From it, the coordinator learns that its clients
//! have finished, or that a fault has stopped the store and its state must be compared.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::machine::Event;
use protosim_cluster::observer::{Alert, Observer, RunEvent};
use protosim_engine::engine::{NodeIndex, Time};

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

impl Observer for StoreRecorder {
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        match *event {
            RunEvent::Machine { node, event: Event::Started(_), .. } if node == self.primary => {
                self.starts.push(now);
            }
            RunEvent::Machine { node, event: Event::Reported { data, .. }, .. } => {
                if let Some(Responded(responses)) = data.downcast_ref() {
                    self.responses.insert(node, Arc::clone(responses));
                }
            }
            RunEvent::FaultBegins { fault, nodes, .. } if nodes.contains(self.primary) => {
                self.stops.extend(Cause::of(fault).map(|cause| Stop { at: now, cause }));
            }
            RunEvent::Packet(..)
            | RunEvent::Machine { .. }
            | RunEvent::Syscalls(..)
            | RunEvent::Step(..)
            | RunEvent::PowerLoss(_)
            | RunEvent::FaultBegins { .. }
            | RunEvent::FaultsEnd(_) => {}
        }
        None
    }
}
