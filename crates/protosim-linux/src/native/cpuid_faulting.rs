//! Lets `cpuid` fault in the simulator's thread too, and then executes it for real.
//!
//! Linux writes a model-specific register whenever it switches between a thread in which `cpuid`
//! faults and one in which it does not. In a virtual machine, that doubles the cost of a simulated
//! call.

use std::arch::x86_64::__cpuid_count;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

use nix::libc::{self, REG_RAX, REG_RBX, REG_RCX, REG_RDX, REG_RIP};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

/// The action for `SIGSEGV` before ours. Rust's reports stack overflows.
static PREVIOUS: OnceLock<Option<SigAction>> = OnceLock::new();

/// `cpuid` faults in the current thread until this is dropped, if the processor can do that.
#[derive(Debug)]
pub(super) struct CpuidFaulting(());

impl CpuidFaulting {
    pub(super) fn new() -> Self {
        let flags = SaFlags::SA_SIGINFO | SaFlags::SA_ONSTACK;
        let action = SigAction::new(SigHandler::SigAction(on_fault), flags, SigSet::empty());
        // SAFETY: the handler only makes system calls and changes the registers of its own thread.
        if PREVIOUS.get_or_init(|| unsafe { sigaction(Signal::SIGSEGV, &action) }.ok()).is_some() {
            allow_cpuid(false);
        }
        Self(())
    }
}

impl Drop for CpuidFaulting {
    fn drop(&mut self) {
        allow_cpuid(true);
    }
}

fn allow_cpuid(is_allowed: bool) {
    const ARCH_SET_CPUID: c_int = 0x1012;
    // SAFETY: the call has no pointers.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(is_allowed)) };
}

extern "C" fn on_fault(_: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes both structures to a handler with `SA_SIGINFO`.
    let (info, context) = unsafe { (&*info, &mut *context.cast::<libc::ucontext_t>()) };
    let registers = &mut context.uc_mcontext.gregs;
    let code = registers[REG_RIP as usize] as *const [u8; 2];
    // SAFETY: the processor has fetched an instruction that raises a general protection fault.
    if info.si_code != libc::SI_KERNEL || unsafe { code.read() } != [0x0f, 0xa2] {
        let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
        let previous = PREVIOUS.get().copied().flatten().unwrap_or(default);
        // SAFETY: this was the action before. It gets the fault when the instruction runs again.
        unsafe { sigaction(Signal::SIGSEGV, &previous) }.ok();
        return;
    }
    allow_cpuid(true);
    let real =
        __cpuid_count(registers[REG_RAX as usize] as u32, registers[REG_RCX as usize] as u32);
    allow_cpuid(false);
    let results =
        [(REG_RAX, real.eax), (REG_RBX, real.ebx), (REG_RCX, real.ecx), (REG_RDX, real.edx)];
    for (register, value) in results {
        registers[register as usize] = value.into();
    }
    registers[REG_RIP as usize] += 2;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulator_still_sees_the_real_processor() {
        let real = __cpuid_count(0, 0);
        let _faulting = CpuidFaulting::new();
        assert_eq!(__cpuid_count(0, 0), real);
    }
}
