//! The tables `[checks.NAME]`: invariants as commands.
//!
//! While it builds each machine of `protosim.toml`, the builder asks here for the checks that run
//! on it. Their commands are resolved in the machine's `Scope`, which has its placeholders and its
//! environment.

use std::sync::Arc;

use protosim_cluster::config::{Check, HISTORY_FILE, Holds};
use protosim_engine::engine::Span;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::builder::Builder;
use crate::scope::Scope;
use crate::value::{Result, Spanned, Text, duration};
use crate::workload::Role;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckTable {
    /// The check passes if this command exits with 0 and prints nothing to stdout. `{history}` is
    /// the path of a file with the client operations so far.
    command: Text,
    /// When the check must pass. Defaults to `at-end`.
    #[serde(default)]
    holds: When,
    /// How long to retry a failing check, for state that is only eventually consistent.
    within: Option<Spanned<Span>>,
    /// The group or machine that runs the check. Defaults to the first client, or else the first
    /// server.
    on: Option<Text>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum When {
    /// Throughout the run. It is sampled twice per `timeout`, and less often in long runs.
    Always,
    /// At the end of the run.
    #[default]
    AtEnd,
}

impl Builder<'_> {
    /// The checks that run on the machine at this position.
    pub(crate) fn checks(&self, position: u8, scope: &Scope) -> Result<Vec<Arc<Check>>> {
        // A discovered workload runs on the servers. Without clients, the first server takes over.
        let has_clients =
            self.manifest.workloads.iter().any(|entry| entry.role != Role::Discovered);
        let default_position = if has_clients { self.server_count() } else { 0 };

        let mut checks = Vec::new();
        for (name, table) in &self.manifest.checks {
            let runs_here = match &table.on {
                Some(_) => self.select(table.on.as_slice())?.contains(&position),
                None => position == default_position,
            };
            if !runs_here {
                continue;
            }
            checks.push(Arc::new(Check {
                name: name.clone(),
                program: scope.with("history", HISTORY_FILE).program(&table.command)?,
                holds: match table.holds {
                    When::Always => Holds::Always,
                    When::AtEnd => Holds::AtEnd,
                },
                within: duration(table.within.as_ref(), Span::ZERO)?,
            }));
        }
        Ok(checks)
    }
}
