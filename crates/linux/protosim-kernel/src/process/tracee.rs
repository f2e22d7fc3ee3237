//! A copy of a process, which a debugger can read, and run to the end of one turn.
//!
//! The copy has no kernel, so it cannot get past a syscall, and nothing that it does affects the
//! run. Core dumps and Python stack traces use such copies too.

use std::collections::BTreeMap;

use super::address_space::Area;
use super::{AddressSpace, Pid, State};
use crate::abi::*;
use crate::call::Call;
use crate::platform::{
    Access, Backing, Breakpoints, HostFile, Pace, Platform, Registers, Space, Trap, Turn, VDSO,
};

/// A thread of a [`Tracee`].
#[derive(Clone, Debug)]
pub struct TracedThread {
    /// The thread's name, and the call in which it waits.
    pub description: String,
    /// The thread's general registers.
    pub registers: Registers,
    /// Where the thread's vector registers are saved.
    vectors: u64,
}

/// A process between two instructions. It belongs to no machine.
#[derive(Debug)]
pub struct Tracee {
    /// The path of the process's executable.
    pub program: String,
    /// The auxiliary vector that the process has started with.
    pub auxiliary: Vec<u8>,
    /// The threads by their IDs.
    pub threads: BTreeMap<u32, TracedThread>,
    /// The thread whose turn this is.
    pub tid: u32,
    pub(super) pid: Pid,
    pub(super) memory: AddressSpace,
    platform: Box<dyn Platform>,
    space: Space,
    /// The turn in progress, or `None` once it has ended.
    turn: Option<Turn>,
}

impl Tracee {
    /// Copies the caller's process. Without a turn, the copy can only be read.
    pub(super) fn of(call: &mut Call<'_>, turn: Option<Turn>) -> Self {
        let own = call.kernel.tasks.threads.iter().filter(|(_, thread)| thread.pid == call.pid);
        let threads = own.map(|(tid, thread)| {
            let mut description = thread.name.escape_ascii().to_string();
            if let State::Blocked(blocked) = &thread.state {
                description += &format!(", waiting in {}", blocked.number);
            }
            let vectors = call.vector_address(thread.vector_area);
            (*tid, TracedThread { description, registers: thread.registers, vectors })
        });

        Self {
            threads: threads.collect(),
            program: call.process().program.clone(),
            auxiliary: call.process().auxiliary.clone(),
            tid: call.tid,
            pid: call.pid,
            memory: call.kernel.tasks.memory(call.space).clone(),
            platform: call.platform.duplicate(),
            space: call.space,
            turn,
        }
    }

    /// An independent copy.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        Self {
            program: self.program.clone(),
            auxiliary: self.auxiliary.clone(),
            threads: self.threads.clone(),
            memory: self.memory.clone(),
            platform: self.platform.duplicate(),
            turn: self.turn.clone(),
            ..*self
        }
    }

    /// Whether the turn is over, so that only its machine could go on.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.turn.is_none()
    }

    /// The address of the next instruction.
    #[must_use]
    pub fn address(&self) -> u64 {
        self.threads[&self.tid].registers[Registers::PC]
    }

    /// Executes one instruction.
    pub fn step(&mut self) {
        self.execute(&Breakpoints::default(), Pace::Step);
    }

    /// Runs until the next instruction would hit a breakpoint, or to the end of the turn.
    pub fn run(&mut self, breakpoints: &Breakpoints) {
        self.execute(breakpoints, Pace::UntilHit);
    }

    fn execute(&mut self, breakpoints: &Breakpoints, pace: Pace) {
        let Some(turn) = &mut self.turn else { return };
        let Some(thread) = self.threads.get_mut(&self.tid) else { return };
        let probe = &mut self.memory.probe(breakpoints, pace);
        if self.platform.probe(self.space, &mut thread.registers, turn, probe).is_some() {
            self.turn = None;
        }
    }

    /// Lets the thread call a function. Returns what that writes before it makes any other call, or
    /// until the output `is_enough`.
    pub(super) fn output_of(
        mut self,
        function: u64,
        mut is_enough: impl FnMut(&[u8]) -> bool,
    ) -> Vec<u8> {
        const OUTPUT_MAX: usize = 1 << 20;

        let mut registers = self.threads[&self.tid].registers;
        let mut output = Vec::new();
        registers.enter_function(function);
        while output.len() < OUTPUT_MAX
            && !is_enough(&output)
            && let Some(turn) = &mut self.turn
            && self.platform.run(self.space, &mut registers, turn) == Trap::Call
        {
            let [_, address, length, ..] = registers.arguments();
            let number = registers.syscall();

            // CPython 3.14 asks for the names of threads, and can do without them.
            if matches!(number, Some(Sysno::prctl | Sysno::openat)) {
                registers[Registers::RESULT] = u64::MAX;
                continue;
            } else if number != Some(Sysno::write) {
                break;
            }

            registers[Registers::RESULT] = length;
            let mut bytes = vec![0; OUTPUT_MAX.min(length as usize)];
            self.read(address, &mut bytes);
            output.extend(bytes);
        }
        output
    }

    /// The watchpoint that the next instruction of this turn will hit.
    pub fn watchpoint<'a>(&mut self, breakpoints: &'a Breakpoints) -> Option<&'a Access> {
        if self.has_ended() || breakpoints.data.is_empty() {
            return None;
        }
        let accesses = self.platform.accesses(self.space, &self.threads[&self.tid].registers);
        breakpoints.watchpoint(&accesses)
    }

    /// Whether an address is in the code of a file. Generated code cannot have breakpoints.
    #[must_use]
    pub fn can_break_at(&self, address: u64) -> bool {
        self.memory.area_at(address).is_some_and(|area| area.file.is_some() && !area.is_shared)
    }

    /// The vector registers of a thread, as `ptrace` gives them for `NT_PRFPREG`.
    pub fn vectors(&mut self, tid: u32) -> Option<UserVectors> {
        let address = self.threads.get(&tid)?.vectors;
        let mut bytes = UserVectors::ZERO;

        // The registers of the thread that ran last are still in the CPU.
        if self.memory.vectors_of == Some(tid) {
            self.platform.save_vectors(self.space, address);
        }
        self.platform.read(self.space, address, &mut bytes);
        Some(vectors_for_ptrace(&bytes))
    }

    /// Reads memory within one mapping. Returns the number of bytes, which is 0 if there is none.
    pub fn read(&mut self, address: u64, bytes: &mut [u8]) -> usize {
        // The platform maps the vDSO, so the kernel's table lacks it.
        let vdso = Area::anonymous(VDSO..VDSO + PAGE, PROT_READ);
        let area =
            if vdso.range.contains(&address) { Some(&vdso) } else { self.memory.area_at(address) };
        let Some(area) = area.filter(|area| area.protection & PROT_READ != 0) else { return 0 };
        let mut length = bytes.len().min((area.range.end - address) as usize);
        if let Backing::Host(path, start) = &area.backing {
            let offset = start + address - area.range.start;
            // The platform may have patched the code in memory, so show the original from the file.
            if area.protection == PROT_READ | PROT_EXEC {
                return self.platform.read_host(path, offset, &mut bytes[..length]).unwrap_or(0);
            }

            // Touching a page beyond the end of a mapped file would raise `SIGBUS`.
            let Some(HostFile::Regular { size, .. }) = self.platform.host_file(path) else {
                return 0;
            };
            length = length.min(size.next_multiple_of(PAGE).saturating_sub(offset) as usize);
        }
        self.platform.read(self.space, address, &mut bytes[..length]);
        length
    }
}
