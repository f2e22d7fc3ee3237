//! The stub's code for ARM64: assembly, signal contexts and syscall numbers.
//!
//! In the assembly, arguments arrive in `x0`, `x1` and `x2`. The *gate* is the only `svc`
//! instruction that the seccomp filter lets through.
//!
//! The stub's signal handler copies the guest's registers from a `Context` to the *mailbox*, which
//! the simulator reads, and back. It also serves clock reads by itself, up to a limit for each
//! turn. `step` emulates single steps, with the decoder in `instruction`.

mod instruction;
mod step;

use core::arch::{asm, global_asm};
use core::mem::offset_of;

pub(crate) use self::instruction::publish;
use self::step::End;
use crate::linux::*;
use crate::mailbox::{CLOCK_READ, Clock, MAILBOX, Mailbox, PAGE, PREEMPT, STEP_FLAG};
use crate::{mailbox, on_signal, setup, syscall};

pub(crate) mod sys {
    pub(crate) const OPENAT: u64 = 56;
    pub(crate) const CLOSE: u64 = 57;
    pub(crate) const LSEEK: u64 = 62;
    pub(crate) const PWRITE: u64 = 68;
    pub(crate) const EXIT_GROUP: u64 = 94;
    pub(crate) const FUTEX: u64 = 98;
    pub(crate) const CLOCK_GETTIME: u64 = 113;
    pub(crate) const SIGALTSTACK: u64 = 132;
    pub(crate) const SIGACTION: u64 = 134;
    pub(crate) const SIGPROCMASK: u64 = 135;
    pub(crate) const SIGRETURN: u64 = 139;
    pub(crate) const SETRLIMIT: u64 = 164;
    pub(crate) const PRCTL: u64 = 167;
    pub(crate) const GETPPID: u64 = 173;
    pub(crate) const MUNMAP: u64 = 215;
    pub(crate) const MREMAP: u64 = 216;
    pub(crate) const CLONE: u64 = 220;
    pub(crate) const MMAP: u64 = 222;
    pub(crate) const MPROTECT: u64 = 226;
    pub(crate) const MADVISE: u64 = 233;
    pub(crate) const SECCOMP: u64 = 277;
    pub(crate) const PKEY_MPROTECT: u64 = 288;
    pub(crate) const CLOSE_RANGE: u64 = 436;
}

pub(crate) const AUDIT_ARCH: u32 = 0xc000_00b7;
pub(crate) const USER_SPACE_END: u64 = 1 << 48;

/// Indices in [`Context::registers`].
pub(crate) const ARGUMENTS: [usize; 6] = [0, 1, 2, 3, 4, 5];
pub(crate) const NUMBER: usize = 8;
const LR: usize = 30;
pub(crate) const SP: usize = 31;
pub(crate) const PC: usize = 32;
const FLAGS: usize = 33;

/// The flags that belong to the guest. The others differ between hosts.
const CONDITION_FLAGS: u64 = 0xf << 28;

global_asm!(
    ".globl _start, host_syscall, after_gate, sigreturn, copy, after_copying, handler, memcpy, memset",
    // The entry point. The stub will unmap the stack that Linux has given it.
    "_start:",
    "adrp x0, {stack}",                     // the page of its own stack
    "add x0, x0, :lo12:{stack}",            // and the offset in that page
    "add sp, x0, {stack_size}",
    "b {start}",
    // host_syscall(number, args)
    "host_syscall:",
    "mov x8, x0",
    "ldp x2, x3, [x1, 16]",
    "ldp x4, x5, [x1, 32]",
    "ldp x0, x1, [x1]",                     // last, because it overwrites the pointer
    "gate:",
    "svc 0",
    "after_gate:",                          // the address that the filter sees
    "ret",
    // The signal handler, and its return address.
    "handler:",
    "b {on_signal}",
    "sigreturn:",
    "mov x8, {sigreturn}",
    "b gate",
    // copy(to, from, length). After a fault, the handler skips to `after_copying`.
    "copy:",
    "cmp x2, 32",
    "b.lo 2f",
    "ldp q0, q1, [x1], 32",                 // 32 bytes at a time
    "stp q0, q1, [x0], 32",
    "sub x2, x2, 32",
    "b copy",
    "2:",
    "cbz x2, after_copying",
    "ldrb w3, [x1], 1",                     // the rest byte by byte
    "strb w3, [x0], 1",
    "sub x2, x2, 1",
    "b 2b",
    "after_copying:",
    "cmp x2, 0",                            // x2 = the bytes that were not copied
    "cset w0, eq",
    "ret",
    // The compiler calls these two, and there is no libc.
    "memcpy:",
    "mov x4, x0",                           // `copy` leaves x4 and x5 alone
    "mov x5, lr",
    "bl copy",
    "mov x0, x4",                           // the result is the target
    "ret x5",
    "memset:",
    "cbz x2, 2f",
    "sub x2, x2, 1",
    "strb w1, [x0, x2]",                    // backwards, so that x0 stays the result
    "b memset",
    "2:",
    "ret",
    stack = sym setup::FIRST_STACK,
    stack_size = const setup::FIRST_STACK_SIZE,
    start = sym setup::start,
    on_signal = sym on_signal,
    sigreturn = const sys::SIGRETURN,
);

// The functions of the vDSO. The guest sees what they leave in scratch registers, so a compiler
// must not choose that.
global_asm!(
    // Reads the clock at the offset `x2`. Leaves the seconds in `x2`, and the nanoseconds in `x3`.
    ".macro read_clock",
    "ldr x4, ={clock}",
    "2:",
    "ldr x5, [x4, {left}]",                 // x5 = the turn's remaining clock reads
    "cbnz x5, 3f",
    "mov x8, {preempt}",                    // none is left: end the turn
    "svc 0",
    "b 2b",                                 // try again in the next turn
    "3:",
    "ldr x3, [x4, {wall_reads}]",
    "cmp x2, {realtime}",
    "cinc x3, x3, eq",                      // count only the reads of the wall clock
    "str x3, [x4, {wall_reads}]",
    "sub x5, x5, 1",
    "str x5, [x4, {left}]",
    "ldr x3, [x4, x2]",                     // the clock's final reading
    "mov x4, {tick}",
    "msub x3, x5, x4, x3",                  // now = the final reading - reads left * tick
    "ldr x4, =1000000000",
    "udiv x2, x3, x4",                      // seconds
    "msub x3, x2, x4, x3",                  // the remaining nanoseconds
    ".endm",
    ".pushsection .clocks, \"axR\"",
    // gettimeofday(time, zone). Both may be null.
    "vdso_gettimeofday:",
    "mov x2, {realtime}",
    "read_clock",
    "cbz x0, 4f",
    "mov x4, 1000",
    "udiv x3, x3, x4",
    "stp x2, x3, [x0]",                     // tv_sec and tv_usec
    "4:",
    "cbz x1, 5f",
    "str xzr, [x1]",                        // the zone is UTC
    "5:",
    "mov x0, 0",                            // success
    "ret",
    // clock_gettime(id, time)
    ".org {clock_gettime}",
    "vdso_clock_gettime:",
    "cmp w0, 31",
    "b.hi 6f",                              // the ID is beyond both bit sets
    "mov x2, {monotonic}",
    "mov w3, {monotonic_ids}",
    "lsr w3, w3, w0",
    "tbnz w3, 0, 4f",                       // a monotonic clock
    "mov x2, {realtime}",
    "mov w3, {realtime_ids}",
    "lsr w3, w3, w0",
    "tbz w3, 0, 6f",                        // not a wall clock either
    "4:",
    "read_clock",
    "stp x2, x3, [x1]",                     // tv_sec and tv_nsec
    "mov x0, 0",                            // success
    "ret",
    // The simulated kernel answers for all other clocks.
    "6:",
    "sxtw x0, w0",                          // the IDs of CPU clocks may be negative
    "mov x8, {sys_clock_gettime}",
    "svc 0",
    "ret",
    ".ltorg",                               // the constants of `ldr =`
    // The return address of the guest's signal handlers. Unwinders know these two instructions.
    ".org {third}",
    "vdso_sigreturn:",
    "mov x8, {sigreturn}",
    "svc 0",
    ".popsection",
    clock = const MAILBOX + offset_of!(Mailbox, clock) as u64,
    left = const offset_of!(Clock, reads_left),
    wall_reads = const offset_of!(Clock, wall_reads),
    monotonic = const offset_of!(Clock, last_monotonic),
    realtime = const offset_of!(Clock, last_realtime),
    tick = const CLOCK_READ,
    preempt = const PREEMPT,
    realtime_ids = const REALTIME_CLOCKS,
    monotonic_ids = const MONOTONIC_CLOCKS,
    sys_clock_gettime = const sys::CLOCK_GETTIME,
    sigreturn = const sys::SIGRETURN,
    clock_gettime = const mailbox::CLOCK_GETTIME - mailbox::GETTIMEOFDAY,
    third = const mailbox::TIME_OR_SIGRETURN - mailbox::GETTIMEOFDAY,
);

unsafe extern "C" {
    pub(crate) fn host_syscall(number: u64, args: &[u64; 6]) -> i64;
    pub(crate) fn after_gate();
    pub(crate) fn handler();
    pub(crate) fn sigreturn();
    /// Returns false after a fault. Any memory at `to` must be free to change.
    pub(crate) fn copy(to: u64, from: u64, length: u64) -> bool;
    fn after_copying();
}

/// Turns off the signing of pointers, whose keys are random, and maps the page for single steps.
/// From Linux 6.12 on, a read of the counter that the patches have missed raises a signal.
pub(crate) fn prepare_cpu() -> i64 {
    const PR_PAC_SET_ENABLED_KEYS: u64 = 60;
    const PR_PAC_RESET_KEYS: u64 = 54;
    const ADDRESS_KEYS: u64 = 0xf;
    const PROT_ALL: u64 = 7;
    const MAP_PRIVATE_FIXED_ANONYMOUS: u64 = 0x32;
    // SAFETY: the stub signs no pointers and reads no counter, and nothing else is in that page.
    unsafe {
        syscall(sys::PRCTL, [PR_SET_TSC, PR_TSC_SIGSEGV]);
        let has_keys = syscall(sys::PRCTL, [PR_PAC_RESET_KEYS]) == 0;
        match syscall(sys::PRCTL, [PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS, 0]) {
            error @ ..0 if has_keys => error,
            _ => syscall(sys::MMAP, [step::SLOT, PAGE, PROT_ALL, MAP_PRIVATE_FIXED_ANONYMOUS]),
        }
    }
}

/// Does nothing: only on x86-64 can the simulator's code run inside this process.
pub(crate) const fn host_worker(_token: u64) {}

/// Makes a syscall that the filter traps.
pub(crate) fn enter_handler() -> ! {
    // SAFETY: the handler never returns here, because it loads the registers of a guest.
    unsafe { asm!("svc 0", "udf 0", in("x8") PREEMPT, options(noreturn)) }
}

/// `fpsimd_context`.
#[repr(C, align(16))]
struct Vectors {
    header: u64,
    status_and_control: u64,
    registers: [u64; 64],
}

impl Vectors {
    const HEADER: u64 = (size_of::<Self>() as u64) << 32 | 0x4650_8001;
}

/// The start of `ucontext_t`. Only Linux makes one, for a signal handler.
#[repr(C)]
pub(crate) struct Context {
    header: [u64; 23],
    pub(crate) registers: [u64; 34],
    vectors: Vectors,
    /// After a fault, this is an `esr_context`.
    next_record: [u64; 2],
}

impl Context {
    /// Makes [`copy`] return if it has caused this signal.
    pub(crate) fn skip_faulting_copy(&mut self) -> bool {
        let code = copy as *const () as u64..after_copying as *const () as u64;
        let is_copying = code.contains(&self.registers[PC]);
        if is_copying {
            self.registers[PC] = code.end;
        }
        is_copying
    }

    /// The signal to report, unless the guest simply goes on.
    pub(crate) fn intercept(&mut self, mut info: SigInfo) -> Option<SigInfo> {
        if !step::is_displaced(self.registers[PC]) {
            return Some(info);
        }
        // The simulator must not see the address of a displaced instruction.
        if info.signal == SIGALRM {
            return None;
        }

        match step::end(&mut self.registers, info.signal == SIGTRAP) {
            End::Done => info = SigInfo::STEP,
            End::Interrupted if step::is_displaced(info.address) => {
                info.address = self.registers[PC]
            }
            End::Interrupted => {}
            End::Incomplete => {
                step::begin(&mut self.registers);
                return None;
            }
        }
        Some(info)
    }

    /// The class of a memory fault, and whether it was a write. The rest of the syndrome depends on
    /// the host's page tables.
    pub(crate) const fn exception(&self, info: &SigInfo) -> [u64; 2] {
        const ESR_HEADER: u64 = 16 << 32 | 0x4553_5201;
        const CLASS_AND_WRITE: u64 = 0xfe00_0040;
        match (info.signal, self.next_record) {
            (SIGSEGV | SIGBUS, [ESR_HEADER, syndrome]) if info.code != SI_KERNEL => {
                [syndrome & CLASS_AND_WRITE, 0]
            }
            _ => [0; 2],
        }
    }

    pub(crate) fn save_registers(&self, _: &SigInfo) {
        let [general @ .., storage] = &mailbox().registers;
        let pointer;
        // SAFETY: this only reads a register.
        unsafe { asm!("mrs {}, tpidr_el0", out(reg) pointer) };
        mailbox::store(general, &self.registers);
        general[FLAGS].set(self.registers[FLAGS] & CONDITION_FLAGS);
        storage.set(pointer);
    }

    pub(crate) fn load_registers(&mut self) {
        let [general @ .., flags, storage] = mailbox::load(&mailbox().registers);
        self.registers[..FLAGS].copy_from_slice(&general);
        self.registers[FLAGS] = self.registers[FLAGS] & !CONDITION_FLAGS | flags & CONDITION_FLAGS;
        self.vectors.header = Vectors::HEADER;
        // SAFETY: the stub has no thread-local storage.
        unsafe { asm!("msr tpidr_el0, {}", in(reg) storage) };
        if flags & STEP_FLAG != 0 {
            step::begin(&mut self.registers);
        }
    }

    /// A jump needs a register, so only `rt_sigreturn` can restore them all.
    pub(crate) const fn resume(&self) {}

    /// The address and the size of the vector registers.
    pub(crate) fn vectors(&mut self) -> (u64, u64) {
        (&raw mut self.vectors as u64, size_of::<Vectors>() as u64)
    }

    /// Lets `load` overwrite the vector registers.
    pub(crate) fn replace_vectors(&mut self, load: impl FnOnce() -> i64) -> i64 {
        load()
    }

    pub(crate) const fn vector_words(&self) -> [u64; 64] {
        self.vectors.registers
    }

    /// Gives the vector registers the values with which a program starts.
    pub(crate) const fn reset_vectors(&mut self) {
        self.vectors =
            Vectors { header: Vectors::HEADER, status_and_control: 0, registers: [0; _] };
    }
}
