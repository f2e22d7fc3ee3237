//! Injects the faults that a test suite orders.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_cluster::machine::{Node, NodeCommand, Purpose};
use protosim_cluster::scenario::Programs;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, FaultId, Selector, TriggerContext};
use protosim_engine::run::{Driver, Monitor as _, Notice};

use super::client::{Respond, SuiteRunner};

/// How often an order in progress is looked at.
const INTERVAL: Span = Span::from_ms(5);

const USAGE: &str = "expected /heal, /partition/NAME/NAME or /FAULT/NAME, where FAULT is kill, \
    terminate, power-loss, pause, outage or isolate. `?for=2s` ends a fault by itself";

/// What must hold before the suite gets its response.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    Nothing,
    /// No program uses its grace period.
    Stopped,
    /// All servers are ready.
    Recovered,
}

/// Carries out the control requests of one client, one at a time.
#[derive(Clone, Debug)]
pub(super) struct Injector {
    client: NodeIndex,
    /// The faults that last, each with its end.
    active: Vec<(FaultId, Fault, Time)>,
    /// The result of the latest request and its time, until the suite has it.
    current: Option<(Result<Awaited, String>, Time)>,
    /// The number of requests that were taken.
    taken: u32,
}

impl Injector {
    pub(super) const fn new(client: NodeIndex) -> Self {
        Self { client, active: Vec::new(), current: None, taken: 0 }
    }

    /// When it must be stepped again, if an order is in progress.
    pub(super) fn due(&self, now: Time) -> Option<Time> {
        (self.current.is_some() || !self.active.is_empty()).then(|| now.plus(INTERVAL))
    }

    pub(super) fn step(&mut self, run: &mut Driver<'_, Programs>, config: &Config) {
        let now = run.world.now();
        let Some(client) = run.world.process(self.client).filter(|client| client.is_busy()) else {
            self.current = None;
            return self.end(run, Time::MAX);
        };
        let control = &client.agent::<SuiteRunner>().expect("it runs the suite").control;
        let request = if control.answered == self.taken { control.request() } else { None };
        let mut servers = NodeIndex::first(config.names.servers)
            .map(|node| run.world.process(node).map(Node::supervisor));
        let is_done = match self.current {
            Some((Ok(Awaited::Stopped), _)) => {
                servers.flatten().all(|it| it.job(Purpose::Stopping).is_none())
            }
            Some((Ok(Awaited::Recovered), _)) => {
                servers.all(|it| it.is_some_and(|it| it.is_ready()))
            }
            Some((Ok(Awaited::Nothing) | Err(_), _)) | None => true,
        };
        if let Some((result, _)) = self.current.take_if(|(_, since)| is_done && *since < now) {
            run.world
                .command(self.client, NodeCommand::Message(Arc::new(Respond(result.map(drop)))));
        } else if let Some(path) = request.map(str::to_owned) {
            self.taken += 1;
            self.current = Some((self.execute(run, config, &path), now));
        }
        self.end(run, now);
    }

    /// Ends the faults that last until `time` at most.
    fn end(&mut self, run: &mut Driver<'_, Programs>, time: Time) {
        for (id, fault, _) in self.active.extract_if(.., |(.., end)| *end <= time) {
            run.progress.injector.end(run.world, id);
            let now = run.world.now();
            run.world.monitor_mut().fault_ends(now, id);
            run.notify(Notice::FaultEnds(&fault));
        }
    }

    fn execute(
        &mut self,
        run: &mut Driver<'_, Programs>,
        config: &Config,
        request: &str,
    ) -> Result<Awaited, String> {
        let now = run.world.now();
        let (path, end) = match request.split_once("?for=") {
            Some((path, span)) => (path, now.plus(span.parse().map_err(|_| USAGE)?)),
            None => (request, Time::MAX),
        };
        let words: Vec<_> = path.split('/').filter(|word| !word.is_empty()).collect();
        let faults: Vec<_> = match *words {
            ["heal"] => {
                self.end(run, Time::MAX);
                return Ok(Awaited::Recovered);
            }
            ["partition", one, other] => {
                vec![Fault::Partition { sides: vec![select(config, one)?, select(config, other)?] }]
            }
            [kind, name] => select(config, name)?
                .into_iter()
                .map(|node| fault(kind, node))
                .collect::<Option<_>>()
                .ok_or(USAGE)?,
            _ => return Err(USAGE.to_owned()),
        };
        for fault in faults {
            // A drawn fault may have had the same effect already.
            let id = run.inject(&fault, &TriggerContext::at(now), None).ok().flatten();
            self.active.extend(id.map(|id| (id, fault, end)));
        }
        Ok(if words[0] == "terminate" && end == Time::MAX {
            Awaited::Stopped
        } else {
            Awaited::Nothing
        })
    }
}

fn fault(kind: &str, node: Selector) -> Option<Fault> {
    Some(match kind {
        "kill" => Fault::Kill { node },
        "terminate" => Fault::Terminate { node },
        "power-loss" => Fault::PowerLoss { nodes: node },
        "pause" => Fault::Pause { node },
        "outage" => Fault::Outage { node, silent: false },
        "isolate" => Fault::Isolate { node },
        _ => return None,
    })
}

/// The servers with this name or kind.
fn select(config: &Config, name: &str) -> Result<Vec<Selector>, String> {
    let servers = NodeIndex::first(config.names.servers).zip(config.servers());
    let meant = servers
        .filter(|(_, it)| it.aliases.iter().chain([&it.name, &it.group]).any(|it| it == name));
    let meant: Vec<_> = meant.map(|(node, _)| config.names.name(node)).collect();
    if meant.is_empty() {
        let names: Vec<_> = config.servers().iter().map(|server| &*server.name).collect();
        return Err(format!("there is no machine `{name}`: use one of {}", names.join(", ")));
    }
    Ok(meant)
}
