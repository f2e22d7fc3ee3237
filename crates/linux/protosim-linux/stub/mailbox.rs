//! The memory through which the simulator and one stub communicate. Both sides compile this file.
//!
//! The two take turns. The simulator fills in requests and posts the stub's semaphore. The stub
//! executes them, lets the guest run if it was asked to, and posts the simulator's semaphore.
//!
//! A wild pointer of the guest can reach all of this. So both sides use only shared references, any
//! bits are valid in every field, and the simulator checks each value before it acts on it.

#[path = "semaphore.rs"]
mod semaphore;

use core::cell::UnsafeCell;
use core::sync::atomic::{self, AtomicU64, Ordering};

pub(crate) use self::semaphore::Semaphore;

/// The address of the stub's executable, in a range that the guest cannot map.
pub(crate) const STUB: u64 = 0x5550_0008_0000;

/// The addresses of the functions of the vDSO. They end up in the guest's registers, and so in
/// trace hashes, which must not depend on the linker.
pub(crate) const GETTIMEOFDAY: u64 = 0x5550_0010_1de0;
pub(crate) const CLOCK_GETTIME: u64 = 0x5550_0010_1e80;
pub(crate) const TIME_OR_SIGRETURN: u64 = 0x5550_0010_2030;

/// Where a patched system call jumps to. It leaves the guest's stack within [`CODE_SIZE`] bytes.
pub(crate) const DIRECT_CALL: u64 = 0x5550_0010_2100;

/// The address of the mailbox in the stub's process.
pub(crate) const MAILBOX: u64 = 0x5550_0100_0000;

/// The memory of migrating workers, and its protection key. It begins with the addresses of the
/// simulator's two entry points, `on_reply` and `on_fault`.
pub(crate) const ARENA: u64 = 0x6900_0000_0000;
pub(crate) const ARENA_KEY: u64 = 1;

/// The bit of PKRU, the register with the rights to all protection keys, in the mask of `xrstor`.
pub(crate) const XSAVE_PKRU_BIT: u32 = 9;

/// The upper 24 bits of each [`Mailbox::resume_token`].
pub(crate) const TOKEN_TAG: u64 = 0xa7_3c5e;
pub(crate) const TOKEN_TAG_SHIFT: u32 = 40;

pub(crate) const SIGNAL_STACK_SIZE: usize = 1 << 16;

pub(crate) const PAGE: u64 = 4096;

/// The distance between mailboxes in their file.
pub(crate) const MAILBOX_SIZE: u64 = (size_of::<Mailbox>() as u64).next_multiple_of(PAGE);

/// The stub's descriptors of all mailboxes, of the machine's shared memory, and of patched code.
pub(crate) const MAILBOXES_FD: u64 = 0;
pub(crate) const SHARED_FD: u64 = 1;
pub(crate) const CODE_FD: u64 = 2;

/// The number of the syscall with which the vDSO ends a turn.
pub(crate) const PREEMPT: u64 = 0x7fff;

/// The nanoseconds that a read of a clock takes.
pub(crate) const CLOCK_READ: u64 = 2000;

const IS_ARM: bool = cfg!(target_arch = "aarch64");
const REGISTERS: usize = if IS_ARM { 35 } else { 20 };

/// With this bit among its flags, a guest stops with `SIGTRAP` after one instruction.
pub(crate) const STEP_FLAG: u64 = if IS_ARM { 1 << 21 } else { 1 << 8 };

/// Enough bytes for the longest instruction.
pub(crate) const CODE_SIZE: usize = 16;

/// The size of each half of [`Mailbox::data`].
pub(crate) const DATA_HALF: usize = 1 << 17;

/// A request is a real syscall or one of these operations, followed by six arguments. An argument
/// `at` is an offset in [`Mailbox::data`].
pub(crate) mod operation {
    /// `(at, address, length)`: copies out of the guest's memory.
    pub(crate) const READ: u64 = 1 << 32;
    /// `(at, address, length)`: copies into the guest's memory.
    pub(crate) const WRITE: u64 = READ + 1;
    /// Like `mmap`, with the `at` of a host's path instead of the descriptor.
    pub(crate) const MAP_FILE: u64 = READ + 2;
    /// `(address)`: stores the vector registers.
    pub(crate) const SAVE_VECTORS: u64 = READ + 3;
    /// `(address)`: loads the vector registers. A null address resets them.
    pub(crate) const LOAD_VECTORS: u64 = READ + 4;
    /// `(offset)`: forks. The child gets the mailbox at this offset of their file.
    pub(crate) const FORK: u64 = READ + 5;
    /// Lets the guest run. It is the last request.
    pub(crate) const RESUME: u64 = READ + 6;
    /// `(address)`: copies an instruction into the mailbox.
    pub(crate) const FETCH: u64 = READ + 7;
    /// `(address, length)`: lets the CPU execute code that has just been written.
    pub(crate) const PUBLISH: u64 = READ + 8;
}

/// The address of the [`PrefetchTable`], in the pages after the vDSO.
pub(crate) const PREFETCH_TABLE: u64 = 0x5550_0000_1000;

/// A [`prefetch_rule`] and its size for each argument of each syscall.
pub(crate) type PrefetchTable = [[[u16; 2]; 6]; 512];

/// What the stub prefetches for an argument. The kernel's `Argument` describes each.
pub(crate) mod prefetch_rule {
    pub(crate) const PATH: u16 = 1;
    pub(crate) const STRUCT: u16 = 2;
    pub(crate) const ARRAY: u16 = 3;
    pub(crate) const GATHER: u16 = 4;
    pub(crate) const SENT_MESSAGE: u16 = 5;
    pub(crate) const RECEIVED_MESSAGE: u16 = 6;
    pub(crate) const STACK: u16 = 7;
}

/// A number in shared memory. The semaphores order all accesses.
#[derive(Debug)]
#[repr(transparent)]
pub(crate) struct Word(AtomicU64);

impl Word {
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}

pub(crate) fn load<const N: usize>(words: &[Word; N]) -> [u64; N] {
    words.each_ref().map(Word::get)
}

pub(crate) fn store(words: &[Word], values: &[u64]) {
    for (word, value) in words.iter().zip(values) {
        word.set(*value);
    }
}

/// The clocks of a turn. Only `reads_left` moves them, so no signal can interrupt that halfway.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Clock {
    /// The readings in nanoseconds when no reads are left.
    pub(crate) last_monotonic: Word,
    pub(crate) last_realtime: Word,
    /// How often the guest may still read a clock before it must enter the simulated kernel.
    pub(crate) reads_left: Word,
    /// How many reads were of the wall clock.
    pub(crate) wall_reads: Word,
}

#[derive(Debug)]
#[repr(C)]
pub(crate) struct Mailbox {
    pub(crate) to_stub: Semaphore,
    pub(crate) to_simulator: Semaphore,
    pub(crate) registers: [Word; REGISTERS],
    pub(crate) clock: Clock,
    /// The stub posts its reply with this ticket. Any other one shows that the guest has written
    /// here, or to the semaphore.
    pub(crate) ticket: Word,
    /// Lets the stub resume the worker after its reply. Zero if the worker waits on its own thread.
    pub(crate) resume_token: Word,
    /// The signal that has stopped the guest, its `si_code` and `si_addr`, and the details of
    /// the exception.
    pub(crate) stop: [Word; 5],
    /// After a single step, a hash of the vector registers and the top of the stack.
    pub(crate) state_hash: Word,
    /// The result of the last request. The first one that fails ends the list, and becomes its
    /// length. The first stub finds the simulator's process ID here.
    pub(crate) result: Word,
    pub(crate) request_count: Word,
    pub(crate) prefetch_count: Word,
    /// The size of the vector registers.
    pub(crate) vector_size: Word,
    /// The bytes at the instruction pointer, after each signal but `SIGSYS`.
    pub(crate) instruction: [Word; CODE_SIZE / 8],
    /// The `(at, address, length)` of memory that the stub has copied without being asked.
    pub(crate) prefetched: [[Word; 3]; 12],
    pub(crate) requests: [[Word; 7]; 32],
    /// Prefetched memory uses the first half, and requests the second.
    data: UnsafeCell<[u8; 2 * DATA_HALF]>,
}

impl Mailbox {
    /// The address of the data in the stub's process.
    pub(crate) const DATA: u64 = MAILBOX + core::mem::offset_of!(Self, data) as u64;

    pub(crate) fn instruction(&self) -> [u8; CODE_SIZE] {
        let [low, high] = load(&self.instruction).map(u128::from);
        (high << 64 | low).to_le_bytes()
    }

    /// A pointer to `length` bytes of the data, unless they are out of bounds.
    pub(crate) fn data(&self, at: u64, length: u64) -> Option<*mut u8> {
        let is_inside = at.checked_add(length)? <= 2 * DATA_HALF as u64;
        is_inside.then(|| self.data.get().cast::<u8>().wrapping_add(at as usize))
    }
}
