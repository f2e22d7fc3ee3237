//! Extends the search for race conditions to Go, Python, Ruby, Java and .NET.
//!
//! A *schedule* stops threads at *preemption points* in machine code, and picks the next thread by
//! random priorities. Each of these runtimes needs more than that:
//!
//! | module | the problem | the remedy |
//! |---|---|---|
//! | `go` | goroutines share a few threads | they yield at the points |
//! | `python` | the stopped thread has the interpreter's lock | it stays until another one asks for it |
//! | `ruby` | the stopped thread has the interpreter's lock | its time slice runs out |
//! | `java` | the machine code is generated | the interpreter traps in the user's classes |
//! | `dotnet` | all of the user's code is JIT-compiled | threads pass through it in single steps |
//!
//! A runtime that schedules its own threads always makes the switch itself, so each resulting order
//! is possible on Linux. Without a schedule, nothing here changes a process.

mod budget;
mod dotnet;
mod go;
pub(super) mod invoke;
mod java;
pub(super) mod peek;
mod python;
mod ruby;

use self::budget::Budget;
use self::dotnet::Dotnet;
use self::go::Go;
use self::java::Jvm;
use self::python::Python;
use self::ruby::Ruby;
use super::{State, holds, interleaving, linking};
use crate::abi::PROT_EXEC;
use crate::call::Call;
use crate::clock::Nanos;
use crate::event::HeldAt;
use crate::fs;
use crate::platform::{Frame, MACHINE, Runtime, Trap, Turn};

/// The runtimes whose programs have no preemption points unless a driver provides them, by the file
/// that has their engine.
const UNPREEMPTED: [(&str, &str); 11] = [
    ("libcoreclr", ".NET"),
    ("mono-sgen", "Mono"),
    ("node", "Node.js"),
    ("libnode", "Node.js"),
    ("deno", "Deno"),
    ("bun", "Bun"),
    ("beam", "Erlang"),
    ("ruby", "Ruby"),
    ("libruby", "Ruby"),
    ("libpypy", "PyPy"),
    ("libjvm", "Java"),
];

/// What the kernel knows about the runtime in one address space.
#[derive(Clone, Debug, Default)]
pub(super) struct RuntimeState {
    /// A runtime is recognized only after it has started a thread.
    has_new_thread: bool,
    /// Whether the files of the address space have been compared with [`UNPREEMPTED`].
    is_classified: bool,
    /// Whether one of the files of the address space is named after Ruby.
    is_named_ruby: bool,
    driver: Option<Box<Driver>>,
    budget: Budget,
}

impl RuntimeState {
    /// Makes all further draws independent of what has happened so far.
    pub(super) fn start_over(&mut self) {
        self.budget = Budget::default();
        match self.driver.as_deref_mut() {
            Some(Driver::Python(python)) => python.start_over(),
            Some(Driver::Java(jvm)) => jvm.start_over(),
            Some(Driver::Go(_) | Driver::Ruby(_) | Driver::Dotnet(_)) | None => {}
        }
    }
}

#[derive(Clone, Debug)]
enum Driver {
    Go(Go),
    Python(Python),
    Ruby(Ruby),
    Java(Jvm),
    Dotnet(Dotnet),
}

/// Whose code an interpreter executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Own,
    Library,
    TestFramework,
}

/// How a thread gives way to others after its turn.
#[derive(Clone, Copy, Debug)]
pub(super) enum Pause {
    /// The thread is at the bytecode or the instruction with this key, which is a preemption point.
    Point { key: u64 },
    /// The thread is held at a bytecode for this long.
    Hold(Nanos),
    /// The thread seems to spin, and so lets the other threads run.
    Backoff { until: Nanos },
    /// The thread's syscall begins this much later.
    LateCall(Nanos),
}

fn state<'a>(call: &'a mut Call<'_>) -> &'a mut RuntimeState {
    &mut call.kernel.tasks.memory(call.space).runtime
}

fn budget<'a>(call: &'a mut Call<'_>) -> &'a mut Budget {
    let now = call.kernel.now();
    let budget = &mut state(call).budget;
    budget.refill(now);
    budget
}

/// Takes the driver out of the kernel for a while, because it needs the whole kernel.
fn with_driver<T>(
    call: &mut Call<'_>,
    work: impl FnOnce(&mut Driver, &mut Call<'_>) -> Option<T>,
) -> Option<T> {
    let mut driver = state(call).driver.take()?;
    let result = work(&mut driver, call);
    state(call).driver = Some(driver);
    result
}

pub(super) fn note_new_thread(call: &mut Call<'_>) {
    state(call).has_new_thread = true;
    budget(call).add_thread();
    if std::mem::replace(&mut state(call).is_classified, true) {
        return;
    }
    let areas = call.kernel.tasks.memory(call.space).areas();
    let code = areas.filter(|area| area.protection & PROT_EXEC != 0);
    for file in Vec::from_iter(code.filter_map(|area| area.file)) {
        match runtime_of_file(&fs::path_of(call.kernel, file.id)) {
            // Other implementations of Ruby use the same names, so this depends on `attach`.
            Some("Ruby") => state(call).is_named_ruby = true,
            Some("Java" | ".NET") if MACHINE == "x86_64" => {}
            other => call.kernel.scheduler.unpreempted_runtimes.extend(other),
        }
    }
}

fn runtime_of_file(path: &str) -> Option<&'static str> {
    let name = path.rsplit('/').next()?;
    // A version or an extension may follow, as in `libruby-3.1.so.3.1` and `beam.smp`.
    let matches = |file: &str| {
        name.strip_prefix(file).is_some_and(|rest| {
            let is_version =
                rest.trim_start_matches('-').starts_with(|next: char| next.is_ascii_digit());
            rest.is_empty() || rest.starts_with('.') || is_version
        })
    };
    let (_, runtime) = UNPREEMPTED.iter().find(|(file, _)| matches(file))?;
    Some(runtime)
}

fn attach(call: &mut Call<'_>) -> Option<Driver> {
    Some(match call.platform.runtime(call.space)? {
        Runtime::Go { preempt_flag } => Driver::Go(Go::new(preempt_flag)),
        Runtime::Python => Driver::Python(Python::attach(call)?),
        Runtime::Ruby => Driver::Ruby(Ruby::attach(call)?),
        Runtime::Java => Driver::Java(Jvm::attach(call)?),
        Runtime::Dotnet => Driver::Dotnet(Dotnet::attach(call)?),
    })
}

/// Tells a survey that the caller's machine needs schedules even if the platform finds no sites.
const fn note_hidden_points(call: &mut Call<'_>) {
    if let Some(census) = &mut call.kernel.scheduler.survey {
        census.has_hidden_points = true;
    }
}

pub(super) fn is_attached(call: &mut Call<'_>) -> bool {
    state(call).driver.is_some()
}

const fn is_searching(call: &Call<'_>) -> bool {
    call.kernel.scheduler.holds.schedule.is_some()
}

/// Whether another thread of the caller's process is ready to run, or will be `within` this time.
fn has_rival(call: &Call<'_>, within: Nanos) -> bool {
    let tasks = &call.kernel.tasks;
    let soon = call.kernel.now() + within;
    tasks.tids(call.pid).into_iter().any(|tid| tid != call.tid && tasks.is_ready(tid, soon))
}

/// Whether a trap has another cause than a tripwire that has since been removed from the turn.
pub(super) fn ends_turn(trap: &Trap, turn: &Turn) -> bool {
    *trap != Trap::Reached || turn.tripwires.iter().any(|tripwire| tripwire.visits == 0)
}

/// Runs one turn of the caller. If that ends at a bytecode, the trap is [`Trap::Reached`]. The
/// scheduler must [`apply`] the pause after it has handled the trap.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> (Trap, Option<Pause>) {
    // A start that is equal in many runs must not depend on the schedule.
    if call.process().linking.is_some() {
        return (linking::run(call, turn), None);
    }
    let is_wanted = is_searching(call) || call.kernel.scheduler.survey.is_some();
    let has_new_thread = is_wanted && std::mem::take(&mut state(call).has_new_thread);
    if has_new_thread && state(call).driver.is_none() {
        state(call).driver = attach(call).map(Box::new);
        if state(call).is_named_ruby && !is_attached(call) {
            call.kernel.scheduler.unpreempted_runtimes.insert("Ruby");
        }
    }
    match state(call).driver.as_deref() {
        Some(Driver::Python(_)) => python::run(call, turn),
        Some(Driver::Java(_)) => java::run(call, turn, has_new_thread),
        Some(Driver::Ruby(_)) => ruby::run(call, turn),
        Some(Driver::Dotnet(_)) => dotnet::run(call, turn),
        Some(Driver::Go(_)) | None => (interleaving::run(call, turn), None),
    }
}

pub(super) fn apply(call: &mut Call<'_>, pause: Pause) {
    match pause {
        Pause::Point { key } => super::schedule::reach_bytecode(call, key),
        Pause::Hold(span) => {
            call.thread().state = State::Preempted { until: call.kernel.now() + span };
            holds::announce(call, HeldAt::Bytecode, span);
        }
        Pause::Backoff { until } => call.thread().state = State::Preempted { until },
        Pause::LateCall(span) => {
            if let State::Entering { from } = &mut call.thread().state {
                *from += span;
            }
        }
    }
}

/// Lets a goroutine yield, if the caller runs one and has stopped at a preemption point.
pub(super) fn at_point(call: &mut Call<'_>, key: u64) {
    let yields = with_driver(call, |driver, call| match driver {
        Driver::Go(go) => Some(go.at_point(call, key)),
        Driver::Python(_) | Driver::Ruby(_) | Driver::Java(_) | Driver::Dotnet(_) => None,
    });
    if yields == Some(true) {
        interleaving::note_yield(call);
    }
}

/// The ID of the caller's goroutine. Unlike the other functions here, this needs no schedule.
pub(super) fn goroutine(call: &mut Call<'_>) -> Option<u64> {
    go_runtime(call)?.goroutine(call)
}

/// The address of the list of all goroutines. The caller must be running the main one.
pub(super) fn find_goroutine_list(call: &mut Call<'_>) -> Option<u64> {
    go_runtime(call)?;
    go::find_list(call)
}

/// The number of goroutines in that `list` that have not ended, including those of the runtime.
pub(super) fn count_goroutines(call: &mut Call<'_>, list: u64) -> Option<u32> {
    go_runtime(call)?.count(call, list)
}

fn go_runtime(call: &mut Call<'_>) -> Option<Go> {
    let Runtime::Go { preempt_flag } = call.platform.runtime(call.space)? else { return None };
    Some(Go::new(preempt_flag))
}

/// What a stopped thread stands for in an interleaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Actor {
    /// A thread that executes the program's own machine code.
    Thread,
    /// A thread in an interpreter, whose machine code would mean nothing to a user.
    Script,
    Goroutine(u64),
    /// The thread is busy with the internals of a runtime, such as scheduling or compiling.
    Runtime,
}

pub(super) fn actor(call: &mut Call<'_>) -> Actor {
    let actor = with_driver(call, |driver, call| {
        Some(match driver {
            Driver::Go(go) => go.goroutine(call).map_or(Actor::Runtime, Actor::Goroutine),
            Driver::Java(jvm) if jvm.current_class(call).is_none() => Actor::Runtime,
            Driver::Java(_) => Actor::Script,
            Driver::Python(python) => python.actor(call),
            Driver::Ruby(ruby) => ruby.actor(call),
            Driver::Dotnet(_) => Dotnet::actor(call),
        })
    });
    actor.unwrap_or(Actor::Thread)
}

/// The caller's frames in Java, Python or Ruby, innermost first. Empty for other programs.
pub(super) fn stack(call: &mut Call<'_>) -> Vec<Frame> {
    let frames = with_driver(call, |driver, call| match driver {
        Driver::Java(jvm) => Some(jvm.stack(call)),
        Driver::Ruby(ruby) => Some(Vec::from_iter(ruby.frame(call))),
        Driver::Go(_) | Driver::Dotnet(_) => Some(Vec::new()),
        Driver::Python(_) => None,
    });
    frames.unwrap_or_else(|| super::python::stack(call))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_is_recognized_by_its_file_with_any_version() {
        for (path, runtime) in [
            ("/usr/share/dotnet/libcoreclr.so", Some(".NET")),
            ("/usr/lib/libruby-3.1.so.3.1", Some("Ruby")),
            ("/opt/libpypy3.10-c.so", Some("PyPy")),
            ("/usr/bin/node", Some("Node.js")),
            ("/usr/bin/node-exporter", None),
            ("/node/bundler", None),
        ] {
            assert_eq!(runtime_of_file(path), runtime, "{path}");
        }
    }
}
