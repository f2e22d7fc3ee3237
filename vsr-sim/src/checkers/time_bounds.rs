//! How long recovery may take, computed from the steps that it consists of.

use vsr_core::client::Client;
use vsr_core::configuration::Configuration;
use vsr_core::time::Duration;
use vsr_core::timeout::{BACKOFF_DOUBLINGS_MAX, VIEW_DOUBLINGS_MAX};

use protosim_engine::engine::time::Span;

/// The worst delays while no fault is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Environment {
    /// The longest delay of a packet. Each exchange may take [`TRIES`] of them.
    pub packet_delay: Span,
    /// The longest duration of a write.
    pub write_latency: Span,
    /// The longest duration of a read.
    pub read_latency: Span,
    /// How much a node's clock may run too slowly, in parts per million.
    pub clock_slow_ppm: u64,
    /// The number of clients.
    pub clients: u64,
    /// The number of operations in the longest log.
    pub operations: u64,
}

/// How often an exchange may be repeated: packets from before the phase can be lost or outdated.
pub const TRIES: u64 = 3;

/// The least number of entries or headers in one repair request.
const BATCH: u64 = 8;

/// The time limits of a phase, counted from its beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Until the core is normal in one view.
    pub view_converges: Span,
    /// Until a request has its reply, counted from the request if that is later.
    pub request_completes: Span,
    /// Until every replica of the core has executed all operations.
    pub catch_up: Span,
    /// The part of each bound that is for view changes. A core that stays in its view does not get
    /// it.
    pub view_changes: Span,
}

impl Bounds {
    /// The bounds of a cluster.
    ///
    /// Each wait of the protocol counts with full backoff and jitter, on a slow clock.
    #[must_use]
    pub fn of(configuration: &Configuration, environment: &Environment) -> Self {
        let timeouts = &configuration.timeouts;
        let wait = |base: Duration| longest(base, BACKOFF_DOUBLINGS_MAX, environment);
        let replicas = u64::from(configuration.replica_count);
        // A round trip, with two pairs of superblock writes or two entry writes at each end.
        let round = environment.packet_delay.times(2).plus(environment.write_latency.times(4));
        let exchange = |base: Duration| wait(base).plus(round).times(TRIES);

        // A start reads the superblock, the headers and the entries in sequence, and writes the
        // superblock.
        let boot = environment
            .read_latency
            .times(environment.operations + 5)
            .plus(environment.write_latency.times(4));
        let batches = environment.operations / BATCH + 1;
        let transfer = wait(timeouts.repair).plus(round).times(2 * batches);
        let one_view = longest(timeouts.abandon_view_change, VIEW_DOUBLINGS_MAX, environment)
            .plus(exchange(timeouts.resend_start_view_change))
            .plus(wait(timeouts.forget_votes))
            .plus(exchange(timeouts.resend_do_view_change))
            .plus(exchange(timeouts.get_view));
        let notice = wait(timeouts.suspect_primary).plus(wait(timeouts.check_quorum));
        // Each replica is primary once in as many views as there are replicas, so one of these
        // views has a primary in the core. The count may restart once, from the greatest view.
        let view_changes = one_view.times(2 * replicas);
        let view_converges = boot.plus(notice).plus(view_changes).plus(transfer);

        let commit = exchange(timeouts.resend_prepare).plus(exchange(timeouts.send_commit));
        let retry = Client::retry_wait_max(configuration);
        let retry = slowed(Span::from_ns(retry.as_ns()), environment).plus(round).times(TRIES);
        // All clients send at once, and each request may wait for all others.
        let request_completes =
            view_converges.plus(retry).plus(commit.times(environment.clients.max(1)));
        let catch_up = view_converges.plus(commit).plus(transfer);
        Self { view_converges, request_completes, catch_up, view_changes }
    }

    /// The longest bound.
    #[must_use]
    pub fn longest(&self) -> Span {
        self.view_converges.max(self.request_completes).max(self.catch_up)
    }
}

/// The longest wait for a timeout that doubles this often.
fn longest(base: Duration, doublings: u32, environment: &Environment) -> Span {
    let backed_off = Span::from_ns(base.times(1 << doublings).as_ns());
    slowed(backed_off.percent(150), environment)
}

fn slowed(span: Span, environment: &Environment) -> Span {
    let more = span.as_ns() / 1_000_000 * environment.clock_slow_ppm;
    span.plus(Span::from_ns(more))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENVIRONMENT: Environment =
        Environment { clients: 4, operations: 100, ..crate::checkers::test_support::ENVIRONMENT };

    #[test]
    fn bounds_grow_with_each_source_of_delay() {
        let bounds =
            |count, environment: &Environment| Bounds::of(&Configuration::of(count), environment);
        let base = bounds(3, &ENVIRONMENT);
        assert!(base.view_converges < base.request_completes);
        assert!(base.view_converges < base.catch_up);
        let slower = [
            Environment { packet_delay: Span::from_ms(50), ..ENVIRONMENT },
            Environment { write_latency: Span::from_ms(50), ..ENVIRONMENT },
            Environment { read_latency: Span::from_ms(50), ..ENVIRONMENT },
            Environment { clock_slow_ppm: 100_000, ..ENVIRONMENT },
            Environment { operations: 1_000, ..ENVIRONMENT },
        ];
        for environment in slower {
            let slow = bounds(3, &environment);
            assert!(slow.view_converges > base.view_converges, "{environment:?}");
            assert!(slow.longest() > base.longest(), "{environment:?}");
        }
        assert!(bounds(5, &ENVIRONMENT).view_converges > base.view_converges);
        let crowded = Environment { clients: 8, ..ENVIRONMENT };
        assert!(bounds(3, &crowded).request_completes > base.request_completes);
    }
}
