//! A new client takes over only a session that was idle for long.
//!
//! An evicted client can't know whether its open request was executed. And busy clients that evict
//! each other make no progress.

use vsr_core::client::Client;

use crate::checkers::checker::{Checker, Judgement, NewlyCommitted};
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::Span;

const EVICTION_IDLE: Property =
    Property::cost("eviction-idle", "A new client evicted a session that was in use.");

#[derive(Debug, Default)]
pub(in crate::checkers) struct EvictionIdle;

impl Checker for EvictionIdle {
    fn committed(&mut self, facts: &GroundTruth, committed: &NewlyCommitted<'_>) -> Judgement {
        let op = committed.header.op;
        let evicted = facts.clients.last_evicted().filter(|evicted| evicted.by == op)?;
        // The primary waits twice as long, but its clock may be fast.
        let least = Span::from_ns(Client::retry_wait_max(&facts.configuration).as_ns());
        if facts.now.since(evicted.active_at) >= least {
            return None;
        }
        let evidence = format!(
            "{op} opens a session, and evicts that of {}\nits last request was committed at {}, \
             and a client waits up to {least} before it repeats a request",
            evicted.client, evicted.active_at,
        );
        Some(facts.finding(&EVICTION_IDLE, "Register", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::number::ClientId;

    use crate::checkers::test_support::TestCluster;
    use protosim_engine::engine::Span;

    #[test]
    fn rejects_eviction_of_a_session_that_was_just_used() {
        for (idle, expected) in [(Span::ZERO, Some("eviction-idle")), (Span::from_secs(60), None)] {
            let mut cluster = TestCluster::of(3);
            cluster.wait(idle);
            cluster.configuration.clients_max = 1;
            let register = cluster.request_of(ClientId::new(0xc2), 0, b"");
            let entry = cluster.append(0, &register);
            cluster.commit(0, &entry);
            assert_eq!(cluster.found(), expected);
        }
    }
}
