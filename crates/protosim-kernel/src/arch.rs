//! What depends on the CPU. Programs run on the real one, so a build simulates only its own.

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

/// The names of system calls. x86-64 has all of them, and [`syscall`] translates the numbers.
pub(crate) use syscalls::x86_64::Sysno;

use crate::abi::{SigInfo, SigStack};

pub(crate) const PAGE: u64 = 4096;

/// What a [`SignalFrame`] records besides the registers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Interruption {
    pub(crate) info: SigInfo,
    pub(crate) stack: SigStack,
    pub(crate) mask: u64,
    pub(crate) exception: [u64; 2],
    pub(crate) fault_address: u64,
}

/// The call of a signal's handler.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handler {
    pub(crate) signal: u8,
    pub(crate) function: u64,
    /// Where it returns to, if the program has said so.
    pub(crate) restorer: Option<u64>,
    /// The address of the [`SignalFrame`].
    pub(crate) frame: u64,
}

impl Registers {
    pub(crate) fn arguments(&self) -> [u64; 6] {
        Self::ARGUMENTS.map(|index| self.0[index])
    }

    /// The call that a thread has stopped at.
    pub(crate) fn syscall(&self) -> Option<Sysno> {
        syscall(self.0[Self::NUMBER] as u32 as usize)
    }
}
