//! The directories `/proc/PID` and `/proc/PID/task/TID`.
//!
//! This module has their structure, their symbolic links and the files about descriptors.
//! [`procfs`] generates the files that need the private state of a process, such as `stat` and
//! `maps`.

use super::{Entry, link, mountinfo, mounts, numbers};
use crate::abi::*;
use crate::config::Owner;
use crate::descriptors::Object;
use crate::fs::path::Target;
use crate::fs::{Vfs, handle, node_of, status};
use crate::poll::Notifier;
use crate::process::{Pid, procfs};

/// The entries besides those of [`procfs::names`].
const ENTRIES: [&str; 9] =
    ["cwd", "exe", "fd", "fdinfo", "mountinfo", "mounts", "net", "root", "task"];

/// A path in the directory of a process or a thread that exists.
#[derive(Debug)]
pub(super) struct TaskPath<'a> {
    pid: Pid,
    /// The number of the innermost directory, and whether that is below `task`.
    id: Pid,
    is_thread: bool,
    /// The components below that directory.
    names: Vec<&'a str>,
}

impl Vfs<'_> {
    /// Parses a path, unless it is outside the directories of existing processes and threads.
    pub(super) fn task_path<'a>(&self, path: &'a str) -> Option<TaskPath<'a>> {
        let tasks = &self.kernel.tasks;
        let mut names = path.strip_prefix("/proc/")?.split('/');
        let id = names.next()?.parse().ok().filter(|id| tasks.exists(*id))?;
        let pid = tasks.owner(id);
        let names = Vec::from_iter(names);

        // Containers often log to `/proc/1/fd/1`. A built-in init shares its command's streams.
        let is_shared = tasks.is_built_in(pid) && names.first() == Some(&"fd");
        let pid = if is_shared { tasks.container_command().unwrap_or(pid) } else { pid };
        let ["task", tid, ref names @ ..] = names[..] else {
            return Some(TaskPath { pid, id, is_thread: false, names });
        };
        let id = tid.parse().ok().filter(|tid| tasks.owner(*tid) == pid)?;
        Some(TaskPath { pid, id, is_thread: true, names: names.to_vec() })
    }

    pub(super) fn task_entry(&mut self, path: &TaskPath<'_>) -> Option<Entry> {
        let tasks = &mut self.kernel.tasks;
        let is_built_in = tasks.is_built_in(path.pid);
        // Zombies and the built-in init have no descriptors, working directory or executable.
        let process = tasks.is_alive(path.pid).then(|| &*tasks.process(path.pid));
        let file = |number: &str| process?.descriptors.by_number.get(&number.parse().ok()?);
        Some(match path.names[..] {
            [] | ["fd" | "fdinfo"] => Entry::Directory,
            ["cwd"] if is_built_in => link("/"),
            ["exe"] if is_built_in => link("/sbin/init"),
            ["cwd"] => link(process?.directory.clone().path(self.kernel)),
            ["exe"] => link(process?.program.as_bytes()),
            ["root"] => link("/"),
            ["net"] => link("/proc/net"),
            ["fd", number] => Entry::Link(Target::Open(file(number)?.file)),
            ["fdinfo", number] => file(number).map(|_| Entry::File)?,
            ["task"] if !path.is_thread => Entry::Directory,
            ["mounts" | "mountinfo"] => Entry::File,
            ["cgroup"] if self.kernel.config.image.is_some() => Entry::File,
            [name] if procfs::WRITABLE.contains(&name) && !is_built_in => Entry::Setting,
            [name] if procfs::names().any(|known| known == name) => Entry::File,
            _ => return None,
        })
    }

    /// Lists a directory: that of the task itself, `task`, or else `fd` or `fdinfo`.
    pub(super) fn task_names(&mut self, path: &TaskPath<'_>) -> Vec<String> {
        match path.names[..] {
            [] => procfs::names().chain(ENTRIES).map(Into::into).collect(),
            ["task"] => numbers(procfs::tids(self.kernel, path.pid)),
            _ if !self.kernel.tasks.is_alive(path.pid) => Vec::new(),
            _ => numbers(self.kernel.tasks.process(path.pid).descriptors.by_number.keys().copied()),
        }
    }

    pub(super) fn task_text(&mut self, path: &TaskPath<'_>) -> Option<Vec<u8>> {
        match path.names[..] {
            ["cgroup"] => Some("0::/\n".into()),
            ["mounts"] => Some(mounts(self.kernel).into()),
            ["mountinfo"] => Some(mountinfo(self.kernel).into()),
            ["fdinfo", number] if self.kernel.tasks.is_alive(path.pid) => {
                self.descriptor_text(path.pid, number.parse().ok()?).map(Into::into)
            }
            [name] => procfs::read(self.kernel, self.platform, path.id, path.is_thread, name),
            _ => None,
        }
    }

    /// The contents of `fdinfo/NUMBER`.
    fn descriptor_text(&mut self, pid: Pid, number: u32) -> Option<String> {
        let descriptor = *self.kernel.tasks.process(pid).descriptors.by_number.get(&number)?;
        let position = handle(self.kernel, descriptor.file).map_or(0, |handle| handle.position);
        let file = &self.kernel.files[descriptor.file];
        let flags = file.flags | if descriptor.closes_on_exec { O_CLOEXEC } else { 0 };
        let inode = status::number(&node_of(self.kernel, descriptor.file));
        let mut text = format!("pos:\t{position}\nflags:\t0{flags:o}\nmnt_id:\t1\nino:\t{inode}\n");
        if let Object::Notifier(Notifier::Process(pid)) = file.object {
            text +=
                &format!("Pid:\t{}\n", if self.kernel.tasks.exists(pid) { pid as i32 } else { -1 });
        }
        Some(text)
    }

    /// Writes to an [`Entry::Setting`].
    pub(in crate::fs) fn proc_write(&mut self, path: &str, bytes: &[u8]) -> Result<u64, Errno> {
        let TaskPath { id, names, .. } = self.task_path(path).ok_or(Errno::ESRCH)?;
        procfs::write(self.kernel, id, names[0], bytes)?;
        Ok(bytes.len() as u64)
    }

    /// The directory of a process belongs to its user, and root owns the rest.
    pub(in crate::fs) fn proc_owner(&self, path: &str) -> Owner {
        let credentials =
            self.task_path(path).and_then(|path| self.kernel.tasks.credentials(path.pid));
        credentials.map_or(Owner::ROOT, |credentials| credentials.owner())
    }
}
