//! Parses the text of `protosim.toml`.
//!
//! The tables in `[workload]` are taken out of the TOML tree first, because only their registrations
//! know their types. Serde reads the rest.
//!
//! A *registration* comes from the caller, and gives a workload's name, its parser and its *role*,
//! which decides what it can run beside. The result is the `Manifest`: the file as it is written.
//! Errors carry a span, and the caller adds the file.

use std::ops::Range;

use protosim_diagnostic::Diagnostic;
use serde::Deserialize as _;
use toml::de::{DeTable, DeValue, Deserializer, ValueDeserializer};

use crate::clients::{ClientKeys, Clients};
use crate::file::Manifest;
use crate::schema;
use crate::value::Result;
use crate::workload::{Entry, Registration, Role};

/// A key that is at most this many edits away from a valid one is probably a typo.
const TYPO_DISTANCE: usize = 2;

pub(crate) fn parse(text: &str, registry: &[Registration]) -> Result<Manifest> {
    let mut root = DeTable::parse(text).map_err(|error| explain(&error, &[]))?;

    let workloads = root.get_mut().remove("workload");
    let mut manifest = Manifest::deserialize(Deserializer::from(root))
        .map_err(|error| explain(&error, &["workload".to_owned()]))?;
    if let Some(workloads) = workloads {
        manifest.workloads = parse_workloads(workloads, registry)?;
    }
    Ok(manifest)
}

fn parse_workloads(
    value: toml::Spanned<DeValue<'_>>,
    registry: &[Registration],
) -> Result<Vec<Entry>> {
    let span = value.span();
    let mut entries = Vec::new();
    for (name, value) in into_table(value)? {
        let Some(registration) = registry.iter().find(|known| known.name == name.get_ref()) else {
            return Err(not_a_workload(name.get_ref(), registry).at(name.span()));
        };
        entries.push(parse_workload(registration, name.span(), into_table(value)?)?);
    }
    if entries.is_empty() {
        return Err(Diagnostic::new("`[workload]` is empty")
            .hint(format!("use {}", tables(registry.iter())))
            .at(span));
    }

    entries.sort_by_key(|entry| entry.role);
    // The roles with restrictions come first, so any conflict shows in the first pair.
    if let [first, second, ..] = &entries[..] {
        let reason = match (first.role, second.role) {
            (Role::Exclusive, _) => "must see every change",
            (Role::Requests, Role::Requests) => "takes all requests of a scenario",
            _ => return Ok(entries),
        };
        let message = format!(
            "`{}` cannot be combined with `{}`, which {reason}",
            second.clients.workload, first.clients.workload
        );
        return second
            .clients
            .refuse(Diagnostic::new(message).hint("move it to a second file, and use `--config`"));
    }
    Ok(entries)
}

/// Parses the table of one workload, whose name is at `span`.
pub(crate) fn parse_workload(
    registration: &Registration,
    span: Range<usize>,
    table: DeTable<'_>,
) -> Result<Entry> {
    let client_keys = if registration.has_clients() { schema::client_keys() } else { Vec::new() };
    let (shared, own): (DeTable<'_>, DeTable<'_>) = table
        .into_iter()
        .partition(|(key, _)| client_keys.iter().any(|known| known == key.get_ref()));

    let deserializer =
        |table| ValueDeserializer::from(toml::Spanned::new(span.clone(), DeValue::Table(table)));
    let mut table =
        (registration.parse)(deserializer(own)).map_err(|error| explain(&error, &client_keys))?;
    table.complete()?;
    let keys =
        ClientKeys::deserialize(deserializer(shared)).map_err(|error| explain(&error, &[]))?;
    Ok(Entry {
        role: registration.role,
        table,
        clients: Clients { workload: registration.name, span, keys, container: None },
    })
}

fn into_table(value: toml::Spanned<DeValue<'_>>) -> Result<DeTable<'_>> {
    let span = value.span();
    let DeValue::Table(table) = value.into_inner() else {
        return Err(Diagnostic::new("expected a table").at(span));
    };
    Ok(table)
}

/// The error for an unknown key directly in `[workload]`.
fn not_a_workload(key: &str, registry: &[Registration]) -> Diagnostic {
    let owners = tables(registry.iter().filter(|registration| {
        schema::workload_keys(registration).iter().any(|known| known == key)
    }));
    if owners.is_empty() {
        return Diagnostic::new(format!("unknown workload `{key}`"))
            .hint(format!("use {}", tables(registry.iter())));
    }
    Diagnostic::new(format!("`{key}` belongs in the table of its workload"))
        .hint(format!("move it to {owners}"))
}

fn tables<'a>(registrations: impl Iterator<Item = &'a Registration>) -> String {
    let headers: Vec<_> =
        registrations.map(|registration| format!("`[workload.{}]`", registration.name)).collect();
    headers.join(" or ")
}

/// Rewords an error of serde. `removed_keys` are valid too, but were taken out of its input.
fn explain(error: &toml::de::Error, removed_keys: &[String]) -> Diagnostic {
    let mut message = error.message().replace(" field ", " key ");
    if message.starts_with("unknown key") {
        message.extend(removed_keys.iter().map(|key| format!(", `{key}`")));
    }
    let diagnostic = suggestion(&message).unwrap_or_else(|| message.into());
    diagnostic.at(error.span().unwrap_or_default())
}

/// Shortens serde's list of the expected names to the one that is probably meant.
fn suggestion(message: &str) -> Option<Diagnostic> {
    if !message.starts_with("unknown") {
        return None;
    }
    let (unknown, _) = message.split_once(", expected")?;
    // The message quotes the written name, and then all valid ones.
    let mut quoted = message.split('`').skip(1).step_by(2);
    let written = quoted.next()?;
    let (distance, nearest) =
        quoted.map(|name| (strsim::damerau_levenshtein(written, name), name)).min()?;
    if !(1..=TYPO_DISTANCE).contains(&distance) {
        return None;
    }
    Some(Diagnostic::new(unknown).hint(format!("did you mean `{nearest}`?")))
}
