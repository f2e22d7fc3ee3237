//! Log entries and their headers. Checksums link the headers to a chain.

use alloc::boxed::Box;

use crate::checksum::Checksum;
use crate::number::{
    ClientId, ClusterId, DiskId, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, RequestNumber, Session,
    ViewNumber,
};
use crate::quorum::ReplicaSet;

/// The size of an encoded header, on disk and in messages.
pub const HEADER_SIZE: usize = 256;

/// The version of the header format.
const HEADER_FORMAT: u16 = 3;

/// The offset of the disks, of the removed replicas, and of the zeros after them.
const DISKS_AT: usize = 144;
const REMOVED_AT: usize = DISKS_AT + 8 * REPLICA_COUNT_MAX as usize;
const FIELDS_END: usize = REMOVED_AT + 2;

/// The disk of each replica. `NONE` if it has none yet.
pub type Disks = [DiskId; REPLICA_COUNT_MAX as usize];

/// The effect of executing an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// None. This is entry 0, which no log stores. It is equal on all replicas of a cluster, and
    /// names their first disks.
    Root,
    /// Opens a session (VR Revisited 4.1). The operation is replicated, so every replica knows the
    /// session.
    Register,
    /// The state machine executes the entry.
    Apply,
    /// The state machine executes several requests: see [`batch`](crate::batch).
    Batch,
    /// The state machine answers the request, and the state stays the same. Such requests are not
    /// in the log.
    Read,
    /// The members of the cluster or their disks change. The header names them.
    Reconfigure,
}

impl Operation {
    /// The encoded kind.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Root => 1,
            Self::Register => 2,
            Self::Apply => 3,
            Self::Read => 4,
            Self::Batch => 5,
            Self::Reconfigure => 6,
        }
    }

    /// Decodes a kind.
    #[must_use]
    pub const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Root),
            2 => Some(Self::Register),
            3 => Some(Self::Apply),
            4 => Some(Self::Read),
            5 => Some(Self::Batch),
            6 => Some(Self::Reconfigure),
            _ => None,
        }
    }
}

/// Whether the primary's service could decode the operations of an entry.
///
/// The answer is in the log, because a service with other types may execute the entry later. That
/// service must neither skip an operation that took effect, nor execute one that was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoding {
    /// The entry has no operation, or the service does not say what it can decode.
    Unchecked,
    /// The primary could decode all operations.
    Accepted,
    /// The entry has a single operation, which the primary could not decode.
    Rejected,
}

impl Decoding {
    /// The value of [`Header::clients_max`] that records this answer, for a primary with `limit`.
    ///
    /// Only a registration needs that field, and no configuration has either of the two special
    /// values. So replicas of version 0.2.0 can share a log with such entries.
    pub(crate) const fn in_clients_max(self, limit: u32) -> u32 {
        match self {
            Self::Unchecked => limit,
            Self::Accepted => 0,
            Self::Rejected => u32::MAX,
        }
    }
}

/// The header of a log entry.
///
/// Headers with equal checksums are equal, and so are their entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The checksum of all other encoded bytes of this header.
    pub checksum: Checksum,
    /// Ties the body to this header, and so to the hash chain of the log.
    pub checksum_body: Checksum,
    /// The checksum of the previous header. It makes the log a chain.
    pub parent: Checksum,
    /// The checksum of the request. Retries have the same one. This and all other fields of a
    /// request are 0 in a batch.
    pub request_checksum: Checksum,
    /// The client that sent the request.
    pub client: ClientId,
    /// The cluster of the log.
    pub cluster: ClusterId,
    /// The view that first prepared the entry. Later views keep it.
    pub view: ViewNumber,
    /// The position in the log.
    pub op: OpNumber,
    /// The session of the request, or 0 for a registration.
    pub session: Session,
    /// The number of the request in its session.
    pub request: RequestNumber,
    /// The median of the wall clocks in nanoseconds, adjusted to increase strictly along the log.
    pub timestamp: u64,
    /// The configuration of the entry: how often the members have changed.
    pub epoch: u32,
    /// The size of the body in bytes.
    pub size: u32,
    /// The effect of the entry.
    pub operation: Operation,
    /// Whether this is the first entry that its primary has prepared in `view`: see
    /// [`timeline`](crate::timeline).
    pub begins_timeline: bool,
    /// The maximum number of sessions after this entry is executed: the primary's
    /// [`Configuration::clients_max`](crate::configuration::Configuration::clients_max). It is in
    /// the log because all replicas must evict the same sessions. An entry with operations may have
    /// its [`Header::decoding`] here instead.
    pub clients_max: u32,
    /// The disk of each replica. From this entry on, only votes and acknowledgements from these
    /// disks count.
    pub disks: Disks,
    /// The replicas that do not decide on later entries, because they were removed.
    pub removed: ReplicaSet,
    /// The replicas that do not decide on this entry. They differ from `removed` if this entry adds
    /// or removes a replica.
    pub removed_before: ReplicaSet,
}

impl Header {
    /// The root of the log of a new cluster that begins in `view` with these disks. The disks
    /// of the other initial members are added later.
    ///
    /// Disks are drawn at random, so no other cluster has the same identity.
    #[must_use]
    pub fn found(view: ViewNumber, disks: Disks) -> Self {
        Self::found_after(ClusterId::NONE, view, disks)
    }

    /// As [`Header::found`], for a cluster that replaces `ancestor`.
    #[must_use]
    pub fn found_after(ancestor: ClusterId, view: ViewNumber, disks: Disks) -> Self {
        let parent = Checksum::new(ancestor.get().into());
        let mut root = Self { parent, view, disks, ..Self::root(ClusterId::NONE) };
        root.seal();
        let half = u64::try_from(root.checksum.get() >> 64).expect("the upper half");
        root.cluster = ClusterId::new(half);
        root.seal();
        root
    }

    /// The header of entry 0. The first operation refers to its checksum. Without a cluster, it is
    /// the root of a disk that was never in one.
    #[must_use]
    pub fn root(cluster: ClusterId) -> Self {
        let mut header = Self {
            checksum: Checksum::ZERO,
            checksum_body: Checksum::of(&[]),
            parent: Checksum::ZERO,
            request_checksum: Checksum::ZERO,
            client: ClientId::NONE,
            cluster,
            view: ViewNumber::ZERO,
            op: OpNumber::ZERO,
            session: Session::ZERO,
            request: RequestNumber::ZERO,
            timestamp: 0,
            epoch: 0,
            size: 0,
            operation: Operation::Root,
            begins_timeline: false,
            clients_max: 0,
            disks: [DiskId::NONE; REPLICA_COUNT_MAX as usize],
            removed: ReplicaSet::EMPTY,
            removed_before: ReplicaSet::EMPTY,
        };
        header.seal();
        header
    }

    /// The cluster that the one of this root has replaced, or `NONE`.
    #[must_use]
    pub fn ancestor(&self) -> ClusterId {
        let id =
            u64::try_from(self.parent.get()).ok().filter(|_| self.operation == Operation::Root);
        id.map_or(ClusterId::NONE, ClusterId::new)
    }

    /// Whether the entry adds or removes a replica. All entries before it were committed when it
    /// was prepared, and it was committed before the next one was prepared.
    #[must_use]
    pub const fn changes_members(&self) -> bool {
        self.removed.bits() != self.removed_before.bits()
    }

    /// Whether votes of `replica` with this disk count after the entry. If it names no disk, the
    /// replica can only vote with its first one: later disks join before they vote.
    #[must_use]
    pub fn names(&self, replica: ReplicaIndex, disk: DiskId) -> bool {
        let named = self.disks[replica.index()];
        named == disk || named.is_none()
    }

    /// Whether `replica` decides neither on this entry nor on later ones.
    #[must_use]
    pub const fn excludes(&self, replica: ReplicaIndex) -> bool {
        self.removed.both(self.removed_before).contains(replica)
    }

    /// Whether the primary's service could decode the operations of the entry.
    #[must_use]
    pub const fn decoding(&self) -> Decoding {
        match (self.operation, self.clients_max) {
            (Operation::Apply | Operation::Batch, 0) => Decoding::Accepted,
            (Operation::Apply, u32::MAX) => Decoding::Rejected,
            _ => Decoding::Unchecked,
        }
    }

    /// Computes the checksum of the other fields.
    pub fn seal(&mut self) {
        self.checksum = Checksum::of(&self.encode()[16..]);
    }

    /// Encodes the header: little-endian fields, the checksum first, then zeros.
    #[must_use]
    pub fn encode(&self) -> [u8; HEADER_SIZE] {
        let mut bytes = [0; HEADER_SIZE];
        let mut rest = bytes.as_mut_slice();
        put(&mut rest, self.checksum.get().to_le_bytes());
        put(&mut rest, self.checksum_body.get().to_le_bytes());
        put(&mut rest, self.parent.get().to_le_bytes());
        put(&mut rest, self.request_checksum.get().to_le_bytes());
        put(&mut rest, self.client.get().to_le_bytes());
        put(&mut rest, self.cluster.get().to_le_bytes());
        put(&mut rest, self.view.get().to_le_bytes());
        put(&mut rest, self.op.get().to_le_bytes());
        put(&mut rest, self.session.get().to_le_bytes());
        put(&mut rest, self.request.get().to_le_bytes());
        put(&mut rest, self.timestamp.to_le_bytes());
        put(&mut rest, self.epoch.to_le_bytes());
        put(&mut rest, self.size.to_le_bytes());
        put(&mut rest, HEADER_FORMAT.to_le_bytes());
        put(&mut rest, [self.operation.code(), self.begins_timeline.into()]);
        put(&mut rest, self.clients_max.to_le_bytes());
        for disk in self.disks {
            put(&mut rest, disk.get().to_le_bytes());
        }
        put(&mut rest, [self.removed.bits(), self.removed_before.bits()]);
        bytes
    }

    /// Decodes a header. `None` if the bytes or their checksum are invalid.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; HEADER_SIZE] = bytes.get(..HEADER_SIZE)?.try_into().ok()?;
        let wide = |at: usize| {
            let mut field = [0; 16];
            field.copy_from_slice(&bytes[at..at + 16]);
            u128::from_le_bytes(field)
        };
        let long = |at: usize| {
            let mut field = [0; 8];
            field.copy_from_slice(&bytes[at..at + 8]);
            u64::from_le_bytes(field)
        };
        let word = |at: usize| {
            let mut field = [0; 4];
            field.copy_from_slice(&bytes[at..at + 4]);
            u32::from_le_bytes(field)
        };
        let checksum = Checksum::new(wide(0));
        // A slot that was never written contains zeros.
        if checksum == Checksum::ZERO || checksum != Checksum::of(&bytes[16..]) {
            return None;
        }
        if u16::from_le_bytes([bytes[136], bytes[137]]) != HEADER_FORMAT {
            return None;
        }
        // Each header has exactly one encoding, so equal fields have equal checksums.
        if bytes[139] > 1 || bytes[FIELDS_END..] != [0; HEADER_SIZE - FIELDS_END] {
            return None;
        }
        Some(Self {
            checksum,
            checksum_body: Checksum::new(wide(16)),
            parent: Checksum::new(wide(32)),
            request_checksum: Checksum::new(wide(48)),
            client: ClientId::new(wide(64)),
            cluster: ClusterId::new(long(80)),
            view: ViewNumber::new(long(88)),
            op: OpNumber::new(long(96)),
            session: Session::new(long(104)),
            request: RequestNumber::new(long(112)),
            timestamp: long(120),
            epoch: word(128),
            size: word(132),
            operation: Operation::from_code(bytes[138]).filter(|it| *it != Operation::Read)?,
            begins_timeline: bytes[139] == 1,
            clients_max: word(140),
            disks: core::array::from_fn(|replica| DiskId::new(long(DISKS_AT + 8 * replica))),
            removed: ReplicaSet::from_bits(bytes[REMOVED_AT])?,
            removed_before: ReplicaSet::from_bits(bytes[REMOVED_AT + 1])?,
        })
    }
}

/// Writes a field of constant size, and advances.
#[inline(always)]
fn put<const N: usize>(rest: &mut &mut [u8], field: [u8; N]) {
    let (place, after) =
        core::mem::take(rest).split_first_chunk_mut().expect("the fields fit into a header");
    *place = field;
    *rest = after;
}

/// A log entry, immutable and shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    header: Header,
    body: Box<[u8]>,
}

impl Entry {
    /// Combines a header and a body. `None` if the size or the checksum of the body differs.
    #[must_use]
    pub fn new(header: Header, body: &[u8]) -> Option<Self> {
        if usize::try_from(header.size) != Ok(body.len()) {
            return None;
        }
        if header.checksum_body != Checksum::of(body) {
            return None;
        }
        Some(Self { header, body: body.into() })
    }

    /// The part of the entry that the hash chain links, and that the ring of headers repeats.
    #[must_use]
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The operation as the client sent it.
    #[must_use]
    pub const fn body(&self) -> &[u8] {
        &self.body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips_and_any_flipped_bit_is_detected() {
        let mut header = Header::root(ClusterId::new(9));
        header.op = OpNumber::new(7);
        header.client = ClientId::new(u128::MAX - 3);
        header.timestamp = 5;
        header.operation = Operation::Apply;
        header.seal();
        let bytes = header.encode();
        assert_eq!(Header::decode(&bytes), Some(header));

        for bit in 0..HEADER_SIZE * 8 {
            let mut bytes = bytes;
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Header::decode(&bytes), None, "bit {bit}");
        }
        // Corruption of a byte outside the checksum would stay unnoticed.
    }

    #[test]
    fn blank_slot_is_not_a_header() {
        assert_eq!(Header::decode(&[0; HEADER_SIZE]), None);
        assert_eq!(Header::decode(&[0; 17]), None);
        // A header of zeros would look like an entry for op 0.
    }
}
