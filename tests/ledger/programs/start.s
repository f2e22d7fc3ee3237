# The entry point and the system calls of guest.c.

        .text
        .globl _start
_start:
        lea 8(%rsp), %rdi
        call run

# long sys(number, a, b, c, d, e)
#
# Stalls choose system calls by their address and stack pointer. The compiler must affect neither,
# so this section has a fixed address, and the stack pointer is zero during the call.
        .section .fixed, "ax"
        .globl sys
sys:
        mov %rdi, %rax
        mov %rsi, %rdi
        mov %rdx, %rsi
        mov %rcx, %rdx
        mov %r8, %r10
        mov %r9, %r8
        mov %rsp, %r9
        xor %esp, %esp
        syscall
        mov %r9, %rsp
        ret

        .section .note.GNU-stack, ""
