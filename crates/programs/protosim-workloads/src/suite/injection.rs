//! Injects the faults that a test suite requests over HTTP, such as `/kill/db?for=2s`.
//!
//! The response waits until the request has taken effect, so the test can go on without polling.
//!
//! The requests wait in a queue on the client's machine. The workload calls `Injector::step` in
//! every phase of the run, which takes the oldest one, and later sends its result back as a
//! message.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_cluster::machine::{Node, NodeCommand};
use protosim_cluster::scenario::Programs;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{Fault, FaultId, TriggerContext};
use protosim_engine::run::{Driver, Monitor as _, Notice};

use super::client::{Respond, SuiteRunner};
use super::fault_request::FaultRequest;

/// How often a request in progress is polled.
const INTERVAL: Span = Span::from_ms(5);

/// What must hold before the suite gets its response.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    Nothing,
    /// No program uses its grace period, and no container is being torn down.
    Stopped,
    /// All servers are ready.
    Recovered,
}

impl Awaited {
    fn holds(self, run: &Driver<'_, Programs>, config: &Config) -> bool {
        let mut servers = NodeIndex::first(config.names.servers)
            .map(|node| run.world.process(node).map(Node::supervisor));
        match self {
            Self::Nothing => true,
            Self::Stopped => servers.flatten().all(|server| !server.is_stopping()),
            Self::Recovered => servers.all(|server| server.is_some_and(|server| server.is_ready())),
        }
    }
}

#[derive(Clone, Debug)]
struct ActiveFault {
    id: FaultId,
    fault: Fault,
    end: Time,
}

/// A request that has been carried out or refused, but not answered.
#[derive(Clone, Debug)]
struct Pending {
    result: Result<Awaited, String>,
    since: Time,
}

/// Carries out the control requests of one client, one at a time.
#[derive(Clone, Debug)]
pub(super) struct Injector {
    client: NodeIndex,
    active: Vec<ActiveFault>,
    current: Option<Pending>,
    /// The number of requests that were taken.
    taken: u32,
}

impl Injector {
    pub(super) const fn new(client: NodeIndex) -> Self {
        Self { client, active: Vec::new(), current: None, taken: 0 }
    }

    /// When it must be stepped again, if a request or a fault is in progress.
    pub(super) fn due(&self, now: Time) -> Option<Time> {
        (self.current.is_some() || !self.active.is_empty()).then(|| now.plus(INTERVAL))
    }

    pub(super) fn step(&mut self, run: &mut Driver<'_, Programs>, config: &Config) {
        let now = run.world.now();
        let Some(client) = run.world.process(self.client).filter(|client| client.is_busy()) else {
            // The suite has exited, and its faults end with it.
            self.current = None;
            return self.end(run, Time::MAX);
        };
        let control = &client.agent::<SuiteRunner>().expect("it runs the suite").control;
        let request = if control.answered == self.taken { control.request() } else { None };

        // Time must pass first, so that the machines have taken the fault.
        let is_done = |Pending { result, since }: &mut Pending| {
            *since < now && result.as_ref().map_or(true, |awaited| awaited.holds(run, config))
        };
        if let Some(Pending { result, .. }) = self.current.take_if(is_done) {
            run.world
                .command(self.client, NodeCommand::Message(Arc::new(Respond(result.map(drop)))));
        } else if let Some(path) = request.map(str::to_owned) {
            self.taken += 1;
            self.current = Some(Pending { result: self.execute(run, config, &path), since: now });
        }
        self.end(run, now);
    }

    /// Ends the faults that last until `time` at most.
    fn end(&mut self, run: &mut Driver<'_, Programs>, time: Time) {
        for ActiveFault { id, fault, .. } in self.active.extract_if(.., |active| active.end <= time)
        {
            run.progress.injector.end(run.world, id);
            let now = run.world.now();
            run.world.monitor_mut().fault_ends(now, id);
            run.notify(Notice::FaultEnds(&fault));
        }
    }

    /// Carries out a request. An error becomes the body of a 400 response.
    fn execute(
        &mut self,
        run: &mut Driver<'_, Programs>,
        config: &Config,
        request: &str,
    ) -> Result<Awaited, String> {
        let now = run.world.now();
        let FaultRequest::Inject { faults, length } = FaultRequest::parse(config, request)? else {
            self.end(run, Time::MAX);
            return Ok(Awaited::Recovered);
        };
        let end = length.map_or(Time::MAX, |length| now.plus(length));
        let is_stop = matches!(faults[0], Fault::Kill { .. } | Fault::Terminate { .. });

        for fault in faults {
            // A drawn fault may have had the same effect already.
            if let Ok(Some(id)) = run.inject(&fault, &TriggerContext::at(now), None) {
                self.active.push(ActiveFault { id, fault, end });
            }
        }
        Ok(if is_stop && length.is_none() { Awaited::Stopped } else { Awaited::Nothing })
    }
}
