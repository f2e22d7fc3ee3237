//! The sample projects of `protosim init`. Each has a planted bug, and comes from `template/`.

use std::path::Path;

use clap::ValueEnum;
use protosim_commands::CONFIG_FILE;
use protosim_harness::cli::{CliError, print};
use protosim_workloads::REGISTRY;

use super::write;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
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
                (CONFIG_FILE, include_str!("../../template/store/protosim.toml")),
                ("server.py", include_str!("../../template/store/server.py")),
                ("client.py", include_str!("../../template/store/client.py")),
            ],
            Self::Jobs => [
                (CONFIG_FILE, include_str!("../../template/jobs/protosim.toml")),
                ("web.py", include_str!("../../template/jobs/web.py")),
                ("worker.py", include_str!("../../template/jobs/worker.py")),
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

pub(super) fn write_starter(starter: Starter) -> Result<(), CliError> {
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
