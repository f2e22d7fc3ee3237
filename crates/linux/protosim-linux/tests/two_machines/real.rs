//! Runs probes on Linux, in network namespaces on a bridge.
//!
//! Only `--record` comes here, to get the output that the simulator must match. `run` starts this
//! executable again in new namespaces for each probe, where `stage` builds the network and injects
//! the fault.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use crate::probe::{END, FAULT_AT, Fault, OWN, PEER, Probe, WAITS, now};
use crate::sockets::pause;

fn executable() -> std::path::PathBuf {
    std::env::current_exe().expect("the test has a path")
}

/// Runs probes side by side, and returns their names and outputs.
pub(crate) fn run(probes: impl Iterator<Item = &'static Probe>) -> Vec<(&'static str, String)> {
    let start = |probe: &'static Probe| {
        pause(1000);
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "--mount", "--pid", "--kill-child"]);
        command.arg(executable()).args(["--stage", probe.name]).stdout(Stdio::piped());
        (probe.name, command.spawn().expect("unshare is installed"))
    };
    let stages: Vec<_> = probes.map(start).collect();
    let finish = |(name, stage): (&'static str, Child)| {
        let output = stage.wait_with_output().expect("the stage is a child");
        assert!(output.status.success(), "cannot record {name}");
        (name, String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    };
    stages.into_iter().map(finish).collect()
}

fn shell(script: &str) {
    let status = Command::new("sh").args(["-ec", script]).status().expect("sh is installed");
    assert!(status.success(), "failed: {script}");
}

/// Makes a machine that is not plugged in yet. Its hardware address ends like its address.
fn build(name: &str, address: &str, neighbor: Option<&str>) {
    let hardware = |address: &str| format!("02:00:00:00:00:{}", &address[address.len() - 2..]);
    let own = hardware(address);
    shell(&format!(
        "ip netns add {name}
         ip link add {name} up type veth peer name eth0 address {own} netns {name}
         ip -n {name} link set eth0 addrgenmode none
         ip -n {name} address add {address}/24 broadcast + dev eth0
         ip -n {name} link set lo up
         ip -n {name} link set eth0 up
         ip -n {name} route add 224.0.0.0/4 dev eth0"
    ));
    if let Some(address) = neighbor {
        shell(&format!(
            "ip -n {name} neighbor add {address} lladdr {} dev eth0",
            hardware(address)
        ));
    }
}

/// Runs one probe as the first process of new namespaces. All others end with it.
pub(crate) fn stage(probe: &'static Probe) {
    assert_eq!(std::process::id(), 1, "a stage needs namespaces of its own");
    shell("mount -t tmpfs none /run; ip link add switch up type bridge mcast_snooping 0");
    build("own", OWN, Some(PEER).filter(|_| probe.fault != Fault::PeerOff));
    build("peer", PEER, Some(OWN));
    build("rebooted", PEER, Some(OWN));
    shell("ip link set own master switch; ip link set peer master switch");

    let start = now() + 2000;
    let at = move |milliseconds: u64| pause((start + milliseconds).saturating_sub(now()));
    let play = |machine: &str, side: &str| {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", machine]).arg(executable()).stdout(Stdio::piped());
        command
            .args(["--play", probe.name, side, &start.to_string()])
            .spawn()
            .expect("ip is installed")
    };
    let (mut own, mut peer) = (play("own", OWN), play("peer", PEER));
    let output = BufReader::new(own.stdout.take().expect("it is piped"));
    let printer = || {
        for line in output.lines().map_while(Result::ok).take_while(|line| line != END) {
            println!("{line}");
        }
        std::process::exit(0);
    };
    std::thread::scope(|scope| {
        scope.spawn(printer);
        at(FAULT_AT);
        let mut comeback = None;
        match probe.fault {
            Fault::None => {}
            Fault::PeerKilled => peer.kill().expect("the peer is a child"),
            Fault::PeerOff => shell("ip link set peer nomaster"),
            Fault::Cut(span) => comeback = Some(("peer", FAULT_AT + span)),
            Fault::PeerReboots => comeback = Some(("rebooted", FAULT_AT + 1000)),
        }
        if let Some((machine, time)) = comeback {
            shell("ip link set peer nomaster");
            if time < probe.limit {
                at(time);
                shell(&format!("ip link set {machine} master switch"));
            }
        }
        at(probe.limit);
        println!("{WAITS}");
        std::process::exit(0);
    });
}
