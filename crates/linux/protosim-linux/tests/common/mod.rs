//! Runs commands on a simulated machine.
//!
//! These helpers play the simulator for a single machine: they run it, collect its events, and move
//! its clocks to its next deadline. The command is usually the test's own executable. Times are in
//! nanoseconds.

use std::fmt::Write as _;

use protosim_kernel::{Clocks, Command, Config, Event, Exit, Job, Machine, User};
use protosim_linux::{Host, Options};

pub(crate) const SECOND: u64 = 1_000_000_000;

/// The path of this test's executable.
pub(crate) fn executable() -> String {
    let path = std::env::current_exe().expect("the test has an executable");
    path.to_str().expect("its path is UTF-8").to_owned()
}

/// The directory of this test's executable.
pub(crate) fn directory() -> String {
    executable().rsplit_once('/').expect("the path is absolute").0.to_owned()
}

/// A machine that can see this test's executable.
pub(crate) fn machine_with(options: Options, seed: u64) -> Machine {
    let mut config = Config::new("one", [10, 0, 0, 1].into());
    config.visible.push(directory());
    let host = Host::new(options).expect("this computer can run programs");
    let mut machine = host.machine(config, seed).expect("there is room for a process");
    machine.set_clocks(Clocks { monotonic: 100 * SECOND, realtime: 1_800_000_000 * SECOND });
    machine
}

pub(crate) fn start(machine: &mut Machine, arguments: &[&str]) -> Job {
    start_as(User::default(), machine, arguments)
}

pub(crate) fn start_as(user: User, machine: &mut Machine, arguments: &[&str]) -> Job {
    let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
    let environment = vec![("PATH".to_owned(), "/usr/bin:/bin".to_owned())];
    let command = Command {
        arguments,
        environment,
        directory: "/data".to_owned(),
        user,
        ..Command::default()
    };
    machine.start(&command).expect("the program starts")
}

/// Runs until `is_last` accepts an event, nothing is left to do, or ten minutes have passed.
pub(crate) fn run_until(machine: &mut Machine, is_last: impl Fn(&Event) -> bool) -> Vec<Event> {
    let end = machine.clocks().monotonic + 600 * SECOND;
    let mut events = Vec::new();
    loop {
        let new = machine.run();
        machine.audit();
        let is_over = new.iter().any(&is_last);
        events.extend(new);
        if is_over || machine.deadline().is_some_and(|next| next >= end) || !advance(machine) {
            return events;
        }
    }
}

/// Sets the clocks to the machine's deadline. Returns false if it has none.
pub(crate) fn advance(machine: &mut Machine) -> bool {
    let (Some(monotonic), now) = (machine.deadline(), machine.clocks()) else { return false };
    machine.set_clocks(Clocks { monotonic, realtime: now.realtime + monotonic - now.monotonic });
    true
}

/// Runs until a job has ended, and returns its lines, followed by how it ended unless with code 0.
pub(crate) fn finish(machine: &mut Machine, job: Job) -> String {
    let is_end = |event: &Event| matches!(event, Event::Exited { job: ended, .. } if *ended == job);
    let mut output = String::new();
    let mut end = "never ends\n".to_owned();
    for event in run_until(machine, is_end) {
        match event {
            Event::Line { text, .. } => writeln!(output, "{text}").expect("a string has room"),
            Event::Exited { exit: Exit::Code(0), .. } => end.clear(),
            Event::Exited { exit: Exit::Code(code), .. } => end = format!("exit code {code}\n"),
            Event::Exited { exit: Exit::Signal(signal), .. } => {
                end = format!("signal {}\n", signal.0)
            }
            Event::Failed(reason) => end = format!("failed: {reason}\n"),
            _ => {}
        }
    }
    output + &end
}
