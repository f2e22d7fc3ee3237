//! Faults that stop a thread just before a call, while all others go on.
//!
//! A race is often open for a single call on a path that is seldom taken. So a fault can choose
//! call sites instead of calls, as `BUGGIFY` does in FoundationDB, and prefers the rare ones.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use super::overtaking;
use super::preemption::Preemption;
use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::HeldAt;
use crate::machine::Hold;
use crate::platform::Registers;
use crate::syscalls as table;

const GROUPS: u64 = 16;

/// A call site holds this many visits, and then each one with a chance that falls with their number.
const RARE_VISITS: u64 = 4;

/// The depth of the stack tells the callers of a library's wrapper apart. Stacks begin at
/// multiples of this, even those of goroutines.
const STACK_ALIGNMENT: u64 = 2048;

#[derive(Clone, Debug, Default)]
pub(crate) struct Holds {
    pub(crate) preemption: Preemption,
    pub(crate) once: Option<Hold>,
    /// How long each group of call sites holds a thread.
    spans: BTreeMap<u64, Nanos>,
    visits: BTreeMap<u64, u64>,
}

impl Holds {
    pub(crate) fn add_call_sites(&mut self, group: u8, span: Nanos) {
        self.spans.insert(u64::from(group) % GROUPS, span);
    }

    fn count_down(&mut self, number: Sysno) -> Option<Nanos> {
        if number != Sysno::futex && table::is_local(number) {
            return None;
        }
        let struck = self.once.take_if(|hold| hold.after == 0);
        self.once = self.once.map(|hold| Hold { after: hold.after - 1, ..hold });
        struck.map(|hold| hold.span)
    }
}

/// How long a fault holds the call that the thread has just made.
pub(super) fn span(call: &mut Call<'_>, number: Sysno) -> Nanos {
    let span = call.kernel.scheduler.holds.count_down(number).or_else(|| visit(call, number));
    let Some(span) = span else { return 0 };
    overtaking::begin(call, HeldAt::Call(number.name()), span);
    span
}

fn visit(call: &mut Call<'_>, number: Sysno) -> Option<Nanos> {
    if call.kernel.scheduler.holds.spans.is_empty() {
        return None;
    }
    let Registers(caller) = call.thread().registers;
    let words = [number as u64, caller[Registers::PC], caller[Registers::SP] % STACK_ALIGNMENT];
    let site = xxh3_64(words.map(u64::to_le_bytes).as_flattened());
    let holds = &mut call.kernel.scheduler.holds;
    let span = *holds.spans.get(&(site % GROUPS))?;
    let visits = holds.visits.entry(site).or_default();
    *visits += 1;
    (call.kernel.seed.below(*visits, "hold", &[site, *visits]) < RARE_VISITS).then_some(span)
}
