//! Explains why replicas make no progress: what each one waits for, since when, and the last useful
//! message that it ignored.
//!
//! Failure reports use this. The checkers do not, because it relies on the events that replicas
//! report.

use std::fmt::Write as _;

use vsr_core::configuration::Configuration;
use vsr_core::io::{Event, Halt, Ignored, Status};
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::quorum::ReplicaSet;

use super::packet::PACKET_KINDS;
use protosim_engine::engine::time::Time;

/// A message that a replica ignored.
#[derive(Clone, Copy, Debug)]
struct IgnoredMessage {
    at: Time,
    kind: u8,
    from: Option<ReplicaIndex>,
    reason: Ignored,
}

/// The messages that a replica needs, and the time since when it needs them.
#[derive(Clone, Copy, Debug)]
struct Need {
    op: OpNumber,
    since: Time,
}

/// The state of one replica, by its own events.
#[derive(Clone, Debug, Default)]
struct Activity {
    down_since: Option<Time>,
    halted: Option<(Halt, Time)>,
    /// The status with its view, and since when. `None` while the replica reads its disk.
    status: Option<(Status, ViewNumber)>,
    status_since: Time,
    head: OpNumber,
    committed: OpNumber,
    /// When the head or the last committed operation last changed.
    progressed_at: Time,
    missing: Option<Need>,
    checkpoint: Option<Need>,
    /// The last ignored message of each kind.
    ignored: Vec<IgnoredMessage>,
}

/// The activity of all replicas.
#[derive(Debug, Default)]
pub(super) struct Diagnosis {
    replicas: [Activity; 7],
    /// The kind of the packet that was delivered last.
    delivered: u8,
}

impl Diagnosis {
    pub(super) const fn packet_delivered(&mut self, kind: u8) {
        self.delivered = kind;
    }

    pub(super) fn crashed(&mut self, now: Time, replica: ReplicaIndex) {
        self.replicas[replica.index()] = Activity { down_since: Some(now), ..Activity::default() };
    }

    pub(super) fn booted(&mut self, now: Time, replica: ReplicaIndex) {
        self.replicas[replica.index()] = Activity { status_since: now, ..Activity::default() };
    }

    pub(super) fn replica_event(&mut self, now: Time, replica: ReplicaIndex, event: &Event) {
        let delivered = self.delivered;
        let activity = &mut self.replicas[replica.index()];
        if let Event::Ignored { from, reason } = *event {
            activity.ignored.retain(|ignored| ignored.kind != delivered);
            activity.ignored.push(IgnoredMessage { at: now, kind: delivered, from, reason });
            return;
        }
        if let Event::StatusChanged { status, view, .. } = *event {
            activity.status = Some((status, view));
            activity.status_since = now;
        }
        if let Event::Started { op, .. } | Event::Prepared { op } | Event::Durable { op } = *event {
            activity.head = activity.head.max(op);
            activity.progressed_at = now;
        }
        if let Event::Truncated { op } = *event {
            activity.head = op;
        }
        if let Event::Committed { op } = *event {
            activity.committed = op;
            activity.progressed_at = now;
        }
        if let Event::GapFound { op } = *event {
            activity.missing = Some(Need { op, since: now });
        }
        if let Event::StateTransferBegun { op } = *event {
            activity.checkpoint.get_or_insert(Need { op, since: now });
        }
        if let Event::Halted(halt) = *event {
            activity.halted = Some((halt, now));
        }
        if matches!(event, Event::GapFilled { .. }) {
            activity.missing = None;
        }
        if matches!(event, Event::StateRestored { .. }) {
            activity.checkpoint = None;
        }
    }

    /// Two lines for each replica of `core`.
    pub(super) fn text(&self, configuration: &Configuration, core: ReplicaSet) -> String {
        let mut text = "What the replicas wait for:".to_owned();
        for replica in configuration.replicas().filter(|replica| core.contains(*replica)) {
            let activity = &self.replicas[replica.index()];
            let (state, since, useful) = activity.wait(configuration, replica);
            // Writing to a string never fails.
            write!(text, "\n{replica} {state}, since {since}").ok();
            let is_useful = |ignored: &&IgnoredMessage| {
                useful.contains(&PACKET_KINDS[usize::from(ignored.kind)])
            };
            let ignored = activity.ignored.iter().filter(is_useful).max_by_key(|one| one.at);
            if let Some(IgnoredMessage { at, kind, from, reason }) = ignored {
                let kind = PACKET_KINDS[usize::from(*kind)];
                let from = from.map_or_else(|| "a client".to_owned(), |from| from.to_string());
                let reason = words(&format!("{reason:?}"));
                write!(text, "\n   it ignored a {kind} from {from} at {at}: {reason}").ok();
            }
        }
        text
    }
}

impl Activity {
    /// The reason why the replica waits, since when, and the messages that would help.
    fn wait(
        &self,
        configuration: &Configuration,
        replica: ReplicaIndex,
    ) -> (String, Time, &'static [&'static str]) {
        if let Some(since) = self.down_since {
            return ("is down".to_owned(), since, &[]);
        }
        if let Some((halt, since)) = self.halted {
            return (format!("has halted ({})", words(&format!("{halt:?}"))), since, &[]);
        }
        if let Some(Need { op, since }) = self.checkpoint {
            return (format!("waits for the checkpoint of {op}"), since, &["Checkpoint"]);
        }
        let is_primary = |view| configuration.primary(view) == replica;
        let since = self.status_since;
        match self.status {
            None | Some((Status::Recovering, _)) => ("reads its disk".to_owned(), since, &[]),
            Some((Status::ViewChange, view)) if is_primary(view) => {
                let state = format!("leads {view} and waits for promises or missing entries");
                (state, since, &["DoViewChange", "Headers", "Repaired"])
            }
            Some((Status::ViewChange, view)) => {
                let primary = configuration.primary(view);
                let state = format!("waits for the log of {view} from {primary}");
                (state, since, &["StartView", "Headers", "Repaired"])
            }
            Some((Status::Normal, view)) => self.wait_in(view, is_primary(view)),
        }
    }

    /// The reason why a replica in normal status waits.
    fn wait_in(
        &self,
        view: ViewNumber,
        is_primary: bool,
    ) -> (String, Time, &'static [&'static str]) {
        if let Some(Need { op, since }) = self.missing {
            let state = format!("is normal in {view} and waits for the missing {op}");
            return (state, since, &["NewState", "Repaired", "Prepare"]);
        }
        let since = self.progressed_at.max(self.status_since);
        let next = self.committed.next();
        if self.head <= self.committed {
            let useful: &[_] = if is_primary { &["Request", "Forward"] } else { &["Prepare"] };
            return (format!("is normal in {view} and waits for {next}"), since, useful);
        }
        if is_primary {
            let state = format!("leads {view} and waits for acknowledgements of {next}");
            return (state, since, &["PrepareOk"]);
        }
        (
            format!("is normal in {view} and waits for the commit of {next}"),
            since,
            &["Commit", "Prepare"],
        )
    }
}

/// The name of a variant as separate words in lower case.
fn words(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_need_and_the_last_useful_message_that_was_ignored() {
        let (configuration, replica) = (Configuration::of(3), ReplicaIndex::new(1));
        let mut diagnosis = Diagnosis::default();
        let at = |ms: u64| Time::from_ns(ms * 1_000_000);
        let (view, log_view) = (ViewNumber::new(4), ViewNumber::ZERO);
        let event = Event::StatusChanged { status: Status::ViewChange, view, log_view };
        diagnosis.replica_event(at(5), replica, &event);
        let kind = |name| PACKET_KINDS.iter().position(|kind| *kind == name).unwrap();
        for (ms, name, reason) in [
            (6, "DoViewChange", Ignored::OlderView),
            (7, "DoViewChange", Ignored::NotFromPrimary),
            (8, "Prepare", Ignored::ViewChange),
        ] {
            diagnosis.packet_delivered(u8::try_from(kind(name)).unwrap());
            let event = Event::Ignored { from: Some(ReplicaIndex::new(2)), reason };
            diagnosis.replica_event(at(ms), replica, &event);
        }
        let mut core = ReplicaSet::EMPTY;
        core.insert(replica);
        let expected = "What the replicas wait for:
r1 leads v4 and waits for promises or missing entries, since 0.005000s
   it ignored a DoViewChange from r2 at 0.007000s: not from primary";
        assert_eq!(diagnosis.text(&configuration, core), expected);
    }
}
