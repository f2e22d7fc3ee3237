//! Classifies log slots after a restart, by the content of both rings.
//!
//! A replica first writes an entry to the ring of prepares. When that write is durable, it writes
//! the header to the ring of headers. So the two rings distinguish a crash from corruption. An
//! interrupted write has no redundant header yet, and was never acknowledged. An entry with a
//! redundant header was durable (Alagappan et al., "Protocol-Aware Recovery", FAST 2018).
//!
//! All entries up to the operation in the superblock were durable. They are classified from the
//! last one down, because each entry contains the checksum of its predecessor. Later entries are
//! classified in ascending order, while they belong to the view of the log.

use crate::checksum::Checksum;
use crate::header::Header;
use crate::number::{OpNumber, ViewNumber};

/// The content of a slot in one of the rings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotContent {
    /// An intact entry or header for this slot, from this lap of the ring or an earlier one.
    Intact(Header),
    /// Zeros: the slot was never written.
    Blank,
    /// Anything else: torn, corrupt, unreadable, or intact data of another slot.
    Corrupt,
}

/// The known identity of an entry that was durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The whole header.
    Header(Header),
    /// The checksum, from the following entry.
    Checksum(Checksum),
    /// Neither the header nor the checksum is known, because the following entry is unknown too.
    Unknown,
}

/// The entry that would continue the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextEntry {
    /// The entry's operation number.
    pub op: OpNumber,
    /// The checksum of the last entry.
    pub parent: Checksum,
    /// The view of the log. Since the last superblock write, only this view has added entries.
    pub log_view: ViewNumber,
}

/// The decision about a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotDecision {
    /// Both rings have the entry.
    Clean,
    /// The entry is intact, but its redundant header must be written again.
    FixHeader,
    /// The entry was durable and is corrupt. The replica fetches it from a peer, and sends no nack
    /// for it.
    Repair(Expected),
    /// The log ends before this slot.
    End,
    /// A crash interrupted the write, which was never acknowledged. The log ends before this slot.
    Torn,
    /// The slot may have contained an acknowledged entry, so the end of the log is unknown.
    Uncertain,
}

impl Expected {
    /// The checksum, if it is known.
    #[must_use]
    pub const fn checksum(&self) -> Option<Checksum> {
        match self {
            Self::Header(header) => Some(header.checksum),
            Self::Checksum(checksum) => Some(*checksum),
            Self::Unknown => None,
        }
    }

    /// The known identity of the previous entry.
    #[must_use]
    pub const fn before(&self) -> Self {
        match self {
            Self::Header(header) => Self::Checksum(header.parent),
            Self::Checksum(_) | Self::Unknown => Self::Unknown,
        }
    }

    fn matches(&self, found: &SlotContent) -> bool {
        match found {
            SlotContent::Intact(header) => self.checksum() == Some(header.checksum),
            SlotContent::Blank | SlotContent::Corrupt => false,
        }
    }
}

impl SlotContent {
    /// Classifies the decoded header in `slot` of a ring with `slots` slots. `None` and a header of
    /// another slot mean corruption.
    #[must_use]
    pub const fn from_header(decoded: Option<Header>, slot: u64, slots: u64) -> Self {
        match decoded {
            Some(header) if header.op.get() % slots == slot => Self::Intact(header),
            Some(_) | None => Self::Corrupt,
        }
    }
}

impl NextEntry {
    fn matches(&self, found: &SlotContent) -> bool {
        match found {
            SlotContent::Intact(header) => {
                header.op == self.op && header.parent == self.parent && header.view == self.log_view
            }
            SlotContent::Blank | SlotContent::Corrupt => false,
        }
    }
}

/// Classifies an entry that was durable when the superblock was written.
///
/// If the checksum of the entry is unknown, it must be fetched even if both headers are intact. If
/// they differ, neither their order nor their views show which one is newer.
#[must_use]
pub fn classify_durable(
    expected: Expected,
    prepare: &SlotContent,
    header: &SlotContent,
) -> SlotDecision {
    match (expected.matches(prepare), expected.matches(header)) {
        (true, true) => SlotDecision::Clean,
        (true, false) => SlotDecision::FixHeader,
        (false, true) => match header {
            SlotContent::Intact(header) => SlotDecision::Repair(Expected::Header(*header)),
            SlotContent::Blank | SlotContent::Corrupt => SlotDecision::Repair(expected),
        },
        (false, false) => SlotDecision::Repair(expected),
    }
}

/// Classifies the slot after the last known entry of the log.
#[must_use]
pub fn classify_next(
    next: &NextEntry,
    prepare: &SlotContent,
    header: &SlotContent,
) -> SlotDecision {
    match (next.matches(prepare), next.matches(header)) {
        (true, _) if is_same(prepare, header) => SlotDecision::Clean,
        (true, _) => SlotDecision::FixHeader,
        // The redundant header was written, so the entry was durable. It was lost, misdirected or
        // corrupted later.
        (false, true) => match header {
            SlotContent::Intact(header) => SlotDecision::Repair(Expected::Header(*header)),
            SlotContent::Blank | SlotContent::Corrupt => SlotDecision::End,
        },
        (false, false) => match (prepare, header) {
            (SlotContent::Corrupt, SlotContent::Corrupt) => SlotDecision::Uncertain,
            (SlotContent::Corrupt, SlotContent::Blank | SlotContent::Intact(_)) => {
                SlotDecision::Torn
            }
            // The slot has no entry, a truncated one, or one from another lap of the ring.
            (SlotContent::Blank | SlotContent::Intact(_), _) => SlotDecision::End,
        },
    }
}

/// Whether the slot of `op` may have contained an acknowledged entry of `log_view`. The previous
/// entry is unknown.
///
/// An acknowledged entry was in both rings, so an intact header in either of them is enough. If
/// both slots are corrupt, the entry may have been acknowledged.
#[must_use]
pub fn may_be_acknowledged(
    op: OpNumber,
    log_view: ViewNumber,
    prepare: &SlotContent,
    header: &SlotContent,
) -> bool {
    let is_trace = |found: &SlotContent| match found {
        SlotContent::Intact(header) => header.op == op && header.view == log_view,
        SlotContent::Blank | SlotContent::Corrupt => false,
    };
    is_trace(prepare)
        || is_trace(header)
        || (*prepare, *header) == (SlotContent::Corrupt, SlotContent::Corrupt)
}

fn is_same(prepare: &SlotContent, header: &SlotContent) -> bool {
    matches!((prepare, header), (SlotContent::Intact(one), SlotContent::Intact(other)) if one.checksum == other.checksum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number::ClusterId;

    /// A header of `op` after `parent`, prepared in `view`.
    fn header(op: u64, view: u64, parent: Checksum) -> Header {
        let mut header = Header::root(ClusterId::new(1));
        header.op = OpNumber::new(op);
        header.view = ViewNumber::new(view);
        header.parent = parent;
        header.seal();
        header
    }

    fn below() -> Checksum {
        Checksum::of(b"the entry before")
    }

    /// The current entry, one of the previous lap, and a truncated one.
    fn entries() -> [Header; 3] {
        [header(9, 4, below()), header(1, 2, below()), header(9, 3, below())]
    }

    fn next() -> NextEntry {
        NextEntry { op: OpNumber::new(9), parent: below(), log_view: ViewNumber::new(4) }
    }

    #[test]
    fn entry_in_both_rings_is_clean() {
        let [entry, ..] = entries();
        let whole = SlotContent::Intact(entry);
        assert_eq!(classify_durable(Expected::Header(entry), &whole, &whole), SlotDecision::Clean);
        let named = Expected::Checksum(entry.checksum);
        assert_eq!(classify_durable(named, &whole, &whole), SlotDecision::Clean);
        assert_eq!(classify_next(&next(), &whole, &whole), SlotDecision::Clean);
    }

    #[test]
    fn intact_entry_without_its_redundant_header_gets_a_new_one() {
        let [entry, older, cut] = entries();
        let prepare = SlotContent::Intact(entry);
        for stale in [
            SlotContent::Blank,
            SlotContent::Corrupt,
            SlotContent::Intact(older),
            SlotContent::Intact(cut),
        ] {
            let expected = Expected::Checksum(entry.checksum);
            assert_eq!(classify_durable(expected, &prepare, &stale), SlotDecision::FixHeader);
            assert_eq!(classify_next(&next(), &prepare, &stale), SlotDecision::FixHeader);
        }
    }

    #[test]
    fn corrupt_entry_is_repaired_by_its_redundant_header() {
        let [entry, older, cut] = entries();
        let redundant = SlotContent::Intact(entry);
        let repaired = SlotDecision::Repair(Expected::Header(entry));
        for prepare in [
            SlotContent::Blank,
            SlotContent::Corrupt,
            SlotContent::Intact(older),
            SlotContent::Intact(cut),
        ] {
            let expected = Expected::Checksum(entry.checksum);
            assert_eq!(classify_durable(expected, &prepare, &redundant), repaired);
            // This also holds after the operation of the superblock: the header is on disk, so the
            // entry may have been acknowledged.
            assert_eq!(classify_next(&next(), &prepare, &redundant), repaired);
        }
    }

    #[test]
    fn entry_in_neither_ring_is_repaired_by_its_known_identity() {
        let [entry, older, cut] = entries();
        for expected in [Expected::Header(entry), Expected::Checksum(entry.checksum)] {
            for prepare in [
                SlotContent::Corrupt,
                SlotContent::Blank,
                SlotContent::Intact(older),
                SlotContent::Intact(cut),
            ] {
                for redundant in
                    [SlotContent::Corrupt, SlotContent::Blank, SlotContent::Intact(cut)]
                {
                    let decision = classify_durable(expected, &prepare, &redundant);
                    assert_eq!(decision, SlotDecision::Repair(expected));
                }
            }
        }
        // Truncation would lead to a nack for an acknowledged entry.
    }

    /// Each ring has an intact entry for the same operation, but of another view.
    #[test]
    fn two_intact_headers_do_not_identify_an_unknown_entry() {
        let [entry, _, cut] = entries();
        let (newer, older) = (SlotContent::Intact(entry), SlotContent::Intact(cut));
        for (prepare, redundant) in [(newer, older), (older, newer), (newer, newer)] {
            let decision = classify_durable(Expected::Unknown, &prepare, &redundant);
            assert_eq!(decision, SlotDecision::Repair(Expected::Unknown));
        }
        // A later view may have truncated the entry with the greater view.
    }

    #[test]
    fn torn_write_without_a_redundant_header_ends_the_log() {
        let [_, older, _] = entries();
        for redundant in [SlotContent::Blank, SlotContent::Intact(older)] {
            assert_eq!(
                classify_next(&next(), &SlotContent::Corrupt, &redundant),
                SlotDecision::Torn
            );
        }
    }

    #[test]
    fn blank_slot_or_unrelated_entry_ends_the_log() {
        let [_, older, cut] = entries();
        let other_parent = header(9, 4, Checksum::of(b"another entry before"));
        let unrelated = [older, cut, other_parent].map(SlotContent::Intact);
        for prepare in unrelated.into_iter().chain([SlotContent::Blank]) {
            for redundant in unrelated.into_iter().chain([SlotContent::Blank, SlotContent::Corrupt])
            {
                assert_eq!(classify_next(&next(), &prepare, &redundant), SlotDecision::End);
            }
        }
        // A truncated entry must not return in the place of a committed one.
    }

    #[test]
    fn one_intact_header_of_the_view_keeps_the_end_uncertain() {
        let [entry, older, cut] = entries();
        let may_be_acked = |prepare: SlotContent, header: SlotContent| {
            may_be_acknowledged(entry.op, entry.view, &prepare, &header)
        };
        let (whole, damaged) = (SlotContent::Intact(entry), SlotContent::Corrupt);
        assert!(
            may_be_acked(whole, damaged)
                && may_be_acked(damaged, whole)
                && may_be_acked(damaged, damaged)
        );
        for nothing in [SlotContent::Blank, SlotContent::Intact(older), SlotContent::Intact(cut)] {
            assert!(may_be_acked(whole, nothing) && may_be_acked(nothing, whole));
            assert!(!may_be_acked(nothing, damaged) && !may_be_acked(damaged, nothing));
        }
        // If a replica treated its whole ring as uncertain, it could send no nacks. Two such
        // replicas would stop the cluster.
    }

    #[test]
    fn header_of_another_slot_is_corrupt() {
        let [entry, ..] = entries();
        assert_eq!(SlotContent::from_header(Some(entry), 1, 8), SlotContent::Intact(entry));
        assert_eq!(SlotContent::from_header(Some(entry), 2, 8), SlotContent::Corrupt);
        assert_eq!(SlotContent::from_header(None, 1, 8), SlotContent::Corrupt);
    }

    #[test]
    fn the_log_end_is_unknown_if_both_rings_are_corrupt() {
        assert_eq!(
            classify_next(&next(), &SlotContent::Corrupt, &SlotContent::Corrupt),
            SlotDecision::Uncertain
        );
        // The entry was torn, or acknowledged and corrupted. Assuming the first could lose an
        // acknowledged operation.
    }
}
