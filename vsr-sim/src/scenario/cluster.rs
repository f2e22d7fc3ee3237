//! The section `cluster` of a scenario.

use protosim_engine::engine::Span;
use protosim_engine::names::CLIENT_COUNT_MAX;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::configuration::{Configuration, ConfigurationError, Timeouts};
use vsr_core::quorum::ReplicaSet;
use vsr_core::time::Duration;

use super::fork::Fork;
use super::upgrade::Upgrade;
use super::wrong_disk::WrongDisk;
use crate::cluster::distrust::Distrust;
use crate::cluster::removal::Removal;
use crate::cluster::wrong_state::WrongState;

/// The maximum number of slots of a log. All of them are in memory.
const SLOTS_MAX: u32 = 1 << 20;

/// The section `cluster` of a scenario: replicas, clients and their configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Cluster {
    /// The number of replicas.
    #[schemars(range(min = 1, max = 7))]
    pub replicas: u8,
    /// The number of clients.
    #[schemars(range(min = 1, max = CLIENT_COUNT_MAX))]
    pub clients: u8,
    /// The maximum number of operations that are prepared and not yet committed.
    pub pipeline: u32,
    /// The number of requests that wait for the pipeline. A replica refuses more.
    #[serde(skip_serializing_if = "is_usual_queue")]
    pub queue: u32,
    /// The number of operations that a log has room for.
    pub slots: u32,
    /// Operations between two checkpoints. The default is the largest interval that `slots` allows,
    /// at most 256.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint_interval: Option<u32>,
    /// The largest size of a checkpoint, in bytes.
    pub snapshot_size: u32,
    /// The largest number of client sessions.
    pub sessions: u32,
    /// How many bytes a replica requests at once while it fetches entries or a checkpoint.
    pub fetch_window: u32,
    /// The timeouts of replicas and clients.
    pub timeouts: TimeoutSpans,
    /// Whether the disks are formatted one by one, so that the replicas must found the cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub bootstrap: bool,
    /// The replica that begins as the only member, with a state from a backup. The others begin
    /// with new disks, and join.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<u8>,
    /// The replicas that do not trust their disks when they restart. Only their disks may be
    /// restored from old copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub distrust: Option<Distrust>,
    /// The replica whose address belongs to another cluster, which was restored from a backup and
    /// has a single member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub foreign: Option<u8>,
    /// The configuration changes of replicas that restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// The replicas that an operator removes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removal: Option<Removal>,
    /// The replica whose memory is faulty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong_state: Option<WrongState>,
    /// The log forks at the end of the run, because old copies of disks are trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fork: Option<Fork>,
    /// A replica starts on a wrong disk at the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong_disk: Option<WrongDisk>,
}

impl Default for Cluster {
    fn default() -> Self {
        let configuration = Configuration::of(3);
        Self {
            replicas: configuration.replica_count,
            clients: 3,
            pipeline: configuration.pipeline_max,
            queue: QUEUE,
            slots: configuration.slots,
            checkpoint_interval: None,
            snapshot_size: SNAPSHOT_SIZE_MAX,
            sessions: configuration.clients_max,
            fetch_window: configuration.fetch_window,
            timeouts: TimeoutSpans::of(&configuration.timeouts),
            bootstrap: false,
            restored: None,
            distrust: None,
            foreign: None,
            upgrade: None,
            removal: None,
            wrong_state: None,
            fork: None,
            wrong_disk: None,
        }
    }
}

impl Cluster {
    /// Whether the queue has room for one request of each client, so that none is refused.
    pub(super) const fn never_refuses(&self) -> bool {
        self.queue >= self.clients as u32
    }

    /// The configuration of clients, and of replicas at their first start.
    #[must_use]
    pub fn configuration(&self) -> Configuration {
        let mut configuration = Configuration::of(self.replicas);
        configuration.pipeline_max = self.pipeline;
        configuration.queue_max = self.queue;
        configuration.slots = self.slots;
        configuration.checkpoint_interval = self.interval();
        configuration.snapshot_size_max = self.snapshot_size;
        configuration.clients_max = self.sessions;
        configuration.fetch_window = self.fetch_window;
        configuration.timeouts = self.timeouts.timeouts();
        configuration
    }

    /// The configuration of a replica that has restarted.
    #[must_use]
    pub fn configuration_after_restart(&self) -> Configuration {
        self.upgrade.unwrap_or_default().apply(self.configuration())
    }

    /// The replicas that do not trust their disks when they restart.
    pub(super) fn distrusted(&self) -> ReplicaSet {
        self.distrust.map_or(ReplicaSet::EMPTY, |distrust| distrust.replicas(self.replicas))
    }

    /// Whether the others work without one replica that belongs to another cluster.
    pub(super) const fn has_room_for_foreign(&self) -> bool {
        self.replicas >= 3 && self.restored.is_none() && self.is_plain()
    }

    /// Whether the cluster needs no bootstrap, keeps its members, and trusts its machines.
    pub(super) const fn is_plain(&self) -> bool {
        !self.bootstrap
            && self.removal.is_none()
            && self.distrust.is_none()
            && self.wrong_state.is_none()
    }

    /// Whether all replicas take part in the end, with timelines and with trust in their disks.
    pub(super) const fn may_fork(&self) -> bool {
        let is_plain = Self { bootstrap: false, ..*self }.is_plain();
        is_plain && self.replicas >= 3 && self.foreign.is_none() && self.upgrade.is_none()
    }

    /// Checks the settings that give single replicas a part.
    fn validate_roles(&self, validation: &mut Validation<'_>, path: &Path) {
        let replicas = self.replicas;
        if let Some(WrongState { replica, after }) = self.wrong_state
            && (replica >= replicas || replicas < 3 || after == 0)
        {
            let error = "a wrong state needs one of at least 3 replicas, and `after` from 1 on";
            validation.refuse(&path.field("wrong_state"), error.to_owned());
        }
        if self.fork.is_some_and(|fork| fork.keeper >= replicas || !self.may_fork()) {
            let error = "a fork needs at least 3 replicas, of which the keeper is one, and no \
                         `foreign`, `upgrade`, `removal`, `distrust` or `wrong_state`";
            validation.refuse(&path.field("fork"), error.to_owned());
        }
        let is_possible = self.may_fork() && self.fork.is_none();
        if self.wrong_disk.is_some_and(|wrong| wrong.replica >= replicas || !is_possible) {
            let error = "a wrong disk needs one of at least 3 replicas, and no `fork`, `foreign`, \
                         `upgrade`, `removal`, `distrust` or `wrong_state`";
            validation.refuse(&path.field("wrong_disk"), error.to_owned());
        }
        if self.distrust.is_some() && (replicas < 3 || self.distrusted() == ReplicaSet::EMPTY) {
            let error = "distrust needs at least 3 replicas, and must name one of them";
            validation.refuse(&path.field("distrust"), error.to_owned());
        }
        if self.foreign.is_some_and(|replica| replica >= replicas || !self.has_room_for_foreign()) {
            let error = "a foreign replica must be one of at least 3, in a cluster without \
                         `restored`, `bootstrap`, `removal`, `distrust` and `wrong_state`";
            validation.refuse(&path.field("foreign"), error.to_owned());
        }
        if self.restored.is_some_and(|replica| replica >= replicas || !self.is_plain()) {
            let error = "a restored replica must exist, in a cluster without `bootstrap`, \
                         `removal`, `distrust` and `wrong_state`";
            validation.refuse(&path.field("restored"), error.to_owned());
        }
    }

    /// The number of operations between two checkpoints.
    fn interval(&self) -> u32 {
        let most = (self.slots / 2).saturating_sub(self.pipeline);
        self.checkpoint_interval.unwrap_or_else(|| most.clamp(1, INTERVAL_MAX))
    }

    /// Takes a checkpoint after every `interval` operations, and makes the log as short as that
    /// allows.
    pub fn fit_log(&mut self, interval: u32) {
        self.checkpoint_interval = Some(interval);
        self.slots = (2 * (interval + self.pipeline)).next_power_of_two();
    }
}

/// The default size of the queue.
const QUEUE: u32 = 64;

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_usual_queue(queue: &u32) -> bool {
    *queue == QUEUE
}

/// The largest default for the interval of checkpoints.
const INTERVAL_MAX: u32 = 256;

/// The default size of the largest checkpoint, in bytes. No workload here has a larger state.
const SNAPSHOT_SIZE_MAX: u32 = 16 << 20;

macro_rules! timeout_spans {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The base of every timeout, as durations that are readable in a file.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct TimeoutSpans {
            $($(#[$doc])* pub $name: Span,)*
        }

        impl TimeoutSpans {
            /// Converts the timeouts of a configuration.
            #[must_use]
            pub const fn of(timeouts: &Timeouts) -> Self {
                Self { $($name: Span::from_ns(timeouts.$name.as_ns()),)* }
            }

            /// The configuration of replicas and clients.
            #[must_use]
            pub fn timeouts(&self) -> Timeouts {
                let mut timeouts = Timeouts::default();
                $(timeouts.$name = Duration::from_ns(self.$name.as_ns());)*
                timeouts
            }

            /// Each field by its name.
            pub fn iter(&self) -> impl Iterator<Item = (&'static str, Span)> + use<> {
                [$((stringify!($name), self.$name)),*].into_iter()
            }

            /// All timeouts, scaled to `percent` hundredths.
            #[must_use]
            pub const fn scaled(&self, percent: u64) -> Self {
                Self { $($name: self.$name.percent(percent),)* }
            }
        }
    };
}

timeout_spans! {
    /// Between two heartbeats of a primary.
    send_commit,
    /// Until a primary sends an unacknowledged prepare again.
    resend_prepare,
    /// Until a primary that hears no quorum steps down.
    check_quorum,
    /// Until a backup that hears no primary votes to leave the view.
    suspect_primary,
    /// Between two copies of a vote to leave.
    resend_start_view_change,
    /// Until the votes of other replicas to leave are discarded.
    forget_votes,
    /// Between two copies of a promise.
    resend_do_view_change,
    /// Until a view change without a result is abandoned for the next view.
    abandon_view_change,
    /// Between two requests for the log of a view.
    get_view,
    /// Between two requests for missing log entries.
    repair,
    /// Until a client sends its request again.
    retry_request,
}

impl Default for TimeoutSpans {
    fn default() -> Self {
        Self::of(&Timeouts::default())
    }
}

impl sut::Cluster for Cluster {
    const ROLES: &'static [&'static str] = &["primary", "backup", "backup1", "busy"];

    fn servers(&self) -> u8 {
        self.replicas
    }

    fn clients(&self) -> u8 {
        self.clients
    }

    fn set_servers(&mut self, count: u8) {
        self.replicas = count;
    }

    fn set_clients(&mut self, count: u8) {
        self.clients = count;
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        let Self { replicas, clients, pipeline, slots, timeouts, .. } = *self;
        if !validation.counts(path, replicas, clients) {
            return;
        }
        if slots > SLOTS_MAX || pipeline > SLOTS_MAX {
            let message = format!("{slots} slots exceed the maximum of {SLOTS_MAX}");
            return validation.refuse(&path.field("slots"), message);
        }
        if let Err(error) = self.configuration().validate() {
            let field = match error {
                ConfigurationError::ReplicaCount(_) => "replicas",
                ConfigurationError::Pipeline(_) => "pipeline",
                ConfigurationError::Slots { .. } => "slots",
                ConfigurationError::ZeroInterval => "checkpoint_interval",
                ConfigurationError::SnapshotSize(_) => "snapshot_size",
                ConfigurationError::Clients { .. } => "sessions",
                ConfigurationError::ZeroTimeout
                | ConfigurationError::SlowHeartbeat
                | ConfigurationError::ShortVotes => "timeouts",
                ConfigurationError::BodySize(_) | ConfigurationError::TooFewToDistrust => {
                    unreachable!("scenarios don't set it")
                }
                _ => unreachable!("Clippy demands an arm for each variant"),
            };
            let path = path.field(field);
            match timeouts.iter().find(|(_, span)| *span == Span::ZERO) {
                Some((name, _)) if field == "timeouts" => {
                    validation.refuse(&path.field(name), error.to_string());
                }
                Some(_) | None => validation.refuse(&path, error.to_string()),
            }
        }
        if self.upgrade.is_some()
            && let Err(error) = self.configuration_after_restart().validate()
        {
            validation.refuse(&path.field("upgrade"), error.to_string());
        }
        if let Some(Removal { first, count, .. }) = self.removal
            && (count == 0 || first.saturating_add(count) > self.replicas || count == self.replicas)
        {
            let error = "some replicas of the cluster must be removed, and some must stay";
            validation.refuse(&path.field("removal"), error.to_owned());
        }
        if let Some(pause) = self.removal.and_then(|removal| removal.asks_again_after) {
            validation.wait(&path.field("removal").field("asks_again_after"), pause);
        }
        self.validate_roles(validation, path);
        for (name, span) in timeouts.iter() {
            validation.wait(&path.field("timeouts").field(name), span);
        }
    }

    fn plainer(&self) -> Vec<Self> {
        let default = Self::default();
        let plainer = [
            Self { bootstrap: false, ..*self },
            Self { restored: None, ..*self },
            Self { distrust: None, ..*self },
            Self { foreign: None, ..*self },
            Self { removal: None, ..*self },
            Self { wrong_state: None, ..*self },
            Self { fork: None, ..*self },
            Self { wrong_disk: None, ..*self },
            Self { timeouts: default.timeouts, ..*self },
            Self { pipeline: default.pipeline, ..*self },
            Self { sessions: default.sessions, ..*self },
            Self { fetch_window: default.fetch_window, ..*self },
            Self { snapshot_size: default.snapshot_size, upgrade: None, ..*self },
        ];
        // The default pipeline may be too deep for a short log.
        let is_possible = |cluster: &Self| cluster.configuration().validate().is_ok();
        plainer.into_iter().filter(|other| other != self && is_possible(other)).collect()
    }

    /// The default log, which is rarely reused. Then shorter checkpoint intervals and pipelines
    /// with the shortest log for them.
    fn smaller(&self) -> Vec<Self> {
        let default = Self::default();
        let interval = self.interval();
        if (self.slots, interval) == (default.slots, default.interval()) {
            return Vec::new();
        }
        let fitted = |interval, pipeline| {
            let mut cluster = Self { pipeline, ..*self };
            cluster.fit_log(interval);
            cluster
        };
        let mut smaller = vec![Self { slots: default.slots, checkpoint_interval: None, ..*self }];
        let intervals = [1, 2, 4, 8, 16].into_iter().filter(|less| *less < interval);
        smaller.extend(intervals.map(|less| fitted(less, self.pipeline)));
        let pipelines = [1, 2, 4].into_iter().filter(|less| *less < self.pipeline);
        smaller.extend(pipelines.map(|less| fitted(interval, less)));
        smaller.push(fitted(interval, self.pipeline));
        smaller.retain(|cluster| cluster != self);
        smaller
    }
}
