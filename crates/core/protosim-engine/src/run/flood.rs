//! Words the `no-flood` finding: the event queue has overflowed, because packets or disk requests
//! multiply faster than they complete.

use std::collections::BTreeMap;

use crate::engine::{NodeIndex, Observer, Process, World};
use crate::format::count;
use crate::names::NodeNames;

/// Names the node and the kind of work with the most pending events.
pub(super) fn describe<P: Process, O: Observer<P>>(
    world: &World<P, O>,
    names: NodeNames,
) -> String {
    let mut counts: BTreeMap<(NodeIndex, &str), u64> = BTreeMap::new();
    for work in world.under_way() {
        *counts.entry(work).or_default() += 1;
    }
    let mut text = "Work is piling up faster than it completes.".to_owned();
    if let Some(((from, what), most)) = counts.into_iter().max_by_key(|(_, count)| *count) {
        text += &format!("\n\nin flight from {}: {} × {what}", names.label(from), count(most));
    }
    text
}
