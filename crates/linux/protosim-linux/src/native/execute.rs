//! Runs a thread for one turn, until the simulated kernel has something to do.
//!
//! The real process stops more often than that. Each of these layers hides some of its stops from
//! the one above:
//!
//! | method of [`Thread`] | handles |
//! |---|---|
//! | `run` | spin loops, tripwires, and patched instructions such as `cpuid` |
//! | `advance` | the inspection of JIT-compiled code |
//! | `resume_probed` | a debugger's breakpoints and watchpoints, which are called a *probe* |
//! | `resume` | the breakpoints of coverage and surveys, and the faults that find dirty pages |
//! | `exchange` | one round trip to the stub |
//!
//! A *position* identifies an instruction of a file, wherever that is mapped. A *detour* is a
//! system call that has been patched to jump to the stub.

mod probe;

use std::time::Duration;

use nix::libc::{
    SIGALRM, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, SYS_pwrite64, TRAP_TRACE,
};
use protosim_kernel::platform::{Failure, Probe, Registers, Trap, Turn};
use tracing::debug;

use super::arch::{self, can_step, sensitive};
use super::code::Code;
use super::code_map::CodeMap;
use super::mailbox::{self, CLOCK_READ, CODE_FD, CODE_SIZE, DIRECT_CALL, Mailbox, operation};
use super::mapping::mprotect;
use super::module::{Modules, Purpose};
use super::spin::{BreakpointHits, Cycle, CycleFinder, Repetition, Verdict};
use super::stub::Stub;
use super::write_tracker;
use crate::{DeterminismWarning, SpinLoop, coarse_time};

const _: () = assert!(CLOCK_READ == Turn::CLOCK_READ);

/// Why the guest has stopped.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    /// The real signal, with its `si_code` and `si_addr`.
    pub(super) signal: i32,
    pub(super) code: i32,
    pub(super) address: u64,
    /// The error code and the trap number on x86-64. The syndrome and zero on ARM64.
    pub(super) exception: [u64; 2],
    /// The start of the next instruction, unless the signal is `SIGSYS`.
    pub(super) instruction: [u8; CODE_SIZE],
}

impl Stop {
    const fn is_step(&self) -> bool {
        self.signal == SIGTRAP && self.code == TRAP_TRACE
    }
}

/// Reads an instruction without its breakpoints.
pub(super) fn fetch(
    stub: &mut Stub,
    code: &mut Code,
    address: u64,
) -> Result<[u8; CODE_SIZE], Failure> {
    let Some(position) = stub.code_map.position(address) else { return stub.fetch(address) };
    let (module, byte) = code.modules.at_mut(position);
    Ok(module.instruction(byte.start))
}

/// Makes sure that the guest will find all breakpoints as they should be.
fn update_breakpoints(stub: &mut Stub, modules: &mut Modules) -> Result<(), Failure> {
    let can_host_worker = stub.reserved_range.is_some();
    if !can_host_worker || modules.pending_count() > STUB_WRITES_MAX {
        modules.write_pending();
        return Ok(());
    }
    for (position, bytes) in modules.pending_writes() {
        let args = |at| [CODE_FD, Mailbox::DATA + at, bytes.len() as u64, position];
        stub.push_with(SYS_pwrite64 as u64, &bytes, args)?;
    }
    Ok(())
}

/// More writes than this take longer than leaving the stub.
const STUB_WRITES_MAX: usize = 16;

/// Reading the size of a process costs as much as several calls, so it happens only now and then.
const TURNS_PER_MEMORY_CHECK: u64 = 256;
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The most steps to spend on a thread that was spinning in its last turn.
const QUICK_SEARCH_STEPS: usize = 4096;

/// The CPU time after which a turn is first searched for a spin loop.
const FIRST_SEARCH: Duration = Duration::from_millis(5);

/// A search may take one single step for this many microseconds that the thread has run freely.
const MICROS_PER_STEP: u128 = 200;

/// A loop that changes memory counts as a computation until it has used this share of the limit.
const COUNTING_PERCENT: u32 = 10;

/// The share of the limit that a loop must use before it is stopped, if stopping it would slow down
/// an interpreter or make the run inexact.
const LAST_RESORT_PERCENT: u32 = 40;

/// Watches the real CPU time of a turn. It never influences what the program sees.
#[derive(Debug, Default)]
struct Watchdog {
    /// The CPU time of the process at the last look.
    last: Option<Duration>,
    /// The time in which the thread has run freely, and that of the searches for a loop.
    used: Duration,
    searched: Duration,
    /// The value of `used` at the last interruption.
    interrupted: Duration,
}

impl Watchdog {
    /// The CPU time since the previous call.
    fn lap(&mut self, stub: &Stub) -> Duration {
        let now = stub.cpu_time();
        let lap = now.saturating_sub(self.last.replace(now).unwrap_or(now));
        // Calls are milliseconds apart, unless Ctrl-Z has stopped the simulator. It does not stop
        // the program, which may then spin with nobody to interrupt it.
        lap.min(Duration::from_millis(500))
    }

    /// If searches counted as computing, slow steps would cause ever longer searches.
    fn count_step(&mut self, stub: &Stub) {
        if self.last.is_some() {
            let lap = self.lap(stub);
            self.searched += lap;
        }
    }

    /// Interrupts the program whenever its time has doubled, to look for a spin loop. It waits
    /// longer where steps are slow, as under emulation.
    fn tick(&mut self, stub: &Stub) -> Result<(), Failure> {
        if stub.pool.cancel.as_ref().is_some_and(|cancel| cancel.is_cancelled()) {
            return Err(Failure::Cancelled);
        }
        let lap = self.lap(stub);
        let limit = stub.pool.options.compute_limit;
        self.used += lap;
        if self.used > limit {
            return Err(Failure::ComputeLimit(limit));
        }
        let rest = (4 * self.searched).min(limit * COUNTING_PERCENT / 100);
        if self.used > FIRST_SEARCH.max(2 * self.interrupted).max(rest) {
            self.interrupted = self.used;
            stub.interrupt();
        }
        stub.check_memory()
    }

    /// Whether the turn has used more than this share of its limit.
    fn has_used(&self, percent: u32, stub: &Stub) -> bool {
        self.interrupted > stub.pool.options.compute_limit * percent / 100
    }

    /// A single step costs about 15 µs, so all searches take about a seventh of the time so far.
    fn search(&self, stub: &Stub) -> CycleFinder {
        let steps = (self.interrupted.as_micros() / MICROS_PER_STEP) as usize;
        if self.has_used(COUNTING_PERCENT, stub) {
            CycleFinder::new(steps, Repetition::Any).with_hints(steps.min(QUICK_SEARCH_STEPS))
        } else {
            CycleFinder::new(steps.min(QUICK_SEARCH_STEPS), Repetition::All)
        }
    }
}

/// Why a thread executes one instruction at a time.
#[derive(Debug)]
enum Stepping {
    No,
    Searching(CycleFinder),
    /// The thread spins at a breakpoint, and stops after this many steps.
    Stopping(u64),
}

/// A thread during its turn.
pub(super) struct Thread<'a> {
    stub: &'a mut Stub,
    registers: &'a mut Registers,
    turn: &'a mut Turn,
    code: &'a mut Code,
    watchdog: Watchdog,
    /// The breakpoints of a debugger, while they are set.
    probe: Option<Probe<'a>>,
}

impl<'a> Thread<'a> {
    pub(super) fn new(
        stub: &'a mut Stub,
        registers: &'a mut Registers,
        turn: &'a mut Turn,
        code: &'a mut Code,
    ) -> Result<Self, Failure> {
        stub.turns += 1;
        stub.pool.tally.count(|usage| usage.executed_turns += 1);
        if stub.turns.is_multiple_of(TURNS_PER_MEMORY_CHECK) && coarse_time() >= stub.next_check {
            stub.next_check = coarse_time() + MEMORY_CHECK_INTERVAL;
            stub.check_memory()?;
        }
        code.arm(turn, &stub.code_map);
        Ok(Self { stub, registers, turn, code, watchdog: Watchdog::default(), probe: None })
    }

    /// Runs to the end of the turn, and adds new spin loops to the code. Returns `None` if a probe
    /// has stopped the thread earlier.
    pub(super) fn run(&mut self) -> Result<Option<Trap>, Failure> {
        let mut hits = BreakpointHits::default();
        let mut stepping = Stepping::No;
        let mut breakpoint = None;
        // Without a breakpoint of its own here, the first hit is a new visit.
        self.turn.is_resuming &=
            self.position().is_some_and(|position| self.has_tripwire(position));
        if std::mem::take(&mut self.turn.may_spin) {
            // This search begins at the same instruction in each run, so a hint is enough for it,
            // unless that would set a breakpoint.
            let is_generated = self.locate(self.registers.0[Registers::PC]).is_none();
            let repetition = if is_generated { Repetition::Any } else { Repetition::All };
            stepping = Stepping::Searching(CycleFinder::new(QUICK_SEARCH_STEPS, repetition));
        } else if self.turn.is_resuming
            && let Some(position) = self.position()
            && self.code.modules.has_only(position, Purpose::Tripwire)
        {
            // Hitting the same breakpoint again would only cost a trap.
            self.turn.is_resuming = false;
            breakpoint = Some(position);
        }

        loop {
            let stop = match (breakpoint.take(), &stepping) {
                (Some(_), Stepping::No) if self.take_jump()? => continue,
                (Some(position), _) => self.step_over(position)?,
                (None, Stepping::No) => self.advance()?,
                (None, _) => self.step()?,
            };
            let state = self.stub.mailbox().state_hash.get();
            let clocks = self.turn.clocks;
            match (stop.signal, &mut stepping) {
                (probe::HIT, _) => return Ok(None),
                // The watchdog suspects a spin loop.
                (SIGALRM, _) if can_step(&stop.instruction) => {
                    stepping = Stepping::Searching(self.watchdog.search(self.stub));
                }
                (SIGALRM, _) => {}
                (_, Stepping::No) if stop.is_step() => {}
                (_, Stepping::Stopping(steps)) if stop.is_step() => match steps.checked_sub(1) {
                    Some(fewer) if can_step(&stop.instruction) => *steps = fewer,
                    _ => return Ok(Some(Trap::Spinning)),
                },
                (_, Stepping::Searching(finder)) if stop.is_step() => {
                    self.watchdog.count_step(self.stub);
                    match finder.step(self.registers, state, &stop.instruction, clocks) {
                        Verdict::Continue if can_step(&stop.instruction) => {}
                        Verdict::Stop(cycle)
                            if can_step(&stop.instruction) && self.accept(cycle) =>
                        {
                            return Ok(Some(Trap::Spinning));
                        }
                        _ => stepping = Stepping::No,
                    }
                }
                (SIGTRAP, _) if let Some(position) = self.last_breakpoint() => {
                    self.registers.0[Registers::PC] = arch::last_breakpoint(self.registers);
                    breakpoint = Some(position);
                    if self.trips(position) {
                        return Ok(Some(Trap::Reached));
                    }
                    // A search ends here, or the count of visits would depend on the timer.
                    if !matches!(stepping, Stepping::Stopping(_)) {
                        stepping = self.pass_breakpoint(position, state, &mut hits)?;
                    }
                }
                _ if arch::is_protection_fault(&stop) && self.emulate(&stop) => {
                    self.warn_if_unpatched(&stop);
                }
                _ => return Ok(Some(arch::trap(&stop, self.registers))),
            }
        }
    }

    /// Decides how the thread goes on from a breakpoint, which may be that of a spin loop.
    fn pass_breakpoint(
        &mut self,
        position: u64,
        state: u64,
        hits: &mut BreakpointHits,
    ) -> Result<Stepping, Failure> {
        if !self.code.modules.has(position, Purpose::SpinLoop) {
            return Ok(Stepping::No);
        }
        let instruction = fetch(self.stub, self.code, self.registers.0[Registers::PC])?;
        let steps = hits.add(self.registers, state, &instruction, self.turn.clocks);
        Ok(steps.map_or(Stepping::No, Stepping::Stopping))
    }

    /// The file and the offset of an address, unless its code was generated.
    fn locate(&self, address: u64) -> Option<(String, u64)> {
        self.stub.code_map.position(address).map(|position| self.code.locate(position))
    }

    /// Decides whether a cycle is a spin loop. One without a breakpoint must be found again in the
    /// next turn.
    fn accept(&mut self, cycle: Cycle) -> bool {
        let has_used = |percent| self.watchdog.has_used(percent, self.stub);
        let may_count = has_used(COUNTING_PERCENT);
        let is_last_resort = has_used(LAST_RESORT_PERCENT);
        match self.locate(cycle.head) {
            Some((path, offset)) if !cycle.is_interpreted || is_last_resort => {
                debug!(path, offset, "found a spin loop: it gets a breakpoint");
                self.code.add_spin_loop(SpinLoop { path, offset });
            }
            None if is_last_resort => {
                self.code.warn(DeterminismWarning::GeneratedLoop);
                self.turn.may_spin = true;
            }
            // This search has accepted partial repetition, so the loop may be a computation.
            _ if may_count => return false,
            _ => self.turn.may_spin = true,
        }
        true
    }

    /// The position of the breakpoint that the thread has just executed.
    fn last_breakpoint(&self) -> Option<u64> {
        let address = arch::last_breakpoint(self.registers);
        let is_own = |position: &u64| {
            self.code.modules.has(*position, Purpose::SpinLoop) || self.has_tripwire(*position)
        };
        self.stub.code_map.position(address).filter(is_own)
    }

    /// The position of the next instruction.
    fn position(&self) -> Option<u64> {
        self.stub.code_map.position(self.registers.0[Registers::PC])
    }

    fn has_tripwire(&self, position: u64) -> bool {
        self.turn
            .tripwires
            .iter()
            .any(|tripwire| self.code.locations.contains(tripwire.place, position))
    }

    /// Counts a visit. Returns whether it ends the turn.
    fn trips(&mut self, position: u64) -> bool {
        // A thread that resumes at a tripwire has been counted in its previous turn.
        let is_new = !std::mem::take(&mut self.turn.is_resuming);
        for tripwire in &mut self.turn.tripwires {
            if is_new && self.code.locations.contains(tripwire.place, position) {
                tripwire.visits -= 1;
            }
        }
        self.turn.tripwires.iter().any(|tripwire| tripwire.visits == 0)
    }

    fn emulate(&mut self, stop: &Stop) -> bool {
        sensitive::emulate(stop.instruction, self.registers, self.turn)
    }

    fn warn_if_unpatched(&mut self, stop: &Stop) {
        if let Some(instruction) = arch::unpatched(stop) {
            let file = self.locate(self.registers.0[Registers::PC]).map(|(path, _)| path);
            self.code.warn(DeterminismWarning::Unpatched(
                instruction,
                file.unwrap_or_else(|| "generated code".to_owned()),
            ));
        }
    }

    /// Emulates the instruction under a breakpoint if it is a computed jump. Returns whether it is.
    ///
    /// A schedule stops an interpreter at thousands of these, and a single step costs more than the
    /// breakpoint does, above all in a virtual machine.
    fn take_jump(&mut self) -> Result<bool, Failure> {
        // A debugger must see each instruction.
        if self.probe.is_some() {
            return Ok(false);
        }
        let instruction = fetch(self.stub, self.code, self.registers.0[Registers::PC])?;
        let target = arch::dispatch_target(self.stub, &instruction, self.registers)?;
        // A wild jump is left to the CPU, which knows how it faults.
        let Some(target) = target.filter(|target| self.stub.code_map.position(*target).is_some())
        else {
            return Ok(false);
        };
        self.registers.0[Registers::PC] = target;
        Ok(true)
    }

    /// Executes the instruction under a breakpoint.
    fn step_over(&mut self, position: u64) -> Result<Stop, Failure> {
        self.code.modules.lift(position);
        let stop = self.step();
        self.code.modules.restore();
        stop
    }

    /// Executes one instruction.
    fn step(&mut self) -> Result<Stop, Failure> {
        loop {
            arch::start_step(self.registers);
            let stop = self.advance()?;
            if stop.signal != SIGALRM {
                return Ok(stop);
            }
        }
    }

    /// Runs until the next stop, and inspects [generated code](super::code_map) on the way.
    fn advance(&mut self) -> Result<Stop, Failure> {
        let is_step = arch::is_stepping(self.registers);
        loop {
            let mut stop = self.resume_probed()?;
            if !arch::is_fetch_fault(&stop) {
                return Ok(stop);
            }
            let Some((range, protection)) = self.stub.code_map.guard(stop.address) else {
                return Ok(stop);
            };

            // The code is executable only while the thread is in it and takes single steps.
            self.stub.code_map.remove(&range);
            mprotect(self.stub, &range, protection)?;
            let has_stopped = loop {
                stop = self.inspect(stop)?;
                let has_stopped = is_step || !stop.is_step();
                let has_left = !range.contains(&self.registers.0[Registers::PC]);
                if has_stopped || has_left || self.stub.code_map.is_trusted() {
                    break has_stopped;
                }
            };
            for part in self.stub.code_map.protect(&range, protection) {
                mprotect(self.stub, &part, CodeMap::guarded(protection))?;
            }
            if has_stopped {
                return Ok(stop);
            }
        }
    }

    /// Emulates the sensitive instructions at a stop, and executes the one that follows.
    fn inspect(&mut self, mut stop: Stop) -> Result<Stop, Failure> {
        while self.emulate(&stop) {
            stop.instruction = self.stub.fetch(self.registers.0[Registers::PC])?;
        }
        self.stub.code_map.count_inspection();
        let next = self.step()?;
        if next.is_step() && !can_step(&stop.instruction) {
            arch::hide_step(self.stub, self.registers)?;
        }
        Ok(next)
    }

    /// As [`Self::exchange`], but hides the breakpoints and faults that only observe the thread.
    fn resume(&mut self) -> Result<Stop, Failure> {
        let is_step = arch::is_stepping(self.registers);
        loop {
            let mut stop = if is_step { self.exchange_without_jump() } else { self.exchange() }?;
            if stop.signal == SIGSEGV && write_tracker::unprotect(self.stub, stop.address, 1)? {
                if is_step {
                    arch::start_step(self.registers);
                }
                continue;
            }
            // The thread is about to make a system call, so it does not spin.
            if stop.signal == SIGALRM && self.is_on_detour() {
                continue;
            }
            if stop.signal == SIGTRAP && !stop.is_step() {
                let mut before = *self.registers;
                before.0[Registers::PC] = arch::last_breakpoint(self.registers);
                let position = self.stub.code_map.position(before.0[Registers::PC]);
                if position.is_some_and(|position| self.code.visit(position, self.turn, &before)) {
                    *self.registers = before;
                    if is_step {
                        arch::start_step(self.registers);
                    }
                    continue;
                }
            }
            let is_plain = stop.signal == SIGSYS
                || arch::is_protection_fault(&stop)
                    && !stop.instruction.contains(&arch::BREAKPOINT[0]);
            if !is_plain && self.position().is_some() {
                stop.instruction = fetch(self.stub, self.code, self.registers.0[Registers::PC])?;
            }
            return Ok(stop);
        }
    }

    /// Whether the thread is on its way from a system call to the stub.
    fn is_on_detour(&self) -> bool {
        let in_file = self.position().map(|position| self.code.modules.at(position));
        in_file.is_some_and(|(module, offset)| module.detours.is_trampoline(offset))
            || self.registers.0[Registers::PC].wrapping_sub(DIRECT_CALL) < CODE_SIZE as u64
    }

    /// A single step executes the instruction that a detour has replaced.
    fn exchange_without_jump(&mut self) -> Result<Stop, Failure> {
        let Some(position) = self.position() else { return self.exchange() };
        let (module, byte) = self.code.modules.at_mut(position);
        if !module.has_jump(byte.start) {
            return self.exchange();
        }
        module.lift(&byte);
        let stop = self.exchange();
        self.code.modules.module_mut(position).refresh(&byte);
        stop
    }

    /// Lets the guest run until its next stop. It can write to the mailbox meanwhile, so this
    /// checks all that it takes from there, except for the guest's own registers.
    fn exchange(&mut self) -> Result<Stop, Failure> {
        let Self { stub, registers, turn, watchdog, code, .. } = self;
        update_breakpoints(stub, &mut code.modules)?;
        stub.push(operation::RESUME, [])?;
        // The guest computes the time from the final readings and the number of reads that are
        // left.
        let mut last = turn.clocks;
        last.advance(u64::from(turn.clock_reads) * CLOCK_READ);
        let mailbox = stub.mailbox();
        mailbox::store(&mailbox.registers, &registers.0);
        mailbox.clock.last_monotonic.set(last.monotonic);
        mailbox.clock.last_realtime.set(last.realtime);
        mailbox.clock.reads_left.set(turn.clock_reads.into());
        mailbox.clock.wall_reads.set(turn.wall_clock_reads.into());
        stub.exchange(&mut |stub| watchdog.tick(stub))?;
        code.modules.clear_pending();

        let mailbox = stub.mailbox();
        let [signal, code, address, exception @ ..] = mailbox::load(&mailbox.stop);
        let signal = signal as i32;
        let is_intact = mailbox.clock.last_monotonic.get() == last.monotonic
            && mailbox.clock.last_realtime.get() == last.realtime
            && matches!(signal, SIGSYS | SIGALRM | SIGTRAP | SIGSEGV | SIGBUS | SIGILL | SIGFPE);
        let reads_left = mailbox.clock.reads_left.get();
        if !is_intact || reads_left > u64::from(turn.clock_reads) {
            return Err(stub.corrupted());
        }

        let reads = u64::from(turn.clock_reads) - reads_left;
        turn.clock_reads -= reads as u32;
        turn.wall_clock_reads = mailbox.clock.wall_reads.get() as u8;
        turn.clocks.advance(reads * CLOCK_READ);
        registers.0 = mailbox::load(&mailbox.registers);
        arch::end_step(registers);
        let instruction = mailbox.instruction();
        Ok(Stop { signal, code: code as i32, address, exception, instruction })
    }
}
