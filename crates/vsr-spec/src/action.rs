//! The protocol: what a replica may do, and when. Sections refer to *Viewstamped Replication
//! Revisited* (Liskov and Cowling, 2012).

use crate::cluster::{Cluster, Promise, Replica, Standing};
use crate::log::{Entry, Log, View, Voter, is_majority};

/// One step of one replica. It is atomic, and so is its change of the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The primary sends the last entry of this log to the backups (4.1, step 3).
    Prepare(Log),
    /// A replica stores more of the log of its view, up to this entry (4.1, step 4, and 5.2).
    Append(Log),
    /// The primary commits this entry (4.1, step 5).
    Commit(Log),
    /// A replica leaves its view for this one (4.2, steps 1 and 2).
    EnterView(View),
    /// A replica drops the entries that this log of its new view lacks.
    Truncate(Log),
    /// A replica replaces its log by a checkpoint of this one, during a view change (5.3).
    LoadCheckpoint(Log),
    /// A replica has stored this log of its new view, and resumes normal operation (4.2, steps 3
    /// to 5).
    InstallLog(Log),
    /// A replica crashes, and starts again on its disk.
    Restart,
    /// A replica loses its disk, and starts on a blank one with this identity.
    ReplaceDisk(u64),
    /// A replica with a new disk learns that it may vote.
    BecomeMember,
    /// A member learns that it was removed or replaced, and stops.
    Leave,
}

/// The condition of an action that does not hold, as a sentence.
pub type Refusal = &'static str;

const fn require(holds: bool, rule: Refusal) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(rule) }
}

impl Cluster {
    /// Lets the replica with this index take a step.
    ///
    /// # Errors
    ///
    /// When the protocol does not allow the action now. The cluster then stays as it is.
    pub fn step(&mut self, index: usize, action: &Action) -> Result<(), Refusal> {
        let mut me = self.replicas[index].clone();
        require(
            !me.is_stopped || matches!(action, Action::Restart | Action::ReplaceDisk(_)),
            "A removed replica does nothing.",
        )?;
        match action {
            Action::Prepare(log) => self.prepare(&mut me, log)?,
            Action::Append(log) => self.append(&mut me, log)?,
            Action::Commit(log) => self.commit(&me, log)?,
            Action::EnterView(view) => enter_view(&mut me, *view)?,
            Action::Truncate(log) => self.truncate(&mut me, log)?,
            Action::LoadCheckpoint(log) => self.load_checkpoint(&mut me, log)?,
            Action::InstallLog(log) => self.install_log(&mut me, log)?,
            Action::Restart => restart(&mut me),
            Action::ReplaceDisk(disk) => self.replace_disk(&mut me, *disk),
            Action::BecomeMember => self.become_member(&mut me)?,
            Action::Leave => self.leave(&mut me)?,
        }
        self.replicas[index] = me;
        self.send(index);
        Ok(())
    }

    // Normal operation.

    fn prepare(&self, me: &mut Replica, log: &Log) -> Result<(), Refusal> {
        let prepared = me.prepared.as_ref().ok_or("Only the leading primary prepares entries.")?;
        let (view, entry) = log.last().ok_or("A primary prepares one entry at a time.")?;
        require(
            log.parent() == Some(prepared) && view == me.view,
            "A new entry follows the primary's last one, and has its view.",
        )?;
        // So a log that goes on after such an entry proves that the entry is committed.
        require(
            !prepared.resizes() || self.is_committed(prepared),
            "An entry that adds or removes a replica is committed before the next is prepared.",
        )?;
        require(
            !log.resizes() || self.is_committed(prepared),
            "All entries are committed before a replica is added or removed.",
        )?;
        match entry {
            Entry::Request(_) => {}
            Entry::Join(voter) => self.may_accept(me, prepared, voter)?,
            Entry::Remove(replica) => require(
                log.resizes() && replica != me.voter.replica,
                "A primary removes only other members.",
            )?,
        }
        me.prepared = Some(log.clone());
        Ok(())
    }

    fn append(&self, me: &mut Replica, log: &Log) -> Result<(), Refusal> {
        require(me.is_normal(), "A replica appends entries only in normal operation.")?;
        require(
            self.messages(me.view).logs.contains(log),
            "A replica appends only entries that the primary of its view has prepared.",
        )?;
        require(log.contains(&me.log), "A log only grows during a view.")?;
        me.log = log.clone();
        Ok(())
    }

    fn commit(&mut self, me: &Replica, log: &Log) -> Result<(), Refusal> {
        require(
            me.prepared.as_ref().is_some_and(|prepared| prepared.contains(log)),
            "Only the leading primary commits entries, and only those of its log.",
        )?;
        require(
            log.parent().is_some_and(|parent| self.is_committed(parent)),
            "Entries are committed in order.",
        )?;
        let acknowledgements = &self.messages(me.view).acknowledgements;
        let has_entry = |voter| acknowledgements.get(&voter).is_some_and(|its| its.contains(log));
        require(
            is_majority(log.deciders(), has_entry),
            "A majority of an entry's deciders acknowledges it in the view that commits it.",
        )?;
        // A deposed primary may commit an entry after its successor has.
        let view = self.committed.entry(log.clone()).or_insert(me.view);
        *view = me.view.min(*view);
        Ok(())
    }

    // View change.

    fn truncate(&self, me: &mut Replica, log: &Log) -> Result<(), Refusal> {
        self.may_install(me, log)?;
        require(
            !self.messages(me.view).logs.iter().any(|later| later.contains(&me.log)),
            "A replica keeps the entries that the log of its view has too.",
        )?;
        me.log = me.log.common_prefix(log).clone();
        Ok(())
    }

    fn load_checkpoint(&self, me: &mut Replica, log: &Log) -> Result<(), Refusal> {
        require(!me.is_normal(), "In normal operation, a checkpoint only extends the log.")?;
        require(
            self.is_committed_by(log, me.view),
            "A checkpoint has only entries that were committed in this view or before.",
        )?;
        require(!me.log.contains(log), "A replica keeps a log that contains the checkpoint.")?;
        me.log = log.clone();
        Ok(())
    }

    fn install_log(&self, me: &mut Replica, log: &Log) -> Result<(), Refusal> {
        self.may_install(me, log)?;
        // Only the replica that has selected the log leads, and not a later disk in its place.
        let has_selected = !self.messages(me.view).logs.contains(log);
        me.prepared = has_selected.then(|| log.clone());
        me.log = log.clone();
        me.log_view = Some(me.view);
        Ok(())
    }

    fn may_install(&self, me: &Replica, log: &Log) -> Result<(), Refusal> {
        require(!me.is_normal(), "A replica replaces entries only during a view change.")?;
        let messages = self.messages(me.view);
        if messages.logs.contains(log) {
            return Ok(());
        }
        require(
            self.primary(me.view) == me.voter.replica && me.standing == Standing::Member,
            "A backup installs only the whole log of its view.",
        )?;
        require(
            messages.promises.iter().any(|best| self.may_select(me, best, log)),
            "A view begins with the greatest log that a majority of its members has promised.",
        )
    }

    /// Whether a primary may begin its view with `log`, if `best` is the greatest promise that it
    /// has received.
    fn may_select(&self, me: &Replica, best: &Promise, log: &Log) -> bool {
        let promises = &self.messages(me.view).promises;
        let received = |voter| {
            promises.iter().filter(move |its| its.from == voter && its.rank() <= best.rank())
        };
        let has_promised = |voter| received(voter).next().is_some();

        // The greatest log says whose promises count. Its last entry may be uncommitted, so either
        // its deciders or its members may be in charge. Any majorities of the two intersect.
        let has_quorum = is_majority(best.log.deciders(), has_promised)
            || is_majority(best.log.members(), has_promised);
        let may_lead = best.log.members().contains(&me.voter) && has_promised(me.voter);
        if !has_quorum || !may_lead || !best.log.counts(best.from) {
            return false;
        }
        if *log == best.log {
            return true;
        }

        // If all copies of an entry are corrupt, the primary drops it. That takes a proof that it
        // was never committed: the deciders that may have it are no majority.
        let Some(dropped) = best.log.prefixes().find(|entry| entry.parent() == Some(log)) else {
            return false;
        };
        let may_have_it = |voter| received(voter).all(|its| its.log.contains(dropped));
        !is_majority(dropped.deciders(), may_have_it)
    }

    // Changes of the members.

    fn replace_disk(&self, me: &mut Replica, disk: u64) {
        let voter = Voter { disk, ..me.voter };
        *me = Replica::blank(voter, Standing::Joining, self.empty_log.clone());
    }

    fn may_accept(&self, me: &Replica, prepared: &Log, voter: Voter) -> Result<(), Refusal> {
        require(
            self.messages(me.view).joins.contains(&voter) && voter.replica != me.voter.replica,
            "A primary accepts only another replica that knows the cluster and asks in this view.",
        )?;
        require(
            prepared.prefixes().all(|log| !log.members().contains(&voter)),
            "A disk joins only once.",
        )?;
        let mut uncommitted = prepared.prefixes().take_while(|log| !self.is_committed(log));
        require(
            uncommitted.all(|log| matches!(log.last(), Some((_, Entry::Request(_))))),
            "The members change one at a time.",
        )
    }

    fn become_member(&self, me: &mut Replica) -> Result<(), Refusal> {
        require(me.standing == Standing::Joining, "Only a new disk becomes a member.")?;
        require(me.knows_cluster(), "A disk that knows no cluster believes no message.")?;
        let naming = self.committed.iter().find(|(log, _)| log.members().contains(&me.voter));
        let (_, view) =
            naming.ok_or("A new disk votes only when the entry that names it is committed.")?;
        // The lost disk may have led any earlier view, and no view may begin twice.
        require(
            *view <= me.view,
            "A new disk does not vote in a view before the one that has committed its entry.",
        )?;
        me.standing = Standing::Member;
        Ok(())
    }

    fn leave(&self, me: &mut Replica) -> Result<(), Refusal> {
        // Until the entry after its removal is committed, a view change may still need its vote.
        let was_member = self.committed.keys().any(|log| log.counts(me.voter));
        require(
            was_member && !self.committed_log().counts(me.voter),
            "A replica stops only when an entry without its vote is committed.",
        )?;
        me.is_stopped = true;
        me.prepared = None;
        Ok(())
    }
}

/// A replica may give up its view at any time. Timeouts and votes only make that rare.
fn enter_view(me: &mut Replica, view: View) -> Result<(), Refusal> {
    require(view > me.view, "The view of a replica only grows.")?;
    me.view = view;
    me.prepared = None;
    Ok(())
}

/// A primary may have sent entries that its disk lacks, so it never leads the same view again.
fn restart(me: &mut Replica) {
    me.prepared = None;
    me.is_stopped = false;
}
