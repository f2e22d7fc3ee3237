//! Faults at random times, with pauses in which the cluster must answer.

use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::Duration;

use clap::ValueEnum;
use vsr_core::jitter::Jitter;

use crate::cluster::Cluster;
use crate::disk::DiskErrors;
use crate::node::NODES;
use crate::operators::{self, repair};

/// A fault of a real cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    /// `SIGKILL` to one node.
    Kill,
    /// `SIGKILL` to all nodes.
    KillAll,
    /// `SIGSTOP` to one node, and later `SIGCONT`.
    Suspend,
    /// A disk without space for checkpoints. The node halts when it needs some.
    FullDisk,
    /// All connections between nodes break.
    BrokenConnections,
    /// One node cannot send to another one.
    OneWay,
    /// Two nodes cannot reach each other, and both reach the third one.
    Partial,
    /// One node reaches no other.
    Isolated,
    /// All connections of one node are slow.
    SlowLinks,
    /// The wall clock of one node jumps by up to a day.
    ClockJump,
    /// Some reads of one node fail.
    FailingReads,
    /// Some writes of one node fail.
    FailingWrites,
    /// All nodes lose power, and some reads of two or three fail while they start.
    FailingStart,
    /// Each node restarts in turn.
    RollingRestart,
    /// A node loses its disk, and gets a new one.
    ReplacedDisk,
    /// A node moves to another address.
    MovedNode,
    /// The disk of a node goes back to an earlier state.
    RestoredSnapshot,
    /// An operator restores an old copy of the directory of one node.
    RestoredDirectory,
    /// A node is removed, and added again with a new disk.
    RemovedNode,
}

/// Injects faults and counts them.
#[derive(Debug)]
pub struct Injector {
    jitter: Jitter,
    /// The faults that [`Injector::round`] chooses from.
    faults: Vec<Fault>,
    counts: BTreeMap<Fault, u32>,
}

impl Injector {
    /// An injector that draws everything from `seed`. [`Injector::round`] chooses from `faults`.
    #[must_use]
    pub fn new(seed: u64, faults: &[Fault]) -> Self {
        Self { jitter: Jitter::new(seed), faults: faults.to_vec(), counts: BTreeMap::new() }
    }

    /// The number of faults of each kind.
    #[must_use]
    pub const fn counts(&self) -> &BTreeMap<Fault, u32> {
        &self.counts
    }

    /// Injects one or two random faults, repairs everything, and waits until all nodes answer.
    ///
    /// # Errors
    ///
    /// When the cluster does not answer after the repair.
    pub fn round(&mut self, cluster: &mut Cluster) -> io::Result<()> {
        let count = 1 + self.jitter.below(2);
        for _ in 0..count {
            let fault = self.below(self.faults.len());
            let fault = self.faults[fault];
            self.inject(cluster, fault)?;
        }
        // A cluster that does not answer is noticed in the long pauses.
        let longest = if self.below(3) == 0 { 15_000 } else { 2000 };
        self.pause(longest);
        repair(cluster)?;
        self.pause(1000);
        Ok(())
    }

    /// Injects a fault at a random place. Half of them hit the primary.
    ///
    /// # Errors
    ///
    /// When the system refuses it.
    pub fn inject(&mut self, cluster: &mut Cluster, fault: Fault) -> io::Result<()> {
        *self.counts.entry(fault).or_default() += 1;
        let random = self.below(NODES);
        let node = if self.below(2) == 0 { random } else { cluster.primary().unwrap_or(random) };
        let other = (node + 1 + self.below(NODES - 1)) % NODES;
        let others = (0..NODES).filter(|other| *other != node);
        match fault {
            Fault::Kill => cluster.kill(node),
            Fault::KillAll => (0..NODES).try_for_each(|node| cluster.kill(node)),
            Fault::Suspend => cluster.suspend(node),
            Fault::FullDisk => {
                cluster.kill(node)?;
                cluster.fill_disk(node, false)?;
                cluster.fill_disk(node, true)?;
                cluster.start_node(node)
            }
            Fault::BrokenConnections => {
                cluster.break_connections();
                Ok(())
            }
            Fault::OneWay => {
                cluster.hold(node, other, true);
                Ok(())
            }
            Fault::Partial => {
                cut(cluster, node, [other]);
                Ok(())
            }
            Fault::Isolated => {
                cut(cluster, node, others);
                Ok(())
            }
            Fault::SlowLinks => {
                let delay = Duration::from_millis(self.jitter.below(100));
                for other in others {
                    cluster.delay(node, other, delay);
                    cluster.delay(other, node, delay);
                }
                Ok(())
            }
            Fault::ClockJump => {
                let day = 86_400;
                let seconds = i64::try_from(self.jitter.below(2 * day)).expect("two days");
                cluster.set_clock(node, seconds - 86_400).map(drop)
            }
            Fault::FailingReads => {
                if self.below(2) == 0 {
                    cluster.kill(node)?;
                }
                cluster.set_disk_errors(node, DiskErrors { reads: self.rate(), writes: 0 })?;
                cluster.start_node(node)
            }
            Fault::FailingWrites => {
                cluster.set_disk_errors(node, DiskErrors { reads: 0, writes: self.rate() })
            }
            Fault::FailingStart => self.start_with_errors(cluster),
            Fault::RollingRestart => operators::restart_all(cluster),
            Fault::ReplacedDisk => operators::replace_disk(cluster, node),
            Fault::RestoredSnapshot => {
                let other = Some(other).filter(|_| self.below(2) == 0);
                operators::restore_snapshot(cluster, node, other)
            }
            Fault::RestoredDirectory => operators::restore_directory(cluster, node),
            Fault::MovedNode => operators::move_node(cluster, node),
            Fault::RemovedNode => operators::remove_and_add(cluster, node),
        }
    }

    fn start_with_errors(&mut self, cluster: &mut Cluster) -> io::Result<()> {
        (0..NODES).try_for_each(|node| cluster.kill(node))?;
        let healthy = self.below(2 * NODES);
        for node in (0..NODES).filter(|node| *node != healthy) {
            cluster.set_disk_errors(node, DiskErrors { reads: self.rate(), writes: 0 })?;
        }
        (0..NODES).try_for_each(|node| cluster.start_node(node))
    }

    /// A percentage: few, many or all.
    fn rate(&mut self) -> u8 {
        [2, 30, 100][self.below(3)]
    }

    fn pause(&mut self, ms: u64) {
        thread::sleep(Duration::from_millis(self.jitter.below(ms)));
    }

    fn below(&mut self, count: usize) -> usize {
        usize::try_from(self.jitter.below(count as u64)).expect("below a number that fits")
    }
}

/// Cuts a node off from some others, in both directions.
fn cut(cluster: &mut Cluster, node: usize, others: impl IntoIterator<Item = usize>) {
    for other in others {
        cluster.hold(node, other, true);
        cluster.hold(other, node, true);
    }
}
