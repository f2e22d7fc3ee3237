//! The fault `kill-process`: one process of the services dies, and the others go on.
//!
//! A program that forks its workers must replace them, or exit. A shell promises no such thing: a
//! test may start two programs with `&` only for convenience. So the machine restarts at the end of
//! the fault if a shell has left one dead.

use protosim_kernel::{Machine, Member};

use super::{Purpose, Supervisor};
use crate::config::FaultKind;
use crate::machine::event::Event;

const SHELLS: [&str; 6] = ["ash", "bash", "busybox", "dash", "sh", "zsh"];

#[derive(Clone, Debug)]
pub(super) struct KilledProcess {
    /// The path of the process's executable.
    program: String,
    /// The monotonic clock at the process's death.
    at: u64,
}

impl Supervisor {
    /// The processes of the services, oldest first.
    pub(crate) fn service_processes<'a>(&self, kernel: &'a Machine) -> Vec<Member<'a>> {
        let is_service = |member: &Member<'_>| {
            let task = self.tasks.get(&member.job);
            task.is_some_and(|task| matches!(task.purpose, Purpose::Service(_)))
        };
        let mut members = Vec::from_iter(kernel.members().filter(is_service));
        members.sort_by_key(|member| member.started);
        members
    }

    pub(super) fn kill_process(&mut self, kernel: &mut Machine, now: u64, nth: u32) {
        let members = self.service_processes(kernel);
        if members.len() < 2 {
            return;
        }
        let Member { pid, program, forked_from, .. } =
            members[(nth as usize).clamp(1, members.len()) - 1];
        let note = format!("loses process {pid}, {}, to SIGKILL", file_name(program));
        self.events.push(Event::Noted(note));
        if SHELLS.contains(&file_name(forked_from)) {
            self.unsupervised = Some(KilledProcess { program: program.to_owned(), at: now });
        }
        self.encountered.push(FaultKind::Kill);
        self.allow_exits();
        kernel.kill_member(pid);
    }

    pub(super) fn replace_killed_process(&mut self, kernel: &mut Machine, now: u64) {
        let Some(KilledProcess { program, at }) = self.unsupervised.take() else { return };
        let members = self.service_processes(kernel);
        let is_successor = |member: &Member<'_>| member.program == program && member.started >= at;
        // Without any process, the services are about to restart anyway.
        if members.is_empty() || members.iter().any(is_successor) {
            return;
        }
        let note = format!("restarts, because no shell has replaced {}", file_name(&program));
        self.events.push(Event::Noted(note));
        self.on_manual_stop(kernel);
        self.kill_services(kernel, now);
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
