//! The memory in which the simulator and one stub talk. Both sides compile this file.
//!
//! The two take turns. The simulator fills in [`Request`]s and rings the stub's bell. The stub
//! carries them out, lets the program run if it was asked to, and rings the simulator's bell.

use core::sync::atomic::{AtomicU32, Ordering};

/// The address of the stub's executable. The addresses of programs end 1 MiB before it.
pub(crate) const STUB: u64 = 0x6000_0010_0000;

/// The address of the mailbox in the stub's process.
pub(crate) const MAILBOX: u64 = 0x6000_0100_0000;

/// The distance between mailboxes in their file.
pub(crate) const MAILBOX_SIZE: usize = size_of::<Mailbox>().next_multiple_of(4096);

/// The stub's descriptors of the file with all mailboxes, and of the machine's shared memory.
pub(crate) const MAILBOXES_FD: u64 = 0;
pub(crate) const SHARED_FD: u64 = 1;

/// The number of the call with which the vDSO ends a turn.
pub(crate) const PREEMPT: u64 = 0x7fff;

/// The nanoseconds that a read of a clock takes.
pub(crate) const CLOCK_READ: u64 = 100;

/// The bytes at the instruction pointer that the stub sends with each signal but `SIGSYS`.
pub(crate) const CODE_SIZE: u64 = 4;

/// A binary semaphore on a futex, which makes no call unless the other side sleeps.
#[derive(Debug)]
#[repr(transparent)]
pub(crate) struct Bell(pub(crate) AtomicU32);

impl Bell {
    const RUNG: u32 = 1;
    pub(crate) const AWAITED: u32 = 2;

    /// Returns whether the caller must wake the other side.
    pub(crate) fn ring(&self) -> bool {
        self.0.swap(Self::RUNG, Ordering::AcqRel) == Self::AWAITED
    }

    /// Returns whether the bell has rung. If not, the caller may sleep while it is `AWAITED`.
    pub(crate) fn answer(&self) -> bool {
        let has_rung = self.0.swap(Self::AWAITED, Ordering::AcqRel) == Self::RUNG;
        if has_rung {
            self.0.store(0, Ordering::Relaxed);
        }
        has_rung
    }
}

/// A task for the stub. `at` is an index into [`Letter::data`].
#[derive(Clone, Copy, Debug)]
#[repr(C, u64)]
pub(crate) enum Request {
    /// Makes a real system call.
    Call {
        number: u64,
        args: [u64; 6],
    },
    /// Maps the host's file whose path is the C string at `at`.
    MapFile {
        at: u64,
        address: u64,
        length: u64,
        protection: u64,
        offset: u64,
    },
    Read {
        at: u64,
        address: u64,
        length: u64,
    },
    Write {
        at: u64,
        address: u64,
        length: u64,
    },
    SaveVectors {
        address: u64,
    },
    /// The address 0 resets the registers.
    LoadVectors {
        address: u64,
    },
    /// Forks. The child gets the mailbox at this offset of their file.
    Fork {
        mailbox: u64,
    },
    /// Lets the program run. It is the last request.
    Resume,
}

/// Memory of the program that the stub has copied to [`Letter::data`] without being asked.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Excerpt {
    pub(crate) address: u64,
    pub(crate) length: u64,
    pub(crate) at: u64,
}

/// Why the program has stopped.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Stop {
    /// The real signal, with its `si_code` and `si_addr`.
    pub(crate) signal: i32,
    pub(crate) code: i32,
    pub(crate) address: u64,
    /// The error code and the number of the exception.
    pub(crate) exception: [u64; 2],
    /// After a single step, a hash of the SSE registers and the top of the stack.
    pub(crate) state: u64,
}

/// What the first stub tells about itself.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Greeting {
    /// The addresses of `clock_gettime`, `gettimeofday` and `time`.
    pub(crate) vdso: [u64; 3],
    /// The size of the vector registers in a signal frame.
    pub(crate) vector_size: u64,
    /// 1 if `cpuid` raises a signal.
    pub(crate) traps_cpuid: u64,
}

/// The part of a mailbox that belongs to the side whose turn it is.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Letter {
    pub(crate) registers: [u64; 20],
    pub(crate) monotonic: u64,
    pub(crate) realtime: u64,
    pub(crate) clock_reads: u64,
    pub(crate) stop: Stop,
    /// The result of the last request that was carried out: a negative `errno` ends the list.
    pub(crate) result: i64,
    pub(crate) request_count: u64,
    pub(crate) excerpt_count: u64,
    pub(crate) greeting: Greeting,
    pub(crate) excerpts: [Excerpt; 12],
    pub(crate) requests: [Request; 32],
    /// Excerpts use the first half, and requests the second.
    pub(crate) data: [u8; 1 << 18],
}

/// The index of the second half of [`Letter::data`].
pub(crate) const REQUEST_DATA: usize = 1 << 17;

#[derive(Debug)]
#[repr(C)]
pub(crate) struct Mailbox {
    pub(crate) stub_bell: Bell,
    pub(crate) simulator_bell: Bell,
    pub(crate) letter: Letter,
}
