//! Finds the files that programs have missed although the host has them.
//!
//! A machine sees only some directories of the host, and a program rarely says where it has looked.

use std::collections::BTreeSet;
use std::path::Path;

use protosim_engine::run::Part;

use crate::machine::Node;

/// The most paths that a failure lists.
const LISTED_MAX: usize = 5;

/// The paths that any of these machines has missed, without those below another one. A container is
/// not meant to see the host.
pub(crate) fn of<'a>(machines: impl Iterator<Item = &'a Node>) -> Vec<String> {
    let own = machines.filter(|node| node.supervisor().config.container.is_none());
    let missed: BTreeSet<&str> = own.flat_map(|node| node.kernel().missed_paths()).collect();
    let mut paths = Vec::<String>::new();
    for path in missed.into_iter().filter(|path| Path::new(path).exists()) {
        if !paths.iter().any(|parent| Path::new(path).starts_with(parent)) {
            paths.push(path.to_owned());
        }
    }
    paths
}

/// A paragraph for the report of a failed boot.
pub(crate) fn hint(paths: &[String]) -> Option<Part> {
    let paths = &paths[..paths.len().min(LISTED_MAX)];
    (!paths.is_empty()).then(|| {
        Part::prose(format!(
            "The programs looked for these paths, which exist on the host: {}. If they need one, \
             add it to `visible`.",
            paths.join(", ")
        ))
    })
}
