//! What an idle period does to a machine: its clocks skip ahead, and the load balancer in front of
//! it forgets connections.

use protosim_engine::engine::Span;
use protosim_engine::format;
use protosim_kernel::Packet;

use super::Node;
use crate::config::FaultKind;
use crate::machine::event::Event;
use crate::time_skip::CATCH_UP;

/// A catch-up period may take as many thread turns as all the time before it, which is enough for a
/// restart, and this many more.
const SPARE_TURNS: u64 = 20_000;

/// The kernel slows down a loop that only reads the clock, so that takes time instead of turns.
const BUSY_TIME_MAX: Span = Span::from_secs(20);

/// The values that the kernel's counters may reach during a catch-up period.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CatchUpBudget {
    turns: u64,
    busy_time: u64,
}

/// What happens to the packets of a dropped connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dropped {
    Reset,
    Blackhole,
}

impl Node {
    /// Adds the time that was skipped since its last step to the monotonic clock, which would
    /// otherwise read `uptime`. Returns the new reading.
    pub(super) fn follow_time_skips(&mut self, uptime: u64) -> u64 {
        let total = self.run_context.skipped.get();
        let skip = total.as_ns() - self.skipped.as_ns();
        let uptime = uptime + skip;
        let supervisor = &mut self.machine.supervisor;
        supervisor.catches_up_until.take_if(|end| *end <= uptime);
        if skip > 0 {
            self.skipped = total;
            self.uptime_at_boot += skip;
            self.catch_up_budget = CatchUpBudget {
                turns: 2 * self.machine.kernel.turns() + SPARE_TURNS,
                busy_time: self.machine.kernel.busy_time() + BUSY_TIME_MAX.as_ns(),
            };
            // A suite goes on testing at once, so nothing may be overlooked.
            if !supervisor.config.is_client() && !self.run_context.config.load.is_self_paced {
                supervisor.catches_up_until = Some(uptime + CATCH_UP.as_ns());
            }
        }
        uptime
    }

    /// Whether a fixed-rate timer seems to run once for each tick of the skipped time. That would
    /// cost as much as simulating all of it.
    pub(crate) fn replays_missed_ticks(&self) -> bool {
        let kernel = &self.machine.kernel;
        let CatchUpBudget { turns, busy_time } = self.catch_up_budget;
        self.supervisor().is_catching_up()
            && (kernel.turns() > turns || kernel.busy_time() > busy_time)
    }

    /// Drops the accepted connections that have been silent for `timeout`. Neither end is told.
    pub(super) fn drop_idle_connections(&mut self, timeout: Span, how: Dropped) {
        let idle = self.machine.kernel.idle_connections(timeout.as_ns());
        if idle.is_empty() {
            return;
        }
        let count = format::counted(idle.len() as u64, "idle connection");
        self.machine.emit(Event::Noted(format!("silently loses {count}")));
        self.machine.supervisor.encountered.push(FaultKind::Idle);
        for (own, peer) in idle {
            self.dropped_streams.extend([((own, peer), how), ((peer, own), how)]);
        }
    }

    /// Whether an incoming packet belongs to a dropped connection. Its sender may get a reset.
    pub(super) fn drops_incoming(&mut self, packet: &Packet) -> bool {
        let Some(how) = self.dropped(packet) else { return false };
        if how == Dropped::Reset {
            self.machine.outbox.extend(packet.refusal());
        }
        true
    }

    /// Whether a packet from the machine's own kernel belongs to a dropped connection. The kernel
    /// may get a reset.
    pub(super) fn drops_outgoing(&mut self, packet: &Packet) -> bool {
        let Some(how) = self.dropped(packet) else { return false };
        if let (Dropped::Reset, Some(reset)) = (how, packet.refusal()) {
            self.local_replies.push_front((self.machine.uptime + 1, reset));
        }
        true
    }

    fn dropped(&self, packet: &Packet) -> Option<Dropped> {
        let (stream, _) = packet.stream_position()?;
        self.dropped_streams.get(&stream).copied()
    }
}
