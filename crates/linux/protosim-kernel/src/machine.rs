//! A simulated computer, as the rest of the simulator sees it.
//!
//! [`Machine`] is the crate's public interface. It pairs the kernel's state with the platform that
//! executes the programs, and delegates to the subsystems. The submodules add methods by topic.
//!
//! `container` has mounts and volumes, `disk` the disk faults, `stalls` the faults that pause
//! threads, and `debugging` the hooks of gdb and the shell. A *job* is a started command with all
//! its descendants.

mod container;
mod crashes;
mod debugging;
mod disk;
mod lingering;
mod messages;
mod stalls;
mod usage;
mod waits;

pub use self::stalls::{Census, Delays, Hold, Stall, Timeouts};
pub use self::usage::Totals;
use crate::clock::Clocks;
use crate::config::{Command, Config};
use crate::event::{Event, Exit, Job};
use crate::kernel::Kernel;
use crate::net::{self, Packet};
use crate::platform::Platform;
use crate::process::members::{self, Member};
use crate::process::{self, Signal, exec, exit, scheduler};
use crate::random::Seed;
use crate::wait_queues::Channel;
use crate::{Error, console, fs};

/// A computer with its programs, files and sockets.
///
/// Each step of a simulation calls [`set_clocks`](Self::set_clocks), then delivers its input, and
/// then calls [`run`](Self::run). Dropping a machine ends its real processes.
#[derive(Debug)]
pub struct Machine {
    kernel: Kernel,
    platform: Box<dyn Platform>,
    /// The number of jobs ever started, which is also the latest ID.
    jobs: u32,
}

impl Machine {
    /// A machine without programs. Unless it has an image, it has the empty
    /// directories `/data` and `/tmp`.
    #[must_use]
    pub fn new(config: Config, seed: u64, mut platform: Box<dyn Platform>) -> Self {
        let mut kernel = Kernel::new(config, Seed(seed));
        if kernel.config.image.is_some() {
            fs::complete_image(&mut kernel, &mut *platform);
        }
        Self { kernel, platform, jobs: 0 }
    }

    /// An independent copy. With equal inputs, both go on as this machine alone would have.
    ///
    /// A process is copied when one of the two first uses it. Shared memory is copied whenever
    /// another fork of the same machine has run in between, so long stretches are cheaper.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        let mut kernel = self.kernel.clone();
        kernel.scheduler.tracer = None;
        Self { kernel, platform: self.platform.duplicate(), jobs: self.jobs }
    }

    /// Replaces the seed of all later schedules, latencies and random bytes.
    pub const fn reseed(&mut self, seed: u64) {
        self.kernel.seed = Seed(seed);
    }

    /// Replaces that seed only for the choice of the next thread, where no schedule makes it.
    pub const fn reseed_scheduler(&mut self, seed: u64) {
        self.kernel.scheduler.seed = Some(Seed(seed));
    }

    /// The machine's settings. Programs that are running may have read them already.
    pub fn config_mut(&mut self) -> &mut Config {
        std::sync::Arc::make_mut(&mut self.kernel.config)
    }

    /// The machine's own time. Calls take time, so after [`run`](Self::run) it is up to 500 µs
    /// later than the one that was set.
    #[must_use]
    pub const fn clocks(&self) -> Clocks {
        self.kernel.clocks
    }

    /// Lets time pass. If the machine's own time is later already, only the distance between the
    /// two clocks changes.
    pub fn set_clocks(&mut self, mut clocks: Clocks) {
        clocks.advance(self.kernel.now().saturating_sub(clocks.monotonic));
        self.kernel.clocks = clocks;
    }

    /// Runs threads until none can go on, until a crash point or a failpoint, or for 230 µs.
    /// Returns all events since the last call.
    ///
    /// A *crash point* follows each change on the disk, and precedes the end of each sync. A
    /// *failpoint* is a code location that the caller has chosen. Both let it inject a fault
    /// exactly there.
    pub fn run(&mut self) -> Vec<Event> {
        scheduler::run(&mut self.kernel, &mut *self.platform);
        std::mem::take(&mut self.kernel.events)
    }

    /// For tests of the kernel, after [`run`](Self::run): retries every blocked call.
    ///
    /// # Panics
    ///
    /// If a thread or an epoll instance has missed a wakeup.
    pub fn audit(&mut self) {
        process::audit::audit(&mut self.kernel, &mut *self.platform);
    }

    /// The reading of the monotonic clock at which the machine needs its next step, in nanoseconds.
    /// It is later than the time of the last step.
    #[must_use]
    pub fn deadline(&self) -> Option<u64> {
        scheduler::deadline(&self.kernel).map(|deadline| deadline.max(self.kernel.now() + 1))
    }

    /// Delivers a packet from another machine.
    pub fn receive(&mut self, packet: Packet) {
        self.kernel.wait_queues.notify(Channel::Anything);
        net::receive(&mut self.kernel, packet);
    }

    /// Acknowledges all data from other machines once more, as if it had been retransmitted.
    pub fn acknowledge_connections(&mut self) {
        net::acknowledge_connections(&mut self.kernel);
    }

    /// Resets all TCP connections to other machines. Calls on them fail with `ECONNRESET`, and the
    /// next [`run`](Self::run) returns the packets that tell the peers.
    pub fn reset_connections(&mut self) {
        self.kernel.wait_queues.notify(Channel::Anything);
        net::reset_connections(&mut self.kernel);
    }

    /// The TCP connections from other machines on which nothing has arrived for `timeout`
    /// nanoseconds. Each is identified as in the [`Packet::stream_position`] of its own packets.
    #[must_use]
    pub fn idle_connections(&self, timeout: u64) -> Vec<(u32, u32)> {
        net::idle_connections(&self.kernel, timeout)
    }

    /// Starts a program in a session of its own. Its standard input stays open until
    /// [`close_input`](Self::close_input).
    ///
    /// # Errors
    ///
    /// If the program cannot be loaded.
    pub fn start(&mut self, command: &Command) -> Result<Job, Error> {
        self.jobs += 1;
        let job = Job(self.jobs);
        exec::start(&mut self.kernel, &mut *self.platform, job, command)?;
        Ok(job)
    }

    /// The paths that programs have missed in directories which do not show the host's files.
    pub fn missed_paths(&self) -> impl Iterator<Item = &str> {
        self.kernel.fs.missed_paths()
    }

    /// Appends bytes to the standard input of a job.
    pub fn write_input(&mut self, job: Job, bytes: &[u8]) {
        self.kernel.wait_queues.notify(Channel::Input(job));
        self.kernel.consoles.write_input(job, bytes);
    }

    /// Supplies a line, with its end, that a job can read from `/dev/assertions`.
    pub fn answer(&mut self, job: Job, line: &str) {
        self.kernel.wait_queues.notify(Channel::Input(job));
        self.kernel.consoles.answers.entry(job).or_default().extend(line.bytes());
    }

    /// Ends the standard input of a job.
    pub fn close_input(&mut self, job: Job) {
        self.kernel.wait_queues.notify(Channel::Input(job));
        self.kernel.consoles.close_input(job);
    }

    /// Ends the lines that jobs have begun, so that the next [`run`](Self::run) reports them.
    pub fn end_lines(&mut self) {
        for job in 1..=self.jobs {
            console::flush(&mut self.kernel, Job(job));
        }
    }

    /// Sends a signal to the first process of a job.
    pub fn signal(&mut self, job: Job, signal: Signal) {
        if let Some(pid) = self.kernel.tasks.job_leader(job) {
            process::send_from_outside(&mut self.kernel, pid, signal);
        }
    }

    /// The live processes of all jobs, by ID.
    pub fn members(&self) -> impl Iterator<Item = Member<'_>> {
        members::all(&self.kernel)
    }

    /// Sends `SIGKILL` to one of the [members](Self::members). Its parent sees it die.
    pub fn kill_member(&mut self, pid: u32) {
        process::send_from_outside(&mut self.kernel, pid, Signal::KILL);
    }

    /// Ends all processes of a job with `SIGKILL`. The kernel closes their sockets, and keeps the
    /// data that they have not synced.
    pub fn kill(&mut self, job: Job) {
        for pid in self.kernel.tasks.of_job(job) {
            self.kernel.tasks.disown(pid);
            exit::end_process(
                &mut self.kernel,
                &mut *self.platform,
                pid,
                Exit::Signal(Signal::KILL),
            );
        }
    }

    /// Cuts the power: all jobs and sockets vanish without an event or a packet, and `seed` decides
    /// which unsynced changes reach the disk. Afterwards the machine is on again, without programs
    /// and with its monotonic clock at zero. Returns what was lost.
    pub fn lose_power(&mut self, seed: u64) -> Vec<fs::Loss> {
        self.end_lines();
        for space in self.kernel.tasks.spaces() {
            self.platform.destroy(space);
        }
        let lost = fs::lose_power(&mut self.kernel, &mut *self.platform, Seed(seed));
        self.kernel.regions.free_all(&mut *self.platform);
        self.kernel.reset();

        // Process IDs start over, so with the old seed each boot would get the same random bytes.
        self.kernel.seed = Seed(self.kernel.seed.draw("boot", &[]));
        lost
    }

    /// Makes all files durable, as `sync` does.
    pub fn sync(&mut self) {
        fs::sync_all(&mut self.kernel, &mut *self.platform);
    }

    /// Creates a durable file and its parents. Without contents, it is a directory.
    ///
    /// # Errors
    ///
    /// If the path is not writable.
    pub fn install(&mut self, path: &str, contents: Option<&[u8]>, mode: u32) -> Result<(), Error> {
        fs::install(&mut self.kernel, &mut *self.platform, path, contents, mode)
            .map_err(|error| Error::Install(path.to_owned(), error))
    }

    /// The paths and contents of the machine's own regular files.
    pub fn files(&mut self) -> Vec<(String, fs::Image)> {
        fs::export(&self.kernel, &mut *self.platform)
    }

    /// All sockets that accept connections.
    #[must_use]
    pub fn listeners(&self) -> Vec<net::listening::Listener> {
        net::listening::all(&self.kernel)
    }

    /// The gate before the transactions of SQLite.
    #[must_use]
    pub const fn lock_gate(&self) -> &fs::LockGate {
        &self.kernel.fs.lock_gate
    }

    /// Opens that gate, and lets it count from zero up to `closes_at`.
    pub fn reset_lock_gate(&mut self, closes_at: Option<(fs::LockKind, u32, fs::LockHold)>) {
        self.kernel.wait_queues.notify(Channel::Anything);
        self.kernel.fs.lock_gate = fs::LockGate::default();
        self.kernel.fs.lock_gate.closes_at = closes_at;
    }

    /// Whether a TCP socket listens on this port.
    #[must_use]
    pub fn is_listening(&self, port: u16) -> bool {
        net::listeners(&self.kernel, port).next().is_some()
    }

    /// Whether this TCP port has listeners, and all of them are bound to a loopback address.
    #[must_use]
    pub fn is_loopback_only(&self, port: u16) -> bool {
        let mut addresses = net::listeners(&self.kernel, port);
        self.is_listening(port)
            && addresses.all(|address| address.ip().to_canonical().is_loopback())
    }

    /// The executable of the thread that has run last, unless that has ended.
    #[must_use]
    pub fn last_program(&self) -> Option<&str> {
        scheduler::last_program(&self.kernel)
    }

    /// Describes the thread that has run last, and what it was doing, unless it has ended.
    #[must_use]
    pub fn last_activity(&self) -> Option<(String, String)> {
        scheduler::last_activity(&self.kernel)
    }

    /// Switches [`Event::Call`] on or off. It does not change the run.
    pub const fn trace(&mut self, is_on: bool) {
        self.kernel.scheduler.is_tracing = is_on;
    }

    /// A hash of all syscalls so far: thread, time, number, arguments, result and call site.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.kernel.scheduler.hash
    }
}
