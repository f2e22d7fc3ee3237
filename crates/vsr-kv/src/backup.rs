//! Backups of a running cluster, and new clusters with old data.
//!
//! From level 2 on, a file begins with `vsrkvlv` and a byte with the level. So an older version
//! does not take it for a backup.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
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

/// The conditions for a backup. It has all data, so it is as protected as the port for clients.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    /// If there are any, the request needs that of `admin`.
    pub(crate) passwords: Option<Passwords>,
    /// Whether the request must come from this machine, because HTTP has no encryption.
    pub(crate) is_local: bool,
}

impl Access {
    pub(crate) fn check(&self, password: &[u8], is_local: bool) -> Result<(), &'static str> {
        if self.is_local && !is_local {
            return Err("a node with TLS gives backups only to its own machine\n");
        }
        if self.passwords.as_ref().is_some_and(|it| !it.is_admin(password)) {
            return Err("a backup needs a password from --admin-password-file of the node\n");
        }
        Ok(())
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
fn read(file: &File) -> io::Result<(Backup, u8)> {
    let mut file = BufReader::new(file);
    let level = file.fill_buf()?.strip_prefix(MAGIC).and_then(|rest| rest.first().copied());
    file.consume(level.map_or(0, |_| MAGIC.len() + 1));
    match level.unwrap_or(1) {
        level @ ..=LEVEL => Ok((Backup::read(&mut file)?, level)),
        level => Err(io::Error::other(format!("level {level} needs a newer version of vsr-kv"))),
    }
}

/// Save the data of a running cluster
#[derive(Clone, Debug, Args)]
pub(crate) struct Save {
    /// The --metrics address of any node, as HOST:PORT
    #[arg(long)]
    from: String,
    /// The file to write
    #[arg(long)]
    to: PathBuf,
    /// A file with the password of the user `admin`
    #[arg(long)]
    admin_password_file: Option<PathBuf>,
}

impl Save {
    /// Writes the file. It appears only when it is complete, and only its owner can read it.
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let draft = self.to.with_added_extension("part");
        let passwords = self.admin_password_file.as_deref().map(passwords::read).transpose()?;
        let password = passwords.iter().flatten().next();
        let written = async {
            self.fetch(password, &draft).await?;
            let file = File::open(&draft)?;
            let (backup, _) = read(&file)?;
            file.sync_all()?;
            fs::rename(&draft, &self.to)?;
            let directory = self.to.parent().filter(|directory| !directory.as_os_str().is_empty());
            File::open(directory.unwrap_or_else(|| Path::new(".")))?.sync_all()?;
            Ok::<_, io::Error>(backup)
        };
        match written.await {
            Ok(backup) => {
                let (op, size) = (backup.last().op, backup.size());
                say(&format!("saved the data after operation {op} in {size} bytes"));
                Ok(())
            }
            Err(error) => {
                let _missing = fs::remove_file(&draft);
                Err(Failed::Other(format!("no backup of {}: {error}", self.from)))
            }
        }
    }

    async fn fetch(&self, password: Option<&String>, draft: &Path) -> io::Result<()> {
        let stream = TokioIo::new(TcpStream::connect(&self.from).await?);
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
        // A file that exists would keep its mode.
        let _missing = fs::remove_file(draft);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(draft)?;
        while let Some(frame) = timeout(TIMEOUT, body.frame()).await? {
            file.write_all(&frame.map_err(io::Error::other)?.into_data().unwrap_or_default())?;
        }
        Ok(())
    }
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
            let (backup, level) = read(&file).map_err(with_path)?;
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
