//! One real process, and the conversation with its stub.

use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::time::ClockId;
use nix::unistd::Pid;

use super::breakpoints::Breakpoints;
use super::family::{Family, Slot};
use super::mailbox::{Bell, Letter, REQUEST_DATA, Request};
use super::shared_memory::SharedMemory;

/// The most bytes that one request can carry.
const CHUNK: usize = 1 << 17;

/// How often the simulator looks after a stub that does not answer.
const TICK: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 10_000_000 };

/// Requests wait in the mailbox until one needs an answer. Dropping a stub kills its process.
#[derive(Debug)]
pub(super) struct Stub {
    pub(super) family: Rc<Family>,
    pid: Pid,
    slot: ManuallyDrop<Slot>,
    /// The waiting requests. The program can overwrite the mailbox, so this is the simulator's
    /// copy.
    requests: Vec<Request>,
    /// The end of their bytes in [`Letter::data`].
    data_end: usize,
    /// Whether the process has the turn. It keeps it for good if it has failed to answer.
    is_away: bool,
    /// Counts the times that the program has run.
    pub(super) turns: u64,
    pub(super) breakpoints: Breakpoints,
}

impl Stub {
    /// Starts the first stub of a family.
    pub(super) fn spawn(
        family: Rc<Family>,
        shared: &SharedMemory,
        executable: &File,
    ) -> Result<Self, String> {
        let start = || {
            let slot = family.slot()?;
            // SAFETY: no process has this mailbox yet.
            unsafe { (*slot.mailbox.as_ptr()).letter.result = std::process::id().into() };
            // Its own process group keeps the terminal's Ctrl-C away from it.
            let child = Command::new(format!("/proc/self/fd/{}", executable.as_raw_fd()))
                .arg0("protosim-stub")
                .env_clear()
                .stdin(family.mailboxes.try_clone()?)
                .stdout(shared.swap_in()?.file.try_clone()?)
                .stderr(Stdio::null())
                .process_group(0)
                .spawn()?;
            io::Result::Ok((Pid::from_raw(child.id() as i32), slot))
        };
        let (pid, slot) = start().map_err(|error| {
            format!(
                "cannot start a process from memory: {error}. /proc must be mounted, and the \
                 sysctl vm.memfd_noexec must be 0"
            )
        })?;
        let mut stub = Self::new(family, pid, slot, Breakpoints::default());
        stub.wait(&mut |_| Ok(()))?;
        if stub.letter().result < 0 {
            return Err(format!(
                "this kernel cannot intercept system calls: {}. It needs CONFIG_SECCOMP_FILTER, \
                 and a container must allow the calls seccomp and prctl",
                errno(stub.letter().result)
            ));
        }
        Ok(stub)
    }

    fn new(family: Rc<Family>, pid: Pid, slot: Slot, breakpoints: Breakpoints) -> Self {
        let (slot, requests) = (ManuallyDrop::new(slot), Vec::new());
        Self {
            family,
            pid,
            slot,
            requests,
            data_end: REQUEST_DATA,
            is_away: false,
            turns: 0,
            breakpoints,
        }
    }

    pub(super) fn fork(&mut self) -> Result<Self, String> {
        let slot = self.family.slot().map_err(|error| format!("cannot map memory: {error}"))?;
        let mailbox = slot.mailbox.as_ptr();
        // SAFETY: no process has this mailbox now. Its last one may have left a bell in any state.
        unsafe {
            (*mailbox).stub_bell.0.store(0, Ordering::Relaxed);
            (*mailbox).simulator_bell.0.store(0, Ordering::Relaxed);
        }
        self.push(Request::Fork { mailbox: slot.offset })?;
        self.flush()?;
        // Nothing but the stub has run since, so this is a real result of `clone`.
        let pid = Pid::from_raw(self.letter().result as i32);
        assert!(pid.as_raw() > 1);
        Ok(Self::new(Rc::clone(&self.family), pid, slot, self.breakpoints.clone()))
    }

    pub(super) fn letter(&mut self) -> &mut Letter {
        assert!(!self.is_away, "the mailbox belongs to the process");
        // SAFETY: the process sleeps until its bell rings, which takes `&mut self`. Any bytes are
        // valid for the fields that the simulator reads; it only writes `requests`.
        unsafe { &mut (*self.slot.mailbox.as_ptr()).letter }
    }

    /// Queues a request.
    pub(super) fn push(&mut self, request: Request) -> Result<(), String> {
        self.reserve(0)?;
        self.requests.push(request);
        Ok(())
    }

    /// Makes room for one more request, and returns the index for its `length` bytes.
    fn reserve(&mut self, length: usize) -> Result<usize, String> {
        let is_full = self.requests.len() == self.letter().requests.len();
        if is_full || self.data_end + length > REQUEST_DATA + CHUNK {
            self.flush()?;
        }
        self.data_end += length;
        Ok(self.data_end - length)
    }

    /// Queues a request that carries at most [`CHUNK`] bytes.
    pub(super) fn push_with(
        &mut self,
        bytes: &[u8],
        request: impl FnOnce(u64) -> Request,
    ) -> Result<(), String> {
        let at = self.reserve(bytes.len())?;
        self.letter().data[at..][..bytes.len()].copy_from_slice(bytes);
        self.requests.push(request(at as u64));
        Ok(())
    }

    pub(super) fn write(&mut self, address: u64, bytes: &[u8]) -> Result<(), String> {
        for (address, chunk) in (address..).step_by(CHUNK).zip(bytes.chunks(CHUNK)) {
            self.push_with(chunk, |at| Request::Write { at, address, length: chunk.len() as u64 })?;
        }
        Ok(())
    }

    pub(super) fn read(&mut self, address: u64, bytes: &mut [u8]) -> Result<(), String> {
        for (address, chunk) in (address..).step_by(CHUNK).zip(bytes.chunks_mut(CHUNK)) {
            let at = self.reserve(chunk.len())?;
            self.requests.push(Request::Read {
                at: at as u64,
                address,
                length: chunk.len() as u64,
            });
            self.flush()?;
            chunk.copy_from_slice(&self.letter().data[at..][..chunk.len()]);
        }
        Ok(())
    }

    /// The program's memory as it was at its last stop, if the stub has sent that part.
    pub(super) fn excerpt(&mut self, address: u64, length: usize) -> Option<&[u8]> {
        let letter = self.letter();
        letter.excerpts.iter().take(letter.excerpt_count as usize).find_map(|excerpt| {
            let bytes = letter.data.get(excerpt.at as usize..)?.get(..excerpt.length as usize)?;
            bytes.get(address.checked_sub(excerpt.address)? as usize..)?.get(..length)
        })
    }

    /// Has the stub carry out all waiting requests.
    pub(super) fn flush(&mut self) -> Result<(), String> {
        if self.requests.is_empty() { Ok(()) } else { self.exchange(&mut |_| Ok(())) }
    }

    /// As [`Self::flush`], and calls `on_tick` now and then until the stub answers.
    pub(super) fn exchange(
        &mut self,
        on_tick: &mut dyn FnMut(&Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut requests = std::mem::take(&mut self.requests);
        self.data_end = REQUEST_DATA;
        let letter = self.letter();
        letter.requests[..requests.len()].copy_from_slice(&requests);
        (letter.request_count, letter.result) = (requests.len() as u64, 0);
        self.is_away = true;
        // SAFETY: the slot keeps the mapping alive, and a bell is atomic.
        let bell = unsafe { &(*self.slot.mailbox.as_ptr()).stub_bell };
        if bell.ring() {
            futex(bell, libc::FUTEX_WAKE, 1);
        }
        // A process that ran on could change the shared memory of another machine.
        self.wait(on_tick).inspect_err(|_| _ = kill(self.pid, Signal::SIGKILL))?;
        let letter = self.letter();
        if letter.result < 0 {
            return Err(refusal(requests.get(letter.request_count as usize), letter.result));
        }
        requests.clear();
        self.requests = requests;
        Ok(())
    }

    fn wait(&mut self, on_tick: &mut dyn FnMut(&Self) -> Result<(), String>) -> Result<(), String> {
        // SAFETY: the slot keeps the mapping alive, and a bell is atomic.
        let bell = unsafe { &(*self.slot.mailbox.as_ptr()).simulator_bell };
        while !bell.answer() {
            if futex(bell, libc::FUTEX_WAIT, Bell::AWAITED) {
                continue;
            }
            // The process stays a zombie, so that its number is not used again before it is buried.
            let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
            match waitid(Id::Pid(self.pid), flags) {
                Ok(WaitStatus::StillAlive) => on_tick(self)?,
                _ if bell.answer() => break,
                Ok(WaitStatus::Signaled(_, Signal::SIGKILL, _)) => {
                    return Err("the host has killed a process, perhaps for lack of memory".into());
                }
                status => return Err(format!("a real process has ended: {status:?}")),
            }
        }
        self.is_away = false;
        Ok(())
    }

    /// Stops the program wherever it is, with `SIGALRM` as the reason.
    pub(super) fn interrupt(&self) {
        kill(self.pid, Signal::SIGALRM).ok();
    }

    pub(super) fn cpu_time(&self) -> Duration {
        ClockId::pid_cpu_clock_id(self.pid)
            .and_then(ClockId::now)
            .map(Into::into)
            .unwrap_or_default()
    }

    /// Fails if the process has more memory than it may.
    pub(super) fn check_memory(&self) -> Result<(), String> {
        let sizes =
            std::fs::read_to_string(format!("/proc/{}/statm", self.pid)).unwrap_or_default();
        let pages = sizes.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
        let limit = self.family.options.memory_limit;
        if limit / 4096 < pages {
            return Err(format!("it uses more memory than the limit of {} MiB", limit >> 20));
        }
        Ok(())
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        // SAFETY: the field is not used again.
        self.family.bury(self.pid, unsafe { ManuallyDrop::take(&mut self.slot) });
    }
}

/// Returns false if a wait has timed out.
fn futex(bell: &Bell, operation: i32, value: u32) -> bool {
    // SAFETY: both pointers are valid during the call.
    let result =
        unsafe { libc::syscall(libc::SYS_futex, bell.0.as_ptr(), operation, value, &TICK) };
    result >= 0 || nix::Error::last() != nix::Error::ETIMEDOUT
}

fn errno(result: i64) -> io::Error {
    io::Error::from_raw_os_error(result.unsigned_abs() as i32)
}

fn refusal(request: Option<&Request>, result: i64) -> String {
    let what = match request {
        Some(Request::Fork { .. }) => "start another process",
        Some(Request::MapFile { .. }) => "map a file",
        Some(Request::Call { .. }) => "change the memory of a process",
        _ => "copy the memory of a process",
    };
    format!("the host has refused to {what}: {}", errno(result))
}
