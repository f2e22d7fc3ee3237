//! A sparse table of what the breakpoints in one module are for.
//!
//! It is on the heap, where a worker can read it without leaving a stub.

use std::ops::Range;

/// The number of offsets that are allocated together.
const CHUNK: usize = 1024;

/// What a breakpoint is for. One instruction can have several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::native) enum Purpose {
    /// The head of a loop that waits for another thread without a system call.
    SpinLoop = 1,
    Debugger = 2,
    /// A stall or a failpoint.
    Tripwire = 4,
    Coverage = 8,
    /// Each byte of a function has one until a survey sees that function run.
    Discovery = 16,
    /// A survey records which memory this instruction uses.
    Sample = 32,
}

#[derive(Debug, Default)]
pub(super) struct Purposes {
    chunks: Vec<Option<Box<[u8; CHUNK]>>>,
}

impl Purposes {
    /// The bits of all purposes at an offset.
    pub(super) fn at(&self, offset: usize) -> u8 {
        self.chunk(offset / CHUNK).map_or(0, |chunk| chunk[offset % CHUNK])
    }

    pub(super) fn add(&mut self, range: Range<usize>, purpose: Purpose) {
        for (index, part) in split(range) {
            if self.chunks.len() <= index {
                self.chunks.resize(index + 1, None);
            }
            let chunk = self.chunks[index].get_or_insert_with(|| Box::new([0; CHUNK]));
            for bits in &mut chunk[part] {
                *bits |= purpose as u8;
            }
        }
    }

    pub(super) fn remove(&mut self, range: Range<usize>, purpose: Purpose) {
        for (index, part) in split(range) {
            let Some(Some(chunk)) = self.chunks.get_mut(index) else { continue };
            for bits in &mut chunk[part] {
                *bits &= !(purpose as u8);
            }
            // A survey covers megabytes of code, but only for a while.
            if purpose == Purpose::Discovery && is_zero(&**chunk) {
                self.chunks[index] = None;
            }
        }
    }

    /// The offsets in a range that have any purpose, in order.
    pub(super) fn within(&self, range: Range<usize>) -> impl Iterator<Item = usize> {
        let used = split(range).filter(|(index, part)| {
            self.chunk(*index).is_some_and(|chunk| !is_zero(&chunk[part.clone()]))
        });
        used.flat_map(|(index, part)| index * CHUNK + part.start..index * CHUNK + part.end)
            .filter(|offset| self.at(*offset) != 0)
    }

    fn chunk(&self, index: usize) -> Option<&[u8; CHUNK]> {
        self.chunks.get(index)?.as_deref()
    }
}

/// The index of each chunk that a range touches, and the part of it that the range covers.
fn split(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>)> {
    (range.start / CHUNK..range.end.div_ceil(CHUNK)).map(move |index| {
        let start = index * CHUNK;
        (index, range.start.saturating_sub(start)..CHUNK.min(range.end - start))
    })
}

/// Tests up to [`CHUNK`] bytes with one `memcmp`.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: &[u8] = &[0; CHUNK];
    ZEROS.starts_with(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_a_purpose_across_chunks_keeps_the_others() {
        let mut purposes = Purposes::default();
        let function = CHUNK - 2..2 * CHUNK + 1;
        purposes.add(function.clone(), Purpose::Discovery);
        purposes.add(CHUNK..CHUNK + 1, Purpose::Tripwire);
        assert!(purposes.within(0..9 * CHUNK).eq(function.clone()));

        purposes.remove(function, Purpose::Discovery);
        assert!(purposes.within(0..9 * CHUNK).eq([CHUNK]));
        assert_eq!(purposes.at(CHUNK), Purpose::Tripwire as u8);
        assert_eq!(purposes.chunks.iter().flatten().count(), 1);
    }
}
