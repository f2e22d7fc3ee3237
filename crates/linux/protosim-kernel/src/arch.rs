//! The CPU-specific parts of the ABI: registers, syscall numbers and signal frames.
//!
//! Programs run on the real CPU, so a build simulates only its own architecture. Both submodules
//! export the same names, and the rest of the kernel uses only those.

cfg_select! {
    target_arch = "aarch64" => {
        mod aarch64;
        pub use self::aarch64::*;
    }
    _ => {
        mod x86_64;
        pub use self::x86_64::*;
    }
}

use std::ops::{Index, IndexMut};

/// The names of system calls. x86-64 has all of them, and [`syscall`] translates the numbers.
pub(crate) use syscalls::x86_64::Sysno;

use crate::abi::{SigInfo, SigStack};

pub(crate) const PAGE: u64 = 4096;

/// What a [`SignalFrame`] records besides the registers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Interruption {
    pub(crate) info: SigInfo,
    /// The thread's alternate signal stack.
    pub(crate) stack: SigStack,
    /// The signal mask that `rt_sigreturn` restores.
    pub(crate) mask: u64,
    /// The CPU's details of a fault. They are zero for any other signal.
    pub(crate) exception: [u64; 2],
    pub(crate) fault_address: u64,
}

/// An invocation of a signal handler.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handler {
    pub(crate) signal: u8,
    pub(crate) function: u64,
    /// The handler's return address, if the program has set `SA_RESTORER`.
    pub(crate) restorer: Option<u64>,
    /// The address of the [`SignalFrame`].
    pub(crate) frame: u64,
}

impl Index<usize> for Registers {
    type Output = u64;

    #[inline]
    fn index(&self, register: usize) -> &u64 {
        &self.0[register]
    }
}

impl IndexMut<usize> for Registers {
    #[inline]
    fn index_mut(&mut self, register: usize) -> &mut u64 {
        &mut self.0[register]
    }
}

impl Registers {
    /// The arguments of the syscall that a thread has stopped at.
    pub(crate) fn arguments(&self) -> [u64; 6] {
        Self::ARGUMENTS.map(|index| self[index])
    }

    /// The syscall that a thread has stopped at, or `None` if its number is unknown.
    pub(crate) fn syscall(&self) -> Option<Sysno> {
        syscall(self[Self::NUMBER] as u32 as usize)
    }
}
