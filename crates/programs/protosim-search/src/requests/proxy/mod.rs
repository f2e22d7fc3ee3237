//! Stands between the network and the machines of a trial. It sends the recorded requests, logs
//! their statements, and holds or cuts one connection.
//!
//! A *call* is one sending of a request. A statement belongs to the only call that can run, or else
//! to the one that has last used its connection. A wrong guess still gives a schedule that can
//! really happen, because a hold is nothing but a slow network or a slow thread.

mod in_process;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::rc::Rc;

use protosim_cluster::config::address;
use protosim_cluster::experiment::Proxy;
use protosim_cluster::machine::{Event as MachineEvent, Machine, Message, Purpose};
use protosim_engine::engine::{NodeIndex, Time};
use protosim_kernel::{Control, LockHold, LockKind, TcpClient};
use protosim_traffic::http::{Request, Response};
use protosim_traffic::in_process::{Command as PluginCommand, Origin, Report, encode};
use protosim_traffic::wire::{DatabaseError, Event, Kind, Reply, SqliteSessions, Statement};
use protosim_traffic::{ConnectionId, Side};

use super::recording::{Server, is_sql_write};

/// Below the ephemeral ports, so no connection of the suite has had it.
const FIRST_PORT: u16 = 20_000;

const OPEN_TRANSACTION: &str = "requests that run inside an open transaction of their test. Give the application a connection pool of its own";

/// A request, and where the suite has sent it.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) request: Rc<Request>,
    pub(crate) server: Server,
    pub(crate) test: Option<String>,
    /// Whether the suite got a redirect. A form that answers with 200 instead shows an error.
    pub(crate) redirects: bool,
    /// Whether the request has changed nothing in the suite, as its method promises.
    pub(crate) only_reads: bool,
    /// How often the request has been sent since the state in which the suite has sent it.
    pub(crate) earlier_calls: usize,
}

/// A connection to a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    Tcp(ConnectionId),
    /// By the number that a plugin has given it.
    Sqlite(u32),
}

#[derive(Clone, Debug)]
pub(crate) struct Query {
    /// When the database got the query, or would have.
    pub(crate) at: Time,
    pub(crate) sender: NodeIndex,
    pub(crate) link: Link,
    pub(crate) statement: Statement,
    /// The line that has sent the query, if a plugin knows that.
    pub(crate) origin: Option<Origin>,
    pub(crate) is_held: bool,
    pub(crate) reply: Option<(Time, Reply)>,
}

impl Query {
    pub(crate) fn error(&self) -> Option<(Time, &DatabaseError)> {
        let (at, reply) = self.reply.as_ref()?;
        Some((*at, reply.result.as_ref().err()?))
    }
}

/// What servers have done for a call.
#[derive(Clone, Debug, Default)]
pub(crate) struct Activity {
    pub(crate) queries: Vec<Query>,
    /// The packets with data that they have sent to a listening port of another server.
    pub(crate) packets: usize,
    /// The number of SQLite's transactions of each kind, on each machine that had any.
    pub(crate) locks: BTreeMap<(LockKind, NodeIndex), u32>,
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// Which request of the case the call sends.
    pub(crate) side: usize,
    pub(crate) sent: Time,
    /// When the call got its response, and when its background tasks were done too.
    pub(crate) ended: Option<Time>,
    pub(crate) finished: Option<Time>,
    pub(crate) response: Option<Response>,
    pub(crate) activity: Activity,
    is_success: bool,
    /// `None` for an application in the suite's process.
    client: Option<TcpClient>,
}

impl Call {
    pub(crate) fn status(&self) -> Option<u16> {
        self.response.as_ref().map(|response| response.status)
    }

    pub(crate) const fn has_succeeded(&self) -> bool {
        self.is_success
    }

    /// Whether the application has said that it will not do this, so that nothing may change.
    pub(crate) fn is_refused(&self) -> bool {
        !self.is_success && matches!(self.status(), Some(..500))
    }
}

/// A moment in a request. All counts start with the request, at zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Point {
    /// Before a statement. Counting only those of its shape ignores most background work.
    Statement { shape: String, earlier: usize },
    /// Before a transaction of SQLite, whose statements are invisible.
    Lock { node: NodeIndex, kind: LockKind, earlier: u32, hold: LockHold },
    /// Before a packet to another server, in any protocol.
    Packet { earlier: usize },
}

impl Point {
    pub(crate) fn is_commit(&self) -> bool {
        matches!(self, Self::Statement { shape, .. } if shape.eq_ignore_ascii_case("COMMIT"))
    }
}

/// The hold of a trial, from the moment at which the first call has reached its point.
#[derive(Clone, Debug)]
pub(crate) struct Hold {
    pub(crate) point: Point,
    pub(crate) began: Time,
    pub(crate) ended: Option<(Time, Release)>,
    /// The machine whose program waits.
    pub(crate) sender: NodeIndex,
    /// Whether the other call has made progress meanwhile.
    pub(crate) is_overtaken: bool,
    receiver: NodeIndex,
    link: Option<Link>,
    packets: Vec<Message>,
    /// Whether the sender has got a FIN in place of its reply.
    is_closed: bool,
}

/// How a hold ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    Continue,
    /// The connection breaks before the statement arrives.
    Cut,
    /// The statement arrives, and the connection breaks before its reply.
    LoseReply,
    /// As `Cut`, because the sender is killed.
    Kill,
}

/// What a script tells the proxy. Each machine gets each command.
#[derive(Clone, Debug)]
pub(crate) enum Command {
    /// Kill the suite, and take back the request that it has under way.
    StopSuite,
    /// Drop the connections that the suite has left.
    Disconnect,
    /// Turn the suite's process into a server, before the request that it has under way.
    Serve,
    /// Kill that server, which would keep the run from ending.
    StopServing,
    /// Give the servers other random numbers.
    Reseed(u64),
    /// Change the random number generators that the suite's process has seeded already.
    ReseedSuite,
    HoldAt(Point),
    Send(usize),
    Release(Release),
}

#[derive(Clone, Debug)]
pub(crate) struct TrialProxy {
    /// The first client. It sends the calls, and all earlier machines are servers.
    client: NodeIndex,
    pub(crate) targets: Vec<Target>,
    pub(crate) calls: Vec<Call>,
    pub(crate) hold: Option<Hold>,
    /// The time of the last statement, reply, lock or response.
    pub(crate) active_at: Time,
    /// Whether the suite's process has become a server in this run, and what went wrong then.
    pub(crate) is_serving: bool,
    problem: Option<String>,
    awaited: Option<Point>,
    is_suite_stopped: bool,
    /// The index of the call that has last used each connection.
    owners: BTreeMap<Link, usize>,
    /// The last reading of each machine's counts of SQLite locks.
    locks_seen: BTreeMap<NodeIndex, [u32; 2]>,
    /// The line that is about to send a statement.
    origin: Option<Origin>,
    sqlite: SqliteSessions,
}

impl TrialProxy {
    pub(crate) fn new(client: NodeIndex, targets: Vec<Target>) -> Self {
        Self {
            client,
            targets,
            calls: Vec::new(),
            hold: None,
            active_at: Time::ZERO,
            is_serving: false,
            problem: None,
            awaited: None,
            is_suite_stopped: false,
            owners: BTreeMap::new(),
            locks_seen: BTreeMap::new(),
            origin: None,
            sqlite: SqliteSessions::default(),
        }
    }

    pub(crate) fn is_in_process(&self) -> bool {
        self.targets.first().is_some_and(|target| target.server == Server::InProcess)
    }

    /// Whether a call has no response yet, or still has background tasks.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.calls.iter().any(|call| call.finished.is_none())
    }

    /// What keeps the requests from running as those of a real server would.
    pub(crate) fn obstacle(&self) -> Option<&str> {
        // Nobody else can see such a write, and two requests would share one transaction.
        let is_in_foreign_transaction = |call: &Call| {
            let queries = &call.activity.queries;
            let is_ended = |link: Link| {
                let mut own = queries.iter().filter(|query| query.link == link);
                own.any(|query| matches!(query.statement.kind, Kind::Commit | Kind::Rollback))
            };
            queries.iter().any(|Query { statement, link, .. }| {
                statement.in_transaction && is_sql_write(statement) && !is_ended(*link)
            })
        };
        let is_open =
            self.is_in_process() && self.calls.first().is_some_and(is_in_foreign_transaction);
        self.problem.as_deref().or_else(|| is_open.then_some(OPEN_TRANSACTION))
    }

    /// The call that has acted on a stale read. That is the held one, unless it had done its writes,
    /// or has made the other one wait for a lock.
    pub(crate) fn culprit(&self) -> &Call {
        if let (Some(hold), [_, other], 2) = (&self.hold, &self.calls[..], self.targets.len()) {
            let released = hold.ended.map(|(time, _)| time);
            let has_waited = hold.is_overtaken && other.ended > released;
            if hold.point.is_commit() || has_waited {
                return other;
            }
        }
        &self.calls[0]
    }

    fn active_hold(&mut self) -> Option<&mut Hold> {
        self.hold.as_mut().filter(|hold| hold.ended.is_none())
    }

    fn send(&mut self, side: usize, machine: &mut Machine) {
        // A first call that has not reached its point by now has taken another path.
        if !self.calls.is_empty() {
            self.awaited = None;
        }
        let Target { request, server, earlier_calls, .. } = &self.targets[side];
        let call = self.calls.len();
        let client = if let Server::At(server) = server {
            let port =
                FIRST_PORT + u16::try_from(earlier_calls + call).expect("a trial has few calls");
            let local = SocketAddrV4::new(address(self.client.number()), port);
            let (client, syn) = TcpClient::connect(local, *server, request.bytes.clone());
            machine.outbox.push(syn);
            Some(client)
        } else {
            let message = encode(&request.bytes);
            in_process::tell(machine, &PluginCommand::Request { call, message });
            None
        };
        machine.emit(MachineEvent::Noted(format!("sends {}", request.route())));
        let sent = Time::from_ns(machine.now);
        let activity = Activity::default();
        self.calls.push(Call {
            side,
            sent,
            ended: None,
            finished: None,
            response: None,
            activity,
            is_success: false,
            client,
        });
        self.active_at = sent;
    }

    fn on_response_packet(&mut self, index: usize, machine: &mut Machine, message: &Message) {
        let call = &mut self.calls[index];
        let Some(client) = &mut call.client else { return };
        machine.outbox.extend(client.receive(&message.packet));
        if call.ended.is_some() {
            return;
        }
        let has_ended = client.has_peer_ended();
        let response =
            Response::parse(client.response(), &self.targets[call.side].request, has_ended);
        if response.is_some() || has_ended {
            machine.outbox.push(client.close());
            self.end_call(index, machine, response);
        }
    }

    fn end_call(&mut self, index: usize, machine: &mut Machine, response: Option<Response>) {
        let call = &mut self.calls[index];
        let Target { request, redirects, .. } = &self.targets[call.side];
        if let Some(response) = &response {
            let successes = if *redirects { 300..400 } else { 200..400 };
            call.is_success = successes.contains(&response.status) && !response.has_errors();
            let note = format!("gets {} for {}", response.status, request.route());
            machine.emit(MachineEvent::Noted(note));
        }
        let now = Time::from_ns(machine.now);
        call.response = response;
        call.ended = Some(now);
        call.finished = Some(now);
        self.note_progress(index, now);
    }

    fn note_progress(&mut self, call: usize, now: Time) {
        self.active_at = now;
        if let Some(hold) = self.active_hold() {
            hold.is_overtaken |= call > 0;
        }
    }

    /// The index of the call for which a server works now, on this connection if there is one.
    fn owner(&mut self, link: Option<Link>) -> Option<usize> {
        let last = self.calls.len().checked_sub(1)?;
        if let Some(hold) = self.active_hold() {
            return Some(if link.is_some() && hold.link == link { 0 } else { last });
        }
        let previous = link.and_then(|link| self.owners.get(&link)).copied();
        let mut candidates = previous.into_iter().chain(0..=last);
        let open = candidates.clone().find(|index| self.calls[*index].ended.is_none());
        let busy = candidates.find(|index| self.calls[*index].finished.is_none());
        open.or(busy).or_else(|| (0..=last).max_by_key(|index| self.calls[*index].ended))
    }

    /// Logs a message from the client of a connection. Returns whether it is at the awaited point.
    fn log(&mut self, at: Time, sender: NodeIndex, link: Link, events: &[Event]) -> bool {
        let Some(owner) = self.owner(Some(link)) else { return false };
        self.owners.insert(link, owner);
        let activity = &mut self.calls[owner].activity;
        let mut is_at_point = self.awaited == Some(Point::Packet { earlier: activity.packets });
        activity.packets += 1;
        let known = activity.queries.len();
        for event in events {
            let Event::Statement(statement) = event else { continue };
            let mut is_held = false;
            if let Some(Point::Statement { shape, earlier }) = &self.awaited
                && statement.shape() == *shape
            {
                let same = activity.queries.iter().filter(|old| old.statement.shape() == *shape);
                is_held = same.count() == *earlier;
            }
            is_at_point |= is_held;
            activity.queries.push(Query {
                at,
                sender,
                link,
                statement: statement.clone(),
                origin: self.origin.clone(),
                is_held,
                reply: None,
            });
        }
        // A reverse proxy passes a request on even if the application has no worker for it.
        if activity.queries.len() > known {
            self.note_progress(owner, at);
        }
        is_at_point
    }

    fn log_replies(&mut self, now: Time, link: Link, events: &[Event]) {
        for event in events {
            let Event::Reply(reply) = event else { continue };
            let mut queries = self.calls.iter_mut().flat_map(|call| &mut call.activity.queries);
            if let Some(query) = queries
                .rfind(|query| query.link == link && query.statement.number == reply.statement)
            {
                query.reply = Some((now, reply.clone()));
                self.active_at = now;
            }
        }
    }

    fn begin_hold(
        &mut self,
        machine: &mut Machine,
        [sender, receiver]: [NodeIndex; 2],
        link: Option<Link>,
    ) {
        let Some(point) = self.awaited.take() else { return };
        let route = self.calls.first().map(|call| self.targets[call.side].request.route());
        machine.emit(MachineEvent::Noted(format!("holds {}", route.unwrap_or_default())));
        self.hold = Some(Hold {
            point,
            began: Time::from_ns(machine.now),
            ended: None,
            sender,
            is_overtaken: false,
            receiver,
            link,
            packets: Vec::new(),
            is_closed: false,
        });
    }

    /// Returns the packets that the machine gets now.
    fn release(&mut self, node: NodeIndex, machine: &mut Machine, how: Release) -> Vec<Message> {
        self.awaited = None;
        machine.kernel.reset_lock_gate(None);
        self.locks_seen.insert(node, [0; 2]);
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.receiver == node) else {
            return Vec::new();
        };
        let now = Time::from_ns(machine.now);
        self.active_at = now;
        hold.ended = Some((now, how));
        for query in &mut self.calls[0].activity.queries {
            let is_late = query.is_held || query.at > hold.began;
            if Some(query.link) == hold.link && is_late {
                query.at = now;
            }
        }
        machine.emit(MachineEvent::Noted("ends the hold".to_owned()));
        if let Some(Link::Sqlite(connection)) = hold.link {
            in_process::tell(machine, &PluginCommand::Resume { connection });
        }
        let packets = std::mem::take(&mut hold.packets);
        match how {
            Release::Continue | Release::LoseReply => packets,
            Release::Cut | Release::Kill => {
                packets.into_iter().flat_map(break_connection).collect()
            }
        }
    }
}

fn replaced(message: &Message, control: Control) -> Option<Message> {
    let mut other = message.clone();
    other.packet = message.packet.replaced_by(control)?;
    Some(other)
}

/// Puts a reset before a packet. The receiver then answers the packet with a reset of its own.
fn break_connection(message: Message) -> Vec<Message> {
    replaced(&message, Control::Reset).into_iter().chain([message]).collect()
}

impl Proxy for TrialProxy {
    fn on_packet(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        message: Message,
    ) -> Vec<Message> {
        let packet = &message.packet;
        let owns = |call: &Call| call.client.as_ref().is_some_and(|client| client.owns(packet));
        if let Some(index) = self.calls.iter().position(owns) {
            self.on_response_packet(index, machine, &message);
            return Vec::new();
        }
        let sender = message.sender;
        if sender >= self.client && !self.is_in_process() {
            if self.is_suite_stopped && !packet.data().is_empty() {
                return Vec::from_iter(replaced(&message, Control::Fin));
            }
            return vec![message];
        }
        let Some(link) = ConnectionId::of(packet).map(Link::Tcp) else { return vec![message] };
        if packet.data().is_empty() {
            return vec![message];
        }

        let now = Time::from_ns(machine.now);
        if message.annotation.sender == Some(Side::Client)
            && self.log(now, sender, link, message.annotation.events())
        {
            self.begin_hold(machine, [sender, node], Some(link));
        }
        if let Some(hold) = self.hold.as_mut().filter(|hold| hold.link == Some(link)) {
            if node == hold.receiver && hold.ended.is_none() {
                hold.packets.push(message);
                return Vec::new();
            }
            if node == hold.sender && matches!(hold.ended, Some((_, Release::LoseReply))) {
                // Some drivers repeat a statement after an orderly close, but not after a reset.
                if !std::mem::replace(&mut hold.is_closed, true) {
                    return Vec::from_iter(replaced(&message, Control::Fin));
                }
                return break_connection(message);
            }
        }
        self.log_replies(now, link, message.annotation.events());
        vec![message]
    }

    fn on_message(
        &mut self,
        node: NodeIndex,
        machine: &mut Machine,
        message: &dyn Any,
    ) -> Vec<Message> {
        let Some(command) = message.downcast_ref::<Command>() else { return Vec::new() };
        match command {
            Command::StopSuite | Command::StopServing => {
                self.is_suite_stopped = matches!(command, Command::StopSuite);
                if let Some(job) = machine.supervisor.job(Purpose::Main) {
                    machine.kernel.kill(job);
                }
            }
            Command::Disconnect if node >= self.client => {
                machine.kernel.reset_connections();
                // Nothing of the suite is left, and the user's dump command must get through.
                self.is_suite_stopped = false;
            }
            Command::Serve if node == self.client => Self::begin_serving(machine),
            Command::Reseed(seed) => machine.kernel.reseed(seed ^ u64::from(node.number())),
            Command::ReseedSuite if node == self.client && self.is_in_process() => {
                in_process::tell(machine, &PluginCommand::Reseed);
            }
            Command::HoldAt(point) => {
                self.awaited = Some(point.clone());
                if let Point::Lock { node: owner, kind, earlier, hold } = *point
                    && owner == node
                {
                    machine.kernel.reset_lock_gate(Some((kind, earlier, hold)));
                    self.locks_seen.insert(node, [0; 2]);
                }
            }
            Command::Send(side) if node == self.client => self.send(*side, machine),
            Command::Release(how) => return self.release(node, machine, *how),
            Command::Disconnect | Command::ReseedSuite | Command::Serve | Command::Send(_) => {}
        }
        Vec::new()
    }

    fn on_assertion(&mut self, node: NodeIndex, machine: &mut Machine, line: &str) -> bool {
        Report::parse(line).is_some_and(|report| self.on_report(node, machine, report))
    }

    fn after_step(&mut self, node: NodeIndex, machine: &mut Machine) {
        let now = Time::from_ns(machine.now);
        let gate = machine.kernel.lock_gate();
        let seen = self.locks_seen.insert(node, gate.passed).unwrap_or(gate.passed);
        for kind in [LockKind::Read, LockKind::Write] {
            let new = gate.passed[kind as usize].saturating_sub(seen[kind as usize]);
            if new > 0
                && let Some(owner) = self.owner(None)
            {
                *self.calls[owner].activity.locks.entry((kind, node)).or_default() += new;
                // A held thread takes a read lock with each of its attempts to write.
                if kind == LockKind::Write {
                    self.note_progress(owner, now);
                }
            }
        }
        if gate.is_holding() {
            self.begin_hold(machine, [node, node], None);
        }
    }
}
