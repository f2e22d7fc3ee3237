//! Which faults seeds draw, and how often: the checked form of the table `[faults]`.
//!
//! The searches, which turn each seed into a list of faults, read these settings. A *pattern* is
//! a recipe for a few related faults. A *profile*, such as `calm` or `harsh-disk`, sets
//! the overall conditions of a run.

use std::fmt;

use protosim_engine::engine::Span;
use protosim_engine::scenario::Profile;
use protosim_linux::Pattern;

use super::fault_kind::FaultKind;
use crate::circumstance::NetworkFaultKind;

/// A set of fault patterns with their weights, made for one kind of system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FaultMix {
    /// Power losses, partitions and stalls, timed to hit writes, replies and elections.
    #[default]
    Database,
    /// Mostly operational faults: deploys, failovers, and outages of up to 20 minutes.
    Application,
    /// Like `Database`, with more packet loss and more restarts. These expose the basic mistakes of
    /// a new replication protocol.
    Protocol,
}

impl fmt::Display for FaultMix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Database => "database",
            Self::Application => "application",
            Self::Protocol => "protocol",
        })
    }
}

/// The settings for the runs that break the connections of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hostility {
    /// The faults under which the assertions of a test count. Under any other, the test fails only by
    /// crashing the code under test, or by leaving a thread blocked for good.
    pub tolerated: Vec<NetworkFaultKind>,
}

/// The settings of fault injection. Shares of seeds are in parts per million.
#[derive(Clone, Debug)]
pub struct Faults {
    /// The patterns that seeds draw from.
    pub mix: FaultMix,
    /// The kinds of network faults that seeds may draw. Each machine has its own list of the
    /// others.
    pub kinds: Vec<FaultKind>,
    /// The kinds that the file lists anywhere. The defaults do not count.
    pub listed: Vec<FaultKind>,
    /// The profile of runs for which the command line names none.
    pub profile: Profile,
    /// The code at which most seeds aim their stalls and stops. Empty if there is no focus.
    pub focus: Vec<Pattern>,
    /// The share of seeds that inject faults during the first start of the programs.
    pub boot_ppm: u32,
    /// The share of seeds that have only small delays, under which a failing test is flaky.
    pub delay_ppm: u32,
    /// The longest time for which such a seed starves a thread of a suite.
    pub max_delay: Span,
    /// Set if some seeds of a test command break its connections.
    pub hostility: Option<Hostility>,
    /// Whether seeds may split TCP segments, so that a read returns only part of a write.
    pub split_segments: bool,
    /// Whether seeds may shift the wall clock of one server by up to a day.
    pub clock_jumps: bool,
}

impl Faults {
    /// Any busy computer delays threads for this long. A longer delay is a *starvation*.
    pub const ORDINARY_DELAY: Span = Span::from_ms(50);
}

impl Default for Faults {
    fn default() -> Self {
        Self {
            mix: FaultMix::default(),
            kinds: FaultKind::ALL.into(),
            listed: Vec::new(),
            profile: Profile::Swarm,
            focus: Vec::new(),
            // Each of these runs may cost as much as twenty others.
            boot_ppm: 25_000,
            delay_ppm: 0,
            // This outlasts the usual timeout of a second, but not Mocha's limit for each test.
            max_delay: Span::from_ms(1500),
            hostility: None,
            split_segments: false,
            clock_jumps: false,
        }
    }
}
