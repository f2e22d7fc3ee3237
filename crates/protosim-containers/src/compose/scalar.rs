//! The value of a YAML scalar without quotes.
//!
//! Compose parses numbers and dates, and prints them again in Go's default format. So a container
//! sees `1.10` as `1.1`, and `0.00001` as `1e-05`.

use super::yaml::Value;

pub(super) fn unquoted(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => Value::Text(text.to_ascii_lowercase()),
        _ => Value::Text(date(text).or_else(|| number(text)).unwrap_or_else(|| text.to_owned())),
    }
}

/// A date, or a time in UTC.
fn date(text: &str) -> Option<String> {
    let (day, time) = match text.strip_suffix('Z') {
        Some(rest) => rest.split_once('T')?,
        None => text.split_once(' ').unwrap_or((text, "00:00:00")),
    };
    humantime::parse_rfc3339(&format!("{day}T{time}Z")).ok()?;
    Some(format!("{day} {time} +0000 UTC"))
}

fn number(text: &str) -> Option<String> {
    if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return None;
    }
    let digits = text.replace('_', "");
    integer(&digits).or_else(|| float(&digits))
}

fn integer(text: &str) -> Option<String> {
    let magnitude = text.strip_prefix(['-', '+']).unwrap_or(text);
    // `from_str_radix` accepts a sign, but `0+3` is not a number.
    if magnitude.contains('+') {
        return None;
    }
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let value = prefixes.into_iter().find_map(|(prefix, radix)| {
        u64::from_str_radix(magnitude.strip_prefix(prefix)?, radix).ok()
    })?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    Some((sign * i128::from(value)).to_string())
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
