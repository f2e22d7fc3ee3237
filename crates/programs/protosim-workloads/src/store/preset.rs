//! The commands and dumps that come with protosim, for stores that speak a known protocol.
//!
//! Each preset is a file in this crate's directory `presets`, with keys of `[workload.store]`.

use std::collections::BTreeMap;

use protosim_config::{Result, Table, Text};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use serde::Deserialize;

const PRESETS: [(&str, &str); 2] = [
    ("postgres", include_str!("../../presets/postgres.toml")),
    ("redis", include_str!("../../presets/redis.toml")),
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Preset {
    pub(super) driver: String,
    /// The least time for which the cluster must idle before a dump.
    pub(super) settle: Span,
    #[serde(default)]
    pub(super) mask: Vec<String>,
    pub(super) dump: BTreeMap<String, String>,
    pub(super) domains: BTreeMap<String, String>,
    pub(super) templates: BTreeMap<String, String>,
}

impl Preset {
    pub(super) fn named(name: &Text) -> Result<Self> {
        let Some((_, text)) = PRESETS.iter().find(|(known, _)| known == name.get_ref()) else {
            let names = PRESETS.map(|(known, _)| known).join(", ");
            return name
                .refuse(Diagnostic::new("unknown preset").hint(format!("use one of: {names}")));
        };
        Ok(toml::from_str(text).expect("a test has parsed it"))
    }
}

/// Adds the entries of a preset that the user's table lacks. Their errors point at the key `preset`.
pub(super) fn fill_in(table: &mut Table, entries: BTreeMap<String, String>, key: &Text) {
    for (name, value) in entries {
        table.entry(Text::new(key.span(), name)).or_insert_with(|| Text::new(key.span(), value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_the_user_replace_those_of_a_preset() {
        for (name, _) in PRESETS {
            let text = |text: &str| Text::new(0..0, text.to_owned());
            let mut templates = Table::from([(text("operator"), text(""))]);
            fill_in(&mut templates, Preset::named(&text(name)).unwrap().templates, &text(name));
            assert!(templates.len() > 1 && templates[&text("operator")].get_ref().is_empty());
        }
    }
}
