//! Builds tests, disks and crash points for a command that runs in `/home/me/app`.
//!
//! Paths are relative to that directory, unless they begin with a slash.

use clap::{Args as _, FromArgMatches as _};
use protosim_kernel::{Command, Contents, CrashPoint, Difference, FileChange};

use crate::disk::Disk;
use crate::options::{CrashArgs, Environment, Test};
use crate::scope::Scope;

const DIRECTORY: &str = "/home/me/app";

pub(crate) fn absolute(path: &str) -> String {
    if path.starts_with('/') { path.to_owned() } else { format!("{DIRECTORY}/{path}") }
}

pub(crate) fn test_with(options: &str) -> Test {
    let words = format!("crash {options} -- tool");
    let parser = CrashArgs::augment_args(clap::Command::new("crash"));
    let matches = parser.try_get_matches_from(words.split_whitespace()).unwrap();
    let args = CrashArgs::from_arg_matches(&matches).unwrap();
    let command = Command {
        directory: DIRECTORY.to_owned(),
        environment: vec![("HOME".to_owned(), "/home/me".to_owned())],
        ..Command::default()
    };
    let scope = Scope::new(&command, &[], &args.ignore);
    let host = protosim_linux::Options::default();
    Test {
        args,
        environment: Environment { command, mounts: Vec::new(), host },
        scope,
        input: None,
    }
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
    });
    Disk::from_differences(differences.collect(), &scope())
}

/// Parses calls such as `create t, write t 4097, rename t f`. The sequence number of a call is its
/// position, starting at 1.
pub(crate) fn points(calls: &str) -> Vec<CrashPoint> {
    let point = |(call, sequence): (&str, u64)| {
        let words: Vec<_> = call.split(' ').collect();
        let (syscall, change) = match words[..] {
            ["create", _] => ("openat", FileChange::Create),
            ["truncate", _] => ("ftruncate", FileChange::Resize(0)),
            ["write", _] => ("write", FileChange::Write(0..4)),
            ["write", _, size] => ("write", FileChange::Write(0..size.parse().unwrap())),
            ["sync", _] => ("fsync", FileChange::Sync),
            ["rename", _, new] => ("renameat", FileChange::Rename(absolute(new))),
            ["remove", path] => ("unlinkat", FileChange::Remove(absolute(path))),
            _ => panic!("unknown call `{call}`"),
        };
        let path = absolute(words[1]);
        let syscall = syscall.parse().unwrap();
        CrashPoint { change, syscall, path, inode: inode(words[1]), sequence, thread: None }
    };
    calls.split(", ").zip(1..).map(point).collect()
}

/// Files whose names begin with the same letter have the same inode.
pub(crate) fn inode(name: &str) -> u64 {
    name.as_bytes()[0].into()
}
