//! The operations of a workload, and the promises that their results must keep.

use linearizability::transactions::Level;
use protosim_engine::engine::Span;

use super::manifest::{Text, Workload};
use super::placeholders::{Values, fill};
use super::resolve::{Result, at, refuse, within};
use super::{Function, ModelName};

/// The most bytes of a value.
pub(crate) const SIZE_MAX: u32 = 1 << 20;

/// The operations that clients request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mix {
    pub(crate) model: Model,
    pub(crate) functions: Vec<Function>,
    pub(crate) keys: u8,
    /// The sizes of values, of which each seed draws one.
    pub(crate) sizes: Vec<u32>,
    /// What operators do: commands that a client passes on, and the names of scripts.
    pub(crate) commands: Vec<String>,
    pub(crate) scripts: Vec<String>,
    /// With this, a server that stops may lose its latest changes.
    pub(crate) durability: Option<Durability>,
}

/// The object that a history is judged against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Model {
    Register,
    Set,
    Counter,
    Lock,
    Watch,
    ListAppend(Level),
    /// A test in Rust draws the operations, and has their model.
    Own,
}

/// When an acknowledged change must survive.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Durability {
    /// From this age on.
    pub(crate) age: Option<Span>,
    /// When one of these commands has succeeded after it.
    pub(crate) commands: Vec<String>,
}

impl ModelName {
    const ALL: [(Self, &str); 6] = [
        (Self::Register, "register"),
        (Self::Set, "set"),
        (Self::Counter, "counter"),
        (Self::Lock, "lock"),
        (Self::Watch, "watch"),
        (Self::ListAppend, "list-append"),
    ];

    pub(super) fn list() -> String {
        Self::ALL.map(|(_, word)| format!("`{word}`")).join(", ")
    }

    pub(super) fn word(self) -> &'static str {
        Self::ALL.iter().find(|it| it.0 == self).map_or("", |it| it.1)
    }

    /// The model of a workload. A driver has registers, unless the file says otherwise.
    pub(super) fn of(table: &Workload, values: &Values) -> Result<Self> {
        let Some(text) = &table.model else { return Ok(Self::Register) };
        let written = at(text, fill(text.get_ref(), values))?;
        let found = Self::ALL.iter().find(|it| it.1 == written).map(|it| it.0);
        at(text, found.ok_or_else(|| format!("unknown model. Use one of: {}", Self::list())))
    }
}

pub(super) fn level_word(level: Level) -> String {
    level.name().replace(' ', "-")
}

fn level(text: &Text, values: &Values) -> Result<Level> {
    let written = at(text, fill(text.get_ref(), values))?;
    let found = Level::ALL.into_iter().find(|level| level_word(*level) == written);
    let known = || Level::ALL.map(level_word).join(", ");
    at(text, found.ok_or_else(|| format!("unknown level. Use one of: {}", known())))
}

impl Mix {
    /// No operations of this model, and no operators.
    pub(super) fn of(model: Model) -> Self {
        let (functions, sizes) = (Vec::new(), Vec::new());
        let (commands, scripts) = (Vec::new(), Vec::new());
        Self { model, functions, keys: 1, sizes, commands, scripts, durability: None }
    }

    pub(super) fn resolve(table: &Workload, values: &Values) -> Result<Self> {
        use Function::{Acquire, Add, Cas, Delete, Read, Release, Txn, Watch, Write};
        let level = table.isolation.as_ref().map(|text| level(text, values)).transpose()?;
        let (model, known, usual): (_, &[_], _) = match ModelName::of(table, values)? {
            ModelName::Register => (Model::Register, &[Read, Write, Cas], 2),
            ModelName::Set => (Model::Set, &[Read, Add], 2),
            ModelName::Counter => (Model::Counter, &[Read, Add], 2),
            ModelName::Lock => (Model::Lock, &[Acquire, Release], 2),
            ModelName::Watch => (Model::Watch, &[Write, Delete, Watch], 3),
            ModelName::ListAppend => {
                (Model::ListAppend(level.unwrap_or(Level::Serializable)), &[Txn], 1)
            }
        };
        if let Some(text) = table.isolation.as_ref().filter(|_| known != [Txn]) {
            return refuse(text, "only `list-append` has an isolation level");
        }
        let functions = match &table.operations {
            None => known[..usual].to_vec(),
            Some(own)
                if !own.get_ref().is_empty()
                    && own.get_ref().iter().all(|it| known.contains(it)) =>
            {
                own.get_ref().clone()
            }
            Some(own) => return refuse(own, format!("this model has {known:?}").to_lowercase()),
        };
        let size = |size: &_| within(&Some(Clone::clone(size)), 0..=SIZE_MAX, 0);
        let command = |text: &Text| at(text, fill(text.get_ref(), values));
        let mut mix = Self {
            model,
            functions,
            keys: within(&table.keys, 1..=250, 2)?,
            sizes: table.sizes.iter().map(size).collect::<Result<_>>()?,
            commands: table.commands.iter().map(command).collect::<Result<_>>()?,
            scripts: table.scripts.keys().map(|name| name.get_ref().clone()).collect(),
            durability: None,
        };
        mix.durability = mix.durability(table, values)?;
        Ok(mix)
    }

    fn durability(&self, table: &Workload, values: &Values) -> Result<Option<Durability>> {
        let Some(texts) = &table.durable_after else { return Ok(None) };
        if self.model != Model::Set {
            return refuse(texts, "`durable_after` requires `model = \"set\"`");
        }
        let mut durability = Durability::default();
        for text in &texts.get_ref().0 {
            let text = at(texts, fill(text, values))?;
            if self.commands.contains(&text) || self.scripts.contains(&text) {
                durability.commands.push(text);
            } else {
                let unknown = |_| format!("`{text}` is not a duration, command or script");
                durability.age = Some(at(texts, text.parse().map_err(unknown))?);
            }
        }
        Ok(Some(durability))
    }

    pub(crate) fn has_operators(&self) -> bool {
        !self.commands.is_empty() || !self.scripts.is_empty()
    }
}
