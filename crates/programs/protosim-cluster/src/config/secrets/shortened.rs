//! Finds what remains of a credential after a test runner or a report has cut out its middle.
//!
//! pytest prints `'Kq7!x#Zp41$m...bN5)cV8*dL3'`. Such ends can be too short to be hidden wherever
//! they appear, but the mark of the cut identifies them.

use super::patterns::Pattern;
use super::{MIN_VALUE, Match};

pub(super) const ELLIPSIS: &str = "…";

/// The marks of a cut. Python's `unittest` writes `[18 chars]`.
const MARKS: [&str; 3] = ["...", ELLIPSIS, " chars]"];

/// How many bytes may separate an end from its mark: half of an escape, or the `[18` of `unittest`.
const GAP_MAX: usize = 5;

/// The beginnings of `credentials` that precede a cut, and their endings that follow one.
pub(super) fn ends<'a>(text: &str, credentials: &'a [Pattern]) -> Vec<Match<'a>> {
    let mut found = Vec::new();
    if credentials.is_empty() || !MARKS.iter().any(|mark| text.contains(mark)) {
        return found;
    }
    let bytes = text.as_bytes();
    let marks = MARKS.map(str::as_bytes);
    let precedes_cut = |end: usize| {
        let mut rests = (end..=end + GAP_MAX).filter_map(|start| bytes.get(start..));
        rests.any(|rest| marks.iter().any(|mark| rest.starts_with(mark)))
    };
    let follows_cut = |start: usize| {
        let mut befores = (start.saturating_sub(GAP_MAX)..=start).map(|end| &bytes[..end]);
        befores.any(|before| marks.iter().any(|mark| before.ends_with(mark)))
    };

    for Pattern { text: value, variable } in credentials {
        for (start, _) in text.match_indices(&value[..value.ceil_char_boundary(MIN_VALUE)]) {
            let end = start + common_length(text[start..].chars(), value.chars());
            if precedes_cut(end) {
                found.push((start..end, &**variable));
            }
        }
        let ending = &value[value.floor_char_boundary(value.len() - MIN_VALUE)..];
        for (offset, _) in text.match_indices(ending) {
            let end = offset + ending.len();
            let start = end - common_length(text[..end].chars().rev(), value.chars().rev());
            if follows_cut(start) {
                found.push((start..end, &**variable));
            }
        }
    }
    found
}

/// The number of bytes in the characters with which both sequences begin.
fn common_length(one: impl Iterator<Item = char>, other: impl Iterator<Item = char>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).map(|(one, _)| one.len_utf8()).sum()
}
