//! Replacements for the functions of libc that the compiler calls everywhere.
//!
//! To save context switches, the simulator's code also runs inside the processes of simulated
//! programs. Its libc is not mapped there, so each such call would fault, and execution would have
//! to move back to the simulator's own thread. The copy of the executable that those processes map
//! therefore calls these functions, through its global offset table.
//!
//! They are in assembly because the compiler would turn a loop in Rust into a call of the same
//! function. Arguments arrive in `rdi`, `rsi` and `rdx`.

#![expect(clippy::too_many_lines, reason = "each instruction has its own line")]

use std::arch::naked_asm;

use nix::libc;

/// # Safety
///
/// As for `memmove`. The CPU must have AVX.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn memmove(to: u64, from: u64, size: u64) -> u64 {
    naked_asm!(
        "mov rax, rdi", // the result is `to`
        "cmp rdx, 16",
        "jb 5f",
        // 16 bytes or more. Both ends are loaded first and stored last, so the loops need not
        // handle a remainder.
        "movups xmm0, [rsi]",            // the head
        "movups xmm1, [rsi + rdx - 16]", // the tail
        "cmp rdx, 32",
        "jbe 4f", // these two cover everything
        "mov rcx, rdi",
        "sub rcx, rsi",
        "cmp rcx, rdx",
        "jb 3f", // `to` is within the source
        // Copy the middle forwards.
        "mov ecx, 16",        // rcx = the next offset
        "lea r8, [rdx - 32]", // r8 = the last offset at which 32 bytes fit
        "cmp rdx, 48",
        "jb 23f", // not even one round fits
        "2:",
        "vmovups ymm2, [rsi + rcx]",
        "vmovups [rdi + rcx], ymm2",
        "add rcx, 32",
        "cmp rcx, r8",
        "jbe 2b",
        "vzeroupper", // dirty upper halves slow down SSE code
        "add r8, 16", // r8 = the offset of the tail
        "cmp rcx, r8",
        "jae 4f",
        "23:", // at most 16 bytes remain before the tail
        "movups xmm2, [rsi + rcx]",
        "movups [rdi + rcx], xmm2",
        "jmp 4f",
        // Copy the middle backwards, so that no byte is overwritten before it is read.
        "3:",
        "lea rcx, [rdx - 32]", // the 16 bytes before the tail
        "32:",
        "movups xmm2, [rsi + rcx]",
        "movups [rdi + rcx], xmm2",
        "sub rcx, 16",
        "ja 32b", // until the head covers the rest
        // Store the head and the tail.
        "4:",
        "movups [rdi], xmm0",
        "movups [rdi + rdx - 16], xmm1",
        "ret",
        // 8 to 15 bytes: two words that overlap.
        "5:",
        "cmp edx, 8",
        "jb 6f",
        "mov rcx, [rsi]",
        "mov r8, [rsi + rdx - 8]",
        "mov [rdi], rcx",
        "mov [rdi + rdx - 8], r8",
        "ret",
        // 4 to 7 bytes: the same with 32 bits.
        "6:",
        "cmp edx, 4",
        "jb 7f",
        "mov ecx, [rsi]",
        "mov r8d, [rsi + rdx - 4]",
        "mov [rdi], ecx",
        "mov [rdi + rdx - 4], r8d",
        "ret",
        // Up to 3 bytes: the first, the middle and the last one, which may coincide.
        "7:",
        "test edx, edx",
        "jz 8f",
        "mov r9d, edx",
        "shr r9d, 1", // r9 = the offset of the middle
        "mov cl, [rsi]",
        "mov r8b, [rsi + r9]",
        "mov sil, [rsi + rdx - 1]",
        "mov [rdi], cl",
        "mov [rdi + r9], r8b",
        "mov [rdi + rdx - 1], sil",
        "8:",
        "ret",
    )
}

/// # Safety
///
/// As for `memset`.
#[unsafe(naked)]
unsafe extern "C" fn memset(to: u64, byte: i32, size: u64) -> u64 {
    naked_asm!(
        "mov r8, rdi", // STOSB advances rdi
        "mov eax, esi",
        "mov rcx, rdx",
        "rep stosb",   // stores al, rcx times
        "mov rax, r8", // the result is `to`
        "ret",
    )
}

/// # Safety
///
/// As for `memcmp`.
#[unsafe(naked)]
unsafe extern "C" fn memcmp(left: u64, right: u64, size: u64) -> i32 {
    naked_asm!(
        // Compare whole words.
        "2:",
        "cmp rdx, 8",
        "jb 3f",
        "mov rax, [rdi]",
        "mov rcx, [rsi]",
        "cmp rax, rcx",
        "jne 5f",
        "add rdi, 8",
        "add rsi, 8",
        "sub rdx, 8",
        "jmp 2b",
        // Compare the remaining bytes.
        "3:",
        "xor eax, eax",
        "sub edx, 1",
        "jb 4f", // none is left, so both are equal
        "movzx eax, byte ptr [rdi]",
        "movzx ecx, byte ptr [rsi]",
        "inc rdi",
        "inc rsi",
        "sub eax, ecx", // the result, unless it is zero
        "jz 3b",
        "4:",
        "ret",
        // Two words differ.
        "5:",
        "bswap rax", // make the first byte the most significant one
        "bswap rcx",
        "cmp rax, rcx",
        "sbb eax, eax", // -1 if the left one is less, or else 0
        "or eax, 1",    // -1 or 1
        "ret",
    )
}

/// The addresses of two equivalent functions.
pub(super) struct Replacement {
    pub(super) libc: u64,
    pub(super) ours: u64,
}

pub(super) fn replacements() -> [Replacement; 4] {
    let replace =
        |libc: *const (), ours: *const ()| Replacement { libc: libc as u64, ours: ours as u64 };
    [
        replace(libc::memcpy as *const (), memmove as *const ()),
        replace(libc::memmove as *const (), memmove as *const ()),
        replace(libc::memset as *const (), memset as *const ()),
        // `bcmp` is another name for this.
        replace(libc::memcmp as *const (), memcmp as *const ()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_agree_with_libc() {
        let original: [u8; 256] = std::array::from_fn(|index| index as u8);
        for (size, to) in (0..=120).flat_map(|size| (0..136).map(move |to| (size, to))) {
            let mut ours = original;
            let mut theirs = original;
            let start = ours.as_mut_ptr() as u64;
            theirs.copy_within(68..68 + size, to);
            // SAFETY: all ranges are within the arrays.
            unsafe {
                assert_eq!(memmove(start + to as u64, start + 68, size as u64), start + to as u64);
                assert_eq!(ours, theirs, "{size} bytes to {to}");
                let order = memcmp(start, original.as_ptr() as u64, size as u64);
                assert_eq!(order.cmp(&0), theirs[..size].cmp(&original[..size]));
                memset(start + to as u64, 7, size as u64);
            }
            theirs[to..][..size].fill(7);
            assert_eq!(ours, theirs);
        }
    }
}
