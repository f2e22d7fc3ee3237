//! The standard streams of jobs. To a program they look like pipes that are never full.

use std::collections::{BTreeMap, VecDeque};

use crate::abi::*;
use crate::call::{BLOCKED, Call, Outcome};
use crate::descriptors::FileId;
use crate::event::{Event, Job, Stream};
use crate::kernel::Kernel;
use crate::poll::{self, Readiness};

/// A longer line is split, so that output without line ends needs bounded memory.
const LINE_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Console {
    Input(Job),
    Output(Job, Stream),
}

#[derive(Clone, Debug, Default)]
struct Input {
    bytes: VecDeque<u8>,
    is_closed: bool,
    arrivals: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Consoles {
    inputs: BTreeMap<Job, Input>,
    /// The beginnings of lines whose end is still missing.
    lines: BTreeMap<(Job, Stream), Vec<u8>>,
}

impl Consoles {
    /// Appends to the input of a job. `None` ends it.
    pub(crate) fn feed(&mut self, job: Job, bytes: Option<&[u8]>) {
        let input = self.inputs.entry(job).or_default();
        input.arrivals += 1;
        input.is_closed |= bytes.is_none();
        input.bytes.extend(bytes.unwrap_or_default());
    }
}

pub(crate) fn read(
    call: &mut Call<'_>,
    id: FileId,
    console: Console,
    size: usize,
) -> Outcome<Vec<u8>> {
    let Console::Input(job) = console else { return Err(Errno::EBADF.into()) };
    let input = call.kernel.consoles.inputs.entry(job).or_default();
    if input.bytes.is_empty() && !input.is_closed && size > 0 {
        let is_nonblocking = call.kernel.files[id].is_nonblocking();
        return Err(if is_nonblocking { Errno::EAGAIN.into() } else { BLOCKED });
    }
    Ok(input.bytes.drain(..size.min(input.bytes.len())).collect())
}

/// The number of bytes that a read could take at once.
pub(crate) fn available(kernel: &Kernel, console: Console) -> u32 {
    let Console::Input(job) = console else { return 0 };
    kernel.consoles.inputs.get(&job).map_or(0, |input| input.bytes.len() as u32)
}

pub(crate) fn write(kernel: &mut Kernel, console: Console, bytes: &[u8]) -> u64 {
    let Console::Output(job, stream) = console else { return 0 };
    let line = kernel.consoles.lines.entry((job, stream)).or_default();
    for part in bytes.split_inclusive(|byte| *byte == b'\n') {
        line.extend_from_slice(part);
        if line.pop_if(|byte| *byte == b'\n').is_some() || line.len() >= LINE_MAX {
            let text = String::from_utf8_lossy(&std::mem::take(line)).into_owned();
            kernel.events.push(Event::Line { job, stream, text });
        }
    }
    bytes.len() as u64
}

/// Reports the unfinished lines of a job.
pub(crate) fn flush(kernel: &mut Kernel, job: Job) {
    for stream in [Stream::Stdout, Stream::Stderr] {
        if kernel.consoles.lines.get(&(job, stream)).is_some_and(|line| !line.is_empty()) {
            write(kernel, Console::Output(job, stream), b"\n");
        }
    }
}

pub(crate) fn readiness(kernel: &Kernel, console: Console) -> Readiness {
    let Console::Input(job) = console else {
        return Readiness { events: poll::OUT, ..Readiness::default() };
    };
    let Some(input) = kernel.consoles.inputs.get(&job) else { return Readiness::default() };
    let readable = if input.bytes.is_empty() { 0 } else { poll::IN };
    let events = readable | if input.is_closed { poll::HUP } else { 0 };
    Readiness { events, read_edges: input.arrivals, write_edges: 0 }
}
