//! What a run has sent to its store, and what it has read back.
//!
//! The coordinator writes the journal during the run, and the verdict reads it afterwards.
//!
//! A dump has one JSON tree for each owner. The expected dump comes from a `Twin`. *Masks* cover
//! the paths that the user allows to differ.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::engine::Time;
use regex::Regex;
use serde_json::Value;

use super::cause::Cause;
use super::dump::{Differ, Dump, Response};
use super::script::Script;
use super::settings::Store;
use super::templates::{Batch, Command, Owner};

#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    /// The moments at which the state may be taken from a twin, in order.
    pub(super) points: Vec<Point>,
    /// For each batch that has ended, the outcomes of its commands.
    pub(super) responses: Vec<Arc<[Response]>>,
    pub(crate) settled: Option<Settled>,
    pub(crate) comparisons: Vec<Comparison>,
    /// When the primary has first been stopped, or its disk has first had a fault.
    pub(super) first_fault: Option<Time>,
    /// When the primary's programs have got errors from its disk.
    pub(super) disk_errors: Vec<Time>,
}

impl Journal {
    /// Whether the primary has got an error from its disk since its last start before `at`. Many
    /// stores then refuse some or all work, including dumps.
    pub(super) fn is_impaired(&self, at: Time) -> bool {
        let started = self.restarts().filter(|start| *start <= at).max().unwrap_or(Time::ZERO);
        self.disk_errors.iter().any(|error| (started..=at).contains(error))
    }

    /// When the primary has started again after a stop.
    pub(super) fn restarts(&self) -> impl Iterator<Item = Time> {
        self.comparisons.iter().filter_map(|comparison| comparison.restarted)
    }

    /// The commands between a point and the next one, with their outcomes. A batch that was still
    /// open at the end of the run has none.
    pub(super) fn sent<'a>(
        &'a self,
        script: &'a Script,
        point: usize,
    ) -> impl Iterator<Item = (&'a Command, &'a Response)> + use<'a> {
        let ended = self.points[point].batch.filter(|index| *index < self.responses.len());
        ended
            .into_iter()
            .flat_map(|index| script.batches[index].sent().zip(&*self.responses[index]))
    }
}

/// The dump after the last batch.
#[derive(Clone, Debug)]
pub(crate) struct Settled {
    /// The dump's index in [`Journal::points`].
    pub(super) point: usize,
    pub(super) dump: Rc<Dump>,
}

/// A moment just before a batch, a stop or a backup.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) at: Time,
    /// The index of the batch that is sent between this point and the next one.
    pub(super) batch: Option<usize>,
}

/// A dump that must equal the state at some point.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) cause: Cause,
    /// The index of the latest point that the dump may equal.
    pub(super) last: usize,
    /// When the store has started again after that point, if it has.
    pub(super) restarted: Option<Time>,
    /// When the dump has begun.
    pub(super) at: Time,
    pub(super) dump: Rc<Dump>,
}

/// The commands of each owner.
pub(super) type Commands<'a> = BTreeMap<Owner, Vec<&'a str>>;

pub(super) fn commands(batches: &[Batch]) -> Commands<'_> {
    let mut commands = Commands::new();
    for command in batches.iter().flat_map(|batch| &batch.commands) {
        commands.entry(command.owner).or_default().push(&command.text);
    }
    commands
}

/// What compares the dumps of `owner`.
pub(super) fn differ<'a>(
    masks: &'a [Regex],
    commands: &'a Commands<'a>,
    owner: Owner,
) -> Differ<'a> {
    Differ { masks, commands: commands.get(&owner).map_or(&[], Vec::as_slice) }
}

/// Whether two trees of `owner` agree, apart from what the masks cover.
pub(super) fn agree(
    store: &Store,
    commands: &Commands<'_>,
    owner: Owner,
    trees: [&Value; 2],
) -> bool {
    trees[0] == trees[1]
        || !store.masks.is_empty()
            && differ(&store.masks, commands, owner).differences(trees).is_empty()
}
