//! The standard streams of jobs. To a program they look like pipes that never block a writer.
//!
//! The simulator supplies a job's input, and receives each line of its output as an
//! [`Event::Line`]. A program can also read from `/dev/assertions`, to wait for the simulator's answer
//! to a line.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::FileId;
use crate::event::{Event, Job, Stream};
use crate::kernel::Kernel;
use crate::platform::Activation;
use crate::poll::{self, Readiness};
use crate::process::Pid;
use crate::wait_queues::Channel;

/// A longer line is split, so that output without line ends needs bounded memory.
const LINE_MAX: usize = 1 << 20;

/// The stream that an open file refers to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Console {
    Input(Job),
    Output(Job, Stream),
}

impl Console {
    pub(crate) const fn job(self) -> Job {
        let (Self::Input(job) | Self::Output(job, _)) = self;
        job
    }
}

/// The unread standard input of a job.
#[derive(Clone, Debug, Default)]
struct Input {
    bytes: VecDeque<u8>,
    is_closed: bool,
    was_read: bool,
    /// Counts writes and the close, for edge-triggered epoll.
    arrivals: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Consoles {
    inputs: BTreeMap<Job, Input>,
    /// What each job has yet to read from `/dev/assertions`.
    pub(crate) answers: BTreeMap<Job, VecDeque<u8>>,
    /// The thread that has last tried to read an answer.
    pub(crate) answer_reader: Option<Pid>,
    /// The beginnings of lines whose end is still missing.
    lines: BTreeMap<(Job, Stream), Vec<u8>>,
    /// The thread that has last written to the standard error of each job.
    error_writers: BTreeMap<Job, Pid>,
    /// The streams whose last write has found the pipe full.
    refused: BTreeSet<(Job, Stream)>,
    /// Counts such writes, for edge-triggered epoll.
    refusals: u64,
}

impl Consoles {
    pub(crate) fn has_read_input(&self, job: Job) -> bool {
        self.inputs.get(&job).is_some_and(|input| input.was_read)
    }

    /// Appends to the standard input of a job.
    pub(crate) fn write_input(&mut self, job: Job, bytes: &[u8]) {
        let input = self.inputs.entry(job).or_default();
        input.arrivals += 1;
        input.bytes.extend(bytes);
    }

    /// Makes a job see end-of-file once it has read the remaining input.
    pub(crate) fn close_input(&mut self, job: Job) {
        let input = self.inputs.entry(job).or_default();
        input.arrivals += 1;
        input.is_closed = true;
    }
}

pub(crate) fn read(
    call: &mut Call<'_>,
    id: FileId,
    console: Console,
    size: usize,
) -> Outcome<Vec<u8>> {
    if let Console::Output(job, Stream::Assertions) = console {
        call.kernel.consoles.answer_reader = Some(call.tid);
        let unread = call.kernel.consoles.answers.entry(job).or_default();
        // The next line may be meant for another process.
        let Some(end) = unread.iter().position(|byte| *byte == b'\n') else {
            return Err(poll::would_block(call, id));
        };
        return Ok(unread.drain(..size.min(end + 1)).collect());
    }
    let Console::Input(job) = console else { return Err(Errno::EBADF.into()) };
    let input = call.kernel.consoles.inputs.entry(job).or_default();
    input.was_read = true;
    if input.bytes.is_empty() && !input.is_closed && size > 0 {
        return Err(poll::would_block(call, id));
    }
    Ok(input.bytes.drain(..size.min(input.bytes.len())).collect())
}

/// The number of bytes that a read could take at once.
pub(crate) fn available(kernel: &Kernel, console: Console) -> u32 {
    let Console::Input(job) = console else { return 0 };
    kernel.consoles.inputs.get(&job).map_or(0, |input| input.bytes.len() as u32)
}

/// Whether a write finds the pipe [full](crate::Config::has_full_output). Its reader catches up at
/// once, so the next attempt succeeds.
pub(crate) fn is_full(call: &mut Call<'_>, id: FileId, console: Console) -> bool {
    let Console::Output(job, stream @ (Stream::Stdout | Stream::Stderr)) = console else {
        return false;
    };
    if !call.kernel.config.has_full_output || !call.kernel.files[id].is_nonblocking() {
        return false;
    }
    // A poll may just have told the caller that there is room.
    let has_polled = call.thread().has_just_polled();
    let kernel = &mut *call.kernel;
    if kernel.consoles.refused.remove(&(job, stream)) || has_polled {
        return false;
    }
    kernel.consoles.refused.insert((job, stream));
    kernel.consoles.refusals += 1;
    kernel.wait_queues.notify(Channel::Input(job));
    true
}

/// Takes the output of a thread.
pub(crate) fn write(kernel: &mut Kernel, thread: Pid, console: Console, bytes: &[u8]) -> u64 {
    let Console::Output(job, stream) = console else { return 0 };
    if stream != Stream::Assertions {
        kernel.tasks.thread(thread).last_act = Some(Activation::Output);
    }
    if stream == Stream::Stderr {
        kernel.consoles.error_writers.insert(job, thread);
    } else if stream == Stream::Stdout && kernel.consoles.error_writers.get(&job) == Some(&thread) {
        // The thread has moved on. If its warning lacks a newline, that would otherwise appear at
        // the exit, and pass for the reason.
        end_line(kernel, job, Stream::Stderr);
    }
    append(kernel, job, stream, bytes);
    if stream == Stream::Stdout && bytes.contains(&b'\n') {
        crate::fs::mark_output(kernel, thread);
    }
    bytes.len() as u64
}

/// Reports each line that `bytes` completes, and buffers the rest.
fn append(kernel: &mut Kernel, job: Job, stream: Stream, bytes: &[u8]) {
    let line = kernel.consoles.lines.entry((job, stream)).or_default();
    for part in bytes.split_inclusive(|byte| *byte == b'\n') {
        line.extend_from_slice(part);
        let is_complete = line.pop_if(|byte| *byte == b'\n').is_some();
        if is_complete || line.len() >= LINE_MAX {
            let text = String::from_utf8_lossy(&std::mem::take(line)).into_owned();
            kernel.host_memory.add_line(text.len());
            kernel.events.push(Event::Line { job, stream, text });
        }
    }
}

/// Reports the unfinished lines of a job.
pub(crate) fn flush(kernel: &mut Kernel, job: Job) {
    end_line(kernel, job, Stream::Stdout);
    end_line(kernel, job, Stream::Stderr);
    kernel.consoles.error_writers.remove(&job);
}

fn end_line(kernel: &mut Kernel, job: Job, stream: Stream) {
    if kernel.consoles.lines.get(&(job, stream)).is_some_and(|line| !line.is_empty()) {
        append(kernel, job, stream, b"\n");
    }
}

pub(crate) fn readiness(kernel: &Kernel, console: Console) -> Readiness {
    let Console::Input(job) = console else {
        return Readiness {
            events: poll::OUT,
            read_edges: 0,
            write_edges: kernel.consoles.refusals,
        };
    };
    let Some(input) = kernel.consoles.inputs.get(&job) else { return Readiness::default() };
    let events =
        poll::when(!input.bytes.is_empty(), poll::IN) | poll::when(input.is_closed, poll::HUP);
    Readiness { events, read_edges: input.arrivals, write_edges: 0 }
}
