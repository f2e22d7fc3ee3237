//! `prctl(2)`, and the per-process settings that it reads and writes.
//!
//! `value` is the call's second argument: a number for most options, and an address for some.
//! `fork` and `execve` each reset a few settings. An unknown option fails with `EINVAL`, and is
//! reported to the user as unsupported.

use super::time::TIMER_SLACK;
use super::{Signal, Thread, capabilities};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;

/// The size of a thread's name, with its terminator.
const TASK_COMM_LEN: usize = 16;

/// Only the first four settings have an effect. Programs can read the others back.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(super) struct Settings {
    /// The signal that the process gets when its parent ends.
    pub(super) death_signal: Option<Signal>,
    /// Whether the process adopts the orphans among its descendants.
    pub(super) is_subreaper: bool,
    /// Whether `execve` ignores the set-user-ID and set-group-ID bits.
    pub(super) no_new_privileges: bool,
    /// Whether the permitted capabilities stay when the process stops being root.
    pub(super) keeps_capabilities: bool,
    pub(super) oom_score_adj: i16,
    no_dumps: bool,
    no_huge_pages: bool,
    /// `None` stands for the default.
    timer_slack: Option<Nanos>,
    /// The parent's slack at the time of the fork. Setting a slack of zero restores it.
    inherited_slack: Option<Nanos>,
}

impl Settings {
    pub(super) const fn for_child(self) -> Self {
        Self { death_signal: None, is_subreaper: false, inherited_slack: self.timer_slack, ..self }
    }

    pub(super) const fn after_exec(self) -> Self {
        Self { no_dumps: false, keeps_capabilities: false, ..self }
    }
}

impl Thread {
    /// Sets the name, which ends at its first null byte and is silently truncated.
    pub(super) fn rename(&mut self, name: &[u8]) {
        self.name =
            name.iter().copied().take_while(|byte| *byte != 0).take(TASK_COMM_LEN - 1).collect();
    }
}

pub(crate) fn prctl(call: &mut Call<'_>, option: u32, value: u64) -> Outcome {
    let old = call.process().settings;
    let has_extra_arguments = call.args[2..5] != [0; 3];

    // The error is deferred, because only some options take a boolean.
    let flag = if value > 1 { Err(Errno::EINVAL) } else { Ok(value == 1) };
    let new = &mut call.process().settings;
    match option {
        PR_SET_PDEATHSIG => new.death_signal = Signal::optional(value)?,
        PR_GET_PDEATHSIG => {
            let number = old.death_signal.map_or(0, Signal::number);
            call.write(value, &number.to_bytes())?;
        }
        PR_SET_CHILD_SUBREAPER => new.is_subreaper = value != 0,
        PR_GET_CHILD_SUBREAPER => call.write(value, &u32::from(old.is_subreaper).to_bytes())?,
        PR_SET_DUMPABLE => new.no_dumps = !flag?,
        PR_GET_DUMPABLE => return Ok((!old.no_dumps).into()),
        PR_SET_KEEPCAPS => new.keeps_capabilities = flag?,
        PR_GET_KEEPCAPS => return Ok(old.keeps_capabilities.into()),
        PR_SET_NO_NEW_PRIVS if value == 1 && !has_extra_arguments => new.no_new_privileges = true,
        PR_GET_NO_NEW_PRIVS if value == 0 && !has_extra_arguments => {
            return Ok(old.no_new_privileges.into());
        }
        PR_SET_THP_DISABLE if !has_extra_arguments => new.no_huge_pages = value != 0,
        PR_GET_THP_DISABLE if value == 0 && !has_extra_arguments => {
            return Ok(old.no_huge_pages.into());
        }
        PR_SET_TIMERSLACK if value == 0 => new.timer_slack = old.inherited_slack,
        PR_SET_TIMERSLACK => new.timer_slack = Some(value),
        PR_GET_TIMERSLACK => return Ok(old.timer_slack.unwrap_or(TIMER_SLACK)),
        PR_SET_NAME => {
            // A name that is too long is truncated, and not rejected.
            let name = call.read_string(value, TASK_COMM_LEN);
            let name = name.or_else(|_| call.read(value, TASK_COMM_LEN - 1))?;
            call.thread().rename(&name);
        }
        PR_GET_NAME => {
            let name = Record::default().bytes(&call.thread().name).padded(TASK_COMM_LEN);
            call.write(value, name.as_bytes())?;
        }
        PR_GET_SECUREBITS | PR_SET_PTRACER => {}
        PR_CAPBSET_READ | PR_CAPBSET_DROP | PR_CAP_AMBIENT => {
            return capabilities::prctl(call, option, value);
        }
        PR_SET_SECUREBITS => return capabilities::deny(call, CAP_SETPCAP),
        // Linux can be built without `PR_SET_VMA`. The others have invalid arguments.
        PR_SET_VMA | PR_SET_NO_NEW_PRIVS | PR_GET_NO_NEW_PRIVS | PR_SET_THP_DISABLE
        | PR_GET_THP_DISABLE => return Err(Errno::EINVAL.into()),
        _ => return Err(call.unsupported(option, Errno::EINVAL)),
    }
    Ok(0)
}
