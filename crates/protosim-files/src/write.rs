//! Writes a file without destroying what the user had there.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

/// The number of symbolic links that a path may lead through, as on Linux.
const LINKS_MAX: usize = 40;

/// The number of bytes by which [`check_output`] recognizes a file.
const HEAD_BYTES: u64 = 4096;

/// Sets the content of a file, and creates the directories above it.
///
/// A regular file is replaced atomically, and keeps its mode. A symbolic link stays, and its target
/// is written. A pipe or a device gets the bytes directly.
///
/// # Errors
///
/// When the file cannot be written.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_file(path, bytes, false)
}

/// Like [`write`], but only the owner can read a regular file afterwards, whatever its mode was.
///
/// # Errors
///
/// When the file cannot be written.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_file(path, bytes, true)
}

fn write_file(path: &Path, bytes: &[u8], is_private: bool) -> io::Result<()> {
    let existing = metadata(path)?;
    if existing.as_ref().is_some_and(|metadata| !metadata.is_file()) {
        return OpenOptions::new().write(true).open(path)?.write_all(bytes);
    }

    let path = follow_links(path)?;
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.tmp", std::process::id()));
    let temporary = path.with_file_name(name);
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    #[cfg(unix)]
    if is_private {
        std::os::unix::fs::OpenOptionsExt::mode(options.create_new(true), 0o600);
    }
    let written = options.open(&temporary).and_then(|mut file| {
        // The mode comes first, so that the content of a private file is never readable.
        if let Some(metadata) = existing.filter(|_| !is_private) {
            file.set_permissions(metadata.permissions())?;
        }
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, &path)
    });
    if written.is_err() {
        // The first error matters more.
        fs::remove_file(&temporary).ok();
    }
    written
}

/// Like [`write`], but only if [`check_output`] accepts the path.
///
/// # Errors
///
/// When the path has a file of another kind, or cannot be written.
pub fn write_output(
    path: &Path,
    bytes: &[u8],
    kind: &str,
    is_that_kind: impl FnOnce(&str) -> bool,
) -> io::Result<()> {
    check_output(path, kind, is_that_kind)?;
    write(path, bytes)
}

/// Checks that writing an output to `path` destroys nothing but an earlier output of the same kind.
///
/// `kind` names the output in the error, such as "a report". `is_that_kind` gets the beginning of an
/// existing regular file, unless the file is empty.
///
/// # Errors
///
/// When the path has a directory or a file of another kind. The caller adds the path to the message.
pub fn check_output(
    path: &Path,
    kind: &str,
    is_that_kind: impl FnOnce(&str) -> bool,
) -> io::Result<()> {
    let Some(metadata) = metadata(path)? else { return Ok(()) };
    if metadata.is_dir() {
        let message = format!("it is a directory. Name a file for {kind}");
        return Err(io::Error::new(io::ErrorKind::IsADirectory, message));
    }
    if !metadata.is_file() || metadata.len() == 0 {
        return Ok(());
    }

    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    let (head, _, _) = encoding_rs::UTF_8.decode(&head);
    if is_that_kind(&head) {
        return Ok(());
    }
    let message = format!("it exists and is not {kind}. Name another file, or delete it first");
    Err(io::Error::new(io::ErrorKind::AlreadyExists, message))
}

/// The metadata of the file to which a path leads, if that file exists.
fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The path at the end of a chain of symbolic links. Unlike with `canonicalize`, it need not exist.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        if !path.is_symlink() {
            return Ok(path);
        }
        path = path.with_file_name(fs::read_link(&path)?);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    use std::process::Command;

    use super::*;

    #[test]
    fn a_link_stays_and_its_target_keeps_its_mode() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("target");
        let link = directory.path().join("link");
        fs::write(&target, "old").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o600)).unwrap();
        symlink("target", &link).unwrap();

        write(&link, b"new").unwrap();

        assert!(link.is_symlink());
        assert_eq!(fs::read(&target).unwrap(), b"new");
        assert_eq!(fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[test]
    fn the_missing_target_of_a_link_is_created() {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join("link");
        symlink("below/target", &link).unwrap();

        write(&link, b"new").unwrap();

        assert_eq!(fs::read(directory.path().join("below/target")).unwrap(), b"new");
    }

    #[test]
    fn the_reader_of_a_pipe_gets_the_output() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());

        std::thread::scope(|scope| {
            let reader = scope.spawn(|| fs::read(&pipe).unwrap());
            write_output(&pipe, b"page", "a report", |_| false).unwrap();
            assert_eq!(reader.join().unwrap(), b"page");
        });
        assert!(!pipe.is_file());
    }

    #[test]
    fn an_output_replaces_only_a_file_of_its_own_kind() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let write_page = || write_output(&path, b"<new>", "a report", |head| head.starts_with('<'));

        for replaceable in ["", "<old>"] {
            fs::write(&path, replaceable).unwrap();
            write_page().unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"<new>");
        }

        fs::write(&path, "history").unwrap();
        assert_eq!(
            write_page().unwrap_err().to_string(),
            "it exists and is not a report. Name another file, or delete it first"
        );
        assert_eq!(fs::read(&path).unwrap(), b"history");
    }
}
