//! A cluster whose service counts operations, and whose links and disks have a limited bandwidth.
//!
//! The simulator injects faults and checks invariants. These tests measure progress instead: they
//! run large states under full load for minutes of virtual time, which would take the simulator's
//! checkers too long.

use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::io::{Event, Status};
use vsr_core::number::OpNumber;
use vsr_core::state_machine::StateMachine;
use vsr_core::time::Duration;

use crate::world::Line;

pub(super) const R0: usize = 0;
pub(super) const R1: usize = 1;
pub(super) const R2: usize = 2;

pub(super) type World = crate::world::World<Counter>;

/// Counts operations. Its snapshot has `ballast` further constant bytes.
#[derive(Debug)]
pub(crate) struct Counter {
    pub(crate) count: u64,
    ballast: usize,
}

impl StateMachine for Counter {
    fn apply(&mut self, _: &[u8], reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend_from_slice(&self.count.to_le_bytes());
    }

    fn read(&self, _: &[u8], reply: &mut Vec<u8>) -> bool {
        reply.extend_from_slice(&self.count.to_le_bytes());
        true
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.count.to_le_bytes());
        snapshot.resize(snapshot.len() + self.ballast, 7);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (count, ballast) = snapshot.split_at(8);
        self.count = u64::from_le_bytes(count.try_into().expect("eight bytes"));
        self.ballast = ballast.len();
    }
}

impl World {
    /// A running cluster with such links and disks. Its clients act on demand.
    pub(super) fn with_lines(
        configuration: Configuration,
        ballast: usize,
        link: Line,
        disk: Line,
    ) -> Self {
        let configurations = vec![configuration; configuration.replica_count.into()];
        let mut world = Self::blank(configurations, move |_| Counter { count: 0, ballast });
        world.set_lines(link, disk);
        world.is_load_on = false;
        world.may_fail = false;
        world.format_together();
        world.restart_all();
        world
    }

    /// Adds clients that ask for one operation after the other, with a pause in between.
    pub(super) fn load(&mut self, clients: usize, pause: Duration) {
        self.is_load_on = true;
        for _ in 0..clients {
            self.call().pause = pause;
        }
    }

    /// The greatest operation that any running replica has executed.
    pub(super) fn commit(&self) -> OpNumber {
        self.replicas.iter().flatten().map(Replica::commit).max().unwrap_or_default()
    }

    /// Whether a replica is in normal operation, and lacks at most `behind` operations.
    pub(super) fn has_caught_up(&self, replica: usize, behind: u64) -> bool {
        let replica = self.replica(replica);
        replica.status() == Status::Normal && replica.commit().plus(behind) >= self.commit()
    }

    /// The number of checkpoints that a replica has started to fetch.
    pub(super) fn transfers(&self, replica: usize) -> usize {
        self.count(replica, |it| matches!(it, Event::StateTransferBegun { .. }))
    }

    pub(super) fn view_changes(&self, replica: usize) -> usize {
        self.count(replica, |it| {
            matches!(it, Event::StatusChanged { status: Status::ViewChange, .. })
        })
    }

    fn count(&self, replica: usize, fits: impl Fn(&Event) -> bool) -> usize {
        self.events.iter().filter(|(of, event)| *of == replica && fits(event)).count()
    }

    /// The state of each running replica, for assertion messages.
    pub(super) fn describe(&self) -> String {
        let line = |it: &Replica<Counter>| {
            format!(
                "\n{} {:?} {} {} commit {}",
                it.me(),
                it.status(),
                it.view(),
                it.op(),
                it.commit()
            )
        };
        self.replicas.iter().flatten().map(line).collect()
    }
}
