//! Checkpoints: the state of the service and the client table after one operation.
//!
//! A checkpoint has an index and pages. The index has everything but the pages of the service's
//! [`PagedMap`], and lists those with their checksums. So the checksum of the index identifies the
//! whole checkpoint.
//!
//! Its content depends on the log alone, so all replicas have equal checkpoints after the same
//! operation, and any replica can supply any part. All numbers in the index are little-endian:
//!
//! ```text
//!   0  magic     4    "VSRc"
//!   4  version   2    of this encoding
//!   6  zero      2
//!   8  sessions  4    number of sessions
//!  12  pages     4    number of pages
//!  16  header    256  of the last operation in the state
//! 272  timelines 4    their number. Version 2 has no timelines, and lacks this field
//!      ...       16   for each timeline: its first operation and its id
//!      ...            the sessions, ordered by client: see `ClientTable::encode`
//!      ...       20   for each page: its size, 4 bytes, and its checksum
//!      ...            the snapshot of the service, up to the end
//! ```

pub(crate) mod places;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::client_table::{ClientTable, SESSION_SIZE, Sessions};
use crate::header::{HEADER_SIZE, Header};
use crate::message::CheckpointId;
use crate::number::OpNumber;
use crate::paged_map::{Page, PagedMap};
use crate::state_machine::StateMachine;
use crate::superblock::CheckpointRecord;
use crate::timeline::{Timeline, Timelines};

/// The maximum size of a read or write of a checkpoint, except for a page that is larger.
pub const CHUNK_SIZE: u32 = 1 << 16;

/// The maximum number of pages. A state of 2 GiB has at most a quarter of them.
pub const PAGES_MOST: u32 = 1 << 21;

const MAGIC: [u8; 4] = *b"VSRc";
const VERSION: u16 = 3;

/// The version of a checkpoint without timelines.
const VERSION_PLAIN: u16 = 2;

/// The size of the index for each timeline.
const TIMELINE_SIZE: usize = 16;

/// The size of the fields before the header.
const PREFIX_SIZE: usize = 16;

/// Initial capacity for a new index, so that it rarely moves while it grows.
const INITIAL_CAPACITY: usize = 1 << 14;

/// The size of the fields before the sessions.
const FIXED_SIZE: usize = PREFIX_SIZE + HEADER_SIZE;

/// The size of the index for each page.
const PAGE_ID_SIZE: usize = 20;

/// The number of sessions without results that fit into a checkpoint of `size` bytes.
#[must_use]
pub fn sessions_most(size: u32) -> u32 {
    let most = (size as usize).saturating_sub(FIXED_SIZE) / SESSION_SIZE;
    u32::try_from(most).expect("less than the size")
}

/// An immutable, shared checkpoint.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    header: Header,
    checksum: Checksum,
    index: Arc<[u8]>,
    pages: Arc<[Page]>,
}

impl PartialEq for Checkpoint {
    fn eq(&self, other: &Self) -> bool {
        // The index contains the checksums of the pages.
        self.index == other.index
    }
}

impl Eq for Checkpoint {}

impl Checkpoint {
    /// Takes a checkpoint of the current state, after the operation of `header`.
    ///
    /// # Panics
    ///
    /// When the service implements only one of the two methods that return its map.
    #[must_use]
    pub fn take(
        header: &Header,
        timelines: &[Timeline],
        clients: &ClientTable,
        service: &mut impl StateMachine,
    ) -> Self {
        let is_paged = service.paged().is_some();
        let pages = service.paged_mut().map(PagedMap::share);
        assert_eq!(pages.is_some(), is_paged, "`paged` and `paged_mut` return the same map");
        Self::with_pages(header, timelines, clients, service, pages.unwrap_or_default())
    }

    /// A copy of the current state without sessions. The next checkpoint does not depend on it.
    #[must_use]
    pub fn copy(header: &Header, service: &impl StateMachine) -> Self {
        let pages = service.paged().map(|map| map.clone().share()).unwrap_or_default();
        Self::with_pages(header, &[], &ClientTable::default(), service, pages)
    }

    fn with_pages(
        header: &Header,
        timelines: &[Timeline],
        clients: &ClientTable,
        service: &impl StateMachine,
        pages: Arc<[Page]>,
    ) -> Self {
        let mut index = Vec::with_capacity(INITIAL_CAPACITY + pages.len() * PAGE_ID_SIZE);
        index.extend_from_slice(&MAGIC);
        let version = if timelines.is_empty() { VERSION_PLAIN } else { VERSION };
        index.extend_from_slice(&version.to_le_bytes());
        index.extend_from_slice(&[0; 2]);
        index.extend_from_slice(&clients.len().to_le_bytes());
        let page_count = u32::try_from(pages.len()).expect("the state fits in memory");
        index.extend_from_slice(&page_count.to_le_bytes());
        index.extend_from_slice(&header.encode());
        if version == VERSION {
            let count = u32::try_from(timelines.len()).expect("the timelines fit in memory");
            index.extend_from_slice(&count.to_le_bytes());
            for Timeline { first, id } in timelines {
                index.extend([first.get(), *id].map(u64::to_le_bytes).as_flattened());
            }
        }
        clients.encode(&mut index);
        for page in pages.iter() {
            let size = u32::try_from(page.size()).expect("a page is below 4 GiB");
            index.extend_from_slice(&size.to_le_bytes());
            index.extend_from_slice(&page.checksum().get().to_le_bytes());
        }
        service.snapshot(&mut index);
        Self { header: *header, checksum: Checksum::of(&index), index: index.into(), pages }
    }

    /// Reads a checkpoint from a disk. `read` returns bytes of
    /// [`Zone::Snapshots`](crate::io::Zone::Snapshots) by their offset and size. `None` unless all
    /// of them are intact.
    pub fn load(
        record: &CheckpointRecord,
        mut read: impl FnMut(u64, u32) -> Vec<u8>,
    ) -> Option<Self> {
        let index = read(record.offset(), record.index_size);
        let (index, places) = places::split(&index, record)?;
        let mut incomplete = Incomplete::read(record.checksum, index)?;
        for (number, place) in (0..).zip(places) {
            let page = read(places::offset_of(place), incomplete.page(number).0);
            incomplete.supply(number, &page);
        }
        incomplete.finish().filter(|checkpoint| checkpoint.header == record.header)
    }

    /// The header of the last operation in this state.
    #[must_use]
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The last operation in this state.
    #[must_use]
    pub const fn op(&self) -> OpNumber {
        self.header.op
    }

    /// The timelines of the log up to this state.
    #[must_use]
    pub fn timelines(&self) -> Timelines {
        let (bytes, _) = split_timelines(&self.index).expect("the constructor has validated it");
        let longs = bytes.as_chunks().0.as_chunks().0.iter();
        let list = longs.map(|longs: &[_; 2]| {
            let [first, id] = longs.map(u64::from_le_bytes);
            Timeline { first: OpNumber::new(first), id }
        });
        Timelines { list: list.collect(), end: self.op() }
    }

    /// The checksum of the index.
    #[must_use]
    pub const fn checksum(&self) -> Checksum {
        self.checksum
    }

    /// The identifier of this checkpoint. It is equal on all replicas.
    #[must_use]
    pub const fn id(&self) -> CheckpointId {
        CheckpointId { op: self.header.op, checksum: self.checksum, history: self.header.checksum }
    }

    /// The bytes of the index.
    #[must_use]
    pub fn index(&self) -> &[u8] {
        &self.index
    }

    /// The pages of the service's `PagedMap`. Empty if it has none.
    #[must_use]
    pub fn pages(&self) -> &[Page] {
        &self.pages
    }

    /// A part of the checkpoint: 0 is the index, and the others are page numbers plus 1.
    #[must_use]
    pub fn part(&self, number: u32) -> Option<&[u8]> {
        let page = |number| self.pages.get(number as usize).map(Page::bytes);
        number.checked_sub(1).map_or(Some(&self.index), page)
    }

    /// The number of bytes, or `u32::MAX` from 4 GiB on. No configuration allows that size.
    #[must_use]
    pub fn size(&self) -> u32 {
        let size = self.index.len() + self.pages.iter().map(Page::size).sum::<usize>();
        u32::try_from(size).unwrap_or(u32::MAX)
    }

    /// Replaces the whole client table and the whole state of the service.
    ///
    /// # Panics
    ///
    /// When the checkpoint has pages, and the service has no map for them.
    pub fn restore(&self, clients: &mut ClientTable, service: &mut impl StateMachine) {
        let contents = contents(&self.index).expect("the constructor has validated the index");
        clients.replace(contents.sessions);
        service.restore(contents.snapshot);
        match service.paged_mut() {
            Some(map) => map.restore(&self.pages),
            None => assert!(self.pages.is_empty(), "the service has no map for its pages"),
        }
    }

    /// The encoded client table, and the encoded state of the service.
    #[must_use]
    pub fn parts(&self) -> (&[u8], &[u8]) {
        let contents = contents(&self.index).expect("the constructor has validated the index");
        let state = contents.page_list.len() + contents.snapshot.len();
        let (_, rest) = split_timelines(&self.index).expect("as before");
        rest.split_at(rest.len() - state)
    }
}

/// A checkpoint whose pages are read or fetched one by one.
#[derive(Clone, Debug)]
pub struct Incomplete {
    header: Header,
    checksum: Checksum,
    index: Arc<[u8]>,
    /// The offset of the list of pages in the index.
    page_list: usize,
    pages: Vec<Option<Page>>,
    missing: usize,
}

impl Incomplete {
    /// Checks the bytes of an index. `None` unless they are the index with this checksum.
    #[must_use]
    pub fn read(checksum: Checksum, index: &[u8]) -> Option<Self> {
        if checksum != Checksum::of(index) {
            return None;
        }
        let contents = contents(index)?;
        let missing = contents.page_list.len() / PAGE_ID_SIZE;
        let page_list = index.len() - contents.snapshot.len() - contents.page_list.len();
        let pages = alloc::vec![None; missing];
        let header = contents.header;
        Some(Self { header, checksum, index: index.into(), page_list, pages, missing })
    }

    /// The header of the last operation in this state.
    #[must_use]
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The checksum of the index.
    #[must_use]
    pub const fn checksum(&self) -> Checksum {
        self.checksum
    }

    /// The number of pages.
    #[must_use]
    pub fn page_count(&self) -> u32 {
        u32::try_from(self.pages.len()).expect("the index has a count of four bytes")
    }

    /// The size and the checksum of a page.
    #[must_use]
    pub fn page(&self, number: u32) -> (u32, Checksum) {
        let start = self.page_list + number as usize * PAGE_ID_SIZE;
        let (size, checksum) = self.index[start..start + PAGE_ID_SIZE].split_at(4);
        let checksum = u128::from_le_bytes(checksum.try_into().expect("16 bytes are left"));
        (u32::from_le_bytes(size.try_into().expect("4 bytes")), Checksum::new(checksum))
    }

    /// The size of the whole checkpoint in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        let pages = (0..self.page_count()).map(|number| u64::from(self.page(number).0));
        self.index.len() as u64 + pages.sum::<u64>()
    }

    /// Supplies a page. Returns whether the bytes are right.
    pub fn supply(&mut self, number: u32, bytes: &[u8]) -> bool {
        let page = Page::read(self.page(number).1, bytes);
        let is_right = page.is_some();
        let place = &mut self.pages[number as usize];
        self.missing -= usize::from(is_right && place.is_none());
        *place = place.take().or(page);
        is_right
    }

    /// Supplies all pages that are also in `known`.
    pub fn reuse(&mut self, known: impl Iterator<Item = Page>) {
        let known: BTreeMap<Checksum, Page> = known.map(|page| (page.checksum(), page)).collect();
        for number in 0..self.page_count() {
            let place = number as usize;
            if self.pages[place].is_none()
                && let Some(page) = known.get(&self.page(number).1)
            {
                self.pages[place] = Some(page.clone());
                self.missing -= 1;
            }
        }
    }

    /// A part of the checkpoint, if it is there: see [`Checkpoint::part`].
    #[must_use]
    pub fn part(&self, number: u32) -> Option<&[u8]> {
        let page = |number| self.pages.get(number as usize)?.as_ref().map(Page::bytes);
        number.checked_sub(1).map_or(Some(&self.index), page)
    }

    /// The pages that are there.
    pub fn pages(&self) -> impl Iterator<Item = &Page> {
        self.pages.iter().flatten()
    }

    /// The first missing page from `number` on.
    #[must_use]
    pub fn next_missing(&self, number: u32) -> Option<u32> {
        (number..self.page_count()).find(|number| self.pages[*number as usize].is_none())
    }

    /// Whether no page is missing.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.missing == 0
    }

    /// The checkpoint. `None` if pages are missing.
    #[must_use]
    pub fn finish(self) -> Option<Checkpoint> {
        let Self { header, checksum, index, pages, .. } = self;
        let pages = pages.into_iter().collect::<Option<_>>()?;
        Some(Checkpoint { header, checksum, index, pages })
    }
}

/// The contents of an index.
struct Contents<'a> {
    header: Header,
    sessions: Sessions,
    page_list: &'a [u8],
    snapshot: &'a [u8],
}

/// The number of pages, according to an index that may be invalid.
fn page_count(index: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(index.get(12..PREFIX_SIZE)?.try_into().ok()?))
}

/// The encoded timelines of an index, and the bytes after them.
fn split_timelines(index: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = index.get(FIXED_SIZE..)?;
    match u16::from_le_bytes([index[4], index[5]]) {
        VERSION_PLAIN => Some((&[], rest)),
        VERSION => {
            let (count, rest) = rest.split_first_chunk()?;
            let size = (u32::from_le_bytes(*count) as usize).checked_mul(TIMELINE_SIZE)?;
            rest.split_at_checked(size).filter(|_| size > 0)
        }
        _ => None,
    }
}

fn contents(index: &[u8]) -> Option<Contents<'_>> {
    let prefix = index.get(..PREFIX_SIZE)?;
    let sessions = u32::from_le_bytes(prefix[8..12].try_into().ok()?);
    if prefix[..4] != MAGIC || prefix[6..8] != [0; 2] {
        return None;
    }
    let header = Header::decode(&index[PREFIX_SIZE..])?;
    let (_, mut rest) = split_timelines(index)?;
    let sessions = ClientTable::decode(sessions, &mut rest)?;
    let (page_list, snapshot) =
        rest.split_at_checked(page_count(index)? as usize * PAGE_ID_SIZE)?;
    Some(Contents { header, sessions, page_list, snapshot })
}

#[cfg(test)]
mod tests {
    use super::places::Places;
    use super::*;
    use crate::client_table::SessionRecord;
    use crate::number::{ClientId, ClusterId, RequestNumber, Session};

    /// Texts. The second one is in pages.
    #[derive(Debug, PartialEq, Eq)]
    struct Texts(Vec<u8>, PagedMap);

    impl Texts {
        fn of(text: &[u8], paged: &[u8]) -> Self {
            let mut map = PagedMap::with_page_size(20);
            paged.iter().for_each(|letter| map.insert(&[*letter], b"12345"));
            Self(text.to_vec(), map)
        }
    }

    impl StateMachine for Texts {
        fn apply(&mut self, operation: &[u8], _: &mut Vec<u8>) {
            self.0.extend_from_slice(operation);
        }

        fn paged(&self) -> Option<&PagedMap> {
            Some(&self.1)
        }

        fn paged_mut(&mut self) -> Option<&mut PagedMap> {
            Some(&mut self.1)
        }

        fn snapshot(&self, snapshot: &mut Vec<u8>) {
            snapshot.extend_from_slice(&self.0);
        }

        fn restore(&mut self, snapshot: &[u8]) {
            self.0 = snapshot.to_vec();
        }
    }

    fn record(session: u64, result: &[u8]) -> SessionRecord {
        SessionRecord {
            session: Session::new(session),
            request: RequestNumber::new(session + 3),
            request_checksum: Checksum::of(b"request"),
            op: OpNumber::new(session + 9),
            reply_checksum: Checksum::of(b"reply"),
            result: result.into(),
        }
    }

    pub(super) fn example() -> Checkpoint {
        let mut clients = ClientTable::default();
        clients.record(ClientId::new(9), record(4, b"a long answer"));
        clients.record(ClientId::new(u128::MAX), record(2, b""));
        let mut header = Header::root(ClusterId::new(3));
        header.op = OpNumber::new(64);
        header.seal();
        Checkpoint::take(&header, &[], &clients, &mut Texts::of(b"the state", b"abcdefgh"))
    }

    /// Supplies the pages of a checkpoint to one that has only the index.
    fn transferred(from: &Checkpoint, known: &[Page]) -> (usize, Option<Checkpoint>) {
        let mut to = Incomplete::read(from.checksum(), from.index()).unwrap();
        to.reuse(known.iter().map(Page::saved));
        let mut sent = 0;
        while let Some(number) = to.next_missing(0) {
            assert!(!to.supply(number, b"garbage") && !to.is_complete());
            assert!(to.supply(number, from.pages()[number as usize].bytes()));
            sent += 1;
        }
        assert_eq!(to.size(), u64::from(from.size()));
        (sent, to.finish())
    }

    #[test]
    fn restore_replaces_the_whole_state() {
        let checkpoint = example();
        assert!(checkpoint.pages().len() > 2);
        assert_eq!(transferred(&checkpoint, &[]).1.as_ref(), Some(&checkpoint));

        let mut clients = ClientTable::default();
        clients.record(ClientId::new(5), record(1, b"of another life"));
        let mut service = Texts::of(b"of another life", b"xyz");
        checkpoint.restore(&mut clients, &mut service);
        assert_eq!(clients.get(ClientId::new(5)), None);
        assert_eq!(clients.get(ClientId::new(9)), Some(&record(4, b"a long answer")));
        assert_eq!(service, Texts::of(b"the state", b"abcdefgh"));
        assert_eq!(Checkpoint::take(checkpoint.header(), &[], &clients, &mut service), checkpoint);
        // Merging the states would give a state that no other replica has.
    }

    #[test]
    fn only_changed_pages_are_transferred_and_written() {
        let mut service = Texts::of(b"", b"abcdefghijklmnopqrstuvwxyz");
        let (clients, header) = (ClientTable::default(), *example().header());
        let take = |service: &mut Texts| Checkpoint::take(&header, &[], &clients, service);
        let first = take(&mut service);
        let (places, new) = Places::choose(&first, None, 0);
        assert_eq!(new.len(), first.pages().len());
        service.1.insert(b"c", b"other");
        let second = take(&mut service);
        let (later, new) = Places::choose(&second, Some((&first, &places)), 0);
        assert_eq!(new.len(), 1);
        assert_eq!(transferred(&second, first.pages()), (1, Some(second.clone())));

        // The new page and the new index lie beside the old ones.
        let changed = new[0] as usize;
        let mut used: Vec<u32> = places.pages.iter().copied().chain([places.index]).collect();
        assert!(!used.contains(&later.pages[changed]) && !used.contains(&later.index));
        let unchanged = |pages: &[u32]| [&pages[..changed], &pages[changed + 1..]].concat();
        assert_eq!(unchanged(&later.pages), unchanged(&places.pages));
        // The third checkpoint uses the sectors that the second one has left.
        service.1.insert(b"x", b"other");
        let (last, _) = Places::choose(&take(&mut service), Some((&second, &later)), 0);
        used.extend([later.pages[changed], later.index]);
        assert!(last.pages.iter().chain([&last.index]).all(|place| used.contains(place)));
    }

    #[test]
    fn corrupt_or_truncated_index_is_rejected() {
        let checkpoint = example();
        let mut bytes = checkpoint.index().to_vec();
        let read = |checksum, bytes: &[u8]| Incomplete::read(checksum, bytes).is_some();
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(!read(checkpoint.checksum(), &bytes), "bit {bit}");
            // Parsing must not panic, even if the checksum matches.
            read(Checksum::of(&bytes), &bytes);
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        let state = bytes.len() - b"the state".len();
        for size in 0..state {
            let cut = &bytes[..size];
            assert!(!read(Checksum::of(cut), cut), "cut to {size}");
        }
        // A truncated table would lose the replies of some clients.
    }
}
