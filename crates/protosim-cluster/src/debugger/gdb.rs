//! Offers a process to gdb, on a port of the loopback interface.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};

use gdbstub::stub::GdbStub;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Time;
use protosim_engine::format;

use super::remote::Remote;
use super::replay::Replay;
use super::timeline::Timeline;

/// The usual port of remote targets. If it is taken, any free one serves.
const PORT: u16 = 1234;

/// The most processes that are listed.
const LISTED: usize = 12;

/// The turns of a process, of which there is at least one.
struct Process {
    number: usize,
    turns: Vec<usize>,
}

impl Process {
    fn first_and_last(&self) -> [usize; 2] {
        [self.turns[0], self.turns[self.turns.len() - 1]]
    }

    fn row(&self, timeline: &Timeline) -> String {
        let [from, to] = self.first_and_last().map(|turn| format::time(timeline.time(turn)));
        let last = &timeline.turns[self.first_and_last()[1]];
        let crash = last.crash.map(|signal| format!(", dies of {signal}")).unwrap_or_default();
        let (name, pid) = (format!("{}:{}", timeline.machine, self.number), last.pid);
        format!("  {name}  {} (process {pid}), active from {from} to {to}{crash}\n", last.program)
    }
}

/// The processes that run after the boot, the most likely wish of the user first.
fn processes(timeline: &Timeline, moment: Option<Time>) -> Vec<Process> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (turn, record) in timeline.turns.iter().enumerate() {
        all.entry(record.space).or_default().push(turn);
    }
    let mut all: Vec<_> =
        all.into_values().zip(1..).map(|(turns, number)| Process { number, turns }).collect();
    all.sort_by_key(|process| {
        let [from, to] = process.first_and_last().map(|turn| timeline.time(turn));
        let distance = moment.map(|moment| (moment < from, moment.max(to).since(to)));
        let crash = timeline.turns[process.first_and_last()[1]].crash;
        (distance, crash.is_none(), std::cmp::Reverse(process.turns.len()))
    });
    all
}

/// Serves one session. `wanted` is the number of a process.
pub(super) fn serve(
    timeline: Timeline,
    wanted: Option<usize>,
    moment: Option<Time>,
) -> Result<(), Diagnostic> {
    let (mut others, machine) = (processes(&timeline, moment), &timeline.machine);
    let Some(chosen) = others.iter().position(|it| wanted.is_none_or(|number| it.number == number))
    else {
        let count = others.len();
        let error = Diagnostic::new(format!("--gdb: {machine} has no such process"));
        return Err(error.hint(format!("{count} of its processes do anything after the boot")));
    };
    let chosen = others.remove(chosen);
    let mut text = format!("Debugging:\n\n{}", chosen.row(&timeline));
    if !others.is_empty() {
        text += "\n--gdb can also take:\n\n";
        text.extend(others.iter().take(LISTED).map(|process| process.row(&timeline)));
        text.extend(
            (others.len() > LISTED).then_some("  and more: --at lists those near a moment\n"),
        );
    }
    let config = timeline.origin.config().machines.iter().find(|config| config.name == *machine);
    let container = config.and_then(|config| config.container.as_ref());
    let root = container.map_or("/", |container| &container.image.path).to_owned();
    let last = chosen.turns.iter().rfind(|turn| Some(timeline.time(**turn)) <= moment);
    let replay = Replay::new(timeline, *last.unwrap_or(&chosen.turns[0]), moment);
    let replay = replay.map_err(|_| diverged())?;
    let now = format::time(replay.now());
    let connect = || -> io::Result<_> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = bind(PORT).or_else(|_| bind(0))?;
        super::say(&format!(
            "{text}\nThe cluster stands still at {now}, the nearest moment at which this process \
             runs.\nIn another terminal or an editor, run:\n\n  \
             gdb -ex 'set sysroot {root}' -ex 'target remote {}'\n",
            listener.local_addr()?
        ));
        Ok(listener.accept()?.0)
    };
    let stream = connect().map_err(|error| format!("cannot wait for gdb: {error}"))?;
    match GdbStub::new(stream).run_blocking::<Remote>(&mut Remote::new(replay)) {
        Err(error) if error.is_target_error() => Err(diverged()),
        Err(error) if !error.is_connection_error() => Err(format!("--gdb: {error:?}").into()),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn diverged() -> Diagnostic {
    Diagnostic::new("--gdb: a replay differs from the first run, or has exceeded --run-limit")
        .hint("a sweep checks whether the programs are deterministic")
}
