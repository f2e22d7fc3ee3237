//! Drives a key-value store through `--put` and `--list`.
//!
//! protosim chooses the writes, since a handwritten workload tends to hide bugs: its values compress,
//! it never repeats a failed write, and it ends before the first checkpoint.
//!
//! `--put` gets one line `KEY VALUE` at a time, and answers `ok` or `error`. For the rest of this crate,
//! it has then printed the key, and `--list` prints each key that has its right value.

use std::collections::BTreeSet;

use protosim_engine::format::abridged;
use protosim_kernel::{Job, Machine};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::fault::written;
use crate::options::Program;
use crate::run::{Abort, Launcher, Stage};
use crate::site;

/// The range of the number of writes. The most fill a write buffer of 4 MiB, which many stores have.
pub(crate) const WRITES_MIN: u32 = 24;
pub(crate) const WRITES_MAX: u32 = 5_000;

/// The run that measures a store ends early after this many written bytes, or this many calls.
const MEASURED_BYTES_MAX: u64 = 1 << 27;
const MEASURED_CALLS_MAX: u32 = 40_000;

/// How often a write is tried before the next one follows.
const ATTEMPTS_MAX: u32 = 3;

/// The range of the lengths of values. They vary, so that block boundaries fall anywhere in a record.
const VALUE_LENGTHS: std::ops::Range<u64> = 200..1_800;

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// How much of a wrong line a report quotes.
const QUOTE_CHARS: usize = 40;

/// The key of the write with this number. Keys come in no order, as in most applications.
fn key(number: u32) -> String {
    format!("k{:02x}-{number}", xxh3_64_with_seed(b"key", number.into()) % 256)
}

/// Random characters that need no quoting.
fn value(key: &str) -> String {
    let draw = |index: u64| xxh3_64_with_seed(key.as_bytes(), index);
    let length = VALUE_LENGTHS.start + draw(0) % (VALUE_LENGTHS.end - VALUE_LENGTHS.start);
    let bytes = (1..=length.div_ceil(8)).flat_map(|index| draw(index).to_le_bytes());
    bytes.map(|byte| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()])).collect()
}

/// Replaces each right line of `--list` by its key, and sorts them.
pub(crate) fn normalize(lines: &mut [String]) {
    for line in lines.iter_mut() {
        match line.split_once(' ') {
            Some((key, found)) if found == value(key) => line.truncate(key.len()),
            Some(_) | None if line.is_empty() => {}
            Some(_) | None => *line = format!("not written: {}", abridged(line, QUOTE_CHARS)),
        }
    }
    lines.sort();
}

/// The simulator's side of one run of `--put`.
#[derive(Clone, Debug)]
pub(crate) struct Driver {
    writes: u32,
    /// A second try begins with the last write, so that it reaches new keys at once.
    is_backwards: bool,
    /// The number of writes that have succeeded, or that the driver has given up.
    finished: u32,
    failed_attempts: u32,
}

impl Driver {
    /// Gives the program its first write.
    pub(crate) fn start(writes: u32, stage: Stage, machine: &mut Machine, job: Job) -> Self {
        let is_backwards = !matches!(stage, Stage::FirstTry);
        let driver = Self { writes, is_backwards, finished: 0, failed_attempts: 0 };
        driver.send(machine, job);
        driver
    }

    /// Takes a line of the program. Returns the key that it acknowledges, if any.
    pub(crate) fn on_line(
        &mut self,
        line: &str,
        machine: &mut Machine,
        job: Job,
    ) -> Option<String> {
        let key = self.open_key()?;
        let is_success = line.trim() == "ok";
        if !is_success && line.split([' ', ':']).next() != Some("error") {
            return None;
        }
        self.failed_attempts += 1;
        if is_success || self.failed_attempts == ATTEMPTS_MAX {
            self.finished += 1;
            self.failed_attempts = 0;
        }
        self.send(machine, job);
        is_success.then_some(key)
    }

    fn open_key(&self) -> Option<String> {
        let left = (self.writes - self.finished).checked_sub(1)?;
        Some(key(if self.is_backwards { left } else { self.finished }))
    }

    fn send(&self, machine: &mut Machine, job: Job) {
        match self.open_key() {
            Some(key) => machine.write_input(job, format!("{key} {}\n", value(&key)).as_bytes()),
            None => machine.close_input(job),
        }
    }
}

/// The number of writes after which a store shows no new kind of file operation, such as those of a
/// checkpoint. The `launcher` must ask for [`WRITES_MAX`].
pub(crate) fn measure(launcher: &Launcher, machine: &mut Machine) -> Result<u32, Abort> {
    let mut run = launcher.start(machine, Program::Command, Stage::FirstTry);
    run.watch();
    let mut sites = BTreeSet::new();
    let mut recent = [0; 3];
    let mut bytes = 0;
    let mut calls = 0;
    let mut last_novelty = 0;
    while let Some((point, _)) = run.next_point()? {
        let done = u32::try_from(run.outcome.stdout.len()).unwrap_or(WRITES_MAX);
        bytes += written(&point).map_or(0, |write| write.range.end - write.range.start);
        calls += 1;
        // What follows the last write happens at the end of any run.
        if done == WRITES_MAX || bytes > MEASURED_BYTES_MAX || calls > MEASURED_CALLS_MAX {
            break;
        }
        // A checkpoint often makes the same calls as the creation, but in a new order.
        recent = [recent[1], recent[2], site::kind(&point)];
        if sites.insert(recent) {
            last_novelty = done;
        }
    }
    // A checkpoint in the background needs further writes to finish, and to show its damage.
    Ok((last_novelty + last_novelty / 8 + WRITES_MIN).min(WRITES_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_with_its_whole_value_counts_as_listed() {
        let [first, second] = [0, 1].map(key);
        let torn = format!("{second} {}", &value(&second)[..100]);
        let mut lines = [format!("{first} {}", value(&first)), torn];
        normalize(&mut lines);
        assert_eq!(lines[0], first);
        assert!(lines[1].starts_with(&format!("not written: {second} ")), "{}", lines[1]);
    }
}
