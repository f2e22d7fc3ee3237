//! Logs, and the members that decide on their entries.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::iter::successors;
use std::sync::Arc;

/// The number of a view.
pub type View = u64;

/// A replica with one particular disk. When it loses that disk, it becomes another voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Voter {
    /// The index of the replica.
    pub replica: usize,
    /// The identity of the disk.
    pub disk: u64,
}

/// The content of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    /// Leaves the members as they are. The number stands for the request.
    Request(u128),
    /// Makes this voter a member. It replaces the old disk of its replica, or takes a vacant place.
    Join(Voter),
    /// Removes the replica with this index.
    Remove(usize),
}

/// A sequence of entries, which also stands for its last entry.
///
/// As in `vsr-core`, a hash chain links the entries. So two logs with the same last entry are equal.
#[derive(Clone)]
pub struct Log(Arc<Head>);

struct Head {
    length: u64,
    hash: u64,
    /// The rest of the log, and the last entry with the view that has prepared it.
    last: Option<(Log, View, Entry)>,
    members: Arc<BTreeSet<Voter>>,
}

impl Log {
    /// The log with which a cluster of these members begins.
    #[must_use]
    pub fn empty(members: BTreeSet<Voter>) -> Self {
        Self(Arc::new(Head { length: 0, hash: 0, last: None, members: Arc::new(members) }))
    }

    /// This log with one more entry, which the primary of `view` has prepared.
    #[must_use]
    pub fn with(&self, view: View, entry: Entry) -> Self {
        let mut members = Arc::clone(&self.0.members);
        if let Entry::Join(Voter { replica, .. }) | Entry::Remove(replica) = entry {
            Arc::make_mut(&mut members).retain(|member| member.replica != replica);
        }
        if let Entry::Join(voter) = entry {
            Arc::make_mut(&mut members).insert(voter);
        }
        #[expect(clippy::disallowed_types, reason = "the hash only tells logs apart")]
        let mut hasher = std::hash::DefaultHasher::new();
        (self, view, entry).hash(&mut hasher);
        let length = self.length() + 1;
        let hash = hasher.finish();
        Self(Arc::new(Head { length, hash, last: Some((self.clone(), view, entry)), members }))
    }

    /// The number of entries, which the paper calls the op-number.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.0.length
    }

    /// The last entry, and the view that has prepared it.
    #[must_use]
    pub fn last(&self) -> Option<(View, Entry)> {
        self.0.last.as_ref().map(|(_, view, entry)| (*view, *entry))
    }

    /// This log without its last entry.
    #[must_use]
    pub fn parent(&self) -> Option<&Self> {
        self.0.last.as_ref().map(|(parent, ..)| parent)
    }

    /// This log and all its prefixes, the longest first.
    pub fn prefixes(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |log| log.parent())
    }

    /// Whether `prefix` is this log or a prefix of it.
    #[must_use]
    pub fn contains(&self, prefix: &Self) -> bool {
        self.prefixes().find(|own| own.length() <= prefix.length()) == Some(prefix)
    }

    /// The longest log that both contain.
    #[must_use]
    pub fn common_prefix(&self, other: &Self) -> &Self {
        let mut other = other;
        for own in self.prefixes() {
            other = other.prefixes().find(|its| its.length() <= own.length()).unwrap_or(other);
            if own == other {
                return own;
            }
        }
        unreachable!("all logs begin with the empty one")
    }

    /// The voters that decide on the next entry.
    #[must_use]
    pub fn members(&self) -> &BTreeSet<Voter> {
        &self.0.members
    }

    /// Whether the last entry adds or removes a replica, rather than replacing its disk.
    #[must_use]
    pub fn resizes(&self) -> bool {
        self.parent().is_some_and(|parent| parent.members().len() != self.members().len())
    }

    /// The voters that decide on the last entry.
    ///
    /// The old members decide on a change of their number. A replaced disk does not decide on its
    /// own replacement, so a quorum of the other replicas has that entry when it is committed.
    #[must_use]
    pub fn deciders(&self) -> &BTreeSet<Voter> {
        self.parent().filter(|_| self.resizes()).unwrap_or(self).members()
    }

    /// Whether `voter` decides on the last entry or on the next one.
    #[must_use]
    pub fn counts(&self, voter: Voter) -> bool {
        self.deciders().contains(&voter) || self.members().contains(&voter)
    }
}

/// Whether more than half of the `voters` agree.
pub(crate) fn is_majority(voters: &BTreeSet<Voter>, agrees: impl Fn(Voter) -> bool) -> bool {
    2 * voters.iter().filter(|voter| agrees(**voter)).count() > voters.len()
}

// The rest of this file is plumbing.

impl Ord for Log {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.length, self.0.hash).cmp(&(other.0.length, other.0.hash))
    }
}

impl PartialOrd for Log {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Log {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Log {}

impl Hash for Log {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash.hash(state);
    }
}

impl Drop for Head {
    /// Dropping a long log by recursion would overflow the stack.
    fn drop(&mut self) {
        while let Some((parent, ..)) = self.last.take() {
            self.last = Arc::into_inner(parent.0).and_then(|mut head| head.last.take());
        }
    }
}

/// Shows the last three entries, each as `op.view`, such as `[1.0, 2.1 remove r2]`.
impl fmt::Debug for Log {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries = Vec::new();
        for log in self.prefixes().take(3) {
            let Some((view, entry)) = log.last() else { break };
            let change = match entry {
                Entry::Request(_) => String::new(),
                Entry::Join(voter) => format!(" join r{}", voter.replica),
                Entry::Remove(replica) => format!(" remove r{replica}"),
            };
            entries.insert(0, format!("{}.{view}{change}", log.length()));
        }
        let omitted = if self.length() > 3 { "..., " } else { "" };
        write!(formatter, "[{omitted}{}]", entries.join(", "))
    }
}
