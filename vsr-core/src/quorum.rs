//! Quorum sizes and sets of replicas. Only this file counts votes.

use crate::number::{REPLICA_COUNT_MAX, ReplicaIndex};

/// The quorums of some members.
///
/// Both phases need a majority, `n / 2 + 1`, so n members survive `(n - 1) / 2` crashes. The
/// constructor checks that all quorums intersect as the protocol requires (VR Revisited 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    members: ReplicaSet,
    replication: u8,
    view_change: u8,
    nack: u8,
}

impl Quorums {
    /// The quorums of a cluster of `replica_count` replicas.
    ///
    /// # Panics
    ///
    /// When `replica_count` is 0 or above [`REPLICA_COUNT_MAX`].
    #[inline]
    #[must_use]
    pub const fn of(replica_count: u8) -> Self {
        assert!(replica_count > 0);
        assert!(replica_count <= REPLICA_COUNT_MAX);
        Self::among(ReplicaSet::first(replica_count))
    }

    /// The quorums among `members`.
    #[inline]
    #[must_use]
    pub const fn among(members: ReplicaSet) -> Self {
        let count = members.count();
        let majority = count / 2 + 1;
        let quorums = Self {
            members,
            replication: majority,
            view_change: majority,
            nack: count + 1 - majority,
        };
        // The next view learns of every committed operation.
        assert!(quorums.replication + quorums.view_change > count);
        // Two view changes to one view are impossible.
        assert!(2 * quorums.view_change > count);
        // A committed operation never gets enough nacks.
        assert!(quorums.nack + quorums.replication > count);
        quorums
    }

    /// The replicas that have a vote.
    #[inline]
    #[must_use]
    pub const fn members(&self) -> ReplicaSet {
        self.members
    }

    /// The number of members.
    #[inline]
    #[must_use]
    pub const fn replica_count(&self) -> u8 {
        self.members.count()
    }

    /// The number of replicas that must have an operation durably before it is committed, including
    /// the primary.
    #[inline]
    #[must_use]
    pub const fn replication(&self) -> u8 {
        self.replication
    }

    /// The number of votes to leave a view, and of promises to start the next one.
    #[inline]
    #[must_use]
    pub const fn view_change(&self) -> u8 {
        self.view_change
    }

    /// The number of nacks that prove that an operation was never committed.
    #[inline]
    #[must_use]
    pub const fn nack(&self) -> u8 {
        self.nack
    }

    /// Whether `set` can commit.
    #[inline]
    #[must_use]
    pub const fn is_replication_quorum(&self, set: ReplicaSet) -> bool {
        set.both(self.members).count() >= self.replication
    }

    /// Whether `set` can change the view.
    #[inline]
    #[must_use]
    pub const fn is_view_change_quorum(&self, set: ReplicaSet) -> bool {
        set.both(self.members).count() >= self.view_change
    }

    /// Whether the nacks of `set` prove that an operation was never committed.
    #[inline]
    #[must_use]
    pub const fn is_nack_quorum(&self, set: ReplicaSet) -> bool {
        set.both(self.members).count() >= self.nack
    }

    /// The greatest value that a replication quorum has reached, if each replica has one.
    #[must_use]
    pub fn reached<T: Copy + Default + Ord>(&self, mut of: [T; REPLICA_COUNT_MAX as usize]) -> T {
        for (replica, value) in (0..REPLICA_COUNT_MAX).map(ReplicaIndex::new).zip(&mut of) {
            if !self.members.contains(replica) {
                *value = T::default();
            }
        }
        of.sort_unstable_by(|one, other| other.cmp(one));
        of[usize::from(self.replication) - 1]
    }

    /// The number of replicas that may crash (f).
    #[inline]
    #[must_use]
    pub const fn tolerated(&self) -> u8 {
        self.replica_count() - self.view_change
    }
}

/// A bit set of the replicas of one cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaSet(u8);

impl ReplicaSet {
    /// The empty set.
    pub const EMPTY: Self = Self(0);

    /// The first `count` replicas.
    #[inline]
    #[must_use]
    pub const fn first(count: u8) -> Self {
        Self((1 << count) - 1)
    }

    /// The replicas that `fits` accepts.
    pub fn of(fits: impl Fn(ReplicaIndex) -> bool) -> Self {
        let mut set = Self::EMPTY;
        for replica in (0..REPLICA_COUNT_MAX).map(ReplicaIndex::new).filter(|it| fits(*it)) {
            set.insert(replica);
        }
        set
    }

    /// The set with one bit for each replica. `None` if a bit is set for no replica.
    #[inline]
    #[must_use]
    pub const fn from_bits(bits: u8) -> Option<Self> {
        if bits >> REPLICA_COUNT_MAX == 0 { Some(Self(bits)) } else { None }
    }

    /// One bit for each replica.
    #[inline]
    #[must_use]
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// The replicas in both sets.
    #[inline]
    #[must_use]
    pub const fn both(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The replicas in either set.
    #[inline]
    #[must_use]
    pub const fn either(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The replicas that are not in `other`.
    #[inline]
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Adds `replica`. Returns whether it was new.
    pub const fn insert(&mut self, replica: ReplicaIndex) -> bool {
        let bit = 1 << replica.get();
        let is_new = self.0 & bit == 0;
        self.0 |= bit;
        is_new
    }

    /// Removes `replica`.
    pub const fn remove(&mut self, replica: ReplicaIndex) {
        self.0 &= !(1 << replica.get());
    }

    /// Whether the set contains `replica`.
    #[inline]
    #[must_use]
    pub const fn contains(self, replica: ReplicaIndex) -> bool {
        self.0 & (1 << replica.get()) != 0
    }

    /// The replicas in their order.
    pub fn iter(self) -> impl Iterator<Item = ReplicaIndex> {
        (0..REPLICA_COUNT_MAX).map(ReplicaIndex::new).filter(move |it| self.contains(*it))
    }

    /// The number of replicas in the set.
    #[inline]
    #[must_use]
    pub const fn count(self) -> u8 {
        // The set has at most eight bits.
        self.0.count_ones().to_le_bytes()[0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All subsets of `replica_count` replicas with `size` members, as bit masks.
    fn subsets(replica_count: u8, size: u8) -> impl Iterator<Item = u16> + Clone {
        (0..1u16 << replica_count).filter(move |set| set.count_ones() == u32::from(size))
    }

    #[test]
    fn quorums_that_must_intersect_do() {
        for replica_count in 1..=REPLICA_COUNT_MAX {
            let quorums = Quorums::of(replica_count);
            for change in subsets(replica_count, quorums.view_change()) {
                for commit in subsets(replica_count, quorums.replication()) {
                    assert_ne!(change & commit, 0, "a view change misses a commit");
                }
                for other in subsets(replica_count, quorums.view_change()) {
                    assert_ne!(change & other, 0, "two view changes to one view");
                }
            }
            for nack in subsets(replica_count, quorums.nack()) {
                for commit in subsets(replica_count, quorums.replication()) {
                    assert_ne!(nack & commit, 0, "a committed operation gets a nack quorum");
                }
            }
        }
        // Any smaller size would allow two disjoint sets.
    }

    #[test]
    fn sizes_are_majorities() {
        let table: [(u8, u8, u8, u8); 7] = [
            (1, 1, 1, 0),
            (2, 2, 1, 0),
            (3, 2, 2, 1),
            (4, 3, 2, 1),
            (5, 3, 3, 2),
            (6, 4, 3, 2),
            (7, 4, 4, 3),
        ];
        for (replica_count, majority, nack, tolerated) in table {
            let quorums = Quorums::of(replica_count);
            assert_eq!(quorums.replication(), majority);
            assert_eq!(quorums.view_change(), majority);
            assert_eq!(quorums.nack(), nack);
            assert_eq!(quorums.tolerated(), tolerated);
        }
        // Rounding down would break the intersection in clusters of even size.
    }

    /// Two configurations that differ in one member. A view that begins with either of them learns
    /// of all operations that the other one has committed.
    #[test]
    fn quorums_intersect_while_one_member_changes() {
        let members = |bits: u16| {
            let bits = u8::try_from(bits).expect("at most seven replicas");
            ReplicaSet::from_bits(bits).expect("as before")
        };
        let all = 1..1u16 << REPLICA_COUNT_MAX;
        for large in all.clone().map(members).filter(|large| large.count() > 1) {
            for removed in (0..REPLICA_COUNT_MAX).map(ReplicaIndex::new) {
                let mut small = large;
                small.remove(removed);
                let (large, small) = (Quorums::among(large), Quorums::among(small));
                for set in all.clone().map(members).filter(|set| small.is_view_change_quorum(*set))
                {
                    let others = ReplicaSet::first(REPLICA_COUNT_MAX).without(set);
                    assert!(!large.is_replication_quorum(others), "a view change misses a commit");
                }
            }
        }
        // Adding or removing two members at once would break this.
    }

    #[test]
    fn value_counts_when_a_majority_of_the_members_has_it() {
        let mut members = ReplicaSet::first(5);
        members.remove(ReplicaIndex::new(0));
        assert_eq!(Quorums::among(members).reached([9, 3, 4, 5, 6, 0, 0]), 4);
        assert_eq!(Quorums::of(5).reached([9, 3, 4, 5, 6, 0, 0]), 5);
    }

    #[test]
    fn set_counts_each_replica_once() {
        let mut set = ReplicaSet::EMPTY;
        assert!(set.insert(ReplicaIndex::new(3)));
        assert!(!set.insert(ReplicaIndex::new(3)));
        assert_eq!(set.count(), 1);
        assert!(set.contains(ReplicaIndex::new(3)));
        set.remove(ReplicaIndex::new(3));
        assert_eq!(set, ReplicaSet::EMPTY);
        // Counting messages instead of replicas would commit after two acknowledgements of one
        // backup.
    }
}
