//! Copies a damaged directory to the host, so that the real tool can open it.

use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use protosim_harness::cli::CliError;
use protosim_harness::search::artefacts::OUTPUT_TAG;
use protosim_kernel::{Contents, Machine};

use crate::disk::Disk;
use crate::scope::Scope;

/// An export never overwrites anything.
pub(crate) fn check_unused(directory: &Path) -> Result<(), CliError> {
    let is_empty = fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none());
    if is_empty || !directory.exists() {
        return Ok(());
    }
    Err(CliError::usage(format!("--files: {} exists and is not empty", directory.display()))
        .hint("remove it, or choose a new directory"))
}

/// Writes the working directory to `root/files`. The changed files outside of it go below
/// `root/outside`, with their absolute paths.
pub(crate) fn write(
    root: &Path,
    machine: &mut Machine,
    disk: &Disk,
    scope: &Scope,
) -> io::Result<()> {
    // The tag hides the directory from simulated programs, and so from this very copy.
    fs::create_dir_all(root)?;
    fs::write(root.join(OUTPUT_TAG), "")?;

    let inside = root.join("files");
    fs::create_dir_all(&inside)?;
    let mut result = Ok(());
    machine.read_tree(&scope.directory, &mut |path, contents, permissions| {
        if result.is_ok() {
            result = create(&inside.join(scope.short(path)), contents, permissions);
        }
    });
    result?;

    let outside = root.join("outside");
    for (path, change) in &disk.changes {
        if let Some(contents) = &change.after
            && !scope.is_local(path)
        {
            let target = outside.join(path.trim_start_matches('/'));
            fs::create_dir_all(target.parent().unwrap_or(&outside))?;
            create(&target, contents, 0o600)?;
        }
    }
    Ok(())
}

#[cfg_attr(not(unix), expect(unused_variables, reason = "programs run only on Linux"))]
fn create(path: &Path, contents: &Contents, permissions: u32) -> io::Result<()> {
    match contents {
        Contents::Directory => fs::create_dir_all(path)?,
        Contents::Link(target) => {
            #[cfg(unix)]
            std::os::unix::fs::symlink(target, path)?;
        }
        Contents::Special => {}
        Contents::File(image) => {
            let mut file = File::create_new(path)?;
            #[cfg(unix)]
            file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(
                permissions & 0o777,
            ))?;
            file.set_len(image.size())?;
            for (offset, bytes) in image.parts() {
                file.seek(SeekFrom::Start(offset))?;
                file.write_all(bytes)?;
            }
        }
    }
    Ok(())
}
