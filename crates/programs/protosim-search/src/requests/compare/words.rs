//! Splits the text of a cell into times, tokens that look random, and the rest.
//!
//! Variants cannot reveal all random values: a generator in the application's memory is part of
//! the snapshot, and gives a variant the same numbers. They come out differently only once two
//! requests draw from it in turns.

use std::sync::LazyLock;

use regex::Regex;

/// ISO 8601, the dates of HTTP, and Unix times from 2001 to 2039 in seconds down to nanoseconds.
const TIME: &str = r"(?x-u)
    \d{4}-\d\d-\d\d [T\x20] \d\d:\d\d:\d\d (?:\.\d+)? (?:Z|\x20?[+-]\d\d(?::?\d\d)?)?
        (?:\x20[A-Z]{3,4}\x20m=\+[\d.]+)?
    | [A-Z][a-z]{2},\x20\d\d\x20[A-Z][a-z]{2}\x20\d{4}\x20[\d:]{8}
    | \b (?:1\d|2[01]) \d{8} (?:\d{3}){0,3} (?:\.\d+)? \b";

/// A run of the characters of UUIDs, hex, base64 and password hashes.
const RUN: &str = r"[A-Za-z0-9+/.$_-]+";

static PATTERN: LazyLock<[Regex; 2]> =
    LazyLock::new(|| [TIME, RUN].map(|pattern| Regex::new(pattern).expect("it is valid")));

/// Unlike `nodeid`, a name with one of these endings is no ID.
const WORDS_WITH_ID: [&str; 6] = ["bid", "grid", "liquid", "paid", "valid", "void"];

const DAY_SECONDS: u64 = 86_400;
const TOKEN_LENGTH_MIN: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Word<'a> {
    Time(&'a str),
    Token(&'a str),
    /// A number, or the text between other words.
    Plain(&'a str),
}

/// `now` is the Unix time in seconds.
pub(super) fn split(text: &str, now: u64) -> Vec<Word<'_>> {
    let [times, runs] = &*PATTERN;
    let mut words = Vec::new();
    let mut rest = text;
    loop {
        let time = times.find_iter(rest).find(|time| is_plausible(time.as_str(), now));
        let before = &rest[..time.map_or(rest.len(), |time| time.start())];
        let mut done = 0;
        for token in runs.find_iter(before).filter(|run| looks_random(run.as_str())) {
            push_plain(&mut words, &before[done..token.start()]);
            words.push(Word::Token(token.as_str()));
            done = token.end();
        }
        push_plain(&mut words, &before[done..]);
        let Some(time) = time else { return words };
        words.push(Word::Time(time.as_str()));
        rest = &rest[time.end()..];
    }
}

/// A size of 1 GiB has as many digits as a Unix time. Variants reveal times that are further away.
fn is_plausible(time: &str, now: u64) -> bool {
    time[..10].parse::<u64>().ok().is_none_or(|seconds| seconds.abs_diff(now) <= DAY_SECONDS)
}

fn push_plain<'a>(words: &mut Vec<Word<'a>>, mut text: &'a str) {
    while let Some(first) = text.chars().next() {
        let end = text.find(|next: char| next.is_ascii_digit() != first.is_ascii_digit());
        let (word, rest) = text.split_at(end.unwrap_or(text.len()));
        words.push(Word::Plain(word));
        text = rest;
    }
}

/// Unlike `invoice-0017` or `InProgress`, a token keeps switching between digits and letters, or
/// to capitals.
fn looks_random(run: &str) -> bool {
    let is_switch = |pair: &&[u8]| {
        pair.iter().all(u8::is_ascii_alphanumeric)
            && (pair[0].is_ascii_digit() != pair[1].is_ascii_digit()
                || pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
    };
    run.len() >= TOKEN_LENGTH_MIN && run.as_bytes().windows(2).filter(is_switch).count() >= 2
}

/// Whether the name of a column suggests a reference. Many schemas declare no foreign keys.
pub(super) fn names_id(column: &str) -> bool {
    let name = column.rsplit(['.', '_']).next().unwrap_or(column);
    let lowercase = name.to_lowercase();
    let is_word =
        WORDS_WITH_ID.iter().any(|word| lowercase.ends_with(word)) && !name.ends_with("jobid");
    name == "pk" || name.ends_with("Id") || name.ends_with("ID") || name.ends_with("id") && !is_word
}
