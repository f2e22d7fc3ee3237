//! Checks the file, and turns each kind of machine into its machines.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_kernel::Command;
use protosim_linux::Options;
use regex::Regex;

use super::container::Definition;
use super::drivers::{Driver, Python};
use super::file::{
    Kind, Manifest, OneOrMany, Spanned, StandIn, Table, Text, Workload, within, without_effect,
};
use super::mix::{Operations, level_word, quoted};
use super::placeholders::{Values, fill};
use super::{antithesis, volumes};
use crate::config::{
    Config, ConfigError, Environment, Load, Lookup, MACHINES_MAX, MachineConfig, Origin, Program,
    Readiness, SHELL, Store, Transport, address,
};
use crate::history::JobId;
use crate::scenario::Settings;
use crate::workload::models;

pub(super) type Result<T> = std::result::Result<T, ConfigError>;

/// The range of all durations in the file.
pub(super) const SPANS: RangeInclusive<Span> = Span::from_ms(1)..=Span::from_secs(86_400);

/// How long programs have after `SIGTERM`, as in Docker.
const GRACE: Span = Span::from_secs(10);

/// The most jobs of a drawn run.
const JOBS: u32 = 12;

/// How long a container may need to start, on top of what its health check allows.
const CONTAINER_START: Span = Span::from_secs(90);

/// How long jobs and suites may take after the faults.
const WITHIN: Span = Span::from_secs(300);

/// The words of scenarios that would be ambiguous as names of machines.
const RESERVED: [&str; 3] = ["any-server", "all-servers", "last-responder"];

/// A server before its commands are resolved.
struct Server<'a> {
    name: String,
    kind: &'a Text,
    table: &'a Kind,
    index: u8,
}

pub(super) struct Resolver<'a> {
    pub(super) manifest: &'a Manifest,
    servers: Vec<Server<'a>>,
    pub(super) lookup: Lookup,
    /// The placeholders and the environment of the current machine.
    pub(super) values: Values,
    environment: Environment,
    /// What its programs start with if it has an image, and else their directory.
    pub(super) base: Option<Command>,
    directory: Option<String>,
    pub(super) files: Vec<(String, String)>,
    /// The built-in client, and the start of its command.
    driver: Option<(&'static Driver, String)>,
    store: Option<Arc<Store>>,
}

/// The cluster with these settings, and what its clients request.
pub(super) fn config(
    manifest: &Manifest,
    directory: &Path,
    settings: &Settings,
    python: &Python,
) -> Result<(Config, Option<Operations>)> {
    let servers = servers(manifest)?;
    let mut values = common_values(manifest, &servers, directory)?;
    values.extend(settings.clone());
    let mut lookup = Lookup::new(directory);
    for text in &manifest.visible {
        text.locate(lookup.show(&text.fill(&values)?))?;
    }
    for text in &manifest.path {
        text.locate(lookup.search(&text.fill(&values)?))?;
    }
    let (environment, files) = (Environment::new(), Vec::new());
    let mut resolver = Resolver {
        manifest,
        servers,
        lookup,
        values,
        environment,
        files,
        driver: None,
        base: None,
        directory: None,
        store: None,
    };
    if let Some(table) = &manifest.workload {
        resolver.store = resolver.store(table.get_ref())?;
    }
    resolver.find_driver(python)?;
    let timeout = within(manifest.timeout.as_ref(), SPANS, Span::from_secs(1))?;
    let positions = 0..small(resolver.servers.len());
    let mut machines: Vec<_> = positions.map(|it| resolver.server(it)).collect::<Result<_>>()?;
    resolver.refuse_clashes(&machines)?;
    let mut operations = None;
    if let Some(table) = &manifest.workload {
        operations = resolver.operations(table)?;
        machines.extend(resolver.clients(table, operations.as_ref(), timeout)?);
    }
    volumes::connect(&mut machines);
    let mut config = Config::new(Origin::File, machines, timeout);
    if let Some(table) = &manifest.workload {
        config.load = resolver.load(table.get_ref(), operations.as_ref(), config.load)?;
    }
    config.dns = resolver.dns(&config)?;
    config.store = resolver.store.clone();
    let is_dumped = config.store.as_ref().is_some_and(|store| !store.dump.is_empty());
    let dumped = is_dumped.then(|| resolver.servers[config.target().index()].kind);
    for (kind, table) in &manifest.machines {
        table.check_backup(dumped == Some(kind))?;
    }
    apply_settings(manifest, &mut config)?;
    let mut shared = resolver.lookup.visible();
    let containers = manifest.machines.values().flat_map(|table| &table.container);
    shared.extend(
        containers
            .flat_map(volumes::bound_paths)
            .filter(|path| !Path::new(path).starts_with(directory)),
    );
    config.host = Options { shared, ..Options::default() };
    Ok((config, operations))
}

/// Applies the keys that concern all machines.
fn apply_settings(manifest: &Manifest, config: &mut Config) -> Result<()> {
    let grace = config.machines.iter().filter_map(|machine| machine.grace).max();
    let containers = config.machines.iter().filter_map(|machine| machine.container.as_ref());
    let start = containers.map(|container| container.health.limit.plus(CONTAINER_START)).max();
    let recovery = config.recovery.plus(grace.unwrap_or_default()).plus(start.unwrap_or_default());
    config.recovery = within(manifest.recovery.as_ref(), SPANS, recovery)?;
    config.is_application = manifest.is_application();
    if let Some(faults) = &manifest.faults {
        config.faults.clone_from(faults);
    }
    config.splits = manifest.split_segments;
    config.wrong_clocks = manifest.wrong_clocks;
    // Few entrypoints survive a fault while they create their data.
    if start.is_some() && manifest.boot_faults.is_none() {
        config.boot_ppm = 0;
    }
    if manifest.boot_faults == Some(false) {
        without_effect("boot_percent", manifest.boot_percent.as_ref(), "`boot_faults` is false")?;
        config.boot_ppm = 0;
    } else if let Some(percent) = &manifest.boot_percent {
        config.boot_ppm = within(Some(percent), 0..=100, 0)? * 10_000;
    }
    if config.has_test_templates() {
        config.load.suite_limit = WITHIN;
        config.boot_ppm = 0;
    } else if let Some(name) = manifest.parameters.get(antithesis::PARAMETER) {
        return name.refuse("no container runs a test template with this name");
    }
    Ok(())
}

fn small(count: usize) -> u8 {
    u8::try_from(count).expect("a cluster has few machines")
}

pub(super) fn check_host_name(word: &str) -> Result<()> {
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "-_.".contains(it);
    if word.starts_with(|it: char| it.is_ascii_lowercase()) && word.chars().all(is_plain) {
        return Ok(());
    }
    let hint = "use lowercase letters, digits, `-`, `_` and `.`";
    Err(ConfigError::new("this is not a host name").hint(hint))
}

pub(super) fn check_machine_name(word: &str) -> Result<()> {
    let number = word.strip_prefix(['c', 'n', 'r']);
    if number.is_some_and(|it| it.parse::<u8>().is_ok()) || RESERVED.contains(&word) {
        return Err(ConfigError::new("this name is reserved for machines in scenarios")
            .hint("choose another"));
    }
    check_host_name(word)
}

/// The servers in the order of the file.
fn servers(manifest: &Manifest) -> Result<Vec<Server<'_>>> {
    let mut kinds: Vec<_> = manifest.machines.iter().collect();
    kinds.sort_by_key(|(name, _)| name.span().start);
    let mut servers = Vec::<Server<'_>>::new();
    for (kind, table) in kinds {
        let word = kind.get_ref();
        kind.locate(check_machine_name(word))?;
        for index in 0..within(table.count.as_ref(), 1..=MACHINES_MAX, 1)? {
            let name = if table.count.is_some() { format!("{word}-{index}") } else { word.clone() };
            if servers.iter().any(|other| other.name == name) {
                return kind.refuse(format!("two machines are called `{name}`"));
            }
            servers.push(Server { name, kind, table, index });
        }
        if servers.len() > MACHINES_MAX.into() {
            return kind.refuse(format!("a cluster has at most {MACHINES_MAX} machines"));
        }
    }
    if servers.is_empty() {
        return Err(ConfigError::new("there are no machines")
            .hint("add a table `[machines.NAME]`, or `compose`"));
    }
    Ok(servers)
}

/// The placeholders that are equal on all machines.
fn common_values(manifest: &Manifest, servers: &[Server<'_>], directory: &Path) -> Result<Values> {
    let mut values = Values::new();
    for (name, list) in &manifest.parameters {
        let Some(first) = list.get_ref().0.first() else { return list.refuse("expected a value") };
        values.insert(name.clone(), first.0.clone());
    }
    values.insert("dir".to_owned(), directory.display().to_string());
    for (position, server) in (0..).zip(servers) {
        let address = address(position).to_string();
        for (list, item) in [("names", &server.name), ("addresses", &address)] {
            let list = values.entry(format!("{list}.{}", server.kind.get_ref())).or_default();
            *list += &format!("{}{item}", if list.is_empty() { "" } else { "," });
        }
        values.insert(format!("address.{}", server.name), address);
    }
    Ok(values)
}

impl Resolver<'_> {
    /// Makes a machine the current one.
    fn enter(
        &mut self,
        position: u8,
        name: &str,
        index: u8,
        tables: [&Table; 2],
        container: Option<&Definition>,
    ) -> Result<()> {
        let own = [name.to_owned(), index.to_string(), address(position).to_string()];
        self.values.extend(["name", "index", "address"].map(str::to_owned).into_iter().zip(own));
        let [environment, files] = tables;
        self.environment =
            if container.is_some() { Environment::new() } else { Lookup::environment() };
        for (name, value) in self.manifest.environment.iter().chain(environment) {
            self.environment.insert(name.get_ref().clone(), self.text(value)?);
        }
        self.base = container.map(|definition| definition.base(name, &self.environment));
        self.files = self
            .driver
            .iter()
            .filter(|_| container.is_none())
            .flat_map(|(driver, _)| driver.files())
            .collect();
        for (path, contents) in files {
            let absolute = Path::new("/data").join(self.text(path)?).display().to_string();
            self.files.push((absolute, self.text(contents)?));
        }
        Ok(())
    }

    pub(super) fn text(&self, text: &Text) -> Result<String> {
        text.fill(&self.values)
    }

    pub(super) fn server_count(&self) -> u8 {
        small(self.servers.len())
    }

    /// The host name of the server at this position.
    pub(super) fn name(&self, position: u8) -> &str {
        &self.servers[usize::from(position)].name
    }

    pub(super) fn pattern(&self, text: &Text) -> Result<Regex> {
        let invalid = |error: regex::Error| {
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("invalid regular expression: {reason}")
        };
        text.locate(Regex::new(&self.text(text)?).map_err(invalid))
    }

    pub(super) fn program_at(&mut self, text: &str, span: Range<usize>) -> Result<Arc<Program>> {
        let is_own =
            |path: &str| path.starts_with("/data/") || self.files.iter().any(|it| it.0 == path);
        let program = fill(text, &self.values).and_then(|text| {
            if let Some(base) = &self.base {
                return Program::parse_like(base, &text);
            }
            let mut program = self.lookup.program(&text, self.environment.clone(), is_own)?;
            program.command.directory = self.directory.clone().unwrap_or(program.command.directory);
            Ok(program)
        });
        program.map(Arc::new).map_err(|error| error.at(span))
    }

    pub(super) fn program(&mut self, text: Option<&Text>) -> Result<Option<Arc<Program>>> {
        text.map(|text| self.program_at(text.get_ref(), text.span())).transpose()
    }

    fn programs(
        &mut self,
        texts: Option<&Spanned<OneOrMany<String>>>,
    ) -> Result<Vec<Arc<Program>>> {
        let Some(texts) = texts else { return Ok(Vec::new()) };
        texts.get_ref().0.iter().map(|text| self.program_at(text, texts.span())).collect()
    }

    fn forbidden(&self, own: &[Text]) -> Result<Vec<Regex>> {
        self.manifest.forbid.iter().chain(own).map(|text| self.pattern(text)).collect()
    }

    /// The positions of the servers of a kind, or of the one with this name.
    pub(super) fn select(&self, word: &Text) -> Result<Vec<u8>> {
        let is_meant = |it: &Server<'_>| it.kind == word || it.name == *word.get_ref();
        let meant = (0..).zip(&self.servers).filter(|(_, server)| is_meant(server));
        let positions: Vec<u8> = meant.map(|(position, _)| position).collect();
        if positions.is_empty() {
            let kinds: Vec<&str> =
                self.manifest.machines.keys().map(|it| &**it.get_ref()).collect();
            return word.refuse(format!("no such machines. The file has: {}", kinds.join(", ")));
        }
        Ok(positions)
    }

    /// The programs that keep running on the current machine.
    fn run(&mut self, table: &Kind, kind: &Text) -> Result<Vec<Arc<Program>>> {
        match (&table.stand_in, &table.run) {
            (Some(stand_in), run) => {
                without_effect("run", run.as_ref(), "the machine is a stand-in")?;
                if table.container.is_some() {
                    return stand_in.refuse("a container cannot be a stand-in");
                }
                Ok(vec![self.stand_in(stand_in.get_ref(), kind)?])
            }
            (None, None) if table.setup.is_none() && table.container.is_none() => {
                let hint = "add `run`, or `setup` for a step that runs once";
                kind.refuse(ConfigError::new("this machine runs nothing").hint(hint))
            }
            (None, run) => self.programs(run.as_ref()),
        }
    }

    fn server(&mut self, position: u8) -> Result<MachineConfig> {
        let Server { ref name, kind, table, index } = self.servers[usize::from(position)];
        let name = name.clone();
        self.enter(
            position,
            &name,
            index,
            [&table.environment, &table.files],
            table.container.as_ref(),
        )?;
        let after = table.after.iter().map(|word| self.select(word)).collect::<Result<Vec<_>>>()?;
        let stand_in = table.stand_in.as_ref().map(|it| it.get_ref());
        let has_grace = self.manifest.is_application() && stand_in.is_none()
            || self.store.is_some()
            || table.container.is_some();
        if !has_grace {
            without_effect("overlap", table.overlap.as_ref(), "there is no `grace`")?;
        }
        let aliases = table.aliases.iter().map(|alias| {
            let alias = (alias, self.text(alias)?);
            alias.0.locate(check_host_name(&alias.1)).map(|()| alias.1)
        });
        let aliases = aliases.collect::<Result<_>>()?;
        if table.upgrade.is_none() {
            without_effect("rollback", table.rollback.as_ref(), "there is no `upgrade`")?;
        }
        let ports = table.ready.port.iter().flat_map(|ports| ports.0.clone());
        let mut machine = MachineConfig {
            aliases,
            is_trusted: table.is_trusted(),
            spared: table.spared(),
            is_worker: self.workers()?.contains(&position),
            after: after.concat().into_iter().map(NodeIndex::new).collect(),
            grace: has_grace.then(|| within(table.grace.as_ref(), SPANS, GRACE)).transpose()?,
            overlaps: table.overlap.as_ref().is_some_and(|it| *it.get_ref()),
            checks: self.checks(&name)?,
            forbidden: self.forbidden(&table.forbid)?,
            setup: self.programs(table.setup.as_ref())?,
            run: self.run(table, kind)?,
            upgrade: self.programs(table.upgrade.as_ref())?,
            ready: Readiness {
                ports: ports.chain(stand_in.map(StandIn::port)).collect(),
                log: table.ready.log.as_ref().map(|text| self.pattern(text)).transpose()?,
                probe: self.program(table.ready.command.as_ref())?,
                handshake: None,
            },
            check: self.program(table.check.as_ref())?,
            backup: self.program(table.backup.as_ref())?,
            restore: self.program(table.restore.as_ref())?,
            restarts: table.restart,
            may_panic: table.restart,
            children_may_crash: table.children_may_crash,
            rolls_back: table.rollback.as_ref().is_some_and(|it| *it.get_ref()),
            leader: table.leader.as_ref().map(|text| self.pattern(text)).transpose()?,
            faults: table.faults(self.manifest)?,
            files: self.files.clone(),
            ..MachineConfig::server(&name, kind.get_ref())
        };
        if let Some(definition) = &table.container {
            self.serve(definition, kind, index, &mut machine)?;
        }
        Ok(machine)
    }

    /// Refuses machines that have the same name, or that wait for each other.
    fn refuse_clashes(&self, machines: &[MachineConfig]) -> Result<()> {
        let mut names: BTreeSet<_> = machines.iter().map(|machine| &machine.name).collect();
        let mut started = NodeSet::EMPTY;
        for (node, machine) in
            machines.iter().flat_map(|_| NodeIndex::first(small(machines.len())).zip(machines))
        {
            if machine.after.iter().all(|other| started.contains(*other)) {
                started.insert(node);
            }
        }
        for ((node, machine), server) in (0..).map(NodeIndex::new).zip(machines).zip(&self.servers)
        {
            if !started.contains(node) {
                let error = ConfigError::new("this machine would never start");
                return server
                    .table
                    .after
                    .first()
                    .unwrap_or(server.kind)
                    .refuse(error.hint("remove the cycle in `after`"));
            }
            for (alias, text) in machine.aliases.iter().zip(&server.table.aliases) {
                if !names.insert(alias) {
                    return text.refuse(format!("two machines are called `{alias}`"));
                }
            }
        }
        Ok(())
    }

    /// What clients request, unless the workload is a command.
    fn operations(&self, spanned: &Spanned<Workload>) -> Result<Option<Operations>> {
        let table = spanned.get_ref();
        let choice = "set exactly one of `driver`, `client`, `suite`, `command` and `submit`";
        if self.store.is_some() {
            without_effect("suite", table.suite_key(), "the workload has `templates`")?;
            return Ok(None);
        }
        if table.submit.is_none() {
            table.refuse_keys_of_jobs()?;
        }
        let commands = [table.command.as_ref(), table.submit.as_ref(), table.suite_key()];
        if table.suite_key().is_some() {
            without_effect("clients", table.clients.as_ref(), "a suite runs once")?;
        }
        match (&table.driver, &table.client, commands.iter().flatten().count()) {
            (None, Some(_), 0) if table.model.is_none() => {
                let hint = format!("use one of: {}", quoted(models::NAMES));
                spanned
                    .refuse(ConfigError::new("a client needs a `model`, or `templates`").hint(hint))
            }
            (Some(_), None, 0) | (None, Some(_), 0) => {
                Operations::resolve(table, &self.values).map(Some)
            }
            (None, None, 1) => {
                let reason = "only a `driver` or a `client` has it";
                without_effect("model", table.model.as_ref(), reason)?;
                without_effect("servers", table.servers.as_ref(), reason)?;
                without_effect("isolation", table.isolation.as_ref(), reason)?;
                without_effect("operations", table.operations.as_ref(), reason)?;
                without_effect("keys", table.keys.as_ref(), reason)?;
                without_effect("sizes", table.sizes.first(), reason)?;
                without_effect("commands", table.commands.first(), reason)?;
                without_effect("scripts", table.scripts.keys().next(), reason)?;
                without_effect("durable_after", table.durable_after.as_ref(), reason)?;
                let give_up = table.give_up.as_ref().filter(|_| table.submit.is_none());
                without_effect("give_up", give_up, "a `command` gets no requests")?;
                Ok(None)
            }
            _ => spanned.refuse(choice),
        }
    }

    /// The positions of the servers to which clients are sent.
    fn targets(&self, table: &Workload) -> Result<Vec<u8>> {
        let Some(words) = &table.servers else {
            // Only the user knows which servers follow a store.
            let count = if self.store.is_some() { 1 } else { small(self.servers.len()) };
            return Ok((0..count).collect());
        };
        if words.get_ref().is_empty() && self.store.is_some() {
            return words.refuse("expected the server that gets the commands, and its replicas");
        }
        let lists: Result<Vec<_>> = words.get_ref().iter().map(|word| self.select(word)).collect();
        Ok(lists?.concat())
    }

    fn load(&self, table: &Workload, operations: Option<&Operations>, usual: Load) -> Result<Load> {
        let (most, usual) = match table.submit {
            Some(_) => (JobId::COUNT_MAX, Load { requests: JOBS, ..usual }),
            None => (100_000, usual),
        };
        let limit = within(table.within.as_ref(), SPANS, WITHIN)?;
        Ok(Load {
            servers: if table.submit.is_some() { Vec::new() } else { self.targets(table)? },
            has_requests: operations.is_some() || table.submit.is_some(),
            within: table.submit.as_ref().map_or(Span::ZERO, |_| limit),
            suite_limit: table.suite_key().map_or(Span::ZERO, |_| limit),
            has_admin: operations.is_some_and(Operations::has_admin),
            sizes: operations.map(|operations| operations.sizes.clone()).unwrap_or_default(),
            requests: within(table.requests.as_ref(), 1..=most, usual.requests)?,
            duration: within(table.duration.as_ref(), SPANS, usual.duration)?,
            warmup: within(table.warmup.as_ref(), SPANS, usual.warmup)?,
            settle: within(table.settle.as_ref(), SPANS, usual.settle)?,
            give_up: within(table.give_up.as_ref(), SPANS, usual.give_up)?,
            ..usual
        })
    }

    fn clients(
        &mut self,
        spanned: &Spanned<Workload>,
        operations: Option<&Operations>,
        timeout: Span,
    ) -> Result<Vec<MachineConfig>> {
        let table = spanned.get_ref();
        let count =
            within(table.clients.as_ref(), 1..=31, if operations.is_some() { 3 } else { 1 })?;
        if small(self.servers.len()) + count > MACHINES_MAX {
            return spanned.refuse(format!(
                "a cluster has at most {MACHINES_MAX} machines, with its clients"
            ));
        }
        let mut clients = Vec::new();
        for index in 0..count {
            let mut client = self.client(table, index)?;
            self.add_suite(table, &mut client)?;
            if let Some(text) = &table.driver {
                let (command, has_setup) = self.driver_command(table, text, operations, timeout)?;
                client.run.push(self.program_at(&command, text.span())?);
                if has_setup && index == 0 {
                    client.setup.push(self.program_at(&format!("{command} --setup"), text.span())?);
                }
            }
            clients.push(client);
        }
        Ok(clients)
    }

    /// The first client also runs the setup and the check of the workload, and the others wait for it.
    fn client(&mut self, table: &Workload, index: u8) -> Result<MachineConfig> {
        let servers = small(self.servers.len());
        let client = MachineConfig::client(index, servers + index.min(1));
        self.enter(
            servers + index,
            &client.name,
            index,
            [&table.environment, &table.files],
            table.container.as_ref(),
        )?;
        self.directory = table.suite.as_ref().map(|_| self.values["dir"].clone());
        let mut scripts = self.job_commands(table)?;
        if let Some(store) = self.store.clone().filter(|it| it.transport == Transport::Shell) {
            scripts.insert(SHELL.to_owned(), self.shell(&store)?);
        }
        for (name, text) in &table.scripts {
            scripts.insert(name.get_ref().clone(), self.program_at(text.get_ref(), text.span())?);
        }
        Ok(MachineConfig {
            setup: self.programs(table.setup.as_ref().filter(|_| index == 0))?,
            run: self.program(table.client.as_ref())?.into_iter().collect(),
            check: self.program(table.check.as_ref().filter(|_| index == 0))?,
            workload: self.program(table.command.as_ref())?,
            // A template may fail, so a shell that runs the store's own tool would hide its crash.
            children_may_crash: table.children_may_crash.unwrap_or_else(|| self.store.is_none()),
            scripts,
            checks: self.checks(&client.name)?,
            forbidden: self.forbidden(&[])?,
            files: self.files.clone(),
            ..client
        })
    }

    /// Finds the Python of the built-in client, if the workload has one.
    fn find_driver(&mut self, found: &Python) -> Result<()> {
        let Some(table) = self.manifest.workload.as_ref().map(|it| it.get_ref()) else {
            return Ok(());
        };
        let Some(text) = &table.driver else { return Ok(()) };
        let driver = text.locate(Driver::named(text.get_ref(), self.store.is_some()))?;
        self.enter(small(self.servers.len()), "c0", 0, [&table.environment, &table.files], None)?;
        let candidates = self.lookup.candidates("python3");
        let python = text.locate(driver.python(found, &candidates, &self.environment))?;
        let (client, server) = driver.commands(&python);
        self.values.extend(server.map(|command| (driver.name.to_owned(), command)));
        self.driver = Some((driver, client));
        Ok(())
    }

    /// The command of the built-in client, and whether it has a setup. The options in `text` come
    /// last, and so they win.
    fn driver_command(
        &self,
        table: &Workload,
        text: &Text,
        operations: Option<&Operations>,
        timeout: Span,
    ) -> Result<(String, bool)> {
        let (driver, command) = self.driver.as_ref().expect("it was found first");
        let options = &text.get_ref().trim_start()[driver.name.len()..];
        let Some(Operations { model, isolation, .. }) = operations else {
            let millis = timeout.times(3).as_ns() / 1_000_000;
            return Ok((format!("{command} --timeout={millis}e-3{options}"), false));
        };
        if !driver.has(model) {
            let error = ConfigError::new(format!("this driver does not support `{model}`"));
            return text.refuse(error.hint("write a `client` for this model"));
        }
        let name = |position| self.name(position);
        let servers = self.targets(table)?.into_iter().map(name).collect::<Vec<_>>().join(",");
        let millis = timeout.percent(50).as_ns() / 1_000_000;
        let mut command =
            format!("{command} --model={model} --servers={servers} --timeout={millis}e-3");
        command.extend(isolation.map(|level| format!(" --isolation={}", level_word(level))));
        Ok((command + options, driver.has_setup))
    }
}
