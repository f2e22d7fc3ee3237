//! The state of the replicas and of the network, and what must be true of it.
//!
//! The network is the set of all messages that were ever sent. A replica may act on any of them at
//! any time, or never. That covers loss, delay, duplication and reordering, and also messages from a
//! disk that has been lost since. Sending is no action of its own: after each step, a replica has
//! sent all that its state allows.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::swap;
use std::sync::Arc;

use crate::action::{Action, Refusal};
use crate::log::{Log, View, Voter};

/// Whether a replica votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// The replica has a new disk, and only follows the others.
    Joining,
    /// The replica acknowledges entries and makes promises.
    Member,
}

/// The state of one replica. All of it is durable, except for the last two fields.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Replica {
    /// The replica and its current disk.
    pub voter: Voter,
    /// Whether the replica votes.
    pub standing: Standing,
    /// The view that the replica is in or changes to. It takes no part in earlier ones.
    pub view: View,
    /// The last view whose whole log the replica has stored. `None` on a new disk.
    pub log_view: Option<View>,
    /// The entries on the replica's disk.
    pub log: Log,
    /// While the replica leads its view: all entries that it has sent. They may not be on its disk
    /// yet.
    pub prepared: Option<Log>,
    /// Whether it has learned that it is no member any more.
    pub is_stopped: bool,
}

/// A `DoViewChange`: the sender has left all earlier views, and had this log then.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Promise {
    /// The sender.
    pub from: Voter,
    /// The sender's [`Replica::log_view`].
    pub log_view: Option<View>,
    /// The sender's [`Replica::log`].
    pub log: Log,
}

/// The messages of one view.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Messages {
    /// `DoViewChange`.
    pub promises: BTreeSet<Promise>,
    /// `StartView` and `Prepare`: the log with which the view has begun, and each longer one.
    pub logs: BTreeSet<Log>,
    /// `PrepareOk`: the longest log that each voter has acknowledged.
    pub acknowledgements: BTreeMap<Voter, Log>,
    /// `Join`: the new disks that ask to become members.
    pub joins: BTreeSet<Voter>,
}

/// The state of the specification.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cluster {
    pub(crate) replicas: Vec<Replica>,
    pub(crate) network: BTreeMap<View, Arc<Messages>>,
    /// Each entry that a primary has committed, with the lowest view in which that has happened.
    pub(crate) committed: BTreeMap<Log, View>,
    pub(crate) empty_log: Log,
}

impl Replica {
    pub(crate) const fn blank(voter: Voter, standing: Standing, log: Log) -> Self {
        Self { voter, standing, view: 0, log_view: None, log, prepared: None, is_stopped: false }
    }

    /// Whether the replica is in normal operation. Otherwise it is in a view change.
    #[must_use]
    pub fn is_normal(&self) -> bool {
        self.log_view == Some(self.view)
    }

    /// Whether the replica's disk has anything that tells the messages of its cluster from those of
    /// others.
    pub(crate) fn knows_cluster(&self) -> bool {
        self.log_view.is_some() || self.log.length() > 0
    }
}

impl Promise {
    /// Orders promises by their logs (VR Revisited 4.2, step 3).
    pub(crate) fn rank(&self) -> (Option<View>, u64) {
        (self.log_view, self.log.length())
    }
}

impl Cluster {
    /// A cluster of `size` replicas before its first view change. Those that are no `members` want
    /// to join, with disk 0.
    #[must_use]
    pub fn new(size: usize, members: BTreeSet<Voter>) -> Self {
        let empty_log = Log::empty(members);
        let mut cluster = Self {
            replicas: Vec::new(),
            network: BTreeMap::new(),
            committed: BTreeMap::from([(empty_log.clone(), 0)]),
            empty_log: empty_log.clone(),
        };
        for replica in 0..size {
            let (voter, standing) =
                match empty_log.members().iter().find(|it| it.replica == replica) {
                    Some(member) => (*member, Standing::Member),
                    None => (Voter { replica, disk: 0 }, Standing::Joining),
                };
            cluster.replicas.push(Replica::blank(voter, standing, empty_log.clone()));
            cluster.send(replica);
        }
        cluster
    }

    /// As [`Cluster::new`], after all members have begun view 0.
    ///
    /// # Panics
    ///
    /// When replica 0, which leads that view, is no member.
    #[must_use]
    pub fn founded(size: usize, members: BTreeSet<Voter>) -> Self {
        let mut cluster = Self::new(size, members);
        let log = cluster.empty_log.clone();
        for member in log.members() {
            let install = Action::InstallLog(log.clone());
            cluster.step(member.replica, &install).expect("replica 0 is a member");
        }
        cluster
    }

    /// The replica with this index.
    #[must_use]
    pub fn replica(&self, index: usize) -> &Replica {
        &self.replicas[index]
    }

    /// The index of the primary of `view`.
    #[must_use]
    pub fn primary(&self, view: View) -> usize {
        usize::try_from(view % self.replicas.len() as u64).expect("it is the index of a replica")
    }

    /// All that was sent in `view`.
    #[must_use]
    pub fn messages(&self, view: View) -> &Messages {
        static NONE: Messages = Messages {
            promises: BTreeSet::new(),
            logs: BTreeSet::new(),
            acknowledgements: BTreeMap::new(),
            joins: BTreeSet::new(),
        };
        self.network.get(&view).map_or(&NONE, Arc::as_ref)
    }

    /// Whether a primary has committed the last entry of `log`, and so all of them.
    #[must_use]
    pub fn is_committed(&self, log: &Log) -> bool {
        self.committed.contains_key(log)
    }

    /// Whether that has happened in `view` or an earlier one.
    #[must_use]
    pub fn is_committed_by(&self, log: &Log, view: View) -> bool {
        self.committed.get(log).is_some_and(|lowest| *lowest <= view)
    }

    /// The longest committed log.
    #[must_use]
    pub fn committed_log(&self) -> &Log {
        self.committed.keys().next_back().unwrap_or(&self.empty_log)
    }

    /// As [`Cluster::step`], for a replica that has `received` only some of the acknowledgements,
    /// promises and requests to join of its view. A replica always has its own messages, so this
    /// adds them to `received`.
    ///
    /// # Errors
    ///
    /// When the protocol does not allow the action with these messages.
    pub fn step_with_received(
        &mut self,
        index: usize,
        action: &Action,
        received: &mut Messages,
    ) -> Result<(), Refusal> {
        let view = self.replicas[index].view;
        // The step sees `received` in the place of the network, which is put back afterwards.
        let mut exchange = |cluster: &mut Self| {
            let sent = Arc::make_mut(cluster.network.entry(view).or_default());
            swap(&mut sent.acknowledgements, &mut received.acknowledgements);
            swap(&mut sent.promises, &mut received.promises);
            swap(&mut sent.joins, &mut received.joins);
            cluster.send(index);
        };
        exchange(self);
        let result = self.step(index, action);
        exchange(self);
        result
    }

    /// Adds all messages that the state of a replica allows to the network.
    pub(crate) fn send(&mut self, index: usize) {
        let me = &self.replicas[index];
        let messages = Arc::make_mut(self.network.entry(me.view).or_default());
        match me.standing {
            Standing::Member if me.is_normal() => {
                messages.acknowledgements.insert(me.voter, me.log.clone());
            }
            Standing::Member => {
                let promise =
                    Promise { from: me.voter, log_view: me.log_view, log: me.log.clone() };
                messages.promises.insert(promise);
            }
            Standing::Joining if me.knows_cluster() => {
                messages.joins.insert(me.voter);
            }
            Standing::Joining => {}
        }
        if me.is_normal() {
            messages.logs.insert(me.prepared.as_ref().unwrap_or(&me.log).clone());
        }
    }

    /// Invariant: no two committed entries have the same position.
    #[must_use]
    pub fn has_agreement(&self) -> bool {
        self.committed.keys().all(|log| self.committed_log().contains(log))
    }

    /// Invariant: a committed entry is in the log of every later view.
    #[must_use]
    pub fn keeps_committed_entries(&self) -> bool {
        self.committed.iter().all(|(entry, view)| {
            let mut later = self.network.range(view + 1..).flat_map(|(_, sent)| &sent.logs);
            later.all(|log| log.contains(entry))
        })
    }

    /// Invariant: the log of a view only grows.
    #[must_use]
    pub fn has_one_log_per_view(&self) -> bool {
        self.network.values().all(|sent| {
            sent.logs.iter().zip(sent.logs.iter().skip(1)).all(|(log, next)| next.contains(log))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Entry;

    /// The model checker meets this state only after another invariant has failed.
    #[test]
    fn two_committed_entries_at_one_position_violate_agreement() {
        let mut cluster = Cluster::new(0, BTreeSet::new());
        for request in [1, 2] {
            assert!(cluster.has_agreement());
            cluster.committed.insert(cluster.empty_log.with(0, Entry::Request(request)), 0);
        }
        assert!(!cluster.has_agreement());
    }
}
