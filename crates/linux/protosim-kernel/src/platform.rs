//! What the kernel needs of a real computer: address spaces that execute instructions, memory that
//! they share, and a read-only view of the host's files.
//!
//! The kernel does no I/O, and calls a [`Platform`] for all of this. `protosim-linux` implements
//! the trait with real processes. The kernel runs a thread for one [`Turn`] at a time, which ends
//! with a [`Trap`].
//!
//! The submodule `places` has the types for code locations at which faults stop a thread, and
//! `probe` those for a debugger's breakpoints.

mod places;
mod probe;
mod runtime;

use std::fmt::Debug;
use std::ops::Range;

pub use self::places::{Activation, Frame, Location, PlaceId, SurveyedThread, Tripwire};
pub use self::probe::{Access, Breakpoints, Pace, Probe};
pub use self::runtime::{Dispatches, Runtime};
pub use crate::abi::vdso_image;
pub use crate::arch::{ELF_MACHINE, MACHINE, Registers};
use crate::clock::Clocks;
use crate::random::Seed;
pub use crate::syscalls::{Argument, arguments};

/// Programs get addresses below this one.
pub const ADDRESS_END: u64 = 0x7fff_ffff_f000;

/// The addresses that belong to the platform.
///
/// Sanitizers claim most of the address space for themselves. All of them leave the range from
/// `0x5500_0000_0000` to `0x5680_0000_0000` to the program, so it holds everything that has no
/// fixed address. From the bottom, these are mappings, this range, the executable and the stack.
pub const RESERVED: Range<u64> = 0x5550_0000_0000..0x5552_0000_0000;

/// The address of the platform's vDSO in each address space.
pub const VDSO: u64 = RESERVED.start;

/// Where the platform has the functions of the vDSO: `clock_gettime`, `gettimeofday`, and `time` on
/// x86-64 or `rt_sigreturn` on ARM64.
pub const VDSO_FUNCTIONS: [u64; 3] = [VDSO + 0x10_1e80, VDSO + 0x10_1de0, VDSO + 0x10_2030];

/// The address of a private region in each address space, where the kernel keeps the vector
/// registers of threads that are not running.
pub const VECTOR_AREAS: Range<u64> = VDSO + (1 << 32)..VDSO + (1 << 32) + (1 << 27);

/// The size of a machine's shared memory, in bytes.
pub const SHARED_SIZE: u64 = 1 << 62;

/// Identifies an address space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u32);

/// The inputs of a turn: the instructions that a thread executes between two entries into the
/// kernel.
#[derive(Clone, Debug, Hash)]
pub struct Turn {
    /// The clocks. Each read advances both by [`Turn::CLOCK_READ`].
    pub clocks: Clocks,
    /// The number of clock reads after which the thread returns with [`Trap::Preempted`].
    pub clock_reads: u32,
    /// How many reads so far were of the wall clock.
    pub wall_clock_reads: u8,
    /// Whether the platform wants to look for a spin loop at once. The kernel keeps this from one
    /// turn of a thread to the next.
    pub may_spin: bool,
    /// The breakpoints at which the turn may end.
    pub tripwires: Vec<Tripwire>,
    /// Whether the last turn ended at a tripwire, which the first instruction must not hit again.
    pub is_resuming: bool,
    /// The thread, if the platform should sample its uses of memory.
    pub surveyed: Option<SurveyedThread>,
    /// The state of [`Turn::draw`].
    pub(crate) seed: Seed,
}

impl Turn {
    /// The nanoseconds that it takes to read a clock.
    ///
    /// Computing takes no time, so a loop that calibrates itself multiplies its work until the
    /// reads alone fill its period. Runtimes such as .NET measure periods of 1 to 10 µs.
    pub const CLOCK_READ: u64 = 2000;

    /// The most reads of clocks in one turn.
    pub(crate) const CLOCK_READS: u32 = 128;

    pub(crate) const fn new(clocks: Clocks, seed: Seed) -> Self {
        Self {
            clocks,
            clock_reads: Self::CLOCK_READS,
            wall_clock_reads: 0,
            may_spin: false,
            tripwires: Vec::new(),
            is_resuming: false,
            surveyed: None,
            seed,
        }
    }

    /// The next number of the CPU's random generator.
    pub fn draw(&mut self) -> u64 {
        self.seed = Seed(self.seed.draw("rdrand", &[self.clocks.monotonic]));
        self.seed.0
    }
}

/// The reason why a thread has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trap {
    /// The thread makes a system call. The program counter points past the instruction.
    Call,
    /// The CPU has raised an exception.
    Fault {
        /// The signal that Linux sends for the exception.
        signal: u8,
        /// The `si_code` of the signal.
        code: i32,
        /// The `si_addr` of the signal.
        address: u64,
        /// The exception's details for `sigcontext`: the error code and the exception's number, or
        /// the syndrome and zero.
        exception: [u64; 2],
    },
    /// The thread has used up its clock reads.
    Preempted,
    /// The count of a [`Tripwire`] has run out. The instruction there has not been executed.
    Reached,
    /// The thread waits for another thread in a loop without calls.
    Spinning,
    /// The platform cannot go on.
    Failed(Failure),
}

/// The reason why a platform cannot go on. It says nothing about the correctness of a program.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// A process has more resident memory than this number of bytes.
    #[error("it uses more memory than the limit of {} MiB", .0 >> 20)]
    MemoryLimit(u64),
    /// The files, queues and output of the run occupy more than this number of bytes of the host's
    /// memory. The text names the largest part.
    #[error(
        "the files and the output of this run need more than {} MiB of memory: {}. Write less, or \
         raise the limit with fewer `--jobs` or with PROTOSIM_FILES_MIB",
        .0 >> 20,
        .1
    )]
    FilesLimit(u64, Box<str>),
    /// A thread has used more CPU time than this between two syscalls.
    #[error("a thread has computed for more than {0:?} without a call")]
    ComputeLimit(std::time::Duration),
    /// The simulator has ended a long turn, because it no longer needs the run.
    #[error("the run was cancelled")]
    Cancelled,
    /// A program has written to the platform's memory in its process.
    #[error("it has overwritten memory that belongs to the simulator")]
    Corrupted,
    /// A turn was executed a second time, and has ended elsewhere.
    #[error("it has behaved differently in an earlier run with the same inputs")]
    Diverged,
    /// A real process has received `SIGKILL`.
    #[error("the host has killed a process, perhaps for lack of memory")]
    Killed,
    /// A real process has ended in any other way.
    #[error("a real process has ended unexpectedly")]
    Died,
    /// A real syscall has failed.
    #[error("the host has refused to {action}: {}", std::io::Error::from_raw_os_error(*.errno))]
    Refused {
        /// The syscall's purpose, such as `map a file`.
        action: &'static str,
        /// The host's error number.
        errno: i32,
    },
}

/// The origin of the bytes of a mapping.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Backing {
    /// Zeros.
    Anonymous,
    /// A file of the host, from an offset on. The mapping is always private.
    Host(String, u64),
    /// The machine's shared memory, from an offset on.
    Shared(u64),
}

/// A change of an address space. Addresses and lengths are multiples of the page size.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Change {
    /// Replaces the range by a new mapping.
    Map {
        /// The `PROT_` bits.
        protection: u32,
        /// The origin of the bytes.
        backing: Backing,
        /// Whether writes reach [`Backing::Shared`].
        is_shared: bool,
        /// The whole file in the shared memory, if the bytes belong to one of the machine's own.
        file: Option<Range<u64>>,
    },
    /// Removes the range.
    Unmap,
    /// Sets the `PROT_` bits.
    Protect(u32),
    /// Drops private changes, like `MADV_DONTNEED`.
    Discard,
    /// Moves, grows or shrinks one mapping, so that it has this range.
    Resize(Range<u64>),
}

/// A file of the host. Owners and inode numbers are left out, because they differ between hosts
/// with equal files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostFile {
    /// A regular file.
    Regular {
        /// The size in bytes.
        size: u64,
        /// Whether the file may be executed.
        is_executable: bool,
        /// The real modification time, in seconds since 1970. Programs must not see it.
        modified: u64,
    },
    /// A directory, whose entries are asked for separately.
    Directory,
    /// A symbolic link, with its target.
    Link(String),
    /// A file whose mode does not let programs read it.
    Forbidden {
        /// Whether the file is a directory.
        is_directory: bool,
    },
}

/// Executes the programs of one machine.
///
/// Most methods return nothing, so that a platform can queue them. If one fails, the next
/// [`run`](Self::run) returns [`Trap::Failed`]. The kernel passes only addresses that it has
/// mapped.
pub trait Platform: Debug {
    /// Makes an empty address space.
    fn create(&mut self) -> Space;

    /// Says that later requests for a [new](Self::create) address space are unlikely to repeat
    /// those for an earlier one. This is a hint for caches, and changes no reply.
    fn end_start(&mut self, _: Space) {}

    /// Makes a copy of an address space, as `fork` does.
    fn fork(&mut self, space: Space) -> Space;

    /// Frees an address space.
    fn destroy(&mut self, space: Space);

    /// Changes the mappings of a range of addresses.
    fn change(&mut self, space: Space, range: Range<u64>, change: Change);

    /// Copies bytes out of an address space.
    fn read(&mut self, space: Space, address: u64, bytes: &mut [u8]);

    /// Copies bytes into an address space.
    fn write(&mut self, space: Space, address: u64, bytes: &[u8]);

    /// The size of the vector registers in memory, in bytes.
    fn vector_size(&self) -> u64;

    /// Stores the vector registers of an address space at `address`, as a signal frame has them.
    fn save_vectors(&mut self, space: Space, address: u64);

    /// Loads the vector registers from `address`, or resets them.
    fn load_vectors(&mut self, space: Space, address: Option<u64>);

    /// Executes instructions until the next trap, and updates `registers` and `turn`.
    fn run(&mut self, space: Space, registers: &mut Registers, turn: &mut Turn) -> Trap;

    /// As [`run`](Self::run), for a debugger. Returns `None` unless the turn has ended.
    fn probe(
        &mut self,
        space: Space,
        registers: &mut Registers,
        turn: &mut Turn,
        probe: &mut Probe<'_>,
    ) -> Option<Trap>;

    /// The memory that the next instruction of a thread will use.
    fn accesses(&mut self, space: Space, registers: &Registers) -> Vec<Access>;

    /// The frames of a stopped thread, innermost first.
    fn stack(&mut self, space: Space, registers: &Registers) -> Vec<Location>;

    /// One frame for each function of a stack, also for inlined ones.
    fn describe(&self, stack: &[Location]) -> Vec<Frame>;

    /// The name of the global variable that contains an address, if its file has symbols.
    fn variable(&mut self, space: Space, address: u64) -> Option<String>;

    /// The address of a symbol that an executable or a library of an address space exports.
    fn export(&mut self, space: Space, name: &str) -> Option<u64>;

    /// The language runtime that an address space has loaded.
    fn runtime(&mut self, space: Space) -> Option<Runtime>;

    /// Looks up a named code location. It may be in a program that is loaded later.
    fn place(&mut self, name: &str) -> PlaceId;

    /// Reads shared memory: a sparse array of [`SHARED_SIZE`] bytes, which are zero at first.
    fn read_shared(&mut self, offset: u64, bytes: &mut [u8]);

    /// Writes shared memory.
    fn write_shared(&mut self, offset: u64, bytes: &[u8]);

    /// Sets a range of shared memory to zero, and frees its pages.
    fn clear_shared(&mut self, range: Range<u64>);

    /// The parts of a range of shared memory that may have been written through a mapping since
    /// [`acknowledge_dirty`](Self::acknowledge_dirty), in order. The result may include any other
    /// parts, depending on the host, so it must not influence a run.
    fn dirty_shared(&mut self, range: Range<u64>) -> Vec<Range<u64>>;

    /// Tells the platform that the kernel has seen all writes to a range of shared memory.
    fn acknowledge_dirty(&mut self, range: Range<u64>);

    /// Looks up an absolute path of the host, in which no directory is a symbolic link. Devices,
    /// sockets and pipes don't exist. Results are cached, so this is cheap.
    fn host_file(&mut self, path: &str) -> Option<HostFile>;

    /// The real owner and mode of a file of the host. Asking makes the run depend on them.
    fn host_permissions(&mut self, path: &str) -> Option<crate::Permissions>;

    /// The names in a directory of the host, sorted.
    fn host_directory(&mut self, path: &str) -> Vec<String>;

    /// Reads a regular file of the host. Returns the number of bytes, which is less than requested
    /// only at the end of the file, or `None` if the host refuses.
    fn read_host(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> Option<usize>;

    /// Makes an independent platform with copies of the shared memory and of all address spaces,
    /// under the same identifiers.
    fn duplicate(&mut self) -> Box<dyn Platform>;
}
