//! The stub's code for x86-64: assembly, signal contexts and syscall numbers.
//!
//! The stub's signal handler copies the guest's registers from a `Context` to the *mailbox*, which
//! the simulator reads, and back. It also serves clock reads by itself, up to a limit for each
//! turn.
//!
//! The assembly follows the System V ABI, in which arguments arrive in `rdi`, `rsi` and `rdx`. The
//! *gate* is the only `syscall` instruction that the seccomp filter lets through.
//!
//! A worker's memory is the *arena*, which a protection key locks while the guest runs. After a
//! fault, a worker returns to its *owner thread* in the simulator.

use core::arch::{asm, global_asm};
use core::mem::offset_of;
use core::sync::atomic::{AtomicPtr, Ordering};

use crate::linux::*;
use crate::mailbox::{CLOCK_READ, Clock, MAILBOX, Mailbox, PREEMPT, STEP_FLAG};
use crate::{mailbox, on_signal, read_guest, setup, syscall};

pub(crate) mod sys {
    pub(crate) const CLOSE: u64 = 3;
    pub(crate) const LSEEK: u64 = 8;
    pub(crate) const MMAP: u64 = 9;
    pub(crate) const MPROTECT: u64 = 10;
    pub(crate) const MUNMAP: u64 = 11;
    pub(crate) const SIGACTION: u64 = 13;
    pub(crate) const SIGPROCMASK: u64 = 14;
    pub(crate) const SIGRETURN: u64 = 15;
    pub(crate) const PWRITE: u64 = 18;
    pub(crate) const MREMAP: u64 = 25;
    pub(crate) const MADVISE: u64 = 28;
    pub(crate) const CLONE: u64 = 56;
    pub(crate) const GETPPID: u64 = 110;
    pub(crate) const SIGALTSTACK: u64 = 131;
    pub(crate) const PRCTL: u64 = 157;
    pub(crate) const ARCH_PRCTL: u64 = 158;
    pub(crate) const SETRLIMIT: u64 = 160;
    pub(crate) const FUTEX: u64 = 202;
    pub(crate) const CLOCK_GETTIME: u64 = 228;
    pub(crate) const EXIT_GROUP: u64 = 231;
    pub(crate) const OPENAT: u64 = 257;
    pub(crate) const SECCOMP: u64 = 317;
    pub(crate) const PKEY_MPROTECT: u64 = 329;
    pub(crate) const PKEY_ALLOC: u64 = 330;
    pub(crate) const CLOSE_RANGE: u64 = 436;
}

pub(crate) const AUDIT_ARCH: u32 = 0xc000_003e;
pub(crate) const USER_SPACE_END: u64 = (1 << 47) - mailbox::PAGE;

/// Indices in [`Context::registers`].
const RDX: usize = 12;
const RAX: usize = 13;
pub(crate) const NUMBER: usize = RAX;
const RCX: usize = 14;
pub(crate) const SP: usize = 15;
pub(crate) const PC: usize = 16;
const FLAGS: usize = 17;
/// `rdi`, `rsi`, `rdx`, `r10`, `r8` and `r9`.
pub(crate) const ARGUMENTS: [usize; 6] = [8, 9, RDX, 2, 0, 1];

global_asm!(
    ".globl _start, host_syscall, after_gate, sigreturn, restore, copy, copying, after_copying",
    ".globl gate, handler, memcpy, memset",
    // The entry point. The stub will unmap the stack that Linux has given it.
    "_start:",
    "lea rsp, [rip + {stack} + {stack_size}]",
    "call {start}",
    // host_syscall(number, args)
    "host_syscall:",
    "mov rax, rdi",
    "mov r11, rsi",                         // SYSCALL overwrites r11 anyway
    "mov rdi, [r11]",                       // the six arguments, in Linux's order
    "mov rsi, [r11 + 8]",
    "mov rdx, [r11 + 16]",
    "mov r10, [r11 + 24]",
    "mov r8, [r11 + 32]",
    "mov r9, [r11 + 40]",
    "gate:",
    "syscall",
    "after_gate:",                          // the address that the filter sees
    "ret",
    // The signal handler. Linux leaves the guest's alignment check flag set, which the JVM toggles
    // to recognize a 386.
    "handler:",
    "pushfq",
    "btr qword ptr [rsp], {alignment_check}", // clear it
    "popfq",
    "jmp {on_signal}",
    // The handler's return address.
    "sigreturn:",
    "mov eax, {sigreturn}",
    "jmp gate",
    // restore(registers, vectors): like `rt_sigreturn`, without the cost of a syscall.
    "restore:",
    "mov eax, [rsi + {features}]",          // edx:eax = the components that Linux has saved
    "mov edx, [rsi + {features} + 4]",
    "btr eax, {pkru}",                      // the guest can change the area: keep the arena locked
    "xrstor64 [rsi]",
    // Push a frame for IRETQ, which loads rip, rsp and the flags without a scratch register.
    "push {user_ss}",
    "push [rdi + {rsp}]",
    "push [rdi + {flags}]",
    "push {user_cs}",
    "push [rdi + {rip}]",
    // Push the 15 registers that precede rsp in the array, from the last to the first.
    "mov ecx, {rsp}",
    "2:",
    "sub ecx, 8",
    "push [rdi + rcx]",
    "jnz 2b",                               // PUSH keeps the flags of SUB
    // Load them, in the order of `mcontext_t`.
    "pop r8",
    "pop r9",
    "pop r10",
    "pop r11",
    "pop r12",
    "pop r13",
    "pop r14",
    "pop r15",
    "pop rdi",
    "pop rsi",
    "pop rbp",
    "pop rbx",
    "pop rdx",
    "pop rax",
    "pop rcx",
    "iretq",                                // into the guest
    // copy(to, from, length)
    "copy:",
    "mov rcx, rdx",
    "copying:",
    "rep movsb",                            // after a fault, the handler skips this
    "after_copying:",
    "test rcx, rcx",                        // rcx = the bytes that were not copied
    "sete al",
    "ret",
    // The compiler calls these two, and there is no libc.
    "memcpy:",
    "mov rax, rdi",                         // the result is the target
    "mov rcx, rdx",
    "rep movsb",
    "ret",
    "memset:",
    "mov r8, rdi",                          // STOSB advances rdi
    "mov eax, esi",
    "mov rcx, rdx",
    "rep stosb",                            // stores al, rcx times
    "mov rax, r8",                          // the result is the target
    "ret",
    stack = sym setup::FIRST_STACK,
    stack_size = const setup::FIRST_STACK_SIZE,
    start = sym setup::start,
    on_signal = sym on_signal,
    alignment_check = const 18,
    sigreturn = const sys::SIGRETURN,
    features = const offset_of!(XsaveArea, features),
    rsp = const 8 * SP,
    rip = const 8 * PC,
    flags = const 8 * FLAGS,
    pkru = const mailbox::XSAVE_PKRU_BIT,
    // Linux's segment selectors for 64-bit user code.
    user_cs = const 0x33,
    user_ss = const 0x2b,
);

// The only code that unlocks the arena. While it is unlocked, no memory of the guest is trusted.
global_asm!(
    ".globl resume_worker, forward_fault",
    // resume_worker(token)
    "resume_worker:",
    "push rbx",
    "push rbp",
    "push rax",                             // aligns the stack for the calls
    "rdfsbase rbp",                         // rbp = the guest's thread pointer
    "movabs rax, {worker_base}",
    "wrfsbase rax",                         // thread-local variables fault from now on
    "xor ecx, ecx",                         // RDPKRU and WRPKRU require this
    "rdpkru",                               // also clears edx, as WRPKRU requires
    "mov ebx, eax",                         // ebx = the guest's key rights
    "xor eax, eax",
    "wrpkru",                               // unlock the arena
    "lea rsi, [rip + {stack} + {stack_size}]",
    "movabs rax, {arena}",
    "call [rax]",                           // the simulator's on_reply(token, stack_end)
    "test rax, rax",                        // rax = the futex to wake, or null
    "jz 2f",
    "mov rdi, rax",                         // it is in the arena, so wake it before locking
    "mov esi, {wake}",
    "mov edx, 1",                           // one waiter
    "mov eax, {futex}",
    "call gate",
    "2:",
    "mov eax, ebx",
    "xor ecx, ecx",
    "xor edx, edx",
    "wrpkru",                               // restore the guest's key rights
    "wrfsbase rbp",                         // and its thread pointer
    "pop rax",
    "pop rbp",
    "pop rbx",
    "ret",
    // forward_fault(registers, vectors, size). Linux has locked the arena for the signal handler.
    "forward_fault:",
    "mov r8, rdx",                          // WRPKRU requires zeros in ecx and edx
    "xor eax, eax",
    "xor ecx, ecx",
    "xor edx, edx",
    "wrpkru",                               // unlock the arena
    "mov rdx, r8",
    "movabs rax, {arena}",
    "jmp [rax + 8]",                        // the simulator's on_fault, with the same arguments
    arena = const mailbox::ARENA,
    worker_base = const WORKER_BASE,
    stack = sym setup::SIGNAL_STACK,
    stack_size = const mailbox::SIGNAL_STACK_SIZE,
    futex = const sys::FUTEX,
    wake = const FUTEX_WAKE,
);

/// The base of `fs` while a worker runs here. Nothing is mapped around it, and no guest can get it
/// from `arch_prctl`.
const WORKER_BASE: u64 = 0xffff_a73c_5e00_0000;

// The functions of the vDSO. The guest sees what they leave in scratch registers, so a compiler
// must not choose that.
global_asm!(
    // Spends one of the turn's clock reads. Leaves the time in nanoseconds in rcx, and 2048 times
    // the seconds in rdx. `last` is the offset of the clock's final reading.
    ".macro read_clock last",
    "movabs rdx, {clock}",
    "2:",
    "cmp qword ptr [rdx + {left}], 0",
    "jne 3f",
    "mov eax, {preempt}",                   // no reads are left: end the turn
    "xor edi, edi",
    "xor esi, esi",
    "syscall",
    "jmp 2b",                               // try again in the next turn
    "3:",
    ".if \\last == {realtime}",
    "inc qword ptr [rdx + {wall_reads}]",
    ".endif",
    "dec qword ptr [rdx + {left}]",
    "imul rcx, [rdx + {left}], -{tick}",
    "add rcx, [rdx + \\last]",              // now = the final reading - reads left * tick
    "mov rax, rcx",
    "shr rax, 9",                           // divide by multiplying with 2^84 / 10^9
    "movabs rdx, {reciprocal}",
    "mul rdx",                              // the upper half has 84 - 9 - 64 = 11 fractional bits
    ".endm",
    ".pushsection .clocks, \"axR\"",
    // gettimeofday(time, zone)
    "vdso_gettimeofday:",
    "push rax",
    "mov r8, rsi",                          // r8 = zone
    "mov r9, rdi",                          // r9 = time
    "read_clock {realtime}",
    "shr rdx, 11",                          // rdx = seconds
    "imul rax, rdx, {second}",
    "sub rcx, rax",                         // rcx = the remaining nanoseconds
    "test r9, r9",
    "jz 4f",
    "mov [r9], rdx",                        // tv_sec
    "mov eax, ecx",
    "xor edx, edx",
    "mov ecx, 1000",
    "div ecx",
    "mov [r9 + 8], rax",                    // tv_usec
    "mov rdx, [r9]",
    "4:",
    "test r8, r8",
    "jz 5f",
    "mov qword ptr [r8], 0",                // the zone is UTC
    "5:",
    "xor eax, eax",                         // success
    "pop rcx",
    "ret",
    // clock_gettime(id, time)
    ".org {clock_gettime}",
    "vdso_clock_gettime:",
    "push rax",
    "mov r8, rsi",                          // r8 = time
    "cmp edi, 31",
    "ja 6f",                                // the ID is beyond both bit sets
    "mov eax, {monotonic_ids}",
    "bt eax, edi",
    "jc 4f",                                // a monotonic clock
    "mov eax, {realtime_ids}",
    "bt eax, edi",
    "jnc 6f",                               // not a wall clock either
    "read_clock {realtime}",
    "jmp 5f",
    "4:",
    "read_clock {monotonic}",
    "5:",
    "shr rdx, 11",                          // rdx = seconds
    "imul rax, rdx, {second}",
    "sub rcx, rax",
    "mov [r8], rdx",                        // tv_sec
    "mov [r8 + 8], rcx",                    // tv_nsec
    "xor eax, eax",                         // success
    "pop rcx",
    "ret",
    // The simulated kernel answers for all other clocks.
    ".org {other_clocks}",
    "6:",
    "movsxd rdi, edi",                      // the IDs of CPU clocks may be negative
    "mov eax, {sys_clock_gettime}",
    "mov rsi, r8",
    "syscall",
    "pop rcx",
    "ret",
    // time(result)
    ".org {time}",
    "vdso_time:",
    "push rax",
    "mov r8, rdi",                          // r8 = result, which may be null
    "read_clock {realtime}",
    "mov rax, rdx",
    "shr rax, 11",                          // rax = seconds
    "test r8, r8",
    "jz 4f",
    "mov [r8], rax",
    "4:",
    "pop rcx",
    "ret",
    // A direct call: a patched syscall jumps here, with its return address in rcx. This fills the
    // frame of the last signal as Linux would, and calls the handler below it.
    ".org {direct_call}",
    "mov r11, rsp",                         // SYSCALL would overwrite r11 too
    "mov rsp, [rip + {frame}]",             // switch to the signal stack
    // Push the registers of `mcontext_t`, from the last to the first.
    "pushfq",
    "push rcx",                             // rip
    "push r11",                             // rsp
    "push rcx",
    "push rax",
    "push rdx",
    "push rbx",
    "push rbp",
    "push rsi",
    "push rdi",
    "push r15",
    "push r14",
    "push r13",
    "push r12",
    "push [rsp + 8 * 13]",                  // r11 gets the flags, as after SYSCALL
    "push r10",
    "push r9",
    "push r8",
    // POPFQ is slow, so reset the flags only if one of them would disturb the stub.
    "test dword ptr [rsp + {flags}], {odd_flags}",
    "jz 4f",
    "push 2",                               // only the bit that is always set
    "popfq",
    "4:",
    "mov rdi, [rip + {frame}]",             // the first argument: the context
    "mov rsi, [rdi + {vectors}]",           // rsi = its XSAVE area
    "mov eax, [rsi + {features}]",          // edx:eax = the components that Linux saves
    "mov edx, [rsi + {features} + 4]",
    "xsave64 [rsi]",
    "ldmxcsr [rip + 5f]",                   // Rust code assumes the default floating-point mode
    "mov rsi, rsp",                         // the second argument: the registers
    "call {on_direct_call}",                // never returns
    "5:",
    ".long {default_mxcsr}",
    ".popsection",
    default_mxcsr = const DEFAULT_MXCSR,
    direct_call = const mailbox::DIRECT_CALL - mailbox::GETTIMEOFDAY,
    flags = const 8 * FLAGS,
    // The alignment check, nested task and direction flags.
    odd_flags = const 1 << 18 | 1 << 14 | 1 << 10,
    frame = sym FRAME,
    vectors = const offset_of!(Context, vectors),
    features = const offset_of!(XsaveArea, features),
    on_direct_call = sym on_direct_call,
    clock = const MAILBOX + offset_of!(Mailbox, clock) as u64,
    left = const offset_of!(Clock, reads_left),
    wall_reads = const offset_of!(Clock, wall_reads),
    monotonic = const offset_of!(Clock, last_monotonic),
    realtime = const offset_of!(Clock, last_realtime),
    tick = const CLOCK_READ,
    preempt = const PREEMPT,
    second = const SECOND,
    reciprocal = const (1u128 << 84).div_ceil(SECOND) as u64,
    realtime_ids = const REALTIME_CLOCKS,
    monotonic_ids = const MONOTONIC_CLOCKS,
    sys_clock_gettime = const sys::CLOCK_GETTIME,
    clock_gettime = const mailbox::CLOCK_GETTIME - mailbox::GETTIMEOFDAY,
    other_clocks = const mailbox::CLOCK_GETTIME - mailbox::GETTIMEOFDAY + 217,
    time = const mailbox::TIME_OR_SIGRETURN - mailbox::GETTIMEOFDAY,
);

/// Where Linux puts the context of each signal that stops the guest.
static FRAME: AtomicPtr<Context> = AtomicPtr::new(core::ptr::null_mut());

/// Handles a patched syscall as if the filter had trapped it.
extern "C" fn on_direct_call(context: &mut Context, registers: &[u64; 18]) {
    context.registers = *registers;
    context.xsave_area().used_features |= X87_AND_SSE;
    on_signal(
        SIGSYS,
        &SigInfo { signal: SIGSYS, architecture: AUDIT_ARCH, ..SigInfo::STEP },
        context,
    );
}

/// Round to nearest, with all floating-point exceptions masked.
const DEFAULT_MXCSR: u64 = 0x1f80;
const DEFAULT_X87_CONTROL: u16 = 0x37f;

/// The first two components of an XSAVE area.
const X87_AND_SSE: u64 = 3;
const SYSCALL_LENGTH: u64 = 2;
const SECOND: u128 = 1_000_000_000;

unsafe extern "C" {
    pub(crate) fn host_syscall(number: u64, args: &[u64; 6]) -> i64;
    pub(crate) fn after_gate();
    pub(crate) fn handler();
    pub(crate) fn sigreturn();
    fn restore(registers: &[u64; 18], vectors: *const XsaveArea) -> !;
    /// Returns false after a fault. Any memory at `to` must be free to change.
    pub(crate) fn copy(to: u64, from: u64, length: u64) -> bool;
    fn resume_worker(token: u64);
    fn forward_fault(registers: &[u64; 18], vectors: u64, size: u64) -> !;
    fn copying();
    fn after_copying();
}

/// The caches of this CPU notice a change of code by themselves.
///
/// # Safety
///
/// The range must be mapped, as on other architectures.
pub(crate) const unsafe fn publish(_start: u64, _length: u64) {}

/// Makes `rdtsc` raise a signal, and returns the result. Some CPUs can do the same for a `cpuid`
/// that the patches have missed.
pub(crate) fn prepare_cpu() -> i64 {
    const PKEY_DISABLE_ACCESS: u64 = 1;
    const ARCH_SET_CPUID: u64 = 0x1012;
    // SAFETY: these have no pointers, and the stub uses neither instruction.
    unsafe {
        // The first key of a process is `ARENA_KEY`. These two calls fail on some CPUs.
        syscall(sys::PKEY_ALLOC, [0, PKEY_DISABLE_ACCESS]);
        syscall(sys::ARCH_PRCTL, [ARCH_SET_CPUID, 0]);
        syscall(sys::PRCTL, [PR_SET_TSC, PR_TSC_SIGSEGV])
    }
}

/// Runs the worker in this process, until it has a request for any stub or needs its owner thread.
pub(crate) fn host_worker(token: u64) {
    if token >> mailbox::TOKEN_TAG_SHIFT == mailbox::TOKEN_TAG {
        // SAFETY: the simulator issues tokens only if the arena is mapped, and checks them.
        unsafe { resume_worker(token) };
    }
}

/// Makes a syscall that the filter traps.
pub(crate) fn enter_handler() -> ! {
    // SAFETY: the handler never returns here, because it loads the registers of a guest.
    unsafe { asm!("syscall", "ud2", in("rax") u64::MAX, options(noreturn)) }
}

/// The start of the area of `xsave`, with what Linux notes in its unused bytes.
#[repr(C)]
struct XsaveArea {
    x87_control: u16,
    x87_status: [u8; 22],
    mxcsr: u64,
    x87: [u64; 16],
    sse: [u64; 32],
    unused: [u32; 13],
    size: u32,
    features: u64,
    padding: [u64; 4],
    used_features: u64,
}

/// The start of `ucontext_t`. Only Linux makes one, for a signal handler.
#[repr(C)]
pub(crate) struct Context {
    header: [u64; 5],
    pub(crate) registers: [u64; 18],
    segments: u64,
    exception: [u64; 2],
    old_mask: u64,
    cr2: u64,
    vectors: *mut XsaveArea,
}

impl Context {
    fn xsave_area(&mut self) -> &mut XsaveArea {
        // SAFETY: Linux has put an aligned area into the signal frame, and only this points to it.
        unsafe { &mut *self.vectors }
    }

    /// Makes [`copy`] return if it has caused this signal.
    pub(crate) fn skip_faulting_copy(&mut self) -> bool {
        let is_copying = self.registers[PC] == copying as *const () as u64;
        if is_copying {
            self.registers[PC] = after_copying as *const () as u64;
        }
        is_copying
    }

    /// The signal to report, unless the guest simply goes on.
    pub(crate) fn intercept(&mut self, info: SigInfo) -> Option<SigInfo> {
        self.forward_worker_fault(&info);
        FRAME.store(self, Ordering::Relaxed);
        let is_stepping = self.registers[FLAGS] & STEP_FLAG != 0;
        if !self.emulate_rdtsc(&info) {
            return Some(info);
        }
        // An emulated instruction raises no trap of its own.
        is_stepping.then_some(SigInfo::STEP)
    }

    /// Does not return if a worker has caused the signal: it then repeats the instruction on its
    /// owner thread.
    fn forward_worker_fault(&mut self, info: &SigInfo) {
        let base: u64;
        // SAFETY: this only reads a register.
        unsafe { asm!("rdfsbase {}", out(reg) base) };
        if base != WORKER_BASE {
            return;
        }

        // The fault is in the handover itself, so there is no worker that could move.
        if setup::is_on_signal_stack(self.registers[SP]) {
            crate::exit(1);
        }

        // Unlike a fault, a trapped syscall stops after its instruction.
        if info.signal == SIGSYS {
            self.registers[PC] -= SYSCALL_LENGTH;
        }

        let (vectors, size) = self.vectors();
        // SAFETY: these are the worker's registers, and the frames of this handler own nothing.
        unsafe { forward_fault(&self.registers, vectors, size) }
    }

    /// Executes `rdtsc` or `rdtscp` for a counter of 2 GHz. Returns false for any other cause of
    /// the signal, and when the turn has no clock reads left.
    fn emulate_rdtsc(&mut self, info: &SigInfo) -> bool {
        let clock = &mailbox().clock;
        if info.signal != SIGSEGV || info.code != SI_KERNEL {
            return false;
        }
        let Some(left) = clock.reads_left.get().checked_sub(1) else { return false };

        match read_guest(self.registers[PC]) {
            // `rdtsc`
            [0x0f, 0x31, _] => self.registers[PC] += 2,
            // `rdtscp`, which also returns the number of the core.
            [0x0f, 0x01, 0xf9] => {
                self.registers[PC] += 3;
                self.registers[RCX] = 0;
            }
            _ => return false,
        }

        clock.reads_left.set(left);
        let cycles = 2 * (clock.last_monotonic.get() - left * CLOCK_READ);
        self.registers[RAX] = cycles & u64::from(u32::MAX);
        self.registers[RDX] = cycles >> 32;
        true
    }

    pub(crate) const fn exception(&self, _: &SigInfo) -> [u64; 2] {
        self.exception
    }

    pub(crate) fn save_registers(&self, info: &SigInfo) {
        let [general @ .., fs, gs] = &mailbox().registers;
        let (fs_base, gs_base);
        // SAFETY: this only reads registers, and the simulator has checked for `FSGSBASE`.
        unsafe { asm!("rdfsbase {}", "rdgsbase {}", out(reg) fs_base, out(reg) gs_base) };
        mailbox::store(general, &self.registers);
        fs.set(fs_base);
        gs.set(gs_base);
        // The syscalls of `int 0x80` have other numbers. None of them exists.
        if info.signal == SIGSYS && info.architecture != AUDIT_ARCH {
            general[RAX].set(u64::MAX);
        }
    }

    pub(crate) fn load_registers(&mut self) {
        let [general @ .., fs, gs] = mailbox::load(&mailbox().registers);
        self.registers = general;
        // SAFETY: the stub has no thread-local storage.
        unsafe { asm!("wrfsbase {}", "wrgsbase {}", in(reg) fs, in(reg) gs) };
    }

    pub(crate) fn resume(&self) -> ! {
        // SAFETY: the frames of the handler own nothing, and no signal is blocked in it.
        unsafe { restore(&self.registers, self.vectors) }
    }

    /// The address and the size of the vector registers.
    pub(crate) fn vectors(&mut self) -> (u64, u64) {
        (self.vectors as u64, self.xsave_area().size.into())
    }

    /// Lets `load` overwrite the vector registers. Keeps their layout, on which direct calls rely.
    pub(crate) fn replace_vectors(&mut self, load: impl FnOnce() -> i64) -> i64 {
        let XsaveArea { size, features, .. } = *self.xsave_area();
        let result = load();
        let area = self.xsave_area();
        area.size = size;
        area.features = features;
        result
    }

    pub(crate) fn vector_words(&mut self) -> [u64; 32] {
        self.xsave_area().sse
    }

    /// Gives the vector registers the values with which a program starts.
    pub(crate) fn reset_vectors(&mut self) {
        let area = self.xsave_area();
        *area = XsaveArea {
            x87_control: DEFAULT_X87_CONTROL,
            x87_status: [0; _],
            mxcsr: DEFAULT_MXCSR,
            x87: [0; _],
            sse: [0; _],
            used_features: X87_AND_SSE,
            ..*area
        };
    }
}
