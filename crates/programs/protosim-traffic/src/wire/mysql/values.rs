//! Turns the binary parameters of MySQL's prepared statements into SQL literals.

use std::collections::BTreeMap;

use crate::bytes::{Reader, hex, lossy, printable, sign_extend};
use crate::sql::quote;

// Field types. All others are sent as strings.
const DECIMAL: u8 = 0;
const TINY: u8 = 1;
const SHORT: u8 = 2;
const LONG: u8 = 3;
const FLOAT: u8 = 4;
const DOUBLE: u8 = 5;
const NULL: u8 = 6;
const TIMESTAMP: u8 = 7;
const LONGLONG: u8 = 8;
const INT24: u8 = 9;
const DATE: u8 = 10;
const TIME: u8 = 11;
const DATETIME: u8 = 12;
const YEAR: u8 = 13;
const NEWDECIMAL: u8 = 246;

const UNSIGNED_FLAG: u8 = 0x80;

/// What a statement remembers about its parameters between executions.
#[derive(Clone, Debug)]
pub(super) struct Parameters {
    pub(super) count: usize,
    /// The field type and the flags of each. A client need not repeat them.
    types: Vec<[u8; 2]>,
    /// The values that were sent ahead of the next execution, by index.
    long_data: BTreeMap<usize, Vec<u8>>,
}

impl Parameters {
    pub(super) const fn new(count: usize) -> Self {
        Self { count, types: Vec::new(), long_data: BTreeMap::new() }
    }

    pub(super) fn append(&mut self, index: usize, chunk: &[u8]) {
        self.long_data.entry(index).or_default().extend_from_slice(chunk);
    }

    /// Reads a bitmap of nulls, perhaps the types, and the values.
    pub(super) fn read(&mut self, body: &mut Reader<'_>, has_names: bool) -> Option<Vec<String>> {
        let mut literals = Vec::new();
        if self.count == 0 {
            return Some(literals);
        }
        let nulls = body.take(self.count.div_ceil(8))?;
        let has_types = body.byte()? != 0;
        if has_types {
            self.types.clear();
            for _ in 0..self.count {
                self.types.push(body.array()?);
                if has_names {
                    length_prefixed(body)?;
                }
            }
        }
        for index in 0..self.count {
            literals.push(match self.long_data.remove(&index) {
                Some(bytes) => string(&bytes),
                None if nulls[index / 8] & (1 << (index % 8)) != 0 => "NULL".to_owned(),
                None => literal(*self.types.get(index)?, body)?,
            });
        }
        Some(literals)
    }
}

pub(super) fn length_encoded(input: &mut Reader<'_>) -> Option<u64> {
    match input.byte()? {
        0xfc => input.little_endian(2),
        0xfd => input.little_endian(3),
        0xfe => input.little_endian(8),
        small => Some(small.into()),
    }
}

pub(super) fn length_prefixed<'a>(input: &mut Reader<'a>) -> Option<&'a [u8]> {
    let length = length_encoded(input)?;
    input.take(length)
}

fn literal([field_type, flags]: [u8; 2], input: &mut Reader<'_>) -> Option<String> {
    let mut integer = |size| {
        let value = input.little_endian(size)?;
        let is_signed = flags & UNSIGNED_FLAG == 0;
        Some(if is_signed { sign_extend(value, size).to_string() } else { value.to_string() })
    };
    Some(match field_type {
        NULL => "NULL".to_owned(),
        TINY => integer(1)?,
        SHORT | YEAR => integer(2)?,
        LONG | INT24 => integer(4)?,
        LONGLONG => integer(8)?,
        FLOAT => f32::from_le_bytes(input.array()?).to_string(),
        DOUBLE => f64::from_le_bytes(input.array()?).to_string(),
        DECIMAL | NEWDECIMAL => lossy(length_prefixed(input)?),
        // Dates and times omit their last fields if these are zero.
        DATE | DATETIME | TIMESTAMP => {
            let mut fields = Reader(length_prefixed(input)?);
            let [year, month, day] = [2, 1, 1].map(|size| fields.little_endian(size).unwrap_or(0));
            let date = format!("{year:04}-{month:02}-{day:02}");
            if field_type == DATE { quote(&date) } else { format!("'{date} {}'", time(0, fields)) }
        }
        TIME => {
            let mut fields = Reader(length_prefixed(input)?);
            let sign = if fields.byte() == Some(1) { "-" } else { "" };
            let days = fields.little_endian(4).unwrap_or(0);
            format!("'{sign}{}'", time(days, fields))
        }
        _ => string(length_prefixed(input)?),
    })
}

fn time(days: u64, mut fields: Reader<'_>) -> String {
    let [hours, minutes, seconds, microseconds] =
        [1, 1, 1, 4].map(|size| fields.little_endian(size).unwrap_or(0));
    let whole = format!("{:02}:{minutes:02}:{seconds:02}", 24 * days + hours);
    if microseconds == 0 { whole } else { format!("{whole}.{microseconds:06}") }
}

fn string(bytes: &[u8]) -> String {
    match printable(bytes) {
        Some(text) => quote(&text.replace('\\', r"\\")),
        None => format!("x'{}'", hex(bytes)),
    }
}
