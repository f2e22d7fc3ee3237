# A flaky test: two threads each check for the last seat, and then book it.
#
# Schedules preempt threads at single instructions, so no compiler may choose them.

        .set SYS_SCHED_YIELD, 24
        .set SYS_CLONE, 56
        .set SYS_EXIT, 60
        .set SYS_EXIT_GROUP, 231
        .set NEW_THREAD, 0x10f00        # CLONE_VM, _FS, _FILES, _SIGHAND and _THREAD

        .text
        .globl _start
        .type _start, @function
_start:
        mov $first_stack, %esp
        mov $SYS_CLONE, %eax
        mov $NEW_THREAD, %edi
        mov $second_stack, %esi
        syscall
        call book
        test %eax, %eax
        jnz join
        movl $1, is_done(%rip)
        mov $SYS_EXIT, %eax
        xor %edi, %edi
        syscall
join:
        mov $SYS_SCHED_YIELD, %eax
        syscall
        cmpl $0, is_done(%rip)
        je join
        mov $SYS_EXIT_GROUP, %eax
        mov seats(%rip), %edi
        neg %edi
        syscall
        .size _start, . - _start

        .type book, @function
book:
        cmpl $0, seats(%rip)
        jle 1f
        lock decl seats(%rip)
1:      ret
        .size book, . - book

        .data
seats:  .quad 1
is_done:
        .quad 0
        .skip 4096
first_stack:
        .skip 4096
second_stack:

        .section .note.GNU-stack, ""
