//! The agent on each client of a store.
//!
//! The coordinator sends it a list of commands. It hands them to the client's program, which is a
//! driver, the user's own client or a shell, and reports all outcomes together.
//!
//! A list is either this client's share of a batch of drawn commands, or a dump. Only batches enter
//! the history. A *driver* is a built-in client.

use std::any::Any;
use std::sync::Arc;

use protosim_cluster::config::{Config, Program};
use protosim_cluster::history::{Answer, Operation, Output};
use protosim_cluster::machine::{Agent, Event, Exited, Machine, Purpose};
use protosim_engine::engine::Time;
use protosim_engine::format::counted;
use protosim_kernel::{Job, Stream};
use serde_json::{Value, json};

use super::dump::{Reply, Response};
use super::recorder::Responded;
use super::settings::{SERVER, SHELL, Transport};
use crate::shared::json::{take_field, text};

/// A report shows the commands of a batch up to this number, and otherwise only counts them.
const SHOWN: usize = 2;

/// The message that gives a client commands to send now. It answers with [`Responded`].
#[derive(Clone, Debug)]
pub(super) struct CommandList {
    pub(super) server: u8,
    /// The planned time of the commands' batch. `None` if they are those of a dump.
    pub(super) batch: Option<Time>,
    pub(super) commands: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Client {
    config: Arc<Config>,
    transport: Transport,
    open: Option<Open>,
    /// When the client hands over the next command, or gives up those that the program has. In
    /// nanoseconds since the start of the run.
    deadline: Option<u64>,
}

/// A list of commands whose outcomes have not all arrived.
#[derive(Clone, Debug)]
struct Open {
    list: CommandList,
    /// How many commands the program has received, and when it received the last one.
    handed: usize,
    handed_at: Time,
    responses: Vec<Response>,
    /// The output of the running shell command.
    stdout: Vec<String>,
    last_stderr_line: String,
}

impl Agent for Client {
    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        let Some(list) = message.downcast_ref::<CommandList>().cloned() else { return };
        self.open = Some(Open {
            list,
            handed: 0,
            handed_at: Time::ZERO,
            responses: Vec::new(),
            stdout: Vec::new(),
            last_stderr_line: String::new(),
        });
        self.deadline = Some(machine.now);
    }

    fn poll(&mut self, machine: &mut Machine) -> bool {
        if !machine.supervisor.is_ready()
            || self.deadline.take_if(|deadline| *deadline <= machine.now).is_none()
        {
            return false;
        }
        if self.open.as_ref().is_some_and(|open| open.handed == open.responses.len()) {
            return self.hand_over(machine);
        }

        // The program is overdue. Its late reply would be mistaken for that to the next command.
        machine.supervisor.kill_services(&mut machine.kernel, machine.uptime);
        let limit = self.config.load.request_timeout;
        self.take(machine, Reply::Unknown(format!("no outcome within {limit}")));
        true
    }

    fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        let Some(open) = &mut self.open else { return false };
        let is_from_shell = machine.supervisor.job(Purpose::Request) == Some(job);
        if is_from_shell {
            match stream {
                Stream::Stdout => open.stdout.push(line.to_owned()),
                Stream::Stderr | Stream::Assertions => line.clone_into(&mut open.last_stderr_line),
            }
            return true;
        }

        if stream != Stream::Stdout {
            return false;
        }
        let Some(reply) = parse_reply(line) else { return false };
        self.take(machine, reply);
        true
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        let Some(open) = &mut self.open else { return };
        let lines = std::mem::take(&mut open.stdout);
        let error = std::mem::take(&mut open.last_stderr_line);
        let reply = if exited.is_success() {
            // JSON is compared as a tree, and any other output line by line.
            Reply::Ok(lines.join("\n").parse().unwrap_or_else(|_| json!(lines)))
        } else {
            Reply::Error(error)
        };
        self.take(machine, reply);
    }

    fn lose_power(&mut self) {
        // The coordinator still waits for the open commands, so they time out right after the boot.
        self.deadline = self.open.as_ref().map(|_| 0);
    }
}

impl Client {
    pub(super) fn new(config: &Arc<Config>, transport: Transport) -> Self {
        Self { config: Arc::clone(config), transport, open: None, deadline: None }
    }

    /// Gives the program its next commands. Returns whether it has them.
    fn hand_over(&mut self, machine: &mut Machine) -> bool {
        let config = &self.config;
        let Some(Open { list, handed, handed_at, .. }) = &mut self.open else { return false };
        let server = config.name(list.server);
        if let Some(at) = list.batch
            && *handed == 0
        {
            machine.emit(Event::Reported { text: announcement(at), data: Arc::new(()) });
            let text = summary(list.commands.iter().cloned(), "command");
            let fields = [("f", "batch".into()), ("value", list.commands.clone().into())];
            machine.invoke(None, Operation::new(text, fields), Some(server));
            // Its packets keep their delays while the shrinker changes the commands.
            machine.cause = at.as_ns();
        }

        let end =
            if self.transport == Transport::Driver { list.commands.len() } else { *handed + 1 };
        let wall = machine.kernel.clocks().realtime;
        let mut commands =
            list.commands[*handed..end].iter().map(|command| filled(command, wall, server));
        *handed = end;
        *handed_at = Time::from_ns(machine.now);
        self.deadline = Some(machine.now + config.load.request_timeout.as_ns());

        let line = match self.transport {
            Transport::Driver => {
                json!({"f": "batch", "server": server, "value": Value::from_iter(commands)})
            }
            Transport::Client => {
                json!({"f": "command", "server": server, "value": commands.next()})
            }
            Transport::Shell => {
                let mut program = Program::clone(&machine.supervisor.config.commands[SHELL]);
                program.command.arguments.extend(commands);
                let Machine { supervisor, kernel, .. } = machine;
                return supervisor.start(kernel, Purpose::Request, Arc::new(program));
            }
        };
        let Some(job) = machine.supervisor.job(Purpose::Service(0)) else { return false };
        machine.kernel.write_input(job, format!("{line}\n").as_bytes());
        true
    }

    /// Takes the outcome of the oldest open command. After an unknown one, no further one is sent.
    fn take(&mut self, machine: &mut Machine, outcome: Reply) {
        let Some(Open { list, handed, handed_at, responses, .. }) = &mut self.open else { return };
        let response = Response { sent: *handed_at, at: Time::from_ns(machine.now), outcome };
        if let Reply::Unknown(_) = response.outcome {
            responses.resize(list.commands.len(), response);
        } else {
            responses.push(response);
        }

        let length = responses.len();
        if length < list.commands.len() {
            // The program either works on further commands, or gets the next one at once.
            let delay = if length < *handed { self.config.load.request_timeout.as_ns() } else { 0 };
            self.deadline = Some(machine.now + delay);
            return;
        }

        if list.batch.is_some() {
            machine.emit(match &responses[length - 1].outcome {
                Reply::Unknown(reason) => Event::GaveUp(reason.clone()),
                Reply::Ok(_) | Reply::Error(_) => {
                    let text = summary(
                        responses.iter().map(|response| response.outcome.to_string()),
                        "outcome",
                    );
                    Event::Returned(Answer::from(Output::new(text, [])))
                }
            });
        }
        machine.emit(Event::Reported {
            text: format!("has {}", counted(responses.len() as u64, "outcome")),
            data: Arc::new(Responded(std::mem::take(responses).into())),
        });
        self.open = None;
        self.deadline = None;
    }
}

/// The text of the event with which a client begins a batch. Faults wait for it.
pub(super) fn announcement(planned: Time) -> String {
    format!("begins the batch of {}", planned.since(Time::ZERO))
}

/// The outcome of a command from a template, unless the line is something else.
fn parse_reply(line: &str) -> Option<Reply> {
    // A run has thousands of these lines. A derived parser would be compiled in this crate, which
    // only `release` optimizes.
    let mut reply: Value = line.parse().ok()?;
    let outcome = take_field(&mut reply, "outcome", "Outcome")?;
    let error =
        |reply| take_field(reply, "error", "Error").as_ref().and_then(text).unwrap_or_default();
    Some(match outcome.as_str()? {
        "ok" => Reply::Ok(take_field(&mut reply, "value", "Value").unwrap_or_default()),
        "fail" => Reply::Error(error(&mut reply)),
        "unknown" => match error(&mut reply) {
            reason if reason.is_empty() => Reply::Unknown("the client gives no `error`".to_owned()),
            reason => Reply::Unknown(reason),
        },
        _ => Reply::Unknown("`outcome` must be `ok`, `fail` or `unknown`".to_owned()),
    })
}

fn summary(texts: impl ExactSizeIterator<Item = String>, noun: &str) -> String {
    match texts.len() {
        ..=SHOWN => texts.collect::<Vec<_>>().join(" and "),
        number => counted(number as u64, noun),
    }
}

/// Replaces `{server}`, and turns `{now+2s}` or `{now+150ms}` into a Unix time in that unit.
fn filled(command: &str, wall_ns: u64, server: &str) -> String {
    if !command.contains('{') {
        return command.to_owned();
    }
    let command = command.replace(SERVER, server);
    let mut parts = command.split("{now+");
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        filled += &with_unix_time(part, wall_ns).unwrap_or_else(|| format!("{{now+{part}"));
    }
    filled
}

/// Replaces the `2s}` or `150ms}` at the start of a text.
fn with_unix_time(text: &str, wall_ns: u64) -> Option<String> {
    let (offset, rest) = text.split_once("s}")?;
    let (offset, ns_per_unit) = match offset.strip_suffix('m') {
        Some(milliseconds) => (milliseconds, 1_000_000),
        None => (offset, 1_000_000_000),
    };
    let time = (wall_ns / ns_per_unit).checked_add(offset.parse().ok()?)?;
    Some(format!("{time}{rest}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_have_the_unit_of_their_distance() {
        let command = "AT {now+2s} {now+150ms} {now+soon} {server}";
        assert_eq!(super::filled(command, 7_000_999_999, "db"), "AT 9 7150 {now+soon} db");
    }
}
