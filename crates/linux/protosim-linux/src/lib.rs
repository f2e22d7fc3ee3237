//! Runs unmodified Linux programs on the simulated kernel of `protosim-kernel`.
//!
//! Each simulated process is one real process with one real thread. A seccomp filter turns all its
//! system calls into signals, and a small stub passes them on to the simulator. This needs Linux
//! 5.9 or later on x86-64, or 5.13 on ARM64, and no privileges.
//!
//! A program cannot change the host's files or use its network by accident. This is no sandbox for
//! hostile code, though. This crate makes no promise of stability.
//!
//! A *guest* is a program inside a simulated machine, and the *host* is the real computer. Whenever
//! the host lacks something optional, this crate logs a `tracing` event at the debug level.
//!
//! ```no_run
//! use protosim_kernel::{Command, Config};
//! use protosim_linux::{Host, Options};
//!
//! let host = Host::new(Options::default())?;
//! let mut machine = host.machine(Config::new("one", [10, 0, 0, 1].into()), 42)?;
//! let arguments = vec!["/bin/date".to_owned()];
//! machine.start(&Command { arguments, directory: "/data".to_owned(), ..Command::default() })?;
//! println!("{:?}", machine.run());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! This file is the portable interface. `native` implements it, and `unsupported.rs` takes its
//! place on other systems. `pattern` and `location` parse the names that users give to code, and
//! `coverage` has the results of code coverage. The stub is a separate executable, in `stub/`.
//!
//! # Design
//!
//! The threads of a program are only sets of registers in the kernel. The stub copies memory for
//! the kernel, so the simulator needs no `ptrace` permission. The seccomp filter lets the stub
//! itself change its own memory, fork, and open files for reading, and nothing else.
//!
//! **The simulator does not trust the mailbox,** because a wild pointer of a guest can reach it.
//! Each reply must carry the ticket of its request, clocks and offsets are checked, and Linux must
//! confirm each process ID. A mismatch ends the run without a verdict.
//!
//! **Most system calls need neither a signal nor a context switch** on x86-64: see
//! `docs/internals/in-process.md`. On ARM64, without protection keys, in Rust tests, and with
//! `--cold`, a call costs two context switches, and the hashes are the same. Either way, requests
//! to the stub are batched until the program resumes.
//!
//! **Breakpoints are shared,** because all processes of a worker map one copy of each program. A
//! breakpoint alone never changes a run: the kernel tells each turn which locations end it, and the
//! turn passes all others unnoticed.
//!
//! **A snapshot** keeps its processes stopped. A run forks each one when it first needs it, and
//! restores the parts of the machine's shared memory that the previous run has changed.
//!
//! **The host may change.** Each path that was read is checked with `stat` before a failure counts,
//! and now and then after a pass. `view.rs` describes the consequences.

#![cfg_attr(
    native,
    expect(clippy::disallowed_macros, reason = "counters and heaps belong to threads")
)]

mod coverage;
mod files_limit;
mod location;
#[cfg(native)]
mod native;
#[cfg(not(native))]
#[path = "unsupported.rs"]
mod native;
#[cfg(native)]
pub mod packet_socket;
mod pattern;
mod view;

use std::env::consts::{ARCH, OS};
use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use protosim_kernel::{Config, Machine};

pub use self::coverage::{Coverage, FunctionCoverage, ProgramCoverage};
pub use self::files_limit::{InvalidFilesLimit, files_limit};
pub use self::location::{CodeLocation, Sharing, Site, Survey};
pub use self::native::migration::Allocator;
pub use self::pattern::{Pattern, PatternError};
pub use self::view::{HostView, ViewChanges};

/// The settings of a [`Host`].
#[derive(Clone, Debug)]
pub struct Options {
    /// Absolute paths below which programs have the permissions of the owner, not of everyone.
    pub shared: Vec<String>,
    /// Absolute paths that the listing of their directory leaves out, such as the simulator's own
    /// output. Programs can still open them.
    pub unlisted: Vec<PathBuf>,
    /// Listings within `shared` also leave out each directory that has a file with this name.
    pub unlisted_tag: Option<&'static str>,
    /// The most resident memory of one process, in bytes.
    pub memory_limit: u64,
    /// The most memory for the files and the output of a run, in bytes. See [`files_limit()`].
    pub files_limit: u64,
    /// The most CPU time that a thread may use between two calls.
    pub compute_limit: Duration,
    /// Records the functions and lines that run.
    pub coverage: Option<Arc<Coverage>>,
    /// See [`Host::cached`].
    pub boot_cache: Option<BootCache>,
    /// Whether a start that repeats an earlier one resumes a saved process. It changes no run.
    pub saves_starts: bool,
}

/// Where boots are kept for later commands.
#[derive(Clone, Debug)]
pub struct BootCache {
    /// The directory belongs to the cache alone, which deletes its oldest files beyond 4 GiB, or
    /// beyond a tenth of the free space.
    pub directory: PathBuf,
    /// A boot that takes less real time is not kept.
    pub slow: Duration,
}

impl Options {
    /// Whether this absolute path appears when a program lists its directory.
    #[must_use]
    pub fn lists(&self, path: &Path) -> bool {
        let is_shared = self.shared.iter().any(|shared| path.starts_with(shared));
        let is_tagged = is_shared && self.unlisted_tag.is_some_and(|tag| path.join(tag).exists());
        !is_tagged && self.unlisted.iter().all(|unlisted| unlisted != path)
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            shared: Vec::new(),
            unlisted: Vec::new(),
            unlisted_tag: None,
            memory_limit: 4 << 30,
            files_limit: u64::MAX,
            compute_limit: Duration::from_secs(20),
            coverage: None,
            boot_cache: None,
            saves_starts: true,
        }
    }
}

/// The reason why this computer cannot run programs.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// This computer does not run Linux on x86-64 or ARM64.
    #[error(
        "programs run only on Linux on x86-64 or ARM64, and this is {OS} on {ARCH}: \
         use a container or a virtual machine"
    )]
    Unsupported,
    /// An emulator translates this process, so system calls cannot be intercepted.
    #[error(
        "this build for {ARCH} runs in an emulator, such as QEMU's user mode or Rosetta, which \
         cannot intercept system calls: use a build and a container for the real CPU"
    )]
    Emulated,
    /// This computer's kernel or CPU lacks something.
    #[error("this computer cannot run programs: {0}")]
    Unsuitable(&'static str),
    /// This computer refuses a seccomp filter.
    #[error(
        "this kernel cannot intercept system calls: {0}. It needs CONFIG_SECCOMP_FILTER, \
         and a container must allow the calls seccomp and prctl"
    )]
    NoSeccomp(io::Error),
    /// This computer refuses a memory file or a mapping.
    #[error("cannot create shared memory: {0}")]
    Memory(#[from] io::Error),
    /// This computer refuses to execute the stub.
    #[error(
        "cannot start a process from memory: {0}. /proc must be mounted, and the sysctl \
         vm.memfd_noexec must be 0"
    )]
    Spawn(io::Error),
    /// The stub has not replied.
    #[error(transparent)]
    Stub(#[from] protosim_kernel::platform::Failure),
}

/// A loop in which a thread waits for another one without a system call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpinLoop {
    /// The executable or library.
    pub path: String,
    /// The offset of the loop's first instruction in that file, in bytes.
    pub offset: u64,
}

/// The work of a [`Host`] and its machines so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The CPU time of the host's thread and of all its processes.
    pub cpu_time: Duration,
    /// How often a kernel has resumed a thread.
    pub turns: u64,
    /// The turns that real processes have executed. Caches have the results of the others.
    pub executed_turns: u64,
    /// The turns that have ended with a system call.
    pub syscalls: u64,
    /// The real processes that were forked.
    pub forks: u64,
    /// The bytes that kernels have copied from and to the memory of programs.
    pub copied_bytes: u64,
    /// The bytes that the host's thread has allocated. Only the [`Allocator`] of x86-64 counts
    /// them.
    pub allocated_bytes: u64,
}

/// A reason why a run might not repeat.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeterminismWarning {
    /// The host lacks these features of the simulated CPU.
    #[error(
        "this CPU lacks {}, so runs repeat only on computers that lack the same features",
        .0.join(", ")
    )]
    MissingFeatures(Vec<&'static str>),
    /// This file would notice a patch.
    #[error(
        "{0} checks its own code for FIPS, so it is not patched. It may see the real CPU, and \
         its runs may not repeat: use a build without FIPS"
    )]
    ChecksItself(String),
    /// The host has trapped this instruction without a patch, in this code.
    #[error(
        "a {0} in {1} is not patched. Runs repeat on this computer, but may differ on one that \
         cannot trap that instruction"
    )]
    Unpatched(&'static str, String),
    /// A timer has stopped a loop that changes memory and cannot have a breakpoint.
    #[error(
        "a loop in generated code has run for seconds without a system call. A real timer has \
         stopped it, so this run may not repeat: if it waits for another thread, let it sleep"
    )]
    GeneratedLoop,
}

/// Enables in-process system calls for later calls of [`migrating`].
///
/// This needs the [`Allocator`], x86-64 and memory protection keys. Otherwise it only logs the
/// reason. The calling thread should then create the objects that all workers use often.
///
/// From now on, that thread and all workers allocate in shared memory. So unsafe code that forks
/// must follow POSIX strictly: the child may not allocate, free or change heap objects before
/// `exec`.
pub fn enable_migration() {
    native::migration::enable();
}

/// Calls `work`, and handles the system calls of its machines inside their own processes.
///
/// That makes them much cheaper, and changes no run. Without [`enable_migration`], this is a plain
/// call. `docs/internals/in-process.md` has the design, and its assumptions about `std`, libc and
/// the linker.
///
/// `work` gets a stack of 8 MiB. It may start threads, and programs with [`std::process::Command`].
/// A machine that it creates panics if it is used after `work` has returned.
pub fn migrating(work: impl FnOnce() + Send) {
    native::migration::migrating(work);
}

/// Enables [`without_counter`] for this process. That takes a handler for `SIGSEGV`, so only the
/// function `main` of a command should ask for it.
pub fn catch_counter_reads() {
    native::counter::catch_reads();
}

/// Runs machines faster in a virtual machine, by giving up the CPU's time stamp counter and `cpuid`
/// meanwhile.
///
/// If `work` reads a clock other than [`coarse_time`], the rest of it is no faster. It must start
/// no program on the host, which would inherit the restriction.
pub fn without_counter<T>(work: impl FnOnce() -> T) -> T {
    native::counter::without(work)
}

/// The host's monotonic clock, in steps of 1 to 10 ms.
#[must_use]
pub fn coarse_time() -> Duration {
    native::counter::coarse_time()
}

/// Tells a [`Host`] that its present work is no longer needed.
pub trait Cancel: Debug {
    /// The host calls this every few milliseconds while a program computes. `true` fails its machine.
    fn is_cancelled(&self) -> bool;
}

/// The real computer. It and its machines belong to the thread that made it.
///
/// While a machine exists, that thread stays on one CPU together with the machine's
/// processes. Threads and processes that it starts meanwhile inherit this restriction.
#[derive(Debug)]
pub struct Host {
    native: native::Host,
    cancel: Option<Rc<dyn Cancel>>,
    files_limit: u64,
}

impl Host {
    /// Checks that this computer can run programs.
    ///
    /// # Errors
    ///
    /// If it cannot.
    pub fn new(options: Options) -> Result<Self, Error> {
        Self::with_view(Arc::new(HostView::new(options, None)))
    }

    /// A host that has the options of `view`, and sees the same files as its other hosts.
    ///
    /// # Errors
    ///
    /// If this computer cannot run programs.
    pub fn with_view(view: Arc<HostView>) -> Result<Self, Error> {
        let files_limit = view.options().files_limit;
        native::Host::new(view).map(|native| Self { native, cancel: None, files_limit })
    }

    /// Makes the machines that this host creates from now on obey `cancel`.
    #[must_use]
    pub fn with_cancel(self, cancel: Rc<dyn Cancel>) -> Self {
        Self { cancel: Some(cancel), ..self }
    }

    /// Asks its [`Cancel`], if it has one.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.cancel.as_ref().is_some_and(|cancel| cancel.is_cancelled())
    }

    /// A machine without programs. This takes about a millisecond.
    ///
    /// # Errors
    ///
    /// If the host has no room for another process.
    pub fn machine(&self, config: Config, seed: u64) -> Result<Machine, Error> {
        let mut machine = Machine::new(config, seed, self.native.platform(self.cancel.clone())?);
        machine.limit_host_memory(self.files_limit);
        Ok(machine)
    }

    /// The host's work so far. This call takes about a microsecond for each real process.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.native.usage()
    }

    /// While this is on, forks of a machine do not execute again what another one has executed
    /// with the same inputs. That changes no run, but it hides a program that is not deterministic.
    pub fn memoize(&self, is_on: bool) {
        self.native.memoize(is_on);
    }

    /// Frees the memory that [`Self::memoize`] has taken.
    pub fn forget(&self) {
        self.native.forget();
    }

    /// Calls `boot`, which makes new machines, runs them, and finally forks each one that it keeps.
    ///
    /// With a [`BootCache`], their programs execute nothing as long as they get the same inputs as
    /// in the last boot with this `name`, even if that belonged to another process. At the first
    /// difference, the machines fail, and `boot` is called again. So a wrong name only costs time.
    pub fn cached<T>(&self, name: &str, boot: impl FnMut() -> T) -> T {
        self.native.cached(name, boot)
    }

    /// Whether [`Self::cached`] will repeat the current boot.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.native.is_stale()
    }

    /// The paths that a [stale](Self::is_stale) boot has seen differently than the cached one.
    #[must_use]
    pub fn changed_since_cached(&self) -> Vec<String> {
        self.native.changed_since_cached()
    }

    /// The spin loops that are known, in the order in which they were found or added.
    ///
    /// A real timer finds each loop, so a run during which this list has grown may not be
    /// repeatable. Run it again, with its boot: from then on, a breakpoint stops the loop at an
    /// exact point.
    #[must_use]
    pub fn spin_loops(&self) -> Vec<SpinLoop> {
        self.native.spin_loops()
    }

    /// The length of [`Self::spin_loops`].
    #[must_use]
    pub fn spin_loop_count(&self) -> usize {
        self.native.spin_loop_count()
    }

    /// Adds a loop that an earlier run has found in the same file, which saves finding it again.
    pub fn add_spin_loop(&self, known: SpinLoop) {
        self.native.add_spin_loop(known);
    }

    /// Starts looking for code in which the threads of [some machines](Machine::join_survey) race.
    /// With a `focus`, it looks only at those functions, and finds all their calls too.
    ///
    /// Programs that read their own code may fail meanwhile, so these runs must not be judged.
    pub fn begin_survey(&self, focus: &[Pattern]) {
        self.native.begin_survey(focus);
    }

    /// Whether the survey has seen threads so far, but only in an interpreter, and without any
    /// compiled code of the user.
    #[must_use]
    pub fn survey_is_interpreted(&self) -> bool {
        self.native.survey_is_interpreted()
    }

    /// Ends the survey. The result depends only on the runs since its start.
    #[must_use]
    pub fn end_survey(&self) -> Survey {
        self.native.end_survey()
    }

    /// Whether any program that has been loaded so far has the [`CodeLocation`] with this name.
    #[must_use]
    pub fn has_location(&self, name: &str) -> bool {
        self.native.has_location(name)
    }

    /// The reasons why the runs so far might not repeat.
    #[must_use]
    pub fn warnings(&self) -> Vec<DeterminismWarning> {
        self.native.warnings()
    }

    /// The features of the CPU that programs see. A run repeats where they are equal.
    #[must_use]
    pub fn processor(&self) -> Vec<&'static str> {
        self.native.processor()
    }

    /// The hash that [`programs`](Self::programs) would list for the file at this path.
    #[must_use]
    pub fn hash(&self, path: &str) -> u64 {
        self.native.hash(path)
    }

    /// The paths and hashes of all executables and libraries that machines have mapped so far.
    #[must_use]
    pub fn programs(&self) -> Vec<(String, u64)> {
        self.native.programs()
    }
}
