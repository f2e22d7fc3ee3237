//! An ordered map for the data of a large service.
//!
//! The map keeps its entries in pages. A checkpoint shares the pages, and the next change of a page
//! copies it. So a checkpoint costs as much as has changed since the last one, whatever the size of
//! the map.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;

/// The size of a page in bytes, unless a single entry is larger.
const PAGE_SIZE: usize = 1 << 14;

/// The size of an entry besides its key and value: their sizes, 4 bytes each.
const ENTRY_SIZE: usize = 8;

/// An ordered map from keys to values, which are bytes.
///
/// A [`StateMachine`](crate::state_machine::StateMachine) with a large state keeps its data here,
/// and returns the map from [`paged`](crate::state_machine::StateMachine::paged) and `paged_mut`.
#[derive(Clone, Debug)]
pub struct PagedMap {
    /// Ordered by their keys. No page is empty.
    pages: Vec<Page>,
    page_size: usize,
    /// The size of all pages.
    size: usize,
    /// The number of entries.
    len: usize,
}

/// A part of the map, which checkpoints and the map share.
///
/// It has one entry after the other, ordered by key: the size of the key, the size of the value,
/// the key and the value. The sizes have 4 bytes, little-endian.
#[derive(Clone, Debug)]
pub struct Page {
    bytes: Arc<Vec<u8>>,
    /// The number of bytes. A pass over all pages must not read their memory.
    size: usize,
    /// `None` after a change.
    checksum: Option<Checksum>,
    /// Whether a checkpoint contains the page already.
    is_saved: bool,
}

/// An entry in a page.
#[derive(Clone, Copy, Debug)]
struct Entry<'a> {
    /// The offset in the page.
    start: usize,
    key: &'a [u8],
    value: &'a [u8],
}

impl Entry<'_> {
    const fn end(&self) -> usize {
        self.start + ENTRY_SIZE + self.key.len() + self.value.len()
    }
}

impl Default for PagedMap {
    fn default() -> Self {
        Self::new()
    }
}

impl PartialEq for PagedMap {
    /// Compares the entries. The same entries may have different pages after different changes.
    fn eq(&self, other: &Self) -> bool {
        self.size == other.size && self.iter_from(&[]).eq(other.iter_from(&[]))
    }
}

impl Eq for PagedMap {}

impl PagedMap {
    /// An empty map.
    #[must_use]
    pub const fn new() -> Self {
        Self::with_page_size(PAGE_SIZE)
    }

    /// An empty map with smaller or larger pages, for tests. All replicas must use the same size.
    #[must_use]
    pub const fn with_page_size(page_size: usize) -> Self {
        Self { pages: Vec::new(), page_size, size: 0, len: 0 }
    }

    /// The value of `key`.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let page = self.pages.get(self.page_of(key))?;
        page.entries().find(|entry| entry.key >= key).filter(|e| e.key == key).map(|e| e.value)
    }

    /// Whether `key` has a value.
    #[must_use]
    pub fn contains_key(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Sets the value of `key`.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) {
        if self.pages.is_empty() {
            self.pages.push(Page::new(Vec::new()));
        }
        self.replace(key, Some(value));
    }

    /// Removes `key`. Returns whether it had a value.
    pub fn remove(&mut self, key: &[u8]) -> bool {
        let has_value = self.contains_key(key);
        if has_value {
            self.replace(key, None);
        }
        has_value
    }

    /// The entries from the first one whose key is at least `key`, in the order of their keys.
    pub fn iter_from(&self, key: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
        let entries = self.pages[self.page_of(key)..].iter().flat_map(Page::entries);
        entries.skip_while(move |entry| entry.key < key).map(|entry| (entry.key, entry.value))
    }

    /// The size of all keys and values in bytes, and 8 bytes for each entry.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// The number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the map has no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// The page that has `key` if the map has it.
    fn page_of(&self, key: &[u8]) -> usize {
        self.pages.partition_point(|page| page.first_key() <= key).saturating_sub(1)
    }

    /// Replaces or removes the entry of `key`.
    fn replace(&mut self, key: &[u8], value: Option<&[u8]>) {
        let number = self.page_of(key);
        let page = &mut self.pages[number];
        self.size -= page.size();
        let had_value = page.replace(key, value);
        self.len = self.len + usize::from(value.is_some()) - usize::from(had_value);
        self.size += page.size();
        self.rebalance(number);
    }

    /// Splits a page that is too large, and joins small neighbors. So the number of pages is at
    /// most about four times the size of the map in pages.
    fn rebalance(&mut self, number: usize) {
        let page = &mut self.pages[number];
        if page.size() > self.page_size
            && let Some(middle) = page.middle()
        {
            let rest = page.change(|bytes| bytes.split_off(middle));
            self.pages.insert(number + 1, Page::new(rest));
            self.rebalance(number + 1);
            self.rebalance(number);
            return;
        }
        if page.size() == 0 {
            self.pages.remove(number);
            if let Some(last) = self.pages.len().checked_sub(1) {
                self.rebalance(number.min(last));
            }
            return;
        }
        for left in [number, number.saturating_sub(1)] {
            if let [one, other, ..] = &mut self.pages[left..]
                && one.size() + other.size() <= self.page_size / 2
            {
                one.change(|bytes| bytes.extend_from_slice(&other.bytes));
                self.pages.remove(left + 1);
                self.rebalance(left);
                return;
            }
        }
    }

    /// The pages for a checkpoint.
    pub(crate) fn share(&mut self) -> Arc<[Page]> {
        let share = |page: &mut Page| {
            page.checksum = Some(page.checksum());
            let shared = page.clone();
            page.is_saved = true;
            shared
        };
        self.pages.iter_mut().map(share).collect()
    }

    /// Replaces the map by the pages of a checkpoint.
    pub(crate) fn restore(&mut self, pages: &[Page]) {
        self.pages = pages.iter().map(|page| Page { is_saved: true, ..page.clone() }).collect();
        self.size = self.pages.iter().map(Page::size).sum();
        self.len = self.pages.iter().flat_map(Page::entries).count();
    }
}

impl Page {
    pub(crate) fn new(bytes: Vec<u8>) -> Self {
        let size = bytes.len();
        Self { bytes: Arc::new(bytes), size, checksum: None, is_saved: false }
    }

    /// Checks the bytes of a page that were read or fetched. `None` unless they are the page with
    /// this checksum.
    pub(crate) fn read(checksum: Checksum, bytes: &[u8]) -> Option<Self> {
        if checksum != Checksum::of(bytes) || bytes.is_empty() {
            return None;
        }
        let page = Self { checksum: Some(checksum), ..Self::new(bytes.to_vec()) };
        let is_whole = page.entries().last().is_some_and(|entry| entry.end() == bytes.len());
        is_whole.then_some(page)
    }

    /// The encoded entries.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The number of bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// The checksum of the bytes.
    #[must_use]
    pub fn checksum(&self) -> Checksum {
        self.checksum.unwrap_or_else(|| Checksum::of(&self.bytes))
    }

    /// Whether an earlier checkpoint contains the page.
    pub(crate) const fn is_saved(&self) -> bool {
        self.is_saved
    }

    /// Returns a copy of this page that is marked as contained in an earlier checkpoint.
    pub(crate) fn saved(&self) -> Self {
        Self { is_saved: true, ..self.clone() }
    }

    /// Whether both are the same page in memory.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.bytes, &other.bytes)
    }

    /// The start of the entry that is nearest to the middle, except for the first one.
    fn middle(&self) -> Option<usize> {
        let starts = self.entries().skip(1).map(|entry| entry.start);
        starts.min_by_key(|start| start.abs_diff(self.size() / 2))
    }

    fn first_key(&self) -> &[u8] {
        self.entries().next().map_or(&[], |entry| entry.key)
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut start = 0;
        core::iter::from_fn(move || {
            let entry = entry_at(&self.bytes, start)?;
            start = entry.end();
            Some(entry)
        })
    }

    /// Changes the bytes. Copies them first if a checkpoint shares them.
    fn change<R>(&mut self, change: impl FnOnce(&mut Vec<u8>) -> R) -> R {
        self.checksum = None;
        self.is_saved = false;
        let bytes = Arc::make_mut(&mut self.bytes);
        let result = change(bytes);
        self.size = bytes.len();
        result
    }

    /// Replaces or removes the entry of `key`. Returns whether there was one.
    fn replace(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let size = self.size();
        let next = self.entries().find(|entry| entry.key >= key);
        let start = next.map_or(size, |entry| entry.start);
        let end = next.filter(|entry| entry.key == key).map_or(start, |entry| entry.end());
        let mut entry = Vec::new();
        if let Some(value) = value {
            entry.reserve(ENTRY_SIZE + key.len() + value.len());
            for part in [key, value] {
                let size = u32::try_from(part.len()).expect("a key or value is below 4 GiB");
                entry.extend_from_slice(&size.to_le_bytes());
            }
            entry.extend_from_slice(key);
            entry.extend_from_slice(value);
        }
        self.change(|bytes| drop(bytes.splice(start..end, entry)));
        end > start
    }
}

fn entry_at(bytes: &[u8], start: usize) -> Option<Entry<'_>> {
    let (key_size, rest) = bytes.get(start..)?.split_first_chunk()?;
    let (value_size, rest) = rest.split_first_chunk()?;
    let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*key_size) as usize)?;
    let value = rest.get(..u32::from_le_bytes(*value_size) as usize)?;
    Some(Entry { start, key, value })
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::jitter::Jitter;

    /// Makes random changes to a map with small pages and to a `BTreeMap`.
    fn change(map: &mut PagedMap, model: &mut BTreeMap<Vec<u8>, Vec<u8>>, seed: u64, count: u32) {
        let mut random = Jitter::new(seed);
        for _ in 0..count {
            let key = random.below(300).to_be_bytes()[6..].to_vec();
            if random.below(3) == 0 {
                assert_eq!(map.remove(&key), model.remove(&key).is_some());
            } else {
                let size = if random.below(50) == 0 { 400 } else { random.below(20) };
                let value = alloc::vec![key[1]; usize::try_from(size).unwrap()];
                map.insert(&key, &value);
                model.insert(key, value);
            }
        }
    }

    fn assert_same(map: &PagedMap, model: &BTreeMap<Vec<u8>, Vec<u8>>) {
        let entries = || model.iter().map(|(key, value)| (key.as_slice(), value.as_slice()));
        assert!(map.iter_from(&[]).eq(entries()));
        assert!(map.iter_from(&[0, 99]).eq(entries().filter(|(key, _)| *key >= &[0, 99][..])));
        let sizes = entries().map(|(key, value)| ENTRY_SIZE + key.len() + value.len());
        assert_eq!(map.size(), sizes.sum::<usize>());
        assert_eq!((map.len(), map.is_empty()), (model.len(), model.is_empty()));
        for pair in map.pages.windows(2) {
            assert!(pair[0].size() + pair[1].size() > map.page_size / 2);
        }
        let is_small = |page: &Page| page.size() <= map.page_size || page.entries().count() == 1;
        assert!(map.pages.iter().all(is_small));
    }

    #[test]
    fn behaves_like_an_ordered_map() {
        let (mut map, mut model) = (PagedMap::with_page_size(200), BTreeMap::new());
        for seed in 0..200 {
            change(&mut map, &mut model, seed, 20);
            assert_same(&map, &model);
        }
        assert!(map.pages.len() > 10);
        for key in model.keys() {
            assert!(map.remove(key));
        }
        assert!(map.is_empty() && map.size() == 0 && map.get(b"").is_none());
    }

    #[test]
    fn restored_map_changes_like_the_original() {
        let (mut map, mut model) = (PagedMap::with_page_size(200), BTreeMap::new());
        change(&mut map, &mut model, 1, 500);
        let pages = map.share();
        let mut restored = PagedMap::with_page_size(200);
        restored.insert(b"another life", b"");
        restored.restore(&pages);
        for seed in 2..50 {
            change(&mut map, &mut model.clone(), seed, 20);
            change(&mut restored, &mut model, seed, 20);
            let sums = |pages: &[Page]| pages.iter().map(Page::checksum).collect::<Vec<_>>();
            assert_eq!(sums(&map.share()), sums(&restored.share()));
            assert_eq!(restored.len(), model.len());
        }
        // Otherwise a replica that has restarted would take other checkpoints than the rest.
    }

    #[test]
    fn checkpoint_keeps_its_pages_and_only_changed_ones_are_new() {
        let mut map = PagedMap::with_page_size(200);
        for number in 0..100_u8 {
            map.insert(&[number], &[number; 10]);
        }
        let before = map.share();
        let copy: Vec<Vec<u8>> = before.iter().map(|page| page.bytes().to_vec()).collect();
        map.insert(&[50], &[0; 10]);
        let after = map.share();
        assert_eq!(after.iter().filter(|page| !page.is_saved()).count(), 1);
        assert!(before.iter().map(Page::bytes).eq(copy.iter().map(Vec::as_slice)));
        // A checkpoint is written while operations change the map.
    }

    #[test]
    fn damaged_page_is_rejected() {
        let mut page = Page::new(Vec::new());
        page.replace(b"key", Some(b"value"));
        let bytes = page.bytes().to_vec();
        assert!(Page::read(page.checksum(), &bytes).is_some());
        let mut flipped = bytes.clone();
        *flipped.last_mut().unwrap() ^= 1;
        assert!(Page::read(page.checksum(), &flipped).is_none());
        for size in 0..bytes.len() {
            let cut = &bytes[..size];
            assert!(Page::read(page.checksum(), cut).is_none());
            assert!(Page::read(Checksum::of(cut), cut).is_none(), "cut to {size}");
        }
    }
}
