//! The assembly that moves execution between stacks: those of a worker, of its owner thread, and of
//! a stub.
//!
//! A worker has its stack in the arena. It is resumed either by its owner thread, or by a stub,
//! which then *hosts* it. A stub maps only a part of the simulator's memory, so a worker that
//! faults there repeats the instruction on its owner thread.
//!
//! All functions follow the System V ABI. Arguments arrive in `rdi`, `rsi` and `rdx`, and a callee
//! preserves `rbx`, `rbp` and `r12` to `r15`.

use std::arch::{asm, naked_asm};

use protosim_kernel::platform::Registers;

use crate::native::mailbox::XSAVE_PKRU_BIT;

#[inline]
pub(super) fn stack_pointer() -> u64 {
    let pointer;
    // SAFETY: this only reads a register.
    unsafe { asm!("mov {}, rsp", out(reg) pointer, options(nomem, nostack, preserves_flags)) };
    pointer
}

/// Ends a hosting process without libc: a stub exits if our code faults on its signal stack.
pub(super) fn crash() -> ! {
    // SAFETY: the instruction only raises `SIGILL`.
    unsafe { asm!("ud2", options(noreturn, nostack)) }
}

/// Stores the stack pointer at `from`, and returns from the call that has stored `to`.
///
/// # Safety
///
/// `from` must be writable. `to` must come from this function or from [`prepare`], must be mapped
/// in this process, and must be used only once.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn switch(from: *mut u64, to: u64) {
    naked_asm!(
        // Save the callee-saved registers. The compiler has saved all others that it needs.
        "push rbp",
        "push rbx",
        "push r12",
        "push r13",
        "push r14",
        "push r15",
        "mov [rdi], rsp", // *from = this stack
        "mov rsp, rsi",   // continue on the other stack
        // Load the registers that the other side has saved.
        "pop r15",
        "pop r14",
        "pop r13",
        "pop r12",
        "pop rbx",
        "pop rbp",
        "ret", // to the other side's caller
    )
}

/// What [`switch`] finds on a new stack.
#[repr(C)]
struct FirstFrame {
    r15: u64,
    other_registers: [u64; 5],
    entry: unsafe extern "C" fn(),
    /// Zero, which ends backtraces.
    return_address: u64,
}

/// Returns a stack pointer at which [`switch`] calls `body`.
///
/// # Safety
///
/// `end` must be aligned to 16 bytes, and the memory below it must be free for a stack. `body` must
/// stay valid while that stack runs, and must never return.
pub(super) unsafe fn prepare(end: u64, body: *mut &mut dyn FnMut()) -> u64 {
    extern "C" fn run(body: &mut &mut dyn FnMut()) {
        body();
    }

    /// # Safety
    ///
    /// `r15` must hold the argument of `run`.
    #[unsafe(naked)]
    unsafe extern "C" fn entry() {
        naked_asm!(
            "mov rdi, r15", // `switch` cannot load an argument register
            "jmp {run}",    // the return address is on the stack already
            run = sym run,
        )
    }

    let frame = FirstFrame { r15: body as u64, other_registers: [0; _], entry, return_address: 0 };
    let pointer = end - size_of::<FirstFrame>() as u64;
    // SAFETY: the caller vouches for the memory.
    unsafe { (pointer as *mut FirstFrame).write(frame) };
    pointer
}

/// Calls `function` on another stack, with `argument` and the pointer of the current stack.
///
/// # Safety
///
/// The memory below `stack_end` must be free for a stack, and the call itself must be safe.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn call_on_stack(
    argument: *mut u8,
    function: unsafe extern "C" fn(*mut u8, u64) -> i32,
    stack_end: u64,
) -> i32 {
    naked_asm!(
        "push rbp",
        "mov rbp, rsp", // rbp keeps the old stack across the call
        "mov rax, rsi", // rax = function
        "mov rsi, rsp", // its second argument
        "and rdx, -16", // the ABI's alignment
        "mov rsp, rdx",
        "call rax",
        "leave", // back to the old stack
        "ret",
    )
}

/// Copies the registers of a fault to the worker's stack, moves the worker to its owner thread, and
/// loads them there. That repeats the faulting instruction.
///
/// # Safety
///
/// They must be those of a worker that has faulted in this stub, with an XSAVE area of `size` bytes
/// at `vectors`. The worker's stack must have room for them, and for a few calls.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn retry_on_owner_thread(
    registers: &[u64; 18],
    vectors: u64,
    size: u64,
) -> ! {
    naked_asm!(
        // Copy the XSAVE area to the interrupted stack. That is in the arena, so the owner thread
        // sees it at the same address.
        "mov r8, rdi",                      // r8 = the saved general registers
        "mov rbx, [r8 + {rsp}]",            // rbx will point to the copy, and survives the call
        "sub rbx, {red_zone}",              // a leaf function may keep data below its stack pointer
        "sub rbx, rdx",                     // rdx = the size of the area
        "and rbx, -64",                     // XRSTOR requires this alignment
        "mov rsp, rbx",                     // leave the signal stack
        "mov rdi, rbx",
        "mov rcx, rdx",
        "rep movsb",                        // from rsi, which is still `vectors`
        // Push a frame for IRETQ, which loads rip, rsp and the flags without a scratch register.
        "push {user_ss}",
        "push [r8 + {rsp}]",
        "push [r8 + {flags}]",
        "push {user_cs}",
        "push [r8 + {rip}]",
        // Push the 15 registers that precede rsp in the array, from the last to the first.
        "mov ecx, {rsp}",
        "2:",
        "sub ecx, 8",
        "push [r8 + rcx]",
        "jnz 2b",                           // PUSH keeps the flags of SUB
        "call {leave_after_fault}",         // returns on the owner thread
        // Load the vector registers.
        "mov eax, [rbx + {features}]",      // edx:eax = the components that Linux has saved
        "mov edx, [rbx + {features} + 4]",
        "btr eax, {pkru}",                  // the thread keeps its own protection key rights
        "xrstor64 [rbx]",
        // Load the general registers, in the order of `mcontext_t`.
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
        "iretq",                            // to the faulting instruction
        leave_after_fault = sym super::leave_after_fault,
        rsp = const 8 * Registers::SP,
        rip = const 8 * Registers::PC,
        flags = const 8 * Registers::FLAGS,
        red_zone = const 128,
        // The offset of `sw_reserved.xfeatures` in Linux's `struct _fpstate`.
        features = const 472,
        pkru = const XSAVE_PKRU_BIT,
        // Linux's segment selectors for 64-bit user code.
        user_cs = const 0x33,
        user_ss = const 0x2b,
    )
}
