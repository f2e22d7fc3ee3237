//! Runs a thread until the kernel has something to do.

use std::time::Duration;

use nix::libc::{SIGALRM, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, TRAP_TRACE};
use protosim_kernel::platform::{Failure, Registers, Trap, Turn};

use super::arch::{self, can_step};
use super::breakpoints;
use super::mailbox::{self, CLOCK_READ, CODE_SIZE, operation};
use super::spin::{CycleFinder, Passes, Verdict};
use super::stub::Stub;
use crate::SpinLoop;

const _: () = assert!(CLOCK_READ == Turn::CLOCK_READ);

/// Why the guest has stopped.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    /// The real signal, with its `si_code` and `si_addr`.
    pub(super) signal: i32,
    pub(super) code: i32,
    pub(super) address: u64,
    /// The error code and the number of the exception.
    pub(super) exception: [u64; 2],
    /// The start of the next instruction, unless the signal is `SIGSYS`.
    pub(super) instruction: [u8; CODE_SIZE],
}

/// Reading the size of a process costs as much as a call, so it happens only now and then.
const TURNS_PER_MEMORY_CHECK: u64 = 256;

/// Watches the real CPU time of a turn. It never influences what the program sees.
#[derive(Debug, Default)]
struct Watchdog {
    first_tick: Option<Duration>,
    /// The CPU time of the turn at the last interruption.
    interrupted: Duration,
}

impl Watchdog {
    /// Interrupts the program whenever its time has doubled, to look for a spin loop.
    fn tick(&mut self, stub: &Stub) -> Result<(), Failure> {
        let now = stub.cpu_time();
        let used = now.saturating_sub(*self.first_tick.get_or_insert(now));
        let limit = stub.pool.options.compute_limit;
        if used > limit {
            return Err(Failure::ComputeLimit(limit));
        }
        if used > Duration::from_millis(5).max(2 * self.interrupted) {
            self.interrupted = used;
            stub.interrupt();
        }
        stub.check_memory()
    }

    /// A single step costs about 15 µs, so all searches take about a seventh of the time so far.
    fn steps(&self) -> usize {
        (self.interrupted.as_micros() / 200) as usize
    }
}

/// Why a thread executes one instruction at a time.
#[derive(Debug)]
enum Stepping {
    No,
    Searching(CycleFinder),
    /// It spins at a breakpoint, and stops after this many steps.
    Stopping(u64),
}

/// Adds the spin loops that it finds to `loops`.
pub(super) fn run(
    stub: &mut Stub,
    registers: &mut Registers,
    turn: &mut Turn,
    loops: &mut Vec<SpinLoop>,
) -> Result<Trap, Failure> {
    stub.turns += 1;
    if stub.turns.is_multiple_of(TURNS_PER_MEMORY_CHECK) {
        stub.check_memory()?;
    }
    breakpoints::arm(stub, loops)?;
    let (mut watchdog, mut passes) = (Watchdog::default(), Passes::default());
    // Generated code gets no breakpoints.
    let must_search =
        turn.was_spinning && stub.breakpoints.locate(registers.0[Registers::RIP]).is_none();
    let mut stepping =
        if must_search { Stepping::Searching(CycleFinder::again()) } else { Stepping::No };
    let mut lifted = None;
    loop {
        if lifted.is_some() || !matches!(stepping, Stepping::No) {
            arch::start_step(registers);
        }
        let stop = resume(stub, registers, turn, &mut watchdog)?;
        let is_step = stop.signal == SIGTRAP && stop.code == TRAP_TRACE;
        let state = stub.mailbox().state_hash.get();
        let breakpoint = registers.0[Registers::RIP].wrapping_sub(1);
        if let Some(address) = lifted.take_if(|_| stop.signal != SIGALRM) {
            breakpoints::set(stub, address, true)?;
        }
        match (stop.signal, &mut stepping) {
            (SIGALRM, Stepping::No) if can_step(&stop) => {
                stepping = Stepping::Searching(CycleFinder::new(watchdog.steps()));
            }
            (SIGALRM, _) => {}
            (_, Stepping::No) if is_step => {}
            (_, Stepping::Stopping(steps)) if is_step => match steps.checked_sub(1) {
                Some(fewer) if can_step(&stop) => *steps = fewer,
                _ => return Ok(Trap::Spinning),
            },
            (_, Stepping::Searching(finder)) if is_step => {
                match finder.step(registers, state, turn.clocks) {
                    Verdict::Continue if can_step(&stop) => {}
                    Verdict::Stop { head } if can_step(&stop) => {
                        loops.extend(
                            stub.breakpoints.locate(head).filter(|new| !loops.contains(new)),
                        );
                        return Ok(Trap::Spinning);
                    }
                    _ => stepping = Stepping::No,
                }
            }
            (SIGTRAP, _) if stub.breakpoints.is_at(breakpoint) => {
                registers.0[Registers::RIP] = breakpoint;
                lifted = Some(breakpoint);
                breakpoints::set(stub, breakpoint, false)?;
                if !matches!(stepping, Stepping::Stopping(_)) {
                    let steps = passes.add(registers, state, turn.clocks);
                    stepping = steps.map_or(Stepping::No, Stepping::Stopping);
                }
            }
            _ => {
                if let Some(trap) = arch::trap(&stop, registers) {
                    return Ok(trap);
                }
            }
        }
    }
}

/// Lets the guest run until its next stop. It can write to the mailbox meanwhile, so this checks
/// all that it takes from there, except for the guest's own registers.
fn resume(
    stub: &mut Stub,
    registers: &mut Registers,
    turn: &mut Turn,
    watchdog: &mut Watchdog,
) -> Result<Stop, Failure> {
    stub.push(operation::RESUME, [])?;
    let mut last = turn.clocks;
    last.advance(u64::from(turn.clock_reads) * CLOCK_READ);
    let mailbox = stub.mailbox();
    mailbox::store(&mailbox.registers, &registers.0);
    mailbox.clock.last_monotonic.set(last.monotonic);
    mailbox.clock.last_realtime.set(last.realtime);
    mailbox.clock.reads_left.set(turn.clock_reads.into());
    stub.exchange(&mut |stub| watchdog.tick(stub))?;

    let mailbox = stub.mailbox();
    let [signal, code, address, exception @ ..] = mailbox::load(&mailbox.stop);
    let signal = signal as i32;
    let is_intact = mailbox.clock.last_monotonic.get() == last.monotonic
        && mailbox.clock.last_realtime.get() == last.realtime
        && matches!(signal, SIGSYS | SIGALRM | SIGTRAP | SIGSEGV | SIGBUS | SIGILL | SIGFPE);
    let reads = u64::from(turn.clock_reads).checked_sub(mailbox.clock.reads_left.get());
    let reads = reads.filter(|_| is_intact).ok_or_else(|| stub.corrupted())?;
    turn.clock_reads -= reads as u32;
    turn.clocks.advance(reads * CLOCK_READ);
    registers.0 = mailbox::load(&mailbox.registers);
    arch::end_step(registers);
    let mut instruction = [0; CODE_SIZE];
    stub.read_prefetched(registers.0[Registers::RIP], &mut instruction);
    Ok(Stop { signal, code: code as i32, address, exception, instruction })
}
