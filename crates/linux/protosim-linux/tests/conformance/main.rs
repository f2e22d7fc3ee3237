//! Compares the simulated kernel with the Linux that runs the test.
//!
//! A probe is a function that prints what it observes. This executable runs each one twice, as a
//! real process and on a simulated machine, and the outputs must be equal. Shadow tests its kernel
//! this way. A probe starts in an empty, writable directory, and uses no network but loopback.
//!
//! `conformance probe NAME` runs one probe on Linux, and shows its output.

#![cfg_attr(not(native), expect(unused, reason = "programs cannot run on this system"))]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::undocumented_unsafe_blocks,
    clippy::unwrap_used,
    reason = "probes are ordinary programs that call libc"
)]

/// Lists the probes of a module, by the names of their functions.
macro_rules! probes {
    ($($name:ident),* $(,)?) => {
        pub(crate) const PROBES: &[crate::Probe] =
            &[$((stringify!($name), || crate::succeed($name()))),*];
    };
}

#[cfg(native)]
mod aio;
#[cfg(native)]
#[path = "../common/arch/mod.rs"]
mod arch;
#[cfg(native)]
mod arguments;
#[cfg(native)]
mod attributes;
#[path = "../common/mod.rs"]
mod common;
#[cfg(native)]
mod contents;
#[cfg(native)]
#[path = "../common/files.rs"]
mod files;
#[cfg(native)]
mod inotify;
#[cfg(native)]
mod listeners;
#[cfg(native)]
mod locks;
#[cfg(native)]
mod names;
#[cfg(native)]
mod pipes;
#[cfg(native)]
mod polling;
#[cfg(native)]
mod processes;
#[cfg(native)]
mod procfs;
#[cfg(native)]
mod signals;
#[cfg(native)]
mod socket_tables;
#[cfg(native)]
#[path = "../common/sockets.rs"]
mod sockets;
#[cfg(native)]
mod splice;
#[cfg(native)]
mod tcp;
#[cfg(native)]
mod terminals;
#[cfg(native)]
mod threads;
#[cfg(native)]
mod udp;
#[cfg(native)]
mod unix;
#[cfg(native)]
mod urgent;
#[cfg(native)]
mod users;

/// Lists the modules that have probes.
macro_rules! topics {
    ($($topic:ident),* $(,)?) => { &[$(#[cfg(native)] (stringify!($topic), $topic::PROBES)),*] };
}

type Probe = (&'static str, fn());

const TOPICS: &[(&str, &[Probe])] = topics![
    aio,
    arguments,
    attributes,
    contents,
    inotify,
    listeners,
    locks,
    names,
    pipes,
    polling,
    processes,
    procfs,
    signals,
    socket_tables,
    splice,
    tcp,
    terminals,
    threads,
    udp,
    unix,
    urgent,
    users
];

use std::process::{Command, ExitCode, Stdio, Termination};

use libtest_mimic::{Arguments, Failed, Trial};
use protosim_kernel::{Owner, User};
use protosim_linux::Options;

/// A probe may return a `Result`, so that it can prepare with `?`.
fn succeed(result: impl Termination) {
    assert_eq!(result.report(), ExitCode::SUCCESS);
}

fn probes() -> impl Iterator<Item = (String, fn())> {
    let qualify = |(topic, probes): &'static (&str, &[Probe])| {
        probes.iter().map(move |(name, probe)| (format!("{topic}::{name}"), *probe))
    };
    TOPICS.iter().flat_map(qualify)
}

fn on_linux(name: &str) -> Result<String, Failed> {
    let directory = tempfile::tempdir()?;
    let mut command = Command::new(common::executable());
    command.args(["probe", name]).env_clear().env("PATH", "/usr/bin:/bin");
    let output = command.current_dir(&directory).stdin(Stdio::null()).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    if output.status.success() {
        Ok(text)
    } else {
        Err(format!("on Linux: {}\n{text}", output.status).into())
    }
}

fn needs_root(name: &str) -> bool {
    name.starts_with("users::")
}

fn compare(name: &str) -> Result<(), Failed> {
    let real = on_linux(name)?;
    if real.is_empty() {
        return Err("the probe prints nothing".into());
    }
    // The seed decides the order of threads, which a probe must not depend on.
    for seed in 0..3 {
        let mut machine = common::machine_with(Options::default(), seed);
        let root = User { ids: Owner::ROOT, capabilities: u32::MAX.into(), ..User::default() };
        let arguments = [&*common::executable(), "probe", name];
        let job = if needs_root(name) {
            common::start_as(root, &mut machine, &arguments)
        } else {
            common::start(&mut machine, &arguments)
        };
        machine.close_input(job);
        let simulated = common::finish(&mut machine, job);
        if simulated != real {
            return Err(format!("Linux:\n{real}\nsimulated, with seed {seed}:\n{simulated}").into());
        }
    }
    Ok(())
}

fn main() {
    if let [_, command, wanted] = &*std::env::args().collect::<Vec<_>>()
        && command == "probe"
    {
        return probes().find(|(name, _)| name == wanted).expect("the probe exists").1();
    }
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|it| it.stdout == b"0\n");
    let possible = probes().filter(|(name, _)| is_root || !needs_root(name));
    let trials = possible.map(|(name, _)| Trial::test(name.clone(), move || compare(&name)));
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit();
}
