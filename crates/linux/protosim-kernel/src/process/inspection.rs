//! Looks inside the processes of a machine that is stuck: their stacks, memory and thread dumps.
//!
//! An [`Inspection`] owns a copy of the machine, and makes a further one for each experiment that
//! lets a program run. The copies have no network, so the real run notices nothing.

use super::{Pid, Signal, State, python, scheduler, send_from_outside};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MILLISECOND, Nanos, SECOND};
use crate::console::Console;
use crate::descriptors::{Descriptor, Object};
use crate::event::{Event, Job, Stream};
use crate::kernel::Kernel;
use crate::platform::{Frame, Platform};

/// Receives a thread dump. Real jobs are numbered from 1.
const DUMP_JOB: Job = Job(0);

/// Go makes a syscall for each word of a dump. These limits allow for about 1,000 goroutines.
const DUMP_TIME: Nanos = 500 * MILLISECOND;
const DUMP_STEPS: u32 = 2000;

/// A thread may sleep in its critical section, but rarely makes thousands of syscalls there.
const RELEASE_TIME: Nanos = 10 * SECOND;
const RELEASE_STEPS: u32 = 20;

/// A disposable copy of a machine. Its methods panic unless their thread or process is alive.
#[derive(Debug)]
pub struct Inspection {
    kernel: Kernel,
    platform: Box<dyn Platform>,
}

impl Inspection {
    pub(crate) fn of(kernel: &Kernel, platform: &mut dyn Platform) -> Self {
        let mut kernel = kernel.clone();
        kernel.scheduler.tracer = None;
        kernel.scheduler.is_tracing = false;
        Self { kernel, platform: platform.duplicate() }
    }

    fn call(&mut self, tid: Pid) -> Call<'_> {
        Call::idle(&mut self.kernel, &mut *self.platform, tid)
    }

    /// The frames of a thread's machine code, innermost first.
    pub fn native_stack(&mut self, tid: u32) -> Vec<Frame> {
        let mut call = self.call(tid);
        let registers = call.thread().registers;
        let stack = call.platform.stack(call.space, &registers);
        call.platform.describe(&stack)
    }

    /// The Python frames of a thread, innermost first. Empty for other programs.
    pub fn python_stack(&mut self, tid: u32) -> Vec<Frame> {
        python::stack(&mut self.call(tid))
    }

    /// Reads the memory of a thread's process, if it is mapped.
    pub fn read(&mut self, tid: u32, address: u64, length: usize) -> Option<Vec<u8>> {
        self.call(tid).read(address, length).ok()
    }

    /// The name of the global variable at an address of a thread's process.
    pub fn variable(&mut self, tid: u32, address: u64) -> Option<String> {
        let call = self.call(tid);
        call.platform.variable(call.space, address)
    }

    /// Sends a signal to a process, and returns the lines that it then prints.
    pub fn output_after(&mut self, pid: u32, signal: Signal) -> Vec<String> {
        let mut copy = self.isolate(&self.kernel.tasks.tids(pid));
        // The thread that must take the signal may be waiting before its exit.
        for tid in copy.kernel.tasks.tids(pid) {
            let state = &mut copy.kernel.tasks.thread(tid).state;
            if let State::Preempted { until: Nanos::MAX } = state {
                *state = State::Running { from: 0 };
            }
        }
        send_from_outside(&mut copy.kernel, pid, signal);
        copy.run_for_output(pid)
    }

    /// Makes a blocked thread of CPython run a `script`, and returns the lines that it prints. The
    /// script must end the process.
    ///
    /// The result is empty for other programs, and while another thread has the interpreter's lock.
    pub fn output_of_python(&mut self, tid: u32, script: &str) -> Vec<String> {
        let mut call = self.call(tid);
        let pid = call.pid;
        let Some(interpreter) = python::Interpreter::of(&mut call) else { return Vec::new() };
        // This also ends the wait of the thread itself.
        let mut copy = self.isolate(&[]);
        if interpreter.start_script(&mut copy.call(tid), script).is_none() {
            return Vec::new();
        }
        copy.run_for_output(pid)
    }

    /// Runs this copy for a while, and returns the lines that the process prints.
    fn run_for_output(mut self, pid: Pid) -> Vec<String> {
        // The program's own stdout and stderr may lead to a file, a full pipe, or nowhere.
        for (number, stream) in [(1, Stream::Stdout), (2, Stream::Stderr)] {
            let console = Object::Console(Console::Output(DUMP_JOB, stream));
            let file = self.kernel.files.insert(console, O_WRONLY);
            let descriptors = &mut self.kernel.tasks.process(pid).descriptors;
            descriptors.by_number.insert(number, Descriptor { file, closes_on_exec: false });
        }
        self.run(DUMP_TIME, DUMP_STEPS);

        let mut lines = Vec::new();
        for event in self.kernel.events {
            if let Event::Line { job: DUMP_JOB, text, .. } = event {
                lines.push(text);
            }
        }
        lines
    }

    /// Sets the futex on which a thread sleeps to `unlocked`, and lets that thread run alone.
    /// Returns the addresses of the futexes at which it wakes other threads of its process.
    pub fn futexes_woken_by(&mut self, tid: u32, unlocked: u32) -> Vec<u64> {
        let mut copy = self.isolate(&[tid]);
        copy.kernel.tasks.woken = Some(Vec::new());
        let mut call = copy.call(tid);
        let pid = call.pid;
        let [address, ..] = call.thread().registers.arguments();
        if call.write(address, &unlocked.to_le_bytes()).is_err() {
            return Vec::new();
        }
        call.kernel.tasks.leave_futex_queue(tid);
        call.thread().wake();
        copy.run(RELEASE_TIME, RELEASE_STEPS);

        let woken = copy.kernel.tasks.woken.iter().flatten();
        let threads = woken.filter_map(|tid| self.kernel.tasks.threads.get(tid));
        threads
            .filter(|thread| thread.pid == pid)
            .map(|thread| thread.registers.arguments()[0])
            .collect()
    }

    /// A copy in which only these threads can run.
    fn isolate(&mut self, tids: &[Pid]) -> Self {
        let mut copy = Self::of(&self.kernel, &mut *self.platform);
        for tid in self.kernel.tasks.threads.keys() {
            if !tids.contains(tid) {
                let frozen = State::Preempted { until: Nanos::MAX };
                let state = std::mem::replace(&mut copy.kernel.tasks.thread(*tid).state, frozen);
                if let State::Blocked(blocked) = state {
                    copy.kernel.wait_queues.remove_thread(*tid, &blocked.channels);
                }
            }
        }
        copy
    }

    fn run(&mut self, span: Nanos, steps: u32) {
        let end = self.kernel.now() + span;
        for _ in 0..steps {
            scheduler::run(&mut self.kernel, &mut *self.platform);
            let Some(next) = scheduler::deadline(&self.kernel).filter(|next| *next < end) else {
                return;
            };
            let pause = next.saturating_sub(self.kernel.now());
            self.kernel.clocks.advance(pause);
        }
    }
}
