//! The patterns with which a user names code, by function or by source line. They select the focus
//! of a sweep, the location of a fault, and the contents of a coverage report.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

const SOURCE_EXTENSIONS: [&str; 11] =
    ["c", "h", "cc", "hh", "cpp", "hpp", "cxx", "go", "rs", "swift", "zig"];

/// GCC appends these to the name of a function that it has specialized.
const CLONE_SUFFIXES: [&str; 3] = [".constprop.", ".isra.", ".lto_priv."];

/// Functions or lines. A name or a path may lack its first parts, and `*` stands for any text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// Such as `WAL.Save`, `log::append` or `wal*`.
    Function(String),
    /// Such as `wal/*.go`, `log.rs:120` or `log.rs:120-140`.
    Source(String, RangeInclusive<u32>),
}

/// A string that is not a [`Pattern`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a code location: expected a function such as `WAL.Save`, or a line such as `wal.c:12`"
)]
pub struct PatternError(String);

impl Pattern {
    const ALL_LINES: RangeInclusive<u32> = 1..=u32::MAX;

    /// Whether this matches the demangled name of a function.
    #[must_use]
    pub fn matches_function(&self, name: &str) -> bool {
        let Self::Function(pattern) = self else { return false };
        let end = CLONE_SUFFIXES.iter().filter_map(|suffix| name.find(suffix)).min();
        matches_tail(
            pattern,
            &without_brackets(&name[..end.unwrap_or(name.len())]),
            &['.', ':', '/'],
        )
    }

    /// Whether the pattern names specific lines rather than whole files.
    #[must_use]
    pub fn has_lines(&self) -> bool {
        matches!(self, Self::Source(_, lines) if *lines != Self::ALL_LINES)
    }

    /// The lines of a source file that this matches.
    #[must_use]
    pub fn lines_of(&self, path: &str) -> Option<&RangeInclusive<u32>> {
        let Self::Source(pattern, lines) = self else { return None };
        matches_tail(pattern, path, &['/']).then_some(lines)
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let error = || PatternError(text.to_owned());
        if text.trim().is_empty() {
            return Err(error());
        }

        // A colon alone does not mean a line: it may be part of `log::append`.
        if let Some((path, lines)) = text.rsplit_once(':')
            && is_source_file(path)
        {
            let lines = parse_lines(lines).ok_or_else(error)?;
            return Ok(Self::Source(path.to_owned(), lines));
        }

        if is_source_file(text) {
            return Ok(Self::Source(text.to_owned(), Self::ALL_LINES));
        }
        Ok(Self::Function(without_brackets(text)))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Source(path, lines) if self.has_lines() => {
                write!(formatter, "{path}:{}-{}", lines.start(), lines.end())
            }
            Self::Source(text, _) | Self::Function(text) => formatter.write_str(text),
        }
    }
}

fn is_source_file(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| SOURCE_EXTENSIONS.contains(&extension))
}

/// Parses `120` or `120-140`.
fn parse_lines(text: &str) -> Option<RangeInclusive<u32>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let lines = first.parse().ok()?..=last.parse().ok()?;
    if lines.is_empty() { None } else { Some(lines) }
}

/// A name without the brackets around its receiver: `wal.(*WAL).Save` becomes `wal.WAL.Save`.
fn without_brackets(name: &str) -> String {
    name.replace("(*", "").replace([')', '<', '>'], "")
}

/// Whether `pattern` matches `text` from its start, or from one of its separators on.
fn matches_tail(pattern: &str, text: &str, separators: &[char]) -> bool {
    let starts = text.match_indices(separators).map(|(index, _)| index + 1);
    std::iter::once(0).chain(starts).any(|start| matches(pattern, &text[start..]))
}

/// Whether `pattern`, in which `*` is a wildcard, matches all of `text`.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    let Some(mut remaining) = inner else { return false };

    // The earliest match of each part leaves the most room for the following ones.
    for part in middle.split('*') {
        let Some((_, after)) = remaining.split_once(part) else { return false };
        remaining = after;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn function_matches_whole_parts_at_the_end_of_a_name() {
        let matches =
            |pattern: &str, name| pattern.parse::<Pattern>().unwrap().matches_function(name);
        for pattern in ["Save", "WAL.Save", "(*WAL).Save", "wal.*", "etcd/w*L*ve"] {
            assert!(matches(pattern, "go.etcd.io/etcd/wal.(*WAL).Save"), "{pattern}");
        }
        for pattern in ["ave", "WAL", "AL.Save", "Save*Save"] {
            assert!(!matches(pattern, "go.etcd.io/etcd/wal.(*WAL).Save"), "{pattern}");
        }
        assert!(matches("Log::append", "<store::Log>::append"));
        assert!(matches("flush", "flush.isra.0") && !matches("flush", "flush.cold"));
    }

    #[test]
    fn source_matches_whole_directories() {
        let pattern: Pattern = "src/log.rs:3-5".parse().unwrap();
        assert_eq!(pattern.lines_of("/store/src/log.rs"), Some(&(3..=5)));
        assert_eq!(pattern.lines_of("/store/xsrc/log.rs"), None);
        assert!(["log.rs:5-3", "log.rs:x", ""].iter().all(|text| text.parse::<Pattern>().is_err()));
    }
}
