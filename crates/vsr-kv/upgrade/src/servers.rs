//! Both servers as they ship, and operators who upgrade without a plan.

use std::error::Error;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;
use std::{fs, future, io};

use protosim::Test;
use protosim_tokio::{Host, Machine, Server};
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::client::{self, Reply};
use crate::model::{self, Answer, Kind, Operation};
use crate::{node, reach};

/// After this many starts, a machine keeps the new version.
const STARTS_MAX: usize = 5;

/// The errors of both versions for a command of level 2 before the upgrade.
const REFUSALS: [&str; 5] =
    ["ERR unknown", "ERR syntax", "ERR this command", "ERR transactions", "EXECABORT"];

/// Waits for a time that the seed decides.
async fn pause(most_ms: u64) {
    sleep(Duration::from_millis(RandomState::new().hash_one(()) % most_ms)).await;
}

/// The old version formats the files. Returns the number of starts of this machine.
async fn install(machine: Machine) -> Result<usize, Box<dyn Error>> {
    node::install(machine, |format| old_kv::execute(format, future::pending())).await?;
    let starts = fs::read("/data/starts").map_or(0, |starts| starts.len()) + 1;
    fs::write("/data/starts", vec![0; starts])?;
    Ok(starts)
}

/// Ends when the machine must stop, or else when the operator wants another version.
async fn stopped(machine: Machine, after_ms: Option<u64>) {
    tokio::select! {
        () = machine.stopped() => {}
        () = pause(after_ms.unwrap_or(1)), if after_ms.is_some() => {}
    }
}

async fn old(machine: Machine) -> Result<(), Box<dyn Error>> {
    install(machine).await?;
    let served = old_kv::execute(node::arguments(machine), stopped(machine, Some(2000))).await;
    if served.as_ref().is_err_and(|error| error.to_string().contains("Is a directory")) {
        reach("the old version refuses an upgraded folder");
    } else if fs::exists("/data/was-new")? {
        reach("the old version runs after the new one");
    }
    Ok(served?)
}

async fn new(machine: Machine) -> Result<(), Box<dyn Error>> {
    let stays = install(machine).await? >= STARTS_MAX;
    fs::write("/data/was-new", [])?;
    tokio::spawn(async move {
        while upgrade(machine).await.is_err() {}
        reach("CLUSTER UPGRADE succeeds");
    });
    let stopped = stopped(machine, (!stays).then_some(12_000));
    Ok(vsr_kv::execute(node::arguments(machine), stopped).await?)
}

async fn upgrade(machine: Machine) -> io::Result<String> {
    pause(2000).await;
    let me = machine.servers().nth(machine.number().into()).expect("this server");
    let mut stream = TcpStream::connect(format!("{me}:6379")).await?;
    client::ask(&mut stream, [vec!["CLUSTER".into(), "UPGRADE".into()]]).await.and_then(Reply::text)
}

/// A client uses new commands at any time. One that is refused must have no effect.
async fn call(server: Server, operation: Operation) -> io::Result<Answer> {
    // The requests last as long as the upgrade.
    pause(1000).await;
    let is_new = operation.kind != Kind::Old;
    match client::call(server, operation).await {
        Err(error) if is_new && REFUSALS.iter().any(|it| error.to_string().starts_with(it)) => {
            reach("a new command is refused");
            Ok(Vec::new())
        }
        answer => answer.inspect(|_| {
            reach(if is_new { "a new command is executed" } else { "an old command is executed" });
        }),
    }
}

pub(crate) fn test_upgrade() -> Test<Host<Operation, Answer>> {
    protosim_tokio::test_upgrade(old, new, call)
        .operations(|draw| Operation::draw(draw, true))
        .nondeterministic_model(|operation| operation.group, model::step)
        .heal_all_servers()
        .servers(3)
        .clients(4)
        .requests(160)
}

/// A new cluster, as in the example `simulated`.
pub(crate) fn test_commands() -> Test<Host<Operation, Answer>> {
    protosim_tokio::test(node::serve, client::call)
        .operations(|draw| Operation::draw(draw, true))
        .nondeterministic_model(|operation| operation.group, model::step)
        .heal_all_servers()
}
