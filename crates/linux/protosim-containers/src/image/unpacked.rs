//! An unpacked image, as the simulator uses it: a root directory, its settings, and its users.
//!
//! The cache is written without privileges, so its files cannot have their real owners and modes.
//! The owners and modes are kept beside the files, as [`Attributes`].

use std::collections::BTreeMap;
use std::fs;

use serde::{Deserialize, Serialize};

use super::manifest::Settings;
use crate::{Diagnostic, Result};

/// The most symbolic links that one path may lead through, as on Linux.
const LINKS_MAX: usize = 40;

/// A verified image. Nothing may change its files.
#[derive(Debug)]
pub struct Image {
    /// The digest of the image's configuration, which covers all layers.
    pub id: String,
    /// The digests of the image's uncompressed layers.
    pub layers: Vec<String>,
    /// The absolute path of the directory with the image's files.
    pub root: String,
    /// How to run the image.
    pub settings: Settings,
    /// By their paths in the image, the files with attributes that follow neither from their
    /// directory nor from their copy in the cache.
    pub attributes: BTreeMap<String, Attributes>,
}

/// The metadata of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The user ID.
    pub user: u32,
    /// The group ID.
    pub group: u32,
    /// The permissions.
    pub mode: u32,
    /// The modification time, in seconds since 1970.
    pub modified: u64,
    /// Whether the empty file in the cache stands for a FIFO.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_fifo: bool,
    /// Set if the file has several names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hard_links: Option<HardLinks>,
    /// The extended attributes, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extended: BTreeMap<String, Vec<u8>>,
}

/// What all names of one file have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardLinks {
    /// Identifies the file within its image.
    pub id: u32,
    /// The number of the file's names.
    pub count: u32,
}

impl Attributes {
    pub(super) const ROOT: Self = Self {
        user: 0,
        group: 0,
        mode: 0o755,
        modified: 0,
        is_fifo: false,
        hard_links: None,
        extended: BTreeMap::new(),
    };
}

/// The user of a container.
#[derive(Debug)]
pub struct Account {
    /// The user ID.
    pub user: u32,
    /// The primary group.
    pub group: u32,
    /// All groups.
    pub groups: Vec<u32>,
    /// The home directory.
    pub home: String,
}

impl Image {
    /// Where the host would have a path of the image. Symbolic links stay within the image.
    #[must_use]
    pub fn locate(&self, path: &str) -> Option<String> {
        let on_host = |path: &str| format!("{}{path}", self.root);
        let target = |path: &str| Some(fs::read_link(on_host(path)).ok()?.display().to_string());
        follow_links(path, &target).map(|path| on_host(&path))
    }

    /// The rows of a file in the format of `/etc/passwd`.
    fn table(&self, path: &str, columns: usize) -> Vec<Vec<String>> {
        let bytes = self.locate(path).and_then(|path| fs::read(path).ok()).unwrap_or_default();
        // Linux gives these files no encoding, and a user's full name may be in any.
        let text = String::from_utf8_lossy(&bytes);
        let rows = text.lines().map(|line| Vec::from_iter(line.split(':').map(str::to_owned)));
        rows.filter(|row| row.len() >= columns).collect()
    }

    /// Looks up `USER` or `USER:GROUP`, and further groups. Each is a name or a number.
    ///
    /// # Errors
    ///
    /// If the image does not know a name.
    pub fn account(&self, name: &str, more_groups: &[String]) -> Result<Account> {
        // The columns of `/etc/passwd` and `/etc/group`.
        const NAME: usize = 0;
        const ID: usize = 2;
        const PRIMARY_GROUP: usize = 3;
        const MEMBERS: usize = 3;
        const HOME: usize = 5;

        let (user, group) = name.split_once(':').unwrap_or((name, ""));
        let user = if user.is_empty() { "0" } else { user };
        let users = self.table("/etc/passwd", HOME + 1);
        let groups = self.table("/etc/group", MEMBERS + 1);
        let number = |table: &[Vec<String>], name: &str| {
            let id = table.iter().find(|row| row[NAME] == name).map_or(name, |row| &row[ID]);
            id.parse::<u32>().map_err(|_| {
                Diagnostic::new(format!("the image has no user or group `{name}`"))
                    .hint("use a number")
            })
        };

        // A numeric user needs no row. The first of `names` is the primary group.
        let row = users.iter().find(|row| row[NAME] == user || row[ID] == user);
        let mut names = Vec::new();
        if group.is_empty() {
            names.push(row.map_or("0", |row| &row[PRIMARY_GROUP]));
            let is_user = |member: &str| row.is_some_and(|row| row[NAME] == member);
            let joined = groups.iter().filter(|row| row[MEMBERS].split(',').any(is_user));
            names.extend(joined.map(|row| &*row[ID]));
        } else {
            names.push(group);
        }
        names.extend(more_groups.iter().map(String::as_str));

        let groups: Vec<u32> =
            names.iter().map(|name| number(&groups, name)).collect::<Result<_>>()?;
        let home = row.map_or("/", |row| &row[HOME]).to_owned();
        Ok(Account { user: number(&users, user)?, group: groups[0], groups, home })
    }
}

/// The absolute form of a path without symbolic links, unless they loop. The root is the empty
/// string. `target` returns the target of a path if that path is a link.
pub(super) fn follow_links(path: &str, target: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    // A stack of path components, with the next one on top.
    let mut pending: Vec<_> = path.rsplit('/').map(str::to_owned).collect();
    let mut resolved = String::new();
    let mut links = 0;
    while let Some(name) = pending.pop() {
        let next = format!("{resolved}/{name}");
        match &*name {
            "" | "." => {}
            ".." => resolved.truncate(resolved.rfind('/').unwrap_or(0)),
            _ if let Some(target) = target(&next) => {
                links += 1;
                if links > LINKS_MAX {
                    return None;
                }
                if target.starts_with('/') {
                    resolved.clear();
                }
                pending.extend(target.rsplit('/').map(str::to_owned));
            }
            _ => resolved = next,
        }
    }
    Some(resolved)
}
