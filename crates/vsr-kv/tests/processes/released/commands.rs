//! The command lines of version 0.2.0 work, or fail with the step that upgrades them.

use std::fs;
use std::process::{Command, Stdio};

use super::frozen;
use crate::{Cluster, Tested, wait_until};

const NODES: &str = "10.0.0.1:7379,10.0.0.2:7379,10.0.0.3:7379";

/// The lines of a page, with those that continue joined and without comments.
fn lines(page: &str) -> Tested<Vec<String>> {
    let text = fs::read_to_string(frozen(&format!("commands/{page}.txt")))?.replace("\\\n", "");
    let lines = text.lines().filter_map(|line| line.split('#').next());
    Ok(lines.map(|line| line.trim().to_owned()).filter(|line| !line.is_empty()).collect())
}

/// The lines of the operations guide, with the command of the systemd unit for `systemctl`. The data
/// directory is `r0`.
fn operations() -> Tested<Vec<String>> {
    let lines = lines("operations")?;
    let unit = fs::read_to_string(frozen("vsr-kv.service"))?;
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/"));
    let options = lines.iter().find_map(|line| line.split_once("OPTIONS=")?.1.split_once("\\n"));
    let start = start.ok_or("no ExecStart")?.replace("$OPTIONS", options.ok_or("no OPTIONS")?.0);
    let start = start.replace("${INDEX}", "0").replace("${NODES}", "$NODES");
    let adapt = |line: &String| {
        let line = if line.starts_with("systemctl") { &start } else { line };
        line.replace("$NODES", NODES).replace("/var/lib/vsr-kv", "r0").replace(" /data", " r0")
    };
    Ok(lines.iter().map(adapt).collect())
}

/// The arguments of `vsr-kv` in a line that runs it, directly or through another program.
fn arguments(line: &str) -> Option<&str> {
    let runs_it = ["vsr-kv ", "runuser ", "podman run "].iter().any(|it| line.starts_with(it));
    Some(line.rsplit_once("vsr-kv ").filter(|_| runs_it)?.1.trim())
}

/// Runs the lines that create certificates and passwords, or move the directory. Ignores others.
fn prepare(cluster: &Cluster, line: &str) -> Tested {
    if ["crates/vsr-kv/deploy/", "(umask", "mv "].iter().any(|it| line.starts_with(it)) {
        let line = line.replace("crates/vsr-kv", "\"$0\"");
        let mut shell = Command::new("sh");
        shell.args(["-c", &line, env!("CARGO_MANIFEST_DIR")]).current_dir(&cluster.directory);
        assert!(shell.status()?.success(), "{line}");
    }
    Ok(())
}

/// The directory is missing, so no node gets as far as to use an address.
#[test]
fn nodes_for_three_machines_have_tls_or_name_the_upgrade_step() -> Tested {
    const ACCEPTED: &str = "Use `format` for a new cluster";
    let cluster = Cluster::empty(0)?;
    let mut count = 0;
    for line in operations()?.iter().filter(|line| !line.starts_with("mv ")) {
        prepare(&cluster, line)?;
        let Some(serve) = arguments(line).filter(|it| it.starts_with("serve ")) else { continue };
        count += 1;
        if serve.contains("--tls-cert") {
            cluster.fail(serve, 1, ACCEPTED)?;
        } else {
            cluster.fail(serve, 2, "to upgrade a node that does, add --insecure")?;
            cluster.fail(&format!("{serve} --insecure"), 1, ACCEPTED)?;
        }
    }
    assert_eq!(count, 5);
    Ok(())
}

#[test]
fn operations_guide_works_on_loopback() -> Tested {
    let mut source = Cluster::format(1)?;
    source.start(0, "")?;
    wait_until(|| source.ask(0, "SET a 1") == "+OK");

    let mut cluster = Cluster::empty(3)?;
    let [clients, _, pages] = cluster.ports[0];
    let mut count = 0;
    for line in operations()? {
        let line = line
            .replace(NODES, &cluster.addresses())
            .replace("0.0.0.0:6379", &format!("127.0.0.1:{clients}"))
            .replace("0.0.0.0:8379", &format!("127.0.0.1:{pages}"))
            .replace("10.0.0.1:8379", &format!("127.0.0.1:{}", source.ports[0][2]))
            .replace("10.0.0.", "127.0.0.");
        prepare(&cluster, &line)?;
        let Some(arguments) = arguments(&line) else { continue };
        count += 1;
        match arguments.split_whitespace().collect::<Vec<_>>()[..] {
            ["serve", ..] => {
                let mut serve = cluster.command(&format!("{arguments} --follow-stdin"));
                let output = serve.stdin(Stdio::null()).env_remove("RUST_LOG").output()?;
                let has_started = String::from_utf8_lossy(&output.stderr).contains("started");
                assert!(output.status.success() && has_started, "{arguments}: {output:?}");
            }
            ["restore", "--from", "r0.old", .., last] if last != "--accept-loss" => {
                cluster.fail(arguments, 2, "use --accept-loss")?;
            }
            ["format" | "replace" | "restore", ..] => {
                let _missing = fs::remove_dir_all(cluster.path("r0"));
                cluster.succeed(arguments)?;
            }
            _ => cluster.succeed(arguments)?,
        }
    }
    assert_eq!(count, 14);
    cluster.stop()?;
    source.stop()
}

#[test]
fn commands_for_redis_cli_get_their_replies() -> Tested {
    let mut cluster = Cluster::format(3)?;
    (0..3).try_for_each(|node| cluster.start(node, ""))?;
    (0..3).for_each(|node| wait_until(|| cluster.ask(node, "INFO").contains(" ready:1 votes:1 ")));
    let mut replies = Vec::new();
    for line in [lines("clients")?, lines("readme")?, lines("operations")?].concat() {
        let (node, command) = match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["redis-cli", "-p", port, command] => (port.parse::<usize>()? - 6379, command),
            ["redis-cli", first, ..] if first != "-h" => (0, &line["redis-cli ".len()..]),
            _ => continue,
        };
        let reply = cluster.ask(node, &command.replace("$TOKEN", "6f1d0c3a"));
        replies.push(if reply.contains(" cluster:") { "info".to_owned() } else { reply });
    }
    assert_eq!(replies.join(","), "+OK,$5 hello,:1,+OK,+OK,:1,+OK,$5 hello,+OK,info,+OK");
    cluster.stop()
}

#[test]
fn options_in_the_text_and_the_local_cluster_exist() -> Tested {
    let cluster = Cluster::empty(0)?;
    let help = String::from_utf8(cluster.run("serve --help")?.stdout)?;
    for option in fs::read_to_string(frozen("options.txt"))?.lines() {
        let is_listed = |line: &str| line.split_whitespace().next() == Some(option);
        assert!(help.lines().any(is_listed), "{option}");
    }

    // This command uses fixed ports, so only the job `guides` runs it.
    let readme = lines("readme")?;
    let (_, local) = readme[0].split_once(" -- ").ok_or("no arguments")?;
    cluster.succeed(&format!("{local} --help"))
}
