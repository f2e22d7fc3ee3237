//! A new primary selects a log as soon as the promises that it has received allow that, and not
//! before. The specification judges the result.

use std::sync::Arc;

use vsr_core::header::Header;
use vsr_core::io::{Event, Ignored, Status};
use vsr_core::message::{Command, DoViewChange};
use vsr_core::number::{OpNumber, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;

use super::answers::PROMPT_ANSWER;
use super::{Broken, Step};
use crate::checkers::property::Property;

const EARLY_CHOICE: Property = Property::safety(
    "early-choice",
    "A new primary selects a log, although it must wait for more promises.",
);

/// The promises for the current view, if this replica is its primary.
#[derive(Debug, Default)]
pub(super) struct Selection {
    promises: Vec<(ReplicaIndex, Arc<DoViewChange>)>,
    /// Whether the own log has more intact entries than the last promise says.
    has_repaired: bool,
}

impl Selection {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        let Step { process, after, .. } = step;
        if step.changes_view() {
            *self = Self::default();
        }
        if after.status != Status::ViewChange
            || !process.has_peers()
            || process.configuration.primary(after.view) != process.me
        {
            return None;
        }
        self.has_repaired |= step.events().any(|it| matches!(it, Event::CorruptionRepaired { .. }));
        let own = step.sent_in_view().map(|command| (process.me, command));
        let is_counted = matches!(step.ignored, None | Some(Ignored::AlreadyCounted));
        let received = step.message().filter(|_| is_counted).map(|it| (it.from, &it.command));
        for (from, command) in own.chain(received) {
            let Command::DoViewChange(promise) = command else { continue };
            if self.promises.iter().any(|(sender, known)| *sender == from && known == promise) {
                continue;
            }
            if step.ignored.is_some() && self.is_news(from, promise) {
                return Some((&PROMPT_ANSWER, "it drops a promise that says something new"));
            }
            self.promises.push((from, Arc::clone(promise)));
        }
        for event in step.events() {
            if let Event::LogChosen { from, op, .. } = event {
                return Some((&EARLY_CHOICE, self.objection(step, *from, *op)?));
            }
        }
        (!process.view.knows_log && self.is_clear(step))
            .then_some((&PROMPT_ANSWER, "a quorum has promised intact logs, and it selects none"))
    }

    fn senders(&self, fits: impl Fn(&DoViewChange) -> bool) -> ReplicaSet {
        ReplicaSet::of(|it| {
            self.promises.iter().any(|(from, promise)| *from == it && fits(promise))
        })
    }

    /// Whether the promise is the first one of its sender, or has fewer corrupt entries than all
    /// earlier ones.
    fn is_news(&self, from: ReplicaIndex, new: &DoViewChange) -> bool {
        self.promises.iter().filter(|(sender, _)| *sender == from).all(|(_, old)| {
            (old.disk, old.log_view, old.op) == (new.disk, new.log_view, new.op)
                && new.spoiled & !old.spoiled == 0
                && new.spoiled != old.spoiled
        })
    }

    /// Whether all logs name all senders, and no replica is removed in any of them.
    fn has_plain_members(&self) -> bool {
        self.promises.iter().all(|(_, log)| {
            let head = log.headers.last().unwrap_or(&log.root);
            log.headers.iter().all(|it| it.removed.either(it.removed_before) == ReplicaSet::EMPTY)
                && self.promises.iter().all(|(from, promise)| head.names(*from, promise.disk))
        })
    }

    /// Whether the promises leave no doubt about the log.
    fn is_clear(&self, step: &Step<'_>) -> bool {
        let senders = self.senders(|_| true);
        let logs = || self.promises.iter().map(|(_, promise)| promise);
        let best = logs().map(|it| (it.log_view, it.op)).max().unwrap_or_default();
        senders.contains(step.process.me)
            && step.process.configuration.quorums().is_view_change_quorum(senders)
            && logs().all(|it| it.spoiled == 0 && it.reach == it.op && it.commit <= best.1)
            && self.has_plain_members()
    }

    /// Why the log of `from` up to `op` must not be selected yet.
    fn objection(&self, step: &Step<'_>, from: ReplicaIndex, op: OpNumber) -> Option<&'static str> {
        let configuration = &step.process.configuration;
        let (_, chosen) = self.promises.iter().find(|(sender, _)| *sender == from)?;
        if self.has_repaired || !self.has_plain_members() {
            return None;
        }
        let commit = self.promises.iter().map(|(_, promise)| promise.commit).max()?;
        let is_lost = |header: &Header| {
            let has_it = |promise: &DoViewChange| {
                let place = promise.headers.iter().position(|own| own == header);
                place.is_some_and(|place| promise.spoiled >> place & 1 == 0)
            };
            header.op > commit && header.op <= op && self.senders(has_it) == ReplicaSet::EMPTY
        };
        if chosen.headers.iter().any(is_lost) {
            return Some("no promise has an intact copy of an entry that may be uncommitted");
        }
        let nacks = self.senders(|it| it.log_view < chosen.log_view || it.reach <= op);
        (op == chosen.op && !configuration.quorums().is_nack_quorum(nacks))
            .then_some("replicas that have lost the ends of their logs may have committed more")
    }
}
