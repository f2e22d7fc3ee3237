//! `--files`: copies the files of each machine to a directory with the machine's name.
//!
//! A project often has a directory with the name of a machine. So a file is replaced only in a
//! directory that an export has created and tagged.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use protosim_cluster::machine::Machine;
use protosim_diagnostic::Diagnostic;
use protosim_harness::search::artefacts::{OUTPUT_TAG, entries};
use protosim_kernel::Image;

const REMEDY: &str = "Name a new directory, or delete the earlier copy first";

/// Refuses a `directory` in which the files of these machines would mix with those of the user.
pub(crate) fn check_directory(directory: &Path, machines: &[&str]) -> Result<(), Diagnostic> {
    if directory.exists() && !directory.is_dir() {
        return Err(format!("--files: {} is not a directory", directory.display()).into());
    }
    let is_of_machine = |path: &Path| machines.iter().any(|name| path.ends_with(name));
    let (own, others): (Vec<_>, Vec<_>) =
        entries(directory).into_iter().partition(|path| is_of_machine(path));
    // A directory with nothing but machines may be an export that has no tags.
    let is_foreign = |path: &Path| !path.is_dir() || !others.is_empty() && !is_replaceable(path);
    match own.iter().find(|path| is_foreign(path)) {
        Some(path) => Err(format!("--files: {}", foreign(path)).into()),
        None => Ok(()),
    }
}

fn is_replaceable(directory: &Path) -> bool {
    directory.join(OUTPUT_TAG).exists() || entries(directory).is_empty()
}

fn foreign(path: &Path) -> io::Error {
    io::Error::other(format!("{} exists, and may be your own. {REMEDY}", path.display()))
}

/// Copies the files of a machine to a subdirectory with its name. Sparse files keep their holes.
pub(super) fn copy_files(machine: &mut Machine, directory: &Path) -> io::Result<()> {
    write(&directory.join(&machine.supervisor.config.name), &machine.kernel.files())
}

fn write(directory: &Path, files: &[(String, Image)]) -> io::Result<()> {
    let files =
        files.iter().map(|(path, image)| (directory.join(path.trim_start_matches('/')), image));
    let mut files = Vec::from_iter(files);
    if !is_replaceable(directory) {
        let differs = |path: &Path, image| path.exists() && !has_contents(path, image);
        if let Some((path, _)) = files.iter().find(|(path, image)| differs(path, image)) {
            return Err(foreign(path));
        }
        files.retain(|(path, _)| !path.exists());
    } else if !files.is_empty() {
        fs::create_dir_all(directory)?;
        fs::write(directory.join(OUTPUT_TAG), "")?;
    }

    for (path, image) in files {
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        let mut file = File::create(path)?;
        file.set_len(image.size())?;
        for (offset, bytes) in image.parts() {
            file.seek(SeekFrom::Start(offset))?;
            file.write_all(bytes)?;
        }
    }
    Ok(())
}

fn has_contents(path: &Path, image: &Image) -> bool {
    let compare = || -> io::Result<bool> {
        let mut file = File::open(path)?;
        if file.metadata()?.len() != image.size() {
            return Ok(false);
        }
        let mut position = 0;
        for (offset, bytes) in image.parts().chain([(image.size(), &[][..])]) {
            let mut hole = io::BufReader::new((&mut file).take(offset - position)).bytes();
            if !hole.all(|byte| matches!(byte, Ok(0))) {
                return Ok(false);
            }
            let mut part = vec![0; bytes.len()];
            file.read_exact(&mut part)?;
            if part != bytes {
                return Ok(false);
            }
            position = offset + bytes.len() as u64;
        }
        Ok(true)
    };
    compare().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(directory: &Path, text: &str) -> io::Result<()> {
        write(directory, &[("/data/log".to_owned(), text.as_bytes().into())])
    }

    #[test]
    fn only_a_file_in_a_tagged_directory_is_changed() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("db");
        export(&directory, "one").unwrap();
        export(&directory, "two").unwrap();

        fs::remove_file(directory.join(OUTPUT_TAG)).unwrap();
        check_directory(root.path(), &["db"]).unwrap();
        let log = File::options().write(true).open(directory.join("data/log")).unwrap();
        log.set_modified(std::time::UNIX_EPOCH).unwrap();
        export(&directory, "two").unwrap();
        export(&directory, "six").unwrap_err();
        assert_eq!(log.metadata().unwrap().modified().unwrap(), std::time::UNIX_EPOCH);
        assert_eq!(fs::read(directory.join("data/log")).unwrap(), b"two");
    }

    #[test]
    fn a_project_with_a_directory_named_after_a_machine_is_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("protosim.toml"), "").unwrap();
        export(&root.path().join("db"), "one").unwrap();
        check_directory(root.path(), &["db", "app"]).unwrap();

        fs::create_dir_all(root.path().join("app/src")).unwrap();
        check_directory(root.path(), &["db", "app"]).unwrap_err();
    }
}
