//! The client table in a checkpoint contains the sessions that the log has opened and not evicted,
//! each with its last executed request.

use vsr_core::client_table::ClientTable;

use super::checker::{Checker, Judgement, NamedCheckpoint};
use super::ground_truth::{GroundTruth, sessions_checksum};
use super::property::Property;

const TABLE_EQUAL: Property = Property::safety(
    "table-equal",
    "The client table in a checkpoint differs from that of the log.",
);

#[derive(Debug, Default)]
pub(super) struct TableEqual;

impl Checker for TableEqual {
    fn checkpoint_named(&mut self, facts: &GroundTruth, named: &NamedCheckpoint<'_>) -> Judgement {
        let expected = named.expected.sessions?;
        let (mut table, _) = named.checkpoint.parts();
        let mut sessions = Vec::new();
        while let Some(decoded) = ClientTable::decode(1, &mut table) {
            let decoded = decoded.into_iter();
            sessions.extend(decoded.map(|(client, open)| (client, open.session, open.request)));
        }
        if sessions_checksum(sessions.iter().copied()) == expected {
            return None;
        }
        let sessions = sessions
            .iter()
            .map(|(client, session, request)| format!("{client} {session} {request}"));
        let sessions = sessions.collect::<Vec<_>>().join(", ");
        let evidence = format!(
            "{} has a checkpoint of {} with these sessions and last requests: {}\nthe log gives others",
            named.replica,
            named.checkpoint.op(),
            if sessions.is_empty() { "none" } else { &sessions },
        );
        Some(facts.finding(&TABLE_EQUAL, "checkpoint", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_table_without_an_open_session() {
        let (mut cluster, _) = TestCluster::at_checkpoint();
        let without = cluster.checkpoint_of(&vsr_core::client_table::ClientTable::default(), b"2");
        cluster.store_checkpoint(2, &without);
        assert_eq!(cluster.found(), Some("table-equal"));
    }
}
