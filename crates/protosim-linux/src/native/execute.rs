//! Runs a thread until the kernel has something to do.

use std::time::Duration;

use nix::libc::{SI_KERNEL, SIGALRM, SIGSEGV, SIGSYS, SIGTRAP};
use protosim_kernel::Clocks;
use protosim_kernel::platform::{Registers, Trap, Turn};

use super::mailbox::{CLOCK_READ, CODE_SIZE, PREEMPT, Request, Stop};
use super::spin::{CycleFinder, Passes, Verdict};
use super::stub::Stub;
use super::{breakpoints, cpuid};
use crate::SpinLoop;

const _: () = assert!(CLOCK_READ == Turn::CLOCK_READ);

const RIP: usize = Registers::RIP;

/// With this flag, the processor raises `SIGTRAP` after each instruction.
const TRAP_FLAG: u64 = 0x100;
const TRAP_TRACE: i32 = 2;
/// The processor sets this flag in the registers of a fault. It is no state of the program.
const RESUME_FLAG: u64 = 0x1_0000;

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
    fn tick(&mut self, stub: &Stub) -> Result<(), String> {
        let now = stub.cpu_time();
        let used = now.saturating_sub(*self.first_tick.get_or_insert(now));
        let limit = stub.family.options.compute_limit;
        if used > limit {
            return Err(format!("a thread has computed for more than {limit:?} without a call"));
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
) -> Result<Trap, String> {
    stub.turns += 1;
    if stub.turns.is_multiple_of(TURNS_PER_MEMORY_CHECK) {
        stub.check_memory()?;
    }
    breakpoints::arm(stub, loops)?;
    let (mut watchdog, mut passes) = (Watchdog::default(), Passes::default());
    // Generated code gets no breakpoints.
    let must_search = turn.was_spinning && stub.breakpoints.locate(registers.0[RIP]).is_none();
    let mut stepping =
        if must_search { Stepping::Searching(CycleFinder::again()) } else { Stepping::No };
    let mut lifted = None;
    loop {
        if lifted.is_some() || !matches!(stepping, Stepping::No) {
            registers.0[Registers::FLAGS] |= TRAP_FLAG;
        }
        let stop = resume(stub, registers, turn, &mut watchdog)?;
        let rip = registers.0[RIP];
        let code = stub.excerpt(rip, CODE_SIZE as usize).and_then(|code| code.try_into().ok());
        let (code, is_step) =
            (code.unwrap_or([0; 4]), (stop.signal, stop.code) == (SIGTRAP, TRAP_TRACE));
        if let Some(address) = lifted.take_if(|_| stop.signal != SIGALRM) {
            breakpoints::set(stub, address, true)?;
        }
        match (stop.signal, &mut stepping) {
            (SIGALRM, Stepping::No) if can_step(code) => {
                stepping = Stepping::Searching(CycleFinder::new(watchdog.steps()));
            }
            (SIGALRM, _) => {}
            (_, Stepping::No) if is_step => {}
            (_, Stepping::Stopping(steps)) if is_step => match steps.checked_sub(1) {
                Some(fewer) if can_step(code) => *steps = fewer,
                _ => return Ok(Trap::Spinning),
            },
            (_, Stepping::Searching(finder)) if is_step => {
                match finder.step(registers, stop.state, turn.clocks) {
                    Verdict::Continue if can_step(code) => {}
                    Verdict::Stop { head } if can_step(code) => {
                        loops.extend(
                            stub.breakpoints.locate(head).filter(|new| !loops.contains(new)),
                        );
                        return Ok(Trap::Spinning);
                    }
                    _ => stepping = Stepping::No,
                }
            }
            (SIGTRAP, _) if stub.breakpoints.is_at(rip - 1) => {
                (registers.0[RIP], lifted) = (rip - 1, Some(rip - 1));
                breakpoints::set(stub, rip - 1, false)?;
                if !matches!(stepping, Stepping::Stopping(_)) {
                    let steps = passes.add(registers, stop.state, turn.clocks);
                    stepping = steps.map_or(Stepping::No, Stepping::Stopping);
                }
            }
            _ => match classify(stop, code, registers) {
                Some(trap) => return Ok(trap),
                None => cpuid::emulate(registers),
            },
        }
    }
}

/// The trap for a stop that the program has caused. `None` stands for `cpuid`.
fn classify(stop: Stop, instruction: [u8; 4], registers: &mut Registers) -> Option<Trap> {
    let Stop { signal, code, address, exception, .. } = stop;
    match (signal, code, instruction) {
        (SIGSYS, ..) => {
            // `syscall` copies the flags to this register.
            registers.0[Registers::R11] &= !TRAP_FLAG;
            Some(if registers.0[Registers::RAX] == PREEMPT { Trap::Preempted } else { Trap::Call })
        }
        (SIGSEGV, SI_KERNEL, [0x0f, 0xa2, ..]) => None,
        // The stub passes `rdtsc` on only when the clock reads are used up.
        (SIGSEGV, SI_KERNEL, [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, _]) => Some(Trap::Preempted),
        _ => Some(Trap::Fault { signal: signal as u8, code, address, exception }),
    }
}

fn resume(
    stub: &mut Stub,
    registers: &mut Registers,
    turn: &mut Turn,
    watchdog: &mut Watchdog,
) -> Result<Stop, String> {
    stub.push(Request::Resume)?;
    let letter = stub.letter();
    letter.registers = registers.0;
    (letter.monotonic, letter.realtime) = (turn.clocks.monotonic, turn.clocks.realtime);
    letter.clock_reads = turn.clock_reads.into();
    stub.exchange(&mut |stub| watchdog.tick(stub))?;
    let letter = stub.letter();
    registers.0 = letter.registers;
    registers.0[Registers::FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
    turn.clocks = Clocks { monotonic: letter.monotonic, realtime: letter.realtime };
    turn.clock_reads = letter.clock_reads as u32;
    Ok(letter.stop)
}

/// `pushf` would show the trap flag to the program, and `popf` would clear it. The JVM uses both.
fn can_step(code: [u8; 4]) -> bool {
    !matches!(code, [0x9c | 0x9d, ..] | [0x66 | 0x48, 0x9c | 0x9d, ..])
}
