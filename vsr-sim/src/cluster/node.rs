//! The processes of a simulated cluster: replicas on the first nodes, clients on the nodes behind
//! them.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Effect, Effects};
use vsr_core::number::{ClientId, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;
use vsr_core::time::Instant;
use vsr_core::wire::Frame;

use super::bootstrap::new_disk;
use super::client::{ClientNode, Work};
use super::event::{EVENT_KINDS, Event};
use super::packet::{self, PACKET_KINDS};
use super::removal::Removal;
use super::replica::{ReplicaNode, zone_of};
use super::service::AnyService;
use super::workload::Workload;
use super::wrong_state::WrongState;
use crate::checkers::Breach;
use protosim_engine::engine::disk::DiskContent;
use protosim_engine::engine::node::{Incarnation, NodeIndex};
use protosim_engine::engine::process::{Boot, Context, Input, MessageInfo, Process};
use protosim_engine::engine::random::Seed;
use protosim_engine::engine::time::LocalTime;

/// The settings from which every process starts.
#[derive(Clone, Debug)]
pub struct Blueprint {
    /// The configuration of clients, and of replicas at their first start.
    pub configuration: Configuration,
    /// The configuration of replicas that have restarted.
    pub configuration_after_restart: Configuration,
    /// Whether the cluster is founded or restored in the run, so that no client knows its identity.
    pub bootstraps: bool,
    /// Whether the operator formats a replacement disk as for a new cluster, by mistake.
    pub formats_new_cluster: bool,
    /// The replicas that do not trust their disks when they restart.
    pub distrusted: ReplicaSet,
    /// The replicas that an operator removes.
    pub removal: Option<Removal>,
    /// The replica whose memory is faulty.
    pub wrong_state: Option<WrongState>,
    /// The replicated service.
    pub service: AnyService,
    /// The behavior of the clients.
    pub workload: Workload,
    /// The seed of the workload.
    pub seed: Seed,
}

/// The process on a node.
#[derive(Debug)]
pub enum Node {
    /// A replica with its service.
    Replica(Box<ReplicaNode>),
    /// A client with its script.
    Client(Box<ClientNode>),
}

impl Node {
    /// The replica on this node, if there is one.
    #[must_use]
    pub const fn replica(&self) -> Option<&ReplicaNode> {
        match self {
            Self::Replica(replica) => Some(replica),
            Self::Client(_) => None,
        }
    }

    /// The client on this node, if there is one.
    #[must_use]
    pub const fn client(&self) -> Option<&ClientNode> {
        match self {
            Self::Replica(_) => None,
            Self::Client(client) => Some(client),
        }
    }

    /// The first promise of its interface that the replica or the client has broken.
    pub(super) const fn breach(&self) -> Option<&Breach> {
        match self {
            Self::Replica(replica) => replica.breach.as_ref(),
            Self::Client(client) => client.breach.as_ref(),
        }
    }
}

impl Process for Node {
    type Message = Frame;
    type Event = Event;
    type Command = Work;
    type Blueprint = Blueprint;
    type Disks = protosim_disk::Disk;

    const MESSAGE_KINDS: &'static [&'static str] = PACKET_KINDS;
    const EVENT_KINDS: &'static [&'static str] = EVENT_KINDS;
    const ZONES: &'static [&'static str] = &["Superblock", "Headers", "Prepares", "Snapshots"];

    fn describe(frame: &Frame) -> MessageInfo {
        packet::describe(frame)
    }

    fn boot(blueprint: &Blueprint, boot: &Boot) -> Self {
        match replica_at(&blueprint.configuration, boot.node) {
            Some(me) => Self::Replica(Box::new(ReplicaNode::boot(blueprint, me, boot))),
            None => Self::Client(Box::new(ClientNode::boot(blueprint, boot))),
        }
    }

    fn format_disk(blueprint: &Blueprint, node: NodeIndex, next: Incarnation) -> DiskContent {
        let configuration = &blueprint.configuration_after_restart;
        let Some(me) = replica_at(configuration, node) else { return Vec::new() };
        let mut effects = Effects::new();
        let disk = new_disk(blueprint.seed, node, next);
        let format = if blueprint.formats_new_cluster {
            vsr_core::format
        } else {
            vsr_core::format_replacement
        };
        format(configuration, me, disk, &[], &[], &mut effects).expect("a new disk is blank");
        let (effects, bytes) = effects.drain();
        let record = |effect| match effect {
            Effect::Write { zone, offset, bytes: range, .. } => {
                Some((zone_of(zone), offset, bytes[range].to_vec()))
            }
            Effect::Read { .. } | Effect::Send { .. } | Effect::Reply { .. } | Effect::Event(_) => {
                None
            }
        };
        effects.filter_map(record).collect()
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        let (result, first) = match self {
            Self::Replica(replica) => (replica.step(now, input, context), &mut replica.breach),
            Self::Client(client) => (client.step(now, input, context), &mut client.breach),
        };
        if let Err(breach) = result {
            first.get_or_insert(breach);
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        let deadline = match self {
            Self::Replica(replica) => replica.deadline(),
            Self::Client(client) => client.deadline(),
        };
        deadline.map(|deadline| LocalTime::from_ns(deadline.as_ns()))
    }
}

/// Converts the simulator's clock to the clock of `vsr-core`.
pub(super) const fn instant(now: LocalTime) -> Instant {
    Instant::from_ns(now.as_ns())
}

/// The node on which a replica runs.
#[must_use]
pub const fn node_of(replica: ReplicaIndex) -> NodeIndex {
    NodeIndex::new(replica.get())
}

/// The replica that runs on `node`, or `None` for a client.
#[must_use]
pub const fn replica_at(configuration: &Configuration, node: NodeIndex) -> Option<ReplicaIndex> {
    if node.number() < configuration.replica_count {
        Some(ReplicaIndex::new(node.number()))
    } else {
        None
    }
}

/// The id of a client process. It contains the node, so that replies can be delivered, and the
/// random number `drawn`, which makes it unique.
#[must_use]
pub fn client_id(node: NodeIndex, drawn: u64) -> ClientId {
    ClientId::new((u128::from(drawn) << 8) | (1 << 120) | u128::from(node.number()))
}

/// The node on which the client runs.
#[must_use]
pub const fn node_of_client(client: ClientId) -> NodeIndex {
    NodeIndex::new(client.get().to_le_bytes()[0])
}
