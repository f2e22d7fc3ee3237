//! Recognizes the keys of earlier versions, and names their replacements.
//!
//! The parser calls `refuse` on the raw TOML of `protosim.toml`, before serde could reject such a
//! key as merely unknown. An old key is never accepted or translated.

use protosim_diagnostic::Diagnostic;
use toml::de::{DeTable, DeValue};

use crate::value::Result;
use crate::workload::Registration;

const CHECK: &str = "use a table `[checks.NAME]` with `command` and `on`. Any standard output fails \
    such a check, so you may have to append `>&2`";

/// Former keys with advice. `*` stands for any name. Workloads add their own.
const RENAMED: [(&str, &str); 16] = [
    ("faults", "use `kinds` in `[faults]`"),
    ("focus", "use `focus` in `[faults]`"),
    ("boot_faults", "use `boot_percent` in `[faults]`, where 0 turns these faults off"),
    ("boot_percent", "use `boot_percent` in `[faults]`"),
    ("split_segments", "use `split_segments` in `[faults]`"),
    ("wrong_clocks", "use `clock_jumps` in `[faults]`"),
    ("faults.wrong_clocks", "use `clock_jumps`"),
    ("faults.boot_faults", "use `boot_percent`, where 0 turns these faults off"),
    ("dns", "use `[faults.dns]`"),
    ("machines.*.faults", "use `machines.NAME` in `[faults]`"),
    ("machines.*.stand_in", "use `mock`"),
    ("machines.*.check", CHECK),
    ("workload.check", CHECK),
    ("workload.*.check", CHECK),
    ("workload.give_up", "use `request_timeout` in `[workload.NAME]`"),
    ("workload.*.give_up", "use `request_timeout`"),
];

/// Fails at the first former key of the file.
pub(crate) fn refuse(root: &DeTable<'_>, registry: &[Registration]) -> Result<()> {
    // These keys still exist, but hold tables now.
    let mut tables = vec!["faults".to_owned()];
    tables.extend(registry.iter().map(|registration| format!("workload.{}", registration.name)));

    let of_workloads = registry.iter().flat_map(|registration| registration.renamed);
    for (path, advice) in RENAMED.iter().chain(of_workloads) {
        let Some((key, value)) = find(root, path) else { continue };
        let message = if !tables.iter().any(|table| table == path) {
            format!("the key `{}` has been replaced", key.get_ref())
        } else if value.is_table() {
            continue;
        } else {
            format!("`{path}` is a table now")
        };
        return Err(Diagnostic::new(message).hint(*advice).at(key.span()));
    }
    Ok(())
}

/// The first entry that matches a dotted path.
fn find<'a, 'i>(
    table: &'a DeTable<'i>,
    path: &str,
) -> Option<(&'a toml::Spanned<toml::de::DeString<'i>>, &'a DeValue<'i>)> {
    let Some((first, rest)) = path.split_once('.') else {
        return table.get_key_value(path).map(|(key, value)| (key, value.get_ref()));
    };
    table
        .iter()
        .filter(|(key, _)| first == "*" || key.get_ref() == first)
        .find_map(|(_, value)| find(value.get_ref().as_table()?, rest))
}
