//! Writes a file without destroying what the user had there.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

/// The number of symbolic links that a path may lead through, as on Linux.
const LINKS_MAX: usize = 40;

/// The directory with an entry for each descriptor of this process.
const DESCRIPTORS: &str = "/dev/fd";

/// The number of bytes by which [`check_output`] recognizes a file.
const HEAD_BYTES: u64 = 64 << 10;

/// Sets the content of a file, and creates the directories above it.
///
/// A symbolic link stays, and its target is written. A pipe, a device or a path such as
/// `/dev/stdout` gets the bytes directly. A regular file keeps its mode, its owner and its hard
/// links, and is replaced atomically wherever that is possible without losing those.
///
/// # Errors
///
/// When the file cannot be written, or is read-only.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_file(path, bytes, false)
}

/// Like [`write()`], but only the owner can read a regular file afterwards, whatever its mode was.
///
/// # Errors
///
/// When the file cannot be written.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_file(path, bytes, true)
}

/// Puts a new file at `path` in one step, without waiting for the disk. The directory must exist.
///
/// This suits many small files that can be made again. A killed process leaves no part of the file
/// at `path`, but a power loss may.
///
/// # Errors
///
/// When the file cannot be written.
pub fn write_unsynced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (temporary, mut file) = create_beside(path, false)?;
    file.write_all(bytes).and_then(|()| fs::rename(&temporary, path)).inspect_err(|_| {
        // The first error matters more.
        fs::remove_file(&temporary).ok();
    })
}

fn write_file(path: &Path, bytes: &[u8], is_private: bool) -> io::Result<()> {
    if let Some(mut stream) = open_descriptor(path)? {
        if !stream.metadata()?.is_file() {
            return stream.write_all(bytes);
        }
        #[cfg(unix)]
        if is_private {
            stream.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        }
        return stream.write_all(bytes).and_then(|()| stream.sync_all());
    }
    let target = link_chain(path)?.pop().expect("the chain begins with the path");
    let Some(existing) = metadata(path)? else {
        fs::create_dir_all(target.parent().unwrap_or(&target))?;
        return replace(&target, bytes, None, is_private);
    };
    if !existing.is_file() {
        return OpenOptions::new().write(true).open(path)?.write_all(bytes);
    }

    check_writable(path, &existing)?;
    if is_private {
        // Only a new file is certain to be open nowhere else.
        return replace(&target, bytes, None, true);
    }
    if has_hard_links(&existing) {
        return fs::write(path, bytes);
    }
    match replace(&target, bytes, Some(&existing), true) {
        // The directory is read-only, the file belongs to another user, or it is a mount point.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied
                    | ErrorKind::ReadOnlyFilesystem
                    | ErrorKind::ResourceBusy
            ) =>
        {
            fs::write(path, bytes)
        }
        result => result,
    }
}

/// Renames a new file to `path`. The new file gets the owner and the mode of the `existing` one.
/// Until then, only its owner can read it if it `is_private`.
fn replace(
    path: &Path,
    bytes: &[u8],
    existing: Option<&Metadata>,
    is_private: bool,
) -> io::Result<()> {
    let (temporary, mut file) = create_beside(path, is_private)?;
    let mut fill = || {
        if let Some(existing) = existing {
            copy_owner(existing, &file)?;
            file.set_permissions(existing.permissions())?;
        }
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    fill().inspect_err(|_| {
        // The first error matters more.
        fs::remove_file(&temporary).ok();
    })
}

/// Creates a file with an unused name in the directory of `path`.
#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes"))]
fn create_beside(path: &Path, is_private: bool) -> io::Result<(PathBuf, File)> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    if is_private {
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    }
    for number in 0_u64.. {
        let temporary = path.with_file_name(format!(".{}-{number}.tmp", std::process::id()));
        match options.open(&temporary) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            result => return result.map(|file| (temporary, file)),
        }
    }
    unreachable!("there are more numbers than files")
}

/// A rename would replace even a file that the user has protected.
fn check_writable(path: &Path, metadata: &Metadata) -> io::Result<()> {
    if metadata.permissions().readonly() {
        let message = "it is read-only. Name another file, or make this one writable";
        return Err(io::Error::new(ErrorKind::PermissionDenied, message));
    }
    OpenOptions::new().write(true).open(path).map(drop)
}

/// Opens a path that stands for a descriptor of this process, such as `/dev/stdout` or `/dev/fd/3`.
/// Returns `None` for any other path.
///
/// The shell may have opened a regular file there. That file must be neither replaced nor truncated.
///
/// # Errors
///
/// When the descriptor is not open, or cannot be written.
pub fn open_descriptor(path: &Path) -> io::Result<Option<File>> {
    let Some(number) = descriptor_of(path)? else { return Ok(None) };
    #[cfg(unix)]
    {
        use std::os::fd::AsFd as _;
        // A duplicate shares its position with whatever the command prints.
        match number {
            1 => return Ok(Some(io::stdout().as_fd().try_clone_to_owned()?.into())),
            2 => return Ok(Some(io::stderr().as_fd().try_clone_to_owned()?.into())),
            _ => {}
        }
    }
    OpenOptions::new().append(true).open(format!("{DESCRIPTORS}/{number}")).map(Some)
}

/// The number of the descriptor that a path stands for.
fn descriptor_of(path: &Path) -> io::Result<Option<u32>> {
    let number_in = |link: &PathBuf| {
        let number = link.file_name()?.to_str()?.parse().ok()?;
        let directory = fs::canonicalize(link.parent()?).ok()?;
        (directory == fs::canonicalize(DESCRIPTORS).ok()?).then_some(number)
    };
    Ok(link_chain(path)?.iter().find_map(number_in))
}

#[cfg(unix)]
fn has_hard_links(metadata: &Metadata) -> bool {
    std::os::unix::fs::MetadataExt::nlink(metadata) > 1
}

#[cfg(not(unix))]
const fn has_hard_links(_: &Metadata) -> bool {
    false
}

#[cfg(unix)]
fn copy_owner(from: &Metadata, to: &File) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt as _;
    let own = to.metadata()?;
    if (own.uid(), own.gid()) == (from.uid(), from.gid()) {
        return Ok(());
    }
    std::os::unix::fs::fchown(to, Some(from.uid()), Some(from.gid()))
}

#[cfg(not(unix))]
const fn copy_owner(_: &Metadata, _: &File) -> io::Result<()> {
    Ok(())
}

/// Like [`write()`], but only if [`check_output`] accepts the path.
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
/// When the path has a directory, a read-only file or a file of another kind. The caller adds the
/// path to the message.
pub fn check_output(
    path: &Path,
    kind: &str,
    is_that_kind: impl FnOnce(&str) -> bool,
) -> io::Result<()> {
    let Some(metadata) = metadata(path)? else { return Ok(()) };
    if metadata.is_dir() {
        let message = format!("it is a directory. Name a file for {kind}");
        return Err(io::Error::new(ErrorKind::IsADirectory, message));
    }
    if !metadata.is_file() || descriptor_of(path)?.is_some() {
        return Ok(());
    }

    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    let (head, _, _) = encoding_rs::UTF_8.decode(&head);
    if head.is_empty() || is_that_kind(&head) {
        return check_writable(path, &metadata);
    }
    let message = format!("it exists and is not {kind}. Name another file, or delete it first");
    Err(io::Error::new(ErrorKind::AlreadyExists, message))
}

/// The metadata of the file to which a path leads, if that file exists.
fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// A path, and the target of each symbolic link on the way from there. Unlike with `canonicalize`,
/// the last target need not exist.
fn link_chain(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut chain = vec![path.to_owned()];
    while let Some(link) = chain.last().filter(|last| last.is_symlink()) {
        if chain.len() > LINKS_MAX {
            return Err(io::Error::other("too many levels of symbolic links"));
        }
        chain.push(link.with_file_name(fs::read_link(link)?));
    }
    Ok(chain)
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::fd::AsRawFd as _;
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
    fn a_hard_link_gets_the_new_content() {
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
        fs::write(&first, "the old content").unwrap();
        fs::hard_link(&first, &second).unwrap();

        write(&first, b"new").unwrap();

        assert_eq!(fs::read(&second).unwrap(), b"new");
    }

    #[test]
    fn a_read_only_file_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o444)).unwrap();

        for result in [check_output(&path, "a report", |_| true), write(&path, b"new")] {
            assert!(result.unwrap_err().to_string().starts_with("it is read-only"));
        }
        assert_eq!(fs::read(&path).unwrap(), b"old");
    }

    #[test]
    fn a_file_behind_a_descriptor_is_continued() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        fs::write(&path, "old ").unwrap();
        let file = File::options().append(true).open(&path).unwrap();
        let descriptor = PathBuf::from(format!("/dev/fd/{}", file.as_raw_fd()));

        write_output(&descriptor, b"new", "a report", |_| false).unwrap();

        assert_eq!(fs::read(&path).unwrap(), b"old new");
    }

    #[test]
    fn a_file_with_the_name_of_a_temporary_one_stays() {
        let directory = tempfile::tempdir().unwrap();
        let [synced, unsynced] = ["synced", "unsynced"].map(|name| directory.path().join(name));
        let other = directory.path().join(format!(".{}-0.tmp", std::process::id()));
        fs::write(&other, "other").unwrap();

        write(&synced, b"new").unwrap();
        write_unsynced(&unsynced, b"new").unwrap();

        let texts = [synced, unsynced, other].map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(texts, ["new", "new", "other"]);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
    }

    #[test]
    fn a_name_may_have_the_greatest_length() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("n".repeat(255));
        write(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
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
