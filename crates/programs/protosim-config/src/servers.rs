//! Turns each `[machines.NAME]` table, and the Compose service behind it, into servers.
//!
//! The builder of `protosim.toml` calls `add_servers` before any client exists. A *position* is a
//! machine's index in the cluster, and its *scope* has the placeholders and variables for its
//! commands. A `Definition` is a Compose service merged with its image, and a *mock* is a built-in
//! stand-in for an HTTP API.

use std::collections::BTreeSet;
use std::sync::Arc;

use protosim_cluster::config::{FaultMix, MachineConfig, Program, Readiness, Restart, address};
use protosim_containers::compose::Condition;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};

use crate::builder::{Builder, Identity};
use crate::compose::group_name;
use crate::container::Definition;
use crate::file::Group;
use crate::layout::{Server, check_host_name};
use crate::lookup::program_in_image;
use crate::scope::Scope;
use crate::value::{Result, duration, without_effect};
use crate::volumes;

/// How long programs have after `SIGTERM`, as in Docker.
pub const DEFAULT_GRACE: Span = Span::from_secs(10);

impl<'a> Builder<'a> {
    pub(crate) fn add_servers(&mut self) -> Result<()> {
        for position in 0..self.server_count() {
            self.machines.push(self.server(position)?);
        }
        self.refuse_cycles()?;
        self.refuse_duplicate_aliases()
    }

    /// The context of the commands on the server at this position.
    pub fn server_scope(&self, position: u8) -> Result<Scope> {
        let Server { name, table, index, .. } = &self.servers[usize::from(position)];
        let mut scope = self.scope(&Identity {
            name,
            position,
            index: *index,
            environment: &table.environment,
            files: &table.files,
            container: table.container.as_ref(),
        })?;
        if let Some(text) = &table.directory {
            if table.container.is_some() {
                without_effect("directory", Some(text), "a container has its own")?;
            }
            scope.directory = Some(text.locate(scope.show(&text.fill(&scope.values)?))?);
        }
        Ok(scope)
    }

    /// The image and the service of the server at this position, if it is a container.
    pub fn server_container(&self, position: u8) -> Option<&'a Definition> {
        self.servers[usize::from(position)].table.container.as_ref()
    }

    fn server(&self, position: u8) -> Result<MachineConfig> {
        let server = &self.servers[usize::from(position)];
        let table = server.table;
        let scope = self.server_scope(position)?;
        if table.upgrade.is_none() {
            without_effect("rollback", table.rollback.as_ref(), "there is no `upgrade`")?;
        }

        let restart = table.restart.unwrap_or_default();
        let mut machine = MachineConfig {
            aliases: aliases(table, &scope)?,
            published_port: table.published_port,
            is_trusted: table.is_trusted(),
            faults: self.manifest.faults.allowed(server)?,
            spared: self.manifest.faults.spared(server),
            is_restart_unproven: self.manifest.faults.is_restart_unproven(server),
            after: self.dependencies(table)?,
            grace: self.grace(table)?,
            overlaps: table.overlap.as_ref().is_some_and(|overlap| *overlap.get_ref()),
            checks: self.checks(position, &scope)?,
            forbidden: self.forbidden(&scope, &table.forbid)?,
            setup: scope.programs(table.setup.as_ref())?,
            run: services(server, &scope)?,
            upgrade: scope.programs(table.upgrade.as_ref())?,
            ready: readiness(table, &scope)?,
            restart: restart.policy,
            init_system: restart.init_system,
            may_panic: restart.policy != Restart::Never,
            children_may_crash: table.children_may_crash,
            rolls_back: table.rollback.as_ref().is_some_and(|rollback| *rollback.get_ref()),
            leader: table.leader.as_ref().map(|text| text.pattern(&scope.values)).transpose()?,
            files: scope.files.clone(),
            ..MachineConfig::server(&server.name, server.group.get_ref())
        };
        if let Some(definition) = &table.container {
            self.contain(definition, &scope, &mut machine);
            apply_service(definition, server, &scope, &mut machine)?;
        }
        if let Some(mock) = &table.mock {
            mock.get_ref().install(&scope, &mut machine, server.group.span())?;
        }
        Ok(machine)
    }

    /// The servers that must be ready first. Each known service is, for all other machines.
    fn dependencies(&self, table: &Group) -> Result<Vec<NodeIndex>> {
        let mut positions = self.select(&table.after)?;
        if table.published_port.is_none() {
            let all = (0..).zip(&self.servers);
            let services = all.filter(|(_, server)| server.table.published_port.is_some());
            positions.extend(services.map(|(position, _)| position));
        }
        Ok(positions.into_iter().map(NodeIndex::new).collect())
    }

    /// Without a grace period, programs have until their `terminate` fault ends. That suits a mock,
    /// which answers with errors meanwhile.
    fn grace(&self, table: &Group) -> Result<Option<Span>> {
        let is_deployed =
            table.container.is_some() || self.mix == FaultMix::Application && table.mock.is_none();
        if table.grace.is_none() && !is_deployed {
            return Ok(None);
        }
        duration(table.grace.as_ref(), DEFAULT_GRACE).map(Some)
    }

    /// Gives a server or a client the files and the settings of a container.
    pub(crate) fn contain(
        &self,
        definition: &Definition,
        scope: &Scope,
        machine: &mut MachineConfig,
    ) {
        // The first client stands for the host of the containers.
        let mut container = definition.instance(&machine.name, address(self.server_count()));
        // A client waits for all servers in any case.
        if !machine.is_client() {
            for (service, condition) in &definition.service.dependencies {
                for other in self.find(&group_name(service)).into_iter().map(NodeIndex::new) {
                    if *condition == Condition::Started && !machine.after.contains(&other) {
                        container.after_start.insert(other);
                    }
                    machine.after.push(other);
                }
            }
        }
        machine.container = Some(Arc::new(container));
        machine.directories.extend(scope.base.as_ref().map(|base| base.directory.clone()));
        volumes::add(definition, machine);
    }

    /// Refuses servers that wait for each other.
    fn refuse_cycles(&self) -> Result<()> {
        let nodes = || NodeIndex::first(self.server_count());
        // Without a cycle, each round starts at least one more server.
        let mut started = NodeSet::EMPTY;
        for _round in 0..self.server_count() {
            for (node, machine) in nodes().zip(&self.machines) {
                if machine.after.iter().all(|other| started.contains(*other)) {
                    started.insert(node);
                }
            }
        }

        let Some(stuck) = nodes().find(|node| !started.contains(*node)) else { return Ok(()) };
        let server = &self.servers[stuck.index()];
        let error =
            Diagnostic::new("this machine would never start").hint("remove the cycle in `after`");
        server.table.after.first().unwrap_or(server.group).refuse(error)
    }

    fn refuse_duplicate_aliases(&self) -> Result<()> {
        let mut names: BTreeSet<_> = self.machines.iter().map(|machine| &machine.name).collect();
        for (machine, server) in self.machines.iter().zip(&self.servers) {
            // The aliases from Compose follow those of the file, and replicas may share them.
            for (alias, text) in machine.aliases.iter().zip(&server.table.aliases) {
                if !names.insert(alias) {
                    return text.refuse(format!("two machines are called `{alias}`"));
                }
            }
        }
        Ok(())
    }
}

fn aliases(table: &Group, scope: &Scope) -> Result<Vec<String>> {
    let mut aliases = Vec::new();
    for text in &table.aliases {
        let alias = text.fill(&scope.values)?;
        text.locate(check_host_name(&alias))?;
        aliases.push(alias);
    }
    Ok(aliases)
}

/// The programs that the file keeps running on a server.
fn services(server: &Server<'_>, scope: &Scope) -> Result<Vec<Arc<Program>>> {
    let table = server.table;
    if let Some(mock) = &table.mock {
        without_effect("run", table.run.as_ref(), "the machine is a mock")?;
        if table.container.is_some() {
            return mock.refuse("a container cannot be a mock");
        }
        return Ok(Vec::new());
    }
    if table.run.is_none() && table.setup.is_none() && table.container.is_none() {
        let hint = "add `run`, or `setup` for a step that runs once";
        return server.group.refuse(Diagnostic::new("this machine runs nothing").hint(hint));
    }
    scope.programs(table.run.as_ref())
}

fn readiness(table: &Group, scope: &Scope) -> Result<Readiness> {
    let ready = &table.ready;
    let ports = ready.port.as_ref().map(|ports| ports.0.clone()).unwrap_or_default();
    Ok(Readiness {
        ports,
        log: ready.log.as_ref().map(|text| text.pattern(&scope.values)).transpose()?,
        probe: ready.command.as_ref().map(|text| scope.program(text)).transpose()?,
        handshake: None,
    })
}

/// Takes from a server's Compose service whatever its table leaves open.
fn apply_service(
    definition: &Definition,
    server: &Server<'_>,
    scope: &Scope,
    machine: &mut MachineConfig,
) -> Result<()> {
    let base = scope.base.as_ref().expect("it has an image");
    if server.table.run.is_none() {
        let Some(main) = definition.main(base, None) else {
            let error = Diagnostic::new(format!("`{}` has no command", server.group.get_ref()));
            return server.group.refuse(error.hint("give it one, or add `run`"));
        };
        machine.run = vec![Arc::new(main)];
    }
    let container = Arc::make_mut(machine.container.as_mut().expect("it has an image"));
    if machine.ready.probe.is_some() {
        // The command in `ready` replaces the health check, and is not meant to be repeated.
        container.health.interval = Span::ZERO;
    } else if let Some(words) = &definition.health_check {
        machine.ready.probe = Some(Arc::new(program_in_image(base, words.clone())));
    }
    if server.table.grace.is_none()
        && let Some(period) = definition.service.stop_grace_period
    {
        machine.grace = Some(Span::from_ns(period));
    }

    if let Some(name) = &definition.service.container_name {
        container.name.clone_from(name);
    } else if let Some(prefix) = &definition.prefix {
        container.name = format!("{prefix}-{}", server.index + 1);
    }
    let scoped = container.endpoints.iter().flat_map(|endpoint| &endpoint.aliases);
    for alias in definition.service.aliases.iter().chain(scoped).chain([&container.name]) {
        let alias = alias.to_lowercase();
        if alias != machine.name && !machine.aliases.contains(&alias) {
            machine.aliases.push(alias);
        }
    }
    Ok(())
}
