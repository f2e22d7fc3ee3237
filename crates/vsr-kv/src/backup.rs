//! Backups of a running cluster, and new clusters with old data.
//!
//! From level 2 on, a file begins with `vsrkvlv` and a byte with the level. So an older version
//! does not take it for a backup.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use http_body_util::{BodyExt as _, Empty};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, HOST};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use vsr_core::number::OpNumber;
use vsr_core::{Inherited, Salvaged};
use vsr_node::backup::{Backup, Backups, salvage};
use vsr_node::storage::{self, Files};
use vsr_node::{Client, Level, Node};

use crate::command::LEVEL;
use crate::connection::Ends;
use crate::failed::Failed;
use crate::identity::Identity;
use crate::passwords::{self, Passwords};
use crate::store::Store;

/// The time that a node waits for its majority, and a command for the next bytes.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

const MAGIC: &[u8] = b"vsrkvlv";

/// Takes backups of this node.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    backups: Backups,
    client: Client,
    level: Level,
    pub(crate) access: Access,
}

/// The conditions for a backup, which is an administrator's operation.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    /// The passwords, if clients need any credentials. A backup then needs the password of `admin`.
    pub(crate) passwords: Option<Passwords>,
    /// Whether the node uses TLS. HTTP has no encryption, so backups then stay on this machine.
    pub(crate) uses_tls: bool,
}

impl Access {
    /// Checks a request. `is_local` says whether the request comes from the node's machine.
    pub(crate) fn check(&self, password: &[u8], is_local: bool) -> Result<(), &'static str> {
        if self.uses_tls && !is_local {
            return Err("a node with TLS gives backups only to its own machine\n");
        }
        match &self.passwords {
            Some(passwords) if passwords.is_admin(password) => Ok(()),
            Some(_) => Err("a backup needs a password from --admin-password-file of the node\n"),
            None if is_local => Ok(()),
            None => Err("a node without --admin-password-file gives backups only to its own \
                machine. Run `vsr-kv backup` there, or give that option to both commands\n"),
        }
    }
}

impl Source {
    pub(crate) fn new(node: &Node, client: &Client, level: &Level, access: Access) -> Self {
        Self { backups: node.backups(), client: client.clone(), level: level.clone(), access }
    }

    /// The first bytes of a file, and the state with everything that was acknowledged before this
    /// call. `None` without a majority.
    pub(crate) async fn take(&self) -> Option<(Vec<u8>, Backup)> {
        let taken = async {
            // A batch without commands, and its memory limit.
            let op = self.client.confirm([0; 8]).await.ok()?;
            self.backups.take(op).await
        };
        let backup = timeout(TIMEOUT, taken).await.ok().flatten()?;
        // The level never falls, so it is at least that of the state.
        let level = self.level.get();
        Some((if level > 1 { [MAGIC, &[level]].concat() } else { Vec::new() }, backup))
    }
}

/// Reads a backup and its level.
fn read(mut file: impl BufRead) -> io::Result<(Backup, u8)> {
    let level = file.fill_buf()?.strip_prefix(MAGIC).and_then(|rest| rest.first().copied());
    file.consume(level.map_or(0, |_| MAGIC.len() + 1));
    match level.unwrap_or(1) {
        level @ ..=LEVEL => Ok((Backup::read(&mut file)?, level)),
        level => Err(io::Error::other(format!("level {level} needs a newer version of vsr-kv"))),
    }
}

/// Whether a file that begins with this text is a backup, of any level.
fn is_backup(head: &str) -> bool {
    [MAGIC, &Backup::MAGIC].iter().any(|magic| head.as_bytes().starts_with(magic))
}

/// Save the data of a running cluster
#[derive(Clone, Debug, Args)]
pub(crate) struct Save {
    /// The --metrics address of any node, as HOST:PORT
    #[arg(long)]
    from: String,
    /// The file to write. An existing file is replaced only if it is a backup
    #[arg(long)]
    to: PathBuf,
    /// A file with the password of the user `admin`
    #[arg(long)]
    admin_password_file: Option<PathBuf>,
    /// Allow a node on another machine. The password and the data cross the network unencrypted
    #[arg(long)]
    insecure: bool,
}

impl Save {
    /// Writes the file. It appears only when it is complete, and only its owner can read it.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let with_path = |error| format!("{}: {error}", self.to.display());
        let no_backup = |error| Failed::Other(format!("no backup of {}: {error}", self.from));
        let checked = protosim_files::check_output(&self.to, "a backup", is_backup);
        checked.map_err(with_path).map_err(Failed::Input)?;
        let passwords = self.admin_password_file.as_deref().map(passwords::read).transpose()?;

        let stream = TcpStream::connect(&self.from).await.map_err(no_backup)?;
        if !self.insecure && !Ends::of(&stream).map_err(no_backup)?.is_local() {
            return Err(Failed::Input(format!(
                "{} is another machine, and a backup is not encrypted. Run this command on the \
                 node's machine. If the node has no TLS, you can instead give it and this command \
                 --admin-password-file, and add --insecure here",
                self.from
            )));
        }
        let bytes =
            self.fetch(stream, passwords.iter().flatten().next()).await.map_err(no_backup)?;
        let (op, size) =
            read(&*bytes).map(|(it, _)| (it.last().op, it.size())).map_err(no_backup)?;

        write(&self.to, &bytes).map_err(with_path).map_err(Failed::Other)?;
        // A pipe may be the standard output, which must contain only the backup.
        if self.to.is_file() {
            say(&format!("saved the data after operation {op} in {size} bytes"));
        }
        Ok(())
    }

    async fn fetch(&self, stream: TcpStream, password: Option<&String>) -> io::Result<Vec<u8>> {
        let stream = TokioIo::new(stream);
        let (mut sender, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        let mut request = Request::get("/backup").header(HOST, &self.from);
        if let Some(password) = password {
            request = request.header(AUTHORIZATION, format!("Bearer {password}"));
        }
        let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
        let response = timeout(2 * TIMEOUT, sender.send_request(request)).await?;
        let (head, mut body) = response.map_err(io::Error::other)?.into_parts();
        if !head.status.is_success() {
            let text = timeout(TIMEOUT, body.collect()).await?.map_err(io::Error::other)?;
            return Err(io::Error::other(String::from_utf8_lossy(&text.to_bytes()).trim()));
        }
        let mut bytes = Vec::new();
        while let Some(frame) = timeout(TIMEOUT, body.frame()).await? {
            bytes.extend_from_slice(
                &frame.map_err(io::Error::other)?.into_data().unwrap_or_default(),
            );
        }
        Ok(bytes)
    }
}

/// Writes a backup, and makes the name of its file durable too.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    protosim_files::write_private(path, bytes)?;
    if !path.is_file() {
        return Ok(());
    }
    File::open(fs::canonicalize(path)?.with_file_name("."))?.sync_all()
}

/// Begin a new cluster with old data
#[derive(Clone, Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    identity: Identity,
    /// A backup file, or the data directory of a stopped node if the other nodes are lost
    #[arg(long)]
    from: PathBuf,
    /// Accept the loss of writes that only the other nodes had. Required to restore from a
    /// directory
    #[arg(long)]
    accept_loss: bool,
}

impl Restore {
    pub(crate) fn run(self) -> Result<(), Failed> {
        let (configuration, me) = self.identity.configuration()?;
        let with_path = |error| Failed::Other(format!("{}: {error}", self.from.display()));
        let mut service = Store::default();
        let (mut last, level) = if self.from.is_dir() {
            let (files, configuration, me) =
                Files::open_last(&self.from, &configuration).map_err(with_path)?;
            let level = files.level(LEVEL).map_err(Failed::other)?.get();
            let salvaged = salvage(&configuration, me, service, &files).map_err(with_path)?;
            if !self.accept_loss {
                return Err(Failed::Input(loss(&salvaged)));
            }
            service = salvaged.service;
            (salvaged.last, level)
        } else {
            let file = File::open(&self.from).map_err(with_path)?;
            let (backup, level) = read(BufReader::new(file)).map_err(with_path)?;
            backup.restore(&mut service);
            (*backup.last(), level)
        };
        if last.op == OpNumber::ZERO {
            return Err(Failed::Other(format!("{}: there is no data", self.from.display())));
        }
        // A clock that was far ahead must not stop the expiry of keys in the new cluster too.
        let ahead = Duration::from_nanos(last.timestamp).saturating_sub(now()).as_secs();
        last.timestamp = last.timestamp.min(u64::try_from(now().as_nanos()).unwrap_or(u64::MAX));
        if ahead > 0 {
            say(&format!(
                "the time of the data is {ahead} seconds ahead of this machine's clock. Keys that \
                 were written at that time expire late by as much"
            ));
        }
        // A backup may be restored beside the cluster that it comes from.
        let state = Inherited { service: &mut service, last, replaces: self.from.is_dir() };
        let directory = &self.identity.directory;
        let files = Files::create(directory, &configuration).map_err(Failed::other)?;
        let raised = files.level(LEVEL).and_then(|new| new.raise(level));
        raised
            .and_then(|()| storage::format_restored(&configuration, me, state, &files))
            .map_err(|error| Failed::Other(format!("{}: {error}", directory.display())))?;
        let age = age(last.timestamp);
        say(&format!(
            "restored the data. Its last write is {age} old. Start this node, and then \
             add the others with `replace`"
        ));
        Ok(())
    }
}

/// What an operator must know before a single node continues.
fn loss(salvaged: &Salvaged<Store>) -> String {
    let Salvaged { last, acknowledged, is_member, .. } = salvaged;
    let mut more = String::new();
    if last.op < *acknowledged {
        let count = acknowledged.get() - last.op.get();
        more += &format!(" Up to {count} later operations are corrupt on this disk.");
    }
    if !is_member {
        more += " This node had not joined the cluster, so it may lack earlier writes too.";
    }
    let age = age(last.timestamp);
    format!(
        "the last write of this node is {age} old. Later writes are lost, even if other nodes have \
         acknowledged them.{more} The disks of the other nodes will never count again. If none of \
         them has newer data, use --accept-loss"
    )
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The time since an operation with this timestamp.
fn age(timestamp: u64) -> String {
    let seconds = now().saturating_sub(Duration::from_nanos(timestamp)).as_secs();
    match seconds {
        0..120 => format!("{seconds} seconds"),
        120..7_200 => format!("{} minutes", seconds / 60),
        7_200..172_800 => format!("{} hours", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Prints a line. A closed output is no reason to fail.
fn say(line: &str) {
    let _closed = writeln!(io::stdout(), "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_password_only_the_own_machine_gets_a_backup() {
        for uses_tls in [false, true] {
            let access = Access { passwords: None, uses_tls };
            assert_eq!(access.check(b"", true), Ok(()));
            assert!(access.check(b"", false).unwrap_err().contains("only to its own machine"));
        }
    }
}
