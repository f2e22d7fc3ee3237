//! An operator, who does one job on the machine `r0` when the cluster is healthy.
//!
//! A process ends between two parts of a job, and a file names the next part. A crash ends the job.
//! The other two nodes keep their data, so the cluster must lose nothing.

use std::error::Error;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;
use std::{future, io};

use protosim_tokio::{Machine, Server};
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};

use super::admin::{Admin, FILLER};
use super::{health, node};

/// The jobs. `format` is a mistake: the operator should have used `replace`.
const JOBS: [&str; 4] = ["replace", "format", "copy", "lend"];

/// The file with the next part of the job.
const NEXT: &str = "/data/next";

/// Exists if the disk of the node has gone back to a snapshot.
const SNAPSHOT: &str = "/data/node/is-snapshot";

/// The port at which a machine gets the order to restart, with the next part of its job.
const ORDERS: u16 = 22;

/// How long a node stays away.
const ABSENCE: Duration = Duration::from_secs(2);

/// The nodes learn the state of each other within this time.
const SETTLING: Duration = Duration::from_millis(200);

/// Does the next part of the job, and runs the node until the part after it.
pub(crate) async fn serve(machine: Machine) -> Result<(), Box<dyn Error>> {
    node::install(machine, |format| vsr_kv::execute(format, machine.stopped())).await?;
    let part = fs::read_to_string(NEXT).ok();
    if let Some(part) = part.as_deref().filter(|part| !part.is_empty()) {
        plan("")?;
        tracing::warn!("the operator begins: {part}");
        match part {
            "replace" | "format" => {
                let create = node::command(machine, part, "/data/new");
                remove("/data/new")?;
                vsr_kv::execute(create, future::pending()).await?;
                use_directory("/data/new")?;
            }
            "copy" => copy()?,
            "restore" => use_directory("/data/copy")?,
            "lend" => return lend().await,
            _ => sleep(ABSENCE).await,
        }
    }
    tokio::spawn(health::watch(machine, part.as_deref() != Some("format")));
    let mut arguments = node::arguments(machine);
    if fs::exists(SNAPSHOT)? {
        arguments.push("--distrust-disk".to_owned());
    }
    let served = tokio::spawn(vsr_kv::execute(arguments, machine.stopped()));
    let next = tokio::select! {
        next = next_part(machine, part.as_deref()) => next?,
        ended = served => match ended? {
            Err(error) if error.to_string().contains("UnknownDisk") => "replace".to_owned(),
            ended => return Ok(ended?),
        },
    };
    Ok(plan(&next)?)
}

/// Waits until the node must end for the part after `last`.
async fn next_part(machine: Machine, last: Option<&str>) -> io::Result<String> {
    let (orders, mut order) = (UdpSocket::bind(("0.0.0.0", ORDERS)).await?, Vec::new());
    if machine.number() > 0 || !matches!(last, None | Some("copy")) {
        orders.recv_buf(&mut order).await?;
        return String::from_utf8(order).map_err(io::Error::other);
    }
    while !is_healthy(machine).await.unwrap_or(false) {
        sleep(SETTLING).await;
    }
    if last.is_none() {
        let [chance, ..] = RandomState::new().hash_one(()).to_le_bytes();
        return Ok(JOBS[usize::from(chance) % JOBS.len()].to_owned());
    }
    // `r1` misses a write, and meets the old copy while `r2` is away.
    let servers: Vec<_> = machine.servers().collect();
    orders.send_to(b"", format!("{}:{ORDERS}", servers[1])).await?;
    sleep(SETTLING).await;
    write(servers[0]).await.ok();
    orders.send_to(b"wait", format!("{}:{ORDERS}", servers[2])).await?;
    Ok("restore".to_owned())
}

async fn write(server: Server) -> io::Result<String> {
    Admin::connect(server).await?.ask(FILLER).await
}

/// Whether all nodes vote, stay in one view, and execute a new write.
async fn is_healthy(machine: Machine) -> io::Result<bool> {
    let (mut admins, mut before) = (Vec::new(), Vec::new());
    for server in machine.servers() {
        let mut admin = Admin::connect(server).await?;
        admin.ask(FILLER).await?;
        before.push(admin.info(["view", "op"]).await?);
        admins.push(admin);
    }
    sleep(SETTLING).await;
    admins[0].ask(FILLER).await?;
    sleep(SETTLING).await;
    for admin in &mut admins {
        let [votes, view, commit] = admin.info(["votes", "view", "commit"]).await?;
        if votes == 0 || before.iter().any(|[old, op]| *old != view || *op >= commit) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Copies the directory, as the snapshot of a virtual machine does. The node cannot notice that.
fn copy() -> io::Result<()> {
    fs::create_dir("/data/copy")?;
    for entry in fs::read_dir("/data/node")? {
        let entry = entry?;
        let to = std::path::Path::new("/data/copy").join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir(to)?;
        } else {
            fs::copy(entry.path(), &to)?;
            File::open(to)?.sync_all()?;
        }
    }
    File::create("/data/copy/is-snapshot")?.sync_all()?;
    vsr_node::storage::accept_copy("/data/copy")
}

/// The node of another cluster has the address of this one for some time.
async fn lend() -> Result<(), Box<dyn Error>> {
    for name in ["format", "serve"] {
        let command =
            format!("vsr-kv {name} --directory /data/other --index 0 --nodes 0.0.0.0:7000");
        let listen = if name == "serve" { " --listen 0.0.0.0:6380" } else { "" };
        let words: Vec<_> = (command + listen).split(' ').map(str::to_owned).collect();
        let ended = timeout(ABSENCE, tokio::spawn(vsr_kv::execute(words, future::pending()))).await;
        ended.unwrap_or(Ok(Ok(())))??;
    }
    Ok(())
}

fn use_directory(directory: &str) -> io::Result<()> {
    remove("/data/old")?;
    fs::rename("/data/node", "/data/old")?;
    fs::rename(directory, "/data/node")?;
    File::open("/data")?.sync_all()
}

fn remove(directory: &str) -> io::Result<()> {
    if fs::exists(directory)? { fs::remove_dir_all(directory) } else { Ok(()) }
}

fn plan(part: &str) -> io::Result<()> {
    fs::write("/data/plan", part)?;
    File::open("/data/plan")?.sync_all()?;
    fs::rename("/data/plan", NEXT)?;
    File::open("/data")?.sync_all()
}
