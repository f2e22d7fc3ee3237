//! The key `durable_after`, for servers that acknowledge a change before it is durable.
//!
//! Redis with `appendfsync everysec` is an example. Without the key, any lost change is a
//! violation. This file only reads the promise, and the model and store workloads each enforce it.

use protosim_config::{OneOrMany, Result, Spanned, Values, fill};
use protosim_engine::engine::Span;

/// When an acknowledged change must survive a kill or a power loss.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Durability {
    /// From this age on, unless a fault may have delayed the sync.
    pub(crate) age: Option<Span>,
    /// When one of these commands or scripts has succeeded after it.
    pub(crate) commands: Vec<String>,
}

impl Durability {
    /// Reads the key. Each item is an age, or a command of the workload as `is_command` decides.
    pub(crate) fn resolve(
        key: Option<&Spanned<OneOrMany<String>>>,
        values: &Values,
        is_command: &dyn Fn(&str) -> bool,
    ) -> Result<Option<Self>> {
        let Some(items) = key else { return Ok(None) };
        let mut durability = Self::default();
        for item in &items.get_ref().0 {
            let item = items.locate(fill(item, values))?;
            if is_command(&item) {
                durability.commands.push(item);
            } else if let Ok(age) = item.parse() {
                durability.age = Some(age);
            } else {
                return items.refuse(format!("`{item}` is not a duration, command or script"));
            }
        }
        Ok(Some(durability))
    }
}
