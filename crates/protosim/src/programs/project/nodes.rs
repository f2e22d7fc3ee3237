//! The cluster that the options of `protosim maelstrom` describe.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::scenario::Profile;
use protosim_kernel::Command;
use protosim_linux::Options;

use super::lookup::Lookup;
use super::resolve::{ENVIRONMENT, small};
use super::{Flags, Load, Plan, Program, Project, Readiness, Workload};
use crate::programs::maelstrom::{NODE, NODES, SERVICES, Test};
use crate::programs::oracle::Oracle;

/// The nodes, a machine for the services, and the clients.
pub(super) fn project(test: Test) -> Result<Project, String> {
    let directory = std::env::current_dir().map_err(|error| error.to_string())?;
    let mut lookup = Lookup::new(&directory, None);
    let (name, command) = command(&test, &mut lookup)?;
    let mut machines = Vec::new();
    for node in &test.nodes {
        let run = vec![Program { name: name.clone(), command: command.clone() }];
        let ready = Readiness { is_introduced: true, ..Readiness::default() };
        machines.push(Plan {
            run,
            ready,
            may_panic: true,
            ..Plan::new(node, NODE, machines.len())
        });
    }
    machines.push(Plan::new(SERVICES, SERVICES, machines.len()));
    let servers = small(machines.len());
    for client in 0..test.clients {
        let after = NodeIndex::first(servers).collect();
        machines.push(Plan { after, ..Plan::new(&format!("c{client}"), "client", machines.len()) });
    }
    // The final requests follow each other, and each may take many round trips.
    let recovery = Span::from_secs(30).plus(test.latency().times(600));
    let workload = Workload {
        servers: (0..servers - 1).collect(),
        requests: test.requests,
        duration: test.options.time_limit,
        warmup: Span::ZERO,
        settle: test.settle(),
        give_up: test.give_up(),
        load: Load::Maelstrom(Box::new(test)),
    };
    Ok(Project {
        machines,
        servers,
        roles: vec![NODE, NODES, "leader"],
        workload,
        timeout: Span::from_secs(1),
        recovery,
        faults: Vec::new(),
        host: Options { shared: lookup.visible(), ..Options::default() },
        flags: Flags::default(),
        sources: Vec::new(),
        boot_faults: true,
        splits: false,
        profile: Profile::Swarm,
        oracle: Oracle::default(),
        seeds_per_boot: 1,
        source: None,
        boot_ppm: 0,
        wrong_clocks: false,
    })
}

/// The name and the command of a node. It can read its interpreter, and the files that it is given.
fn command(test: &Test, lookup: &mut Lookup) -> Result<(String, Command), String> {
    let options = &test.options;
    let unreadable = |error| format!("--bin: cannot read {}: {error}", options.bin.display());
    let program = options.bin.canonicalize().map_err(unreadable)?;
    if let Some(interpreter) = interpreter(&program) {
        let missing = |_| format!("--bin: {} needs `{interpreter}`: install it", program.display());
        lookup.command(&interpreter, |_| false).map_err(missing)?;
    }
    let paths = options.arguments.iter().map(Path::new);
    for path in paths.filter(|path| path.is_absolute() && path.is_file()).flat_map(Path::parent) {
        lookup.show(&path.to_string_lossy())?;
    }
    options
        .visible
        .iter()
        .try_for_each(|it| lookup.show(it).map_err(|it| format!("--visible: {it}")))?;
    let program = program.to_string_lossy();
    let words = std::iter::once(&*program).chain(options.arguments.iter().map(String::as_str));
    let text = shlex::try_join(words).map_err(|error| error.to_string())?;
    let (name, arguments) =
        lookup.command(&text, |_| false).map_err(|it| format!("--bin: {it}"))?;
    // Maelstrom passes on only what a node has flushed.
    let usual = ENVIRONMENT.into_iter().filter(|(name, _)| *name != "PYTHONUNBUFFERED");
    let usual = usual.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let environment = usual.chain([("PATH".to_owned(), lookup.path())]).collect();
    Ok((name, Command { arguments, environment, directory: "/data".to_owned() }))
}

/// The program in the first line of a script, such as `ruby` in `#!/usr/bin/env ruby`.
fn interpreter(script: &Path) -> Option<String> {
    let line = BufReader::new(File::open(script).ok()?.take(256)).lines().next()?.ok()?;
    let mut words = line.strip_prefix("#!")?.split_whitespace();
    words
        .find(|word| !word.ends_with("/env") && !word.starts_with('-') && !word.contains('='))
        .map(str::to_owned)
}
