//! The registers, constants and layouts of Linux on x86-64.

pub(crate) use syscalls::x86_64::Sysno;

use crate::abi::{Layout as _, SigInfo, SigStack, Timespec, layout};

pub(crate) const PAGE: u64 = 4096;
pub(crate) const ELF_MACHINE: u16 = 62;
/// The length of the instruction `syscall`.
pub(crate) const SYSCALL_SIZE: u64 = 2;
/// The bytes below the stack pointer that a function may use without moving it.
pub(crate) const RED_ZONE: u64 = 128;

pub(crate) const FXSAVE_SIZE: usize = 512;

/// `user_regs_struct`.
pub(crate) type UserRegisters = [u64; 27];

pub(crate) const ARCH_SET_FS: u32 = 0x1002;
pub(crate) const MAP_32BIT: u64 = 0x40;
pub(crate) const MINSIGSTKSZ: u64 = 0x800;
pub(crate) const O_DIRECT: u32 = 0x4000;
pub(crate) const O_DIRECTORY: u32 = 0x10000;
pub(crate) const O_LARGEFILE: u32 = 0x8000;
pub(crate) const O_NOFOLLOW: u32 = 0x20000;
pub(crate) const ARCH_SET_GS: u32 = 0x1001;
pub(crate) const ARCH_GET_FS: u32 = 0x1003;
pub(crate) const ARCH_GET_GS: u32 = 0x1004;
pub(crate) const ARCH_GET_CPUID: u32 = 0x1011;
pub(crate) const ARCH_SET_CPUID: u32 = 0x1012;

layout! {
    EpollEvent { events: u32, data: u64 }
    Stat {
        device: u64, inode: u64, links: u64, mode: u32, owners: [u32; 2], pad: u32, special: u64,
        size: u64, block_size: u64, blocks: u64, times: [Timespec; 3], rest: [u64; 3]
    }
    UContext {
        flags: u64, link: u64, stack: SigStack, registers: [u64; 18], segments: [u16; 4],
        exception: [u64; 2], old_mask: u64, fault_address: u64, vectors: u64, rest: [u64; 8],
        mask: u64
    }
    SignalFrame { restorer: u64, context: UContext, info: SigInfo }
}

impl UContext {
    pub(crate) fn new(Registers([registers @ .., _, _]): &Registers, mask: u64) -> Self {
        const XSTATE_AND_STRICT_SS: u64 = 7;
        const CS_GS_FS_SS: [u16; 4] = [0x33, 0, 0, 0x2b];
        let (flags, segments) = (XSTATE_AND_STRICT_SS, CS_GS_FS_SS);
        Self { flags, registers: *registers, segments, old_mask: mask, mask, ..Self::ZERO }
    }
}

impl SignalFrame {
    /// The addresses of the frame and of the vector registers, on a stack that ends at `top`.
    pub(crate) const fn place(top: u64, vector_size: u64) -> (u64, u64) {
        let vectors = top.wrapping_sub(vector_size) & !63;
        ((vectors.wrapping_sub(Self::SIZE as u64) & !15).wrapping_sub(8), vectors)
    }
}

/// The general registers of a thread. The first 18 have the order of Linux's `sigcontext`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Registers(pub [u64; 20]);

#[expect(missing_docs, reason = "these are the processor's names")]
impl Registers {
    pub const R8: usize = 0;
    pub const R9: usize = 1;
    pub const R10: usize = 2;
    pub const R11: usize = 3;
    pub const RDI: usize = 8;
    pub const RSI: usize = 9;
    pub const RBP: usize = 10;
    pub const RBX: usize = 11;
    pub const RDX: usize = 12;
    pub const RAX: usize = 13;
    pub const RCX: usize = 14;
    pub const RSP: usize = 15;
    pub const RIP: usize = 16;
    pub const FLAGS: usize = 17;
    pub const FS_BASE: usize = 18;
    pub const GS_BASE: usize = 19;

    pub(crate) fn arguments(&self) -> [u64; 6] {
        [Self::RDI, Self::RSI, Self::RDX, Self::R10, Self::R8, Self::R9].map(|index| self.0[index])
    }

    /// Enters a function that never returns, with a null pointer as its argument.
    pub(crate) const fn enter_function(&mut self, function: u64) {
        self.0[Self::RSP] = (self.0[Self::RSP].wrapping_sub(RED_ZONE) & !15).wrapping_sub(8);
        (self.0[Self::RIP], self.0[Self::RDI]) = (function, 0);
    }

    #[rustfmt::skip]
    pub(crate) const fn for_ptrace(&self) -> UserRegisters {
        let [r8, r9, r10, r11, r12, r13, r14, r15, rdi, rsi, rbp, rbx, rdx, rax, rcx, rsp, rip,
             flags, fs_base, gs_base] = self.0;
        let (syscall, cs, ss) = (u64::MAX, 0x33, 0x2b);
        [r15, r14, r13, r12, rbp, rbx, r11, r10, r9, r8, rax, rcx, rdx, rsi, rdi, syscall, rip, cs,
         flags, rsp, ss, fs_base, gs_base, 0, 0, 0, 0]
    }

    /// Calls the handler of a signal, whose [`SignalFrame`] is at `frame`.
    pub(crate) const fn enter_handler(&mut self, handler: u64, signal: u8, frame: u64) {
        const DIRECTION_FLAG: u64 = 0x400;
        let context = frame + u64::SIZE as u64;
        self.0[Self::RIP] = handler;
        self.0[Self::RSP] = frame;
        self.0[Self::RAX] = 0;
        self.0[Self::RDI] = signal as u64;
        self.0[Self::RSI] = context + UContext::SIZE as u64;
        self.0[Self::RDX] = context;
        self.0[Self::FLAGS] &= !DIRECTION_FLAG;
    }
}
