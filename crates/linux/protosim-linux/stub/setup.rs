//! Sets up the first stub of a machine: it maps its mailbox, empties its address space, catches all
//! faults, and installs the seccomp filter. All other stubs are forks of it.
//!
//! The entry point calls `start`, which ends with a trapped syscall. That enters the signal
//! handler, which sends the first reply and waits for requests.

use core::sync::atomic::{AtomicU64, Ordering};

use crate::arch::{self, sys};
use crate::linux::*;
use crate::mailbox::{CODE_FD, MAILBOX, MAILBOX_SIZE, MAILBOXES_FD, SIGNAL_STACK_SIZE, STUB};
use crate::{exit, mailbox, reply, syscall};

/// Only its address is ever taken.
#[repr(C, align(64))]
pub(crate) struct Stack<const SIZE: usize>([u8; SIZE]);

pub(crate) const FIRST_STACK_SIZE: usize = 1 << 13;
pub(crate) static mut FIRST_STACK: Stack<FIRST_STACK_SIZE> = Stack([0; _]);

pub(crate) static mut SIGNAL_STACK: Stack<SIGNAL_STACK_SIZE> = Stack([0; _]);

/// The simulator's process ID.
static SIMULATOR: AtomicU64 = AtomicU64::new(0);

pub(crate) fn is_on_signal_stack(pointer: u64) -> bool {
    pointer.wrapping_sub(&raw const SIGNAL_STACK as u64) < SIGNAL_STACK_SIZE as u64
}

pub(crate) fn map_mailbox(offset: u64) {
    let args = [MAILBOX, MAILBOX_SIZE, PROT_READ_WRITE, MAP_SHARED_FIXED, MAILBOXES_FD, offset];
    // SAFETY: this replaces at most another mailbox, which is like a write to all its cells.
    if unsafe { syscall(sys::MMAP, args) } < 0 {
        exit(1);
    }
}

/// Linux kills this process when the simulator's thread ends, even by `kill -9`.
pub(crate) fn die_with_simulator() {
    // SAFETY: these have no pointers.
    let parent = unsafe {
        syscall(sys::PRCTL, [PR_SET_PDEATHSIG, SIGKILL as u64]);
        syscall(sys::GETPPID, [])
    };
    // The simulator may have died before the request above.
    if parent as u64 != SIMULATOR.load(Ordering::Relaxed) {
        exit(1);
    }
}

/// Tells the simulator about a refused syscall, and exits.
fn require(result: i64) {
    if result < 0 {
        mailbox().result.set(result as u64);
        reply();
        exit(1);
    }
}

pub(crate) extern "C" fn start() -> ! {
    // The simulator passes the mailbox's offset as the position of the file.
    // SAFETY: the call has no pointers.
    map_mailbox(unsafe { syscall(sys::LSEEK, [MAILBOXES_FD, 0, SEEK_CUR]) } as u64);
    SIMULATOR.store(mailbox().result.get(), Ordering::Relaxed);
    die_with_simulator();
    let end = MAILBOX + MAILBOX_SIZE;
    // SAFETY: Linux only reads through the pointers. The stub's executable has its stacks, and it
    // stays mapped, like the mailbox.
    unsafe {
        syscall(sys::PRCTL, [PR_SET_NAME, c"protosim-guest".as_ptr() as u64]);
        syscall(sys::CLOSE_RANGE, [CODE_FD + 1, u32::MAX.into()]);
        syscall(sys::SETRLIMIT, [RLIMIT_CORE, [0u64; 2].as_ptr() as u64]);
        // The first stack and the vDSO of Linux have random addresses, and the latter the real
        // time.
        syscall(sys::MUNMAP, [0, STUB]);
        syscall(sys::MUNMAP, [end, arch::USER_SPACE_END - end]);
    }
    catch_signals();
    require(arch::prepare_cpu());
    install_filter();
    arch::enter_handler()
}

/// No signal is ever blocked.
fn catch_signals() {
    const SIGSET_SIZE: u64 = 8;
    let stack = [&raw const SIGNAL_STACK as u64, 0, SIGNAL_STACK_SIZE as u64];
    let [handler, restorer] =
        [arch::handler, arch::sigreturn].map(|function| function as *const () as u64);
    let action = [handler, SA_SIGINFO_RESTORER_ONSTACK_NODEFER, restorer, 0];
    // SAFETY: the arrays have the layouts of `stack_t`, `sigaction` and `sigset_t`, and the handler
    // has the signature for `SA_SIGINFO`.
    unsafe {
        require(syscall(sys::SIGALTSTACK, [stack.as_ptr() as u64]));
        for signal in [SIGILL, SIGTRAP, SIGBUS, SIGFPE, SIGSEGV, SIGALRM, SIGSYS] {
            require(syscall(
                sys::SIGACTION,
                [signal as u64, action.as_ptr() as u64, 0, SIGSET_SIZE],
            ));
        }
        require(syscall(sys::SIGPROCMASK, [SIG_SETMASK, [0u64].as_ptr() as u64, 0, SIGSET_SIZE]));
    }
}

/// An instruction of classic BPF, `struct sock_filter`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Bpf {
    code: u16,
    skip_if_true: u8,
    skip_if_false: u8,
    constant: u32,
}

impl Bpf {
    const LOAD_WORD: u16 = 0x20;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;

    const fn statement(code: u16, constant: u32) -> Self {
        Self { code, skip_if_true: 0, skip_if_false: 0, constant }
    }
}

/// Only the stub's own syscall instruction, the *gate*, reaches Linux, and only with syscalls that
/// change nothing outside the stubs.
fn install_filter() {
    // Offsets in `seccomp_data`.
    const NUMBER: u32 = 0;
    const ARCH: u32 = 4;
    const IP: u32 = 8;
    const ARGS: u32 = 16;
    const ALLOW: Bpf = Bpf::statement(Bpf::RETURN, 0x7fff_0000);
    const TRAP: Bpf = Bpf::statement(Bpf::RETURN, 0x0003_0000);
    let load = |offset| Bpf::statement(Bpf::LOAD_WORD, offset);
    let skip = |value: u64, skip_if_true, skip_if_false| Bpf {
        code: Bpf::JUMP_IF_EQUAL,
        skip_if_true,
        skip_if_false,
        constant: value as u32,
    };

    // Each rule has three instructions, so that they fit into one array. For another syscall,
    // `argument` skips its own load and the `must_be` that follows it.
    let demand = |offset, value| [load(offset), skip(value, 1, 0), TRAP];
    let allow = |number| [load(NUMBER), skip(number, 0, 1), ALLOW];
    let argument = |number, index: u32| [load(NUMBER), skip(number, 0, 4), load(ARGS + 8 * index)];
    let must_be = |value| [skip(value, 0, 1), ALLOW, TRAP];
    let gate = arch::after_gate as *const () as u64;
    let filter = [
        demand(IP, gate),
        demand(IP + 4, gate >> 32),
        demand(ARCH, arch::AUDIT_ARCH.into()),
        allow(sys::FUTEX),
        allow(sys::SIGRETURN),
        allow(sys::MMAP),
        allow(sys::MUNMAP),
        allow(sys::MPROTECT),
        allow(sys::PKEY_MPROTECT),
        allow(sys::MADVISE),
        allow(sys::MREMAP),
        allow(sys::CLOSE),
        allow(sys::GETPPID),
        allow(sys::EXIT_GROUP),
        argument(sys::OPENAT, 2),
        must_be(O_RDONLY),
        argument(sys::PWRITE, 0),
        must_be(CODE_FD),
        argument(sys::CLONE, 0),
        must_be(CLONE_PARENT_SIGCHLD),
        argument(sys::PRCTL, 0),
        must_be(PR_SET_PDEATHSIG),
        [TRAP; 3],
    ];
    let program = [filter.as_flattened().len() as u64, filter.as_ptr() as u64];

    // The flag keeps Linux from slowing the process down with mitigations meant for sandboxes.
    let args = [SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, program.as_ptr() as u64];
    // SAFETY: `program` has the layout of `sock_fprog`, and Linux only reads it.
    unsafe {
        require(syscall(sys::PRCTL, [PR_SET_NO_NEW_PRIVS, 1]));
        require(syscall(sys::SECCOMP, args));
    }
}
