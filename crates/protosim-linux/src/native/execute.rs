//! Runs a thread until the kernel has something to do.

use std::time::Duration;

use nix::libc::{SI_KERNEL, SIGALRM, SIGSEGV, SIGSYS, SIGTRAP};
use protosim_kernel::Clocks;
use protosim_kernel::platform::{Registers, Trap, Turn};

use super::cpuid;
use super::mailbox::{CLOCK_READ, CODE_SIZE, PREEMPT, Request, Stop};
use super::spin::{CycleFinder, Verdict};
use super::stub::Stub;

const _: () = assert!(CLOCK_READ == Turn::CLOCK_READ);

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

    /// A single step costs about 15 µs, so the search takes a fraction of the time so far.
    fn steps(&self) -> usize {
        (self.interrupted.as_micros() / 50) as usize
    }
}

pub(super) fn run(
    stub: &mut Stub,
    registers: &mut Registers,
    turn: &mut Turn,
) -> Result<Trap, String> {
    stub.turns += 1;
    if stub.turns.is_multiple_of(TURNS_PER_MEMORY_CHECK) {
        stub.check_memory()?;
    }
    let mut watchdog = Watchdog::default();
    let mut finder = turn.was_spinning.then(CycleFinder::again);
    loop {
        if finder.is_some() {
            registers.0[Registers::FLAGS] |= TRAP_FLAG;
        }
        let stop = resume(stub, registers, turn, &mut watchdog)?;
        let rip = registers.0[Registers::RIP];
        let code = stub.excerpt(rip, CODE_SIZE as usize).and_then(|code| code.try_into().ok());
        let is_protection_fault = (stop.signal, stop.code) == (SIGSEGV, SI_KERNEL);
        match (stop.signal, code.unwrap_or([0; 4])) {
            (SIGSYS, _) => {
                // `syscall` copies the flags to this register.
                registers.0[Registers::R11] &= !TRAP_FLAG;
                let is_call = registers.0[Registers::RAX] != PREEMPT;
                return Ok(if is_call { Trap::Call } else { Trap::Preempted });
            }
            (SIGALRM, code) if can_step(code) => {
                finder.get_or_insert_with(|| CycleFinder::new(watchdog.steps()));
            }
            (SIGALRM, _) => {}
            (SIGTRAP, code) if stop.code == TRAP_TRACE => {
                match finder.as_mut().map(|finder| finder.step(registers, stop.state, turn.clocks))
                {
                    Some(Verdict::Stop) if can_step(code) => return Ok(Trap::Spinning),
                    Some(Verdict::Continue) if can_step(code) => {}
                    _ => finder = None,
                }
            }
            (_, [0x0f, 0xa2, ..]) if is_protection_fault => cpuid::emulate(registers),
            // The stub passes `rdtsc` on only when the clock reads are used up.
            (_, [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, _]) if is_protection_fault => {
                return Ok(Trap::Preempted);
            }
            _ => {
                let Stop { signal, code, address, exception, .. } = stop;
                return Ok(Trap::Fault { signal: signal as u8, code, address, exception });
            }
        }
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
