//! Pseudoterminals. The master plays the keyboard and the screen, and programs use the slave.
//!
//! This file opens, reads, writes and polls both ends, as `pty(7)` describes. Between them sits the
//! line [`Discipline`], which buffers, edits and echoes the characters.
//!
//! The submodule `control` has sessions and job control, `requests` the `ioctl` calls, and `user`
//! the terminal of the simulator's interactive shell.

mod control;
mod discipline;
mod requests;
pub(crate) mod user;

use std::cell::Cell;
use std::collections::BTreeMap;

pub(crate) use self::control::{end_session, open_controlling};
use self::discipline::Discipline;
pub(crate) use self::requests::ioctl;
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::clock::{MILLISECOND, Nanos};
use crate::console::{self, Console};
use crate::descriptors::{self, FileId, Object};
use crate::event::{Job, Stream};
use crate::kernel::Kernel;
use crate::poll::{ERR, HUP, IN, OUT, Readiness, when, would_block};
use crate::process::{Pid, Signal};

/// The unit of `VTIME`.
const DECISECOND: Nanos = 100 * MILLISECOND;

/// A node of `/dev/pts`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Device {
    /// Opening the multiplexer creates a terminal, and gives its master.
    Multiplexer,
    Slave(u8),
}

impl Device {
    pub(crate) fn name(self) -> String {
        if let Self::Slave(index) = self { index.to_string() } else { "ptmx".to_owned() }
    }

    pub(crate) fn path(self) -> String {
        format!("/dev/pts/{}", self.name())
    }

    pub(crate) const fn number(self) -> u32 {
        if let Self::Slave(index) = self { PTS_DEVICE + index as u32 } else { PTMX_DEVICE }
    }

    pub(crate) const fn mode(self) -> u32 {
        S_IFCHR | if let Self::Slave(_) = self { 0o620 } else { 0o666 }
    }
}

/// An open side of a terminal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    /// The terminal's number in `/dev/pts`.
    index: u8,
    is_master: bool,
}

impl End {
    pub(crate) const fn device(self) -> Device {
        if self.is_master { Device::Multiplexer } else { Device::Slave(self.index) }
    }

    fn terminal(self, kernel: &mut Kernel) -> &mut Terminal {
        kernel.terminals.by_index.get_mut(&self.index).expect("an open file keeps its terminal")
    }
}

#[derive(Clone, Debug)]
struct Terminal {
    discipline: Discipline,
    size: Winsize,
    /// Whether the slave waits for `unlockpt`.
    is_locked: bool,
    /// Whether the master has been closed.
    is_hung_up: bool,
    /// The number of open slaves, once there has been one.
    slaves: Option<u32>,
    /// The session that the terminal controls, and the foreground group of that session.
    session: Option<Pid>,
    foreground: Option<Pid>,
    /// When the master has last written.
    last_input: Nanos,
    /// Counts the changes that may wake a reader or a writer.
    edges: u64,
    /// Whether the user of the simulator is the master.
    is_users: bool,
    /// The job whose log gets the output, if the container engine is the master.
    log: Option<Job>,
    /// The latest read or poll. It is a `Cell` because polling has only shared access.
    reader: Cell<Option<Reader>>,
}

/// A thread that has looked for input. It shows the simulator that a shell is waiting at its
/// prompt.
#[derive(Clone, Copy, Debug)]
struct Reader {
    tid: Pid,
    looked_at: Nanos,
}

/// The terminals of a machine, by their numbers in `/dev/pts`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Terminals {
    by_index: BTreeMap<u8, Terminal>,
}

impl Terminals {
    /// The entries of `/dev/pts`.
    pub(crate) fn devices(&self) -> impl Iterator<Item = Device> {
        let open = self.by_index.iter().filter(|(_, terminal)| !terminal.is_hung_up);
        open.map(|(index, _)| Device::Slave(*index)).chain([Device::Multiplexer])
    }

    /// Adds a terminal with the lowest free number, unless all are taken.
    fn create(&mut self) -> Option<u8> {
        let index = (0..=u8::MAX).find(|index| !self.by_index.contains_key(index))?;
        let terminal = Terminal {
            discipline: Discipline::new(),
            size: Winsize::ZERO,
            is_locked: true,
            is_hung_up: false,
            slaves: None,
            session: None,
            foreground: None,
            last_input: 0,
            edges: 0,
            is_users: false,
            log: None,
            reader: Cell::default(),
        };
        self.by_index.insert(index, terminal);
        Some(index)
    }
}

/// Creates a terminal whose master is the simulator. The caller has no descriptors yet, so it gets
/// the slave as 0, 1 and 2.
fn attach(call: &mut Call<'_>, configure: impl FnOnce(&mut Terminal)) -> Outcome {
    let index = call.kernel.terminals.create().ok_or(Errno::ENOSPC)?;
    let terminal = End { index, is_master: true }.terminal(call.kernel);
    terminal.is_locked = false;
    configure(terminal);
    let input = open(call, Device::Slave(index), O_RDWR)?;
    descriptors::dup(call, input, 0, false)?;
    descriptors::dup(call, input, 0, false)
}

/// Gives a new job a terminal without input, whose output is the job's log.
pub(crate) fn attach_log(call: &mut Call<'_>, job: Job) -> Outcome {
    attach(call, |terminal| terminal.log = Some(job))
}

pub(crate) fn open(call: &mut Call<'_>, device: Device, flags: u32) -> Outcome {
    let status_flags = flags & !(O_CREAT | O_EXCL | O_NOCTTY | O_TRUNC);
    let Device::Slave(index) = device else {
        let index = call.kernel.terminals.create();
        let index = index.ok_or_else(|| call.unsupported("beyond 256 terminals", Errno::ENOSPC))?;
        return call.open(Object::Terminal(End { index, is_master: true }), status_flags);
    };
    let end = End { index, is_master: false };
    let terminal = end.terminal(call.kernel);
    if terminal.is_locked || terminal.is_hung_up {
        return Err(Errno::EIO.into());
    }

    *terminal.slaves.get_or_insert(0) += 1;
    if flags & O_NOCTTY == 0 && flags & O_ACCMODE != O_WRONLY {
        // The open succeeds even if the terminal cannot become the controlling one.
        control::acquire(call, end).ok();
    }
    call.open(Object::Terminal(end), status_flags)
}

pub(crate) fn close(kernel: &mut Kernel, end: End) {
    if end.is_master {
        control::hang_up(kernel, end);
    }

    let terminal = end.terminal(kernel);
    terminal.edges += 1;
    if !end.is_master
        && let Some(slaves) = &mut terminal.slaves
    {
        *slaves -= 1;
    }
    if (terminal.is_hung_up || terminal.log.is_some()) && terminal.slaves.unwrap_or(0) == 0 {
        kernel.terminals.by_index.remove(&end.index);
    }
}

pub(crate) fn read(call: &mut Call<'_>, id: FileId, end: End, size: usize) -> Outcome<Vec<u8>> {
    if size == 0 || end.terminal(call.kernel).is_hung_up {
        return Ok(Vec::new());
    }
    if !end.is_master {
        control::require_foreground(call, end, Signal::TTIN)?;
        wait_for_input(call, id, end, size)?;
    }

    let terminal = end.terminal(call.kernel);
    let output = &mut terminal.discipline.output;
    let bytes = if !end.is_master {
        terminal.discipline.read(size)
    } else if !output.is_empty() {
        output.drain(..size.min(output.len())).collect()
    } else if terminal.slaves == Some(0) {
        // After the last slave has closed, Linux gives the master an error instead of end-of-file.
        return Err(Errno::EIO.into());
    } else {
        return Err(would_block(call, id));
    };
    terminal.edges += 1;
    Ok(bytes)
}

/// Blocks until there is a line, or for as long as `VMIN` and `VTIME` say.
fn wait_for_input(call: &mut Call<'_>, id: FileId, end: End, size: usize) -> Outcome<()> {
    let Terminal { discipline, last_input, reader, .. } =
        &call.kernel.terminals.by_index[&end.index];
    reader.set(Some(Reader { tid: call.tid, looked_at: call.kernel.now() }));
    if discipline.has(ICANON) {
        return if discipline.is_readable() { Ok(()) } else { Err(would_block(call, id)) };
    }

    let least = usize::from(discipline.key(VMIN));
    let unread = discipline.unread();
    let timeout = u64::from(discipline.key(VTIME)) * DECISECOND;

    // `termios(3)`: without a minimum, the timeout limits the whole read. With one, it limits the
    // gap between bytes, and starts only after the first byte.
    let until = if least == 0 {
        Some(call.attempt.started + timeout)
    } else if unread > 0 && timeout > 0 {
        Some(call.attempt.started.max(*last_input) + timeout)
    } else {
        None
    };
    if unread >= least.clamp(1, size) || until.is_some_and(|until| until <= call.kernel.now()) {
        return Ok(());
    }
    if call.kernel.files[id].is_nonblocking() {
        return if unread > 0 { Ok(()) } else { Err(Errno::EAGAIN.into()) };
    }
    Err(Stop::Blocked { until, on_signal: OnSignal::Restart })
}

/// Types on the master, or prints on the slave. `attempt.progress` counts the accepted bytes.
pub(crate) fn write(call: &mut Call<'_>, id: FileId, end: End, bytes: &[u8]) -> Outcome {
    let terminal = end.terminal(call.kernel);
    if terminal.is_hung_up {
        return Err(Errno::EIO.into());
    }
    if terminal.discipline.has(TOSTOP) && !end.is_master {
        control::require_foreground(call, end, Signal::TTOU)?;
    }
    if let Some(job) = end.terminal(call.kernel).log {
        let log = Console::Output(job, Stream::Stdout);
        return Ok(console::write(call.kernel, call.tid, log, bytes));
    }

    let now = call.kernel.now();
    for byte in bytes.iter().skip(call.attempt.progress as usize) {
        let terminal = end.terminal(call.kernel);
        if !terminal.discipline.has_room(end.is_master) {
            return match call.attempt.progress {
                0 => Err(would_block(call, id)),
                count if call.kernel.files[id].is_nonblocking() => Ok(count),
                count => Err(Stop::Blocked { until: None, on_signal: OnSignal::Return(count) }),
            };
        }

        terminal.edges += 1;
        call.attempt.progress += 1;
        if end.is_master {
            terminal.last_input = now;
            if let Some(signal) = terminal.discipline.receive(*byte) {
                control::signal_foreground(call.kernel, end, signal);
            }
        } else {
            terminal.discipline.print(*byte);
        }
    }
    Ok(bytes.len() as u64)
}

pub(crate) fn readiness(kernel: &Kernel, tid: Pid, end: End) -> Readiness {
    let Terminal { discipline, is_hung_up, slaves, edges, reader, .. } =
        &kernel.terminals.by_index[&end.index];
    reader.set(Some(Reader { tid, looked_at: kernel.now() }));
    let events = if end.is_master {
        when(!discipline.output.is_empty(), IN) | when(*slaves == Some(0), HUP)
    } else {
        when(discipline.is_readable(), IN) | when(*is_hung_up, IN | OUT | ERR | HUP)
    };
    let events = events | when(discipline.has_room(end.is_master), OUT);
    Readiness { events, read_edges: *edges, write_edges: *edges }
}
