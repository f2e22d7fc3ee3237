//! Counts the interesting situations that a run reached. A fault that hits an idle cluster proves
//! little.

use std::fmt;

macro_rules! marks {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        /// A situation that a sweep should reach.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum CoverageMark {
            $($(#[$doc])* $name),*
        }

        impl CoverageMark {
            /// All marks, in the order of the counters.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// The name in reports and machine output.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text),*
                }
            }
        }
    };
}

marks! {
    /// A replica crashed.
    Crash = "crash";
    /// A replica crashed while a write was in flight.
    CrashWithWriteInFlight = "crash-with-write-in-flight";
    /// A replica crashed while its disk held an uncommitted operation.
    CrashHoldingUndecided = "crash-holding-undecided";
    /// A replica crashed within two suspicion timeouts of the last commit.
    CrashSoonAfterCommit = "crash-soon-after-commit";
    /// A replica crashed within two suspicion timeouts of the last commit, with a write in flight
    /// or an uncommitted operation.
    CrashAtWork = "crash-at-work";
    /// The primary of the newest view crashed.
    CrashOfPrimary = "crash-of-primary";
    /// A replica crashed after its promise to join a view and before it had the log of that view.
    CrashInViewChange = "crash-in-view-change";
    /// A replica crashed before it had sent anything since its last start.
    CrashInRecovery = "crash-in-recovery";
    /// All replicas were down at once.
    FullStop = "full-stop";
    /// A replica restarted.
    Restart = "restart";
    /// A client process was replaced by another.
    ClientCrash = "client-crash";
    /// A crash kept a write that was in flight.
    WriteKept = "write-kept";
    /// A crash lost a write that was in flight.
    WriteLost = "write-lost";
    /// A crash tore a write that was in flight.
    WriteTorn = "write-torn";
    /// A torn write left a slot of the log without an intact entry.
    TornEntry = "torn-entry";
    /// A torn write left a corrupt copy of the superblock.
    TornSuperblock = "torn-superblock";
    /// A write that a crash had lost reached the disk later.
    WriteLate = "write-late";
    /// A write failed.
    WriteFailed = "write-failed";
    /// A read failed.
    ReadFailed = "read-failed";
    /// A read returned bytes from another offset.
    ReadMisdirected = "read-misdirected";
    /// A sector was corrupted.
    SectorSpoiled = "sector-spoiled";
    /// A write was reported durable and was not.
    LyingWrite = "lying-write";
    /// A whole disk was lost.
    DiskWiped = "disk-wiped";
    /// A lost disk was replaced by a new one.
    DiskReplaced = "disk-replaced";
    /// A replica that distrusts its disk gave it a new identity.
    DiskRenewed = "disk-renewed";
    /// The run began with a single member, which was restored from a backup.
    ClusterRestored = "cluster-restored";
    /// A packet of another cluster reached a replica or a client.
    ForeignDelivered = "foreign-delivered";
    /// The log forked, and a replica had to keep operations that all others lacked.
    LogForked = "log-forked";
    /// An operator took the state from a disk that faults had damaged.
    DamagedDiskSalvaged = "damaged-disk-salvaged";
    /// The cluster accepted a new disk.
    ReplicaJoined = "replica-joined";
    /// The cluster removed a replica.
    ReplicaRemoved = "replica-removed";
    /// A replica joined the cluster again after its removal.
    ReplicaAdded = "replica-added";
    /// An entry was corrupted that was committed or acknowledged by its replica.
    AcknowledgedSpoiled = "acknowledged-spoiled";
    /// A copy of a superblock was corrupted.
    SuperblockSpoiled = "superblock-spoiled";
    /// A replica restarted with a corrupt entry.
    SpoiledReadBack = "spoiled-read-back";
    /// A corrupt entry was repaired.
    SpoiledRepaired = "spoiled-repaired";
    /// An entry was overwritten by another one.
    EntryReplaced = "entry-replaced";
    /// A network fault began.
    Partition = "partition";
    /// A network fault began while a replica had promised to join a view and did not have its log
    /// yet.
    PartitionInViewChange = "partition-in-view-change";
    /// A network fault began while an operation was uncommitted.
    PartitionWithUndecided = "partition-with-undecided";
    /// A view after the first one started.
    ViewStarted = "view-started";
    /// A primary that would stop handed over its view.
    ViewHandedOver = "view-handed-over";
    /// A view started with a log that keeps an uncommitted operation.
    SuffixKept = "suffix-kept";
    /// A view started with a log that lacks an entry on some disk.
    SuffixTruncated = "suffix-truncated";
    /// A view started although the one before never did.
    ViewSkipped = "view-skipped";
    /// A replica voted to leave a view.
    Vote = "vote";
    /// A replica acknowledged an entry of an older view.
    ReAcknowledged = "re-acknowledged";
    /// A later view committed an entry of an older view.
    CommittedInLaterView = "committed-in-later-view";
    /// A packet was delivered twice.
    DuplicateDelivered = "duplicate-delivered";
    /// A packet arrived that was sent before its receiver restarted.
    LateDelivered = "late-delivered";
    /// A packet arrived from a view older than the durable one of its receiver.
    OldViewDelivered = "old-view-delivered";
    /// A message of a view change arrived that was sent before its receiver restarted.
    LateViewChangeDelivered = "late-view-change-delivered";
    /// A client sent a request again.
    RequestRetried = "request-retried";
    /// A client sent its registration again.
    RegistrationRetried = "registration-retried";
    /// A backup forwarded a request.
    RequestForwarded = "request-forwarded";
    /// A primary answered a read without the log.
    ReadAnswered = "read-answered";
    /// A replica refused a request because it was overloaded.
    RequestRefused = "request-refused";
    /// A reply was sent again.
    RetryAnswered = "retry-answered";
    /// A reply was sent again in a later view than the first time.
    RetryAnsweredInLaterView = "retry-answered-in-later-view";
    /// A replica received operations that it lacked.
    GapRepaired = "gap-repaired";
    /// A replica received an entry that it had requested by checksum.
    EntryFetched = "entry-fetched";
    /// A session was evicted.
    SessionEvicted = "session-evicted";
    /// A superblock named a new checkpoint.
    CheckpointDurable = "checkpoint-durable";
    /// A crash interrupted the write of a checkpoint.
    CheckpointCutShort = "checkpoint-cut-short";
    /// A slot of the log was reused.
    SlotReused = "slot-reused";
    /// A replica restored a checkpoint from its own disk.
    StateRestored = "state-restored";
    /// A replica restored a checkpoint that it had fetched.
    StateTransferred = "state-transferred";
    /// The pipeline was full.
    PipelineFull = "pipeline-full";
    /// A link or a disk stayed broken while the cluster had to make progress.
    LastingFailure = "lasting-failure";
    /// A replica with a wrong state made a checkpoint of it durable.
    WrongCheckpoint = "wrong-checkpoint";
}

const COUNT: usize = CoverageMark::ALL.len();

/// How often each situation occurred.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Coverage([u64; COUNT]);

impl Default for Coverage {
    fn default() -> Self {
        Self([0; COUNT])
    }
}

impl Coverage {
    /// Counts one occurrence of `mark`.
    pub const fn count(&mut self, mark: CoverageMark) {
        self.add(mark, 1);
    }

    /// Counts `more` occurrences of `mark`.
    pub const fn add(&mut self, mark: CoverageMark, more: u64) {
        self.0[mark as usize] = self.0[mark as usize].saturating_add(more);
    }

    /// Counts the marks whose condition holds.
    pub fn count_all<const N: usize>(&mut self, marks: [(CoverageMark, bool); N]) {
        for (mark, holds) in marks {
            self.add(mark, u64::from(holds));
        }
    }

    /// How often `mark` occurred.
    #[must_use]
    pub const fn of(&self, mark: CoverageMark) -> u64 {
        self.0[mark as usize]
    }

    /// The counters by name, for reports.
    #[must_use]
    pub fn report(&self) -> protosim_engine::run::Coverage {
        protosim_engine::run::Coverage::new(self.iter().map(|(mark, count)| (mark.name(), count)))
    }

    /// All marks with their counts, zeros included.
    pub fn iter(&self) -> impl Iterator<Item = (CoverageMark, u64)> + '_ {
        CoverageMark::ALL.iter().copied().zip(self.0)
    }
}

impl fmt::Debug for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let met = self.iter().filter(|(_, count)| *count > 0);
        formatter.debug_map().entries(met.map(|(mark, count)| (mark.name(), count))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        for (index, one) in CoverageMark::ALL.iter().enumerate() {
            assert!(CoverageMark::ALL[..index].iter().all(|other| other.name() != one.name()));
        }
    }
}
