//! The two users, `default` and `admin`, and their rights.

use std::path::{Path, PathBuf};

use clap::Args;
use ring::digest::{SHA256, digest};

use crate::failed::Failed;

/// The largest password. A client without one may send only small requests.
const PASSWORD_SIZE_MAX: usize = 1024;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The files with passwords.
#[derive(Clone, Debug, Args)]
pub(crate) struct PasswordFiles {
    /// A file with the passwords that clients may use, one per line
    #[arg(long)]
    password_file: Option<PathBuf>,
    /// A file with the passwords of the user `admin`, who may also change the cluster and take
    /// backups. Without it, only clients on this machine may change the cluster, and backups work
    /// only if clients need no credentials
    #[arg(long)]
    admin_password_file: Option<PathBuf>,
}

/// The rights of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Reads and writes all keys.
    User,
    /// Reads and writes all keys, and also changes the cluster.
    Admin,
}

/// The hashes of all valid passwords. The time to compare hashes reveals nothing about a password.
#[derive(Clone, Debug)]
pub(crate) struct Passwords {
    users: Vec<Vec<u8>>,
    admins: Vec<Vec<u8>>,
}

impl PasswordFiles {
    pub(crate) fn read(&self) -> Result<Passwords, Failed> {
        let hashes = |path: &Option<PathBuf>| {
            let passwords = path.as_deref().map(read).transpose()?.unwrap_or_default();
            Ok(passwords.iter().map(|password| hash(password.as_bytes())).collect::<Vec<_>>())
        };
        let (users, admins) = (hashes(&self.password_file)?, hashes(&self.admin_password_file)?);
        if users.iter().any(|password| admins.contains(password)) {
            let text = "--password-file and --admin-password-file must have different passwords";
            return Err(Failed::Input(text.to_owned()));
        }
        Ok(Passwords { users, admins })
    }
}

/// The passwords in a file. There is at least one.
pub(crate) fn read(path: &Path) -> Result<Vec<String>, Failed> {
    let invalid = |text: String| Failed::Input(format!("{}: {text}", path.display()));
    let text = protosim_files::read_text(path).map_err(|error| invalid(error.to_string()))?;
    parse(&text).map_err(invalid)
}

/// One password for each line that is not blank, without the spaces around it.
fn parse(text: &str) -> Result<Vec<String>, String> {
    let mut passwords = Vec::new();
    for (line, number) in text.lines().flat_map(|line| line.split('\r')).zip(1..) {
        // A file that was appended to another one keeps its byte order mark.
        let password = line.trim_matches(|it: char| it.is_whitespace() || it == BYTE_ORDER_MARK);
        if password.contains(BYTE_ORDER_MARK) {
            return Err(format!(
                "line {number} has a byte order mark inside. Put each password on a line of its own"
            ));
        }
        if password.len() > PASSWORD_SIZE_MAX {
            return Err(format!("line {number} exceeds the limit of {PASSWORD_SIZE_MAX} bytes"));
        }
        if !password.is_empty() {
            passwords.push(password.to_owned());
        }
    }
    if passwords.is_empty() {
        return Err("the file has no password. Write one password on each line".to_owned());
    }
    Ok(passwords)
}

fn hash(password: &[u8]) -> Vec<u8> {
    digest(&SHA256, password).as_ref().to_vec()
}

impl Passwords {
    pub(crate) const fn is_empty(&self) -> bool {
        self.users.is_empty() && self.admins.is_empty()
    }

    /// Whether every client needs a password.
    pub(crate) const fn is_required(&self) -> bool {
        !self.users.is_empty()
    }

    /// The role of a client that has sent no password. `is_local` if it runs on this machine.
    pub(crate) fn first_role(&self, is_local: bool) -> Option<Role> {
        (!self.is_required()).then(|| self.default_role(is_local))
    }

    /// `None` if the password is wrong. As in Redis, `default` accepts any if it has none.
    pub(crate) fn role(&self, user: &[u8], password: &[u8], is_local: bool) -> Option<Role> {
        match user {
            b"default" if !self.is_required() => Some(self.default_role(is_local)),
            b"default" => self.users.contains(&hash(password)).then(|| self.default_role(is_local)),
            b"admin" => self.is_admin(password).then_some(Role::Admin),
            _ => None,
        }
    }

    pub(crate) fn is_admin(&self, password: &[u8]) -> bool {
        self.admins.contains(&hash(password))
    }

    const fn default_role(&self, is_local: bool) -> Role {
        if is_local && self.admins.is_empty() { Role::Admin } else { Role::User }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_bytes(bytes: &[u8]) -> Result<Vec<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        read(file.path()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_way_a_file_is_saved_does_not_change_its_passwords() {
        for ending in ["\n", "\r\n", "\r", " \t\n\n", "\r\n\u{feff}"] {
            let text = format!("Old one{ending}néw{ending}");
            let marked = format!("\u{feff}{text}");
            for bytes in [
                marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                marked.into_bytes(),
                text.into_bytes(),
            ] {
                assert_eq!(read_bytes(&bytes).unwrap(), ["Old one", "néw"], "{bytes:?}");
            }
        }
    }

    #[test]
    fn unclear_files_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"old\nn\xe9w\n"[..], "line 2 is not UTF-8 text"),
            (b"o\0l\0d\0", "line 1 is not UTF-8 text"),
            ("old\u{feff}new".as_bytes(), "line 1 has a byte order mark"),
            ("\u{feff}\r\n".as_bytes(), "has no password"),
            (&[b'x'; PASSWORD_SIZE_MAX + 1], "line 1 exceeds the limit of 1024 bytes"),
        ] {
            let error = read_bytes(bytes).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn only_a_local_client_is_admin_without_the_password() {
        let open = Passwords { users: Vec::new(), admins: Vec::new() };
        assert_eq!(
            [false, true].map(|it| open.first_role(it)),
            [Role::User, Role::Admin].map(Some)
        );
        assert_eq!(open.role(b"admin", b"", true), None);

        let one = Passwords { users: vec![hash(b"u")], admins: Vec::new() };
        assert_eq!(one.first_role(true), None);
        assert_eq!(one.role(b"default", b"u", false), Some(Role::User));
        assert_eq!(one.role(b"default", b"u", true), Some(Role::Admin));

        let both = Passwords { admins: vec![hash(b"a")], ..one };
        assert_eq!(both.role(b"default", b"u", true), Some(Role::User));
        assert_eq!(both.role(b"admin", b"u", true), None);
        assert_eq!(both.role(b"admin", b"a", false), Some(Role::Admin));
    }
}
