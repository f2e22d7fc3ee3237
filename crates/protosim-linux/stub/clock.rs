//! Clocks that a program reads without the simulator: the vDSO and `rdtsc`.

use core::arch::asm;

use crate::mailbox::{CLOCK_READ, PREEMPT};
use crate::{RAX, RCX, RDX, RIP, letter};

const SECOND: u64 = 1_000_000_000;

pub fn functions() -> [u64; 3] {
    [clock_gettime as *const () as u64, gettimeofday as *const () as u64, time as *const () as u64]
}

/// Makes a call that the simulator serves.
fn trap(number: u64, first: u64, second: u64) -> i64 {
    let result;
    unsafe {
        asm!("syscall", inlateout("rax") number => result, in("rdi") first, in("rsi") second,
            out("rcx") _, out("r11") _);
    }
    result
}

/// Each read takes time, so a loop that waits for the clock ends.
fn tick() {
    let letter = letter();
    letter.clock_reads -= 1;
    letter.monotonic += CLOCK_READ;
    letter.realtime += CLOCK_READ;
}

fn read(is_realtime: bool) -> u64 {
    while letter().clock_reads == 0 {
        trap(PREEMPT, 0, 0);
    }
    tick();
    if is_realtime { letter().realtime } else { letter().monotonic }
}

extern "C" fn clock_gettime(clock: i32, result: *mut [u64; 2]) -> i64 {
    let now = match clock {
        0 | 5 => read(true),
        1 | 4 | 6 | 7 => read(false),
        _ => return trap(228, clock as u64, result as u64),
    };
    unsafe { result.write_unaligned([now / SECOND, now % SECOND]) };
    0
}

extern "C" fn gettimeofday(result: Option<&mut [u64; 2]>, zone: Option<&mut [u32; 2]>) -> i64 {
    let now = read(true);
    result.map(|result| *result = [now / SECOND, now % SECOND / 1000]);
    zone.map(|zone| *zone = [0; 2]);
    0
}

extern "C" fn time(result: Option<&mut u64>) -> u64 {
    let seconds = read(true) / SECOND;
    result.map(|result| *result = seconds);
    seconds
}

/// Executes `rdtsc` or `rdtscp` for a counter of 2 GHz. Returns false for any other instruction,
/// and when the turn has no clock reads left.
pub fn emulate_rdtsc(registers: &mut [u64; 18]) -> bool {
    let mut code = [0u8; 3];
    unsafe { crate::copy(code.as_mut_ptr() as u64, registers[RIP], 3) };
    match code {
        _ if letter().clock_reads == 0 => return false,
        [0x0f, 0x31, _] => registers[RIP] += 2,
        [0x0f, 0x01, 0xf9] => (registers[RIP], registers[RCX]) = (registers[RIP] + 3, 0),
        _ => return false,
    }
    tick();
    let cycles = 2 * letter().monotonic;
    (registers[RAX], registers[RDX]) = (cycles & 0xffff_ffff, cycles >> 32);
    true
}
