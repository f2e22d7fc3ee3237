//! The latency and fault rates of disks.
//!
//! This is the section `disk` of a scenario, from which the sector disk of state machines draws the
//! outcome of each request. Linux machines do not use it. The *tail* is a rare, long delay on top
//! of the usual latency. A *torn* write leaves some of its sectors old.

use serde::{Deserialize, Serialize};

use crate::engine::random::MILLION;
use crate::engine::time::Span;

/// The latency of disks, the effect of crashes on writes under way, and the rates of random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DiskRates {
    /// The minimum latency of a write.
    pub write_latency: Span,
    /// The minimum latency of a read.
    pub read_latency: Span,
    /// The maximum additional latency, uniformly distributed.
    pub jitter: Span,
    /// The additional latency for each sector.
    pub sector_latency: Span,
    /// Requests per million that are delayed by the tail.
    pub tail_ppm: u32,
    /// The maximum delay of the tail.
    pub tail: Span,
    /// Failed reads and writes per million. Each sector of a failed write is old or new.
    pub error_ppm: u32,
    /// Per million writes under way at a crash: those that are kept.
    pub crash_kept_ppm: u32,
    /// Per million writes under way at a crash: those that are lost. The others are torn.
    pub crash_lost_ppm: u32,
    /// Per million writes lost in a crash: those that still reach the disk later.
    pub crash_late_ppm: u32,
    /// The maximum delay of the writes that are lost in a crash, but still reach the disk later.
    pub crash_late: Span,
    /// Per million writes to sectors that may become corrupt: those that become corrupt once they
    /// are durable.
    pub rot_ppm: u32,
    /// Per million such writes: those that are lost, but reported durable.
    pub lost_ppm: u32,
    /// Per million such writes: those that go to the wrong place, but are reported durable.
    pub misdirected_ppm: u32,
    /// Per million reads of sectors that may become corrupt: those that return one sector from the
    /// wrong place.
    pub misread_ppm: u32,
}

impl Default for DiskRates {
    /// A healthy flash disk. Crashes keep, lose and tear writes in equal parts.
    fn default() -> Self {
        Self {
            write_latency: Span::from_us(60),
            read_latency: Span::from_us(40),
            jitter: Span::from_us(40),
            sector_latency: Span::from_us(2),
            tail_ppm: 0,
            tail: Span::ZERO,
            error_ppm: 0,
            crash_kept_ppm: MILLION / 3,
            crash_lost_ppm: MILLION / 3,
            crash_late_ppm: 0,
            crash_late: Span::ZERO,
            rot_ppm: 0,
            lost_ppm: 0,
            misdirected_ppm: 0,
            misread_ppm: 0,
        }
    }
}

impl DiskRates {
    /// Returns these disk rates without random faults and long delays.
    #[must_use]
    pub const fn without_faults(self) -> Self {
        Self {
            tail_ppm: 0,
            error_ppm: 0,
            crash_late_ppm: 0,
            rot_ppm: 0,
            lost_ppm: 0,
            misdirected_ppm: 0,
            misread_ppm: 0,
            ..self
        }
    }

    /// Whether writes have no silent faults and stay healthy.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        self.rot_ppm == 0 && self.lost_ppm == 0 && self.misdirected_ppm == 0
    }
}
