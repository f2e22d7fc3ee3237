//! Records a run for other tools: its logs, its calls, its packets and its files.

#![expect(clippy::disallowed_types, reason = "the run takes the request on another thread")]

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use clap::Args;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::format;
use protosim_kernel::Packet;

use super::maelstrom;
use super::node::Computer;
use super::project::Project;

/// The header of a pcap file with times in nanoseconds, whose packets begin with their IP header.
const PCAP_HEADER: [u32; 6] = [0xa1b2_3c4d, 0x0004_0002, 0, 0, 0x0004_0000, 101];

/// The first run of a command takes it. Later runs only explain that one.
static REQUESTED: Mutex<Option<Tap>> = Mutex::new(None);

/// The files that the user asks for. Each begins with the boot of the cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Debugging")]
pub(crate) struct Capture {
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
}

type Sink = Option<Box<dyn Write + Send>>;

/// The destinations of one run's records.
#[derive(Default)]
pub(super) struct Tap {
    logs: Sink,
    calls: Sink,
    packets: Sink,
    files: Option<PathBuf>,
    /// The length of the boot, once it is over.
    pub(super) age: Option<Span>,
}

impl Capture {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.logs, &self.strace, &self.pcap, &self.files].into_iter().flatten()
    }

    /// Creates the files, and lets the next run fill them.
    pub(crate) fn request(self) -> Result<(), String> {
        if self.paths().next().is_none() {
            return Ok(());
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
        let (logs, calls, packets) = (create(self.logs)?, create(self.strace)?, create(self.pcap)?);
        let mut tap = Tap { logs, calls, packets, files: self.files, age: None };
        write(&mut tap.packets, PCAP_HEADER.map(u32::to_le_bytes).as_flattened());
        *REQUESTED.lock().unwrap_or_else(PoisonError::into_inner) = Some(tap);
        Ok(())
    }
}

/// Writes to a sink, and closes it after its first error.
fn write(sink: &mut Sink, bytes: &[u8]) {
    if let Some(Err(error)) = sink.as_mut().map(|sink| sink.write_all(bytes)) {
        warn(&error);
        *sink = None;
    }
}

fn warn(error: &io::Error) {
    writeln!(io::stderr(), "warning: a record of this run is incomplete: {error}").ok();
}

impl Tap {
    /// What the user has asked for, unless a run has taken it.
    pub(super) fn requested() -> Option<Self> {
        REQUESTED.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Records only the calls.
    pub(super) fn of_calls(sink: impl Write + Send + 'static) -> Self {
        Self { calls: Some(Box::new(sink)), ..Self::default() }
    }

    pub(super) const fn has_calls(&self) -> bool {
        self.calls.is_some()
    }

    /// The start of a line. The times of the run are those of its report.
    fn stamp(&self, now: Time, name: &str) -> String {
        format!("{}{} {name}", if self.age.is_some() { "" } else { "boot " }, format::time(now))
    }

    pub(super) fn line(&mut self, now: Time, node: NodeIndex, line: &str) {
        let stamp = self.stamp(now, &Project::get().machines[node.index()].name);
        write(&mut self.logs, format!("{stamp} {line}\n").as_bytes());
    }

    pub(super) fn calls(&mut self, now: Time, name: &str, calls: Vec<String>) {
        let stamp = self.stamp(now, name);
        for call in calls {
            write(&mut self.calls, format!("{stamp} {call}\n").as_bytes());
        }
    }

    pub(super) fn packet(&mut self, now: Time, packet: &Packet) {
        // A message of Maelstrom can be longer than any packet of IPv4.
        if maelstrom::is_message(packet) && packet.data().len() > 65_000 {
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
    pub(super) fn finish(mut self, computers: &mut [Computer]) {
        let mut sinks = [&mut self.logs, &mut self.calls, &mut self.packets].into_iter().flatten();
        let flushed = sinks.try_for_each(|sink| sink.flush());
        let copied = self.files.iter().try_for_each(|directory| {
            computers.iter_mut().try_for_each(|computer| copy_files(computer, directory))
        });
        flushed.and(copied).err().iter().for_each(warn);
    }
}

fn copy_files(computer: &mut Computer, directory: &Path) -> io::Result<()> {
    let directory = directory.join(&computer.supervisor.plan.name);
    for (path, contents) in computer.machine.files() {
        let path = directory.join(path.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap_or(&directory))?;
        fs::write(path, contents)?;
    }
    Ok(())
}

impl fmt::Debug for Tap {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Tap").field("age", &self.age).finish_non_exhaustive()
    }
}
