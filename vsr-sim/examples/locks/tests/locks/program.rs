//! The lock service as the manual shows it, and as three real processes.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, Output};

use tempfile::TempDir;
use test_ports::Ports;

/// A node, which gets `SIGKILL` when this value is dropped.
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().expect("the node is a child of this test");
        self.0.wait().expect("the node is a child of this test");
    }
}

pub(crate) struct Cluster {
    program: &'static str,
    ports: Ports,
    pub(crate) data: TempDir,
}

impl Cluster {
    fn new() -> io::Result<Self> {
        Self::of(env!("CARGO_BIN_EXE_locks"))
    }

    pub(crate) fn of(program: &'static str) -> io::Result<Self> {
        Ok(Self { program, ports: Ports::reserve()?, data: tempfile::tempdir()? })
    }

    pub(crate) fn directory(&self, index: u8) -> PathBuf {
        self.data.path().join(format!("r{index}"))
    }

    pub(crate) fn command(&self, name: &str) -> Command {
        let ports = self.ports.numbers().take(3);
        let nodes: Vec<_> = ports.map(|port| format!("127.0.0.1:{port}")).collect();
        let mut command = Command::new(self.program);
        command.args([name, "--nodes", &nodes.join(",")]);
        command
    }

    fn serve_command(&self, index: u8) -> Command {
        let mut command = self.command("serve");
        command.args(["--index", &index.to_string(), "--directory"]).arg(self.directory(index));
        command
    }

    pub(crate) fn serve(&self, index: u8, options: &[&str]) -> Running {
        Running(self.serve_command(index).args(options).spawn().expect("cargo built the program"))
    }

    pub(crate) fn call(&self, operation: &str) -> String {
        let output = self.command("call").arg(operation).output().expect("cargo built the program");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
    }
}

#[test]
fn locks_survive_kills_and_a_lost_disk() -> io::Result<()> {
    let cluster = Cluster::new()?;
    let nodes = [0, 1, 2].map(|index| cluster.serve(index, &["--new-cluster"]));
    assert_eq!(cluster.call(r#"{"Take": [1, 7]}"#), "true");
    drop(nodes);

    let [first, _second, _third] = [0, 1, 2].map(|index| cluster.serve(index, &[]));
    assert_eq!(cluster.call(r#"{"Take": [1, 8]}"#), "false");
    drop(first);
    assert_eq!(cluster.call(r#"{"Free": [1, 8]}"#), "false");

    // A node without files must not start as if the cluster were new.
    fs::remove_dir_all(cluster.directory(0))?;
    let Output { status, stderr, .. } = cluster.serve_command(0).output()?;
    assert_eq!(status.code(), Some(1));
    assert!(String::from_utf8_lossy(&stderr).contains("or --replace if the disk was lost"));
    assert!(!cluster.directory(0).exists());
    assert_eq!(cluster.call(r#"{"Free": [1, 7]}"#), "true");
    Ok(())
}

#[test]
fn nodes_and_a_client_talk_with_tls() -> io::Result<()> {
    let cluster = Cluster::new()?;
    let path = |name: &str| cluster.data.path().join(name).display().to_string();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../crates/vsr-kv/deploy/certificates");
    for (authority, host) in [("nodes", "127.0.0.1"), ("clients", "app")] {
        assert!(Command::new(script).args([&path(authority), host]).status()?.success());
    }
    let tls = |name: &str| {
        [
            format!("--tls-cert={}.pem", path(name)),
            format!("--tls-key={}.key", path(name)),
            format!("--tls-node-ca={}", path("nodes/ca.pem")),
        ]
    };

    let mut nodes = Vec::new();
    for index in 0..3 {
        let mut serve = cluster.serve_command(index);
        serve.args(tls("nodes/127.0.0.1")).args(["--tls-client-ca", &path("clients/ca.pem")]);
        nodes.push(Running(serve.arg("--new-cluster").spawn()?));
    }

    let mut call = cluster.command("call");
    let output = call.args(tls("clients/app")).arg(r#"{"Take": [1, 7]}"#).output()?;
    assert_eq!(output.stdout, b"true\n", "{output:?}");
    Ok(())
}

#[test]
fn manual_shows_the_whole_program_in_40_lines() {
    let program = include_str!("../../src/main.rs");
    assert!(include_str!("../../../../../docs/vsr/state-machine.md").contains(program));
    assert!(program.lines().count() <= 40);
}
