//! The part of a machine that speaks Maelstrom's protocol.

use protosim_engine::engine::Boot;
use protosim_engine::engine::process::identity_of_text;
use protosim_kernel::{Job, Machine, Packet, Stream};

use super::client::Client;
use super::relay::Relay;
use super::services::Services;
use super::{NODE, SERVICES, message};
use crate::programs::client::Settings;
use crate::programs::event::Event;
use crate::programs::node::Order;
use crate::programs::project::{Plan, Project};
use crate::programs::supervisor::Supervisor;

/// Times are nanoseconds since the start of the run.
#[derive(Clone, Debug)]
pub(in crate::programs) struct Peer {
    role: Role,
    pub(super) outbox: Outbox,
}

#[derive(Clone, Debug)]
enum Role {
    Node(Relay),
    Services(Box<Services>),
    /// It has nothing to keep from the boot.
    Client(Option<Box<Client>>),
}

/// What a machine sends.
#[derive(Clone, Debug)]
pub(super) struct Outbox {
    pub(super) plan: &'static Plan,
    packets: Vec<Packet>,
    /// The number of messages in this run from or to a client, and of all others.
    pub(super) with_clients: u64,
    pub(super) between_servers: u64,
}

impl Outbox {
    /// Sends a message, unless it names someone who does not exist. The error is that name.
    pub(super) fn send<'a>(
        &mut self,
        (src, dest): (&'a str, &'a str),
        body: &dyn std::fmt::Display,
    ) -> Result<(), &'a str> {
        message::address(src).ok_or(src)?;
        let to = message::address(dest).ok_or(dest)?;
        let has_client = src.starts_with('c') || dest.starts_with('c');
        *if has_client { &mut self.with_clients } else { &mut self.between_servers } += 1;
        let line = message::line(src, dest, body);
        self.packets.push(Packet::datagram(self.plan.address, to, line.into_bytes()));
        Ok(())
    }
}

impl Peer {
    /// `None` unless this is a test of Maelstrom's nodes.
    pub(in crate::programs) fn new(plan: &'static Plan) -> Option<Self> {
        Project::get().maelstrom()?;
        let role = match &*plan.kind {
            NODE => Role::Node(Relay::default()),
            SERVICES => Role::Services(Box::default()),
            _ => Role::Client(None),
        };
        let outbox = Outbox { plan, packets: Vec::new(), with_clients: 0, between_servers: 0 };
        Some(Self { role, outbox })
    }

    /// A run begins.
    pub(in crate::programs) fn begin(&mut self, boot: &Boot, clients: Settings) {
        (self.outbox.with_clients, self.outbox.between_servers) = (0, 0);
        match &mut self.role {
            Role::Node(_) => {}
            Role::Services(services) => services.reseed(boot.seed),
            Role::Client(client) => {
                let index = boot.node.number() - Project::get().servers;
                *client = Some(Box::new(Client::new(index, clients)));
            }
        }
    }

    fn client(&self) -> Option<&Client> {
        if let Role::Client(client) = &self.role { client.as_deref() } else { None }
    }

    pub(in crate::programs) fn is_busy(&self) -> bool {
        self.client().is_some_and(Client::is_busy)
    }

    /// What a client still waits for, and why.
    pub(in crate::programs) fn problem(&self) -> Option<String> {
        self.client()?.problem()
    }

    pub(in crate::programs) fn deadline(&self) -> Option<u64> {
        self.client()?.deadline()
    }

    pub(in crate::programs) fn obey(&mut self, now: u64, order: Order) {
        if let Role::Client(Some(client)) = &mut self.role {
            client.obey(now, order);
        }
    }

    /// Takes a packet that has a message.
    pub(in crate::programs) fn receive(&mut self, now: u64, packet: &Packet) -> Option<Event> {
        match &mut self.role {
            Role::Node(relay) => relay.receive(packet),
            Role::Services(services) => services.receive(packet, &mut self.outbox),
            Role::Client(client) => return client.as_mut()?.receive(now, packet, &mut self.outbox),
        }
        None
    }

    /// Takes a line of a program. Returns whether it should have been a message.
    pub(in crate::programs) fn on_line(
        &mut self,
        (job, stream): (Job, Stream),
        line: &str,
        supervisor: &mut Supervisor,
    ) -> bool {
        let Role::Node(relay) = &mut self.role else { return false };
        stream == Stream::Stdout && relay.on_line(job, line, supervisor, &mut self.outbox)
    }

    /// Does what is due. A request becomes the `cause`. Returns whether the machine has new work.
    pub(in crate::programs) fn poll(
        &mut self,
        now: u64,
        cause: &mut u64,
        machine: &mut Machine,
        supervisor: &mut Supervisor,
    ) -> bool {
        match &mut self.role {
            Role::Node(relay) => return relay.feed(machine, supervisor),
            Role::Client(Some(client)) if supervisor.is_ready() => {
                let event = client.poll(now, &mut self.outbox);
                if let Some(Event::Invoked(_, request)) = &event {
                    *cause = identity_of_text(&request.operation.to_string());
                }
                supervisor.events.extend(event);
            }
            Role::Client(_) | Role::Services(_) => {}
        }
        false
    }

    /// Takes the packets that it has sent since the last call.
    pub(in crate::programs) fn sent(&mut self) -> Vec<Packet> {
        std::mem::take(&mut self.outbox.packets)
    }
}
