//! The assembly of migrating workers: switches of stacks, faults, and the part of libc they need.

use std::arch::{asm, naked_asm};

use nix::libc;
use protosim_kernel::platform::Registers;

use crate::native::mailbox::KEYS_FEATURE;

#[inline]
pub(super) fn stack_pointer() -> u64 {
    let pointer;
    // SAFETY: this only reads a register.
    unsafe { asm!("mov {}, rsp", out(reg) pointer, options(nomem, nostack, preserves_flags)) };
    pointer
}

/// Stores the stack pointer at `from`, and returns from the call that has stored `to`.
///
/// # Safety
///
/// That call must not have returned yet.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn switch(from: *mut u64, to: u64) {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15",
        "mov [rdi], rsp; mov rsp, rsi",
        "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp; ret",
    )
}

/// Returns a stack pointer at which [`switch`] calls `body`.
///
/// # Safety
///
/// The memory before the aligned `end` must be free for a stack, and `body` must never return.
pub(super) unsafe fn prepare(end: u64, body: *mut &mut dyn FnMut()) -> u64 {
    extern "C" fn run(body: &mut &mut dyn FnMut()) {
        body();
    }
    #[unsafe(naked)]
    extern "C" fn start() {
        naked_asm!("mov rdi, r15; jmp {}", sym run)
    }
    // The last word is the return address of `run`, which ends backtraces.
    let frame = [body as u64, 0, 0, 0, 0, 0, start as *const () as u64, 0];
    let pointer = end - size_of_val(&frame) as u64;
    // SAFETY: the caller vouches for the memory.
    unsafe { (pointer as *mut [u64; 8]).write(frame) };
    pointer
}

/// Copies the registers of a signal frame to the worker's stack, goes home, and loads them there.
///
/// # Safety
///
/// They must be those of a worker, with `size` bytes of `xsave`.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn on_fault(registers: &[u64; 18], vectors: u64, size: u64) -> ! {
    naked_asm!(
        "mov r8, rdi; mov rbx, [r8 + {rsp}]; sub rbx, {red_zone}; sub rbx, rdx; and rbx, -64",
        "mov rsp, rbx; mov rdi, rbx; mov rcx, rdx; rep movsb",
        "push {user_ss}; push [r8 + {rsp}]; push [r8 + {flags}]; push {user_cs}; push [r8 + {rip}]",
        "mov ecx, {rsp}",
        "2: sub ecx, 8; push [r8 + rcx]; jnz 2b",
        "call {after_fault}",
        "mov eax, [rbx + {features}]; mov edx, [rbx + {features} + 4]; btr eax, {keys}; xrstor64 [rbx]",
        "pop r8; pop r9; pop r10; pop r11; pop r12; pop r13; pop r14; pop r15",
        "pop rdi; pop rsi; pop rbp; pop rbx; pop rdx; pop rax; pop rcx; iretq",
        after_fault = sym super::after_fault,
        rsp = const 8 * Registers::SP,
        rip = const 8 * Registers::PC,
        flags = const 8 * Registers::FLAGS,
        red_zone = const 128,
        features = const 472,
        keys = const KEYS_FEATURE,
        user_cs = const 0x33,
        user_ss = const 0x2b,
    )
}

/// # Safety
///
/// That of `memmove`.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn copy(to: u64, from: u64, size: u64) -> u64 {
    naked_asm!(
        "mov rax, rdi; cmp rdx, 16; jb 5f",
        // Both ends are loaded first and stored last, so the loops may leave a rest.
        "movups xmm0, [rsi]; movups xmm1, [rsi + rdx - 16]; cmp rdx, 32; jbe 4f",
        "mov rcx, rdi; sub rcx, rsi; cmp rcx, rdx; jb 3f",
        "mov ecx, 16; lea r8, [rdx - 32]; cmp rdx, 48; jb 23f",
        "2: vmovups ymm2, [rsi + rcx]; vmovups [rdi + rcx], ymm2; add rcx, 32; cmp rcx, r8; jbe 2b",
        "vzeroupper; add r8, 16; cmp rcx, r8; jae 4f",
        "23: movups xmm2, [rsi + rcx]; movups [rdi + rcx], xmm2; jmp 4f",
        "3: lea rcx, [rdx - 32]",
        "32: movups xmm2, [rsi + rcx]; movups [rdi + rcx], xmm2; sub rcx, 16; ja 32b",
        "4: movups [rdi], xmm0; movups [rdi + rdx - 16], xmm1; ret",
        "5: cmp edx, 8; jb 6f",
        "mov rcx, [rsi]; mov r8, [rsi + rdx - 8]; mov [rdi], rcx; mov [rdi + rdx - 8], r8; ret",
        "6: cmp edx, 4; jb 7f",
        "mov ecx, [rsi]; mov r8d, [rsi + rdx - 4]; mov [rdi], ecx; mov [rdi + rdx - 4], r8d; ret",
        "7: test edx, edx; jz 8f; mov r9d, edx; shr r9d, 1",
        "mov cl, [rsi]; mov r8b, [rsi + r9]; mov sil, [rsi + rdx - 1]",
        "mov [rdi], cl; mov [rdi + r9], r8b; mov [rdi + rdx - 1], sil",
        "8: ret",
    )
}

/// # Safety
///
/// That of `memset`.
#[unsafe(naked)]
unsafe extern "C" fn fill(to: u64, byte: i32, size: u64) -> u64 {
    naked_asm!("mov r8, rdi; mov eax, esi; mov rcx, rdx; rep stosb; mov rax, r8; ret")
}

/// # Safety
///
/// That of `memcmp`.
#[unsafe(naked)]
unsafe extern "C" fn compare(one: u64, other: u64, size: u64) -> i32 {
    naked_asm!(
        "2: cmp rdx, 8; jb 3f; mov rax, [rdi]; mov rcx, [rsi]; cmp rax, rcx; jne 5f",
        "add rdi, 8; add rsi, 8; sub rdx, 8; jmp 2b",
        "3: xor eax, eax; sub edx, 1; jb 4f",
        "movzx eax, byte ptr [rdi]; movzx ecx, byte ptr [rsi]; inc rdi; inc rsi; sub eax, ecx; jz 3b",
        "4: ret",
        "5: bswap rax; bswap rcx; cmp rax, rcx; sbb eax, eax; or eax, 1; ret",
    )
}

/// The addresses of functions of libc, each with that of its stand-in.
pub(super) fn replacements() -> [(u64, u64); 4] {
    let pairs = [
        (libc::memcpy as *const (), copy as *const ()),
        (libc::memmove as *const (), copy as *const ()),
        (libc::memset as *const (), fill as *const ()),
        // `bcmp` is another name for this.
        (libc::memcmp as *const (), compare as *const ()),
    ];
    pairs.map(|(old, new)| (old as u64, new as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stand_ins_agree_with_libc() {
        let original: [u8; 256] = std::array::from_fn(|index| index as u8);
        for (size, to) in (0..=120).flat_map(|size| (0..136).map(move |to| (size, to))) {
            let (mut ours, mut theirs) = (original, original);
            let start = ours.as_mut_ptr() as u64;
            theirs.copy_within(68..68 + size, to);
            // SAFETY: all ranges are within the arrays.
            unsafe {
                assert_eq!(copy(start + to as u64, start + 68, size as u64), start + to as u64);
                assert_eq!(ours, theirs, "{size} bytes to {to}");
                let order = compare(start, original.as_ptr() as u64, size as u64);
                assert_eq!(order.cmp(&0), theirs[..size].cmp(&original[..size]));
                fill(start + to as u64, 7, size as u64);
            }
            theirs[to..][..size].fill(7);
            assert_eq!(ours, theirs);
        }
    }
}
