//! Every request of a running client receives its reply.

use vsr_core::number::{ClientId, OpNumber};

use super::{Phase, overdue};
use crate::checkers::checker::Judgement;
use crate::checkers::ground_truth::{GroundTruth, Waiting};
use crate::checkers::property::Property;
use protosim_engine::format::seconds;

const REQUEST_COMPLETES: Property =
    Property::liveness("request-completes", "A client does not receive a reply.");

/// Whether no client waits for a reply.
pub(super) fn is_complete(facts: &GroundTruth) -> bool {
    facts.clients.waiting().next().is_none()
}

pub(super) fn check(facts: &GroundTruth, phase: &Phase) -> Judgement {
    if phase.is_idle {
        return None;
    }
    let (Waiting { client, sent, since }, bound) = facts.clients.waiting().find_map(|waiting| {
        let since = waiting.since.max(phase.began);
        Some((waiting, phase.exceeded(phase.bounds.request_completes, since, facts.now)?))
    })?;
    let place = if sent.session.get() == 0 { "registration" } else { "request" };
    let evidence = format!(
        "{client} sent {} at {since} and has waited for {}\n{}\n{}",
        sent.request,
        seconds(facts.now.since(since)),
        phase.deadline_text(facts, bound),
        log_text(facts, client),
    );
    Some(overdue(facts, phase, &REQUEST_COMPLETES, place, &evidence))
}

/// The state of the log and the last operation of the client in it.
fn log_text(facts: &GroundTruth, client: ClientId) -> String {
    let (view, head) = facts.log.newest();
    let commit = facts.log.commit();
    let mut newest_first = (facts.log.first_op().get()..=commit.get())
        .rev()
        .flat_map(|op| facts.log.requests(OpNumber::new(op)))
        .map(|request| &request.header)
        .filter(|header| header.client == client);
    let last = newest_first.next().map_or_else(
        || "it contains no request of the client".to_owned(),
        |header| format!("the client's last request there is {} at {}", header.request, header.op),
    );
    format!("the log of {view} ends at {head} and is committed up to {commit}; {last}")
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::{CLIENT, ENVIRONMENT, TestCluster, core};

    #[test]
    fn rejects_request_without_a_reply() {
        let mut cluster = TestCluster::of(3);
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.request(1, b"one");
        assert!(!cluster.checkers.is_settled());
        cluster.overdue();
        assert_eq!(cluster.found(), Some("request-completes"));
    }

    #[test]
    fn stable_view_has_no_time_for_view_changes() {
        for (normal, expected) in [(&[0, 1, 2][..], Some("request-completes")), (&[0], None)] {
            let mut cluster = TestCluster::of(3);
            cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
            cluster.heartbeat(0, normal);
            cluster.request(1, b"one");
            cluster.checkers.check_overdue(cluster.now);
            cluster.wait(cluster.checkers.phase_ends().unwrap().since(cluster.now).percent(50));
            cluster.checkers.check_overdue(cluster.now);
            assert_eq!(cluster.found(), expected);
        }
    }

    #[test]
    fn ignores_crashed_client_and_recent_request() {
        let mut cluster = TestCluster::of(3);
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.heartbeat(0, &[0, 1, 2]);
        cluster.request(1, b"one");
        cluster.checkers.client_gone(cluster.now, CLIENT);
        cluster.wait(cluster.checkers.phase_ends().unwrap().since(cluster.now));
        cluster.request(2, b"two");
        cluster.overdue();
        assert_eq!(cluster.found(), None);
    }

    #[test]
    fn accepts_reply_in_time() {
        let mut cluster = TestCluster::of(3);
        cluster.checkers.begin_liveness(cluster.now, core(&[0, 1, 2]), &ENVIRONMENT);
        cluster.complete(1, b"one");
        cluster.heartbeat(0, &[0, 1, 2]);
        assert!(cluster.checkers.is_settled());
        cluster.overdue();
        assert_eq!(cluster.found(), None);
    }
}
