//! Records a run for other tools: its logs, its system calls, its packets and its files.
//!
//! A recording covers the boot and then the run, whose time starts at zero again. Text files use
//! those two times, as reports do. Packet captures need one continuous clock.
//!
//! The cluster calls the tap for each log line, system call and packet. `pcap` encodes the
//! packets, `sink` is where each output goes, and `export` copies the files.

mod export;
mod pcap;
mod sink;

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protosim_cluster::config::Secrets;
use protosim_cluster::machine::{Event, Machine};
use protosim_cluster::observer::{PacketStage, RunEvent};
use protosim_cluster::tap::{Inspector, Tap, warn_incomplete};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_kernel::Packet;

pub(crate) use self::export::check_directory;
pub use self::sink::Sink;
use crate::inspection::Inspection;

/// The destinations of a recording, named after their command-line options.
#[derive(Debug)]
pub(crate) struct Outputs {
    pub(crate) logs: Sink,
    pub(crate) strace: Sink,
    pub(crate) pcap: Sink,
    pub(crate) files: Option<PathBuf>,
}

impl Outputs {
    const fn sinks(&mut self) -> [&mut Sink; 3] {
        [&mut self.logs, &mut self.strace, &mut self.pcap]
    }
}

/// Checks that `--pcap` would replace only a capture with the header that it writes itself.
pub(crate) fn check_pcap(path: Option<&Path>) -> Result<(), Diagnostic> {
    let is_own = |path: &Path| {
        let expected = pcap::file_header();
        let mut header = vec![0; expected.len()];
        File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
            && header == expected
    };
    sink::check("--pcap", path, "an earlier capture of protosim", |_| path.is_some_and(is_own))
}

/// The tap behind the debugging options.
#[derive(Debug)]
pub(crate) struct Recording {
    outputs: Outputs,
    /// The tool of `--exec` or `--gdb`, until it has run.
    inspection: Option<Arc<Inspection>>,
    /// `None` during the boot.
    boot_duration: Option<Span>,
    secrets: Arc<Secrets>,
}

impl Recording {
    pub(crate) fn new(outputs: Outputs, inspection: Option<Arc<Inspection>>) -> Self {
        let mut recording =
            Self { outputs, inspection, boot_duration: None, secrets: Arc::default() };
        recording.restart();
        recording
    }

    fn line_prefix(&self, now: Time, machine: &str) -> String {
        let phase = if self.boot_duration.is_some() { "" } else { "boot " };
        format!("{phase}{} {machine}", format::time(now))
    }

    /// The nanoseconds since the boot began.
    fn since_boot(&self, now: Time) -> u64 {
        now.plus(self.boot_duration.unwrap_or_default()).as_ns()
    }

    fn line(&mut self, now: Time, machine: &str, line: &str) {
        let prefix = self.line_prefix(now, machine);
        self.outputs.logs.write(format!("{prefix} {line}\n").as_bytes());
        // The user may be following the file.
        self.outputs.logs.flush();
    }

    fn syscalls(&mut self, now: Time, machine: &Machine, calls: &[String]) {
        let prefix = self.line_prefix(now, &machine.supervisor.config.name);
        for call in calls {
            let call = self.secrets.redacted(call);
            self.outputs.strace.write(format!("{prefix} {call}\n").as_bytes());
        }
    }

    fn packet(&mut self, now: Time, packet: &Packet) {
        if !self.outputs.pcap.is_open() {
            return;
        }
        // A message between agents can be too long for IPv4. The capture then omits it.
        let data = self.secrets.masked_payload(packet.data());
        let time = EPOCH.as_ns() + self.since_boot(now);
        if let Some(record) = pcap::record(time, packet.header(), &data) {
            self.outputs.pcap.write(&record);
        }
    }
}

impl Tap for Recording {
    fn records_boot(&self) -> bool {
        let Outputs { logs, pcap, files, .. } = &self.outputs;
        self.records_syscalls() || logs.is_open() || pcap.is_open() || files.is_some()
    }

    fn records_syscalls(&self) -> bool {
        self.outputs.strace.is_open()
    }

    fn hide(&mut self, secrets: Arc<Secrets>) {
        self.secrets = secrets;
    }

    fn restart(&mut self) {
        for sink in self.outputs.sinks() {
            sink.truncate();
        }
        self.outputs.pcap.write(&pcap::file_header());
        self.boot_duration = None;
    }

    fn end_boot(&mut self, duration: Span) {
        self.boot_duration = Some(duration);
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) {
        match *event {
            RunEvent::Machine { name, event: Event::Logged(line), .. } => {
                self.line(now, name, line);
            }
            RunEvent::Syscalls(machine, calls) => self.syscalls(now, machine, calls),
            RunEvent::Packet(PacketStage::Sent, transit) => self.packet(now, transit.packet),
            RunEvent::Packet(..)
            | RunEvent::Machine { .. }
            | RunEvent::Step(..)
            | RunEvent::FaultBegins { .. }
            | RunEvent::FaultsEnd(_) => {}
        }
    }

    fn finish(mut self: Box<Self>, machines: Vec<Machine>) {
        for sink in self.outputs.sinks() {
            sink.flush();
        }

        let Some(directory) = &self.outputs.files else { return };
        for mut machine in machines {
            if let Err(error) = export::copy_files(&mut machine, directory) {
                warn_incomplete(&error);
                return;
            }
        }
    }

    fn inspector(&self) -> Option<Arc<dyn Inspector>> {
        let inspection = self.inspection.clone()?;
        Some(inspection)
    }

    fn end_inspection(&mut self) {
        self.inspection = None;
    }
}
