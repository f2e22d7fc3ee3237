//! The table `[workload.model]`: the clients, the operations that they request, and the promises that
//! the results must keep.
//!
//! The loader of `protosim.toml` calls `prepare` to install a *driver*, a built-in client.
//! `resolve` then checks the keys and adds the client machines, and `install` adds the workload and
//! its checker to the finished cluster. `REGISTRATION` also has the advice for outdated keys.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use linearizability::transactions::Level;
use protosim_cluster::Cluster;
use protosim_cluster::config::MachineConfig;
use protosim_cluster::scenario::SIZE_MAX;
use protosim_config::{
    Builder, ClientDefaults, Clients, Registration, Result, Role, Scope, Several, Spanned, Text,
    Values, WorkloadSettings, WorkloadTable, duration, fill, within, without_effect,
};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use super::durability::Durability;
use super::mix::{Mix, NAME};
use super::specification::Model;
use super::{drivers, models};
use crate::shared::driver::{self, Installed};

pub(crate) const REGISTRATION: Registration = Registration::new::<ModelTable>(NAME, Role::Requests);

const DEFAULT_CLIENTS: u8 = 3;
const DEFAULT_KEYS: u8 = 2;

/// Clients work on an object such as a register, and their history must fit its model.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ModelTable {
    /// The model: `register`, `set`, `counter`, `lock`, `watch`, `list-append` or `unique-ids`.
    /// Defaults to `register` if there is a `driver`.
    #[serde(rename = "type")]
    model: Option<Text>,
    /// A built-in client: `redis`, `postgres`, `etcd` or `sqlite`, followed by its options.
    driver: Option<Text>,
    /// The command of your own client, which reads operations and writes outcomes as JSON lines.
    client: Option<Text>,
    /// The groups or machines to which clients send requests. Defaults to all.
    servers: Option<Vec<Text>>,
    /// The isolation level to check for `list-append`, such as `read-committed`,
    /// `snapshot-isolation` or `strict-serializable`. Defaults to `serializable`.
    isolation: Option<Text>,
    /// The operations to generate. Repeat one to make it more frequent. Defaults to all but `cas`.
    operations: Option<Spanned<Vec<String>>>,
    /// The number of registers or lists, up to 250. Defaults to 2.
    keys: Option<Spanned<u8>>,
    /// The sizes to pad values to, in bytes.
    #[serde(default)]
    sizes: Vec<Spanned<u32>>,
    /// Administrative actions to mix into the load: commands for the client, or scripts written as
    /// `{ name = "...", script = "..." }`.
    #[serde(default)]
    admin: Vec<Spanned<Admin>>,
    /// For a `set` that may lose recent writes: the age after which a write must survive, and the
    /// `admin` actions that make earlier writes durable.
    durable_after: Several<String>,
    /// The maximum number of requests in a run. Defaults to 100.
    requests: Option<Spanned<u32>>,
    /// How long a client may take to answer before it is restarted. Defaults to 10 times `timeout`.
    request_timeout: Option<Spanned<Span>>,
    #[serde(skip)]
    installed: OnceLock<Installed>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected a command, or a table with `name` and `script`"
)]
enum Admin {
    /// A command that the client passes on to a server.
    Command(String),
    /// A command line that runs on the machine of the client.
    Script { name: String, script: String },
}

/// The checked keys that choose what clients request. See [`Mix`].
#[derive(Debug, PartialEq, Eq)]
struct Operations {
    model: String,
    /// `None` unless the model has transactions.
    isolation: Option<Level>,
    functions: Vec<&'static str>,
    keys: u8,
    commands: Vec<String>,
    scripts: Vec<String>,
    /// With this, a server that stops may lose its latest changes.
    durability: Option<Durability>,
}

impl WorkloadTable for ModelTable {
    fn prepare(&self, builder: &mut Builder<'_>, clients: &Clients) -> Result<()> {
        match (&self.driver, &self.client) {
            (Some(key), None) => {
                driver::install(key, &drivers::DRIVERS, &self.installed, builder, clients)
            }
            (None, Some(_)) if self.model.is_none() => {
                clients.refuse(list_models("a `client` needs the `type` of its model"))
            }
            (None, Some(_)) => Ok(()),
            (None, None) | (Some(_), Some(_)) => {
                clients.refuse("set exactly one of `driver` and `client`")
            }
        }
    }

    fn resolve(
        &self,
        builder: &mut Builder<'_>,
        clients: &Clients,
    ) -> Result<Box<dyn WorkloadSettings>> {
        let operations = self.operations(&builder.values)?;
        if let Some(servers) = &self.servers {
            builder.load.servers = builder.select(servers)?;
        }
        let load = &mut builder.load;
        load.has_admin = !self.admin.is_empty();
        load.requests = within(self.requests.as_ref(), 1..=100_000, load.requests)?;
        load.request_timeout = duration(self.request_timeout.as_ref(), load.request_timeout)?;
        for size in &self.sizes {
            load.sizes.push(within(Some(size), 0..=SIZE_MAX, 0)?);
        }

        let options = operations.driver_options(builder);
        let defaults = ClientDefaults { count: DEFAULT_CLIENTS, ..ClientDefaults::default() };
        builder.load.requesting_clients =
            builder.add_clients(clients, &defaults, &|index, scope, client| {
                self.equip(index, scope, client, &options)
            })?;
        Ok(Box::new(operations))
    }
}

impl ModelTable {
    /// Gives the client with this index its programs.
    fn equip(
        &self,
        index: u8,
        scope: &Scope,
        client: &mut MachineConfig,
        driver_options: &str,
    ) -> Result<()> {
        for item in &self.admin {
            if let Admin::Script { name, script } = item.get_ref() {
                let earlier =
                    client.commands.insert(name.clone(), scope.program_at(script, item.span())?);
                if earlier.is_some() {
                    return item.refuse(format!("two scripts are called `{name}`"));
                }
            }
        }
        if let Some(command) = &self.client {
            client.run.push(scope.program(command)?);
        }
        if let (Some(key), Some(driver)) = (&self.driver, self.installed.get()) {
            let command = driver.command(driver_options, key);
            client.run.push(scope.program_at(&command, key.span())?);
            if index == 0 && drivers::needs_setup(driver.name()) {
                client.setup.push(scope.program_at(&format!("{command} --setup"), key.span())?);
            }
        }
        Ok(())
    }

    fn operations(&self, values: &Values) -> Result<Operations> {
        let name = match &self.model {
            Some(text) => text.fill(values)?,
            None => "register".to_owned(),
        };
        let Some(model) = models::named(&name) else {
            return Err(list_models("unknown model")
                .at(self.model.as_ref().map_or(0..0, |text| text.span())));
        };
        if let (Some(key), Some(driver)) = (&self.driver, self.installed.get())
            && !drivers::supports(driver.name(), &name)
        {
            let error = Diagnostic::new(format!("this driver does not support `{name}`"));
            return key.refuse(error.hint("write a `client` for this model"));
        }
        // If `--set` can change the model, `keys` may be meant for another one.
        let is_variable = self.model.as_ref().is_some_and(|text| text.get_ref().contains('{'));
        if !model.has_keys() && !is_variable {
            without_effect("keys", self.keys.as_ref(), "this model has a single object")?;
        }
        if name != "set"
            && let Some(key) = &self.durable_after
        {
            return key.refuse("`durable_after` requires `type = \"set\"`");
        }

        let mut commands = Vec::new();
        let mut scripts = Vec::new();
        for item in &self.admin {
            match item.get_ref() {
                Admin::Command(command) => commands.push(item.locate(fill(command, values))?),
                Admin::Script { name, .. } => scripts.push(name.clone()),
            }
        }
        let is_admin = |text: &str| commands.iter().chain(&scripts).any(|known| known == text);
        Ok(Operations {
            durability: Durability::resolve(self.durable_after.as_ref(), values, &is_admin)?,
            isolation: self.isolation(&*model, values)?,
            functions: self.functions(&*model)?,
            keys: within(self.keys.as_ref(), 1..=250, DEFAULT_KEYS)?,
            model: name,
            commands,
            scripts,
        })
    }

    fn isolation(&self, model: &dyn Model, values: &Values) -> Result<Option<Level>> {
        if model.with_isolation(Level::Serializable).is_none() {
            without_effect("isolation", self.isolation.as_ref(), "this model has no transactions")?;
            return Ok(None);
        }
        let Some(text) = &self.isolation else { return Ok(Some(Level::Serializable)) };
        let written = text.fill(values)?;
        match Level::ALL.into_iter().find(|level| level_word(*level) == written) {
            Some(level) => Ok(Some(level)),
            None => {
                let hint = format!("use one of: {}", Level::ALL.map(level_word).join(", "));
                text.refuse(Diagnostic::new("unknown level").hint(hint))
            }
        }
    }

    fn functions(&self, model: &dyn Model) -> Result<Vec<&'static str>> {
        let Some(listed) = &self.operations else { return Ok(model.default_functions()) };
        let known = model.functions();
        let find = |name: &String| known.iter().copied().find(|function| function == name);
        match listed.get_ref().iter().map(find).collect::<Option<Vec<_>>>() {
            Some(functions) if !functions.is_empty() => Ok(functions),
            Some(_) | None => {
                listed.refuse(format!("this model has the operations {}", quoted(&known)))
            }
        }
    }
}

impl Operations {
    /// The options that tell a driver what to do.
    fn driver_options(&self, builder: &Builder<'_>) -> String {
        let name = |position: &u8| builder.machines[usize::from(*position)].name.as_str();
        let servers: Vec<_> = builder.load.servers.iter().map(name).collect();
        let timeout = driver::timeout_option(builder.timeout.percent(50));
        let mut options =
            format!("--model={} --servers={} {timeout}", self.model, servers.join(","));
        if let Some(level) = self.isolation {
            options += &format!(" --isolation={}", level_word(level));
        }
        options
    }
}

impl WorkloadSettings for Operations {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn install(self: Box<Self>, cluster: &mut Cluster) {
        let Self { model, isolation, functions, keys, commands, scripts, durability } = *self;
        let model = models::named(&model).expect("the name was checked");
        let model = isolation.and_then(|level| model.with_isolation(level)).unwrap_or(model);
        let mut mix = Mix {
            functions,
            keys,
            commands,
            scripts,
            ..Mix::new(&cluster.config, Arc::clone(&model))
        };
        // A server that may lose its latest changes is not linearizable.
        if let Some(durability) = durability {
            "durable as promised".clone_into(&mut mix.guarantee);
            cluster.oracles.push(Arc::new(durability));
        } else {
            cluster.oracles.push(model);
        }
        cluster.workloads.push(Arc::new(mix));
    }
}

fn list_models(message: &str) -> Diagnostic {
    Diagnostic::new(message).hint(format!("use one of: {}", quoted(models::NAMES)))
}

fn quoted(words: &[&str]) -> String {
    format!("`{}`", words.join("`, `"))
}

fn level_word(level: Level) -> String {
    level.name().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use crate::test_support::config_errors;

    #[test]
    fn mistakes_in_the_keys_have_a_location_and_a_remedy() {
        let mistakes = [
            "client = 'sh'",
            "driver = 'mysql'",
            "driver = 'postgres'\nenvironment = { PYTHONHOME = '/none' }",
            "client = 'sh'\ntype = 'set'\nkeys = 3",
            "client = 'sh'\ntype = 'set'\nwithin = '1h'",
            "client = 'sh'\ntype = '{x}'\n[parameters]\nx = ['set', 'lock']",
        ];
        let prefix = "[machines.db]\nrun = 'sh'\n[workload.model]";
        insta::assert_snapshot!(config_errors(prefix, &mistakes));
    }
}
