//! Recovery stays possible: from every state, a cluster that still has a quorum can go on.
//!
//! The *core* is the set of replicas that work and reach each other from now on. All others stay
//! silent for good, and all messages so far are lost. The core must then commit a request in its
//! newest view, and each new disk in it must become a member.

use crate::action::Action;
use crate::cluster::{Cluster, Replica, Standing};
use crate::log::{Entry, Log, View, Voter, is_majority};

impl Cluster {
    /// For each core that must recover: the cluster at the moment when only that core is left.
    pub fn cores(&self) -> impl Iterator<Item = Self> {
        let subsets = 1..1_u32 << self.replicas.len();
        subsets.filter_map(|bits| {
            let is_in_core = |replica: &&Replica| bits >> replica.voter.replica & 1 == 1;
            // A replica that has stopped by itself is no excuse, so it may count for the quorum.
            let core = Vec::from_iter(self.replicas.iter().filter(is_in_core));
            self.has_quorum(&core).then(|| self.only(&core))
        })
    }

    /// Whether `core` has a majority for the last committed entry, and for each entry that it might
    /// still commit.
    fn has_quorum(&self, core: &[&Replica]) -> bool {
        let own_logs = core.iter().map(|replica| replica.prepared.as_ref().unwrap_or(&replica.log));
        let open = own_logs.flat_map(Log::prefixes).filter(|log| !self.is_committed(log));
        let groups = Vec::from_iter(
            open.chain([self.committed_log()]).flat_map(|log| [log.deciders(), log.members()]),
        );

        // A new disk may depend on any one replica to tell it that it has been accepted.
        let find = |voter: Voter| core.iter().find(|replica| replica.voter == voter);
        let is_complete = groups.iter().copied().flatten().all(|voter| find(*voter).is_some());
        let votes = |voter| find(voter).is_some_and(|it| it.standing == Standing::Member);
        is_complete || groups.iter().all(|voters| is_majority(voters, votes))
    }

    /// The cluster without the other replicas, and without all that only they or the network know.
    fn only(&self, core: &[&Replica]) -> Self {
        let mut cluster = self.clone();
        cluster.committed.retain(|log, _| {
            log.length() == 0 || core.iter().any(|replica| proves_commit(replica, log))
        });
        cluster.network.clear();
        for (index, replica) in self.replicas.iter().enumerate() {
            if core.contains(&replica) && !replica.is_stopped {
                cluster.send(index);
            } else {
                let voter = Voter { replica: index, disk: 0 };
                let blank = Replica::blank(voter, Standing::Joining, self.empty_log.clone());
                cluster.replicas[index] = Replica { is_stopped: true, ..blank };
            }
        }
        cluster
    }

    /// Whether one of the [`Cluster::cores`] recovers, if nothing fails any more.
    ///
    /// Timeouts are fair: the members give up a view only if it is of no use, or if a replica of
    /// the core has entered a later one. So no view change rescues a replica that is left behind.
    #[must_use]
    pub fn recovers(mut self) -> bool {
        // A view may be lost to a primary that is not in the core, or whose disk is no member.
        for _ in 0..=2 * self.replicas.len() {
            let newest = self.running().map(|replica| replica.view).max().unwrap_or(0);
            while self.make_progress(newest) {}
            if let Some(log) = self.working_log(newest) {
                return self.running().all(|it| it.standing == Standing::Member && it.log == *log);
            }
            for index in 0..self.replicas.len() {
                let replica = self.replica(index);
                if replica.standing == Standing::Member && !replica.is_stopped {
                    self.step(index, &Action::EnterView(newest + 1)).expect("the view is new");
                }
            }
        }
        false
    }

    /// The replicas that have not stopped.
    pub fn running(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| !replica.is_stopped)
    }

    /// The log of `view`, if its primary leads and has committed all of it.
    fn working_log(&self, view: View) -> Option<&Log> {
        let primary = self.replica(self.primary(view));
        primary.prepared.as_ref().filter(|log| primary.view == view && self.is_committed(log))
    }

    /// Takes one step that brings the cluster closer to its recovery. Returns whether there is one.
    fn make_progress(&mut self, newest: View) -> bool {
        for index in 0..self.replicas.len() {
            for action in self.candidates(index, newest) {
                if self.is_progress(index, &action) && self.step(index, &action).is_ok() {
                    return true;
                }
            }
        }
        false
    }

    fn is_progress(&self, index: usize, action: &Action) -> bool {
        match action {
            Action::Prepare(log) => match log.last() {
                // One request shows that the view works, with its current members.
                Some((view, Entry::Request(_))) => {
                    let previous = log.parent().and_then(Log::last);
                    !matches!(previous, Some((own, Entry::Request(_))) if own == view)
                }
                Some((_, Entry::Join(_))) => true,
                Some((_, Entry::Remove(_))) | None => false,
            },
            // All replicas follow a log into its view. Only accepted ones follow a promise.
            Action::EnterView(view) => {
                let messages = self.messages(*view);
                let me = self.replica(index);
                let is_accepted = me.standing == Standing::Member
                    || me.knows_cluster() && self.committed_log().counts(me.voter);
                !messages.logs.is_empty() || is_accepted && !messages.promises.is_empty()
            }
            Action::Append(_)
            | Action::Commit(_)
            | Action::InstallLog(_)
            | Action::BecomeMember
            | Action::Leave => true,
            Action::Truncate(_)
            | Action::LoadCheckpoint(_)
            | Action::Restart
            | Action::ReplaceDisk(_) => false,
        }
    }
}

/// Whether the disk of a replica shows that `entry` is committed. Commit numbers are not durable.
fn proves_commit(replica: &Replica, entry: &Log) -> bool {
    // A primary adds or removes a replica only between committed entries.
    let follows_resize = |log: &Log| log.resizes() || log.parent().is_some_and(Log::resizes);
    let by_log = replica.log.prefixes().find(|log| follows_resize(log)).and_then(Log::parent);
    // A member has seen the entry that names it, and so all earlier ones.
    let precedes_own_join = replica.standing == Standing::Member
        && entry.prefixes().skip(1).all(|log| !log.members().contains(&replica.voter));
    precedes_own_join || by_log.is_some_and(|log| log.contains(entry))
}
