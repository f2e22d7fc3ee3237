//! Resolves the code locations that stalls and failpoints name, and sets their breakpoints.
//!
//! A location such as `WAL.Save` may match several instructions. Each is given by its *position* in
//! the file of all patched programs, and each such program is a *module*.
//!
//! A thread's turn sets the breakpoints that it needs. They stay until a turn that does not want
//! them hits them. So machines and forks with different locations can take turns on the same code.

use std::collections::BTreeMap;

use protosim_kernel::platform::{Dispatches, PlaceId};

use super::module::{Modules, Purpose, STRIDE};
use crate::CodeLocation;

#[derive(Debug)]
enum Target {
    Code(CodeLocation),
    /// The kernel names these bytecode dispatches itself, to preempt Python and Ruby code.
    Bytecodes(Dispatches),
}

#[derive(Debug)]
struct Entry {
    /// `None` if the name is invalid.
    location: Option<Target>,
    /// The number of modules that have been searched.
    searched: usize,
    /// In order.
    positions: Vec<u64>,
    /// How many of the `positions` are known to have their breakpoints.
    armed: usize,
}

/// All locations that have been named on this host. A `PlaceId` is an index in `entries`.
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
                location: match Dispatches::from_name(name) {
                    Some(dispatches) => Some(Target::Bytecodes(dispatches)),
                    None => name.parse().ok().map(Target::Code),
                },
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
        while let Some(module) = modules.all.get(*searched) {
            // A program that hashes its own code would notice a breakpoint.
            if let Some(location) = location
                && !module.checks_itself
            {
                let start = *searched as u64 * STRIDE;
                let offsets = match location {
                    Target::Code(location) => module.program.resolve(location),
                    Target::Bytecodes(dispatches) => module.program.dispatches(*dispatches),
                };
                positions.extend(offsets.iter().map(|offset| start + offset));
            }
            *searched += 1;
        }
        positions
    }

    /// Sets the breakpoints of a location.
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
        if !modules.take(position, Purpose::Tripwire) {
            return false;
        }
        // Several locations may contain this position.
        for entry in &mut self.entries {
            entry.armed = 0;
        }
        true
    }

    pub(super) fn contains(&self, id: PlaceId, position: u64) -> bool {
        self.entries[id.0].positions.binary_search(&position).is_ok()
    }
}
