//! A replica reports the events that its messages prove. Many faults wait for these events, so a
//! replica that kept quiet would escape them.

use vsr_core::io::{Event, Status};
use vsr_core::message::{ClientMessage, Command};
use vsr_core::number::{OpNumber, ViewNumber};

use super::{Broken, Step};
use crate::checkers::property::Property;

const EVENTS_REPORTED: Property =
    Property::safety("events-reported", "A replica does not report an event that faults wait for.");

/// The newest events of each kind.
#[derive(Debug, Default)]
pub(super) struct Events {
    prepared: OpNumber,
    durable: OpNumber,
    executed: OpNumber,
    view_change: Option<ViewNumber>,
    log_chosen: Option<ViewNumber>,
}

impl Events {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        let mut has_filled_gap = false;
        for event in step.events() {
            has_filled_gap |= matches!(event, Event::GapFilled { .. });
            self.record(event);
        }
        let executed = self.executed;
        let is_early = |it: &_| matches!(it, ClientMessage::Reply(reply) if reply.op > executed);
        let has_fetched = matches!(step.accepted(), Some(Command::NewState(_)));
        let missing = if step.replies().any(is_early) {
            "it replies without `Committed`"
        } else if has_fetched && step.after.op > step.before.op && !has_filled_gap {
            "it appends fetched entries without `GapFilled`"
        } else {
            step.sent().find_map(|command| self.missing_for(step, command))?
        };
        Some((&EVENTS_REPORTED, missing))
    }

    fn record(&mut self, event: &Event) {
        if let Event::Prepared { op } = *event {
            self.prepared = op;
        } else if let Event::Committed { op } | Event::StateRestored { op } = *event {
            (self.executed, self.durable) = (op, self.durable.max(op));
        } else if let Event::Durable { op } | Event::Started { op, .. } = *event {
            self.durable = self.durable.max(op);
        } else if let Event::StatusChanged { status: Status::ViewChange, view, .. } = *event {
            self.view_change = Some(view);
        } else if let Event::LogChosen { view, .. } = *event {
            self.log_chosen = Some(view);
        }
    }

    fn missing_for(&self, step: &Step<'_>, sent: &Command) -> Option<&'static str> {
        let view = step.after.view;
        let has_changed = self.view_change == Some(view);
        if let Command::Prepare(prepare) = sent {
            let header = prepare.entry.header();
            return (header.view == view && header.op > self.prepared)
                .then_some("it sends a new entry without `Prepared`");
        }
        if let Command::PrepareOk(ok) = sent {
            // A view change also takes entries that the disk has had before.
            return (step.before.is_backup() && ok.op > self.durable.max(step.before.durable))
                .then_some("it acknowledges without `Durable`");
        }
        if matches!(sent, Command::DoViewChange(_)) && !has_changed {
            return Some("it promises without `ViewChange`");
        }
        let starts = matches!(sent, Command::StartView(_)) && step.after.is_primary && has_changed;
        (starts && self.log_chosen != Some(view)).then_some("it starts a view without `LogChosen`")
    }
}
