//! `protosim init`: writes a first `protosim.toml` to the current directory.
//!
//! It describes the directory's Compose file if there is one. Otherwise it belongs to a *starter*:
//! a small sample project with a planted bug, whose files are embedded from `template/`.

use std::path::Path;

use clap::ValueEnum;
use protosim_harness::cli::{CliError, print};
use protosim_workloads::REGISTRY;

use crate::options::CONFIG_FILE;

const COMPOSE_NEXT_STEPS: &str = "\
Check the command of your tests, and then run:

  protosim run --seed 0 --profile calm    # without faults
  protosim sweep --only-faults delay      # to find flaky tests
  protosim sweep                          # with all faults
";

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Starter {
    /// A server that must keep what clients write.
    Store,
    /// An application with a queue and workers, which must do each job once.
    Jobs,
}

impl Starter {
    /// The name and the contents of each file.
    const fn files(self) -> [(&'static str, &'static str); 3] {
        match self {
            Self::Store => [
                (CONFIG_FILE, include_str!("../template/store/protosim.toml")),
                ("server.py", include_str!("../template/store/server.py")),
                ("client.py", include_str!("../template/store/client.py")),
            ],
            Self::Jobs => [
                (CONFIG_FILE, include_str!("../template/jobs/protosim.toml")),
                ("web.py", include_str!("../template/jobs/web.py")),
                ("worker.py", include_str!("../template/jobs/worker.py")),
            ],
        }
    }

    const fn buggy_program(self) -> &'static str {
        match self {
            Self::Store => "server",
            Self::Jobs => "worker",
        }
    }
}

pub(crate) fn run(starter: Option<Starter>) -> Result<(), CliError> {
    if let Some(starter) = starter {
        return write_starter(starter);
    }
    let Some((config, validation)) = protosim_workloads::starter(&std::env::current_dir()?) else {
        return write_starter(Starter::Store);
    };
    if Path::new(CONFIG_FILE).exists() {
        return Err(CliError::usage(format!("{CONFIG_FILE} exists")).hint("edit it, or remove it"));
    }

    // The file is written even if the Compose project cannot run yet: the remedy may belong in it.
    write(CONFIG_FILE, &config)?;
    print(&format!("wrote {CONFIG_FILE}:\n\n{config}\n"))?;
    validation.map_err(CliError::usage)?;
    print(COMPOSE_NEXT_STEPS)
}

fn write_starter(starter: Starter) -> Result<(), CliError> {
    let schema = protosim_config::schema(REGISTRY);
    let mut files = starter.files().to_vec();
    files.push(("protosim.schema.json", &schema));

    // All names are checked first, so that a refusal leaves the directory unchanged.
    if let Some((name, _)) = files.iter().find(|(name, _)| Path::new(name).exists()) {
        let error = CliError::usage(format!("{name} exists"));
        return Err(error.hint("run this in an empty directory"));
    }
    for (name, contents) in files {
        write(name, contents)?;
        print(&format!("wrote {name}\n"))?;
    }
    print(&format!("\nThe {} has a bug. Find it with: protosim sweep\n", starter.buggy_program()))
}

fn write(name: &str, contents: &str) -> Result<(), CliError> {
    std::fs::write(name, contents).map_err(|error| CliError::usage(format!("{name}: {error}")))
}
