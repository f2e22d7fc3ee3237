//! The table `[workload.suite]`.
//!
//! A suite runs in the image of a service, as with `docker compose run`, or else on the host's system
//! in a writable copy of the file's directory.
//!
//! The loader of `protosim.toml` calls `resolve` to add the client machines that run it, and
//! `install` to add the workload to the finished cluster. `PROTOSIM_URL` tells the tests where they
//! can request faults.

use std::any::Any;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::{MachineConfig, Program, RaceSettings};
use protosim_config::{
    Builder, ClientDefaults, Clients, Definition, Environment, Registration, Result, Role, Scope,
    ServiceUse, Spanned, Text, WorkloadSettings, WorkloadTable, bind, duration, without_effect,
};
use protosim_containers::compose::Condition;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use super::client::COMMAND;
use super::control::CONTROL_HOST;
use super::targeting::Targeting;
use super::workload::{NAME, Suite};
use super::{pytest, web};
use crate::shared::DEFAULT_WITHIN;

pub(crate) const REGISTRATION: Registration =
    Registration::new::<SuiteTable>(NAME, Role::Independent);

/// Each client runs a command, such as your tests, which must exit with 0.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SuiteTable {
    /// The test command. It runs in a writable copy of the project directory.
    command: Option<Text>,
    /// Runs the suite in a new container of this Compose service, like `docker compose run`.
    /// Without `command`, the service's own command is the suite.
    service: Option<Text>,
    /// Replaces that service's entrypoint and command for the suite. An empty string removes them.
    entrypoint: Option<Text>,
    /// Whether seeds aim their faults at the traffic of a calm run. With pytest, most of them also
    /// run only a few tests that use the network.
    targeted: Option<Spanned<bool>>,
    /// How long the suite may keep running after the faults stop. Defaults to 5m.
    within: Option<Spanned<Span>>,
    /// Records the suite's HTTP requests, then races and interrupts them to find race conditions.
    races: Option<Spanned<bool>>,
    /// For `races`: a command that prints the application's data, with one record on each line.
    /// PostgreSQL, MySQL, MariaDB, SQLite and Redis need none.
    dump: Option<Text>,
}

/// The machines have all other settings of a suite.
#[derive(PartialEq)]
struct Settings {
    races: Option<RaceSettings>,
    may_start_early: bool,
}

impl WorkloadTable for SuiteTable {
    fn tests_application(&self) -> bool {
        true
    }

    fn service(&self) -> Option<ServiceUse<'_>> {
        Some(ServiceUse {
            name: self.service.as_ref()?,
            entrypoint: self.entrypoint.as_ref(),
            replaces_server: self.runs_own_command(),
        })
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        if self.service.is_none() {
            without_effect("entrypoint", self.entrypoint.as_ref(), "there is no `service`")?;
        }
        if self.is_targeted() && builder.workload_count() > 1 {
            without_effect("targeted", self.targeted.as_ref(), "there is another workload")?;
        }
        let defaults = ClientDefaults {
            directory: Some(builder.values["dir"].clone()),
            ..ClientDefaults::default()
        };
        let races = self.races(builder, clients)?;
        builder.add_clients(clients, &defaults, &|_, scope, client| {
            self.equip(clients, scope, client)
        })?;

        let within = duration(self.within.as_ref(), DEFAULT_WITHIN)?;
        builder.load.drain_timeout = builder.load.drain_timeout.max(Some(within));
        builder.load.is_self_paced = true;
        builder.load.races.clone_from(&races);
        builder.load.is_targeted = self.is_targeted();
        let client = builder.machines.last().expect("a suite has a client");
        builder.load.boots_clients = self.needs_plugin(&client.commands[COMMAND]);
        let may_start_early = clients.container.as_ref().is_some_and(|definition| {
            definition.service.dependencies.values().any(|until| *until == Condition::Started)
        });
        Ok(Box::new(Settings { races, may_start_early }))
    }
}

impl SuiteTable {
    const fn runs_own_command(&self) -> bool {
        self.command.is_none() && self.entrypoint.is_none()
    }

    fn is_targeted(&self) -> bool {
        self.targeted.as_ref().is_some_and(|key| *key.get_ref())
    }

    fn needs_plugin(&self, program: &Program) -> bool {
        self.is_targeted() && pytest::is_named_in(&program.command.arguments)
    }

    fn races(&self, builder: &Builder<'_>, clients: &Clients) -> Result<Option<RaceSettings>> {
        let Some(key) = self.races.as_ref().filter(|races| *races.get_ref()) else {
            let Some(dump) = &self.dump else { return Ok(None) };
            return dump.refuse(Diagnostic::new("`dump` has no effect").hint("add `races = true`"));
        };
        if builder.workload_count() > 1 {
            let error = Diagnostic::new("`races` must see every change to the data");
            return key.refuse(error.hint("move the other workloads to a file of their own"));
        }
        let scope = builder.client_scope(clients, 0)?;
        let dump = self.dump.as_ref().map(|dump| dump.fill(&scope.values)).transpose()?;
        Ok(Some(RaceSettings { dump, mixes_with_faults: builder.has_explicit_faults() }))
    }

    fn equip(&self, clients: &Clients, scope: &Scope, client: &mut MachineConfig) -> Result<()> {
        let mut program =
            if let (Some(service), Some(definition)) = (&self.service, &clients.container) {
                if self.runs_own_command() {
                    client.aliases.push(service.get_ref().to_lowercase());
                }
                self.in_container(service, definition, scope)?
            } else if let Some(command) = &self.command {
                let directory = &scope.values["dir"];
                client.mounts.push(bind(directory.as_ref(), directory));
                Arc::unwrap_or_clone(scope.program(command)?)
            } else {
                return clients.refuse("a suite needs a `command` or a `service`");
            };

        program
            .command
            .environment
            .push(("PROTOSIM_URL".to_owned(), format!("http://{CONTROL_HOST}")));
        if self.needs_plugin(&program) {
            let mut environment = Environment::from_iter(program.command.environment);
            environment.extend(pytest::variables(&environment));
            environment.insert("PROTOSIM_TARGETED".to_owned(), "1".to_owned());
            program.command.environment = environment.into_iter().collect();
            client.files.extend(pytest::files());
        }
        if self.races.as_ref().is_some_and(|key| *key.get_ref()) {
            web::install(client);
            web::enable(&mut program);
        }
        client.agent_host = Some(CONTROL_HOST);
        client.commands.insert(COMMAND.to_owned(), Arc::new(program));
        Ok(())
    }

    /// The entrypoint of the service, with the suite's command as its arguments.
    fn in_container(
        &self,
        service: &Text,
        definition: &Definition,
        scope: &Scope,
    ) -> Result<Program> {
        let arguments = match &self.command {
            None => None,
            // The run would pass without any test.
            Some(command) if definition.ignores_command() => {
                let message = "the entrypoint of the service would ignore this command";
                return command.refuse(Diagnostic::new(message).hint("add `entrypoint = \"\"`"));
            }
            Some(command) if definition.takes_script() => Some(vec![command.fill(&scope.values)?]),
            Some(command) => Some(scope.program(command)?.command.arguments.clone()),
        };
        match definition.main(scope.base.as_ref().expect("it has an image"), arguments) {
            Some(program) => Ok(program),
            None => {
                service.refuse(Diagnostic::new("this service has no command").hint("add `command`"))
            }
        }
    }
}

impl WorkloadSettings for Settings {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn install(self: Box<Self>, cluster: &mut Cluster) {
        cluster.workloads.push(Arc::new(Suite {
            config: Arc::clone(&cluster.config),
            launches: Vec::new(),
            targeting: cluster.config.load.is_targeted.then(Targeting::default),
            may_start_early: self.may_start_early,
        }));
    }
}

#[cfg(test)]
mod tests {
    use crate::test_support::config_errors;

    #[test]
    fn key_of_another_workload_is_refused_with_the_valid_ones() {
        let prefix = "[machines.db]\nrun = 'sh'\n[workload.suite]\ncommand = 'sh'";
        insta::assert_snapshot!(config_errors(prefix, &["keys = 3"]));
    }
}
