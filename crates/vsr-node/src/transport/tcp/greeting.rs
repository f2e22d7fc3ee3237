//! The first bytes of a connection. They find mistakes in the configuration before any message.

use std::fmt;

use vsr_core::configuration::Configuration;
use vsr_core::number::{ClusterId, ReplicaIndex};

/// In bytes.
pub(super) const GREETING_SIZE: usize = 24;

/// The size of an answer: a byte, and the cluster of the replica.
pub(super) const ANSWER_SIZE: usize = 9;

/// The first bytes of TLS records (RFC 8446, 5.1). No greeting or answer begins with them.
pub(super) const TLS_ALERT: u8 = 21;
pub(super) const TLS_HANDSHAKE: u8 = 22;

const MAGIC: [u8; 8] = *b"vsrnode2";

const FROM_CLIENT: u8 = 255;

/// What the caller says about itself and expects of the called replica. A client says only the
/// latter: the replica compares the clusters for each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Greeting {
    /// `NONE` for a client, and for a replica whose cluster is not final.
    pub(super) cluster: ClusterId,
    /// The values that all disks of a cluster are formatted with. Zero for a client.
    agreement: u32,
    /// The calling replica, or `None` for a client.
    pub(super) from: Option<ReplicaIndex>,
    to: u8,
    /// The [`Level`](crate::Level) of the caller.
    pub(super) level: u8,
}

/// The reason why a replica refuses a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    OtherCluster,
    OtherConfiguration,
    OtherReplica,
    SameReplica,
    Superseded,
    /// The caller is a replica with a lower level.
    OldCaller,
    /// The called replica knows the level of the caller, but has a lower one.
    NotUpgraded,
    UnknownLevel,
    /// The caller acts as a replica, but has the certificate of a client.
    NotANode,
    Unknown,
}

impl Greeting {
    pub(super) fn new(
        configuration: &Configuration,
        from: Option<(ReplicaIndex, ClusterId)>,
        to: ReplicaIndex,
        level: u8,
    ) -> Self {
        Self {
            level,
            cluster: from.map_or(ClusterId::NONE, |(_, cluster)| cluster),
            agreement: if from.is_some() { configuration.agreement() } else { 0 },
            from: from.map(|(replica, _)| replica),
            to: to.get(),
        }
    }

    /// Whether the caller claims neither to be a replica nor to belong to a cluster.
    pub(super) const fn is_of_client(&self) -> bool {
        self.from.is_none() && self.cluster.is_none()
    }

    pub(super) fn encode(&self) -> [u8; GREETING_SIZE] {
        let mut bytes = [0; GREETING_SIZE];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..16].copy_from_slice(&self.cluster.get().to_le_bytes());
        bytes[16..20].copy_from_slice(&self.agreement.to_le_bytes());
        bytes[20] = self.from.map_or(FROM_CLIENT, ReplicaIndex::get);
        bytes[21] = self.to;
        bytes[22] = self.level;
        bytes
    }

    /// `None` if the caller speaks another protocol.
    pub(super) fn decode(bytes: &[u8; GREETING_SIZE]) -> Option<Self> {
        let (magic, rest) = bytes.split_first_chunk()?;
        let (cluster, rest) = rest.split_first_chunk()?;
        let (agreement, sides) = rest.split_first_chunk()?;
        let [from, to, level @ (1..), 0] = *sides else { return None };
        let from = if from == FROM_CLIENT { None } else { Some(ReplicaIndex::checked(from)?) };
        (*magic == MAGIC).then(|| Self {
            cluster: ClusterId::new(u64::from_le_bytes(*cluster)),
            agreement: u32::from_le_bytes(*agreement),
            from,
            to,
            level,
        })
    }

    /// Why replica `me` of `cluster` refuses the caller, if it does. The cluster has replaced
    /// `ancestor`.
    pub(super) fn refusal(
        &self,
        configuration: &Configuration,
        (cluster, ancestor): (ClusterId, ClusterId),
        me: ReplicaIndex,
    ) -> Option<Refusal> {
        if !ancestor.is_none() && self.cluster == ancestor {
            return Some(Refusal::Superseded);
        }
        let has_clusters = !self.cluster.is_none() && !cluster.is_none();
        if has_clusters && self.cluster != cluster {
            return Some(Refusal::OtherCluster);
        }
        if self.to != me.get() {
            return Some(Refusal::OtherReplica);
        }
        if self.from == Some(me) {
            return Some(Refusal::SameReplica);
        }
        let is_peer = self.from.is_some();
        if is_peer && self.agreement != configuration.agreement() {
            return Some(Refusal::OtherConfiguration);
        }
        None
    }

    /// Why a replica with `level` refuses the caller, if it does. It knows levels up to `newest`.
    ///
    /// A client may have a lower level, because it gets only replies.
    pub(super) const fn refusal_of_level(&self, level: u8, newest: u8) -> Option<Refusal> {
        if self.level > newest {
            Some(Refusal::UnknownLevel)
        } else if self.level > level {
            Some(Refusal::NotUpgraded)
        } else if self.level < level && self.from.is_some() {
            Some(Refusal::OldCaller)
        } else {
            None
        }
    }
}

/// The answer of a replica of `cluster`.
pub(super) fn answer(refusal: Option<Refusal>, cluster: ClusterId) -> [u8; ANSWER_SIZE] {
    let mut bytes = [0; ANSWER_SIZE];
    bytes[0] = refusal.map_or(0, Refusal::code);
    bytes[1..].copy_from_slice(&cluster.get().to_le_bytes());
    bytes
}

/// The refusal in an answer, and the cluster of the replica.
pub(super) fn decode_answer(bytes: [u8; ANSWER_SIZE]) -> (Option<Refusal>, ClusterId) {
    let [code, cluster @ ..] = bytes;
    let refusal = (code != 0).then(|| Refusal::of(code));
    (refusal, ClusterId::new(u64::from_le_bytes(cluster)))
}

impl Refusal {
    const fn code(self) -> u8 {
        match self {
            Self::OtherCluster => 1,
            Self::OtherConfiguration => 2,
            Self::OtherReplica => 3,
            Self::SameReplica => 4,
            Self::Superseded => 5,
            Self::OldCaller => 6,
            Self::NotUpgraded => 7,
            Self::UnknownLevel => 8,
            Self::NotANode => 9,
            Self::Unknown => 255,
        }
    }

    const fn of(code: u8) -> Self {
        match code {
            1 => Self::OtherCluster,
            2 => Self::OtherConfiguration,
            3 => Self::OtherReplica,
            4 => Self::SameReplica,
            5 => Self::Superseded,
            6 => Self::OldCaller,
            7 => Self::NotUpgraded,
            8 => Self::UnknownLevel,
            9 => Self::NotANode,
            _ => Self::Unknown,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::OtherCluster => "both belong to different clusters",
            Self::OtherConfiguration => "their disks were formatted with different values",
            Self::OtherReplica => "the address belongs to another replica",
            Self::SameReplica => "both have the same index",
            Self::Superseded => "its cluster has replaced the other one",
            Self::OldCaller => "the cluster was upgraded, and the caller has a lower level",
            Self::NotUpgraded => "the caller has a higher level than the called replica",
            Self::UnknownLevel => "the called replica needs a newer version of the program",
            Self::NotANode => "the caller has the certificate of a client, not of a node",
            Self::Unknown => "there is no known reason",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_names_the_mistake() {
        let configuration = Configuration::of(3);
        let [zero, one] = [0, 1].map(ReplicaIndex::new);
        let [ours, ancestor, none] = [ClusterId::new(7), ClusterId::new(6), ClusterId::NONE];
        let refusal =
            |configuration: &Configuration, from: Option<(ReplicaIndex, ClusterId)>, to| {
                let greeting = Greeting::new(configuration, from, to, 1);
                assert_eq!(Greeting::decode(&greeting.encode()), Some(greeting));
                greeting.refusal(&Configuration::of(3), (ours, ancestor), zero)
            };
        assert_eq!(refusal(&configuration, Some((one, ours)), zero), None);
        assert_eq!(refusal(&configuration, Some((one, none)), zero), None, "it is new");
        assert_eq!(refusal(&configuration, None, zero), None);
        assert_eq!(refusal(&configuration, Some((one, ours)), one), Some(Refusal::OtherReplica));
        assert_eq!(refusal(&configuration, Some((zero, ours)), zero), Some(Refusal::SameReplica));
        let other = Some((one, ClusterId::new(9)));
        assert_eq!(refusal(&configuration, other, zero), Some(Refusal::OtherCluster));
        let old = Some((one, ancestor));
        assert_eq!(refusal(&configuration, old, zero), Some(Refusal::Superseded));
        let mut larger = configuration;
        larger.slots = 2 * configuration.slots;
        let refused = Some(Refusal::OtherConfiguration);
        assert_eq!(refusal(&larger, Some((one, ours)), zero), refused);
        assert_eq!(refusal(&larger, None, zero), None, "a client needs no disk");
        assert_eq!(Greeting::decode(b"GET / HTTP/1.1\r\nHost: lo"), None);
    }

    #[test]
    fn replicas_need_equal_levels_and_clients_no_higher_one() {
        let refusal = |from: Option<u8>, level| {
            let from = from.map(|from| (ReplicaIndex::new(from), ClusterId::NONE));
            let greeting = Greeting::new(&Configuration::of(3), from, ReplicaIndex::new(0), level);
            Greeting::decode(&greeting.encode()).unwrap().refusal_of_level(2, 3)
        };
        let (higher, unknown) = (Some(Refusal::NotUpgraded), Some(Refusal::UnknownLevel));
        let lower = Some(Refusal::OldCaller);
        assert_eq!([1, 2, 3, 4].map(|it| refusal(Some(1), it)), [lower, None, higher, unknown]);
        assert_eq!([1, 2, 3, 4].map(|it| refusal(None, it)), [None, None, higher, unknown]);
    }

    #[test]
    fn answers_survive_the_wire() {
        let cluster = ClusterId::new(u64::MAX - 2);
        for refusal in (0..10).map(|code| (code > 0).then(|| Refusal::of(code))) {
            assert_eq!(decode_answer(answer(refusal, cluster)), (refusal, cluster));
        }
    }
}
