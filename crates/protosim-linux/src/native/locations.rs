//! The positions of the locations that stalls and failpoints name.
//!
//! A turn sets the breakpoints of its own locations. They stay until a turn that does not want them
//! meets them. So machines and forks with different locations can take turns on the same code.

use std::collections::BTreeMap;

use protosim_kernel::platform::PlaceId;

use super::module::{Modules, Purpose, STRIDE};
use crate::CodeLocation;

#[derive(Debug)]
struct Entry {
    location: Option<CodeLocation>,
    /// The number of modules that have been searched.
    searched: usize,
    /// In order.
    positions: Vec<u64>,
    /// How many of them are known to have their breakpoints.
    armed: usize,
}

#[derive(Debug, Default)]
pub(super) struct Locations {
    ids: BTreeMap<String, PlaceId>,
    entries: Vec<Entry>,
}

impl Locations {
    /// An invalid name has no positions.
    pub(super) fn id(&mut self, name: &str) -> PlaceId {
        *self.ids.entry(name.to_owned()).or_insert_with(|| {
            self.entries.push(Entry {
                location: name.parse().ok(),
                searched: 0,
                positions: Vec::new(),
                armed: 0,
            });
            PlaceId(self.entries.len() - 1)
        })
    }

    /// The positions in all programs that have been loaded so far.
    pub(super) fn positions(&mut self, id: PlaceId, modules: &Modules) -> &[u64] {
        let Entry { location, searched, positions, .. } = &mut self.entries[id.0];
        while let Some(module) = modules.0.get(*searched) {
            let location = location.iter().filter(|_| !module.checks_itself);
            let offsets = location.flat_map(|location| module.program.resolve(location));
            positions.extend(offsets.map(|offset| *searched as u64 * STRIDE + offset));
            *searched += 1;
        }
        positions
    }

    pub(super) fn arm(&mut self, id: PlaceId, modules: &mut Modules) {
        let count = self.positions(id, modules).len();
        let Entry { positions, armed, .. } = &mut self.entries[id.0];
        for position in &positions[std::mem::replace(armed, count)..] {
            if !modules.has(*position, Purpose::Tripwire) {
                modules.set(*position, Purpose::Tripwire);
            }
        }
    }

    /// Clears a breakpoint. Returns whether it was set.
    pub(super) fn disarm(&mut self, position: u64, modules: &mut Modules) -> bool {
        let forget = || self.entries.iter_mut().for_each(|entry| entry.armed = 0);
        modules.take(position, Purpose::Tripwire).then(forget).is_some()
    }

    pub(super) fn contains(&self, id: PlaceId, position: u64) -> bool {
        self.entries[id.0].positions.binary_search(&position).is_ok()
    }
}
