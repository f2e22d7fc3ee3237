//! The kinds of faults that a test can allow, in `protosim.toml` or with `--only-faults`.
//!
//! A kind with a single fault has the name of that fault, as in scenarios and reports. The other
//! kinds are groups: `clock`, for example, allows `skew`, `wall-ahead` and `wall-back`.

use std::fmt;
use std::str::FromStr;

use protosim_engine::faults::Fault;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de};

/// A group of faults that seeds may draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FaultKind {
    /// Sends `SIGKILL` to all processes of a machine, or to one. Unsynced data survives.
    Kill,
    /// Sends `SIGTERM`, then `SIGKILL` after `grace`. A deploy also recreates a container.
    Terminate,
    /// One machine or all of them lose power. Unsynced changes are kept, lost or torn.
    PowerLoss,
    /// Like `terminate`, but the machine restarts with its `upgrade` commands.
    Upgrade,
    /// A whole machine is suspended or slowed down.
    Pause,
    /// Individual threads are paused, at system calls or where they share memory.
    Stall,
    /// Clocks drift, and wall clocks jump.
    Clock,
    /// Disks are slow, hang, or are full or fail for a moment. `harsh-disk` adds longer errors.
    Disk,
    /// A sector of a file is silently corrupted. Requires the `harsh-disk` profile.
    BitRot,
    /// Links are cut, in one direction or in both.
    Partition,
    /// Packets are lost, duplicated, delayed and reordered.
    Packets,
    /// A machine loses its connections and takes no new ones, but keeps its data.
    Outage,
    /// Lookups are slow or fail, and names move. Only a cluster with `[faults.dns]` has it.
    Dns,
    /// Packets and threads are a little late, as on a busy computer. Nothing breaks.
    Delay,
    /// A mock answers with 429, with a 5xx before or after acting, or with a broken body.
    Http,
    /// Hours or days pass between jobs, and idle connections are dropped silently.
    Idle,
    /// A job that runs through `protosim_job` raises an error, hangs, or kills its process.
    Job,
}

impl FaultKind {
    /// The kinds that stop a server.
    pub const STOPS: [Self; 3] = [Self::Kill, Self::Terminate, Self::PowerLoss];

    /// All kinds.
    pub const ALL: [Self; 17] = [
        Self::Kill,
        Self::Terminate,
        Self::PowerLoss,
        Self::Upgrade,
        Self::Pause,
        Self::Stall,
        Self::Clock,
        Self::Disk,
        Self::BitRot,
        Self::Partition,
        Self::Packets,
        Self::Outage,
        Self::Dns,
        Self::Delay,
        Self::Http,
        Self::Idle,
        Self::Job,
    ];

    /// The kind's name in configuration files and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Terminate => "terminate",
            Self::PowerLoss => "power-loss",
            Self::Upgrade => "upgrade",
            Self::Pause => "pause",
            Self::Stall => "stall",
            Self::Clock => "clock",
            Self::Disk => "disk",
            Self::BitRot => "bit-rot",
            Self::Partition => "partition",
            Self::Packets => "packets",
            Self::Outage => "outage",
            Self::Dns => "dns",
            Self::Delay => "delay",
            Self::Http => "http",
            Self::Idle => "idle",
            Self::Job => "job",
        }
    }

    /// Whether this kind of fault strikes the links between machines, and not a machine.
    #[must_use]
    pub const fn is_network(self) -> bool {
        matches!(self, Self::Partition | Self::Packets)
    }

    /// The kind's doc comment, taken from the JSON Schema, so that `--help` and editors show the
    /// same text.
    pub fn description(self) -> Option<String> {
        let schema = Self::json_schema(&mut schemars::SchemaGenerator::default());
        let variants = schema.get("oneOf")?.as_array()?;
        let variant = variants.iter().find(|variant| variant["const"] == self.name())?;
        Some(variant["description"].as_str()?.trim_end_matches('.').to_owned())
    }

    /// The kind of a fault. `None` if programs cannot have it.
    pub const fn of(fault: &Fault) -> Option<Self> {
        Some(match fault {
            Fault::Kill { .. } | Fault::KillProcess { .. } => Self::Kill,
            Fault::Terminate { .. } => Self::Terminate,
            Fault::Upgrade { .. } => Self::Upgrade,
            Fault::PowerLoss { .. } => Self::PowerLoss,
            Fault::Pause { .. } | Fault::Sleep { .. } | Fault::SlowProcess { .. } => Self::Pause,
            Fault::Stall { .. } | Fault::Schedule { .. } => Self::Stall,
            Fault::Partition { .. } | Fault::Cut { .. } | Fault::Isolate { .. } => Self::Partition,
            Fault::Rates { .. }
            | Fault::Hold { .. }
            | Fault::Lose { .. }
            | Fault::DelayPacket {} => Self::Packets,
            Fault::Skew { .. }
            | Fault::WallAhead { .. }
            | Fault::WallBack { .. }
            | Fault::WallSet { .. } => Self::Clock,
            Fault::SlowDisk { .. }
            | Fault::HangDisk { .. }
            | Fault::FailFlush { .. }
            | Fault::WriteError { .. }
            | Fault::ReadError { .. }
            | Fault::FullDisk { .. } => Self::Disk,
            Fault::BitRot { .. } => Self::BitRot,
            Fault::Outage { .. } => Self::Outage,
            Fault::SlowDns { .. } | Fault::FailDns { .. } | Fault::MoveName { .. } => Self::Dns,
            Fault::FailHttp { .. } => Self::Http,
            Fault::FailJob { .. } => Self::Job,
            Fault::SkipTime { .. } | Fault::DropIdle { .. } => Self::Idle,
            Fault::Restart { .. }
            | Fault::Heal {}
            | Fault::Wait {}
            | Fault::Crash { .. }
            | Fault::Drain { .. }
            | Fault::Rot { .. }
            | Fault::LoseWrite { .. }
            | Fault::MisdirectWrite { .. }
            | Fault::Misread { .. }
            | Fault::WipeDisk { .. }
            | Fault::ReplaceDisk { .. }
            | Fault::CopyDisk { .. }
            | Fault::RestoreDisk { .. } => return None,
        })
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for FaultKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if let Some(kind) = Self::ALL.into_iter().find(|kind| kind.name() == name) {
            return Ok(kind);
        }
        if name == "crash" {
            let remedy = "use `power-loss` for a machine, or `kill` for its programs";
            return Err(format!("unknown fault kind `{name}`: {remedy}"));
        }
        // This is serde's wording, which the loader of the file turns into "did you mean".
        let kinds = Self::ALL.map(|kind| format!("`{kind}`")).join(", ");
        Err(format!("unknown fault kind `{name}`, expected one of {kinds}"))
    }
}

impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // An error from within a visitor gets the position of the name, not that of its list.
        struct NameVisitor;

        impl de::Visitor<'_> for NameVisitor {
            type Value = FaultKind;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("the name of a fault kind")
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<FaultKind, E> {
                name.parse().map_err(E::custom)
            }
        }
        deserializer.deserialize_str(NameVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schema_describes_each_kind_under_its_name() {
        for kind in FaultKind::ALL {
            assert!(kind.description().is_some(), "{kind}");
        }
    }
}
