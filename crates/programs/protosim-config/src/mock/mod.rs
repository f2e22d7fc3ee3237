//! The key `mock`: a machine that stands in for an HTTP API, such as that of a payment provider.
//!
//! Its program is `mock.py`, which is embedded in this executable and runs with the host's Python.
//! As a simulated program, it is deterministic and can be forked, including its TLS sessions. `tls`
//! gives it a certificate that the other machines accept.

pub(crate) mod tls;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use protosim_cluster::config::{Config, MachineConfig};
use protosim_diagnostic::Diagnostic;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::placeholders::Values;
use crate::scope::Scope;
use crate::value::{Result, Spanned, Table, Text, within, without_effect};

/// Where the machine has the program.
const PATH: &str = "/run/protosim/mock.py";

const DEFAULT_PORTS: [u16; 2] = [80, 443];

const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "*"];

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MockTable {
    /// The port to serve both HTTP and HTTPS on. Defaults to 80 and 443.
    port: Option<u16>,
    /// Replies by method and path, such as `"GET /v1/charges/*"`. The first match in the file wins.
    #[serde(default)]
    routes: BTreeMap<Text, Route>,
    /// The body of the reply if no route matches. Defaults to `{}`, or to a 404 if there are routes.
    reply: Option<Text>,
    /// A server in the cluster, such as `s3:9000`, to forward unmatched requests to.
    upstream: Option<Text>,
    /// The header that carries an idempotency key. Only the first call with each key takes effect.
    idempotency: Option<Text>,
}

/// The reply to the requests that match a route.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a table with `body`, `status` or `headers`")]
struct Route {
    /// The response body, in which `{call}` is the call's number. Empty by default.
    body: Option<Text>,
    /// The status code. With 300 or above, the call has no effect. Defaults to 200.
    status: Option<Spanned<u16>>,
    /// Additional headers. `Content-Type` is `application/json` unless it is listed.
    #[serde(default)]
    headers: Table,
}

impl MockTable {
    /// Makes `machine` run the mock. Errors without a better place point at `span`.
    pub(crate) fn install(
        &self,
        scope: &Scope,
        machine: &mut MachineConfig,
        span: Range<usize>,
    ) -> Result<()> {
        // The placeholder stays, and the program fills it in for each call.
        let mut scope = scope.with("call", "{call}");
        let ports = self.port.as_ref().map_or(&DEFAULT_PORTS[..], std::slice::from_ref);
        let settings = json!({
            "ports": ports,
            "routes": self.routes(&scope.values)?,
            "upstream": self.upstream.as_ref().map(|text| text.get_ref()),
            "idempotency": self.idempotency.as_ref().map_or("", |name| name.get_ref()),
        });
        scope.files.push(("/data/mock.json".to_owned(), settings.to_string()));
        scope.files.push((PATH.to_owned(), include_str!("mock.py").to_owned()));

        let hosts = std::iter::once(&machine.name).chain(&machine.aliases);
        machine.setup.push(tls::issue_certificate(&mut scope, hosts, span.clone())?);
        // The flags keep the user's packages and variables away from it.
        machine.run = vec![scope.program_at(&format!("python3 -ISB {PATH}"), span)?];
        machine.ready.ports.extend(ports);
        machine.files = scope.files;
        machine.is_mock = true;
        Ok(())
    }

    /// The routes in the order in which they are tried. `reply` becomes the last one.
    fn routes(&self, values: &Values) -> Result<Vec<Value>> {
        let mut written = Vec::from_iter(&self.routes);
        written.sort_by_key(|(pattern, _)| pattern.span().start);
        let resolved = written.into_iter().map(|(pattern, route)| route.resolve(pattern, values));
        let mut routes = resolved.collect::<Result<Vec<_>>>()?;

        if self.upstream.is_some() {
            without_effect("reply", self.reply.as_ref(), "`upstream` answers instead")?;
            if routes.is_empty() {
                without_effect(
                    "idempotency",
                    self.idempotency.as_ref(),
                    "it applies only to routes",
                )?;
            }
        } else if self.reply.is_some() || routes.is_empty() {
            let reply = self.reply.as_ref().map(|text| text.fill(values)).transpose()?;
            let body = reply.as_deref().unwrap_or("{}");
            routes.push(json!({ "pattern": "*", "status": 200, "headers": {}, "body": body }));
        }
        Ok(routes)
    }

    /// Refuses an `upstream` that is not a real server of the finished cluster.
    pub(crate) fn check_upstream(&self, config: &Config) -> Result<()> {
        let Some(upstream) = &self.upstream else { return Ok(()) };
        let parts = upstream.get_ref().split_once(':');
        let Some((host, _)) = parts.filter(|(_, port)| port.parse::<u16>().is_ok()) else {
            return upstream.refuse("expected a host and a port, such as `s3:9000`");
        };
        let servers = || config.servers().iter().filter(|server| !server.is_mock);
        let is_meant = |server: &Arc<MachineConfig>| {
            server.name == host || server.aliases.iter().any(|alias| alias == host)
        };
        if servers().any(is_meant) {
            return Ok(());
        }
        let error = Diagnostic::new(format!("there is no real server called `{host}`"));
        upstream.refuse(error.hint("name a machine or a Compose service that is not a mock"))
    }
}

impl Route {
    /// The route as `mock.py` reads it.
    fn resolve(&self, pattern: &Text, values: &Values) -> Result<Value> {
        let (method, path) = pattern.get_ref().split_once(' ').unwrap_or_default();
        if !METHODS.contains(&method) || !path.starts_with('/') || path.contains(['?', ' ', '{']) {
            let error = Diagnostic::new("expected a method and a path without a query");
            return pattern.refuse(error.hint("`*` matches any text, as in `GET /v1/charges/*`"));
        }
        let mut headers = BTreeMap::new();
        for (name, value) in &self.headers {
            headers.insert(name.get_ref().to_lowercase(), value.fill(values)?);
        }
        let status = within(self.status.as_ref(), 200..=599, 200)?;
        let body = self.body.as_ref().map(|text| text.fill(values)).transpose()?;
        Ok(json!({
            "pattern": pattern.get_ref(),
            "status": status,
            "headers": headers,
            "body": body.unwrap_or_default(),
        }))
    }
}
