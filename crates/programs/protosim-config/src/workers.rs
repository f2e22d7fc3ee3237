//! Adds the machines that the key `worker` of a workload stands for, with the defaults of a Procfile.
//!
//! A table `[machines.worker]` can change those defaults.

use std::path::Path;

use protosim_cluster::config::Restart;
use protosim_diagnostic::Diagnostic;

use crate::file::{Group, Manifest};
use crate::value::{OneOrMany, RestartKey, Result, Spanned};

/// The name of the group of workers.
pub const WORKERS: &str = "worker";

/// The name of the machine that runs the workload's `setup` before the workers start.
const SETUP: &str = "setup";

/// With two workers, one can take over the jobs of the other.
const DEFAULT_COUNT: u8 = 2;

/// Where a project keeps the programs of its own dependencies.
const PROGRAM_DIRECTORIES: [&str; 3] = [".venv/bin", "venv/bin", "node_modules/.bin"];

impl Manifest {
    pub(crate) fn add_workers(&mut self, directory: &Path) -> Result<()> {
        let Some(entry) = self.workloads.iter_mut().find(|entry| entry.table.worker().is_some())
        else {
            return Ok(());
        };
        let command = entry.table.worker().expect("it has one").clone();
        let keys = &mut entry.clients.keys;
        let setup = keys.setup.take();
        let (environment, files) = (keys.environment.clone(), keys.files.clone());
        let span = command.span();
        let text = |value: &str| Spanned::new(span.clone(), value.to_owned());
        for own in PROGRAM_DIRECTORIES.into_iter().filter(|own| directory.join(own).is_dir()) {
            self.path.push(text(own));
        }

        let mut after = Vec::new();
        if let Some(setup) = setup {
            if self.machines.contains_key(&text(SETUP)) {
                let error = Diagnostic::new(format!("`setup` needs the machine name `{SETUP}`"));
                return setup.refuse(error.hint(format!("rename `[machines.{SETUP}]`")));
            }
            let workers = self.machines.get(&text(WORKERS));
            let group = Group {
                setup: Some(setup),
                directory: Some(text(".")),
                environment,
                files,
                after: workers.map(|workers| workers.after.clone()).unwrap_or_default(),
                ..Group::default()
            };
            self.machines.insert(text(SETUP), group);
            after.push(text(SETUP));
        }

        let workers = self.machines.entry(text(WORKERS)).or_default();
        if let Some(run) = &workers.run {
            let error = Diagnostic::new("the workers have two commands");
            return run.refuse(error.hint("remove either `run` or `worker`"));
        }
        workers.run = Some(Spanned::new(span.clone(), OneOrMany(vec![command.get_ref().clone()])));
        workers.after.extend(after);
        workers.count.get_or_insert_with(|| Spanned::new(span.clone(), DEFAULT_COUNT));
        workers.restart.get_or_insert(RestartKey { policy: Restart::Always, init_system: None });
        if workers.image.is_none() {
            workers.directory.get_or_insert_with(|| text("."));
        }
        Ok(())
    }
}
