//! Records a run for other tools: its logs, its system calls, its packets and its files. The
//! user may also run a command in it.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufWriter, Seek as _, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_harness::report::event_at::SharedText;
use protosim_kernel::Packet;

use crate::machine::Node;
use crate::perfetto::{self, Perfetto};

/// The header of a pcap file with times in nanoseconds, whose packets begin with their IP header.
const PCAP_HEADER: [u32; 6] = [0xa1b2_3c4d, 0x0004_0002, 0, 0, 0x0004_0000, 101];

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
    /// Write all processes, threads and system calls to this file, for ui.perfetto.dev.
    #[arg(long, value_name = "FILE")]
    perfetto: Option<PathBuf>,
    /// Write all packets to this file, for Wireshark or tcpdump.
    #[arg(long, value_name = "FILE")]
    pcap: Option<PathBuf>,
    /// Copy the files of each machine below this directory when the run ends. `replay --until`
    /// chooses the moment.
    #[arg(long, value_name = "DIR")]
    files: Option<PathBuf>,
    /// Run a command on a machine, in a fork of the run: at the moment of `replay --at`, or else at
    /// the end. All further words belong to the command. Without any, this opens a shell.
    #[arg(long, value_names = ["MACHINE", "COMMAND"], num_args = 1.., allow_hyphen_values = true)]
    exec: Vec<String>,
    /// Let gdb move through a process of this machine, also backwards: from the moment of
    /// `replay --at`, or else from the start. `MACHINE:2` chooses another one of the listed processes.
    #[arg(long, value_name = "MACHINE", conflicts_with = "exec")]
    gdb: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Tool {
    Command(String),
    Shell,
    /// It may name the number of a process.
    Gdb(Option<usize>),
}

/// A tool, and the machine at which it looks.
#[derive(Clone, Debug)]
pub(crate) struct Inspection {
    pub(crate) machine: String,
    pub(crate) tool: Tool,
    /// Whether it waits for a run that stops at a moment. Earlier ones only look for that moment.
    pub(crate) has_moment: bool,
}

type Sink = Option<Box<dyn Destination>>;

trait Destination: Write + Send {
    /// Takes back all that was written, if that is possible.
    fn clear(&mut self) {}
}

impl Destination for io::Stderr {}

impl Destination for BufWriter<File> {
    fn clear(&mut self) {
        self.rewind().and_then(|()| self.get_ref().set_len(0)).ok();
    }
}

impl Destination for SharedText {
    fn clear(&mut self) {
        self.bytes().clear();
    }
}

/// The destinations of one run's records.
#[derive(Default)]
pub struct Tap {
    logs: Sink,
    syscalls: Sink,
    timeline: Sink,
    perfetto: Perfetto,
    packets: Sink,
    files: Option<PathBuf>,
    pub(crate) inspection: Option<Inspection>,
    /// The length of the boot, once it is over.
    age: Option<Span>,
}

impl Capture {
    /// The paths that it names.
    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.logs, &self.strace, &self.perfetto, &self.pcap, &self.files].into_iter().flatten()
    }

    /// The machine and the tool that it asks for.
    fn tool(&self) -> Option<(&str, Tool)> {
        if let Some(text) = &self.gdb {
            let numbered =
                text.split_once(':').and_then(|(name, it)| Some((name, it.parse().ok()?)));
            let (machine, number) = numbered.unzip();
            return Some((machine.unwrap_or(text), Tool::Gdb(number)));
        }
        let (machine, words) = self.exec.split_first()?;
        let tool = match words {
            [] => Tool::Shell,
            [line] => Tool::Command(line.clone()),
            _ => Tool::Command(shlex::try_join(words.iter().map(String::as_str)).ok()?),
        };
        Some((machine, tool))
    }

    /// Creates the files, if it names any. `has_moment` tells whether the command line has `--at`.
    ///
    /// # Errors
    ///
    /// If one of them cannot be created.
    pub fn create(self, has_moment: bool) -> Result<Option<Tap>, Diagnostic> {
        let inspection = self.tool().map(|(machine, tool)| Inspection {
            machine: machine.to_owned(),
            tool,
            has_moment,
        });
        if self.paths().next().is_none() && inspection.is_none() {
            return Ok(None);
        }
        let create = |path: Option<PathBuf>| -> Result<Sink, String> {
            Ok(Some(match path {
                None => return Ok(None),
                Some(path) if path == Path::new("-") => Box::new(io::stderr()),
                Some(path) => {
                    let refuse = |error| format!("cannot create {}: {error}", path.display());
                    Box::new(BufWriter::new(File::create(&path).map_err(refuse)?))
                }
            }))
        };
        let (logs, syscalls, packets) =
            (create(self.logs)?, create(self.strace)?, create(self.pcap)?);
        let mut tap =
            Tap { logs, syscalls, packets, files: self.files, inspection, ..Tap::default() };
        tap.timeline = create(self.perfetto)?;
        tap.begin();
        Ok(Some(tap))
    }
}

/// Writes to a sink, and closes it after its first error.
fn write(sink: &mut Sink, bytes: &[u8]) {
    if let Some(Err(error)) = sink.as_mut().map(|sink| sink.write_all(bytes)) {
        warn(&error);
        *sink = None;
    }
}

pub(crate) fn warn(error: &io::Error) {
    writeln!(io::stderr(), "warning: a record of this run is incomplete: {error}").ok();
}

impl Tap {
    /// Records only the system calls.
    pub(crate) fn of_syscalls(sink: SharedText) -> Self {
        Self { syscalls: Some(Box::new(sink)), ..Self::default() }
    }

    /// Empties the records for a new boot.
    pub(crate) fn begin(&mut self) {
        let sinks = [&mut self.logs, &mut self.syscalls, &mut self.timeline, &mut self.packets];
        sinks.into_iter().flatten().for_each(|sink| sink.clear());
        write(&mut self.packets, PCAP_HEADER.map(u32::to_le_bytes).as_flattened());
        write(&mut self.timeline, perfetto::HEADER.as_bytes());
        (self.perfetto, self.age) = Default::default();
    }

    /// Whether a snapshot of the boot would not do.
    pub(crate) const fn records_boot(&self) -> bool {
        self.logs.is_some() || self.has_syscalls() || self.packets.is_some() || self.files.is_some()
    }

    pub(crate) const fn has_syscalls(&self) -> bool {
        self.syscalls.is_some() || self.timeline.is_some()
    }

    /// The start of a line. The times of the run are those of its report.
    fn stamp(&self, now: Time, name: &str) -> String {
        format!("{}{} {name}", if self.age.is_some() { "" } else { "boot " }, format::time(now))
    }

    pub(crate) fn line(&mut self, now: Time, name: &str, line: &str) {
        let stamp = self.stamp(now, name);
        write(&mut self.logs, format!("{stamp} {line}\n").as_bytes());
        self.note(now, name, line);
        // The user may follow the file. The last flush reports an error.
        self.logs.iter_mut().for_each(|logs| drop(logs.flush()));
    }

    /// Takes the calls of the machine's last step, which began at `now`.
    pub(crate) fn syscalls(&mut self, now: Time, node: &Node) {
        let name = &node.supervisor().config.name;
        let stamp = self.stamp(now, name);
        for call in node.syscalls.take() {
            write(&mut self.syscalls, format!("{stamp} {}\n", call.line).as_bytes());
            if self.timeline.is_some() {
                let end = self.since_boot(now) + call.time.end.saturating_sub(node.machine.uptime);
                write(&mut self.timeline, self.perfetto.call(name, end, &call).as_bytes());
            }
        }
    }

    pub(crate) fn end_boot(&mut self, age: Span) {
        self.age = Some(age);
        self.fault(Time::ZERO, "the run begins");
    }

    pub(crate) fn fault(&mut self, now: Time, text: &str) {
        self.note(now, "faults", text);
    }

    pub(crate) fn lose_power(&mut self, node: &Node) {
        self.perfetto.lose_power(&node.supervisor().config.name);
    }

    fn note(&mut self, now: Time, track: &str, text: &str) {
        if self.timeline.is_some() {
            let at = self.since_boot(now);
            write(&mut self.timeline, self.perfetto.note(track, at, text).as_bytes());
        }
    }

    fn since_boot(&self, now: Time) -> u64 {
        now.plus(self.age.unwrap_or_default()).as_ns()
    }

    pub(crate) fn packet(&mut self, now: Time, packet: &Packet) {
        // A message between agents has no ports, and can be longer than any packet of IPv4.
        if packet.ports() == (0, 0) && packet.data().len() > 65_000 {
            return;
        }
        let time = EPOCH.plus(self.age.unwrap_or_default()).as_ns() + now.as_ns();
        let bytes = packet.to_ipv4();
        let header =
            [time / 1_000_000_000, time % 1_000_000_000, bytes.len() as u64, bytes.len() as u64];
        let header = header.map(|field| u32::try_from(field).unwrap_or(u32::MAX).to_le_bytes());
        write(&mut self.packets, &[header.as_flattened(), &bytes].concat());
    }

    /// Copies the files of the machines, and completes all records.
    pub(crate) fn finish(mut self, nodes: &mut [Node]) {
        write(&mut self.timeline, perfetto::FOOTER.as_bytes());
        let mut sinks = [&mut self.logs, &mut self.syscalls, &mut self.timeline, &mut self.packets]
            .into_iter()
            .flatten();
        let flushed = sinks.try_for_each(|sink| sink.flush());
        let copied = self.files.iter().try_for_each(|directory| {
            nodes.iter_mut().try_for_each(|node| copy_files(node, directory))
        });
        flushed.and(copied).err().iter().for_each(warn);
    }
}

fn copy_files(node: &mut Node, directory: &Path) -> io::Result<()> {
    let directory = directory.join(&node.supervisor().config.name);
    for (path, contents) in node.machine.kernel.files() {
        let path = directory.join(path.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap_or(&directory))?;
        let mut file = File::create(path)?;
        file.set_len(contents.size())?;
        for (offset, bytes) in contents.parts() {
            file.seek(io::SeekFrom::Start(offset))?;
            file.write_all(bytes)?;
        }
    }
    Ok(())
}

impl fmt::Debug for Tap {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Tap").field("age", &self.age).finish_non_exhaustive()
    }
}
