//! The fault `outage`: a machine keeps running, but the network cuts it off.
//!
//! Its peers get TCP resets, or no answer at all if the outage is *silent*.
//!
//! During an outage, the machine passes each incoming packet to `refuse` instead of its kernel.
//! Every outgoing packet, including those resets, must get past `swallow`.

use protosim_engine::engine::Span;
use protosim_kernel::Packet;

/// An outage sends this many resets at once, and then only one in each interval.
///
/// Minutes of a retry storm would take too long to simulate. The burst suffices to detect one.
pub const RESET_BURST: u64 = 2_000;
const INTERVAL: Span = Span::from_ms(200);

/// The active outages of a machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Outages {
    /// For each active outage, whether it is silent.
    silent: Vec<bool>,
    /// The rate limit is a token bucket. This is the machine's clock when it is full again.
    refilled_at: u64,
}

impl Outages {
    pub(super) fn begin(&mut self, is_silent: bool) {
        self.silent.push(is_silent);
    }

    pub(super) fn end(&mut self, is_silent: bool) {
        // A power loss may have ended it already.
        if let Some(index) = self.silent.iter().position(|other| *other == is_silent) {
            self.silent.remove(index);
        }
    }

    pub(super) const fn is_on(&self) -> bool {
        !self.silent.is_empty()
    }

    /// The reset for a packet that does not reach the machine, if it has one and the rate limit
    /// allows it. `now` is the machine's uptime in nanoseconds.
    pub(super) fn refuse(&mut self, packet: &Packet, now: u64) -> Option<Packet> {
        if self.refilled_at >= now + INTERVAL.times(RESET_BURST).as_ns() {
            return None;
        }
        let reset = packet.refusal()?;
        self.refilled_at = self.refilled_at.max(now) + INTERVAL.as_ns();
        Some(reset)
    }

    /// Whether a packet of the machine is lost. A silent outage begins with the last
    /// acknowledgements, and has no connection that could send more.
    pub(super) fn swallow(&self, packet: &Packet) -> bool {
        let kind = Packet::KINDS[usize::from(packet.kind())];
        self.silent.iter().any(|is_silent| kind != if *is_silent { "Ack" } else { "Reset" })
    }
}
