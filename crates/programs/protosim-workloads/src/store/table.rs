//! The table `[workload.store]`: command templates, dumps, masks and backups.
//!
//! The loader of `protosim.toml` calls `prepare` to install a built-in client, and `resolve` to
//! check the keys and add the client machines. `install` adds the workload to the cluster, and
//! gives it its own searches.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use protosim_cluster::Cluster;
use protosim_cluster::config::{FaultMix, MachineConfig};
use protosim_config::{
    Builder, ClientDefaults, Clients, DEFAULT_GRACE, Registration, Result, Role, Scope, Spanned,
    Table, Text, Values, WorkloadSettings, WorkloadTable, duration, within, without_effect,
};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use regex::Regex;
use schemars::JsonSchema;
use serde::Deserialize;

use super::preset::{Preset, fill_in};
use super::settings::{BACKUP, Durability, NAME, RESTORE, ROUND, SERVER, SHELL, Store, Transport};
use super::templates::{Annotation, Batch, Group, ReplyPromise, SequenceId, Template, Templates};
use super::workload::StoreWorkload;
use crate::shared::driver::{self, Driver, Installed, Module, driver_files};

pub(crate) const REGISTRATION: Registration =
    Registration::new::<StoreTable>(NAME, Role::Exclusive);

/// The drivers for stores, which pass the commands on as they are.
const DRIVERS: [Driver; 5] = [
    Driver {
        name: "etcd",
        files: driver_files!["etcd_relay.py", "etcd_connection.py", "relay.py", "common.py"],
        module: Module::STANDARD,
    },
    Driver {
        name: "http",
        files: driver_files!["http_relay.py", "relay.py", "common.py"],
        module: Module::STANDARD,
    },
    Driver {
        name: "lines",
        files: driver_files!["lines_relay.py", "relay.py", "common.py"],
        module: Module::STANDARD,
    },
    Driver {
        name: "postgres",
        files: driver_files![
            "postgres_relay.py",
            "postgres_connection.py",
            "relay.py",
            "common.py"
        ],
        module: Module::PSYCOPG,
    },
    Driver {
        name: "redis",
        files: driver_files!["redis_relay.py", "redis_connection.py", "relay.py", "common.py"],
        module: Module::STANDARD,
    },
];

/// The group whose templates all other groups have too.
const ANY: &str = "any";

/// A domain may refer to others this deeply.
const DEPTH_MAX: u8 = 16;

/// The default numbers of sequences. Starting a process costs as much as many commands.
const SEQUENCES: u16 = 100;
const SHELL_SEQUENCES: u16 = 5;

/// The default of `bulk_commands` with a driver. Many backlogs and batch limits are 1,000 or 1,024.
const BULK_COMMANDS: u32 = 2_000;

/// Clients send commands from templates. The state must be the same after a restart, on a replica and
/// in a backup.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct StoreTable {
    /// `redis` or `postgres`: takes the `driver`, the `templates`, the `domains` and the `dump` for
    /// that protocol. Your own entries replace those with the same name.
    preset: Option<Text>,
    /// A built-in client: `redis`, `postgres`, `etcd`, `http` or `lines`, followed by its options.
    driver: Option<Text>,
    /// Your own client: it reads commands as lines of JSON, and writes their outcomes.
    client: Option<Text>,
    /// The server that gets the commands, followed by its replicas. Defaults to the first one.
    servers: Option<Spanned<Vec<Text>>>,
    /// Groups of commands with choices such as `{a|b}`, one on each line. `{id}` names the objects
    /// of a sequence. Without a `driver` or a `client`, they are commands for the shell. A line may
    /// begin with `@unique`, `@increasing`, `@barrier` or `@bulk`.
    #[serde(default)]
    templates: Table,
    /// Choices that several templates share, such as `v = "1|2|x"` for `{v}`.
    #[serde(default)]
    domains: Table,
    /// Commands that read the state, by name. One with `{id}` runs for each sequence.
    #[serde(default)]
    dump: Table,
    /// Regular expressions for the paths in a dump that may differ.
    #[serde(default)]
    mask: Vec<Text>,
    /// The maximum number of sequences in a run. Defaults to 100, and to 5 for the shell.
    sequences: Option<Spanned<u16>>,
    /// The maximum number of `@bulk` commands in a deep run. Defaults to 2,000 with a `driver`, and
    /// otherwise to 0, which disables deep runs.
    bulk_commands: Option<Spanned<u32>>,
    /// For a store that may lose recent writes: the age after which a write must survive. By
    /// default, every acknowledged write must survive, unless a template has a `@barrier`.
    durable_after: Option<Text>,
    /// A command that takes a durable backup on the first of `servers`, while the store is running.
    backup: Option<Text>,
    /// A command that restores that backup, while the store is stopped.
    restore: Option<Text>,
    /// How long a client may take to answer before it is restarted. Defaults to 10 times `timeout`.
    request_timeout: Option<Spanned<Span>>,
    /// The least value of `settle` that the preset needs.
    #[serde(skip)]
    settle: Span,
    #[serde(skip)]
    installed: OnceLock<Installed>,
}

impl WorkloadTable for StoreTable {
    fn complete(&mut self) -> Result<()> {
        let Some(key) = &self.preset else { return Ok(()) };
        let preset = Preset::named(key)?;
        let text = |value| Text::new(key.span(), value);
        if self.client.is_none() {
            self.driver.get_or_insert_with(|| text(preset.driver));
        }
        self.settle = preset.settle;
        self.mask.extend(preset.mask.into_iter().map(text));
        fill_in(&mut self.dump, preset.dump, key);
        fill_in(&mut self.domains, preset.domains, key);
        fill_in(&mut self.templates, preset.templates, key);
        Ok(())
    }

    fn prepare(&self, builder: &mut Builder<'_>, clients: &Clients) -> Result<()> {
        self.refuse_useless_keys(builder, clients)?;
        let Some(key) = &self.driver else { return Ok(()) };
        driver::install(key, &DRIVERS, &self.installed, builder, clients)
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        builder.load.servers = match &self.servers {
            // Only the user knows which servers are replicas.
            None => vec![0],
            Some(words) if words.get_ref().is_empty() => {
                return words
                    .refuse("expected the server that gets the commands, and its replicas");
            }
            Some(words) => builder.select(words.get_ref())?,
        };
        builder.load.settle = builder.load.settle.max(self.settle);
        let store = self.store(builder)?;

        let load = &mut builder.load;
        // The coordinator waits before each dump, so the phases need not wait again.
        load.settle = Span::ZERO;
        load.reports_unsynced_replies = true;
        load.request_timeout = duration(self.request_timeout.as_ref(), load.request_timeout)?;
        // An orderly restart must give the store time to save its state.
        for server in &mut builder.machines {
            server.grace.get_or_insert(DEFAULT_GRACE);
        }

        let scope = builder.server_scope(store.primary.number())?;
        for (name, command) in [(BACKUP, &self.backup), (RESTORE, &self.restore)] {
            if let Some(command) = command {
                builder.machines[store.primary.index()]
                    .commands
                    .insert(name.to_owned(), scope.program(command)?);
            }
        }

        let defaults = ClientDefaults {
            // The user's own client, or a command-line tool, may not expect a second one.
            count: if store.transport == Transport::Driver { 2 } else { 1 },
            // A command may fail, so a shell that runs the store's own tool would hide its crash.
            children_may_crash: false,
            ..ClientDefaults::default()
        };
        let options = driver::timeout_option(builder.timeout.times(3));
        builder.add_clients(clients, &defaults, &|_, scope, client| {
            self.equip(&store, scope, client, &options)
        })?;
        Ok(Box::new(store))
    }
}

impl WorkloadSettings for Store {
    /// Compares the fields that may contain placeholders.
    fn equals(&self, other: &dyn Any) -> bool {
        let Some(other) = other.downcast_ref::<Self>() else { return false };
        self.templates == other.templates
            && self.dump == other.dump
            && self.durability == other.durability
            && self.masks.iter().map(Regex::as_str).eq(other.masks.iter().map(Regex::as_str))
    }

    fn install(self: Box<Self>, cluster: &mut Cluster) {
        let store = Arc::new(*self);
        cluster.searches.prepend(super::search::table(&store));
        cluster
            .workloads
            .push(Arc::new(StoreWorkload { config: Arc::clone(&cluster.config), store }));
    }
}

impl StoreTable {
    fn refuse_useless_keys(&self, builder: &Builder<'_>, clients: &Clients) -> Result<()> {
        if builder.mix != FaultMix::Database {
            return clients.refuse(
                Diagnostic::new("a store has only the `database` fault mix")
                    .hint("remove `faults.mix`"),
            );
        }
        builder.refuse_fault_tuning("the store workload draws its own faults")?;
        let Some(first_group) = self.templates.keys().next() else {
            return clients.refuse(
                Diagnostic::new("there are no commands").hint("add `templates`, or a `preset`"),
            );
        };
        without_effect(
            "duration",
            clients.keys.duration.as_ref(),
            "the number of commands determines the length of a run",
        )?;
        if self.driver.is_some() {
            without_effect("client", self.client.as_ref(), "there is a `driver`")?;
        }
        if let (Some(only), None) | (None, Some(only)) = (&self.backup, &self.restore) {
            return only.refuse("set both `backup` and `restore`");
        }
        if !self.dump.is_empty() {
            return Ok(());
        }

        let reason = "there is no `dump`";
        without_effect("mask", self.mask.first(), reason)?;
        without_effect("durable_after", self.durable_after.as_ref(), reason)?;
        without_effect("backup", self.backup.as_ref(), reason)?;
        // The user's own client may judge the replies itself.
        if self.client.is_none() {
            let hint = "add a table `[workload.store.dump]` with commands that print the state";
            return first_group.refuse(Diagnostic::new("nothing would be compared").hint(hint));
        }
        Ok(())
    }

    fn store(&self, builder: &Builder<'_>) -> Result<Store> {
        let values = &builder.values;
        let (transport, default_sequences) = match (&self.driver, &self.client) {
            (Some(_), _) => (Transport::Driver, SEQUENCES),
            (None, Some(_)) => (Transport::Client, SEQUENCES),
            (None, None) => (Transport::Shell, SHELL_SEQUENCES),
        };
        let templates = self.templates(values)?;
        let mut dump = Vec::new();
        for (name, text) in &self.dump {
            let line = text.get_ref().split('\n').map(str::trim).collect::<Vec<_>>().join(" ");
            dump.push((name.get_ref().clone(), self.template(values, text, &line)?));
        }

        let mut durability = None;
        if let Some(text) = &self.durable_after {
            let Ok(age) = text.fill(values)?.parse() else {
                return text.refuse(
                    "expected a duration such as `2s`. If a command makes earlier writes durable, \
                     put `@barrier` before its template",
                );
            };
            durability = Some(Durability { age: Some(age) });
        }
        if !templates.barriers.is_empty() {
            durability.get_or_insert_default();
        }
        // An age of zero is the default promise, which a parameter can thus select.
        durability.take_if(|promise| promise.age == Some(Span::ZERO));

        let default_bulk = if transport == Transport::Driver { BULK_COMMANDS } else { 0 };
        Ok(Store {
            primary: NodeIndex::new(builder.load.servers[0]),
            has_backup: self.backup.is_some(),
            settle: builder.load.settle,
            pause: builder.load.settle.plus(builder.timeout),
            sequences: within(
                self.sequences.as_ref(),
                1..=SequenceId::COUNT_MAX,
                default_sequences,
            )?,
            masks: self.mask.iter().map(|text| text.pattern(values)).collect::<Result<_>>()?,
            bulk_commands: within(
                self.bulk_commands.as_ref(),
                0..=Batch::ROUNDS_MAX,
                default_bulk,
            )?,
            durability,
            templates,
            dump,
            transport,
        })
    }

    /// Gives a client the program that sends its commands.
    fn equip(
        &self,
        store: &Store,
        scope: &Scope,
        client: &mut MachineConfig,
        driver_options: &str,
    ) -> Result<()> {
        if let (Some(key), Some(driver)) = (&self.driver, self.installed.get()) {
            client.run.push(scope.program_at(&driver.command(driver_options, key), key.span())?);
        } else if let Some(command) = &self.client {
            client.run.push(scope.program(command)?);
        } else {
            for template in
                store.templates.all().chain(store.dump.iter().map(|(_, template)| template))
            {
                scope.expose_programs(&template.plain(""));
            }
            client.commands.insert(SHELL.to_owned(), scope.program_at("/bin/sh -c", 0..0)?);
        }
        Ok(())
    }

    /// Parses all groups.
    fn templates(&self, values: &Values) -> Result<Templates> {
        let mut templates = Templates::default();
        let mut any = Group::default();
        for (name, text) in &self.templates {
            let mut group = Group::default();
            let lines = text.get_ref().lines().map(str::trim);
            for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
                self.add_line(values, text, line, &mut group, &mut templates)?;
            }
            if name.get_ref() == ANY {
                any = group;
            } else if group != Group::default() {
                templates.groups.push(group);
            }
        }

        // Every group inherits the templates of `any`, which may also be the only one.
        if templates.groups.is_empty() && any != Group::default() {
            templates.groups.push(Group::default());
        }
        for group in &mut templates.groups {
            group.first.splice(0..0, any.first.iter().cloned());
            group.others.extend(any.others.iter().cloned());
            group.bulk.extend(any.bulk.iter().cloned());
        }

        // Repeating an arbitrary template could double a table each time. The one that fills a new
        // object, or else the first one, is usually a plain write.
        if templates.groups.iter().all(|group| group.bulk.is_empty()) {
            for group in &mut templates.groups {
                // Filling an object again may reset a counter whose replies are judged.
                let filler = if templates.promises.is_empty() { group.first.last() } else { None };
                group.bulk.extend(filler.or_else(|| group.others.first()).cloned());
            }
        }

        if templates.all().next().is_none()
            && let Some(text) = self.templates.values().next()
        {
            return text.refuse("expected a command on each line");
        }
        Ok(templates)
    }

    /// Adds a line of `text`. One that starts with `> ` creates the objects of its sequence.
    fn add_line(
        &self,
        values: &Values,
        text: &Text,
        line: &str,
        group: &mut Group,
        templates: &mut Templates,
    ) -> Result<()> {
        let first = line.strip_prefix("> ");
        let (annotations, source) = text.locate(Annotation::split(first.unwrap_or(line)))?;
        let template = self.template(values, text, source)?;
        if !template.has_id() && (first.is_some() || annotations.contains(&Annotation::Bulk)) {
            let error = Diagnostic::new(format!("`{line}` is not part of any sequence"));
            return text.refuse(error.hint("put `{id}` into it, or move it to `setup`"));
        }
        text.locate(self.check_waits(source))?;

        for annotation in annotations {
            let template = template.clone();
            match annotation {
                Annotation::Bulk => group.bulk.push(template),
                Annotation::Barrier => templates.barriers.push(template),
                Annotation::Replies(rule) => {
                    templates.promises.push(ReplyPromise { rule, template, source: source.into() });
                }
            }
        }
        if first.is_some() {
            group.first.push(template);
        } else if template.has_id() {
            group.others.push(template);
        } else {
            templates.shared.push(template);
        }
        Ok(())
    }

    /// Refuses a `{wait 50ms}` that would reach the store as text.
    fn check_waits(&self, line: &str) -> Result<(), Diagnostic> {
        for rest in line.split("{wait ").skip(1) {
            if self.driver.is_none() {
                let error = Diagnostic::new(format!("only a `driver` can wait, in `{line}`"));
                return Err(error.hint("let the command itself sleep"));
            }
            let length = rest.split('}').next().unwrap_or_default();
            let number = length.strip_suffix("ms").or_else(|| length.strip_suffix('s'));
            let has_choice = length.contains('{');
            if !has_choice && number.is_none_or(|number| number.parse::<u32>().is_err()) {
                let error = Diagnostic::new(format!("cannot wait for `{length}`, in `{line}`"));
                return Err(error.hint("use a whole number of `ms` or `s`, as in `{wait 50ms}`"));
            }
        }
        Ok(())
    }

    /// Reads one line of `text`.
    fn template(&self, values: &Values, text: &Text, line: &str) -> Result<Template> {
        let template = Template::parse(line, &|word| self.word(values, word, 0));
        let hint =
            r"a choice is `{a|b}`, and a domain is `{name}`. Write `\{` for the brace itself";
        text.locate(
            template.map_err(|error| Diagnostic::new(format!("{error}, in `{line}`")).hint(hint)),
        )
    }

    /// The meaning of `{word}` in a template.
    fn word(&self, values: &Values, word: &str, depth: u8) -> Result<Template, String> {
        let domain = self.domains.iter().find(|(name, _)| name.get_ref() == word);
        match (domain, values.get(word)) {
            (Some(_), _) if depth == DEPTH_MAX => Err(format!("`{{{word}}}` refers to itself")),
            (Some((_, text)), _) => {
                Template::parse_domain(text.get_ref(), &|word| self.word(values, word, depth + 1))
            }
            _ if word == "server" => Ok(Template::literal(SERVER)),
            (None, Some(value)) => Ok(Template::literal(value)),
            (None, None) if word == "round" => Ok(Template::literal(ROUND)),
            (None, None) => Err(format!("there is no domain `{word}`")),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::test_support::{config_errors, load};

    #[test]
    fn mistakes_in_the_keys_have_a_location_and_a_remedy() {
        let mistakes = [
            "templates.a = 'true {id}'",
            "templates.a = 'true {v}'\ndump.a = 'true'",
            "templates.a = 'true {a|b'\ndump.a = 'true'",
            "templates.a = '{v}'\ndomains.v = 'a{v}'\ndump.a = 'true'",
            "templates.a = '> true'\ndump.a = 'true'",
            "templates.a = '@uniq true'\ndump.a = 'true'",
            "templates.a = 'true {wait 1s}'\ndump.a = 'true'",
            "templates.a = 'a {wait 0.5s} b'\ndump.a = 'a'\ndriver = 'redis'",
            "templates.a = ''\ndump.a = 'true'",
            "templates.a = 'a'\ndump.a = 'a'\ntype = 'set'",
            "templates.a = 'a'\ndump.a = 'a'\ndriver = 'sqlite'",
            "templates.a = 'a'\nclient = 'sh'\nmask = ['a']",
            "templates.a = 'a'\ndump.a = 'a'\nbackup = 'true'",
        ];
        let prefix = "machines.a.run = 'sleep 9'\n[workload.store]";
        insta::assert_snapshot!(config_errors(prefix, &mistakes));
    }

    const STORE: &str =
        "machines.a.run = 'sleep 9'\n[workload.store]\ntemplates.a = 'true'\ndump.a = 'true'";

    #[test]
    fn durable_after_with_a_command_recommends_a_barrier() {
        let error = config_errors(STORE, &["durable_after = 'sync'"]);
        assert!(error.contains("put `@barrier` before its template"), "{error}");
    }

    #[test]
    fn fault_settings_that_a_store_would_ignore_are_refused() {
        let file = |key| format!("{STORE}\n[faults]\n{key}");
        for key in
            ["boot_percent = 5", "delay_percent = 5", "clock_jumps = true", "split_segments = true"]
        {
            let error = load(&file(key)).expect_err(key);
            assert!(error.contains(key), "{error}");
            assert!(error.contains("has no effect: the store workload"), "{error}");
        }
        assert_eq!(load(&file("boot_percent = 0")).err(), None);
    }
}
