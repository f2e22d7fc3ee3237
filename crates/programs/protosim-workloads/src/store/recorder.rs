//! Notes what happens between two steps of the store's coordinator: replies, stops and starts.
//!
//! The *coordinator* sends commands and reads the store's state, but it runs only now and then. The
//! simulation calls this recorder at every event. From it, the coordinator learns that its clients
//! have finished, or that a fault has stopped the store and its state must be compared.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::config::FaultKind;
use protosim_cluster::machine::Event;
use protosim_cluster::observer::{Alert, Observer, RunEvent};
use protosim_engine::engine::{NodeIndex, Time};

use super::cause::Cause;
use super::dump::Response;

/// A client's report of the outcomes of all the commands that it was given.
#[derive(Debug)]
pub(super) struct Responded(pub(super) Arc<[Response]>);

/// A fault that has stopped the primary, or its own exit after a disk error.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    pub(super) at: Time,
    pub(super) cause: Cause,
}

#[derive(Clone, Debug)]
pub(super) struct StoreRecorder {
    /// The server that gets the commands.
    primary: NodeIndex,
    /// The primary's stops, in order.
    pub(super) stops: Vec<Stop>,
    /// When the primary has first been stopped, or its disk has first had a fault.
    pub(super) first_fault: Option<Time>,
    /// When the primary's programs have got errors from the disk.
    pub(super) disk_errors: Vec<Time>,
    /// Whether the primary's programs have got a disk error since the last stop, and so may give
    /// up.
    may_exit: bool,
    /// When the primary has started a program.
    pub(super) starts: Vec<Time>,
    /// The reports of clients, until the coordinator takes them.
    pub(super) responses: BTreeMap<NodeIndex, Arc<[Response]>>,
}

impl StoreRecorder {
    pub(super) const fn new(primary: NodeIndex) -> Self {
        Self {
            primary,
            stops: Vec::new(),
            first_fault: None,
            disk_errors: Vec::new(),
            may_exit: false,
            starts: Vec::new(),
            responses: BTreeMap::new(),
        }
    }

    /// The coordinator is about to stop the primary, so the next exit is not the store's own.
    pub(super) const fn expect_stop(&mut self) {
        self.may_exit = false;
    }

    fn stop(&mut self, at: Time, cause: Cause) {
        self.stops.push(Stop { at, cause });
        self.first_fault.get_or_insert(at);
        self.may_exit = false;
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
                if let Some(cause) = Cause::of(fault) {
                    self.stop(now, cause);
                } else if FaultKind::of(fault) == Some(FaultKind::Disk) {
                    self.first_fault.get_or_insert(now);
                }
            }
            RunEvent::Machine { node, event: Event::Damaged(_), .. } if node == self.primary => {
                self.disk_errors.push(now);
                self.may_exit = true;
            }
            RunEvent::Step(node, machine)
                if self.may_exit && node == self.primary && !machine.supervisor().is_ready() =>
            {
                self.stop(now, Cause::Kill);
            }
            RunEvent::Packet(..)
            | RunEvent::Machine { .. }
            | RunEvent::Syscalls(..)
            | RunEvent::Step(..)
            | RunEvent::FaultBegins { .. }
            | RunEvent::FaultsEnd(_) => {}
        }
        None
    }
}
