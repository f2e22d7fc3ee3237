//! The client that runs an existing test suite.

use std::sync::Arc;

use super::file::{Text, Workload};
use super::resolve::{Resolver, Result};
use super::volumes;
use crate::config::{ConfigError, MachineConfig, Program};
use crate::machine::CONTROL_NAME;

impl Workload {
    /// The key that makes it a suite.
    pub(super) fn suite_key(&self) -> Option<&Text> {
        self.suite.as_ref().or(self.service.as_ref())
    }
}

impl Resolver<'_> {
    /// Gives the current client its suite: in a container, as `docker compose run` would, or else
    /// in a writable copy of the file's directory.
    pub(super) fn add_suite(&mut self, table: &Workload, client: &mut MachineConfig) -> Result<()> {
        let Some(key) = table.suite_key() else { return Ok(()) };
        let given = self.program(table.suite.as_ref())?.and_then(Arc::into_inner);
        let program: Option<Program> = if let Some((definition, base)) =
            table.container.as_ref().zip(self.base.as_ref())
        {
            self.contain(definition, client);
            client.aliases.extend(table.suite.is_none().then(|| key.get_ref().to_lowercase()));
            let command = match given {
                    Some(_) if definition.ignores_command() => return key.refuse("the entrypoint of the service would ignore this command: give the service `entrypoint: []`"),
                    Some(_) if definition.takes_script() => Some(vec![key.fill(&self.values)?]),
                    given => given.map(|program| program.command.arguments),
                };
            definition.main(base, command)
        } else {
            let directory = &self.values["dir"];
            client.mounts.push(volumes::bind(directory.as_ref(), directory));
            given
        };
        let missing = || ConfigError::new("this service has no command").hint("add `suite`");
        let mut program = key.locate(program.ok_or_else(missing))?;
        program
            .command
            .environment
            .push(("PROTOSIM_URL".to_owned(), format!("http://{CONTROL_NAME}")));
        client.workload = Some(Arc::new(program));
        client.runs_suite = true;
        Ok(())
    }
}
