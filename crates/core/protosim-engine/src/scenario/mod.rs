//! Scenarios: everything that a run is a function of. They are drawn from a seed or read from a
//! file.
//!
//! Most fields are the same for all systems. Each system defines the types of the others, which are
//! called its *sections*: `cluster`, `workload`, `budget` and the expectations. Doc comments of
//! fields become the descriptions in the JSON Schema.
//!
//! The submodules:
//!
//! - `action`, `packet_faults`: what a step does, and the faults of single packets.
//! - `sections`, `untyped`, `typed`: the traits of sections, their type-erased form, and
//!   conversions.
//! - `check`, `validate`, `source_location`: find invalid values, collect them, and locate them.
//! - `schema`: the parts of the JSON Schema that cannot be derived.
//! - `rename`: translates the names of nodes.
//! - `around`: mixes a stored scenario with drawn faults.

pub mod action;
pub mod around;
pub mod check;
pub mod packet_faults;
mod rename;
#[cfg(feature = "schema")]
pub mod schema;
pub(crate) mod sections;
pub mod source_location;
mod typed;
pub mod untyped;
pub mod validate;

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::engine::world::UPTIME;
use crate::engine::{DiskRates, Kinds, LinkRates, PacketFault, PacketName, Seed, Span, Time};
use crate::faults::{Fault, Step};
use crate::names::NodeNames;
use crate::run::{Finding, Outcome, Verdict};

pub use action::{Action, Request};
pub use packet_faults::NamedPacketFault;
use untyped::{HasNodes, IsDefault, Optional, Sections, Untyped};

/// The version of the scenario format.
pub const FORMAT: u32 = 1;

/// Everything that a run is a function of.
///
/// The framework uses scenarios without the types of their system. A system `G` draws and runs
/// `Scenario<G>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(
    deny_unknown_fields,
    bound(
        serialize = "S: Sections<Cluster: Serialize, Workload: Serialize, Budget: Serialize + IsDefault, Expectation: Clone + Serialize>",
        deserialize = "S: Sections<Cluster: DeserializeOwned + Optional, Workload: DeserializeOwned, Budget: DeserializeOwned + Optional, Expectation: DeserializeOwned>"
    )
)]
#[cfg_attr(
    feature = "schema",
    schemars(
        bound = "S: Sections<Cluster: Optional + Serialize + schemars::JsonSchema, Workload: schemars::JsonSchema, Budget: Optional + Serialize + schemars::JsonSchema + IsDefault, Expectation: schemars::JsonSchema>",
        rename = "Scenario"
    )
)]
pub struct Scenario<S: Sections = Untyped> {
    /// Always [`FORMAT`].
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::of_format"))]
    pub format: u32,
    /// The rule or the failure that the scenario shows, in one sentence. Empty if the scenario was
    /// drawn.
    #[serde(default)]
    pub title: String,
    /// What happens in the run, one sentence for each event.
    #[serde(default)]
    pub description: Vec<String>,
    /// The bugs with which this scenario fails: names of planted bugs. It does not affect the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub catches: Vec<String>,
    /// The source of all remaining randomness, such as packet delays and the clients' operations.
    #[serde(default = "first_seed")]
    pub seed: Seed,
    /// The seed of the scenario from which this one was shrunk. The shrinker tries other seeds too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk_from: Option<Seed>,
    /// The servers, the clients and their configuration.
    #[serde(default = "S::Cluster::default_of_system")]
    pub cluster: S::Cluster,
    /// Latency, loss and duplication of links without a fault.
    #[serde(default)]
    pub network: LinkRates,
    /// Latency and failure rates of disks that consist of zones.
    #[serde(default, skip_serializing_if = "IsDefault::is_default")]
    pub disk: DiskRates,
    /// Which disk corruption the cluster must survive.
    #[serde(
        default = "S::Budget::default_of_system",
        skip_serializing_if = "IsDefault::is_default"
    )]
    pub budget: S::Budget,
    /// How wrong clocks are.
    #[serde(default)]
    pub clock: Clocks,
    /// The requests of clients that no step lists. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<S::Workload>,
    /// Faults of single packets. They override the rates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packet_faults: Vec<NamedPacketFault>,
    /// The longest time before the faults stop.
    #[serde(default = "default_duration")]
    pub duration: Span,
    /// Faults, requests and expectations, each with its trigger.
    #[serde(default)]
    pub steps: Vec<Step<Action<S::Expectation>>>,
    /// The moments at which the run leaves the course that its seed gives it, in their order. A
    /// guided search adds them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub branches: Vec<Branch>,
    /// The expected result.
    #[serde(default)]
    pub expect: Expect<S::Expectation>,
    /// Reseeds the run at some time, to find when a failure became inevitable. It is never saved.
    #[serde(skip)]
    pub redraw: Option<Redraw>,
}

/// A moment from which a run continues with other randomness. Up to that moment, the run is the
/// same as without the branch.
///
/// Later packets and disk requests get other delays and losses, and other servers may be healed when
/// the faults stop. In a run with a branch, the faults stop only at the end of its `duration`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Branch {
    /// The last moment that is unchanged.
    pub at: Time,
    /// Selects the randomness after that moment.
    pub seed: Seed,
    /// The number of further operations of each client. They replace the rest of the workload, and
    /// no step may request an operation after them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u32>,
}

/// A run is the same up to a moment, and then its randomness comes from another seed.
///
/// Later packets and disk requests get other delays and losses. Half of the later faults are left
/// out, and the others begin and end at other times. Another majority may be healed. The clients
/// still request the same operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redraw {
    /// The last moment that is unchanged.
    pub after: Time,
    /// The seed of the rest.
    pub seed: Seed,
}

/// A step of a scenario.
pub type UntypedStep = Step<Action<<Untyped as Sections>::Expectation>>;

/// Settings of the command line that replace the choices of the seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Overrides {
    /// The number of servers.
    pub replicas: Option<u8>,
    /// The number of clients.
    pub clients: Option<u8>,
    /// The number of requests of all clients together.
    pub requests: Option<u32>,
    /// Which faults may happen.
    pub profile: Profile,
}

impl Overrides {
    /// The flags of the command line that differ from their defaults, each after a space.
    #[must_use]
    pub fn flags(&self) -> String {
        let flag = |name: &str, value: Option<u32>| {
            value.map_or_else(String::new, |value| format!(" --{name} {value}"))
        };
        let profile = match self.profile {
            Profile::Swarm => "",
            Profile::Calm => " --profile calm",
            Profile::HarshDisk => " --profile harsh-disk",
            Profile::HarshDiskBeyond => " --profile harsh-disk-beyond",
            Profile::Around => " --profile around",
            Profile::Degraded => " --profile degraded",
        };
        flag("replicas", self.replicas.map(u32::from))
            + &flag("clients", self.clients.map(u32::from))
            + &flag("requests", self.requests)
            + profile
    }
}

/// Which faults may happen in a drawn scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Profile {
    /// A random subset of all faults except disk corruption.
    #[default]
    Swarm,
    /// No faults. Latencies still vary.
    Calm,
    /// The swarm, and disk corruption that the cluster must survive.
    HarshDisk,
    /// The swarm, and disk corruption without a limit. The cluster may halt but must not answer
    /// wrongly.
    HarshDiskBeyond,
    /// The faults of stored scenarios, and a few of the swarm.
    Around,
    /// One harmless condition that lasts, such as a backup that is down.
    Degraded,
}

impl<S: Sections<Cluster: HasNodes>> Scenario<S> {
    /// The names of the nodes.
    #[must_use]
    pub fn names(&self) -> NodeNames {
        self.cluster.names()
    }

    /// The seed that reports name: that of the scenario before it was shrunk.
    #[must_use]
    pub fn reported_seed(&self) -> Seed {
        self.shrunk_from.unwrap_or(self.seed)
    }

    /// Replaces all random loss, duplication and delay by the recorded faults of single packets.
    pub fn decide(&mut self, kinds: Kinds, recorded: Vec<(PacketName, PacketFault)>) {
        let names = self.names();
        let named = |(name, fault): &(PacketName, PacketFault)| {
            NamedPacketFault::of(names, kinds, name, *fault)
        };
        self.packet_faults = recorded.iter().map(named).collect();

        let rates = &mut self.network;
        rates.loss_ppm = 0;
        rates.duplicate_ppm = 0;
        rates.tail_ppm = 0;
        rates.tail = Span::ZERO;
        for step in &mut self.steps {
            if let Some(Fault::Rates { change, .. }) = step.action.fault_mut() {
                change.loss_ppm = None;
                change.duplicate_ppm = None;
                change.tail_ppm = None;
            }
        }
    }
}

impl<S: Sections<Cluster: Default, Budget: Default>> Scenario<S> {
    /// A scenario without requests and faults, in which every value has its default.
    #[must_use]
    pub fn empty(seed: Seed) -> Self {
        Self {
            format: FORMAT,
            title: String::new(),
            description: Vec::new(),
            catches: Vec::new(),
            seed,
            shrunk_from: None,
            cluster: S::Cluster::default(),
            network: LinkRates::default(),
            disk: DiskRates::default(),
            budget: S::Budget::default(),
            clock: Clocks::default(),
            workload: None,
            packet_faults: Vec::new(),
            duration: default_duration(),
            steps: Vec::new(),
            branches: Vec::new(),
            expect: Expect::default(),
            redraw: None,
        }
    }
}

const fn first_seed() -> Seed {
    Seed::new(0)
}

const fn default_duration() -> Span {
    Span::from_secs(10)
}

/// The clocks at the start of the run. The share of each node follows from the seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Clocks {
    /// The maximum error of the clock rate in either direction, in parts per million.
    pub skew_ppm: u32,
    /// The maximum error of wall clocks in either direction.
    pub wall_offset: Span,
    /// The maximum of the monotonic clocks. Unless it is `1s`, they are unrelated: half of them
    /// show up to a second less, and the others any less.
    #[serde(skip_serializing_if = "is_usual")]
    pub uptime: Span,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
fn is_usual(uptime: &Span) -> bool {
    *uptime == UPTIME
}

impl Default for Clocks {
    fn default() -> Self {
        Self { skew_ppm: 0, wall_offset: Span::ZERO, uptime: UPTIME }
    }
}

/// The expected result of a run.
///
/// A replay as a regression compares everything: see [`Expect::is_met`]. A run checks only the
/// states.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, bound(deserialize = "E: Deserialize<'de>"))]
#[cfg_attr(feature = "schema", schemars(rename = "Expect"))]
pub struct Expect<E> {
    /// The expected verdict.
    pub verdict: ExpectedVerdict,
    /// The violated property, if the run is expected to fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub property: Option<String>,
    /// The signature of the expected failure: sixteen hexadecimal digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(regex(pattern = "^[0-9a-f]{16}$")))]
    pub signature: Option<String>,
    /// The states of nodes at the end of the run. By then, the faults have stopped, a quorum of
    /// replicas is healed, and the cluster is quiet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<E>,
    /// Whether requests may be left out because their triggers did not happen. Runs that add faults
    /// to a stored scenario need this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_skip_requests: bool,
}

impl<E> Default for Expect<E> {
    fn default() -> Self {
        Self {
            verdict: ExpectedVerdict::Pass,
            property: None,
            signature: None,
            states: Vec::new(),
            may_skip_requests: false,
        }
    }
}

/// An expected verdict. It is never unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ExpectedVerdict {
    /// No property is violated, and every required step happens.
    Pass,
    /// A property is violated.
    Fail,
}

impl<E> Expect<E> {
    /// Whether the run has the expected result. An expected failure excuses no other finding.
    #[must_use]
    pub fn is_met(&self, outcome: &Outcome) -> bool {
        let is_expected = |finding: &Finding| {
            let signature = crate::format::signature(finding.signature());
            self.property.as_deref().is_none_or(|property| property == finding.property)
                && self.signature.as_ref().is_none_or(|expected| *expected == signature)
        };
        match self.verdict {
            ExpectedVerdict::Pass => outcome.verdict == Verdict::Pass,
            ExpectedVerdict::Fail => {
                outcome.finding().is_some() && outcome.findings().all(is_expected)
            }
        }
    }

    /// All invalid values, each with its field and the reason.
    pub(crate) fn check(&self) -> Vec<(&'static str, String)> {
        let mut errors = Vec::new();
        let is_digit = |digit: u8| digit.is_ascii_digit() || (b'a'..=b'f').contains(&digit);
        let is_signature = |text: &str| text.len() == 16 && text.bytes().all(is_digit);
        if self.verdict == ExpectedVerdict::Pass {
            for (field, value) in [("property", &self.property), ("signature", &self.signature)] {
                if value.is_some() {
                    errors.push((field, format!("a run that passes has no {field}")));
                }
            }
        } else if let Some(text) = self.signature.as_ref().filter(|text| !is_signature(text)) {
            let message = format!("`{text}` is not a signature: expected 16 hexadecimal digits");
            errors.push(("signature", message));
        }
        errors
    }
}

impl<E> fmt::Display for Expect<E> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self.verdict {
            ExpectedVerdict::Pass => "pass",
            ExpectedVerdict::Fail => "fail",
        })?;
        for part in self.property.iter().chain(&self.signature) {
            write!(formatter, " {part}")?;
        }
        Ok(())
    }
}
