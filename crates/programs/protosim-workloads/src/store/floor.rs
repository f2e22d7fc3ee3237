//! Decides which commands had to survive a stop, according to the store's durability promise.
//!
//! A *point* is a moment between two batches.

use std::collections::BTreeSet;

use super::cause::Cause;
use super::dump::{Reply, Response};
use super::journal::{Comparison, Journal};
use super::script::Script;
use super::settings::Store;
use super::templates::{Command, Owner};

/// The earliest points that a dump may equal.
pub(super) struct Floor {
    point: usize,
    /// The owners that may also be as at the point before it.
    lagging: BTreeSet<Owner>,
}

impl Floor {
    /// Finds the last batch with a command that had to survive. All earlier batches must survive too.
    pub(super) fn new(
        store: &Store,
        script: &Script,
        journal: &Journal,
        comparison: &Comparison,
    ) -> Self {
        let Comparison { cause, last, .. } = *comparison;
        let stop = journal.points[last].at;
        let promise = match cause {
            Cause::Restore(point) => return Self::at(point),
            Cause::Replica(_) | Cause::Faults => return Self::at(last),
            Cause::Restart | Cause::Upgrade => None,
            Cause::Kill | Cause::PowerLoss => store.durability.as_ref(),
        };

        let is_required = |(command, response): (&Command, &Response)| {
            let is_ok = matches!(response.outcome, Reply::Ok(_));
            let is_done =
                is_ok || matches!(response.outcome, Reply::Error(_)) && response.at < stop;
            let Some(promise) = promise else { return is_done };
            let is_old = promise.age.is_some_and(|age| response.at.plus(age) <= stop);
            // A barrier that only reaches the restarted store cannot bring anything back.
            let is_late = comparison.restarted.is_some_and(|start| response.at > start);
            is_done && is_old || is_ok && !is_late && store.is_barrier(command)
        };

        let sent = |point| journal.sent(script, point);
        let has_required = |point: &usize| promise.is_none() || sent(*point).any(is_required);
        let Some(point) = (0..last).rfind(has_required) else { return Self::at(0) };
        let optional = sent(point).filter(|sent| !is_required(*sent));
        let mut lagging: BTreeSet<_> = optional.map(|(command, _)| command.owner).collect();
        if lagging.is_empty() {
            return Self::at(point + 1);
        }

        // A command without an ID may change anything, and any command may change what is shared.
        if sent(point).all(|(command, _)| command.owner.is_none()) {
            return Self::at(point);
        }
        lagging.insert(None);
        Self { point: point + 1, lagging }
    }

    const fn at(point: usize) -> Self {
        Self { point, lagging: BTreeSet::new() }
    }

    pub(super) fn of(&self, owner: Owner) -> usize {
        self.point - usize::from(self.lagging.contains(&owner))
    }
}
