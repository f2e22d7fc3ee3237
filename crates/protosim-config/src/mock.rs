//! The key `mock`: a machine that imitates an HTTP API. Its program is `mock.py`.
//!
//! It stands in for an outside service, such as a payment provider. The builder calls `install` in
//! place of reading `run`, and the machine is ready once `port` listens. The script is embedded in
//! this executable, and runs with the host's Python.

use std::ops::Range;
use std::sync::Arc;

use protosim_cluster::config::Program;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::scope::Scope;
use crate::value::{Result, Text};

/// Where the machine has the program.
const PATH: &str = "/run/protosim/mock.py";

const HTTP_PORT: u16 = 80;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MockTable {
    /// Its TCP port. Defaults to 80.
    port: Option<u16>,
    /// The body of each reply. Defaults to `{}`.
    reply: Option<Text>,
    /// The name of a header. Of the calls with an equal value of it, only the first one acts.
    #[serde(default)]
    idempotency: String,
}

impl MockTable {
    pub(crate) fn port(&self) -> u16 {
        self.port.unwrap_or(HTTP_PORT)
    }

    /// Adds the program to the files of a machine, and returns its command. Errors point at `span`.
    pub(crate) fn install(&self, scope: &mut Scope, span: Range<usize>) -> Result<Arc<Program>> {
        scope.files.push((PATH.to_owned(), include_str!("mock.py").to_owned()));
        let reply = match &self.reply {
            Some(reply) => reply.fill(&scope.values)?,
            None => "{}".to_owned(),
        };
        // The flags keep the user's packages and variables away from it.
        let mut program = scope.program_at(&format!("python3 -ISB {PATH}"), span)?;
        let arguments = [self.port().to_string(), reply, self.idempotency.clone()];
        Arc::make_mut(&mut program).command.arguments.extend(arguments);
        Ok(program)
    }
}
