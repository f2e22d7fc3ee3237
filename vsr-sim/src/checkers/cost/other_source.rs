//! A replica does not keep asking one silent peer for a checkpoint. That peer may never return, and
//! others have a checkpoint too.
//!
//! A run would only stall if that peer stays down after the faults have stopped. This rule also
//! judges outages that end.

use vsr_core::message::Command;
use vsr_core::number::{REPLICA_COUNT_MAX, ReplicaIndex};

use crate::checkers::checker::{Checker, Delivered, Judgement};
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::Time;

const OTHER_SOURCE: Property =
    Property::cost("other-source", "A replica asks only a silent peer for a checkpoint.");

/// A replica that soon picks one of two peers at random exceeds this once in millions of outages.
const TRIES_MAX: u32 = 36;

#[derive(Debug, Default)]
pub(in crate::checkers) struct OtherSource {
    asked: [Option<Asked>; REPLICA_COUNT_MAX as usize],
}

/// The last requests of a replica. They went to one peer, which has not been heard since.
#[derive(Clone, Copy, Debug)]
struct Asked {
    peer: ReplicaIndex,
    first: Time,
    last: Time,
    /// Requests of the same moment are one try.
    tries: u32,
}

impl Checker for OtherSource {
    fn message_addressed(&mut self, facts: &GroundTruth, sent: &Delivered<'_>) -> Judgement {
        let Delivered { to: peer, message, .. } = *sent;
        let (by, now) = (message.from, facts.now);
        if !matches!(message.command, Command::GetCheckpoint(_)) {
            return None;
        }
        let goes_on = |it: &Asked| it.peer == peer && it.first >= facts.replica(by).booted_at;
        let before = self.asked[by.index()].filter(goes_on);
        let Asked { first, last, tries, .. } =
            before.unwrap_or(Asked { peer, first: now, last: now, tries: 1 });
        let tries = tries + u32::from(last < now);
        self.asked[by.index()] = Some(Asked { peer, first, last: now, tries });
        (tries > TRIES_MAX && facts.configuration.replica_count > 2).then(|| {
            let evidence = format!(
                "{by} has asked {peer} {tries} times since {first}, and no other replica\n\
                 no message of {peer} has reached it in that time"
            );
            facts.finding(&OTHER_SOURCE, "GetCheckpoint", &evidence)
        })
    }

    fn message_delivered(&mut self, _: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        self.asked[delivered.to.index()].take_if(|asked| asked.peer == delivered.message.from);
        None
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::message::GetCheckpoint;
    use vsr_core::number::OpNumber;

    use super::*;
    use crate::checkers::test_support::TestCluster;
    use protosim_engine::engine::Span;

    fn ask(cluster: &mut TestCluster, peer: u8, times: u32) {
        for _ in 0..times {
            cluster.wait(Span::from_ms(1));
            cluster.address(2, peer, Command::GetCheckpoint(GetCheckpoint::any(OpNumber::new(1))));
        }
    }

    #[test]
    fn rejects_endless_requests_to_one_silent_peer() {
        let mut cluster = TestCluster::of(3);
        ask(&mut cluster, 0, TRIES_MAX);
        ask(&mut cluster, 1, 1);
        ask(&mut cluster, 0, TRIES_MAX);
        cluster.deliver(0, 2, 0, Command::StartViewChange, cluster.now);
        ask(&mut cluster, 0, TRIES_MAX);
        assert_eq!(cluster.found(), None);
        ask(&mut cluster, 0, 1);
        assert_eq!(cluster.found(), Some("other-source"));
    }
}
