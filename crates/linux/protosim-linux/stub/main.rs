//! The stub: the executable of a guest's process, which connects it to the simulator.
//!
//! A seccomp filter turns each syscall of the guest into a signal, unless it has been patched to
//! jump here. The handler passes the registers to the simulator, and executes its requests until it
//! may return. The stub knows nothing about threads, files or the meaning of syscalls. gVisor's
//! `systrap` works alike.
//!
//! `setup` has the start of the process, and everything after it happens in `on_signal`. `mailbox`
//! is the memory that is shared with the simulator, and `prefetch` copies a syscall's buffers
//! there. `arch` has the assembly, and `linux` the constants.

#![cfg(native)]
#![no_std]
#![no_main]

#[cfg_attr(target_arch = "aarch64", path = "arch/aarch64/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "arch/x86_64.rs")]
mod arch;
mod linux;
#[expect(dead_code, reason = "some items are for the simulator alone")]
mod mailbox;
mod prefetch;
mod setup;

use arch::{Context, sys};
use linux::*;
use mailbox::{MAILBOX, Mailbox, Semaphore, operation};

/// Makes a real syscall.
///
/// # Safety
///
/// It must not change or unmap memory that the stub uses, and its pointers must be valid.
unsafe fn syscall<const N: usize>(number: u64, args: [u64; N]) -> i64 {
    // SAFETY: the caller vouches for the effect, and the assembly follows the C convention.
    unsafe {
        arch::host_syscall(number, &core::array::from_fn(|index| *args.get(index).unwrap_or(&0)))
    }
}

fn exit(code: u64) -> ! {
    loop {
        // SAFETY: the process ends.
        unsafe { syscall(sys::EXIT_GROUP, [code]) };
    }
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    exit(101)
}

fn mailbox() -> &'static Mailbox {
    // SAFETY: the stub maps a mailbox here before anything else, and never unmaps it. Any bits are
    // valid in it, and all its fields are cells.
    unsafe { &*(MAILBOX as *const Mailbox) }
}

/// Reads the guest's memory. The bytes from the first unreadable one on are zero.
fn read_guest<const N: usize>(address: u64) -> [u8; N] {
    let mut bytes = [0; N];
    // SAFETY: the target is the local array.
    unsafe { arch::copy(bytes.as_mut_ptr() as u64, address, N as u64) };
    bytes
}

fn futex(semaphore: &Semaphore, operation: u64, value: u32) {
    // SAFETY: the word is valid, and neither waiting nor waking changes it.
    unsafe { syscall(sys::FUTEX, [semaphore.futex.as_ptr() as u64, operation, value.into()]) };
}

/// Hands the mailbox back to the simulator. If that has left a resume token, its coroutine then
/// continues right here, which saves a context switch.
fn reply() {
    let mailbox = mailbox();
    // Read this first: after the post, the simulator may already be writing its next request.
    let token = mailbox.resume_token.get();
    // The guest may have left something here that looks like a post.
    mailbox.to_stub.reset();
    if mailbox.to_simulator.post(mailbox.ticket.get() as u32) {
        futex(&mailbox.to_simulator, FUTEX_WAKE, 1);
    }
    arch::host_worker(token);
}

/// The handler of all real signals.
extern "C" fn on_signal(signal: i32, info: &SigInfo, context: &mut Context) {
    // An interrupt is meant for the guest. The simulator repeats it if it has to.
    if signal == SIGALRM && setup::is_on_signal_stack(context.registers[arch::SP]) {
        return;
    }
    if context.skip_faulting_copy() {
        return;
    }
    if let Some(info) = context.intercept(*info) {
        report(&info, context);
        reply();
        serve(context);
        context.load_registers();
    }
    context.resume();
}

/// Sets all fields of a reply, because the guest may have overwritten any of them.
fn report(info: &SigInfo, context: &mut Context) {
    let mailbox = mailbox();
    let signal = info.signal;
    let [error, exception] = context.exception(info);
    context.save_registers(info);
    mailbox::store(
        &mailbox.stop,
        &[signal as u64, info.code as u64, info.address, error, exception],
    );
    mailbox.state_hash.set(if signal == SIGTRAP { hash_state(context) } else { 0 });
    mailbox.vector_size.set(context.vectors().1);
    mailbox.result.set(0);
    prefetch::collect(signal, &context.registers);
}

/// Hashes the top of the stack and the vector registers, where a loop may keep its progress.
fn hash_state(context: &mut Context) -> u64 {
    let stack: [u8; 256] = read_guest(context.registers[arch::SP]);
    let stack = stack.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
    let mix =
        |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    stack.chain(context.vector_words()).fold(0, mix)
}

/// Executes requests until one resumes the guest.
fn serve(context: &mut Context) {
    let (vectors, vector_size) = context.vectors();
    let mailbox = mailbox();
    'turns: loop {
        while mailbox.to_stub.try_wait().is_none() {
            futex(&mailbox.to_stub, FUTEX_WAIT, Semaphore::WAITING);
        }
        for (request, index) in mailbox.requests.iter().zip(0..mailbox.request_count.get()) {
            let [operation, args @ ..] = mailbox::load(request);
            // SAFETY: the simulator has written the request after the guest stopped. It names only
            // the guest's memory and the mailbox's data, and no reference points to either.
            let result = unsafe {
                let data = |at, length| mailbox.data(at, length).map_or(0, |data| data as u64);
                let copy = |to, from, size| if arch::copy(to, from, size) { 0 } else { -EFAULT };
                match (operation, args) {
                    (operation::READ, [at, from, size, ..]) => copy(data(at, size), from, size),
                    (operation::WRITE, [at, to, size, ..]) => copy(to, data(at, size), size),
                    (operation::SAVE_VECTORS, [to, ..]) => copy(to, vectors, vector_size),
                    (operation::LOAD_VECTORS, [0, ..]) => {
                        context.reset_vectors();
                        0
                    }
                    (operation::LOAD_VECTORS, [from, ..]) => {
                        context.replace_vectors(|| copy(vectors, from, vector_size))
                    }
                    (operation::MAP_FILE, [address, size, protection, flags, at, offset]) => {
                        let file = syscall(sys::OPENAT, [AT_FDCWD, data(at, 1), O_RDONLY]);
                        let args = [address, size, protection, flags, file as u64, offset];
                        let result = if file < 0 { file } else { syscall(sys::MMAP, args) };
                        syscall(sys::CLOSE, [file as u64]);
                        result
                    }
                    // With `CLONE_PARENT`, all stubs are children of the simulator.
                    (operation::FORK, [offset, ..]) => {
                        match syscall(sys::CLONE, [CLONE_PARENT_SIGCHLD]) {
                            0 => {
                                setup::map_mailbox(offset);
                                setup::die_with_simulator();
                                continue 'turns;
                            }
                            child => child,
                        }
                    }
                    (operation::FETCH, [address, ..]) => {
                        prefetch::instruction(address);
                        0
                    }
                    (operation::PUBLISH, [address, size, ..]) => {
                        arch::publish(address, size);
                        0
                    }
                    (operation::RESUME, _) => return,
                    _ => syscall(operation, args),
                }
            };
            mailbox.result.set(result as u64);
            if result < 0 {
                mailbox.request_count.set(index);
                break;
            }
        }
        reply();
    }
}
