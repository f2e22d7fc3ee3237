//! A node, as an operator runs it.

use std::error::Error;
use std::fs;

use protosim_tokio::Machine;

/// Creates the files of a node at its first start. `execute` runs `format` with these arguments.
pub(crate) async fn install<F: Future<Output = Result<(), impl Error + 'static>>>(
    machine: Machine,
    execute: impl FnOnce(Vec<String>) -> F,
) -> Result<(), Box<dyn Error>> {
    // The first machine of the process brings the log for all.
    let log = tracing_subscriber::fmt().without_time();
    log.with_max_level(tracing::Level::INFO).try_init().ok();
    if !fs::exists("/data/node")? {
        // A node whose first start was interrupted begins again.
        if fs::exists("/data/draft")? {
            fs::remove_dir_all("/data/draft")?;
        }
        execute(command(machine, "format", "/data/draft")).await?;
        fs::rename("/data/draft", "/data/node")?;
        fs::File::open("/data")?.sync_all()?;
    }
    Ok(())
}

/// The arguments that start a node.
pub(crate) fn arguments(machine: Machine) -> Vec<String> {
    let mut serve = command(machine, "serve", "/data/node");
    serve.extend(["--listen", "0.0.0.0:6379"].map(str::to_owned));
    serve
}

/// Runs a node of a new cluster.
pub(crate) async fn serve(machine: Machine) -> Result<(), Box<dyn Error>> {
    install(machine, |format| vsr_kv::execute(format, machine.stopped())).await?;
    Ok(vsr_kv::execute(arguments(machine), machine.stopped()).await?)
}

/// The arguments of a command for the node of this machine.
pub(crate) fn command(machine: Machine, name: &str, directory: &str) -> Vec<String> {
    let nodes: Vec<_> = machine.servers().map(|server| format!("{server}:7000")).collect();
    let (index, nodes) = (machine.number().to_string(), nodes.join(","));
    let words = ["vsr-kv", name, "--directory", directory, "--index", &index, "--nodes", &nodes];
    words.map(str::to_owned).to_vec()
}
