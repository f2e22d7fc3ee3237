//! Makes goroutines yield at the preemption points of a schedule.
//!
//! Go's scheduler runs the goroutines of one thread in a fixed order, so reordering threads is not
//! enough. On a busy computer, that order changes because the runtime's monitor preempts a
//! goroutine that has been on its thread for too long. The kernel does the same as the monitor: it
//! sets two fields of the goroutine's descriptor, and sends `SIGURG`. The runtime then checks that
//! the instruction is a safe point, and moves the goroutine to the end of its global run queue.
//! At an unsafe point, the goroutine yields at its next function call instead.

use std::collections::BTreeMap;
use std::ops::Range;

use super::peek;
use crate::abi::PROT_WRITE;
use crate::call::Call;
use crate::platform::Registers;
use crate::process::{Signal, State};

/// A descriptor begins with the bounds of its stack, and the limit that each function compares
/// with the stack pointer. Compilers and cgo rely on these offsets.
const STACK_GUARD: u64 = 16;

/// The limit that fails each comparison: `runtime.stackPreempt`.
const STACK_PREEMPT: u64 = 1314_u64.wrapping_neg();

/// The distance from the field `goid` to the field `preempt`.
const ID_TO_FLAG: u64 = 25;

/// The distance from the field `atomicstatus` to the field `goid`, and the status `_Gdead`.
const STATUS_TO_ID: u64 = 8;
const DEAD: u64 = 6;

/// No larger slice is taken for the list of all goroutines.
const GOROUTINES_MAX: u64 = 1 << 20;

/// The search for that list reads this many bytes at a time. In Go 1.26, the list is followed by a
/// buffer of 32 MiB, which takes longer to read than most tests take to run.
const SEARCH_STEP: u64 = 32 << 10;

/// A run has one of these mean numbers of visits between two yields.
const VISITS_PER_YIELD: [u64; 4] = [2, 3, 6, 16];

/// Each yield lets all ready goroutines run once. Several let them get through longer exchanges.
const YIELDS_IN_A_ROW: [u8; 4] = [1, 1, 3, 8];

#[derive(Clone, Debug)]
pub(super) struct Go {
    /// The offset of the field `preempt`.
    preempt_flag: u64,
    /// The number of visits, by goroutine and point.
    visits: BTreeMap<(u64, u64), u64>,
    /// The remaining yields of each goroutine that will come back to its point.
    yielding: BTreeMap<u64, u8>,
}

impl Go {
    pub(super) const fn new(preempt_flag: u64) -> Self {
        Self { preempt_flag, visits: BTreeMap::new(), yielding: BTreeMap::new() }
    }

    /// The ID of the caller's goroutine, as in a traceback. `None` in the scheduler and in C code.
    pub(super) fn goroutine(&self, call: &mut Call<'_>) -> Option<u64> {
        let registers = call.thread().registers;
        let descriptor = registers[Registers::GOROUTINE];
        // Assembly and C may use the register for anything.
        let [low, high, guard] = peek::words(call, descriptor, 3)?[..] else { return None };
        let stack = low..high;
        let has_guard = stack.contains(&guard) || guard == STACK_PREEMPT;
        if !stack.contains(&registers[Registers::SP]) || !has_guard {
            return None;
        }
        // The descriptors of a thread's system stacks have no ID.
        peek::word(call, descriptor, self.preempt_flag.checked_sub(ID_TO_FLAG)?)
            .filter(|id| *id > 0)
    }

    /// The number of descriptors in the slice at the address `list` whose goroutines have not ended.
    pub(super) fn count(&self, call: &mut Call<'_>, list: u64) -> Option<u32> {
        let status = self.preempt_flag.checked_sub(ID_TO_FLAG + STATUS_TO_ID)?;
        let [array, length] = peek::words(call, list, 2)?[..] else { return None };
        let mut alive = 0;
        for descriptor in peek::words(call, array, length.min(GOROUTINES_MAX))? {
            alive += u32::from(peek::number(call, descriptor, status, 1)? != DEAD);
        }
        Some(alive)
    }

    /// Returns whether the caller's goroutine begins to yield at the point with this key.
    pub(super) fn at_point(&mut self, call: &mut Call<'_>, key: u64) -> bool {
        let Some(id) = self.goroutine(call) else { return false };
        let earlier = self.yielding.remove(&id);
        let yields = earlier.unwrap_or_else(|| self.draw_yields(call, id, key));
        if yields == 0 || self.request_yield(call).is_none() {
            return false;
        }
        self.yielding.insert(id, yields - 1);
        earlier.is_none()
    }

    fn draw_yields(&mut self, call: &Call<'_>, id: u64, key: u64) -> u8 {
        let visit = self.visits.entry((id, key)).or_default();
        *visit += 1;
        let seed = call.kernel.seed;
        let mean = seed.pick(&VISITS_PER_YIELD, "visits per yield", &[]);
        if seed.below(mean, "yield", &[id, key, *visit]) > 0 {
            return 0;
        }
        seed.pick(&YIELDS_IN_A_ROW, "yields in a row", &[id, key, *visit])
    }

    /// Returns `None` if a request is pending already.
    fn request_yield(&self, call: &mut Call<'_>) -> Option<()> {
        let descriptor = call.thread().registers[Registers::GOROUTINE];
        if peek::number(call, descriptor, self.preempt_flag, 1)? != 0 {
            return None;
        }
        call.write(descriptor + self.preempt_flag, &[1]).ok()?;
        call.write(descriptor + STACK_GUARD, &STACK_PREEMPT.to_le_bytes()).ok()?;
        call.raise(Signal::URG);
        // A preempted thread would take the signal only after its next instruction.
        call.thread().state = State::Running { from: 0 };
        Some(())
    }
}

/// The address of `runtime.allgs`, if the caller runs the main goroutine. An executable may lack its
/// symbols, so this searches the static data for a slice that begins with that goroutine.
pub(super) fn find_list(call: &mut Call<'_>) -> Option<u64> {
    let Registers(registers) = call.thread().registers;
    let main = registers[Registers::GOROUTINE];

    // The data of an executable follows its code without a gap.
    let areas = call.kernel.tasks.memory(call.space).areas();
    let mut end = registers[Registers::PC];
    let mut data = Vec::new();
    for area in areas.filter(|area| area.range.end > registers[Registers::PC]) {
        if area.range.start > end {
            break;
        }
        end = area.range.end;
        if area.protection & PROT_WRITE != 0 {
            data.push(area.range.clone());
        }
    }

    // The list has no initial value, so it is near the end.
    for range in data.into_iter().rev() {
        for start in range.clone().step_by(SEARCH_STEP as usize) {
            // A slice may begin in the last two words of a step.
            let end = range.end.min(start + SEARCH_STEP + 16);
            if let Some(list) = find_slice(call, start..end, main) {
                return Some(list);
            }
        }
    }
    None
}

/// The address of a slice in this `range` whose first element is `first`.
fn find_slice(call: &mut Call<'_>, range: Range<u64>, first: u64) -> Option<u64> {
    let words = peek::words(call, range.start, (range.end - range.start) / 8)?;
    for (window, index) in words.windows(3).zip(0..) {
        let [array, length, capacity] = *window else { continue };
        let is_slice = 1 < length && length <= capacity && capacity <= GOROUTINES_MAX;
        if is_slice && array > GOROUTINES_MAX && peek::word(call, array, 0) == Some(first) {
            return Some(range.start + 8 * index);
        }
    }
    None
}
