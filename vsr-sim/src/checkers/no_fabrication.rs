//! Every committed operation was requested by the client that it names, with the same bytes.
//! An entry without a request changes the members, or confirms such a change.

use vsr_core::header::Operation;

use super::checker::{Checker, Judgement, NewlyCommitted};
use super::ground_truth::{GroundTruth, RequestFacts, describe};
use super::property::Property;

pub(super) const NO_FABRICATION: Property =
    Property::safety("no-fabrication", "An operation was executed that no client requested.");

#[derive(Debug, Default)]
pub(super) struct NoFabrication;

impl Checker for NoFabrication {
    fn committed(&mut self, facts: &GroundTruth, committed: &NewlyCommitted<'_>) -> Judgement {
        let header = Some(committed.header).filter(|it| it.operation == Operation::Reconfigure)?;
        let before = facts.committed_header(header.op.minus(1))?;
        let is_idle = (header.disks, header.removed) == (before.disks, before.removed)
            && before.removed == before.removed_before;
        let evidence = format!("{} has no request, and the members stay as they were", header.op);
        is_idle.then(|| facts.finding(&NO_FABRICATION, "members", &evidence))
    }

    fn request_committed(&mut self, facts: &GroundTruth, committed: &RequestFacts) -> Judgement {
        let header = &committed.header;
        let sent = facts.clients.sent(header.client);
        let is_requested = sent.is_some_and(|sent| {
            // A client sends its next request only after the reply to this one. An older request is
            // judged by `exactly_once`.
            sent.request > header.request
                || (sent.request == header.request
                    && sent.checksum == header.request_checksum
                    && sent.session == header.session
                    && sent.body == header.checksum_body)
        });
        if is_requested && header.operation != Operation::Root {
            return None;
        }
        let client = header.client;
        let newest = sent.map_or_else(
            || format!("{client} has sent no request"),
            |sent| {
                let (session, request, checksum) = (sent.session, sent.request, sent.checksum);
                format!("the last request of {client} is {session} {request}, checksum {checksum}")
            },
        );
        let evidence = format!(
            "{newest}\n{} is committed: {}, request checksum {}",
            header.op,
            describe(header),
            header.request_checksum,
        );
        Some(facts.finding(&NO_FABRICATION, "log", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_entry_with_a_changed_body() {
        let mut cluster = TestCluster::of(3);
        let mut request = cluster.request(1, b"one");
        // The same request with another body.
        request.body = (*b"won").into();
        let entry = cluster.append(0, &request);
        assert_eq!(cluster.found(), None);
        cluster.commit(0, &entry);
        assert_eq!(cluster.found(), Some("no-fabrication"));
    }

    #[test]
    fn rejects_execution_of_unrequested_operation() {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let entry = cluster.append(0, &request);
        cluster.commit(0, &entry);
        cluster.apply(1, b"won");
        assert_eq!(cluster.found(), Some("no-fabrication"));
    }
}
