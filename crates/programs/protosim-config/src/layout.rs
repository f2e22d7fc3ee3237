//! Expands the tables `[machines.NAME]` of `protosim.toml` into servers, and checks their names.
//!
//! The builder does this first, because the order of the servers decides their addresses, and any
//! command may refer to those. `common_values` provides them as the placeholders
//! `{address.SERVER}`, `{addresses.GROUP}` and `{names.GROUP}`. The `Manifest` is the parsed file.

use std::path::Path;

use protosim_cluster::config::{MACHINES_MAX, address};
use protosim_diagnostic::Diagnostic;

use crate::file::{Group, Manifest};
use crate::placeholders::Values;
use crate::value::{Result, Text, within};
use crate::workload::Role;

/// The words of scenarios that would be ambiguous as names of machines.
const RESERVED: [&str; 3] = ["any-server", "all-servers", "last-responder"];

/// A server before its commands are resolved.
#[derive(Clone, Debug)]
pub(crate) struct Server<'a> {
    pub(crate) name: String,
    /// The name of the server's group.
    pub(crate) group: &'a Text,
    pub(crate) table: &'a Group,
    /// The server's index in its group.
    pub(crate) index: u8,
}

pub(crate) fn check_host_name(word: &str) -> Result<()> {
    let is_plain = |letter: char| {
        letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-_.".contains(letter)
    };
    if word.starts_with(|letter: char| letter.is_ascii_lowercase()) && word.chars().all(is_plain) {
        return Ok(());
    }
    let hint = "use lowercase letters, digits, `-`, `_` and `.`";
    Err(Diagnostic::new("this is not a valid host name").hint(hint))
}

pub(crate) fn check_machine_name(word: &str) -> Result<()> {
    // Scenarios number their machines as in `c0`, `n1` and `r2`.
    let number = word.strip_prefix(['c', 'n', 'r']);
    if number.is_some_and(|digits| digits.parse::<u8>().is_ok()) || RESERVED.contains(&word) {
        return Err(Diagnostic::new("this name is reserved for machines in scenarios")
            .hint("choose another"));
    }
    check_host_name(word)
}

/// The servers in the order of the file.
pub(crate) fn servers(manifest: &Manifest) -> Result<Vec<Server<'_>>> {
    let mut groups: Vec<_> = manifest.machines.iter().collect();
    groups.sort_by_key(|(name, _)| name.span().start);
    let mut servers = Vec::<Server<'_>>::new();
    for (group, table) in groups {
        let word = group.get_ref();
        group.locate(check_machine_name(word))?;
        for index in 0..within(table.count.as_ref(), 1..=MACHINES_MAX, 1)? {
            let name = if table.count.is_some() { format!("{word}-{index}") } else { word.clone() };
            if servers.iter().any(|other| other.name == name) {
                return group.refuse(format!("two machines are called `{name}`"));
            }
            servers.push(Server { name, group, table, index });
        }
        if servers.len() > MACHINES_MAX.into() {
            return group.refuse(format!("a cluster has at most {MACHINES_MAX} machines"));
        }
    }
    // Clients that work on their own may have all that they test in their own processes.
    let needs_servers = manifest.workloads.is_empty()
        || manifest.workloads.iter().any(|entry| entry.role != Role::Independent);
    if servers.is_empty() && needs_servers {
        return Err(Diagnostic::new("there are no machines")
            .hint("add a table `[machines.NAME]`, or `compose`"));
    }
    Ok(servers)
}

/// The placeholders that are equal on all machines.
pub(crate) fn common_values(
    manifest: &Manifest,
    servers: &[Server<'_>],
    directory: &Path,
) -> Result<Values> {
    let mut values = Values::new();
    for (name, list) in &manifest.parameters {
        let Some(first) = list.get_ref().0.first() else { return list.refuse("expected a value") };
        values.insert(name.clone(), first.0.clone());
    }
    values.insert("dir".to_owned(), directory.display().to_string());
    for (position, server) in (0..).zip(servers) {
        let address = address(position).to_string();
        for (list, item) in [("names", &server.name), ("addresses", &address)] {
            let list = values.entry(format!("{list}.{}", server.group.get_ref())).or_default();
            if !list.is_empty() {
                list.push(',');
            }
            list.push_str(item);
        }
        values.insert(format!("address.{}", server.name), address);
    }
    Ok(values)
}
