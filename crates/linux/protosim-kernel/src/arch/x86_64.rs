//! The registers, constants and layouts of Linux on x86-64.
//!
//! `aarch64.rs` exports the same names. Functions that do nothing here have work to do there.
//!
//! The scheduler reads syscalls from `Registers`, and signal delivery writes a `SignalFrame` to the
//! program's stack. Runtimes and unwinders inspect that frame, so its fields have Linux's offsets.

use super::{Handler, Interruption, Sysno};
use crate::abi::{Errno, Layout as _, SigInfo, SigStack, Timespec, layout};
use crate::call::{Call, Outcome};
use crate::platform::ADDRESS_END;

/// The name of the CPU, as `uname -m` prints it.
pub const MACHINE: &str = "x86_64";
/// The CPU's number in the header of an executable.
pub const ELF_MACHINE: u16 = 62;
/// The length of the instruction `syscall`.
pub(crate) const SYSCALL_SIZE: u64 = 2;
/// The bytes below the stack pointer that a function may use without moving it.
pub(crate) const RED_ZONE: u64 = 128;

pub(crate) const VDSO_NAMES: [&str; 3] =
    ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];
/// The features in `/proc/cpuinfo` and in the auxiliary vector. Programs ask `cpuid` instead.
pub(crate) const FEATURES: &str = "flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall nx lm";
pub(crate) const CAPABILITIES: &[[u64; 2]] = &[];

/// `user_regs_struct`, and the area of `fxsave`.
pub(crate) type UserRegisters = [u64; 27];
pub(crate) type UserVectors = [u8; 512];

pub(crate) const MAP_32BIT: u64 = 0x40;
pub(crate) const MINSIGSTKSZ: u64 = 0x800;
pub(crate) const O_DIRECT: u32 = 0x4000;
pub(crate) const O_DIRECTORY: u32 = 0x10000;
pub(crate) const O_LARGEFILE: u32 = 0x8000;
pub(crate) const O_NOFOLLOW: u32 = 0x20000;

const ARCH_SET_GS: u32 = 0x1001;
const ARCH_SET_FS: u32 = 0x1002;
const ARCH_GET_FS: u32 = 0x1003;
const ARCH_GET_GS: u32 = 0x1004;
const ARCH_GET_CPUID: u32 = 0x1011;
const ARCH_SET_CPUID: u32 = 0x1012;

/// The selectors of the code and stack segments of a 64-bit process.
const USER_CS: u16 = 0x33;
const USER_SS: u16 = 0x2b;

layout! {
    EpollEvent { events: u32, pad: [u8; 0], data: u64 }
    Stat {
        device: u64, inode: u64, links: u32, high: u32, mode: u32, owners: [u32; 2],
        pad: u32, special: u64, size: u64, block_size: u64, blocks: u64, times: [Timespec; 3],
        rest: [u64; 3]
    }
    SignalContext {
        flags: u64, link: u64, stack: SigStack, registers: [u64; 18], segments: [u16; 4],
        exception: [u64; 2], old_mask: u64, fault_address: u64, vectors: u64, rest: [u64; 8],
        mask: u64
    }
    SignalFrame { restorer: u64, context: SignalContext, info: SigInfo }
}

pub(crate) const fn syscall(number: usize) -> Option<Sysno> {
    Sysno::new(number)
}

/// Puts the last two arguments of `clone(2)` into the order `[child_tid, tls]`.
pub(crate) const fn clone_arguments(arguments: [u64; 2]) -> [u64; 2] {
    arguments
}

/// Validates a new base for `fs` or `gs`, which must be within the program's address range.
const fn segment_base(address: u64) -> Result<u64, Errno> {
    if address < ADDRESS_END { Ok(address) } else { Err(Errno::EPERM) }
}

/// `arch_prctl(2)`, with which libc sets up thread-local storage.
pub(crate) fn arch_prctl(call: &mut Call<'_>, command: u32, address: u64) -> Outcome {
    let Registers(registers) = &mut call.thread().registers;
    let fs = registers[Registers::FS_BASE];
    let gs = registers[Registers::GS_BASE];
    match command {
        ARCH_SET_GS => registers[Registers::GS_BASE] = segment_base(address)?,
        ARCH_SET_FS => registers[Registers::FS_BASE] = segment_base(address)?,
        ARCH_GET_FS => call.write(address, &fs.to_le_bytes())?,
        ARCH_GET_GS => call.write(address, &gs.to_le_bytes())?,
        ARCH_GET_CPUID => return Ok(1),
        ARCH_SET_CPUID => return Err(Errno::ENODEV.into()),
        // The others concern features that the simulated CPU lacks.
        _ => return Err(Errno::EINVAL.into()),
    }
    Ok(0)
}

pub(crate) const fn vectors_for_ptrace(saved: &UserVectors) -> UserVectors {
    *saved
}

impl SignalContext {
    /// The address of the vector registers of this context, if it has them.
    pub(crate) fn vectors(&self, _address: u64) -> Option<u64> {
        (self.vectors != 0).then_some(self.vectors)
    }
}

impl SignalFrame {
    /// The addresses of the frame and of the vector registers, on a stack that ends at `top`.
    pub(crate) const fn addresses(top: u64, vector_size: u64) -> (u64, u64) {
        // `xsave` requires 64-byte alignment.
        let vectors = top.wrapping_sub(vector_size) & !63;
        // A function expects a 16-byte aligned stack onto which a return address has been pushed.
        let aligned = vectors.wrapping_sub(Self::SIZE as u64) & !15;
        (aligned.wrapping_sub(8), vectors)
    }

    /// Linux's `rt_sigframe` for a thread that had the registers `old`. The platform saves the
    /// vector registers separately, at the address `vectors`.
    pub(crate) fn new(
        old: &Registers,
        cause: &Interruption,
        handler: Handler,
        vectors: u64,
    ) -> Self {
        const XSTATE_AND_STRICT_SS: u64 = 7;
        const CS_GS_FS_SS: [u16; 4] = [USER_CS, 0, 0, USER_SS];

        let Interruption { info, stack, mask, exception, fault_address } = *cause;
        let [registers @ .., _, _] = old.0;
        let context = SignalContext {
            flags: XSTATE_AND_STRICT_SS,
            stack,
            registers,
            segments: CS_GS_FS_SS,
            exception,
            old_mask: mask,
            fault_address,
            vectors,
            mask,
            ..SignalContext::ZERO
        };
        Self { restorer: handler.restorer.unwrap_or(0), context, info }
    }
}

/// The general registers of a thread. The first 18 have the order of Linux's `sigcontext`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Registers(pub [u64; 20]);

/// Indices of registers. `NUMBER`, `ARGUMENTS` and `RESULT` are the convention of `syscall(2)`.
#[expect(missing_docs, reason = "these are the usual names")]
impl Registers {
    pub const R8: usize = 0;
    pub const R9: usize = 1;
    pub const R10: usize = 2;
    pub const R11: usize = 3;
    /// Go keeps the current goroutine in `r14`, from version 1.17 on.
    pub const GOROUTINE: usize = 6;
    pub const RDI: usize = 8;
    pub const RSI: usize = 9;
    pub const FP: usize = 10;
    pub const RBX: usize = 11;
    pub const RDX: usize = 12;
    pub const RAX: usize = 13;
    pub const RCX: usize = 14;
    pub const SP: usize = 15;
    pub const PC: usize = 16;
    pub const FLAGS: usize = 17;
    pub const FS_BASE: usize = 18;
    pub const GS_BASE: usize = 19;
    pub const NUMBER: usize = Self::RAX;
    pub const ARGUMENTS: [usize; 6] =
        [Self::RDI, Self::RSI, Self::RDX, Self::R10, Self::R8, Self::R9];
    pub const C_ARGUMENTS: [usize; 4] = [Self::RDI, Self::RSI, Self::RDX, Self::RCX];
    pub const RESULT: usize = Self::RAX;

    pub(crate) fn set_thread_storage(&mut self, address: u64) -> Result<(), Errno> {
        self.0[Self::FS_BASE] = segment_base(address)?;
        Ok(())
    }

    /// Makes a function that has just been entered return to address zero. Returns the address of
    /// a word that the caller must clear for that.
    #[expect(
        clippy::unnecessary_wraps,
        clippy::needless_pass_by_ref_mut,
        reason = "ARM64 has a link register instead"
    )]
    pub(crate) const fn return_to_null(&mut self) -> Option<u64> {
        Some(self.0[Self::SP])
    }

    /// Enters a function, with a null pointer as its argument.
    pub(crate) const fn enter_function(&mut self, function: u64) {
        // Skip the red zone, and align the stack as if `call` had pushed a return address.
        self.0[Self::SP] = (self.0[Self::SP].wrapping_sub(RED_ZONE) & !15).wrapping_sub(8);
        self.0[Self::PC] = function;
        self.0[Self::RDI] = 0;
    }

    /// The registers in the order of `user_regs_struct`, which core files use too.
    #[rustfmt::skip]
    pub(crate) const fn for_ptrace(&self) -> UserRegisters {
        let [r8, r9, r10, r11, r12, r13, r14, r15, rdi, rsi, rbp, rbx, rdx, rax, rcx, rsp, rip,
             flags, fs_base, gs_base] = self.0;
        let syscall = u64::MAX;
        let cs = USER_CS as u64;
        let ss = USER_SS as u64;
        [r15, r14, r13, r12, rbp, rbx, r11, r10, r9, r8, rax, rcx, rdx, rsi, rdi, syscall, rip, cs,
         flags, rsp, ss, fs_base, gs_base, 0, 0, 0, 0]
    }

    /// Sets up the call `function(signal, &siginfo, &ucontext)`.
    pub(crate) const fn enter_handler(&mut self, Handler { signal, function, frame, .. }: Handler) {
        const DIRECTION_FLAG: u64 = 0x400;

        let context = frame + u64::SIZE as u64;
        self.0[Self::PC] = function;
        self.0[Self::SP] = frame;
        self.0[Self::RAX] = 0;
        self.0[Self::RDI] = signal as u64;
        self.0[Self::RSI] = context + SignalContext::SIZE as u64;
        self.0[Self::RDX] = context;

        // The System V ABI requires this flag to be clear when a function is entered.
        self.0[Self::FLAGS] &= !DIRECTION_FLAG;
    }
}
