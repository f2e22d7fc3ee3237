//! The value of a YAML scalar.
//!
//! Compose parses the numbers and dates that have no quotes, and prints them again in Go's default
//! format. So a container sees `1.10` as `1.1`, and `0.00001` as `1e-05`.

use std::sync::LazyLock;

use regex::Regex;

use super::yaml::{Node, Value};
use crate::Result;

/// The start of the tags that are written as `!!int` and so on.
const STANDARD_TAG: &str = "tag:yaml.org,2002:";

/// Go accepts a single digit in each field but the year and the zone.
const TIMESTAMP: &str = r"(?x)
    ^ (?<year>[0-9]{4}) - (?<month>[0-9]{1,2}) - (?<day>[0-9]{1,2})
    (?: (?<separator>[Tt]|\ +)
        (?<hour>[0-9]{1,2}) : (?<minute>[0-9]{1,2}) : (?<second>[0-9]{1,2})
        (?: [.,] (?<fraction>[0-9]{1,9}) [0-9]* )?
        (?<zone> Z | [+-] (?:[01][0-9]|2[0-3]) : [0-5][0-9] )?
    )? $";

/// Gives a `node`, which has its tag already, the value that `text` stands for.
pub(super) fn resolve(node: &mut Node, text: String, is_plain: bool) -> Result<()> {
    let is_string = match node.tag.strip_prefix(STANDARD_TAG) {
        Some("binary") => {
            return Err(node.error("`!!binary` is not supported").hint("write the text itself"));
        }
        Some(kind) => !["bool", "float", "int", "null", "timestamp"].contains(&kind),
        // Any other tag makes a string, even `!override`.
        None => !is_plain || !node.tag.is_empty(),
    };
    node.value = match &*text {
        _ if is_string => Value::Text(text),
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => Value::Text(text.to_ascii_lowercase()),
        _ => {
            let number = number(&text);
            node.is_number = number.is_some();
            Value::Text(number.or_else(|| timestamp(&text)).unwrap_or(text))
        }
    };
    Ok(())
}

/// A date, with or without a time.
fn timestamp(text: &str) -> Option<String> {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new(TIMESTAMP).expect("it is valid"));
    // Most files have no date, and need not wait for the pattern to compile.
    text.split_once('-')?.0.parse::<u16>().ok()?;
    let parts = PATTERN.captures(text)?;
    let part = |name| parts.name(name).map_or("", |part| part.as_str());
    let [year, month, day, hour, minute, second] =
        ["year", "month", "day", "hour", "minute", "second"]
            .map(|name| part(name).parse::<u32>().unwrap_or(0));

    // A time has a zone if and only if it follows a `T`.
    let is_valid = part("separator").eq_ignore_ascii_case("t") != part("zone").is_empty()
        && (1..=days_in_month(year, month)?).contains(&day)
        && hour < 24
        && minute < 60
        && second < 60;
    let fraction = format!(".{}", part("fraction"));
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    let zone = match part("zone") {
        "" | "Z" | "+00:00" | "-00:00" => "+0000 UTC".to_owned(),
        // A zone without a name is named after its offset.
        offset => format!("{offset} {offset}").replace(':', ""),
    };
    is_valid.then(|| {
        format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{fraction} {zone}")
    })
}

const fn days_in_month(year: u32, month: u32) -> Option<u32> {
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    match month {
        2 if is_leap => Some(29),
        2 => Some(28),
        4 | 6 | 9 | 11 => Some(30),
        1..=12 => Some(31),
        _ => None,
    }
}

fn number(text: &str) -> Option<String> {
    let is_digit = |character: char| character.is_ascii_digit();
    let digits = || text.replace('_', "");
    match text.chars().next()? {
        // After a leading point, an underscore must be between two digits.
        '.' => {
            let is_between = |(offset, _)| {
                text[..offset].ends_with(is_digit) && text[offset + 1..].starts_with(is_digit)
            };
            text.match_indices('_').all(is_between).then(|| float(&digits()))?
        }
        '-' if text == "-0" => float(text),
        '0'..='9' | '+' | '-' => integer(&digits()).or_else(|| float(&digits())),
        _ => None,
    }
}

/// An integer that fits into 64 bits. With a sign, the sign takes one of them.
fn integer(text: &str) -> Option<String> {
    let magnitude = text.strip_prefix(['-', '+']).unwrap_or(text).to_ascii_lowercase();
    // `from_str_radix` accepts a sign, but `0+3` is not a number.
    if magnitude.contains('+') {
        return None;
    }
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (digits, radix) = prefixes.into_iter().find_map(|(prefix, radix)| {
        Some((magnitude.strip_prefix(prefix).filter(|digits| !digits.is_empty())?, radix))
    })?;
    let value = u64::from_str_radix(digits, radix).ok()?;
    match text.chars().next()? {
        '-' => Some(0_i64.checked_sub_unsigned(value)?.to_string()),
        '+' => Some(i64::try_from(value).ok()?.to_string()),
        _ => Some(value.to_string()),
    }
}

fn float(text: &str) -> Option<String> {
    let value: f64 = text.parse().ok()?;
    let scientific = format!("{value:e}");
    // Infinity has no exponent, so a value that overflows stays a string.
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => value.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}
