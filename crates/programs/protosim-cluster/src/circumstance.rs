//! What differs between the real machines and days on which a test runs, besides its schedule.

use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Seed, Span, WallTime};
use protosim_kernel::{self as kernel, Machine};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time_skip::parse;

/// The period of a [`Circumstance::Phase`], in nanoseconds.
pub const SECOND: u64 = Span::from_secs(1).as_ns();

/// One way in which the machine of a test command differs from the usual one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Circumstance {
    /// The run begins at this time in UTC, such as `2026-01-31T23:59:59Z`.
    Date(String),
    /// The wall clock begins its next second after this time. Its milliseconds then also begin at
    /// other moments than those of the monotonic clock.
    Phase(Span),
    /// The monotonic clock is ahead by this time, so that it ticks at other moments of a test.
    Uptime(Span),
    /// The value of `TZ`.
    TimeZone(String),
    /// The value of `PYTHONHASHSEED`.
    HashSeed(u32),
    /// The number of CPUs.
    Processors(u32),
    /// Files get the time of the last timer tick, which is up to 4 ms old.
    CoarseFileTimes,
    /// Binding to port 0 yields the previous port again, if that is free.
    ReusedPorts,
    /// Every other nonblocking write to the standard output, as in Node.js, finds the pipe full and
    /// fails with `EAGAIN`. A write that directly follows a poll succeeds.
    FullPipe,
    /// Threads take turns in another order, but get the same random numbers. Each number is another
    /// draw.
    Interleaving(u32),
    /// Python's threads ask for the interpreter's lock as soon as its holder is held, instead of
    /// after 5 ms. A schedule then reorders them in next to no time.
    QuickSwitches,
    /// One random draw of a test falls into the lowest or the highest thousandth of its range. Only
    /// the plugins for Python and Node.js can arrange that, and only for a test with its own seed.
    ExtremeDraw(ExtremeDraw),
    /// The monotonic clock ticks before each of the first timers that a test sets. Node.js counts in
    /// milliseconds, so this separates timers that are usually due together. Only its plugin does it.
    StaggeredTimers,
    /// A connection of a test breaks, or one of its servers is unreachable for a while.
    NetworkFault(NetworkFault),
}

/// A fault that begins with one of the messages of a test. That message is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NetworkFault {
    /// What happens to the connection of that message, or to the port of its server.
    pub kind: NetworkFaultKind,
    /// The number of messages that pass first.
    pub after: u32,
    /// How long a partition or an outage lasts.
    #[serde(default)]
    pub span: Span,
}

/// The effect of a [`NetworkFault`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NetworkFaultKind {
    /// Both ends of the connection get a reset.
    Reset,
    /// All packets to and from the server's port are lost.
    Partition,
    /// All connections to the server's port get a reset, and new ones are refused.
    Outage,
}

impl NetworkFaultKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Reset, Self::Partition, Self::Outage];

    /// The kind's name in scenarios and options.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reset => "reset",
            Self::Partition => "partition",
            Self::Outage => "outage",
        }
    }
}

impl NetworkFault {
    fn plan(self, kernel: &mut Machine) {
        let kind = match self.kind {
            NetworkFaultKind::Reset => kernel::NetworkFaultKind::Reset,
            NetworkFaultKind::Partition => kernel::NetworkFaultKind::Partition,
            NetworkFaultKind::Outage => kernel::NetworkFaultKind::Outage,
        };
        kernel.plan_network_fault(kernel::NetworkFault {
            after: self.after,
            kind,
            span: self.span.as_ns(),
        });
    }
}

/// The random draw that takes an extreme value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExtremeDraw {
    /// The number of the test's draws that come first.
    pub after: u32,
    /// Whether the value is high rather than low.
    pub high: bool,
}

impl Circumstance {
    /// The name of what it varies.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Date(_) => "date",
            Self::Phase(_) => "timer phase",
            Self::Uptime(_) => "uptime",
            Self::TimeZone(_) => "time zone",
            Self::HashSeed(_) => "hash seed",
            Self::Processors(_) => "CPUs",
            Self::CoarseFileTimes => "file times",
            Self::ReusedPorts => "ports",
            Self::FullPipe => "full pipe",
            Self::Interleaving(_) => "interleaving",
            Self::QuickSwitches => "quick switches",
            Self::ExtremeDraw(_) => "extreme draw",
            Self::StaggeredTimers => "staggered timers",
            Self::NetworkFault(_) => "network fault",
        }
    }

    /// Whether programs learn of it when they start, so that it must not change afterwards.
    pub const fn is_read_at_start(&self) -> bool {
        matches!(self, Self::Date(_) | Self::TimeZone(_) | Self::HashSeed(_) | Self::Processors(_))
    }

    /// The environment variable that sets it, if there is one.
    pub fn variable(&self) -> Option<(&'static str, String)> {
        match self {
            Self::TimeZone(zone) => Some(("TZ", zone.clone())),
            Self::HashSeed(seed) => Some(("PYTHONHASHSEED", seed.to_string())),
            Self::Date(_)
            | Self::Phase(_)
            | Self::Uptime(_)
            | Self::Processors(_)
            | Self::CoarseFileTimes
            | Self::ReusedPorts
            | Self::FullPipe
            | Self::Interleaving(_)
            | Self::QuickSwitches
            | Self::ExtremeDraw(_)
            | Self::StaggeredTimers
            | Self::NetworkFault(_) => None,
        }
    }

    /// Why its value is invalid, if it is.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        match self {
            Self::Date(time) if parse(time).is_none_or(|time| time < EPOCH) => {
                Some("expected a time in UTC from 2026 on, such as \"2026-01-31T23:59:59Z\"")
            }
            Self::Phase(span) if span.as_ns() > SECOND => Some("`phase` exceeds the maximum of 1s"),
            Self::Uptime(span) if span.as_ns() > SECOND => {
                Some("`uptime` exceeds the maximum of 1s")
            }
            Self::Processors(count) if !(1..=64).contains(count) => {
                Some("expected 1 to 64 processors")
            }
            Self::Date(_)
            | Self::Phase(_)
            | Self::Uptime(_)
            | Self::TimeZone(_)
            | Self::HashSeed(_)
            | Self::Processors(_)
            | Self::CoarseFileTimes
            | Self::ReusedPorts
            | Self::FullPipe
            | Self::Interleaving(_)
            | Self::QuickSwitches
            | Self::ExtremeDraw(_)
            | Self::StaggeredTimers
            | Self::NetworkFault(_) => None,
        }
    }

    /// Does the kernel's part. Clocks, variables, draws and timers are set elsewhere.
    pub(crate) fn apply(&self, kernel: &mut Machine, seed: Seed) {
        match self {
            Self::Date(_)
            | Self::Phase(_)
            | Self::Uptime(_)
            | Self::TimeZone(_)
            | Self::HashSeed(_)
            | Self::ExtremeDraw(_)
            | Self::StaggeredTimers => {}
            Self::NetworkFault(fault) => fault.plan(kernel),
            Self::Processors(count) => kernel.config_mut().processors = *count,
            Self::CoarseFileTimes => kernel.config_mut().has_coarse_file_times = true,
            Self::ReusedPorts => kernel.config_mut().reuses_ports = true,
            Self::FullPipe => kernel.config_mut().has_full_output = true,
            Self::QuickSwitches => kernel.config_mut().has_quick_switches = true,
            Self::Interleaving(draw) => {
                kernel.reseed_scheduler(seed.derive("interleaving", (*draw).into()).number());
            }
        }
    }
}

/// How far these circumstances advance a wall clock that would otherwise begin the run at `usual`.
pub(crate) fn clock_offset(circumstances: &[Circumstance], usual: WallTime) -> Span {
    let mut start = usual.as_ns();
    for circumstance in circumstances {
        if let Circumstance::Date(time) = circumstance {
            start = start.max(parse(time).expect("scenarios are validated").as_ns());
        }
    }
    for circumstance in circumstances {
        if let Circumstance::Phase(span) = circumstance {
            start += (2 * SECOND - start % SECOND - span.as_ns()) % SECOND;
        }
    }
    WallTime::from_ns(start).since(usual)
}

/// How far these circumstances advance the monotonic clock.
pub(crate) fn uptime_offset(circumstances: &[Circumstance]) -> Span {
    let mut offset = Span::ZERO;
    for circumstance in circumstances {
        if let Circumstance::Uptime(span) = circumstance {
            offset = *span;
        }
    }
    offset
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phase_is_the_time_until_the_next_second_with_or_without_a_date() {
        let usual = EPOCH.plus(Span::from_ms(10_800));
        let phase = Circumstance::Phase(Span::from_ms(300));
        assert_eq!(clock_offset(&[], usual), Span::ZERO);
        assert_eq!(clock_offset(std::slice::from_ref(&phase), usual), Span::from_ms(900));

        let date = Circumstance::Date("2026-01-31T23:59:59Z".to_owned());
        let start = usual.plus(clock_offset(&[phase, date], usual));
        assert_eq!(start.plus(Span::from_ms(300)), parse("2026-02-01T00:00:00Z").unwrap());
    }
}
