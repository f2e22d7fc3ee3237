//! Records the things that programs use, and that another program or thread could change meanwhile.
//!
//! Two tests that use the same thing may clash when their runner starts them at the same time.

use std::collections::BTreeMap;
use std::fmt;

use super::runtime::{self, Pause, peek};
use super::{Pid, statics};
use crate::abi::*;
use crate::call::Call;
use crate::fs;
use crate::platform::{Trap, Tripwire, Turn};
use crate::syscalls::trace::path_read_at;
use crate::syscalls::{Argument, arguments_of};

/// The functions of glibc that take the name of a variable, and whether they change it.
const VARIABLE_FUNCTIONS: [(&str, bool); 3] = [
    ("libc.so.6!getenv+0x0", false),
    ("libc.so.6!setenv+0x0", true),
    ("libc.so.6!unsetenv+0x0", true),
];

/// The system calls that change the files which they name, by the start of their names.
const CHANGING_CALLS: [&str; 7] =
    ["creat", "mkdir", "mknod", "rename", "rmdir", "truncate", "unlink"];

/// Something that tests may share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SharedResource {
    /// An environment variable.
    Variable(String),
    /// A port that a program has chosen itself.
    Port(u16),
    /// A file or a directory, by its absolute path.
    File(String),
    /// A static variable, by the name of its symbol.
    Static(String),
    /// The directory against which relative paths are resolved.
    WorkingDirectory,
    /// All descriptors of a process. A child has copies of them until it starts its program, and so
    /// keeps files locked or open for writing that another thread has closed.
    Descriptors,
}

impl SharedResource {
    /// Whether only the threads of one process share it.
    #[must_use]
    pub const fn is_of_process(&self) -> bool {
        matches!(
            self,
            Self::Variable(_) | Self::Static(_) | Self::WorkingDirectory | Self::Descriptors
        )
    }
}

impl fmt::Display for SharedResource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(formatter, "the variable {name}"),
            Self::Port(port) => write!(formatter, "port {port}"),
            Self::File(path) => formatter.write_str(path),
            Self::Static(name) => write!(formatter, "the static {name}"),
            Self::WorkingDirectory => formatter.write_str("the working directory"),
            Self::Descriptors => formatter.write_str("the descriptors that a child inherits"),
        }
    }
}

/// The resources that were used, and whether each was changed.
pub type ResourceUses = BTreeMap<SharedResource, bool>;

#[derive(Clone, Debug, Default)]
pub(crate) struct ResourceRecorder {
    pub(crate) uses: ResourceUses,
    /// Environment variables and statics are costly to watch, and matter only if tests share a process.
    pub(crate) has_variables: bool,
}

pub(crate) fn note(call: &mut Call<'_>, resource: SharedResource, is_changed: bool) {
    let leads_job = call.kernel.tasks.processes.get(&call.pid).is_some_and(|own| own.leads_job);
    if let Some(recorder) = &mut call.kernel.scheduler.resources
        && (leads_job || !resource.is_of_process())
    {
        *recorder.uses.entry(resource).or_default() |= is_changed;
    }
}

/// Runs one turn of the caller, and notes the variables that it uses meanwhile.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> (Trap, Option<Pause>) {
    let is_watched = call.kernel.scheduler.resources.as_ref().is_some_and(|own| own.has_variables);
    if !is_watched || call.process().linking.is_some() {
        return runtime::run(call, turn);
    }
    let others = turn.tripwires.len();
    loop {
        for (function, _) in VARIABLE_FUNCTIONS {
            turn.tripwires.push(Tripwire { place: call.platform.place(function), visits: 1 });
        }
        let (trap, pause) = runtime::run(call, turn);
        let own = turn.tripwires.split_off(others);
        if let Some(index) = own.iter().position(|tripwire| tripwire.visits == 0) {
            let [address, ..] = call.thread().registers.arguments();
            if let Some(name) = peek::c_string(call, address) {
                note(call, SharedResource::Variable(name), VARIABLE_FUNCTIONS[index].1);
            }
        }
        if pause.is_some() || runtime::ends_turn(&trap, turn) {
            return (trap, pause);
        }
        turn.is_resuming = true;
    }
}

/// Notes the static variables that a test has changed, if its process is about to exit.
pub(super) fn before_call(call: &mut Call<'_>) {
    if call.number == Sysno::exit_group
        && call.kernel.scheduler.resources.as_ref().is_some_and(|own| own.has_variables)
        && call.process().leads_job
    {
        for name in statics::changed(call) {
            note(call, SharedResource::Static(name), true);
        }
    }
}

/// Notes what a finished system call has used.
pub(super) fn note_call(call: &mut Call<'_>, result: Result<u64, Errno>) {
    if call.kernel.scheduler.resources.is_none() || !call.kernel.tasks.is_alive(call.pid) {
        return;
    }
    // Some architectures lack some of these calls, so they go by their names.
    match call.number.name() {
        "chdir" | "fchdir" => note(call, SharedResource::WorkingDirectory, true),
        "getcwd" => note(call, SharedResource::WorkingDirectory, false),
        // A lock, and a file that is about to be executed, need all copies of a descriptor closed.
        "flock" | "chmod" | "fchmod" | "fchmodat" => note(call, SharedResource::Descriptors, false),
        _ if starts_process(call, result) => note(call, SharedResource::Descriptors, true),
        _ => {}
    }
    for (index, kind) in arguments_of(call.number).iter().enumerate() {
        if matches!(kind, Argument::Path)
            && let Some(path) = absolute_path(call, index)
        {
            let is_changed = result.is_ok() && changes_file(call, index);
            note(call, SharedResource::File(path), is_changed);
        }
    }
}

fn starts_process(call: &Call<'_>, result: Result<u64, Errno>) -> bool {
    let is_child = |id: u64| call.kernel.tasks.owner(id as Pid) != call.pid;
    matches!(call.number.name(), "clone" | "clone3" | "fork" | "vfork")
        && result.is_ok_and(is_child)
}

/// Whether the call changes the file in its argument with this index.
fn changes_file(call: &Call<'_>, index: usize) -> bool {
    let name = call.number.name();
    if name == "open" || name == "openat" {
        return call.args[index + 1] as u32 & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC) != 0;
    }
    CHANGING_CALLS.iter().any(|start| name.starts_with(start))
}

/// The path in the argument with this index. A descriptor before it is the directory that it is in.
fn absolute_path(call: &mut Call<'_>, index: usize) -> Option<String> {
    let path = String::from_utf8(path_read_at(call, call.args[index])?).ok()?;
    if path.is_empty() {
        return None;
    }
    let has_directory = index > 0
        && matches!(arguments_of(call.number)[index - 1], Argument::Decimal)
        && call.args[index - 1] as i32 != AT_FDCWD;
    let directory = if path.starts_with('/') {
        String::new()
    } else if has_directory {
        let descriptor = call.args[index - 1];
        let file = call.process().descriptors.get(descriptor).ok()?;
        fs::path_of(call.kernel, file)
    } else {
        note(call, SharedResource::WorkingDirectory, false);
        let directory = call.process().directory.clone();
        String::from_utf8(directory.path(call.kernel)).ok()?
    };
    Some(normalize(&format!("{directory}/{path}")))
}

/// Removes `.`, `..` and repeated slashes from an absolute path, without following links.
fn normalize(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            _ => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_path_is_the_same_file() {
        assert_eq!(normalize("/app/test/.././/out/"), "/app/out");
        assert_eq!(normalize("//.."), "/");
    }
}
