//! Notices that a directory is a copy.
//!
//! An old copy has forgotten promises and acknowledgements, and other replicas may not remember
//! them either. A copied file has another time of creation than the original. So the file
//! `identity` contains the time at which `log` was created. It is compared for equality only, so
//! the clock need not be right. Renaming the directory changes nothing.
//!
//! Files that are overwritten in place keep that time. So the directory also has an empty file, its
//! [`Stamp`], whose name changes. An old copy brings another stamp, and then there are two.
//!
//! The snapshot of a whole disk is no copy in this sense. Some file systems have no time of
//! creation, and a copy in a new directory stays unnoticed there.

use std::fmt;
use std::fs::{self, DirEntry, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use vsr_core::time::Duration;

use crate::clock::{self, Clock};
use crate::log_name;

/// The file with the time at which the log was created, and its name until it is complete.
pub(super) const FILE: &str = "identity";
pub(super) const DRAFT: &str = "identity.new";

/// The content of [`FILE`] if the file system does not store the time of creation.
const UNKNOWN: &str = "unknown";

/// The largest size of [`FILE`] in bytes.
const FILE_SIZE_MAX: u64 = 32;

/// How the name of a stamp begins. It ends with 16 hexadecimal digits.
const STAMP: &str = "stamp-";

/// How long a stamp keeps its name while the replica writes.
const STAMP_PERIOD: Duration = Duration::from_ms(1_000);

/// An empty file that gets a new name at each start, and with the first write in each second.
#[derive(Debug)]
pub(super) struct Stamp {
    directory: PathBuf,
    age: Clock,
}

impl Stamp {
    /// Notes a start.
    pub(super) fn of(directory: &Path) -> Self {
        if let Err(error) = rename_stamp(directory) {
            tracing::warn!(%error, "an old copy that overwrites the files may not be noticed");
        }
        Self { directory: directory.to_owned(), age: Clock::start() }
    }

    /// Notes a write.
    pub(super) fn renew(&mut self) {
        if self.age.now().as_ns() >= STAMP_PERIOD.as_ns() {
            self.age = Clock::start();
            let _tried_again_soon = rename_stamp(&self.directory).is_err();
        }
    }
}

/// Renames one stamp of the directory, or creates the first one.
fn rename_stamp(directory: &Path) -> io::Result<()> {
    let path = directory.join(format!("{STAMP}{:016x}", clock::seed()));
    match stamps(directory)?.pop() {
        Some(before) => fs::rename(before, path),
        None => File::options().write(true).create_new(true).mode(0o600).open(path).map(drop),
    }
}

fn stamps(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut stamps = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if is_stamp(&entry) {
            stamps.push(entry.path());
        }
    }
    Ok(stamps)
}

pub(super) fn is_stamp(entry: &DirEntry) -> bool {
    let name = entry.file_name();
    let digits = name.to_str().and_then(|name| name.strip_prefix(STAMP)).unwrap_or_default();
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_empty_file = || entry.metadata().is_ok_and(|it| it.is_file() && it.len() == 0);
    digits.len() == 16 && digits.bytes().all(is_digit) && is_empty_file()
}

/// Whether a replica has run in the directory or in its original, or was created there.
pub(super) fn has_replica(directory: &Path) -> io::Result<bool> {
    Ok(!stamps(directory)?.is_empty() || is_original_log(directory).unwrap_or(false))
}

/// Whether [`FILE`] or [`DRAFT`] is missing, or has what a replica writes to it. A crash may have
/// left zeros instead.
pub(super) fn is_replaceable(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
        Ok(metadata) if !metadata.is_file() || metadata.len() > FILE_SIZE_MAX => Ok(false),
        Ok(_) => {
            let bytes = fs::read(path)?;
            let bytes = bytes.trim_ascii_end();
            let is_time = bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == 0);
            Ok(is_time || bytes == UNKNOWN.as_bytes())
        }
    }
}

/// The error if a directory is a copy: see [`accept_copy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsCopy;

impl fmt::Display for IsCopy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(
            "this directory is a copy. If it is older than the original, data could be lost",
        )
    }
}

impl std::error::Error for IsCopy {}

/// Declares that a copied directory has everything that the original had, so that it can be opened.
///
/// This is so if the replica was stopped, copied, and not started again, or if all replicas go back
/// to copies that were made while all of them were stopped.
///
/// # Errors
///
/// When there is no replica in the directory, or its file `identity` belongs to another program or
/// cannot be written.
pub fn accept_copy(directory: impl AsRef<Path>) -> io::Result<()> {
    let (directory, created) = (directory.as_ref(), created(directory.as_ref())?);
    for name in [FILE, DRAFT] {
        if !is_replaceable(&directory.join(name))? {
            let text = format!(
                "the file `{name}` is corrupt or belongs to another program. Check that this is \
                 the directory of a node, and then move the file away"
            );
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
        }
    }
    let draft = directory.join(DRAFT);
    let mut file = File::create(&draft)?;
    writeln!(file, "{created}")?;
    file.sync_all()?;
    fs::rename(&draft, directory.join(FILE))?;
    stamps(directory)?.iter().skip(1).try_for_each(fs::remove_file)?;
    File::open(directory)?.sync_all()
}

/// Fails if the directory is a copy, or if that is unknown.
pub(super) fn check(directory: &Path) -> io::Result<()> {
    let is_original = is_original_log(directory)? && stamps(directory)?.len() <= 1;
    if is_original { Ok(()) } else { Err(io::Error::other(IsCopy)) }
}

/// Whether [`FILE`] has the time at which the log was created.
fn is_original_log(directory: &Path) -> io::Result<bool> {
    let created = created(directory)?;
    match fs::read(directory.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        known => Ok(known?.trim_ascii_end() == created.as_bytes()),
    }
}

/// The time at which `log` was created, in nanoseconds.
fn created(directory: &Path) -> io::Result<String> {
    let metadata = fs::metadata(log_name::path(directory, log_name::level(directory)?))?;
    // An error means that the file system does not store it.
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Ok(created.map_or_else(|| UNKNOWN.to_owned(), |time| time.as_nanos().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_is_refused_until_it_is_accepted() {
        let parent = tempfile::tempdir().unwrap();
        let [first, moved, copy] = ["first", "moved", "copy"].map(|name| parent.path().join(name));
        fs::create_dir(&first).unwrap();
        fs::write(first.join("log"), b"data").unwrap();
        assert!(check(&first).is_err(), "the file was lost");
        accept_copy(&first).unwrap();
        fs::rename(&first, &moved).unwrap();
        check(&moved).unwrap();
        if created(&moved).unwrap() == "unknown" {
            return;
        }
        // Files that are created within one timer tick may get the same time.
        std::thread::sleep(std::time::Duration::from_millis(20));
        fs::create_dir(&copy).unwrap();
        for file in ["log", "identity"] {
            fs::copy(moved.join(file), copy.join(file)).unwrap();
        }
        let error = check(&copy).unwrap_err();
        assert!(error.get_ref().is_some_and(|it| it.is::<IsCopy>()));
        accept_copy(&copy).unwrap();
        check(&copy).unwrap();
    }

    #[test]
    fn files_of_other_programs_are_neither_stamps_nor_identities() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path();
        let strays = [("stamp-a.txt", ""), ("stamp-b.txt", "b"), ("stamp-0123456789abcdef", "c")];
        for (name, text) in strays.into_iter().chain([("log", "data"), ("identity", "mine")]) {
            fs::write(directory.join(name), text).unwrap();
        }
        assert!(accept_copy(directory).unwrap_err().to_string().contains("another program"));
        assert_eq!(fs::read_to_string(directory.join("identity")).unwrap(), "mine");

        fs::remove_file(directory.join("identity")).unwrap();
        accept_copy(directory).unwrap();
        Stamp::of(directory);
        check(directory).unwrap();
        for (name, text) in strays {
            assert_eq!(fs::read_to_string(directory.join(name)).unwrap(), text);
        }
    }

    #[test]
    fn old_copy_is_refused_if_it_overwrites_the_original() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path();
        fs::write(directory.join("log"), b"data").unwrap();
        accept_copy(directory).unwrap();
        Stamp::of(directory);
        let copied = stamps(directory).unwrap().remove(0);
        fs::write(&copied, b"").unwrap();
        check(directory).expect("the replica has not run since the copy");
        Stamp::of(directory);
        check(directory).unwrap();
        fs::write(&copied, b"").unwrap();
        assert!(check(directory).is_err());
        accept_copy(directory).unwrap();
        check(directory).unwrap();
    }
}
