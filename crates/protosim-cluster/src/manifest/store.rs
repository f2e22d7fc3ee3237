//! The keys for a store that is its own model: templates, dumps and masks.

use std::sync::Arc;

use super::file::{Kind, Manifest, Text, Workload, within, without_effect};
use super::resolve::{Resolver, Result};
use crate::config::{ConfigError, Program, SERVER, Store, Transport};
use crate::templates::{Group, SequenceId, Template, Templates};

/// The group whose templates all other groups have too.
const ANY: &str = "any";

/// A domain may refer to others this deeply.
const DEPTH_MAX: u8 = 16;

/// The default numbers of sequences. Starting a process costs as much as many commands.
const SEQUENCES: u16 = 100;
const SHELL_SEQUENCES: u16 = 5;

impl Manifest {
    pub(super) fn has_templates(&self) -> bool {
        self.workload.as_ref().is_some_and(|table| !table.get_ref().templates.is_empty())
    }
}

impl Kind {
    /// `is_compared` tells whether its first machine gets commands from templates, and is dumped.
    pub(super) fn check_backup(&self, is_compared: bool) -> Result<()> {
        match (&self.backup, &self.restore) {
            (Some(one), None) | (None, Some(one)) => one.refuse("set both `backup` and `restore`"),
            _ if is_compared => Ok(()),
            (backup, _) => {
                without_effect("backup", backup.as_ref(), "no `dump` reads this machine first")
            }
        }
    }
}

impl Workload {
    pub(super) fn refuse_keys_of_templates(&self) -> Result<()> {
        let reason = "there are no `templates`";
        without_effect("domains", self.domains.keys().next(), reason)?;
        without_effect("dump", self.dump.keys().next(), reason)?;
        without_effect("mask", self.mask.first(), reason)?;
        without_effect("sequences", self.sequences.as_ref(), reason)
    }

    fn refuse_keys_of_models(&self) -> Result<()> {
        let reason = "the workload has `templates`";
        without_effect("command", self.command.as_ref(), reason)?;
        without_effect("submit", self.submit.as_ref(), reason)?;
        without_effect("model", self.model.as_ref(), reason)?;
        without_effect("isolation", self.isolation.as_ref(), reason)?;
        without_effect("operations", self.operations.as_ref(), reason)?;
        without_effect("keys", self.keys.as_ref(), reason)?;
        without_effect("sizes", self.sizes.first(), reason)?;
        without_effect("commands", self.commands.first(), reason)?;
        without_effect("scripts", self.scripts.keys().next(), reason)?;
        without_effect("requests", self.requests.as_ref(), reason)?;
        without_effect("duration", self.duration.as_ref(), reason)?;
        without_effect(
            "client",
            self.client.as_ref().filter(|_| self.driver.is_some()),
            "there is a `driver`",
        )?;
        if self.dump.is_empty() {
            without_effect("mask", self.mask.first(), "there is no `dump`")?;
            without_effect("durable_after", self.durable_after.as_ref(), "there is no `dump`")?;
        }
        Ok(())
    }
}

impl Resolver<'_> {
    /// The store of a workload with templates.
    pub(super) fn store(&self, table: &Workload) -> Result<Option<Arc<Store>>> {
        if table.templates.is_empty() {
            return table.refuse_keys_of_templates().map(|()| None);
        }
        table.refuse_keys_of_jobs()?;
        table.refuse_keys_of_models()?;
        let transport = match (&table.driver, &table.client) {
            (Some(_), _) => Transport::Driver,
            (None, Some(_)) => Transport::Client,
            (None, None) => Transport::Shell,
        };
        if let (Some(name), true) = (table.templates.keys().next(), table.dump.is_empty())
            && transport != Transport::Client
        {
            let hint = "add a table `[workload.dump]` with commands that print the state";
            return name.refuse(ConfigError::new("nothing would be compared").hint(hint));
        }
        let templates = self.templates(table)?;
        let mut dump = Vec::new();
        for (name, text) in &table.dump {
            let line = text.get_ref().split('\n').map(str::trim).collect::<Vec<_>>().join(" ");
            dump.push((name.get_ref().clone(), self.template(table, text, &line)?));
        }
        let usual = if transport == Transport::Shell { SHELL_SEQUENCES } else { SEQUENCES };
        Ok(Some(Arc::new(Store {
            sequences: within(table.sequences.as_ref(), 1..=SequenceId::COUNT_MAX, usual)?,
            masks: table.mask.iter().map(|text| self.pattern(text)).collect::<Result<_>>()?,
            durability: table.durability(&self.values, |command| {
                templates.shared.iter().any(|template| template.can_produce(command))
            })?,
            templates: Arc::new(templates),
            dump,
            transport,
        })))
    }

    /// The shell of the current client, which sees the programs that the templates name.
    pub(super) fn shell(&mut self, store: &Store) -> Result<Arc<Program>> {
        for template in store.templates.all().chain(store.dump.iter().map(|(_, it)| it)) {
            self.lookup.command(&format!("true; {}", template.plain("")), |_| true).ok();
        }
        self.program_at("/bin/sh -c", 0..0)
    }

    fn templates(&self, table: &Workload) -> Result<Templates> {
        let (mut templates, mut any) = (Templates::default(), Group::default());
        for (name, text) in &table.templates {
            let mut group = Group::default();
            let lines = text.get_ref().lines().map(str::trim);
            for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
                let first = line.strip_prefix("> ");
                let template = self.template(table, text, first.unwrap_or(line))?;
                match (first, template.has_id()) {
                    (Some(_), true) => group.first.push(template),
                    (None, true) => group.others.push(template),
                    (None, false) => templates.shared.push(template),
                    (Some(_), false) => {
                        let error = ConfigError::new(format!("`{line}` belongs to no sequence"));
                        return text
                            .refuse(error.hint("put `{id}` into it, or move it to `setup`"));
                    }
                }
            }
            if name.get_ref() == ANY {
                any = group;
            } else if group != Group::default() {
                templates.groups.push(group);
            }
        }
        if templates.groups.is_empty() && any != Group::default() {
            templates.groups.push(Group::default());
        }
        for group in &mut templates.groups {
            group.first.splice(0..0, any.first.iter().cloned());
            group.others.extend(any.others.iter().cloned());
        }
        match table.templates.values().next().filter(|_| templates.all().next().is_none()) {
            Some(text) => text.refuse("expected a command on each line"),
            None => Ok(templates),
        }
    }

    /// Reads one line of `text`.
    fn template(&self, table: &Workload, text: &Text, line: &str) -> Result<Template> {
        let template = Template::parse(line, &|word| self.word(table, word, 0));
        let hint =
            r"a choice is `{a|b}`, and a domain is `{name}`. Write `\{` for the brace itself";
        text.locate(
            template.map_err(|error| ConfigError::new(format!("{error}, in `{line}`")).hint(hint)),
        )
    }

    /// The meaning of `{word}` in a template.
    fn word(
        &self,
        table: &Workload,
        word: &str,
        depth: u8,
    ) -> std::result::Result<Template, String> {
        let domain = table.domains.iter().find(|(name, _)| name.get_ref() == word);
        match (domain, self.values.get(word)) {
            (Some(_), _) if depth == DEPTH_MAX => Err(format!("`{{{word}}}` refers to itself")),
            (Some((_, text)), _) => {
                Template::parse_domain(text.get_ref(), &|word| self.word(table, word, depth + 1))
            }
            _ if word == "server" => Ok(Template::literal(SERVER)),
            (None, Some(value)) => Ok(Template::literal(value)),
            (None, None) => Err(format!("there is no domain `{word}`")),
        }
    }
}
