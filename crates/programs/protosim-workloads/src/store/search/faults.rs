//! The fault patterns of a store.
//!
//! Slow commands and recoveries delay the batches by an unknown time. So each pattern first waits
//! until a client begins its batch, and then for a moment such as the third sync.

use protosim_cluster::machine::{DAMAGED, UNSYNCED};
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::faults::plan::{CRASH_POINT, REPORTED};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};
use protosim_search::nemesis::{Plan, apart, event, small};

use crate::store::client::announcement;
use crate::store::settings::Store;
use crate::store::templates::Batch;

/// Which reply of a batch a stop follows.
const REPLIES: [u64; 7] = [1, 1, 1, 1, 2, 3, 5];

/// How many further faults meet a replica that catches up.
const CATCH_UP_FAULTS: [u8; 6] = [0, 1, 1, 1, 2, 3];

/// How many errors a disk gives before it works again. Stores often retry, or clean up.
const DISK_ERRORS: [u64; 6] = [1, 1, 1, 2, 4, 32];

/// The size of a block. If one is free, a disk fills up in the middle of a write.
const BLOCK: u32 = 4096;

#[derive(Clone, Copy, Debug)]
pub(super) enum DiskFault {
    /// Calls that need space get `ENOSPC`.
    Full,
    /// Data does not reach the disk, and syncs get `EIO`.
    Failing,
}

pub(super) struct Faults<'a> {
    pub(super) plan: Plan<'a>,
    store: &'a Store,
    primary: Selector,
}

impl<'a> Faults<'a> {
    pub(super) fn new(plan: Plan<'a>, store: &'a Store) -> Self {
        Self { primary: plan.names.name(store.primary), plan, store }
    }

    /// The primary stops during or after a batch.
    pub(super) fn stop(&mut self, batch: &Batch) {
        let primary = self.primary.clone();
        let abrupt = self.abrupt_stop(&primary);
        let (step, why) = match self.plan.stream.below(16) {
            0..3 => return self.stop_before_sync(batch),
            3..6 => {
                let nth = *self.plan.stream.pick(&REPLIES);
                let on = data(WorldEventName::Sent, nth, &primary, "clients");
                (next(on, abrupt), "the store stops just after a reply")
            }
            6..12 => {
                let on = self.file_change(&primary);
                (next(on, abrupt), "the store stops while it changes a file")
            }
            12..15 => {
                let machine = &self.plan.config.machines[self.store.primary.index()];
                let fault = if !machine.upgrade.is_empty() && self.plan.stream.below(4) > 0 {
                    Fault::Upgrade { node: primary }
                } else {
                    self.plan.stop(primary)
                };
                (next(event("Returned", 1, None), fault), "the store stops after a batch")
            }
            _ => {
                let latest = self.store.settle.max(self.plan.config.timeout.percent(10));
                let delay = Span::from_ns(self.plan.stream.within(1, latest.as_ns()));
                (Step::after(delay, abrupt), "the store stops")
            }
        };
        self.stop_primary(batch, step, why);
    }

    /// The power fails if a reply leaves before a sync. This costs nothing if none does.
    pub(super) fn stop_before_sync(&mut self, batch: &Batch) {
        let on = event(UNSYNCED, *self.plan.stream.pick(&REPLIES), Some(self.primary.clone()));
        let step = next(on, Fault::PowerLoss { nodes: self.primary.clone() });
        self.stop_primary(batch, step, "a reply leaves before a sync");
    }

    /// The primary stops while the maintenance that begins with `batch` changes its files.
    pub(super) fn interrupt(&mut self, batch: &Batch) {
        let primary = self.primary.clone();
        let step = next(self.file_change(&primary), self.interruption(&primary));
        self.stop_primary(batch, step, "a stop interrupts maintenance");
    }

    /// The primary is killed just after its `nth` rename since the start of `batch`.
    pub(super) fn kill_at_rename(&mut self, batch: &Batch, nth: u64) {
        let node = self.primary.clone();
        let step = next(event("Renamed", nth, Some(node.clone())), Fault::Kill { node });
        self.wait_for(batch);
        self.plan.push_for(step, 2, 20, "the store is killed at a rename");
    }

    /// The primary loses power during its `nth` sync since the start of `batch`.
    pub(super) fn interrupt_sync(&mut self, batch: &Batch, nth: u64) {
        let nodes = self.primary.clone();
        let step = next(event("Syncing", nth, Some(nodes.clone())), Fault::PowerLoss { nodes });
        self.wait_for(batch);
        self.plan.push_for(step, 2, 20, "the power fails during a sync");
    }

    /// The primary's disk fails during `batch` or a later one, until it has given a few errors.
    pub(super) fn fail_disk(&mut self, batch: &Batch, how: DiskFault) {
        let node = self.primary.clone();
        let stream = &mut self.plan.stream;
        let errors = event(DAMAGED, *stream.pick(&DISK_ERRORS), Some(node.clone()));
        // A third of the faults let the first changes of files succeed.
        let skipped = (stream.below(3) == 0).then(|| stream.magnitude(1, 15));
        let on = skipped.map(|nth| event(CRASH_POINT, nth, Some(node.clone())));
        let (fault, why) = match how {
            DiskFault::Full => {
                let free = (stream.below(4) == 0).then_some(BLOCK);
                (Fault::FullDisk { node, free }, "the disk is full for a moment")
            }
            DiskFault::Failing => (Fault::WriteError { node }, "the disk fails for a moment"),
        };
        let lasts = StepDuration::UntilOrFor(errors, self.plan.config.timeout);
        self.wait_for(batch);
        self.plan.push(Step { on, lasts, why: why.to_owned(), ..Step::after(Span::ZERO, fault) });
    }

    /// A replica stops while it applies `batch` or a later one.
    pub(super) fn crash_replica(&mut self, batch: &Batch) {
        let Some(replica) = self.replica() else { return };
        let step = next(self.file_change(&replica), self.interruption(&replica));
        if self.allows(&step.action, &replica) {
            self.wait_for(batch);
            self.plan.push_for(step, 2, 20, "a replica stops while it changes a file");
        }
    }

    /// A replica is away from the batch `leaves` until the batch `returns`, and must then catch up.
    /// If the primary waits for it, it returns `slack` later than planned.
    pub(super) fn absence(&mut self, leaves: &Batch, returns: &Batch, slack: Span) {
        let Some(replica) = self.replica() else { return };
        let mut ways = vec![
            (3, self.plan.stop(replica.clone())),
            (2, apart(replica.clone())),
            (1, Fault::Pause { node: replica.clone() }),
        ];
        ways.retain(|(_, fault)| self.allows(fault, &replica));
        if ways.is_empty() {
            return;
        }

        let fault = self.plan.stream.pick_weighted(&ways).clone();
        let restarts = !matches!(fault, Fault::Partition { .. } | Fault::Pause { .. });
        let longest = returns.at.since(leaves.at).plus(slack);
        self.plan.push(Step {
            on: Some(start_of(leaves)),
            lasts: StepDuration::UntilOrFor(start_of(returns), longest),
            why: "a replica falls behind".to_owned(),
            ..Step::at(leaves.at, fault)
        });

        let count = *self.plan.stream.pick(&CATCH_UP_FAULTS);
        if count == 0 {
            return;
        }
        self.wait_for(returns);
        if restarts && self.plan.stream.below(3) > 0 {
            // Skips the file changes of its own recovery.
            let contact = data(WorldEventName::Delivered, 1, &replica, "replicas");
            self.plan.wait_for(Gate::After(Span::ZERO), contact);
        }
        for _ in 0..count {
            self.disturb_catch_up(&replica);
        }
        // Otherwise the faults would end with the last batch, before the replica has reconnected.
        self.plan.steps.push(Step::after(self.plan.config.timeout.times(3), Fault::Wait {}));
    }

    fn disturb_catch_up(&mut self, replica: &Selector) {
        let primary = self.primary.clone();
        let nth = self.plan.stream.magnitude(1, 31);
        let transfer = data(WorldEventName::Delivered, nth, replica, "replicas");
        let (on, fault, node) = match self.plan.stream.below(8) {
            0..5 => (self.file_change(replica), self.interruption(replica), replica),
            5 => (transfer, self.interruption(replica), replica),
            6 => (transfer, apart(replica.clone()), replica),
            _ => (transfer, self.plan.stop(primary.clone()), &primary),
        };
        if self.allows(&fault, node) {
            // TCP hides a short partition.
            let (least, most) =
                if let Fault::Partition { .. } = fault { (100, 600) } else { (2, 20) };
            self.plan.push_for(next(on, fault), least, most, "a replica is catching up");
        }
    }

    /// Adds a stop of the primary, and sometimes a second one during its recovery.
    fn stop_primary(&mut self, batch: &Batch, mut step: Step, why: &str) {
        let primary = self.primary.clone();
        if !self.allows(&step.action, &primary) {
            return;
        }
        // Replicas that stay up would give the primary back what it has lost.
        if let Fault::PowerLoss { nodes } = &mut step.action
            && self.plan.names.servers > 1
            && self.plan.stream.below(5) == 0
        {
            *nodes = Selector::new("replicas");
        }
        self.wait_for(batch);
        self.plan.push_for(step, 2, 20, why);

        // Both stops share one comparison, so the second one is cheap.
        let again = next(self.file_change(&primary), self.abrupt_stop(&primary));
        if self.plan.stream.below(4) == 0 && self.allows(&again.action, &primary) {
            self.plan.wait_for(Gate::After(Span::ZERO), event("Started", 1, Some(primary)));
            self.plan.push_for(again, 2, 20, "it stops again during its recovery");
        }
    }

    /// One of the next moments at which `node` changes a file. Syncs and renames separate the
    /// stages of an update, so they are favored over its many writes.
    fn file_change(&mut self, node: &Selector) -> Trigger {
        let kinds = [
            (3, ("Syncing", 3)),
            (2, ("Syncing", 15)),
            (1, ("Renamed", 3)),
            (2, (CRASH_POINT, 7)),
            (2, (CRASH_POINT, 127)),
        ];
        let (kind, most) = *self.plan.stream.pick_weighted(&kinds);
        event(kind, self.plan.stream.magnitude(1, most), Some(node.clone()))
    }

    /// Mostly a power loss, which shows what was not synced.
    fn abrupt_stop(&mut self, node: &Selector) -> Fault {
        let power_loss = Fault::PowerLoss { nodes: node.clone() };
        self.one_of(vec![(2, power_loss), (1, Fault::Kill { node: node.clone() })], node)
    }

    /// Mostly a kill, which leaves all half-finished files behind.
    fn interruption(&mut self, node: &Selector) -> Fault {
        let ways = vec![
            (6, Fault::Kill { node: node.clone() }),
            (4, Fault::PowerLoss { nodes: node.clone() }),
            (1, Fault::terminate(node.clone())),
        ];
        self.one_of(ways, node)
    }

    /// Picks among weighted faults: if possible, one that the test allows.
    fn one_of(&mut self, mut ways: Vec<(u32, Fault)>, node: &Selector) -> Fault {
        if ways.iter().any(|(_, fault)| self.allows(fault, node)) {
            ways.retain(|(_, fault)| self.allows(fault, node));
        }
        self.plan.stream.pick_weighted(&ways).clone()
    }

    fn allows(&self, fault: &Fault, node: &Selector) -> bool {
        self.plan.allowed(fault).contains(node)
    }

    fn replica(&mut self) -> Option<Selector> {
        let replicas = &self.plan.config.load.servers[1..];
        if replicas.is_empty() {
            return None;
        }
        Some(self.plan.names.name(NodeIndex::new(*self.plan.stream.pick(replicas))))
    }

    fn wait_for(&mut self, batch: &Batch) {
        self.plan.wait_for(Gate::At(batch.at), start_of(batch));
    }
}

fn start_of(batch: &Batch) -> Trigger {
    Trigger { text: Some(announcement(batch.at)), ..event(REPORTED, 1, None) }
}

/// The `nth` packet with data that `node` exchanges with one of `peers`.
fn data(moment: WorldEventName, nth: u64, node: &Selector, peers: &str) -> Trigger {
    Trigger {
        nth: small(nth),
        node: Some(node.clone()),
        peer: Some(Selector::new(peers)),
        ..Trigger::first(moment, "Data")
    }
}

/// A step that waits for `on` once the previous one has begun.
fn next(on: Trigger, fault: Fault) -> Step {
    Step { on: Some(on), ..Step::after(Span::ZERO, fault) }
}
