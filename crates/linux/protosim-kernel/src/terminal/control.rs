//! Controlling terminals and job control.
//!
//! A session has at most one controlling terminal, and one of its process groups is in the
//! foreground. That group gets the signals of keys such as Ctrl-C. Other groups are stopped when
//! they read from the terminal. See `credentials(7)`.

use super::{End, Terminals};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::kernel::Kernel;
use crate::process::groups::signal_group;
use crate::process::{self, Pid, Signal};

impl Terminals {
    /// The slave of a session's controlling terminal.
    fn controlling(&self, session: Pid) -> Option<End> {
        let mut open = self.by_index.iter().filter(|(_, terminal)| !terminal.is_hung_up);
        let (&index, _) = open.find(|(_, terminal)| terminal.session == Some(session))?;
        Some(End { index, is_master: false })
    }

    /// The device number and the foreground group of a session's terminal.
    pub(crate) fn describe(&self, session: Pid) -> Option<(u32, i32)> {
        let end = self.controlling(session)?;
        Some((end.device().number(), self.by_index[&end.index].foreground? as i32))
    }
}

/// Whether this is the controlling terminal of the caller.
pub(super) fn is_own(call: &mut Call<'_>, end: End) -> bool {
    Some(call.process().session) == end.terminal(call.kernel).session
}

/// Opens `/dev/tty`.
pub(crate) fn open_controlling(call: &mut Call<'_>, flags: u32) -> Outcome {
    let session = call.process().session;
    let end = call.kernel.terminals.controlling(session).ok_or(Errno::ENXIO)?;
    super::open(call, end.device(), flags)
}

/// Makes a free terminal the controlling one of the session that the caller leads.
pub(super) fn acquire(call: &mut Call<'_>, end: End) -> Result<(), Errno> {
    let is_leader = call.process().session == call.pid;
    let lacks_terminal = call.kernel.terminals.controlling(call.pid).is_none();
    let terminal = end.terminal(call.kernel);
    if is_leader && lacks_terminal && terminal.session.is_none() {
        terminal.session = Some(call.pid);
        terminal.foreground = Some(call.pid);
    }
    if terminal.session == Some(call.pid) { Ok(()) } else { Err(Errno::EPERM) }
}

/// Frees the terminals of the session that this process leads, also those that have hung up.
pub(crate) fn end_session(kernel: &mut Kernel, leader: Pid) {
    let mut foreground_groups = Vec::new();
    for terminal in kernel.terminals.by_index.values_mut() {
        if terminal.session == Some(leader) {
            terminal.session = None;
            foreground_groups.extend(terminal.foreground.take());
        }
    }
    for group in foreground_groups {
        signal_group(kernel, group, Signal::HUP);
    }
}

/// Handles the close of the master. Only the session leader is signaled now. The foreground group
/// gets its `SIGHUP` when the leader exits.
pub(super) fn hang_up(kernel: &mut Kernel, end: End) {
    let terminal = end.terminal(kernel);
    terminal.is_hung_up = true;
    if let Some(leader) = terminal.session {
        process::send_from_outside(kernel, leader, Signal::HUP);
        process::send_from_outside(kernel, leader, Signal::CONT);
    }
}

pub(super) fn signal_foreground(kernel: &mut Kernel, end: End, signal: Signal) {
    if let Some(group) = end.terminal(kernel).foreground {
        signal_group(kernel, group, signal);
    }
}

/// Stops a background group that uses its terminal. The call is repeated when the group continues.
pub(super) fn require_foreground(call: &mut Call<'_>, end: End, signal: Signal) -> Outcome<()> {
    let group = call.process().group;
    let is_suppressed = call.blocks_or_ignores(signal);
    let is_background = is_own(call, end) && end.terminal(call.kernel).foreground != Some(group);
    if !is_background {
        return Ok(());
    }

    // POSIX lets a background process write if it suppresses `SIGTTOU`, but never read.
    if is_suppressed && signal == Signal::TTOU {
        return Ok(());
    }
    if is_suppressed || call.kernel.tasks.is_orphaned(group) {
        return Err(Errno::EIO.into());
    }
    signal_group(call.kernel, group, signal);
    Err(Stop::Blocked { until: Some(call.kernel.now()), on_signal: OnSignal::Restart })
}

/// `tcsetpgrp(3)`.
pub(super) fn set_foreground(call: &mut Call<'_>, end: End, group: i32) -> Result<(), Errno> {
    let group = group.try_into().or(Err(Errno::EINVAL))?;
    if !is_own(call, end) {
        return Err(Errno::ENOTTY);
    }

    // A shell may name a child that has not made its group yet.
    let tasks = &mut call.kernel.tasks;
    let session = match tasks.session_of(group) {
        Some(session) => session,
        None if tasks.is_alive(group) => tasks.process(group).session,
        None => return Err(Errno::ESRCH),
    };
    if session != call.process().session {
        return Err(Errno::EPERM);
    }
    end.terminal(call.kernel).foreground = Some(group);
    Ok(())
}
