//! The progress that a correct cluster makes in spite of lasting failures.
//!
//! A replica works if its process runs and its disk completes writes. Two nodes are linked if
//! packets pass in both directions. The cluster serves clients if a quorum of working replicas is
//! linked pairwise, and if that quorum can recover every entry of the log.

use protosim_engine::engine::{NodeIndex, NodeSet};

/// The nodes that must make progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Achievable {
    /// The clients whose requests must be answered.
    pub(super) clients: NodeSet,
    /// The replicas that must execute what the others have committed.
    pub(super) replicas: NodeSet,
}

impl Achievable {
    /// The progress that `working` replicas make for `clients`, if `quorum` replicas are needed to
    /// commit and to change the view.
    ///
    /// `is_linked` is called for one direction only. `is_recoverable` returns whether a set of
    /// replicas can continue without the others.
    pub(super) fn of(
        working: NodeSet,
        clients: NodeSet,
        quorum: u32,
        is_linked: impl Fn(NodeIndex, NodeIndex) -> bool,
        is_recoverable: impl Fn(NodeSet) -> bool,
    ) -> Self {
        let is_mesh = |members: NodeSet| {
            members.iter().all(|one| {
                members.iter().all(|other| one.number() >= other.number() || is_linked(one, other))
            })
        };
        let is_quorum = |members: &NodeSet| {
            members.count() == quorum && is_mesh(*members) && is_recoverable(*members)
        };
        if !subsets(working).any(|members| is_quorum(&members)) {
            return Self::default();
        }
        // Any working replica may lead. A backup forwards requests and answers them, so one backup
        // with links to both is enough.
        let reaches = |client: NodeIndex, primary: NodeIndex| {
            let forwards = |replica| replica == primary || is_linked(replica, primary);
            working.iter().any(|replica| forwards(replica) && is_linked(replica, client))
        };
        let is_served =
            |client: &NodeIndex| working.iter().all(|primary| reaches(*client, primary));
        // A replica that does not hear the primary learns of new operations too slowly to catch up
        // under load.
        let hears_all = |replica: &NodeIndex| {
            working.iter().all(|other| other == *replica || is_linked(*replica, other))
        };
        Self {
            clients: clients.iter().filter(is_served).collect(),
            replicas: working.iter().filter(hears_all).collect(),
        }
    }
}

/// All subsets of a few nodes.
fn subsets(nodes: NodeSet) -> impl Iterator<Item = NodeSet> {
    let nodes: Vec<NodeIndex> = nodes.iter().collect();
    (0..1_u32 << nodes.len()).map(move |members| {
        let is_member = |place: &usize| members >> place & 1 == 1;
        (0..nodes.len()).filter(is_member).map(|place| nodes[place]).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u8]) -> NodeSet {
        numbers.iter().map(|number| NodeIndex::new(*number)).collect()
    }

    /// Replicas 0 to 2 and clients 3 and 4, where these links are broken.
    fn achievable(working: &[u8], broken: &[(u8, u8)]) -> Achievable {
        let is_linked = |one: NodeIndex, other: NodeIndex| {
            let (one, other) = (one.number(), other.number());
            !broken.contains(&(one, other)) && !broken.contains(&(other, one))
        };
        Achievable::of(nodes(working), nodes(&[3, 4]), 2, is_linked, |_| true)
    }

    #[test]
    fn healthy_cluster_serves_all_clients() {
        let all = Achievable { clients: nodes(&[3, 4]), replicas: nodes(&[0, 1, 2]) };
        assert_eq!(achievable(&[0, 1, 2], &[]), all);
        let two = Achievable { replicas: nodes(&[1, 2]), ..all };
        assert_eq!(achievable(&[1, 2], &[]), two, "one disk hangs");
    }

    #[test]
    fn client_without_the_primary_is_served_by_a_backup() {
        assert_eq!(achievable(&[0, 1, 2], &[(0, 3)]).clients, nodes(&[3, 4]));
        assert_eq!(achievable(&[0, 1, 2], &[(0, 3), (1, 3)]).clients, nodes(&[3, 4]));
        assert_eq!(achievable(&[0, 1, 2], &[(0, 3), (1, 3), (2, 3)]).clients, nodes(&[4]));
    }

    #[test]
    fn replicas_at_a_broken_link_need_not_catch_up() {
        let partial = achievable(&[0, 1, 2], &[(0, 1)]);
        assert_eq!(partial, Achievable { clients: nodes(&[3, 4]), replicas: nodes(&[2]) });
        // Client 3 reaches replica 0 alone, and replica 1 may lead.
        assert_eq!(achievable(&[0, 1, 2], &[(0, 1), (1, 3), (2, 3)]).clients, nodes(&[4]));
    }

    #[test]
    fn without_a_quorum_nothing_is_demanded() {
        assert_eq!(achievable(&[0], &[]), Achievable::default());
        assert_eq!(achievable(&[0, 1], &[(0, 1)]), Achievable::default());
        let lost = Achievable::of(nodes(&[0, 1]), nodes(&[3]), 2, |_, _| true, |_| false);
        assert_eq!(lost, Achievable::default());
    }
}
