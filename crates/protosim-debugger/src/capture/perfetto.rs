//! Writes processes, threads and system calls in the JSON trace format that Perfetto reads.
//!
//! The format knows only one machine. So each boot of a machine gets its own range of IDs, whose
//! last digits are the IDs that its programs see.
//!
//! For `--perfetto`, the recording passes each call, log line and fault here, and appends the
//! returned text to the file. A call becomes a *slice*, which has a duration, and the others become
//! *instants*.

use std::collections::BTreeMap;

use protosim_kernel::TracedCall;
use serde_json::{Value, json};

/// The start of a file. Its first event names the process that has the logs and the faults.
pub(crate) const HEADER: &str =
    r#"[{"ph":"M","name":"process_name","pid":1,"args":{"name":"logs and faults"}}"#;
pub(crate) const FOOTER: &str = "\n]\n";

/// The ID of that process.
const INSTANTS_PID: u64 = 1;

const IDS_PER_BOOT: u64 = 1_000_000;

/// Turns events into the text between [`HEADER`] and [`FOOTER`]. Times are in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Perfetto {
    /// The number of ID ranges given out so far.
    boots: u64,
    /// The first ID of each machine that has power.
    machines: BTreeMap<String, u64>,
    /// The thread ID of each track of instant events.
    tracks: BTreeMap<String, u64>,
    /// The names that the file has given to processes and threads.
    names: BTreeMap<(&'static str, u64), String>,
    /// When the last call of each thread has returned.
    returned: BTreeMap<u64, u64>,
}

impl Perfetto {
    /// A slice for a call that has returned at `end`.
    pub(crate) fn call(&mut self, machine: &str, end: u64, call: &TracedCall) -> String {
        let first = *self.machines.entry(machine.to_owned()).or_insert_with(|| {
            self.boots += 1;
            self.boots * IDS_PER_BOOT
        });
        let (process_id, program) = &call.process;
        let (thread_id, thread_name) = &call.thread;
        let pid = first + u64::from(*process_id);
        let tid = first + u64::from(*thread_id);

        let mut text = String::new();
        if let Some(program) = program {
            text += &self.name("process_name", pid, pid, &format!("{machine}: {program}"));
        }
        if let Some(name) = thread_name {
            text += &self.name("thread_name", pid, tid, name);
        }

        // The clock of a machine may drift, but the slices of a thread must not overlap.
        let returned = self.returned.entry(tid).or_default();
        let begin = end.saturating_sub(call.time.end - call.time.start).max(*returned);
        *returned = end.max(begin);
        // The phase `X` is a complete event, with a start and a duration.
        text + &element(&json!({
            "ph": "X", "cat": "syscall", "name": call.name, "pid": pid, "tid": tid,
            "ts": micros(begin), "dur": micros(*returned - begin), "args": {"call": call.line},
        }))
    }

    /// An instant on the track with this name.
    pub(crate) fn instant(&mut self, track: &str, at: u64, text: &str) -> String {
        let next = INSTANTS_PID + self.tracks.len() as u64 + 1;
        let tid = *self.tracks.entry(track.to_owned()).or_insert(next);
        let event =
            json!({"ph": "i", "name": text, "pid": INSTANTS_PID, "tid": tid, "ts": micros(at)});
        self.name("thread_name", INSTANTS_PID, tid, track) + &element(&event)
    }

    /// The machine will use its IDs again, for other processes.
    pub(crate) fn lose_power(&mut self, machine: &str) {
        self.machines.remove(machine);
    }

    /// The event that names a process or a thread, unless it has that name already.
    fn name(&mut self, kind: &'static str, pid: u64, tid: u64, name: &str) -> String {
        if self.names.insert((kind, tid), name.to_owned()).is_some_and(|old| old == name) {
            return String::new();
        }
        element(&json!({"ph": "M", "name": kind, "pid": pid, "tid": tid, "args": {"name": name}}))
    }
}

/// An event as the next element of the file's JSON array.
fn element(event: &Value) -> String {
    format!(",\n{event}")
}

/// The format's unit is the microsecond. Parsing text avoids floating-point arithmetic.
fn micros(ns: u64) -> Value {
    format!("{}.{:03}", ns / 1_000, ns % 1_000).parse().expect("it is a number")
}
