//! Presents a [`Replay`] as a target of gdb's remote protocol, through the traits of `gdbstub`.
//!
//! The past cannot be changed, so the target is read-only. The handlers for resuming only note the
//! request. `wait_for_stop_reason` then carries it out.
//!
//! The replay moves through one process of a recorded run, and its *tracee* is a copy of that
//! process at the current position. It moves by running the simulation again, and `Diverged` ends
//! the session if that differs from the recording.

use std::net::TcpStream;

use gdbstub::common::{Pid, Signal, Tid};
use gdbstub::conn::ConnectionExt as _;
use gdbstub::stub::MultiThreadStopReason;
use gdbstub::stub::run_blocking::{BlockingEventLoop, Event, WaitForStopReasonError};
use gdbstub::target::ext::base::reverse_exec::{self, ReplayLogPosition};
use gdbstub::target::ext::base::{BaseOps, multithread};
use gdbstub::target::ext::breakpoints::{self, WatchKind};
use gdbstub::target::ext::{auxv, exec_file, monitor_cmd, thread_extra_info};
use gdbstub::target::{Target, TargetError, TargetResult};
use protosim_engine::format;
use protosim_kernel::platform::Access;

use super::arch::{Cpu, Packet};
use super::replay::{Diverged, Halt, Replay};

/// The maximum size of a watchpoint, in bytes.
const WATCHED_MAX: u64 = 1 << 20;

const LINUX_SIGBUS: u8 = 7;
const LINUX_SIGSYS: u8 = 31;

type Reason = MultiThreadStopReason<u64>;

#[derive(Clone, Copy)]
enum Request {
    Continue,
    /// One instruction of the thread with this ID.
    Step(u32),
    ReverseContinue,
    ReverseStep,
}

pub(super) struct Remote {
    replay: Replay,
    request: Request,
}

fn number(tid: Tid) -> u32 {
    u32::try_from(tid.get()).unwrap_or(0)
}

fn thread(number: u32) -> Tid {
    Tid::new(number as usize).expect("no thread has the ID 0")
}

/// Copies the part of `whole` that gdb asks for, and returns its length.
fn excerpt(whole: &[u8], offset: u64, length: usize, buffer: &mut [u8]) -> usize {
    let rest =
        usize::try_from(offset).ok().and_then(|start| whole.get(start..)).unwrap_or_default();
    let length = length.min(rest.len()).min(buffer.len());
    buffer[..length].copy_from_slice(&rest[..length]);
    length
}

fn watchpoint(address: u64, length: u64, kind: WatchKind) -> Access {
    let range = address..address.saturating_add(length);
    Access { range, reads: kind != WatchKind::Write, writes: kind != WatchKind::Read }
}

impl Remote {
    pub(super) const fn new(replay: Replay) -> Self {
        Self { replay, request: Request::Continue }
    }

    fn reason(&self, halt: Halt) -> Reason {
        let tid = thread(self.replay.tracee().tid);
        let signal = |signal| Reason::SignalWithThread { tid, signal };
        match halt {
            Halt::Stepped => signal(Signal::SIGTRAP),
            Halt::Interrupted => signal(Signal::SIGINT),
            // gdb uses the signal numbers of BSD, which differ for these two.
            Halt::Crash(protosim_kernel::Signal(number)) => signal(match number {
                LINUX_SIGBUS => Signal::SIGBUS,
                LINUX_SIGSYS => Signal::SIGSYS,
                number => Signal(number),
            }),
            Halt::Breakpoint => Reason::SwBreak(tid),
            Halt::Watchpoint(Access { range, reads, writes }) => {
                let kind = match (reads, writes) {
                    (true, true) => WatchKind::ReadWrite,
                    (true, false) => WatchKind::Read,
                    (false, _) => WatchKind::Write,
                };
                Reason::Watch { tid, kind, addr: range.start }
            }
            Halt::Begin => Reason::ReplayLog { tid: Some(tid), pos: ReplayLogPosition::Begin },
            Halt::End => Reason::ReplayLog { tid: Some(tid), pos: ReplayLogPosition::End },
        }
    }

    const fn set_request(&mut self, request: Request) -> Result<(), Diverged> {
        self.request = request;
        Ok(())
    }
}

impl BlockingEventLoop for Remote {
    type Target = Self;
    type Connection = TcpStream;
    type StopReason = Reason;

    fn wait_for_stop_reason(
        target: &mut Self,
        stream: &mut TcpStream,
    ) -> Result<Event<Reason>, WaitForStopReasonError<Diverged, std::io::Error>> {
        // While the target runs, gdb sends a byte only if the user presses Ctrl-C.
        stream.set_nonblocking(true).map_err(WaitForStopReasonError::Connection)?;
        let interrupt = &|| TcpStream::peek(stream, &mut [0]).is_ok();
        let halt = match target.request {
            Request::Continue => target.replay.run(interrupt),
            Request::Step(tid) => target.replay.step(tid),
            Request::ReverseContinue => target.replay.run_back(interrupt),
            Request::ReverseStep => target.replay.step_back(interrupt),
        };
        stream.set_nonblocking(false).map_err(WaitForStopReasonError::Connection)?;
        let halt = halt.map_err(WaitForStopReasonError::Target)?;
        if matches!(halt, Halt::Interrupted) {
            return stream
                .read()
                .map(Event::IncomingData)
                .map_err(WaitForStopReasonError::Connection);
        }
        Ok(Event::TargetStopped(target.reason(halt)))
    }

    fn on_interrupt(target: &mut Self) -> Result<Option<Reason>, Diverged> {
        Ok(Some(target.reason(Halt::Interrupted)))
    }
}

/// Declares that the target has these extensions of the protocol.
macro_rules! supports {
    ($($method:ident: $extension:ty;)*) => {$(
        fn $method(&mut self) -> Option<$extension> {
            Some(self)
        }
    )*};
}

impl Target for Remote {
    type Arch = Cpu;
    type Error = Diverged;

    fn base_ops(&mut self) -> BaseOps<'_, Cpu, Diverged> {
        BaseOps::MultiThread(self)
    }

    supports! {
        support_auxv: auxv::AuxvOps<'_, Self>;
        support_breakpoints: breakpoints::BreakpointsOps<'_, Self>;
        support_exec_file: exec_file::ExecFileOps<'_, Self>;
        support_monitor_cmd: monitor_cmd::MonitorCmdOps<'_, Self>;
    }
}

impl multithread::MultiThreadBase for Remote {
    fn read_registers(&mut self, packet: &mut Packet, tid: Tid) -> TargetResult<(), Self> {
        let tracee = self.replay.tracee_mut();
        let vectors = tracee.vectors(number(tid)).ok_or(TargetError::NonFatal)?;
        *packet = Packet::new(&tracee.threads[&number(tid)].registers, &vectors);
        Ok(())
    }

    fn write_registers(&mut self, _: &Packet, _: Tid) -> TargetResult<(), Self> {
        Err(TargetError::NonFatal)
    }

    fn read_addrs(&mut self, address: u64, bytes: &mut [u8], _: Tid) -> TargetResult<usize, Self> {
        let count = self.replay.tracee_mut().read(address, bytes);
        if count == 0 { Err(TargetError::NonFatal) } else { Ok(count) }
    }

    fn write_addrs(&mut self, _: u64, _: &[u8], _: Tid) -> TargetResult<(), Self> {
        Err(TargetError::NonFatal)
    }

    /// gdb begins with the first one.
    fn list_active_threads(&mut self, add: &mut dyn FnMut(Tid)) -> Result<(), Diverged> {
        let tracee = self.replay.tracee();
        add(thread(tracee.tid));
        for other in tracee.threads.keys().filter(|tid| **tid != tracee.tid) {
            add(thread(*other));
        }
        Ok(())
    }

    supports! {
        support_resume: multithread::MultiThreadResumeOps<'_, Self>;
        support_thread_extra_info: thread_extra_info::ThreadExtraInfoOps<'_, Self>;
    }
}

impl multithread::MultiThreadResume for Remote {
    fn resume(&mut self) -> Result<(), Diverged> {
        Ok(())
    }

    fn clear_resume_actions(&mut self) -> Result<(), Diverged> {
        self.set_request(Request::Continue)
    }

    fn set_resume_action_continue(&mut self, _: Tid, _: Option<Signal>) -> Result<(), Diverged> {
        Ok(())
    }

    supports! {
        support_single_step: multithread::MultiThreadSingleStepOps<'_, Self>;
        support_scheduler_locking: multithread::MultiThreadSchedulerLockingOps<'_, Self>;
        support_reverse_step: reverse_exec::ReverseStepOps<'_, Tid, Self>;
        support_reverse_cont: reverse_exec::ReverseContOps<'_, Tid, Self>;
    }
}

impl multithread::MultiThreadSingleStep for Remote {
    fn set_resume_action_step(&mut self, tid: Tid, _: Option<Signal>) -> Result<(), Diverged> {
        self.set_request(Request::Step(number(tid)))
    }
}

/// gdb asks for this to step over a breakpoint. A step never stops in another thread anyway.
impl multithread::MultiThreadSchedulerLocking for Remote {
    fn set_resume_action_scheduler_lock(&mut self) -> Result<(), Diverged> {
        Ok(())
    }
}

impl reverse_exec::ReverseStep<Tid> for Remote {
    /// gdb means the current thread, and the ID may date from an earlier stop.
    fn reverse_step(&mut self, _: Tid) -> Result<(), Diverged> {
        self.set_request(Request::ReverseStep)
    }
}

impl reverse_exec::ReverseCont<Tid> for Remote {
    fn reverse_cont(&mut self) -> Result<(), Diverged> {
        self.set_request(Request::ReverseContinue)
    }
}

impl breakpoints::Breakpoints for Remote {
    supports! {
        support_sw_breakpoint: breakpoints::SwBreakpointOps<'_, Self>;
        support_hw_watchpoint: breakpoints::HwWatchpointOps<'_, Self>;
    }
}

impl breakpoints::SwBreakpoint for Remote {
    fn add_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        // A library may not be mapped at this moment.
        let tracee = self.replay.tracee_mut();
        let is_possible = tracee.can_break_at(address) || tracee.read(address, &mut [0]) == 0;
        if is_possible {
            self.replay.breakpoints.code.insert(address);
        }
        Ok(is_possible)
    }

    fn remove_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        Ok(self.replay.breakpoints.code.remove(&address))
    }
}

impl breakpoints::HwWatchpoint for Remote {
    fn add_hw_watchpoint(
        &mut self,
        address: u64,
        length: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        let is_possible = length <= WATCHED_MAX;
        if is_possible {
            self.replay.breakpoints.data.push(watchpoint(address, length, kind));
        }
        Ok(is_possible)
    }

    fn remove_hw_watchpoint(
        &mut self,
        address: u64,
        length: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        let removed = watchpoint(address, length, kind);
        let active = &mut self.replay.breakpoints.data;
        let Some(index) = active.iter().position(|other| *other == removed) else {
            return Ok(false);
        };
        active.remove(index);
        Ok(true)
    }
}

impl auxv::Auxv for Remote {
    fn get_auxv(&self, offset: u64, length: usize, buffer: &mut [u8]) -> TargetResult<usize, Self> {
        Ok(excerpt(&self.replay.tracee().auxiliary, offset, length, buffer))
    }
}

impl exec_file::ExecFile for Remote {
    fn get_exec_file(
        &self,
        _: Option<Pid>,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        Ok(excerpt(self.replay.tracee().program.as_bytes(), offset, length, buffer))
    }
}

impl thread_extra_info::ThreadExtraInfo for Remote {
    fn thread_extra_info(&self, tid: Tid, buffer: &mut [u8]) -> Result<usize, Diverged> {
        let thread = self.replay.tracee().threads.get(&number(tid));
        Ok(thread.map_or(0, |thread| excerpt(thread.description.as_bytes(), 0, usize::MAX, buffer)))
    }
}

impl monitor_cmd::MonitorCmd for Remote {
    fn handle_monitor_cmd(
        &mut self,
        command: &[u8],
        mut output: monitor_cmd::ConsoleOutput<'_>,
    ) -> Result<(), Diverged> {
        let help = "`monitor when` shows the virtual time".to_owned();
        let reply = if command == b"when" { format::time(self.replay.now()) } else { help };
        output.write_raw(format!("{reply}\n").as_bytes());
        Ok(())
    }
}
