//! Describes the asyncio tasks of a stuck Python process.
//!
//! The stack of its thread only shows an idle event loop. The tasks show what the program waits for,
//! and often that a background task has died unnoticed. A copy of the process runs `asyncio.py` to
//! list them.

use protosim_engine::format::{abridged, counted};
use protosim_engine::run::{ListItem, Part};
use protosim_kernel::platform::Frame;
use protosim_kernel::{Machine, ThreadStatus};

use crate::runtime::python_origin;
use crate::stack::{Origin, Stack};

/// The script gets its own namespace, because the user's globals may shadow Python's builtins.
const SCRIPT: &str = concat!("exec(r'''", include_str!("asyncio.py"), "''', {})");

/// An event loop waits in one of these system calls.
const POLLS: [&str; 3] = ["epoll_wait", "epoll_pwait", "epoll_pwait2"];

const MAX_DEATHS: usize = 2;
const MAX_WAITS: usize = 5;
const MAX_FRAMES: usize = 6;
const MAX_ERROR_CHARS: usize = 120;

/// The asyncio tasks of some machines. Equal tasks on several machines count once.
#[derive(Debug, Default)]
pub struct AsyncioTasks {
    tasks: Vec<Task>,
}

#[derive(Debug, PartialEq, Eq)]
struct Task {
    machines: Vec<String>,
    /// The exception that has ended the task, if no code has retrieved it.
    error: Option<String>,
    /// The frames outside the standard library, innermost first.
    frames: Vec<(Frame, Origin)>,
}

impl AsyncioTasks {
    /// Adds the tasks of all processes on the machine with this `name`. The machine is forked, but
    /// not changed. `redact` removes secrets from a line, before any error is abridged.
    pub fn collect(&mut self, name: &str, machine: &mut Machine, redact: impl Fn(&mut String)) {
        let polls = |thread: &&ThreadStatus| {
            thread.call.as_ref().is_some_and(|call| POLLS.contains(&call.name))
        };
        let mut inspection = None;
        for process in machine.processes() {
            if let Some(thread) = process.threads.iter().find(polls) {
                let inspection = inspection.get_or_insert_with(|| machine.inspect());
                let mut lines = inspection.output_of_python(thread.tid, SCRIPT);
                lines.iter_mut().for_each(&redact);
                self.add(name, &lines);
            }
        }
    }

    /// Parses the output of the script.
    fn add(&mut self, machine: &str, lines: &[String]) {
        for chunk in lines.chunk_by(|_, next| !next.starts_with("task\t")) {
            let Some(error) = chunk[0].strip_prefix("task\t") else { continue };
            let error = (!error.is_empty()).then(|| abridged(error, MAX_ERROR_CHARS));
            let all = chunk.iter().filter_map(|line| parse_frame(line)).collect();
            let mut frames = Stack::new(all, python_origin).frames;
            frames.retain(|(_, origin)| *origin > Origin::Runtime);
            if frames.is_empty() {
                continue;
            }

            // One fault kills the same task of several workers at different depths.
            let is_equal = |task: &&mut Task| {
                let has_same_root = task.frames.last() == frames.last();
                task.error == error && (task.frames == frames || error.is_some() && has_same_root)
            };
            match self.tasks.iter_mut().find(is_equal) {
                Some(task) if task.machines.iter().any(|name| name == machine) => {}
                Some(task) => task.machines.push(machine.to_owned()),
                None => self.tasks.push(Task { machines: vec![machine.to_owned()], error, frames }),
            }
        }
    }

    /// The tasks that have died without any code noticing. Those in the user's code come first.
    fn dead_tasks(&self) -> Vec<(&Task, &str)> {
        let mut dead = Vec::from_iter(
            self.tasks.iter().filter_map(|task| Some((task, task.error.as_deref()?))),
        );
        dead.sort_by_key(|(task, _)| !task.is_own());
        dead
    }

    /// A sentence about each task that has died without any code noticing.
    #[must_use]
    pub fn deaths(&self) -> Vec<Part> {
        let dead = self.dead_tasks();
        let sentence = |(task, error): &(&Task, &str)| {
            let (name, machines) = (short(task.outermost()), task.machines.join(", "));
            Part::prose(format!(
                "The asyncio task {name} on {machines} has died unnoticed: {error}"
            ))
        };
        let mut parts = Vec::from_iter(dead.iter().take(MAX_DEATHS).map(sentence));
        if dead.len() > MAX_DEATHS {
            let others = counted((dead.len() - MAX_DEATHS) as u64, "more task");
            parts.push(Part::prose(format!("The same goes for {others}.")));
        }
        parts
    }

    /// The stacks of those dead tasks, and where the other tasks wait.
    #[must_use]
    pub fn details(&self) -> Vec<Part> {
        let dead = self.dead_tasks().into_iter().take(MAX_DEATHS);
        let mut parts = Vec::from_iter(dead.map(|(task, _)| task.stack()));
        let waiting = self.tasks.iter().filter(|task| task.error.is_none());
        let (own, others): (Vec<_>, Vec<_>) = waiting.partition(|task| task.is_own());
        parts.extend(list("Your asyncio tasks are waiting:", &own));
        parts.extend(list("The asyncio tasks of libraries are waiting:", &others));
        parts
    }
}

fn list(title: &str, tasks: &[&Task]) -> Option<Part> {
    let mut items = Vec::from_iter(tasks.iter().take(MAX_WAITS).map(|task| task.wait()));
    if tasks.len() > MAX_WAITS {
        items.push(ListItem::new(counted((tasks.len() - MAX_WAITS) as u64, "more task")));
    }
    (!items.is_empty()).then(|| Part::List { title: Some(title.to_owned()), items })
}

impl Task {
    fn is_own(&self) -> bool {
        self.frames.iter().any(|(_, origin)| *origin == Origin::Own)
    }

    /// The frame that names the task.
    fn outermost(&self) -> &Frame {
        &self.frames[self.frames.len() - 1].0
    }

    fn stack(&self) -> Part {
        let mut frames = Vec::from_iter(self.frames.iter().map(|(frame, _)| short(frame)));
        // The outer frames show what the task was for, and so matter most.
        if frames.len() > MAX_FRAMES {
            frames.splice(1..frames.len() - (MAX_FRAMES - 2), ["...".to_owned()]);
        }
        Part::Stack { title: "Stack of the dead task:".to_owned(), frames }
    }

    fn wait(&self) -> ListItem {
        let (innermost, outermost) = (&self.frames[0].0, self.outermost());
        let text = format!("{}: task {}", self.machines.join(", "), short(outermost));
        let mut details = Vec::new();
        let own = self.frames.iter().find(|(_, origin)| *origin == Origin::Own);
        if let Some((own, _)) = own.filter(|(own, _)| own != innermost && own != outermost) {
            details.push(format!("has called {}", short(own)));
        }
        if innermost != outermost {
            details.push(format!("waits in {}", short(innermost)));
        }
        ListItem { text, details }
    }
}

fn parse_frame(line: &str) -> Option<Frame> {
    let mut fields = line.strip_prefix("frame\t")?.splitn(3, '\t');
    let function = fields.next()?.to_owned();
    let line = fields.next()?.parse().ok();
    Some(Frame { function, line, file: fields.next()?.to_owned() })
}

/// A frame whose path begins with its package, or else is only the name of its file.
fn short(frame: &Frame) -> String {
    let path = &frame.file;
    let start = path.rsplit_once("-packages/").or_else(|| path.rsplit_once('/'));
    let file = start.map_or(path.as_str(), |(_, rest)| rest).to_owned();
    Frame { file, ..frame.clone() }.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITING: &str = "task\t
frame\twait\t213\t/usr/lib/python3.11/asyncio/locks.py
frame\tget\t9\t/env/site-packages/pool/core.py
frame\tcharge\t5\t/app/shop.py
frame\trun\t40\t/env/site-packages/queue/worker.py";

    const DEAD: &str = "task\tConnectionError: reset
frame\tfetch\t80\t/env/site-packages/queue/consumer.py";

    fn tasks(outputs: &[(&str, &str)]) -> AsyncioTasks {
        let mut tasks = AsyncioTasks::default();
        for (machine, output) in outputs {
            tasks.add(machine, &Vec::from_iter(output.lines().map(str::to_owned)));
        }
        tasks
    }

    #[test]
    fn equal_waits_are_listed_once_with_the_code_of_the_user() {
        let tasks = tasks(&[("a", WAITING), ("a", WAITING), ("b", WAITING)]);
        let expected = "\
Your asyncio tasks are waiting:

    a, b: task run (queue/worker.py:40)
        has called charge (shop.py:5)
        waits in get (pool/core.py:9)";
        assert_eq!(Vec::from_iter(tasks.details().iter().map(Part::to_string)), [expected]);
    }

    #[test]
    fn dead_task_has_its_error_and_its_stack() {
        let tasks = tasks(&[("a", &format!("a warning\n{WAITING}\n{DEAD}"))]);
        let sentence = "The asyncio task fetch (queue/consumer.py:80) on a has died unnoticed: \
                        ConnectionError: reset";
        assert_eq!(Vec::from_iter(tasks.deaths().iter().map(Part::to_string)), [sentence]);
        let stack = "Stack of the dead task:\n\n    fetch (queue/consumer.py:80)";
        assert_eq!(tasks.details()[0].to_string(), stack);
    }

    #[test]
    fn task_within_the_standard_library_is_left_out() {
        let output = "task\t\nframe\tsleep\t6\t/usr/lib/python3.11/asyncio/tasks.py";
        assert!(tasks(&[("a", output)]).details().is_empty());
    }
}
