//! Reassembles one direction of a connection from segments that may overlap or come out of order.

use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Stream {
    /// The bytes that are in order. A parser removes those that it has consumed.
    pub(crate) unparsed: Vec<u8>,
    /// The offset at which the `unparsed` bytes end.
    length: u64,
    /// Segments that have overtaken others, by offset.
    early: BTreeMap<u64, Vec<u8>>,
}

impl Stream {
    /// Takes data that ends at the offset `end`.
    pub(crate) fn push(&mut self, data: &[u8], end: u64) {
        let start = end - data.len() as u64;
        if start > self.length {
            let known = self.early.entry(start).or_default();
            known.extend_from_slice(data.get(known.len()..).unwrap_or_default());
            return;
        }
        self.append(start, data);
        while let Some(entry) = self.early.first_entry()
            && *entry.key() <= self.length
        {
            let (start, data) = entry.remove_entry();
            self.append(start, &data);
        }
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    fn append(&mut self, start: u64, data: &[u8]) {
        let known = usize::try_from(self.length - start).unwrap_or(usize::MAX);
        let new = data.get(known..).unwrap_or_default();
        self.unparsed.extend_from_slice(new);
        self.length += new.len() as u64;
    }
}
