//! Gives .NET's threads preemption points: in JIT-compiled code, before each call and each use of
//! memory outside the thread's stack.
//!
//! Generated code cannot have breakpoints, because the runtime reads and rewrites it. So `code`
//! makes it non-executable while another thread is ready to run. A thread that enters it then
//! faults, and continues in single steps until it reaches a point or leaves again. The runtime and
//! the precompiled class library run at full speed.
//!
//! Linux may preempt a thread at any instruction, so this needs no knowledge of the runtime's data.

mod code;
mod update;

use std::collections::BTreeMap;

use self::code::{Block, Guards, code_heaps};
use self::update::SplitUpdate;
use super::{
    Actor, Driver, Pause, budget, has_rival, is_searching, note_hidden_points, peek, with_driver,
};
use crate::abi::*;
use crate::call::Call;
use crate::platform::{Access, Breakpoints, MACHINE, Pace, Registers, Trap, Turn};
use crate::process::{Pid, interleaving};

/// Entering generated code takes about as much real time as this many single steps.
const ENTRY_COST: u64 = 2;

/// The opcode of `call` with a relative address.
const DIRECT_CALL: u64 = 0xe8;

#[derive(Clone, Debug, Default)]
pub(super) struct Dotnet {
    guards: Guards,
    /// The threads that are paused at a point.
    stops: BTreeMap<Pid, Stop>,
}

#[derive(Clone, Debug)]
struct Stop {
    address: u64,
    update: Option<SplitUpdate>,
}

/// Runs one turn of the caller. It continues through the generated code that has no point.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> (Trap, Option<Pause>) {
    let mut is_at_point = with_dotnet(call, |dotnet, call| dotnet.resume(call, turn));
    // The platform's search for a spin loop would end at the first fault.
    let is_wanted = is_searching(call) && !turn.may_spin && has_rival(call, 0);
    let heaps = if is_wanted && budget(call).left() > 0 {
        code_heaps(call.kernel.tasks.memory(call.space))
    } else {
        Vec::new()
    };
    loop {
        with_dotnet(call, |dotnet, call| {
            if heaps.is_empty() || budget(call).left() == 0 {
                dotnet.guards.remove_all(call);
            } else {
                dotnet.guards.add(call, &heaps);
            }
        });

        let trap = interleaving::run(call, turn);
        if !with_dotnet(call, |dotnet, call| dotnet.guards.remove_after(call, &trap)) {
            return (trap, None);
        }
        turn.is_resuming = false;
        budget(call).spend(ENTRY_COST);

        while budget(call).left() > 0 && is_within(call, &heaps) {
            let has_stopped_here = std::mem::take(&mut is_at_point);
            if !has_stopped_here && let Some(pause) = with_dotnet(call, Dotnet::stop_at_point) {
                return (Trap::Reached, Some(pause));
            }
            if let Some(trap) = with_dotnet(call, |dotnet, call| dotnet.step(call, turn)) {
                return (trap, None);
            }
        }
    }
}

fn with_dotnet<T>(call: &mut Call<'_>, work: impl FnOnce(&mut Dotnet, &mut Call<'_>) -> T) -> T {
    let result = with_driver(call, |driver, call| {
        let Driver::Dotnet(dotnet) = driver else { return None };
        Some(work(dotnet, call))
    });
    result.expect("the process is .NET")
}

impl Dotnet {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        // On ARM64, an atomic operation may be a loop that never succeeds in single steps.
        if MACHINE != "x86_64" {
            return None;
        }
        note_hidden_points(call);
        Some(Self::default())
    }

    /// Returns whether the caller continues from a point, at which it must not stop again.
    fn resume(&mut self, call: &mut Call<'_>, turn: &Turn) -> bool {
        let Some(stop) = self.stops.remove(&call.tid) else { return false };
        if stop.address != call.thread().registers[Registers::PC] {
            return false;
        }
        // Unless the turn resumes, a signal handler may have run since the load.
        if turn.is_resuming
            && let Some(update) = stop.update
        {
            update.restore_operand(call);
        }
        true
    }

    /// Returns the pause if the caller's next instruction is a point.
    fn stop_at_point(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        let registers = call.thread().registers;
        let address = registers[Registers::PC];
        let accesses = call.platform.accesses(call.space, &registers);
        let pushes = accesses.iter().any(|access| access.range.end == registers[Registers::SP]);
        // A call may take a lock, and the write barrier stores each reference to an object. An
        // indirect call is a point already, because it reads its target.
        let is_direct_call = pushes && peek::number(call, address, 0, 1) == Some(DIRECT_CALL);
        if !is_direct_call && !accesses.iter().any(|access| may_be_shared(call, access)) {
            return None;
        }
        let update = SplitUpdate::begin(call, &accesses);
        self.stops.insert(call.tid, Stop { address, update });
        Some(Pause::Point { key: address })
    }

    /// Executes one instruction. Returns a trap if that ends the turn.
    fn step(&mut self, call: &mut Call<'_>, turn: &mut Turn) -> Option<Trap> {
        budget(call).spend(1);
        loop {
            let trap = single_step(call, turn)?;
            // The instruction may be in another heap, which is still guarded.
            if !self.guards.remove_after(call, &trap) {
                return Some(trap);
            }
        }
    }

    pub(super) fn actor(call: &mut Call<'_>) -> Actor {
        let heaps = code_heaps(call.kernel.tasks.memory(call.space));
        if is_within(call, &heaps) { Actor::Thread } else { Actor::Runtime }
    }
}

/// Whether the caller's next instruction is in one of these blocks.
fn is_within(call: &mut Call<'_>, blocks: &[Block]) -> bool {
    let address = call.thread().registers[Registers::PC];
    blocks.iter().any(|block| block.range.contains(&address))
}

/// Whether an access goes to writable memory other than the caller's stack.
fn may_be_shared(call: &mut Call<'_>, access: &Access) -> bool {
    let stack_pointer = call.thread().registers[Registers::SP];
    let area = call.kernel.tasks.memory(call.space).area_at(access.range.start);
    area.is_some_and(|area| {
        area.protection & PROT_WRITE != 0 && !area.range.contains(&stack_pointer)
    })
}

/// Returns a trap if the instruction causes one.
fn single_step(call: &mut Call<'_>, turn: &mut Turn) -> Option<Trap> {
    let none = Breakpoints::default();
    let mut probe = call.kernel.tasks.memory(call.space).probe(&none, Pace::Step);
    let registers = &mut call.kernel.tasks.thread(call.tid).registers;
    call.platform.probe(call.space, registers, turn, &mut probe)
}
