//! Turns PostgreSQL's bound parameters into SQL literals.
//!
//! Drivers such as asyncpg, pgx and JDBC send most types in binary. Uncommon ones appear as hex.

use std::time::{Duration, UNIX_EPOCH};

use crate::bytes::{Reader, hex, lossy, sign_extend, text_or_hex};
use crate::sql::quote;

// The OIDs of built-in types, from the catalog `pg_type`.
const UNSPECIFIED: u64 = 0;
const BOOL: u64 = 16;
const INT8: u64 = 20;
const INT2: u64 = 21;
const INT4: u64 = 23;
const OID: u64 = 26;
const FLOAT4: u64 = 700;
const FLOAT8: u64 = 701;
const DATE: u64 = 1082;
const TIMESTAMP: u64 = 1114;
const TIMESTAMPTZ: u64 = 1184;
const NUMERIC: u64 = 1700;
const UUID: u64 = 2950;
const JSONB: u64 = 3802;
/// Arrays of booleans, integers, strings, floats and UUIDs.
const ARRAYS: [u64; 9] = [1000, 1005, 1007, 1009, 1015, 1016, 1021, 1022, 2951];

const MICROSECONDS_PER_DAY: i64 = 86_400_000_000;
/// PostgreSQL counts time from the year 2000.
const EPOCH_DAYS: i64 = 10_957;

/// A length and that many bytes. The inner `None` is `NULL`.
pub(super) fn nullable<'a>(input: &mut Reader<'a>) -> Option<Option<&'a [u8]>> {
    match i32::from_be_bytes(input.array()?) {
        -1 => Some(None),
        length => input.take(length).map(Some),
    }
}

pub(super) fn from_text(oid: u64, bytes: &[u8]) -> String {
    let text = lossy(bytes);
    let is_number = match oid {
        INT2 | INT4 | INT8 | FLOAT4 | FLOAT8 | NUMERIC => true,
        UNSPECIFIED => text.parse::<i64>().is_ok_and(|number| number.to_string() == text),
        _ => false,
    };
    if is_number { text } else { quote(&text) }
}

pub(super) fn from_binary(oid: u64, bytes: &[u8]) -> String {
    let literal = if ARRAYS.contains(&oid) { array(Reader(bytes)) } else { scalar(oid, bytes) };
    literal.unwrap_or_else(|| quote(&text_or_hex(bytes)))
}

fn scalar(oid: u64, bytes: &[u8]) -> Option<String> {
    let mut input = Reader(bytes);
    let mut integer = |size| Some(sign_extend(input.big_endian(size)?, size));
    Some(match oid {
        BOOL => (integer(1)? != 0).to_string(),
        INT2 => integer(2)?.to_string(),
        INT4 | OID => integer(4)?.to_string(),
        INT8 => integer(8)?.to_string(),
        FLOAT4 => f32::from_be_bytes(input.array()?).to_string(),
        FLOAT8 => f64::from_be_bytes(input.array()?).to_string(),
        NUMERIC => numeric(input)?,
        DATE => {
            quote(timestamp(integer(4)?.checked_mul(MICROSECONDS_PER_DAY)?)?.split(' ').next()?)
        }
        TIMESTAMP => quote(&timestamp(integer(8)?)?),
        TIMESTAMPTZ => quote(&(timestamp(integer(8)?)? + "+00")),
        UUID => {
            let groups = [4, 2, 2, 2, 6].into_iter().map(|size| input.take(size).map(hex));
            quote(&groups.collect::<Option<Vec<_>>>()?.join("-"))
        }
        // The first byte is a version.
        JSONB => quote(&lossy(bytes.get(1..)?)),
        _ => quote(&text_or_hex(bytes)),
    })
}

/// `None` outside the years from 1970 to 9999.
fn timestamp(microseconds: i64) -> Option<String> {
    use std::fmt::Write as _;

    let since_1970 = microseconds.checked_add(EPOCH_DAYS * MICROSECONDS_PER_DAY)?;
    let time = UNIX_EPOCH + Duration::from_micros(since_1970.try_into().ok()?);
    let mut text = String::new();
    write!(text, "{}", humantime::format_rfc3339_micros(time)).ok()?;
    Some(text.trim_end_matches('Z').trim_end_matches(".000000").replace('T', " "))
}

/// Digits in base 10,000. The weight is the exponent of the first one.
fn numeric(mut input: Reader<'_>) -> Option<String> {
    let count = input.big_endian(2)?;
    let weight = sign_extend(input.big_endian(2)?, 2);
    let sign = match input.big_endian(2)? {
        0 => "",
        0x4000 => "-",
        _ => return None,
    };
    let scale = u16::from_be_bytes(input.array()?);
    let digits: Vec<_> = (0..count).map(|_| input.big_endian(2)).collect::<Option<_>>()?;
    let digit = |exponent: i64| {
        let stored = usize::try_from(weight - exponent).ok().and_then(|index| digits.get(index));
        format!("{:04}", stored.unwrap_or(&0))
    };

    let whole: String = (0..=weight).rev().map(digit).collect();
    let mut fraction: String = (-i64::from(scale.div_ceil(4))..0).rev().map(digit).collect();
    fraction.truncate(scale.into());
    let point = if scale == 0 { "" } else { "." };
    Some(format!("{sign}{:0>1}{point}{fraction}", whole.trim_start_matches('0')))
}

/// `None` if it has several dimensions.
fn array(mut input: Reader<'_>) -> Option<String> {
    let dimensions = input.big_endian(4)?;
    if dimensions > 1 {
        return None;
    }
    let _has_nulls = input.take(4)?;
    let oid = input.big_endian(4)?;
    let _bounds = input.take(8 * dimensions)?;
    let mut elements = Vec::new();
    while !input.0.is_empty() {
        elements.push(match nullable(&mut input)? {
            Some(bytes) => scalar(oid, bytes)?,
            None => "NULL".to_owned(),
        });
    }
    Some(format!("ARRAY[{}]", elements.join(", ")))
}
