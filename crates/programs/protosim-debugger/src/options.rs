//! The debugging options of the commands that simulate a single run.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use protosim_cluster::tap::Tap;
use protosim_diagnostic::Diagnostic;

use crate::capture::{Outputs, Recording, Sink, check_directory, check_pcap};
use crate::gdb::split_target;
use crate::inspection::{Inspection, Tool};

/// The files that the user asks for. Each begins with the boot of the cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Debugging")]
pub struct Capture {
    /// Write the output of all programs to this file, or to stderr for `-`.
    #[arg(long, value_name = "FILE")]
    logs: Option<PathBuf>,
    /// Write all system calls to this file as strace does, or to stderr for `-`.
    #[arg(long, value_name = "FILE")]
    strace: Option<PathBuf>,
    /// Write all packets to this file, for Wireshark or tcpdump.
    #[arg(long, value_name = "FILE")]
    pcap: Option<PathBuf>,
    /// Copy the files of each machine below this directory when the run ends. `replay --until`
    /// chooses the moment.
    #[arg(long, value_name = "DIR")]
    files: Option<PathBuf>,
    /// Run a command on a machine, in a fork of the run: at the moment of `replay --at`, or else at
    /// the end. The remaining arguments are the command. Without any, this opens a shell.
    #[arg(long, value_names = ["MACHINE", "COMMAND"], num_args = 1.., allow_hyphen_values = true)]
    exec: Vec<String>,
    /// Debug a process on this machine in gdb, with reverse execution: from the moment of `replay
    /// --at`, or else from the start. `MACHINE:2` chooses another one of the listed processes.
    /// For a failure of `protosim crash`, name `command`, `state` or `retry`.
    #[arg(long, value_name = "MACHINE", conflicts_with = "exec")]
    gdb: Option<String>,
}

impl Capture {
    /// The files and directories that the run will write.
    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.logs, &self.strace, &self.pcap, &self.files].into_iter().flatten()
    }

    /// The machine and the tool that `--gdb` or `--exec` asks for.
    fn tool(&self) -> Option<(&str, Tool)> {
        if let Some(target) = &self.gdb {
            let (machine, process) = split_target(target);
            return Some((machine, Tool::Gdb { process }));
        }

        let (machine, words) = self.exec.split_first()?;
        let tool = match words {
            [] => Tool::Shell,
            // A single argument is not quoted, so that it can contain pipes and redirections.
            [line] => Tool::Command(line.clone()),
            _ => Tool::Command(shlex::try_join(words.iter().map(String::as_str)).ok()?),
        };
        Some((machine, tool))
    }

    /// Checks that no option would replace a file of the user.
    ///
    /// # Errors
    ///
    /// If a path has anything but an earlier output of its option.
    pub fn check(&self) -> Result<(), Diagnostic> {
        Sink::check_log("--logs", self.logs.as_deref())?;
        Sink::check_log("--strace", self.strace.as_deref())?;
        check_pcap(self.pcap.as_deref())
    }

    /// Creates the output files, and the tap that fills them. Returns `None` if no option is set.
    /// `has_moment` says whether the command line has `--at`. `machines` are the names of all machines.
    ///
    /// # Errors
    ///
    /// If a file cannot be created.
    pub fn create(
        self,
        has_moment: bool,
        machines: &[&str],
    ) -> Result<Option<Box<dyn Tap>>, Diagnostic> {
        if let Some(directory) = &self.files {
            check_directory(directory, machines)?;
        }
        let inspection = self.tool().map(|(machine, tool)| {
            Arc::new(Inspection { machine: machine.to_owned(), tool, has_moment })
        });
        if self.paths().next().is_none() && inspection.is_none() {
            return Ok(None);
        }

        let outputs = Outputs {
            logs: Sink::create(self.logs)?,
            strace: Sink::create(self.strace)?,
            pcap: Sink::create(self.pcap)?,
            files: self.files,
        };
        Ok(Some(Box::new(Recording::new(outputs, inspection))))
    }
}
