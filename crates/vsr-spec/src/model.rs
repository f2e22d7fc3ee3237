//! The actions that a model checker tries, and the bounds that keep the number of states finite.

use std::sync::Arc;

use crate::action::Action;
use crate::cluster::{Cluster, Standing};
use crate::log::{Entry, View};

/// How much may still happen to a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bounds {
    /// The greatest view.
    pub view: View,
    /// The number of entries that primaries prepare, in all views together.
    pub entries: u8,
    /// How many of the `entries` remove a replica.
    pub removals: u8,
    /// The number of disks that are lost.
    pub lost_disks: u8,
}

/// A cluster, and what is left of its bounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The state of the specification.
    pub cluster: Cluster,
    /// What may still happen.
    pub left: Bounds,
}

impl State {
    /// Each action that may be possible, with the index of its replica.
    pub fn actions(&self) -> impl Iterator<Item = (usize, Action)> {
        (0..self.cluster.replicas.len()).flat_map(|index| {
            let actions = self.cluster.candidates(index, self.left.view);
            actions.into_iter().map(move |action| (index, action))
        })
    }

    /// The state after an action. `None` if the specification or a bound does not allow it.
    #[must_use]
    pub fn after(&self, index: usize, action: &Action) -> Option<Self> {
        let mut left = self.left;
        if let Action::Prepare(log) = action {
            left.entries = left.entries.checked_sub(1)?;
            if let Some((_, Entry::Remove(_))) = log.last() {
                left.removals = left.removals.checked_sub(1)?;
            }
        }
        if let Action::ReplaceDisk(_) = action {
            left.lost_disks = left.lost_disks.checked_sub(1)?;
        }
        let mut next = Self { cluster: self.cluster.clone(), left };
        next.cluster.step(index, action).ok()?;
        next.drop_useless_messages();
        Some(next)
    }

    /// Merges states that differ only in messages that no action can use any more.
    fn drop_useless_messages(&mut self) {
        let cluster = &mut self.cluster;
        for view in 0..=self.left.view {
            // Only the primary of a view reads these messages. With a new disk, it would start over.
            let primary = cluster.replica(cluster.primary(view));
            let has_begun = primary.view > view || primary.log_view == Some(view);
            let has_ended = has_begun && (primary.view > view || primary.prepared.is_none());
            let Some(messages) = cluster.network.get_mut(&view) else { continue };
            if has_begun && self.left.lost_disks == 0 && !messages.promises.is_empty() {
                Arc::make_mut(messages).promises.clear();
            }
            if has_ended && self.left.lost_disks == 0 {
                let messages = Arc::make_mut(messages);
                messages.acknowledgements.clear();
                messages.joins.clear();
            }
        }
    }
}

impl Cluster {
    /// The actions of a replica that might change something, if no view exceeds `last_view`.
    /// [`Cluster::step`] decides which of them are allowed.
    pub(crate) fn candidates(&self, index: usize, last_view: View) -> Vec<Action> {
        let me = self.replica(index);
        let messages = self.messages(me.view);
        let mut actions = Vec::new();

        if me.is_normal() {
            let longer = messages.logs.iter().filter(|log| log.length() > me.log.length());
            actions.extend(longer.cloned().map(Action::Append));
        } else {
            let mut logs = messages.logs.clone();
            if self.primary(me.view) == index {
                logs.extend(messages.promises.iter().flat_map(|its| its.log.prefixes().cloned()));
            }
            // The greatest log comes first, because a recovery takes the first possible action.
            actions.extend(logs.iter().rev().cloned().map(Action::InstallLog));
            logs.retain(|log| !log.contains(&me.log));
            actions.extend(logs.into_iter().map(Action::Truncate));
            let unknown = self.committed.keys().filter(|log| !me.log.contains(log));
            actions.extend(unknown.cloned().map(Action::LoadCheckpoint));
        }

        if let Some(prepared) = &me.prepared {
            let open = prepared.prefixes().take_while(|log| !self.is_committed_by(log, me.view));
            actions.extend(open.last().cloned().map(Action::Commit));
            let joins = messages.joins.iter().copied().map(Entry::Join);
            let removals = prepared.members().iter().map(|member| Entry::Remove(member.replica));
            // The number makes each request of a view differ from all others.
            let request = Entry::Request(messages.logs.len() as u128);
            let entries = joins.chain([request]).chain(removals);
            actions.extend(entries.map(|entry| Action::Prepare(prepared.with(me.view, entry))));
        }
        if me.prepared.is_some() || me.is_stopped {
            actions.push(Action::Restart);
        }

        actions.extend((me.view + 1..=last_view).map(Action::EnterView));
        actions.push(Action::ReplaceDisk(me.voter.disk + 1));
        if me.standing == Standing::Joining {
            actions.push(Action::BecomeMember);
        }
        actions.push(Action::Leave);
        actions
    }
}
