//! Tells the files of a replica from the files of other programs, which must never be changed.

use std::fs::{self, DirEntry, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

use super::identity;

/// The number of foreign files that an error names.
const NAMES_SHOWN: usize = 3;

/// Fails unless `directory` is empty or has only the files of a replica, apart from `lost+found`.
pub(super) fn refuse_foreign_files(directory: &Path) -> io::Result<()> {
    let has_replica = identity::has_replica(directory)?;
    let mut foreign = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !is_expected(&entry, has_replica)? {
            foreign.push(format!("`{}`", entry.file_name().display()));
        }
    }
    if foreign.is_empty() {
        return Ok(());
    }

    foreign.sort();
    let mut names = foreign[..foreign.len().min(NAMES_SHOWN)].join(", ");
    if foreign.len() > NAMES_SHOWN {
        names += &format!(" and {} more", foreign.len() - NAMES_SHOWN);
    }
    let text = format!(
        "the directory has files that do not belong to a node: {names}. Move them away, or name a \
         new or empty directory"
    );
    Err(io::Error::new(io::ErrorKind::DirectoryNotEmpty, text))
}

/// A name such as `log` proves nothing by itself. Without other signs of a replica, the file must
/// be blank, as an interrupted attempt to create the files leaves it.
fn is_expected(entry: &DirEntry, has_replica: bool) -> io::Result<bool> {
    let name = entry.file_name();
    let Some(name) = name.to_str() else { return Ok(false) };
    if name == "lost+found" || identity::is_stamp(entry) {
        return Ok(true);
    }
    if name == identity::DRAFT {
        return identity::is_replaceable(&entry.path());
    }
    let is_log = name == "log" || crate::log_name::level_of(name).is_some();
    if !is_log && name != "checkpoints" && name != identity::FILE {
        return Ok(false);
    }
    Ok(has_replica || entry.file_type()?.is_file() && is_blank(&entry.path())?)
}

/// Whether a file is empty or has only zeros.
fn is_blank(path: &Path) -> io::Result<bool> {
    let mut file = BufReader::new(File::open(path)?);
    let zeros = vec![0; file.capacity()];
    loop {
        let bytes = file.fill_buf()?;
        let size = bytes.len();
        if size == 0 || *bytes != zeros[..size] {
            return Ok(size == 0);
        }
        file.consume(size);
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::configuration::Configuration;
    use vsr_core::number::ReplicaIndex;

    use super::*;
    use crate::storage::{self, Files};

    fn format(directory: &Path) -> io::Result<()> {
        let configuration = Configuration::of(1);
        let files = Files::create(directory, &configuration)?;
        storage::format(&configuration, ReplicaIndex::new(0), &files)
    }

    #[test]
    fn format_leaves_a_directory_with_foreign_files_untouched() {
        let own_names = ["identity", "identity.new", "log", "log.1", "log.2", "checkpoints"];
        let other_names = ["notes.txt", ".hidden", "stamp-a.txt", "stamp-0123456789abcdef"];
        for name in own_names.into_iter().chain(other_names) {
            let directory = tempfile::tempdir().unwrap();
            fs::write(directory.path().join(name), "mine\n").unwrap();

            let error = format(directory.path()).unwrap_err().to_string();

            assert!(error.contains(&format!("do not belong to a node: `{name}`.")), "{error}");
            assert_eq!(fs::read_to_string(directory.path().join(name)).unwrap(), "mine\n");
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn format_accepts_a_fresh_volume_and_its_own_earlier_attempts() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("lost+found")).unwrap();
        fs::write(directory.path().join("log"), vec![0; 100_000]).unwrap();
        fs::write(directory.path().join("checkpoints"), "").unwrap();
        format(directory.path()).unwrap();
        format(directory.path()).unwrap();

        fs::write(directory.path().join("notes.txt"), "").unwrap();
        assert!(format(directory.path()).unwrap_err().to_string().contains("node: `notes.txt`."));
    }
}
