//! The operations of a workload, and the promises that their results must keep.

use std::sync::Arc;

use linearizability::transactions::Level;

use super::file::{Text, Workload, within, without_effect};
use super::placeholders::{Values, fill};
use crate::cluster::Cluster;
use crate::config::{Config, ConfigError, Durability};
use crate::scenario::SIZE_MAX;
use crate::workload::{Mix, Model, models};

/// The keys that choose what clients request. See [`Mix`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Operations {
    pub(super) model: String,
    /// `None` unless the model has transactions.
    pub(super) isolation: Option<Level>,
    pub(super) sizes: Vec<u32>,
    functions: Vec<&'static str>,
    keys: u8,
    commands: Vec<String>,
    scripts: Vec<String>,
    /// With this, a server that stops may lose its latest changes.
    durability: Option<Durability>,
}

/// These words as a list for a message.
pub(super) fn quoted(words: &[&str]) -> String {
    format!("`{}`", words.join("`, `"))
}

pub(super) fn level_word(level: Level) -> String {
    level.name().replace(' ', "-")
}

fn level(text: &Text, values: &Values) -> Result<Level, ConfigError> {
    let written = text.fill(values)?;
    let found = Level::ALL.into_iter().find(|level| level_word(*level) == written);
    let hint = format!("use one of: {}", Level::ALL.map(level_word).join(", "));
    text.locate(found.ok_or_else(|| ConfigError::new("unknown level").hint(hint)))
}

fn functions(table: &Workload, model: &dyn Model) -> Result<Vec<&'static str>, ConfigError> {
    let Some(own) = &table.operations else { return Ok(model.default_functions()) };
    let known = model.functions();
    let find = |name: &String| known.iter().copied().find(|known| known == name);
    let found = own.get_ref().iter().map(find).collect::<Option<Vec<_>>>();
    let found = found.filter(|found| !found.is_empty());
    own.locate(found.ok_or_else(|| format!("this model has the operations {}", quoted(&known))))
}

impl Workload {
    /// The promise in `durable_after`.
    pub(super) fn durability(
        &self,
        values: &Values,
        is_command: impl Fn(&str) -> bool,
    ) -> Result<Option<Durability>, ConfigError> {
        let Some(texts) = &self.durable_after else { return Ok(None) };
        let mut durability = Durability::default();
        for text in &texts.get_ref().0 {
            let text = texts.locate(fill(text, values))?;
            if is_command(&text) {
                durability.commands.push(text);
            } else {
                let unknown = |_| format!("`{text}` is not a duration, command or script");
                durability.age = Some(texts.locate(text.parse().map_err(unknown))?);
            }
        }
        Ok(Some(durability))
    }
}

impl Operations {
    /// A driver has registers, unless the file says otherwise.
    pub(super) fn resolve(table: &Workload, values: &Values) -> Result<Self, ConfigError> {
        let name =
            table.model.as_ref().map_or_else(|| Ok("register".into()), |it| it.fill(values))?;
        let Some(model) = models::named(&name) else {
            let error = ConfigError::new("unknown model")
                .hint(format!("use one of: {}", quoted(models::NAMES)));
            return Err(error.at(table.model.as_ref().map_or(0..0, |text| text.span())));
        };
        let isolation = table.isolation.as_ref().map(|text| level(text, values)).transpose()?;
        let isolation = isolation.or(Some(Level::Serializable));
        let isolation = isolation.filter(|level| model.with_isolation(*level).is_some());
        if isolation.is_none() {
            without_effect(
                "isolation",
                table.isolation.as_ref(),
                "this model has no transactions",
            )?;
        }
        if !model.has_keys() {
            without_effect(
                "keys",
                table.keys.as_ref().filter(|_| !is_variable(table)),
                "this model has a single object",
            )?;
        }
        let sizes = table.sizes.iter().map(|size| within(Some(size), 0..=SIZE_MAX, 0));
        let mut operations = Self {
            isolation,
            sizes: sizes.collect::<Result<_, _>>()?,
            functions: functions(table, &*model)?,
            keys: within(table.keys.as_ref(), 1..=250, 2)?,
            commands: table.commands.iter().map(|it| it.fill(values)).collect::<Result<_, _>>()?,
            scripts: table.scripts.keys().map(|name| name.get_ref().clone()).collect(),
            durability: None,
            model: name,
        };
        if let Some(texts) = table.durable_after.as_ref().filter(|_| operations.model != "set") {
            return texts.refuse("`durable_after` requires `model = \"set\"`, or `templates`");
        }
        let admin = operations.commands.iter().chain(&operations.scripts);
        operations.durability =
            table.durability(values, |text| admin.clone().any(|it| it == text))?;
        Ok(operations)
    }

    pub(super) const fn has_admin(&self) -> bool {
        !self.commands.is_empty() || !self.scripts.is_empty()
    }

    /// The cluster whose clients request these operations.
    pub(super) fn cluster(self, config: Arc<Config>) -> Cluster {
        let Self { model, isolation, functions, keys, commands, scripts, durability, .. } = self;
        let model = models::named(&model).expect("the name was checked");
        let model = isolation.and_then(|level| model.with_isolation(level)).unwrap_or(model);
        let mut mix =
            Mix { functions, keys, commands, scripts, ..Mix::new(&config, Arc::clone(&model)) };
        if durability.is_some() {
            "durable as promised".clone_into(&mut mix.guarantee);
        }
        let mut cluster = Cluster::new(config, Arc::new(mix));
        cluster.oracles.push(match durability {
            Some(durability) => Arc::new(durability),
            None => model,
        });
        cluster
    }
}

/// Whether `--set` can change the model, so that its keys may be meant for another one.
fn is_variable(table: &Workload) -> bool {
    table.model.as_ref().is_some_and(|model| model.get_ref().contains('{'))
}
