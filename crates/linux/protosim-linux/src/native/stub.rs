//! One real process, and the simulator's side of the protocol with its stub.
//!
//! The *stub* is the small executable into which a guest program is loaded. The simulator writes a
//! batch of requests to their shared *mailbox*, and waits for the reply. Each batch has a *ticket*,
//! which the reply must repeat, because a wild pointer of the guest can reach the mailbox too.
//!
//! Normally the simulator's thread sleeps on a futex until the reply. A *migrating worker* is a
//! coroutine that the stub resumes in its own process instead. Its memory, the *arena*, is mapped
//! there too.

use std::fs::File;
use std::io::{self, Seek as _};
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use procfs_core::process::{MMapPath, MemoryMaps, StatM};
use procfs_core::{FromRead as _, ProcResult};
use protosim_kernel::platform::Failure;
use tracing::debug;

use super::affinity;
use super::code::Code;
use super::code_map::CodeMap;
use super::mailbox::{self, CODE_SIZE, DATA_HALF, Mailbox, PAGE, Semaphore, operation};
use super::migration;
use super::pool::{Pool, Slot};
use super::shared_memory::SharedMemory;
use super::write_tracker::{self, WriteTracker};
use crate::Error;

/// How often the simulator checks on a stub that does not reply.
const TICK: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 10_000_000 };

/// Any number that a stray write is unlikely to produce.
const FIRST_TICKET: u32 = 0x5d3a_91c7;

/// More bytes than the vector registers of any CPU have.
const VECTORS_MAX: usize = 1 << 14;

/// Called after each [`TICK`] without a reply. An error ends the wait, and kills the process.
type OnTick<'a> = &'a mut dyn FnMut(&Stub) -> Result<(), Failure>;

/// Requests are queued until one needs a reply. Dropping a stub kills its process.
#[derive(Debug)]
pub(super) struct Stub {
    pub(super) pool: Rc<Pool>,
    pid: Pid,
    /// The CPU to which the stub is pinned.
    processor: Option<usize>,
    /// Keeps this process's mailbox mapped.
    slot: Rc<Slot>,
    /// The queued requests. The guest can overwrite the mailbox, so this is the simulator's copy.
    /// Each has an operation and six arguments.
    requests: Vec<[u64; 7]>,
    /// The end of the queued requests' bytes in the mailbox's data.
    data_end: usize,
    /// The ticket of the latest batch.
    ticket: u32,
    /// Counts the times that the guest has run.
    pub(super) turns: u64,
    /// When the stub's memory may be measured again.
    pub(super) next_check: Duration,
    pub(super) code_map: CodeMap,
    pub(super) writes: WriteTracker,
    /// The addresses that stay free for the simulator's executable, if this process can host a
    /// migrating worker.
    pub(super) reserved_range: Option<Range<u64>>,
}

impl Stub {
    /// Starts the first stub of a pool.
    pub(super) fn spawn(
        pool: Rc<Pool>,
        shared: &SharedMemory,
        code: &Code,
        executable: &File,
    ) -> Result<Self, Error> {
        let slot = pool.slot().map_err(io::Error::from)?;

        // The stub has no arguments. It finds its three files as standard streams, its mailbox at
        // the position of the first one, and the ID of its parent in that mailbox.
        slot.mailbox().result.set(std::process::id().into());
        slot.mailbox().ticket.set(FIRST_TICKET.into());
        (&pool.mailboxes).seek(io::SeekFrom::Start(slot.offset))?;

        // Its own process group also keeps the terminal's Ctrl-C away from it.
        let child = Command::new(format!("/proc/self/fd/{}", executable.as_raw_fd()))
            .arg0("protosim-stub")
            .env_clear()
            .stdin(pool.mailboxes.try_clone()?)
            .stdout(shared.swap_in()?.file.try_clone()?)
            .stderr(code.file.try_clone()?)
            .process_group(0)
            .spawn()
            .map_err(Error::Spawn)?;
        let pid = *pool.leader.get_or_init(|| Pid::from_raw(child.id() as i32));
        let mut stub = Self::new(pool, pid, slot, CodeMap::default());
        stub.wait(&mut |_| Ok(()))?;
        if let Some(errno) = stub.errno() {
            return Err(Error::NoSeccomp(io::Error::from_raw_os_error(errno)));
        }

        if stub.pool.is_in_arena {
            migration::admit(&mut stub)?;
        }
        Ok(stub)
    }

    fn new(pool: Rc<Pool>, pid: Pid, slot: Rc<Slot>, code_map: CodeMap) -> Self {
        pool.tally.add_process(pid);
        Self {
            processor: pool.affinity.processor(),
            pool,
            pid,
            slot,
            requests: Vec::new(),
            data_end: DATA_HALF,
            ticket: FIRST_TICKET,
            turns: 0,
            next_check: Duration::ZERO,
            code_map,
            writes: WriteTracker::default(),
            reserved_range: None,
        }
    }

    pub(super) fn fork(&mut self) -> Result<Self, Failure> {
        let slot = self.pool.slot().map_err(io::Error::from).map_err(refused("map memory"))?;
        self.push(operation::FORK, [slot.offset])?;
        self.flush()?;
        let pid = self.pool.adopt(self.mailbox().result.get()).ok_or_else(|| self.corrupted())?;
        self.pool.tally.count(|usage| usage.forks += 1);
        let mut copy = Self::new(Rc::clone(&self.pool), pid, slot, self.code_map.clone());
        copy.writes.clone_from(&self.writes);
        copy.reserved_range.clone_from(&self.reserved_range);
        Ok(copy)
    }

    pub(super) fn mailbox(&self) -> &Mailbox {
        self.slot.mailbox()
    }

    /// Stops a process whose reply cannot be the stub's, because its guest may still be running.
    pub(super) fn corrupted(&self) -> Failure {
        kill(self.pid, Signal::SIGKILL).ok();
        Failure::Corrupted
    }

    /// The error of the last request.
    fn errno(&self) -> Option<i32> {
        let result = self.mailbox().result.get() as i64;
        (result < 0).then_some(result.unsigned_abs() as i32)
    }

    /// Queues a real syscall or an [`operation`].
    pub(super) fn push<const N: usize>(
        &mut self,
        operation: u64,
        args: [u64; N],
    ) -> Result<(), Failure> {
        self.push_with(operation, &[], |_| args)
    }

    /// Queues a request with at most [`DATA_HALF`] bytes, whose offset `args` gets.
    pub(super) fn push_with<const N: usize>(
        &mut self,
        operation: u64,
        bytes: &[u8],
        args: impl FnOnce(u64) -> [u64; N],
    ) -> Result<(), Failure> {
        let at = self.reserve(bytes.len())?;
        let data = self.mailbox().data(at, bytes.len() as u64).expect("the room is reserved");
        // SAFETY: the range is within the mailbox's data, to which no reference points.
        unsafe { data.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        let mut request = [operation, 0, 0, 0, 0, 0, 0];
        request[1..=N].copy_from_slice(&args(at));
        self.requests.push(request);
        Ok(())
    }

    /// Makes room for one more request, and returns the offset for its `length` bytes.
    fn reserve(&mut self, length: usize) -> Result<u64, Failure> {
        let is_full = self.requests.len() == self.mailbox().requests.len();
        if is_full || self.data_end + length > 2 * DATA_HALF {
            self.flush()?;
        }
        self.data_end += length;
        Ok((self.data_end - length) as u64)
    }

    /// Copies out of the mailbox's data, unless the range is out of bounds.
    fn read_data(&self, at: u64, bytes: &mut [u8]) -> Option<()> {
        let data = self.mailbox().data(at, bytes.len() as u64)?;
        // SAFETY: the range is within the mailbox's data, and any bytes are valid.
        unsafe { data.copy_to_nonoverlapping(bytes.as_mut_ptr(), bytes.len()) };
        Some(())
    }

    pub(super) fn write(&mut self, address: u64, bytes: &[u8]) -> Result<(), Failure> {
        write_tracker::unprotect(self, address, bytes.len() as u64)?;
        for (address, chunk) in (address..).step_by(DATA_HALF).zip(bytes.chunks(DATA_HALF)) {
            self.push_with(operation::WRITE, chunk, |at| [at, address, chunk.len() as u64])?;
        }
        Ok(())
    }

    pub(super) fn read(&mut self, address: u64, bytes: &mut [u8]) -> Result<(), Failure> {
        for (index, chunk) in bytes.chunks_mut(DATA_HALF).enumerate() {
            let at = self.reserve(chunk.len())?;
            let address = address + (index * DATA_HALF) as u64;
            self.push(operation::READ, [at, address, chunk.len() as u64])?;
            self.flush()?;
            self.read_data(at, chunk).expect("the room is reserved");
        }
        Ok(())
    }

    /// The vector registers, with padding.
    pub(super) fn vectors(&mut self) -> Result<Vec<u8>, Failure> {
        let mut bytes = vec![0; VECTORS_MAX];
        let mut start = 0;
        self.push_with(operation::SAVE_VECTORS, &bytes, |at| {
            start = at;
            [Mailbox::DATA + at]
        })?;
        self.flush()?;
        self.read_data(start, &mut bytes).expect("the room is reserved");
        Ok(bytes)
    }

    pub(super) fn set_vectors(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.push_with(operation::LOAD_VECTORS, bytes, |at| [Mailbox::DATA + at])
    }

    /// Reads an instruction. Bytes that are not mapped are zero.
    pub(super) fn fetch(&mut self, address: u64) -> Result<[u8; CODE_SIZE], Failure> {
        self.push(operation::FETCH, [address])?;
        self.flush().map(|()| self.mailbox().instruction())
    }

    /// Reads the guest's memory as it was at its last stop. Returns false unless the stub has
    /// prefetched that part.
    pub(super) fn read_prefetched(&self, address: u64, bytes: &mut [u8]) -> bool {
        let count = self.mailbox().prefetch_count.get() as usize;
        for entry in self.mailbox().prefetched.iter().take(count) {
            // The guest may have overwritten these numbers, so all arithmetic is checked.
            let [at, start, length] = mailbox::load(entry);
            if let Some(skipped) = address.checked_sub(start)
                && let Some(available) = length.checked_sub(skipped)
                && available >= bytes.len() as u64
                && let Some(at) = at.checked_add(skipped)
            {
                return self.read_data(at, bytes).is_some();
            }
        }
        false
    }

    pub(super) const fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Has the stub execute all queued requests.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        if self.requests.is_empty() { Ok(()) } else { self.exchange(&mut |_| Ok(())) }
    }

    /// As [`Self::flush`], and calls `on_tick` now and then until the stub replies.
    pub(super) fn exchange(&mut self, on_tick: OnTick<'_>) -> Result<(), Failure> {
        self.follow_simulator();
        self.data_end = DATA_HALF;
        self.ticket = (self.ticket + 1) & !Semaphore::POSTED;
        let mailbox = self.slot.mailbox();
        for (words, request) in mailbox.requests.iter().zip(&self.requests) {
            mailbox::store(words, request);
        }

        mailbox.request_count.set(self.requests.len() as u64);
        mailbox.ticket.set(self.ticket.into());
        if self.reserved_range.is_some() {
            migration::post(mailbox, self.ticket, self.pid);
        } else {
            super::counter::switch_off();
            mailbox.resume_token.set(0);
            if mailbox.to_stub.post(self.ticket) {
                futex_wake(&mailbox.to_stub);
            }
        }

        let waited = self.wait(on_tick);
        if waited.is_err() {
            // A process that ran on could change the shared memory of another machine.
            kill(self.pid, Signal::SIGKILL).ok();
        }

        // After an error, the stub leaves the index of the failed request in the count.
        let last = self
            .requests
            .get(mailbox.request_count.get() as usize)
            .map(|[operation, ..]| *operation);
        self.requests.clear();
        waited?;
        let Some(errno) = self.errno() else { return Ok(()) };
        let action = match last.ok_or_else(|| self.corrupted())? {
            operation::FORK => "start another process",
            operation::MAP_FILE => "map a file",
            operation::READ.. => "copy the memory of a process",
            _ => "change the memory of a process",
        };
        Err(Failure::Refused { action, errno })
    }

    /// Moves the process if the simulator's thread has moved to another CPU.
    fn follow_simulator(&mut self) {
        if let Some(processor) = self.pool.affinity.processor()
            && self.processor.replace(processor) != Some(processor)
            && let Err(error) = affinity::restrict(self.pid, processor)
        {
            debug!(%error, "cannot move a process to another CPU: its system calls are slower");
        }
    }

    fn wait(&self, on_tick: OnTick<'_>) -> Result<(), Failure> {
        let semaphore = &self.mailbox().to_simulator;
        let mut end = None;
        loop {
            if let Some(ticket) = semaphore.try_wait() {
                return if ticket == self.ticket { Ok(()) } else { Err(Failure::Corrupted) };
            }
            // A stub may reply just before it exits.
            if let Some(failure) = end {
                return Err(failure);
            }
            if futex_wait(semaphore) {
                continue;
            }
            end = exit_reason(self.pid);
            if end.is_none() {
                on_tick(self)?;
            }
        }
    }

    /// Stops the guest wherever it is, with `SIGALRM` as the reason.
    pub(super) fn interrupt(&self) {
        kill(self.pid, Signal::SIGALRM).ok();
    }

    pub(super) fn cpu_time(&self) -> Duration {
        super::tally::cpu_time(self.pid)
    }

    pub(super) fn proc_file(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.pid)
    }

    /// The resident bytes that no file backs.
    pub(super) fn private_memory(&self) -> ProcResult<u64> {
        let sizes = StatM::from_file(self.proc_file("statm"))?;
        Ok(sizes.resident.saturating_sub(sizes.shared) * PAGE)
    }

    /// Fails if the process has more memory than it may.
    pub(super) fn check_memory(&self) -> Result<(), Failure> {
        let limit = self.pool.options.memory_limit;
        let resident = match StatM::from_file(self.proc_file("statm")) {
            Ok(sizes) => sizes.resident * PAGE,
            Err(error) => {
                debug!(%error, "cannot measure a process: skipping a check of its memory limit");
                return Ok(());
            }
        };

        // The exact figure is costly, and rarely needed.
        if resident <= limit {
            return Ok(());
        }

        let arena = self.resident_arena().unwrap_or_else(|error| {
            debug!(%error, "cannot measure the arena: it counts towards a process's memory limit");
            0
        });
        if resident.saturating_sub(arena) > limit {
            return Err(Failure::MemoryLimit(limit));
        }
        Ok(())
    }

    /// The resident bytes that belong to a migrating worker.
    fn resident_arena(&self) -> ProcResult<u64> {
        let arena = MMapPath::Path("/memfd:protosim-arena (deleted)".into());
        let maps = MemoryMaps::from_file(self.proc_file("smaps"))?;
        let arena_maps = maps.iter().filter(|map| map.pathname == arena);
        Ok(arena_maps.filter_map(|map| map.extension.map.get("Rss")).sum())
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        self.pool.kill(self.pid, Rc::clone(&self.slot));
    }
}

/// Turns an error of the host into a failure.
pub(super) fn refused(action: &'static str) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::Refused { action, errno: error.raw_os_error().unwrap_or(libc::EIO) }
}

/// How a stub has ended. It stays a zombie, so that its ID is not reused before its pool reaps it.
pub(super) fn exit_reason(pid: Pid) -> Option<Failure> {
    match waitid(Id::Pid(pid), WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT) {
        Ok(WaitStatus::StillAlive) => None,
        Ok(WaitStatus::Signaled(_, Signal::SIGKILL, _)) => Some(Failure::Killed),
        _ => Some(Failure::Died),
    }
}

/// Sleeps until the semaphore is posted, for at most one [`TICK`]. Returns false after a timeout.
pub(super) fn futex_wait(semaphore: &Semaphore) -> bool {
    let word = semaphore.futex.as_ptr();
    // SAFETY: both pointers come from references, and Linux only reads through them.
    let result = unsafe {
        libc::syscall(libc::SYS_futex, word, libc::FUTEX_WAIT, Semaphore::WAITING, &TICK)
    };
    result >= 0 || nix::Error::last() != nix::Error::ETIMEDOUT
}

pub(super) fn futex_wake(semaphore: &Semaphore) {
    // SAFETY: Linux uses the pointer only to find the waiter.
    unsafe { libc::syscall(libc::SYS_futex, semaphore.futex.as_ptr(), libc::FUTEX_WAKE, 1) };
}
