//! Notices that a folder is a copy.
//!
//! An old copy has forgotten promises and acknowledgements, and other replicas may not remember
//! them either. A copied file has another time of creation than the original. So the file
//! `identity` contains the time at which `log` was created. It is compared for equality only, so
//! the clock need not be right. Renaming the folder changes nothing.
//!
//! Files that are overwritten in place keep that time. So the folder also has an empty file, its
//! [`Stamp`], whose name changes. An old copy brings another stamp, and then there are two.
//!
//! The snapshot of a whole disk is no copy in this sense. Some file systems have no time of
//! creation, and a copy in a new folder stays unnoticed there.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use vsr_core::time::Duration;

use crate::clock::{self, Clock};
use crate::log_name;

/// How the name of a stamp begins.
const STAMP: &str = "stamp-";

/// How long a stamp keeps its name while the replica writes.
const STAMP_PERIOD: Duration = Duration::from_ms(1_000);

/// An empty file that gets a new name at each start, and with the first write in each second.
#[derive(Debug)]
pub(super) struct Stamp {
    folder: PathBuf,
    age: Clock,
}

impl Stamp {
    /// Notes a start.
    pub(super) fn of(folder: &Path) -> Self {
        if let Err(error) = rename_stamp(folder) {
            tracing::warn!(%error, "an old copy that overwrites the files may not be noticed");
        }
        Self { folder: folder.to_owned(), age: Clock::start() }
    }

    /// Notes a write.
    pub(super) fn renew(&mut self) {
        if self.age.now().as_ns() >= STAMP_PERIOD.as_ns() {
            self.age = Clock::start();
            let _tried_again_soon = rename_stamp(&self.folder).is_err();
        }
    }
}

/// Renames one stamp of the folder, or creates the first one.
fn rename_stamp(folder: &Path) -> io::Result<()> {
    let path = folder.join(format!("{STAMP}{:016x}", clock::seed()));
    match stamps(folder)?.pop() {
        Some(before) => fs::rename(before, path),
        None => File::options().write(true).create_new(true).mode(0o600).open(path).map(drop),
    }
}

fn stamps(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut stamps = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(STAMP) {
            stamps.push(entry.path());
        }
    }
    Ok(stamps)
}

/// The error if a folder is a copy: see [`accept_copy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsCopy;

impl fmt::Display for IsCopy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(
            "this folder is a copy. If it is older than the original, the cluster could lose data",
        )
    }
}

impl std::error::Error for IsCopy {}

/// Declares that a copied folder has everything that the original had, so that it can be opened.
///
/// This is so if the replica was stopped, copied, and not started again, or if all replicas go back
/// to copies that were made while all of them were stopped.
///
/// # Errors
///
/// When there is no replica in the folder, or its file cannot be written.
pub fn accept_copy(folder: impl AsRef<Path>) -> io::Result<()> {
    let (folder, created) = (folder.as_ref(), created(folder.as_ref())?);
    let draft = folder.join("identity.new");
    let mut file = File::create(&draft)?;
    writeln!(file, "{created}")?;
    file.sync_all()?;
    fs::rename(&draft, folder.join("identity"))?;
    stamps(folder)?.iter().skip(1).try_for_each(fs::remove_file)?;
    File::open(folder)?.sync_all()
}

/// Fails if the folder is a copy, or if that is unknown.
pub(super) fn check(folder: &Path) -> io::Result<()> {
    let known = match fs::read_to_string(folder.join("identity")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read?,
    };
    let is_original = known.trim_end() == created(folder)? && stamps(folder)?.len() <= 1;
    if is_original { Ok(()) } else { Err(io::Error::other(IsCopy)) }
}

/// The time at which `log` was created, in nanoseconds.
fn created(folder: &Path) -> io::Result<String> {
    let metadata = fs::metadata(log_name::path(folder, log_name::level(folder)?))?;
    // An error means that the file system does not store it.
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Ok(created.map_or_else(|| "unknown".to_owned(), |time| time.as_nanos().to_string()))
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
    fn old_copy_is_refused_if_it_overwrites_the_original() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path();
        fs::write(folder.join("log"), b"data").unwrap();
        accept_copy(folder).unwrap();
        Stamp::of(folder);
        let copied = stamps(folder).unwrap().remove(0);
        fs::write(&copied, b"").unwrap();
        check(folder).expect("the replica has not run since the copy");
        Stamp::of(folder);
        check(folder).unwrap();
        fs::write(&copied, b"").unwrap();
        assert!(check(folder).is_err());
        accept_copy(folder).unwrap();
        check(folder).unwrap();
    }
}
