//! The primary serves requests in the order of their arrival.
//!
//! A client that waits while others are served again and again is starved, even if it receives its
//! reply in the end.

use std::collections::BTreeMap;

use vsr_core::message::Refusal;
use vsr_core::number::{ClientId, ReplicaIndex, RequestNumber, ViewNumber};

use crate::checkers::checker::{Checker, Judgement, RequestDelivered};
use crate::checkers::ground_truth::{Effect, GroundTruth, RequestFacts};
use crate::checkers::property::Property;
use protosim_engine::engine::time::Time;

const FAIR_ORDER: Property =
    Property::cost("fair-order", "The primary passes over a request while it serves later ones.");

/// How many later requests may be committed first, per client with a request in flight.
const OVERTAKEN_MAX: usize = 4;

/// A request that has arrived at the primary.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    request: RequestNumber,
    primary: ReplicaIndex,
    view: ViewNumber,
    /// The number of arrivals before.
    order: u64,
    at: Time,
    /// Whether the primary had no reason to reject the request.
    is_acceptable: bool,
    /// The number of requests that were in flight at the same time, at most.
    in_flight: usize,
    /// How many later requests were committed first.
    overtaken: usize,
}

#[derive(Debug, Default)]
pub(in crate::checkers) struct FairOrder {
    arrivals: BTreeMap<ClientId, Arrival>,
    count: u64,
    /// The view of the newest committed request.
    served_view: Option<ViewNumber>,
}

impl Checker for FairOrder {
    fn request_delivered(
        &mut self,
        facts: &GroundTruth,
        delivered: &RequestDelivered,
    ) -> Judgement {
        let RequestDelivered { to, client, request } = *delivered;
        let known = facts.replica(to);
        let view = known.normal_view?;
        let is_known = |arrival: &Arrival| {
            arrival.is_acceptable
                && (arrival.request, arrival.primary, arrival.view) == (request, to, view)
        };
        if facts.configuration.primary(view) != to
            || self.arrivals.get(&client).is_some_and(is_known)
        {
            return None;
        }
        // A new primary first commits the log of earlier views. Until then it may not know the
        // session. A client may learn of its session from a backup before the primary does, so its
        // first request does not count.
        let is_acceptable = facts.clients.is_next(client, request)
            && request.get() > 1
            && self.served_view == Some(view)
            && known.applied == facts.log.applies_count();
        let (order, at) = (self.count, facts.now);
        self.count += 1;
        let arrival = Arrival {
            request,
            primary: to,
            view,
            order,
            at,
            is_acceptable,
            in_flight: 0,
            overtaken: 0,
        };
        self.arrivals.insert(client, arrival);
        let in_flight = self.arrivals.len();
        for arrival in self.arrivals.values_mut() {
            arrival.in_flight = arrival.in_flight.max(in_flight);
        }
        None
    }

    /// An overloaded primary may refuse a request, but not drop it.
    fn refusal_sent(&mut self, _: &GroundTruth, refusal: &Refusal) -> Judgement {
        self.arrivals.remove(&refusal.client);
        None
    }

    fn request_committed(&mut self, facts: &GroundTruth, committed: &RequestFacts) -> Judgement {
        let RequestFacts { header, effect, .. } = committed;
        if *effect != Effect::Applied {
            return None;
        }
        self.served_view = Some(header.view);
        if self.arrivals.get(&header.client)?.request != header.request {
            return None;
        }
        let served = self.arrivals.remove(&header.client)?;
        let is_overtaken = |arrival: &Arrival| {
            arrival.is_acceptable
                && arrival.order < served.order
                && (arrival.primary, arrival.view) == (served.primary, header.view)
        };
        for (client, arrival) in &mut self.arrivals {
            arrival.overtaken += usize::from(is_overtaken(arrival));
            if arrival.overtaken > OVERTAKEN_MAX * arrival.in_flight
                && facts.clients.is_next(*client, arrival.request)
            {
                let Arrival { request, primary, view, at, overtaken, .. } = *arrival;
                let evidence = format!(
                    "{request} of {client} reached {primary}, the primary of {view}, at {at}\n{overtaken} requests that arrived later were committed since, the last one {} of {}",
                    header.request, header.client,
                );
                return Some(facts.finding(&FAIR_ORDER, "request", &evidence));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use vsr_core::number::ClientId;

    use super::OVERTAKEN_MAX;
    use crate::checkers::test_support::{CLIENT, TestCluster};

    const OTHER: ClientId = ClientId::new(0xc2);

    /// Lets one request wait while [`CLIENT`] completes others, up to number 20. Returns the number
    /// of the last one, and the finding.
    fn completed_first(is_delivered: bool) -> (u64, Option<&'static str>) {
        let mut cluster = TestCluster::of(3);
        let register = cluster.request_of(OTHER, 0, b"");
        let entry = cluster.append(0, &register);
        cluster.commit(0, &entry);
        let first = cluster.request_in(2, OTHER, 1, b"done");
        let entry = cluster.append(0, &first);
        for replica in 0..3 {
            cluster.apply(replica, &first.body);
        }
        cluster.reply(0, 0, &entry, &first.body);
        let waiting = cluster.request_in(2, OTHER, 2, b"waits");
        cluster.complete(1, b"first");
        if is_delivered {
            cluster.deliver_request(0, &waiting);
        }
        for number in 2..=20 {
            let request = cluster.request_of(CLIENT, number, &number.to_le_bytes());
            cluster.deliver_request(0, &request);
            let entry = cluster.append(0, &request);
            for replica in 0..3 {
                cluster.apply(replica, &request.body);
            }
            cluster.reply(0, 0, &entry, &request.body);
            if cluster.found().is_some() {
                return (number, cluster.found());
            }
        }
        (20, None)
    }

    #[test]
    fn rejects_primary_that_passes_over_a_request() {
        let most = 2 * OVERTAKEN_MAX as u64;
        assert_eq!(completed_first(true), (most + 2, Some("fair-order")));
        assert_eq!(completed_first(false), (20, None), "the request has not arrived");
    }
}
