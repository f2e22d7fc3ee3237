//! The registers, constants and layouts of Linux on ARM64.
//!
//! `x86_64.rs` exports the same names. Some items and parameters exist here only for that reason.
//!
//! The scheduler reads syscalls from `Registers`, and signal delivery writes a `SignalFrame` to the
//! program's stack. Runtimes and unwinders inspect that frame, so its fields have Linux's offsets.

use std::sync::LazyLock;

use super::{Handler, Interruption, Sysno};
use crate::abi::{AT_HWCAP, Errno, Layout as _, SigInfo, SigStack, Timespec, layout};
use crate::call::{Call, Outcome};
use crate::platform::VDSO_FUNCTIONS;

/// The name of the CPU, as `uname -m` prints it.
pub const MACHINE: &str = "aarch64";
/// The CPU's number in the header of an executable.
pub const ELF_MACHINE: u16 = 183;
/// The length of the instruction `svc`.
pub(crate) const SYSCALL_SIZE: u64 = 4;
/// Unlike on x86-64, functions keep no data below the stack pointer.
pub(crate) const RED_ZONE: u64 = 0;

pub(crate) const VDSO_NAMES: [&str; 3] =
    ["__kernel_clock_gettime", "__kernel_gettimeofday", "__kernel_rt_sigreturn"];
/// The CPU features for `/proc/cpuinfo`. `CAPABILITIES` has the same features for the auxiliary
/// vector.
pub(crate) const FEATURES: &str = "Features\t: fp asimd aes pmull sha1 sha2 crc32 atomics";
pub(crate) const CAPABILITIES: &[[u64; 2]] = &[[AT_HWCAP as u64, 0x1fb]];

/// `user_pt_regs` and `user_fpsimd_state`.
pub(crate) type UserRegisters = [u64; 34];
pub(crate) type UserVectors = [u8; 528];

/// ARM64 lacks this flag, so a test for it is never true.
pub(crate) const MAP_32BIT: u64 = 0;
pub(crate) const MINSIGSTKSZ: u64 = 5120;
pub(crate) const O_DIRECTORY: u32 = 0x4000;
pub(crate) const O_NOFOLLOW: u32 = 0x8000;
pub(crate) const O_DIRECT: u32 = 0x10000;
pub(crate) const O_LARGEFILE: u32 = 0x20000;

/// The bytes that a signal frame reserves for extension records, such as the vector registers.
const RECORDS_SIZE: u64 = 4096;

layout! {
    EpollEvent { events: u32, pad: u32, data: u64 }
    Stat {
        device: u64, inode: u64, mode: u32, links: u32, owners: [u32; 2], special: u64, pad: u64,
        size: u64, block_size: u64, blocks: u64, times: [Timespec; 3], rest: u64
    }
    SignalContext {
        info: SigInfo, flags: u64, link: u64, stack: SigStack, mask: u64, unused: [u64; 16],
        fault_address: u64, registers: UserRegisters, pad: u64
    }
    SignalFrame {
        context: SignalContext, vectors: [u64; 66], syndrome: [u64; 2], end: [u64; 2],
        caller: [u64; 2]
    }
}

/// Translates an ARM64 syscall number to the x86-64 syscall of the same name.
pub(crate) fn syscall(number: usize) -> Option<Sysno> {
    static NAMES: LazyLock<[Option<Sysno>; 512]> = LazyLock::new(|| {
        std::array::from_fn(|number| match syscalls::aarch64::Sysno::new(number)?.name() {
            "fstatat" => Some(Sysno::newfstatat),
            name => name.parse().ok(),
        })
    });
    *NAMES.get(number)?
}

/// Puts the last two arguments of `clone(2)` into the order `[child_tid, tls]`.
pub(crate) const fn clone_arguments([storage, child_tid]: [u64; 2]) -> [u64; 2] {
    [child_tid, storage]
}

/// Never called, because ARM64 has no number for it. The shared syscall table needs the name.
pub(crate) fn arch_prctl(_: &mut Call<'_>, _: u32, _: u64) -> Outcome {
    Err(Errno::ENOSYS.into())
}

/// Converts an `fpsimd_context`, which has a header and its two control words first.
pub(crate) fn vectors_for_ptrace(saved: &UserVectors) -> UserVectors {
    UserVectors::from_bytes(&[&saved[16..], &saved[8..16], &[0; 8]].concat())
}

impl SignalContext {
    /// The address of the vector registers of the context at `address`.
    pub(crate) const fn vectors(&self, address: u64) -> Option<u64> {
        Some(address + Self::SIZE as u64)
    }
}

impl SignalFrame {
    /// The addresses of the frame and of the vector registers, on a stack that ends at `top`.
    pub(crate) const fn addresses(top: u64, _vector_size: u64) -> (u64, u64) {
        let vectors = top.wrapping_sub(RECORDS_SIZE) & !15;
        (vectors.wrapping_sub(SignalContext::SIZE as u64), vectors)
    }

    /// Linux's `rt_sigframe` for a thread that had the registers `old`. The platform fills in the
    /// vector registers.
    pub(crate) const fn new(old: &Registers, cause: &Interruption, _: Handler, _: u64) -> Self {
        // The size and the magic number of an `esr_context` record.
        const ESR_HEADER: u64 = 16 << 32 | 0x4553_5201;

        let Interruption { info, stack, mask, exception: [syndrome, _], fault_address } = *cause;
        let registers = old.for_ptrace();
        let rest = SignalContext::ZERO;
        Self {
            context: SignalContext { info, stack, mask, fault_address, registers, ..rest },
            syndrome: [if syndrome == 0 { 0 } else { ESR_HEADER }, syndrome],
            caller: [old.0[Registers::FP], old.0[Registers::LR]],
            ..Self::ZERO
        }
    }
}

/// The general registers of a thread. The first 34 have the order of Linux's `sigcontext`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Registers(pub [u64; 35]);

/// Indices of registers. `NUMBER`, `ARGUMENTS` and `RESULT` are the convention of `syscall(2)`.
#[expect(missing_docs, reason = "these are the usual names")]
impl Registers {
    /// Go keeps the current goroutine here.
    pub const GOROUTINE: usize = 28;
    pub const FP: usize = 29;
    pub const LR: usize = 30;
    pub const SP: usize = 31;
    pub const PC: usize = 32;
    pub const FLAGS: usize = 33;
    pub const TLS: usize = 34;
    pub const NUMBER: usize = 8;
    pub const ARGUMENTS: [usize; 6] = [0, 1, 2, 3, 4, 5];
    pub const C_ARGUMENTS: [usize; 4] = [0, 1, 2, 3];
    pub const RESULT: usize = 0;

    pub(crate) const fn set_thread_storage(&mut self, address: u64) -> Result<(), Errno> {
        self.0[Self::TLS] = address;
        Ok(())
    }

    /// Makes a function that has just been entered return to address zero. Unlike on x86-64, the
    /// caller has no word of the stack to clear.
    pub(crate) const fn return_to_null(&mut self) -> Option<u64> {
        self.0[Self::LR] = 0;
        None
    }

    /// Enters a function, with a null pointer as its argument.
    pub(crate) const fn enter_function(&mut self, function: u64) {
        self.0[Self::SP] &= !15;
        self.0[Self::PC] = function;
        self.0[0] = 0;
    }

    /// The registers in the order of `user_pt_regs`, which core files use too.
    pub(crate) const fn for_ptrace(&self) -> UserRegisters {
        let [registers @ .., _] = self.0;
        registers
    }

    /// Sets up the call `function(signal, &siginfo, &ucontext)`.
    pub(crate) fn enter_handler(&mut self, Handler { signal, function, restorer, frame }: Handler) {
        let [.., sigreturn] = VDSO_FUNCTIONS;
        self.0[..3].copy_from_slice(&[signal.into(), frame, frame + SigInfo::SIZE as u64]);
        // Unwinders reach the interrupted function through `SignalFrame::caller`.
        self.0[Self::FP] = frame + (SignalFrame::SIZE - <[u64; 2]>::SIZE) as u64;
        self.0[Self::LR] = restorer.unwrap_or(sigreturn);
        self.0[Self::SP] = frame;
        self.0[Self::PC] = function;
    }
}
