//! The name of the log records the [`Level`](crate::Level): `log` at level 1, `log.2` at level 2.
//!
//! One atomic rename raises the level, and an empty directory then takes the name `log`. So no
//! other log can be created beside the real one.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The level of a directory.
pub(crate) fn level(directory: &Path) -> io::Result<u8> {
    let mut level = 1;
    for entry in fs::read_dir(directory)? {
        level = level.max(entry?.file_name().to_str().and_then(level_of).unwrap_or(1));
    }
    Ok(level)
}

/// The level in the name of a log of level 2 or higher.
pub(crate) fn level_of(name: &str) -> Option<u8> {
    let level = name.strip_prefix("log.")?.parse().ok()?;
    (level > 1 && name == format!("log.{level}")).then_some(level)
}

pub(crate) fn path(directory: &Path, level: u8) -> PathBuf {
    directory.join(if level == 1 { "log".to_owned() } else { format!("log.{level}") })
}

/// Makes a higher level durable.
pub(crate) fn raise(directory: &Path, to: u8) -> io::Result<()> {
    // An earlier attempt may have failed after the rename.
    let from = level(directory)?;
    if from < to {
        fs::rename(path(directory, from), path(directory, to))?;
    }
    // The directory must not become durable without the rename.
    File::open(directory)?.sync_all()?;
    prepare(directory).map(drop)
}

/// Returns the path of the log, and adds or removes the directory `log`. A crash may have lost it,
/// or an operator may have deleted the log.
pub(crate) fn prepare(directory: &Path) -> io::Result<PathBuf> {
    let (level, first) = (level(directory)?, path(directory, 1));
    match (level, first.is_dir()) {
        (1, true) => fs::remove_dir(&first)?,
        (2.., false) => fs::create_dir(&first).map_err(|error| {
            let text = format!("cannot create the directory `log` beside `log.{level}`: {error}");
            io::Error::new(error.kind(), text)
        })?,
        _ => {}
    }
    Ok(path(directory, level))
}
