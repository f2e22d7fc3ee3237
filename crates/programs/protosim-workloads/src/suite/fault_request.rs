//! The requests with which a test injects faults itself, such as `/kill/db?for=2s`.

use protosim_cluster::config::Config;
use protosim_cluster::time_skip::SKIP_MAX;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::faults::{Fault, Selector};

const USAGE: &str = "expected /heal, /partition/NAME/NAME, /fail-http/MOCK/HOW, /skip-time/25h or \
    /FAULT/NAME, where FAULT is kill, terminate, deploy, power-loss, pause, outage or isolate. \
    `?for=2s` ends a fault by itself";

/// What a test asks for.
#[derive(Debug)]
pub enum FaultRequest {
    /// End the faults that tests have injected.
    Heal,
    /// Begin faults.
    Inject {
        /// At least one. Each selector names a single server.
        faults: Vec<Fault>,
        /// The time after which the faults end by themselves.
        length: Option<Span>,
    },
}

impl FaultRequest {
    /// Parses the path of a request.
    ///
    /// # Errors
    ///
    /// The body of a 400 response.
    pub fn parse(config: &Config, request: &str) -> Result<Self, String> {
        let (path, length) = match request.split_once("?for=") {
            Some((path, span)) => (path, Some(span.parse().map_err(|_| USAGE)?)),
            None => (request, None),
        };
        let words: Vec<_> = path.split('/').filter(|word| !word.is_empty()).collect();
        let faults = match *words {
            ["heal"] => return Ok(Self::Heal),
            ["partition", one, other] => {
                vec![Fault::Partition { sides: vec![select(config, one)?, select(config, other)?] }]
            }
            ["fail-http", name, how] => http_faults(config, name, how)?,
            ["skip-time", span] => {
                let by = span.parse().ok().filter(|by| *by <= SKIP_MAX).ok_or(USAGE)?;
                vec![Fault::SkipTime { by: Some(by), to: None }]
            }
            [kind, name] => select(config, name)?
                .into_iter()
                .map(|node| fault(kind, node))
                .collect::<Option<_>>()
                .ok_or(USAGE)?,
            _ => return Err(USAGE.to_owned()),
        };
        Ok(Self::Inject { faults, length })
    }
}

fn fault(kind: &str, node: Selector) -> Option<Fault> {
    Some(match kind {
        "kill" => Fault::Kill { node },
        "terminate" => Fault::terminate(node),
        "deploy" => Fault::Terminate { node, recreate: true },
        "power-loss" => Fault::PowerLoss { nodes: node },
        "pause" => Fault::Pause { node },
        "outage" => Fault::Outage { node, silent: false },
        "isolate" => Fault::Isolate { node },
        _ => return None,
    })
}

fn http_faults(config: &Config, name: &str, how: &str) -> Result<Vec<Fault>, String> {
    let how = serde_json::from_value(how.into()).map_err(|error| error.to_string())?;
    let targets = select(config, name)?;
    let mut nodes = targets.iter().filter_map(|word| config.names.node(word));
    if !nodes.all(|node| config.machines[node.index()].is_mock) {
        return Err(format!("`{name}` is not a mock"));
    }
    Ok(targets.into_iter().map(|node| Fault::FailHttp { node, how, status: None }).collect())
}

/// The servers with this name, alias or group.
fn select(config: &Config, name: &str) -> Result<Vec<Selector>, String> {
    let mut meant = Vec::new();
    for (node, server) in NodeIndex::first(config.names.servers).zip(config.servers()) {
        if server.name == name
            || server.group == name
            || server.aliases.iter().any(|alias| alias == name)
        {
            meant.push(config.names.name(node));
        }
    }
    if meant.is_empty() {
        let names: Vec<_> = config.servers().iter().map(|server| &*server.name).collect();
        return Err(format!("there is no machine `{name}`: use one of {}", names.join(", ")));
    }
    Ok(meant)
}
