//! The name of the log records the [`Level`](crate::Level): `log` at level 1, `log.2` at level 2.
//!
//! One atomic rename raises the level, and release 0.1.0, which has no levels, finds no log after
//! it. An empty directory then takes the name `log`, so that this release cannot create another log
//! beside the real one.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The level of a folder.
pub(crate) fn level(folder: &Path) -> io::Result<u8> {
    let mut level = 1;
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let found = name.to_str().and_then(|name| name.strip_prefix("log.")?.parse().ok());
        level = level.max(found.unwrap_or(1));
    }
    Ok(level)
}

pub(crate) fn path(folder: &Path, level: u8) -> PathBuf {
    folder.join(if level == 1 { "log".to_owned() } else { format!("log.{level}") })
}

/// Makes a higher level durable.
pub(crate) fn raise(folder: &Path, to: u8) -> io::Result<()> {
    // An earlier attempt may have failed after the rename.
    let from = level(folder)?;
    if from < to {
        fs::rename(path(folder, from), path(folder, to))?;
    }
    // The directory must not become durable without the rename.
    File::open(folder)?.sync_all()?;
    prepare(folder).map(drop)
}

/// Returns the path of the log, and adds or removes the directory `log`. A crash may have lost it,
/// or an operator may have deleted the log.
pub(crate) fn prepare(folder: &Path) -> io::Result<PathBuf> {
    let (level, first) = (level(folder)?, path(folder, 1));
    match (level, first.is_dir()) {
        (1, true) => fs::remove_dir(&first)?,
        (2.., false) => fs::create_dir(&first).map_err(|error| {
            let text = format!("cannot create the directory `log` beside `log.{level}`: {error}");
            io::Error::new(error.kind(), text)
        })?,
        _ => {}
    }
    Ok(path(folder, level))
}
