//! The patch files.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

/// Marks the lines that a patch makes wrong.
const MARK: &str = "PLANTED";

/// One planted bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    /// A letter for the family and a number, such as `N-15`.
    pub id: String,
    /// A few words with hyphens.
    pub name: String,
    /// The patch file.
    pub path: PathBuf,
}

impl Patch {
    /// All patches of `directory`, by id.
    ///
    /// # Errors
    ///
    /// When a file cannot be read or is malformed.
    pub fn all(directory: &Path) -> Result<Vec<Self>, String> {
        let mut patches = Vec::new();
        // Git applies them in another directory.
        let entries = directory.canonicalize().and_then(fs::read_dir);
        for entry in entries.map_err(|error| format!("{}: {error}", directory.display()))? {
            let path = entry.map_err(|error| error.to_string())?.path();
            if path.extension() == Some(OsStr::new("patch")) {
                let read = fs::read_to_string(&path).map_err(|error| error.to_string());
                let patch = read.and_then(|text| Self::parse(&path, &text));
                patches.push(patch.map_err(|error| format!("{}: {error}", path.display()))?);
            }
        }
        patches.sort_by(|one, other| one.id.cmp(&other.id));
        Ok(patches)
    }

    /// The patches of `directory` with these ids, in this order; all patches if there are no ids.
    ///
    /// # Errors
    ///
    /// As [`Patch::all`], and when no patch has an id.
    pub fn only(directory: &Path, ids: &[String]) -> Result<Vec<Self>, String> {
        Self::select(Self::all(directory)?, ids)
    }

    /// As [`Patch::only`], for `tests/planted` and its directory `undetected`.
    ///
    /// # Errors
    ///
    /// As [`Patch::only`].
    pub fn with_undetected(ids: &[String]) -> Result<Vec<Self>, String> {
        let directory = super::workspace().join("tests/planted");
        let all = [Self::all(&directory)?, Self::all(&directory.join("undetected"))?];
        Self::select(all.concat(), ids)
    }

    fn select(all: Vec<Self>, ids: &[String]) -> Result<Vec<Self>, String> {
        if ids.is_empty() {
            return Ok(all);
        }
        let find = |id: &String| {
            let found = all.iter().find(|patch| patch.id == *id).cloned();
            found.ok_or_else(|| format!("no planted bug has the id {id}"))
        };
        ids.iter().map(find).collect()
    }

    fn parse(path: &Path, text: &str) -> Result<Self, String> {
        let mut lines = text.lines();
        let title = lines.next().and_then(|line| line.split_once(' '));
        let (Some((id, name)), Some(_), Some("")) = (title, lines.next(), lines.next()) else {
            return Err(
                "must begin with a line of id and name, a description and an empty line".into()
            );
        };
        if path.file_stem() != Some(OsStr::new(&format!("{id}-{name}"))) {
            return Err(format!("must be named {id}-{name}.patch"));
        }
        if !lines.any(|line| line.starts_with('+') && line.contains(MARK)) {
            return Err(format!("no added line is marked {MARK}"));
        }
        Ok(Self { id: id.into(), name: name.into(), path: path.to_path_buf() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_must_state_its_id_and_mark_its_lines() {
        let parse = |name: &str, text: &str| Patch::parse(Path::new(name), text);
        let text = "N-15 reply-early\nToo early.\n\n--- a/x\n+++ b/x\n+y // PLANTED\n";
        let patch = parse("N-15-reply-early.patch", text).unwrap();
        assert_eq!((&*patch.id, &*patch.name), ("N-15", "reply-early"));
        let unmarked = text.replace("// PLANTED", "");
        assert!(parse("N-15-reply-early.patch", &unmarked).unwrap_err().contains("PLANTED"));
        assert!(parse("N-16-reply-early.patch", text).unwrap_err().contains("must be named N-15"));
        let headless = text.replacen("\n\n", "\n", 1);
        assert!(parse("N-15-reply-early.patch", &headless).unwrap_err().contains("must begin"));
    }

    #[test]
    fn patches_are_well_formed_and_have_different_ids() {
        let patches = Patch::with_undetected(&[]).unwrap();
        assert!(patches.len() >= 100, "{}", patches.len());
        let ids: std::collections::BTreeSet<_> = patches.iter().map(|patch| &patch.id).collect();
        assert_eq!(ids.len(), patches.len(), "patches with one id would share a directory");
    }
}
