//! Finds heartbeats, polls and subscriptions that never resume after the faults.
//!
//! A fault-free twin shows which `flow`s an idle cluster has. The run must have the same ones once it
//! has recovered, although another machine may have taken one over.

mod capture;
mod flow;

use std::cell::RefCell;
use std::rc::Rc;

use protosim_cluster::config::{Config, FaultMix, HealthProperty};
use protosim_cluster::observer::{Audit, Observer};
use protosim_cluster::{Branch, Simulation, World};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Description, Ended, Finding, FindingKind, Part};

use self::flow::{Direction, Periodic};
use super::servers;

const PROPERTY: HealthProperty = HealthProperty::TrafficResumes;

/// The longest period that is recognized in an application. It covers the usual 30 seconds.
const APPLICATION_PERIOD_MAX: Span = Span::from_secs(32);

/// Backoffs and keepalives rarely take more than five minutes.
const SILENCE_MIN: Span = Span::from_secs(6 * 60);

#[derive(Clone, Debug)]
pub(crate) struct IdleTraffic {
    /// The cluster before its first fault.
    origin: Option<Rc<RefCell<Branch>>>,
    /// The longest period that is recognized, if the scenario names one.
    period_max: Option<Span>,
}

/// A flow of the twin, and the machines that have it in the run so far.
struct Awaited {
    expected: Periodic,
    resumed: NodeSet,
}

impl IdleTraffic {
    pub(crate) const fn new(period_max: Option<Span>) -> Self {
        Self { origin: None, period_max }
    }
}

impl Observer for IdleTraffic {
    fn properties(&self) -> &[HealthProperty] {
        &[PROPERTY]
    }

    fn next_inspection(&self) -> Option<Time> {
        self.origin.is_none().then_some(Time::ZERO)
    }

    fn inspect(&mut self, simulation: &mut Simulation) -> Audit {
        self.origin = Some(Rc::new(RefCell::new(simulation.branch())));
        Ok(Vec::new())
    }

    fn conclude(&mut self, simulation: &mut Simulation) -> Audit {
        let Some(origin) = &self.origin else { return Ok(Vec::new()) };
        // Six more minutes of silence would only report the same stall under another name.
        if simulation.has_stalled() {
            return Ok(Vec::new());
        }
        let period_max = self.period_max.unwrap_or_else(|| period_max(simulation.config()));
        let mut twin = origin.borrow_mut().fork();
        twin.heal();
        twin.stop_load();
        let expected = flow::periodic(&mut twin, period_max)?;

        // An exponential backoff without a cap may wait as long as the faults have lasted.
        let length = simulation.now().since(Time::ZERO);
        let silence = SILENCE_MIN.max(length).max(simulation.config().recovery_timeout());
        let mut branch = simulation.branch();
        let mut missing = await_flows(&mut branch, expected, period_max, silence)?;
        if missing.is_empty() {
            return Ok(Vec::new());
        }

        // Some traffic ends by itself, after a while or with the first requests.
        twin.sustain_load();
        twin.run_for(simulation.config().load.duration)?;
        twin.stop_load();
        twin.run_for(length)?;
        let lasting = flow::periodic(&mut twin, period_max)?;
        missing.retain(|awaited| lasting.iter().any(|later| awaited.falls_short_of(later)));

        // One dead loop often silences several flows.
        let first = missing.first();
        Ok(Vec::from_iter(
            first.and_then(|first| first.finding(simulation.now(), &branch, &twin, silence)),
        ))
    }
}

/// A database's heartbeats are more frequent than its timeout, and its idle time is costly.
fn period_max(config: &Config) -> Span {
    match config.faults.mix {
        FaultMix::Application => APPLICATION_PERIOD_MAX.max(config.timeout),
        FaultMix::Database | FaultMix::Protocol => config.timeout.percent(150),
    }
}

/// Waits until all flows have resumed, but at most for `limit`. Returns those that have not.
fn await_flows(
    branch: &mut Branch,
    expected: Vec<Periodic>,
    period_max: Span,
    limit: Span,
) -> Result<Vec<Awaited>, Ended> {
    if expected.is_empty() {
        return Ok(Vec::new());
    }
    let awaited =
        expected.into_iter().map(|expected| Awaited { expected, resumed: NodeSet::EMPTY });
    let mut missing: Vec<_> = awaited.collect();
    let slice = period_max.percent(25);
    // The workload's last requests must not pass for periodic traffic.
    branch.run_for(slice)?;

    let deadline = branch.world().now().plus(limit);
    while !missing.is_empty() && branch.world().now() < deadline {
        for message in capture::messages(branch, slice)? {
            let machines = &branch.config().machines;
            let server = branch.world().view().latest(message.server()).kernel();
            let is_listening = |port| server.is_listening(port);
            for awaited in &mut missing {
                if let Some(owner) = awaited.expected.owner_of(&message, machines, is_listening) {
                    awaited.resumed.insert(owner);
                }
            }
        }
        missing.retain(|awaited| awaited.falls_short_of(&awaited.expected));
    }
    Ok(missing)
}

impl Awaited {
    /// Machines are only counted, because a failover moves a flow from one to another.
    fn falls_short_of(&self, periodic: &Periodic) -> bool {
        periodic.flow == self.expected.flow
            && (self.resumed.count() as usize) < periodic.owners.len()
    }

    fn finding(&self, at: Time, branch: &Branch, twin: &Branch, silence: Span) -> Option<Finding> {
        let Periodic { flow, owners } = &self.expected;
        let (&owner, rhythm) = owners.iter().find(|(owner, _)| !self.resumed.contains(**owner))?;
        let machine = &branch.config().machines[owner.index()];
        let peer = &branch.config().machines[rhythm.peer.index()];
        let what = if flow.words.is_empty() {
            "data".to_owned()
        } else {
            format!("`{}`", flow.words.join(" "))
        };
        let action = match flow.direction {
            Direction::Request | Direction::BetweenReplicas => format!("sends {what} to"),
            Direction::Push => format!("receives {what} from"),
        };

        let mut place = format!("{} no longer {action} {}", machine.group, peer.group);
        let headline = format!(
            "{} no longer {action} {}:{} after the faults.",
            machine.name, peer.name, flow.port
        );
        let mut evidence = format!(
            "Without faults, it does so about every {}. It was still silent {} later.",
            format::seconds(rhythm.period),
            format::seconds(silence),
        );
        if has_half_open_connection(branch.world(), owner, flow.port) {
            place += ", on a half-open connection";
            evidence += " It still holds a connection that the other end has dropped. Only a read \
                         timeout, a heartbeat or a short TCP keepalive would reveal that.";
        } else {
            let [left, usual] = [branch, twin].map(|run| thread_count(run.world(), owner));
            if left < usual {
                let threads = format::counted(left, "thread");
                evidence += &format!(" It has only {threads} instead of {usual}.");
            }
            evidence += " Look for a loop that ends after an error, or for a subscription that is \
                         not renewed after a reconnect.";
        }
        let message = Description::new(headline).with(Part::prose(evidence));
        Some(Finding {
            kind: FindingKind::Cost,
            property: PROPERTY.name(),
            test: None,
            place,
            message,
            at,
        })
    }
}

fn thread_count(world: &World, node: NodeIndex) -> u64 {
    let processes = world.process(node).map(servers::processes).unwrap_or_default();
    processes.iter().map(|process| process.threads.len() as u64).sum()
}

fn has_half_open_connection(world: &World, owner: NodeIndex, port: u16) -> bool {
    let connections = |node| world.view().latest(node).kernel().connections();
    let all: Vec<_> = world.nodes().flat_map(connections).collect();
    connections(owner).iter().any(|own| {
        own.is_established && own.peer.port() == port && !all.iter().any(|end| end.is_opposite(own))
    })
}
