//! `--gdb`: time-travel debugging of one process, served to gdb on a loopback port.
//!
//! `timeline` records the turns of a machine, `cursor` moves within one turn, `replay` moves across
//! turns, and `remote` speaks gdb's protocol. This file chooses the process, and waits for gdb to
//! connect.
//!
//! `arch` encodes registers for gdb. A *moment* is the simulated time that the user has chosen with
//! `--at`.

mod arch;
mod cursor;
mod owner;
mod remote;
mod replay;
mod timeline;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use gdbstub::stub::GdbStub;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Time;
use protosim_engine::format;

use self::remote::Remote;
use self::replay::Replay;
pub use self::timeline::Debuggee;
pub(crate) use self::timeline::Timeline;

/// The usual port of remote targets. If it is taken, any free one serves.
const PORT: u16 = 1234;

/// How many other processes are offered to the user.
const MAX_LISTED: usize = 12;

struct Process {
    /// The `N` in `--gdb MACHINE:N`.
    number: usize,
    /// Indices into the timeline. There is at least one.
    turns: Vec<usize>,
}

impl Process {
    fn first_turn(&self) -> usize {
        self.turns[0]
    }

    fn last_turn(&self) -> usize {
        self.turns[self.turns.len() - 1]
    }

    fn row(&self, timeline: &Timeline) -> String {
        let name = format!("{}:{}", timeline.machine, self.number);
        let from = format::time(timeline.time(self.first_turn()));
        let to = format::time(timeline.time(self.last_turn()));
        let last = &timeline.turns[self.last_turn()];
        let crash = last.crash.map(|signal| format!(", is killed by {signal}")).unwrap_or_default();
        format!(
            "  {name}  {} (process {}), active from {from} to {to}{crash}\n",
            last.program, last.pid
        )
    }
}

/// The processes that run after the boot. The one that the user most likely wants comes first.
fn processes(timeline: &Timeline, moment: Option<Time>) -> Vec<Process> {
    let mut by_address_space = BTreeMap::<_, Vec<_>>::new();
    for (turn, record) in timeline.turns.iter().enumerate() {
        by_address_space.entry(record.space).or_default().push(turn);
    }
    let numbered = by_address_space.into_values().zip(1..);
    let mut processes: Vec<_> = numbered.map(|(turns, number)| Process { number, turns }).collect();

    // Prefer a process that is active at the moment, then one that crashes, then a busy one.
    processes.sort_by_key(|process| {
        let from = timeline.time(process.first_turn());
        let to = timeline.time(process.last_turn());
        let starts_later = moment.is_some_and(|moment| moment < from);
        let inactive_for = moment.map(|moment| moment.max(to).since(to));
        let survives = timeline.turns[process.last_turn()].crash.is_none();
        (starts_later, inactive_for, survives, Reverse(process.turns.len()))
    });
    processes
}

fn process_list(timeline: &Timeline, chosen: &Process, others: &[Process]) -> String {
    let mut text = format!("Debugging:\n\n{}", chosen.row(timeline));
    if !others.is_empty() {
        text += "\n--gdb can also take:\n\n";
        text.extend(others.iter().take(MAX_LISTED).map(|process| process.row(timeline)));
    }
    if others.len() > MAX_LISTED {
        text += "  and more: --at lists those near a moment\n";
    }
    text
}

/// Tells the user how to connect, and waits for that.
fn accept(process_list: &str, sysroot: &str, now: Time) -> io::Result<TcpStream> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).or_else(|error| {
        tracing::debug!(%error, "cannot listen on port {PORT}, so gdb will use another one");
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
    })?;
    crate::say(&format!(
        "{process_list}\nThe run is paused at {}, the nearest moment at which this process \
         runs.\nIn another terminal or an editor, run:\n\n  \
         gdb -ex 'set sysroot {sysroot}' -ex 'target remote {}'\n",
        format::time(now),
        listener.local_addr()?
    ));
    owner::accept_own(&listener)
}

/// Splits the value of `--gdb` into a machine and the number of a process.
#[must_use]
pub fn split_target(target: &str) -> (&str, Option<usize>) {
    if let Some((machine, number)) = target.split_once(':')
        && let Ok(number) = number.parse()
    {
        return (machine, Some(number));
    }
    (target, None)
}

/// Records a run of the host's programs, and serves one gdb session on it. `target` is the value of
/// `--gdb`. The session begins at `moment`, or else at the start.
///
/// # Errors
///
/// If there is no such process, or if the run does not repeat.
pub fn debug(run: Box<dyn Debuggee>, target: &str, moment: Option<Time>) -> Result<(), Diagnostic> {
    let (name, process) = split_target(target);
    serve(Timeline::record(run, name), "/", process, moment)
}

/// Serves one gdb session. `sysroot` is the host directory with the machine's executables and
/// libraries, and `wanted` is the number of a process.
pub(super) fn serve(
    timeline: Timeline,
    sysroot: &str,
    wanted: Option<usize>,
    moment: Option<Time>,
) -> Result<(), Diagnostic> {
    let mut processes = processes(&timeline, moment);
    let is_wanted = |process: &Process| wanted.is_none_or(|number| process.number == number);
    let Some(index) = processes.iter().position(is_wanted) else {
        let count = processes.len();
        let error = Diagnostic::new(format!("--gdb: {} has no such process", timeline.machine));
        return Err(error.hint(format!("{count} of its processes do anything after the boot")));
    };
    let chosen = processes.remove(index);
    let list = process_list(&timeline, &chosen, &processes);

    let last_before =
        moment.and_then(|moment| chosen.turns.iter().rfind(|turn| timeline.time(**turn) <= moment));
    let turn = last_before.copied().unwrap_or_else(|| chosen.first_turn());
    let replay = Replay::new(timeline, turn, moment).map_err(|_| diverged())?;

    let stream = accept(&list, sysroot, replay.now())
        .map_err(|error| format!("cannot wait for gdb: {error}"))?;
    match GdbStub::new(stream).run_blocking::<Remote>(&mut Remote::new(replay)) {
        Err(error) if error.is_target_error() => Err(diverged()),
        Err(error) if !error.is_connection_error() => Err(format!("--gdb: {error:?}").into()),
        // A closed connection means that the user has quit gdb.
        Ok(_) | Err(_) => Ok(()),
    }
}

fn diverged() -> Diagnostic {
    Diagnostic::new("--gdb: a replay differs from the first run, or has exceeded --run-limit")
        .hint("a sweep checks whether the programs are deterministic")
}
