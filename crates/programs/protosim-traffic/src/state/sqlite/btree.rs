//! Reads the records of a b-tree. All functions return `None` if the file is damaged.

use std::collections::BTreeSet;

use serde_json::Value;

use super::pages::Pages;
use crate::bytes::{Reader, sign_extend, text_or_hex};

// The types of pages. A table `WITHOUT ROWID` is stored as an index.
const INDEX_INTERIOR: u8 = 2;
const TABLE_INTERIOR: u8 = 5;
const INDEX_LEAF: u8 = 10;
const TABLE_LEAF: u8 = 13;

/// The header of the database, which is at the start of page 1.
const FILE_HEADER_BYTES: usize = 100;

pub(super) struct Record {
    pub(super) rowid: Option<i64>,
    pub(super) fields: Vec<Value>,
}

/// All records of the tree, in no particular order.
pub(super) fn records(pages: &Pages<'_>, root: u64) -> Option<Vec<Record>> {
    // A damaged file may have a cycle.
    let mut visited = BTreeSet::new();
    let mut visit = |number| if visited.insert(number) { pages.get(number) } else { None };

    let mut records = Vec::new();
    let mut pending = vec![root];
    while let Some(number) = pending.pop() {
        let page = visit(number)?;
        let mut header = Reader(if number == 1 { &page[FILE_HEADER_BYTES..] } else { page });
        let [kind, _, _, cells @ .., _, _, _] = header.array::<8>()?;
        let has_children = match kind {
            INDEX_INTERIOR | TABLE_INTERIOR => true,
            INDEX_LEAF | TABLE_LEAF => false,
            _ => return None,
        };
        if has_children {
            pending.push(header.big_endian(4)?);
        }
        for _ in 0..u16::from_be_bytes(cells) {
            let mut cell = Reader(page.get(usize::from(u16::from_be_bytes(header.array()?))..)?);
            if has_children {
                pending.push(cell.big_endian(4)?);
            }
            if kind == TABLE_INTERIOR {
                continue;
            }

            let size = usize::try_from(varint(&mut cell)?).ok()?;
            let rowid =
                if kind == TABLE_LEAF { Some(varint(&mut cell)?.cast_signed()) } else { None };
            let mut payload = cell.take(local_size(size, kind, pages.usable_size))?.to_vec();
            // The rest is in a list of overflow pages, each of which begins with the next number.
            let mut next = cell.big_endian(4);
            while payload.len() < size {
                let mut overflow = Reader(visit(next?)?);
                next = overflow.big_endian(4);
                payload.extend_from_slice(overflow.0);
            }
            records.push(Record { rowid, fields: fields(&payload[..size], pages)? });
        }
    }
    Some(records)
}

/// How many bytes of a payload are in its cell. The formulas are from section 1.6 of the format.
const fn local_size(size: usize, kind: u8, usable: usize) -> usize {
    let max = if kind == TABLE_LEAF { usable - 35 } else { (usable - 12) * 64 / 255 - 23 };
    if size <= max {
        return size;
    }
    let min = (usable - 12) * 32 / 255 - 23;
    let with_full_overflow_pages = min + (size - min) % (usable - 4);
    if with_full_overflow_pages <= max { with_full_overflow_pages } else { min }
}

/// A payload has the size of its header, the serial type of each field, and then their values.
fn fields(payload: &[u8], pages: &Pages<'_>) -> Option<Vec<Value>> {
    let mut body = Reader(payload);
    let mut header = Reader(body.take(varint(&mut Reader(payload))?)?);
    varint(&mut header)?;
    let mut fields = Vec::new();
    while !header.0.is_empty() {
        fields.push(match usize::try_from(varint(&mut header)?).ok()? {
            0 => Value::Null,
            integer @ 1..=6 => {
                let size = [1, 2, 3, 4, 6, 8][integer - 1];
                sign_extend(body.big_endian(size)?, size).into()
            }
            7 => f64::from_be_bytes(body.array()?).into(),
            8 => 0.into(),
            9 => 1.into(),
            10 | 11 => return None,
            blob if blob % 2 == 0 => text_or_hex(body.take((blob - 12) / 2)?).into(),
            text => pages.text(body.take((text - 13) / 2)?).into(),
        });
    }
    Some(fields)
}

/// Up to eight bytes with seven bits each, most significant first, and a ninth with eight bits.
fn varint(input: &mut Reader<'_>) -> Option<u64> {
    let mut value = 0;
    for _ in 0..8 {
        let byte = input.byte()?;
        value = value << 7 | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(value);
        }
    }
    Some(value << 8 | u64::from(input.byte()?))
}
