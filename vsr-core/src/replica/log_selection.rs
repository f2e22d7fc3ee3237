//! Selects the log of a new view from the promises (VR Revisited 4.2, step 3), even if entries are
//! corrupt.
//!
//! As in the paper, the greatest log view wins, then the greatest op. But the primary cannot keep
//! an entry that no promise has intact. If a quorum of nacks proves that the entry was never
//! committed, the primary truncates the log before it. Otherwise it waits for more promises.
//! [`is_nack`] defines which promises count as nacks.
//!
//! Deviation: the paper does not consider corrupt logs.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::configuration::Configuration;
use crate::header::Header;
use crate::message::DoViewChange;
use crate::number::{ClusterId, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use crate::quorum::{Quorums, ReplicaSet};

/// The result of the selection.
#[expect(clippy::large_enum_variant, reason = "few values exist at a time, and none is kept")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    /// More promises are needed.
    Wait,
    /// All replicas have promised, and an entry that may have been committed is lost.
    Lost,
    /// The log of the view is selected.
    Log(SelectedLog),
}

/// The log with which a new view starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SelectedLog {
    /// The replica that supplies the selected log.
    pub(super) from: ReplicaIndex,
    /// The head of the selected log.
    pub(super) op: OpNumber,
    /// The known commit number.
    pub(super) commit: OpNumber,
    /// The last headers of the selected log. If all headers of the promise are truncated, this is
    /// the first of those. Its parent identifies the head, whose header can be fetched then.
    pub(super) headers: Vec<Header>,
    /// The root of the selected log. Without a cluster, no replica has the log of any view yet.
    pub(super) root: Header,
}

/// An entry that needs nacks.
struct EntryInfo {
    /// The replicas that may have committed the entry.
    quorums: Quorums,
    op: OpNumber,
    /// `None` for the entry after the selected log, whose header is unknown.
    checksum: Option<Checksum>,
    /// The view that first prepared the entry.
    view: ViewNumber,
}

/// The promise of each replica.
type Promised = [Option<Arc<DoViewChange>>; REPLICA_COUNT_MAX as usize];

type Received<'a> = (ReplicaIndex, &'a Arc<DoViewChange>);

/// Compares logs: a log, even if it is empty, is greater than none.
fn rank(promise: &DoViewChange) -> (bool, ViewNumber, OpNumber) {
    (!promise.root.cluster.is_none(), promise.log_view, promise.op)
}

/// The header of the last entry in the greatest log, or its root.
fn greatest_head(promises: &Promised) -> Header {
    let best = promises.iter().flatten().max_by_key(|promise| rank(promise));
    let head = best.map(|best| *best.headers.last().unwrap_or(&best.root));
    head.unwrap_or_else(|| Header::root(ClusterId::NONE))
}

/// The promises that count. `None` if they are no quorum, or if `me` cannot lead.
///
/// The greatest log names the members and their disks. Other promises do not count: see
/// [`membership`](super::membership).
pub(super) fn of_members(
    promises: &Promised,
    configuration: &Configuration,
    me: ReplicaIndex,
) -> Option<Promised> {
    let mut counted = promises.clone();
    loop {
        let head = greatest_head(&counted);
        let (before, after) = (configuration.quorums_at(&head), configuration.quorums_after(&head));
        let members = before.members().either(after.members());
        let is_member = |replica: ReplicaIndex, promise: &DoViewChange| {
            head.names(replica, promise.disk) && members.contains(replica)
        };
        let mut has_others = false;
        for (replica, promise) in (0..REPLICA_COUNT_MAX).map(ReplicaIndex::new).zip(&mut counted) {
            has_others |= promise.take_if(|promise| !is_member(replica, promise)).is_some();
        }
        if !has_others {
            let senders = ReplicaSet::of(|replica| counted[replica.index()].is_some());
            let can_lead = senders.both(after.members()).contains(me);
            return (can_lead && configuration.is_view_quorum(&head, senders)).then_some(counted);
        }
    }
}

/// Selects a log from `promises`, indexed by sender. They must be a view-change quorum.
pub(super) fn select(promises: &Promised, configuration: &Configuration) -> Selection {
    let received = || {
        promises.iter().zip(0..).filter_map(|(promise, index)| {
            promise.as_ref().map(|promise| (ReplicaIndex::new(index), promise))
        })
    };
    let Some(best) = received().max_by_key(|(_, promise)| rank(promise)) else {
        return Selection::Wait;
    };
    let head = greatest_head(promises);
    let (before, after) = (configuration.quorums_at(&head), configuration.quorums_after(&head));
    let missing = ReplicaSet::of(|replica| promises[replica.index()].is_none());
    let undecided = if before.members().either(after.members()).both(missing) == ReplicaSet::EMPTY {
        Selection::Lost
    } else {
        Selection::Wait
    };
    let commit = received().map(|(_, promise)| promise.commit).max().unwrap_or_default();
    let commit = commit.max(best.1.op.minus(u64::from(configuration.pipeline_max)));
    let commit = commit.max(committed_by_change(&best.1.headers, best.1.op));
    if commit > best.1.op {
        // The replica that has the entry has not promised yet.
        return undecided;
    }
    let has_nack_quorum = |entry: &EntryInfo| {
        let mut nacks = ReplicaSet::EMPTY;
        received().filter(|(_, promise)| is_nack(promise, entry)).for_each(|(from, _)| {
            nacks.insert(from);
        });
        entry.quorums.is_nack_quorum(nacks)
    };
    for header in best.1.headers.iter().filter(|header| header.op > commit) {
        if received().any(|(_, promise)| has_intact(promise, header)) {
            continue;
        }
        let entry = EntryInfo {
            quorums: configuration.quorums_at(header),
            op: header.op,
            checksum: Some(header.checksum),
            view: header.view,
        };
        if !has_nack_quorum(&entry) {
            return undecided;
        }
        return Selection::Log(truncate_before(best, header, commit));
    }
    // A replica that lost the end of this log may have acknowledged more of it.
    let (op, view) = (best.1.op.next(), best.1.log_view);
    let next = EntryInfo { quorums: after, op, checksum: None, view };
    if !has_nack_quorum(&next) {
        return undecided;
    }
    let (headers, root) = (best.1.headers.to_vec(), best.1.root);
    Selection::Log(SelectedLog { from: best.0, op: best.1.op, commit, headers, root })
}

/// The last entry of a log that must be committed because the members have changed.
pub(super) fn committed_by_change(headers: &[Header], op: OpNumber) -> OpNumber {
    let last = headers.iter().rfind(|header| header.changes_members()).map(|header| header.op);
    last.map_or(OpNumber::ZERO, |last| if last < op { last } else { last.minus(1) })
}

/// The log of `best` before `first`.
fn truncate_before(best: Received<'_>, first: &Header, commit: OpNumber) -> SelectedLog {
    let (from, promise) = best;
    let op = first.op.minus(1);
    let mut headers: Vec<Header> =
        promise.headers.iter().copied().filter(|header| header.op < first.op).collect();
    if headers.is_empty() && op > OpNumber::ZERO {
        headers.push(*first);
    }
    SelectedLog { from, op, commit, headers, root: promise.root }
}

/// Whether the sender has an intact copy of the entry.
fn has_intact(promise: &DoViewChange, header: &Header) -> bool {
    let places = promise.headers.iter().zip(0..);
    places
        .filter(|(own, _)| own.op == header.op)
        .any(|(own, place)| own.checksum == header.checksum && promise.spoiled >> place & 1 == 0)
}

/// Whether the promise is a nack: it proves that its sender did not help to commit the entry.
///
/// If the sender's log view is older than the entry, the sender never acknowledged the entry. If
/// its log view is that of the entry or later, a committed entry would be in its log. So it is a
/// nack if the log lacks the entry.
fn is_nack(promise: &DoViewChange, entry: &EntryInfo) -> bool {
    if entry.view > promise.log_view {
        return true;
    }
    if entry.op > promise.op {
        return entry.op > promise.reach;
    }
    let own = promise.headers.iter().find(|own| own.op == entry.op);
    own.is_some_and(|own| entry.checksum.is_some_and(|checksum| own.checksum != checksum))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number::DiskId;
    use alloc::vec;

    const PIPELINE: u32 = 4;

    /// A chain of entries that were prepared in these views.
    fn chain(views: &[u64]) -> Vec<Header> {
        let mut headers = vec![Header::root(ClusterId::new(1))];
        for view in views {
            let last = headers[headers.len() - 1];
            let mut header = Header { parent: last.checksum, op: last.op.next(), ..last };
            header.view = ViewNumber::new(*view);
            header.seal();
            headers.push(header);
        }
        headers
    }

    /// A promise for the log of `log_view`, with the first `op` entries of `chain`. The entries in
    /// `spoiled` are corrupt.
    fn promise(
        log_view: u64,
        chain: &[Header],
        op: usize,
        spoiled: &[usize],
    ) -> Option<Arc<DoViewChange>> {
        let first = (op + 1).saturating_sub(PIPELINE as usize).max(1);
        let bits = spoiled.iter().map(|op| 1 << (op - first));
        Some(Arc::new(DoViewChange {
            timelines: crate::timeline::Timelines::default(),
            log_view: ViewNumber::new(log_view),
            op: OpNumber::new(op as u64),
            commit: OpNumber::ZERO,
            checkpoint: OpNumber::ZERO,
            spoiled: bits.fold(0, |all, bit| all | bit),
            reach: OpNumber::new(op as u64),
            headers: chain[first..=op].into(),
            disk: DiskId::new(1),
            root: chain[0],
        }))
    }

    fn with_uncertain_head(
        promise: Option<Arc<DoViewChange>>,
        reach: u64,
    ) -> Option<Arc<DoViewChange>> {
        let promise = promise.as_deref()?.clone();
        Some(Arc::new(DoViewChange { reach: OpNumber::new(reach), ..promise }))
    }

    /// The head of the selected log. `Err` states whether entries are lost.
    fn head(promises: &[Option<Arc<DoViewChange>>]) -> Result<u64, bool> {
        let count = u8::try_from(promises.len()).unwrap();
        let configuration = Configuration { pipeline_max: PIPELINE, ..Configuration::of(count) };
        let mut all = Promised::default();
        all[..promises.len()].clone_from_slice(promises);
        match select(&all, &configuration) {
            Selection::Log(selected) => {
                let is_head_identified = match selected.headers.as_slice() {
                    [] => selected.op == OpNumber::ZERO,
                    [truncated] if truncated.op == selected.op.next() => true,
                    [.., last] => last.op == selected.op,
                };
                assert!(is_head_identified);
                Ok(selected.op.get())
            }
            Selection::Wait => Err(false),
            Selection::Lost => Err(true),
        }
    }

    #[test]
    fn greatest_log_view_wins_then_greatest_op() {
        let old = chain(&[0, 0, 0]);
        let new = chain(&[0, 1]);
        assert_eq!(head(&[promise(0, &old, 3, &[]), promise(1, &new, 2, &[]), None]), Ok(2));
        assert_eq!(head(&[promise(1, &new, 1, &[]), promise(1, &new, 2, &[]), None]), Ok(2));
    }

    #[test]
    fn entry_with_one_intact_copy_is_kept() {
        let log = chain(&[0, 0]);
        assert_eq!(head(&[promise(0, &log, 2, &[2]), promise(0, &log, 2, &[]), None]), Ok(2));
    }

    /// r0 and r2 may have committed the entry. The nack of r1 alone is not enough.
    #[test]
    fn missing_entry_with_too_few_nacks_blocks_the_selection() {
        let log = chain(&[0, 0]);
        let spoiled = || promise(0, &log, 2, &[2]);
        assert_eq!(head(&[spoiled(), promise(0, &log, 1, &[]), None]), Err(false));
        assert_eq!(head(&[spoiled(), promise(0, &log, 1, &[]), promise(0, &log, 2, &[])]), Ok(2));
        assert_eq!(head(&[spoiled(), promise(0, &log, 1, &[]), spoiled()]), Err(true));
        // Truncation after one nack would lose an acknowledged operation.
    }

    #[test]
    fn missing_entry_with_a_nack_quorum_is_truncated() {
        let log = chain(&[0, 0, 0]);
        let short = || promise(0, &log, 1, &[]);
        assert_eq!(head(&[promise(0, &log, 3, &[2]), short(), short()]), Ok(1));
        let five = [promise(0, &log, 3, &[3]), short(), short(), short(), None];
        assert_eq!(head(&five), Ok(2));
        let four = [promise(0, &log, 3, &[3]), short(), short(), None];
        assert_eq!(head(&four), Ok(2));
    }

    /// A replica that was never in view 1 has not acknowledged an entry of view 1.
    #[test]
    fn log_that_lacks_the_entry_is_a_nack() {
        let log = chain(&[0, 1]);
        let spoiled = || promise(1, &log, 2, &[2]);
        let older = || promise(0, &log, 1, &[]);
        assert_eq!(head(&[spoiled(), older(), older()]), Ok(1));
        // The entry of view 0 is also in the log of view 2. r1 and r2 have the log of view 1, which
        // lacks it.
        let kept = chain(&[0, 0]);
        let between = || promise(1, &kept, 1, &[]);
        assert_eq!(head(&[promise(2, &kept, 2, &[2]), between(), between()]), Ok(1));
        // A log that contains the entry, corrupt or not, gives no nack.
        let holder = promise(0, &kept, 2, &[2]);
        assert_eq!(head(&[promise(2, &kept, 2, &[2]), between(), holder]), Err(true));
    }

    /// Entries more than a pipeline below any head are committed. A promise that omits them gives
    /// no nack.
    #[test]
    fn omitted_header_is_no_nack() {
        let lost = chain(&[0, 0]);
        let long = chain(&[0, 0, 1, 1, 1, 1, 1]);
        let goes_on = || promise(1, &long, 7, &[]);
        assert_eq!(head(&[promise(2, &lost, 2, &[2]), goes_on(), goes_on()]), Err(true));
    }

    /// r0 does not know the end of its log. It may have acknowledged operation 2, like one other
    /// replica.
    #[test]
    fn uncertain_head_sends_no_nacks_up_to_its_reach() {
        let log = chain(&[0, 0]);
        let short = || promise(0, &log, 1, &[]);
        let uncertain = || with_uncertain_head(short(), 3);
        assert_eq!(head(&[uncertain(), short(), None]), Err(false));
        assert_eq!(head(&[uncertain(), short(), short()]), Ok(1));
        assert_eq!(head(&[uncertain(), uncertain(), short()]), Err(true));
        assert_eq!(head(&[uncertain(), promise(0, &log, 2, &[]), short()]), Ok(2));
        // The uncertain range ends at operation 2 here, and another replica has that operation.
        assert_eq!(head(&[with_uncertain_head(short(), 2), promise(0, &log, 2, &[]), None]), Ok(2));
        // A log of a later view makes the uncertain head irrelevant.
        let later = chain(&[0, 1]);
        assert_eq!(head(&[uncertain(), promise(1, &later, 2, &[]), None]), Ok(2));
        // If the uncertain replica counted as a nack, the last acknowledged operation would be
        // lost.
    }

    #[test]
    fn committed_entry_is_never_truncated() {
        let log = chain(&[0, 0]);
        let short = || {
            let promise = promise(0, &log, 1, &[])?;
            Some(Arc::new(DoViewChange { commit: OpNumber::new(2), ..(*promise).clone() }))
        };
        assert_eq!(head(&[short(), short(), None]), Err(false));
        assert_eq!(head(&[short(), short(), promise(0, &log, 2, &[])]), Ok(2));
        assert_eq!(head(&[short(), short(), promise(0, &log, 2, &[2])]), Ok(2));
    }

    #[test]
    fn whole_pipeline_can_be_truncated() {
        let log = chain(&[0, 0, 0, 0, 0, 0, 0]);
        let spoiled = promise(0, &log, 7, &[4]);
        let short = || promise(0, &log, 3, &[]);
        assert_eq!(head(&[spoiled, short(), short()]), Ok(3));
    }
}
