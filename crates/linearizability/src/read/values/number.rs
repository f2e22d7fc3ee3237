//! Gives each decimal number one text, without rounding it.

/// The largest number of zeros that are written out. Beyond it, a number gets an exponent.
const ZEROS_MAX: usize = 40;

/// The one text of the number `word`, so that `1.50`, `15e-1` and `1.5M` are all `1.5`. `None` if
/// `word` is no decimal number. The result is `word` itself, or is stored in `buffer`.
pub(crate) fn canonical<'a>(word: &'a [u8], buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    let is_digits = |text: &[u8]| text.iter().all(u8::is_ascii_digit);
    let (is_negative, rest) = match word {
        [b'0'] => return Some(word),
        [b'1'..=b'9', rest @ ..] if rest.len() <= ZEROS_MAX && is_digits(rest) => {
            return Some(word);
        }
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] | rest => (false, rest),
    };
    let rest = rest.strip_suffix(b"N").or_else(|| rest.strip_suffix(b"M")).unwrap_or(rest);
    let (mantissa, exponent) = match rest.iter().position(|byte| matches!(byte, b'e' | b'E')) {
        Some(at) => (&rest[..at], std::str::from_utf8(&rest[at + 1..]).ok()?.parse::<i64>().ok()?),
        None => (rest, 0),
    };
    let (whole, fraction) = match mantissa.iter().position(|byte| *byte == b'.') {
        Some(at) => (&mantissa[..at], &mantissa[at + 1..]),
        None => (mantissa, &[][..]),
    };
    if whole.is_empty() || !is_digits(whole) || !is_digits(fraction) {
        return None;
    }

    // The number is the digits in `buffer` times ten to the power of `exponent`.
    buffer.clear();
    buffer.extend(whole.iter().chain(fraction).skip_while(|digit| **digit == b'0'));
    if buffer.is_empty() {
        return Some(b"0");
    }
    let zeros = buffer.iter().rev().take_while(|digit| **digit == b'0').count();
    buffer.truncate(buffer.len() - zeros);
    let exponent = i128::from(exponent) + zeros as i128 - fraction.len() as i128;
    place_point(buffer, exponent);
    if is_negative {
        buffer.insert(0, b'-');
    }
    Some(buffer)
}

/// Multiplies digits by a power of ten.
fn place_point(digits: &mut Vec<u8>, exponent: i128) {
    let shift = usize::try_from(exponent.unsigned_abs()).unwrap_or(usize::MAX);
    if exponent >= 0 && shift <= ZEROS_MAX {
        digits.resize(digits.len() + shift, b'0');
    } else if exponent < 0 && shift < digits.len() {
        digits.insert(digits.len() - shift, b'.');
    } else if exponent < 0 && shift - digits.len() <= ZEROS_MAX {
        let zeros = std::iter::repeat_n(b'0', shift - digits.len());
        digits.splice(..0, b"0.".iter().copied().chain(zeros));
    } else {
        digits.extend_from_slice(format!("e{exponent}").as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(word: &str) -> Option<String> {
        let text = canonical(word.as_bytes(), &mut Vec::new())?.to_vec();
        Some(String::from_utf8(text).unwrap())
    }

    #[test]
    fn equal_numbers_have_one_text() {
        let huge = format!("1{}", "0".repeat(41));
        for (expected, words) in [
            ("7", &["007", "+7", "7.00", "7N", "7.", "0.7e1", "700E-2"][..]),
            ("0", &["-0", "0.0", "-0.0e5", "00"]),
            ("1.5", &["1.50", "15e-1", "1.5M"]),
            ("1000", &["1e3", "1.0E+3"]),
            ("-0.025", &["-25e-3", "-0.0250"]),
            ("1e41", &[&huge, "10e40"]),
            ("12e-9000000000", &["1.2e-8999999999"]),
        ] {
            for word in words.iter().chain([&expected]) {
                assert_eq!(text(word).as_deref(), Some(expected), "{word}");
            }
        }
    }

    #[test]
    fn numbers_are_not_rounded() {
        for word in ["9007199254740993", "0.10000000000000000001", "18446744073709551617"] {
            assert_eq!(text(word).as_deref(), Some(word));
        }
    }

    #[test]
    fn other_words_are_no_numbers() {
        for word in ["", "-", "+x", "1.2.3", "1e", "0x1f", "1/2", ".5", "N"] {
            assert_eq!(text(word), None, "{word}");
        }
    }
}
