//! Builds tests, disks and crash points for a command that runs in `/home/me/app`.
//!
//! Paths are relative to that directory, unless they begin with a slash.

use std::collections::BTreeMap;

use clap::{Args as _, FromArgMatches as _};
use protosim_kernel::{Command, Contents, CrashPoint, Difference, FileChange, Written};

use crate::disk::Disk;
use crate::fault::BLOCK;
use crate::options::{CrashArgs, Environment, Test};
use crate::scope::Scope;

const DIRECTORY: &str = "/home/me/app";

pub(crate) fn absolute(path: &str) -> String {
    if path.starts_with('/') { path.to_owned() } else { format!("{DIRECTORY}/{path}") }
}

pub(crate) fn args(options: &str) -> CrashArgs {
    let words = format!("crash {options} -- tool");
    let parser = CrashArgs::augment_args(clap::Command::new("crash"));
    let matches = parser.try_get_matches_from(words.split_whitespace()).unwrap();
    CrashArgs::from_arg_matches(&matches).unwrap()
}

pub(crate) fn test_with(options: &str) -> Test {
    let command = Command {
        directory: DIRECTORY.to_owned(),
        environment: vec![("HOME".to_owned(), "/home/me".to_owned())],
        ..Command::default()
    };
    let host = protosim_linux::Options::default();
    Test::new(
        args(options).spec,
        Environment { command, mounts: Vec::new(), host, saved_command: Vec::new() },
    )
}

/// A line for each word.
pub(crate) fn lines(words: &str) -> Vec<String> {
    words.split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn scope() -> Scope {
    test_with("").scope
}

pub(crate) fn file(contents: &str) -> Contents {
    Contents::File(contents.as_bytes().into())
}

/// Each change is a path with its old and its new contents. `-` stands for a missing file.
pub(crate) fn disk(changes: &[(&str, &str, &str)]) -> Disk {
    let contents = |text: &str| (text != "-").then(|| file(text));
    let differences = changes.iter().map(|(path, before, after)| Difference {
        path: absolute(path),
        before: contents(before),
        after: contents(after),
        attributes: None,
        modified: None,
    });
    Disk::from_differences(differences.collect(), &scope())
}

/// Parses calls such as `create t, write t 4097, rename t f, print`. Writes extend their file, and
/// `append` has `O_APPEND`. The sequence number of a call is its position, starting at 1.
pub(crate) fn points(calls: &str) -> Vec<CrashPoint> {
    let mut sizes = BTreeMap::new();
    let point = |(call, sequence): (&str, u64)| {
        let words: Vec<_> = call.split(' ').collect();
        let name = words.get(1).copied().unwrap_or("\0");
        let size = sizes.entry(inode(name)).or_insert(0_u64);
        let mut write = |is_append| {
            let old_size = *size;
            *size += words.get(2).map_or(4, |length| length.parse().unwrap());
            let needs_space = size.div_ceil(BLOCK) > old_size.div_ceil(BLOCK);
            FileChange::Write(Written { range: old_size..*size, old_size, is_append, needs_space })
        };
        let overwrite =
            FileChange::Write(Written { range: 1..4, old_size: 4, ..Written::default() });
        let (syscall, change) = match words[..] {
            ["create", _] => ("openat", FileChange::Create),
            ["write", ..] => ("write", write(false)),
            ["append", ..] => ("write", write(true)),
            ["overwrite", _] => ("pwrite64", overwrite),
            ["store", _] => ("mmap", overwrite),
            ["truncate", _] => {
                *size = 0;
                ("ftruncate", FileChange::Resize(0))
            }
            ["sync", _] => ("fsync", FileChange::Sync),
            ["rename", _, new] => ("renameat", FileChange::Rename(absolute(new))),
            ["link", _, new] => ("linkat", FileChange::Link(absolute(new))),
            ["remove", path] => ("unlinkat", FileChange::Remove(absolute(path))),
            ["print"] => ("write", FileChange::Output),
            _ => panic!("unknown call `{call}`"),
        };
        let syscall = syscall.parse().unwrap();
        let path = absolute(name);
        CrashPoint { change, syscall, path, inode: inode(name), sequence, thread: None }
    };
    calls.split(", ").zip(1..).map(point).collect()
}

/// Files whose names begin with the same letter have the same inode.
pub(crate) fn inode(name: &str) -> u64 {
    name.as_bytes()[0].into()
}
