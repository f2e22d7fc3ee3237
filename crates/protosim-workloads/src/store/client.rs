//! The clients of a store with templates. The run tells them what to send, and when.

use std::any::Any;
use std::sync::Arc;

use protosim_cluster::config::{Config, Program};
use protosim_cluster::history::{Answer, Operation, Output};
use protosim_cluster::machine::{Agent, Event, Exited, Machine, Purpose};
use protosim_engine::engine::Time;
use protosim_engine::format::counted;
use protosim_kernel::{Job, Stream};
use serde::Deserialize;
use serde_json::{Value, json};

use super::dump::{Reply, Response};
use super::recorder::Responded;
use super::settings::{SERVER, SHELL, Transport};
use crate::shared::json::text;

/// A report shows the commands of a batch up to this number, and otherwise only counts them.
const SHOWN: usize = 2;

/// The message that gives a client commands to send now. It answers with [`Responded`].
#[derive(Clone, Debug)]
pub(super) struct CommandList {
    pub(super) server: u8,
    /// The planned time of their batch. `None` if they are those of a dump.
    pub(super) batch: Option<Time>,
    pub(super) commands: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Client {
    config: Arc<Config>,
    transport: Transport,
    open: Option<Open>,
    /// When it hands over the next command, or gives up those that the program has.
    deadline: Option<u64>,
}

#[derive(Clone, Debug)]
struct Open {
    list: CommandList,
    /// How many commands the program has got, and when it has got the last one.
    handed: (usize, Time),
    responses: Vec<Response>,
    /// The standard output of the shell, and the last line of its standard error.
    output: (Vec<String>, String),
}

impl Agent for Client {
    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        let Some(list) = message.downcast_ref::<CommandList>().cloned() else { return };
        let (responses, output) = Default::default();
        self.open = Some(Open { list, handed: (0, Time::ZERO), responses, output });
        self.deadline = Some(machine.now);
    }

    fn poll(&mut self, machine: &mut Machine) -> bool {
        if !machine.supervisor.is_ready()
            || self.deadline.take_if(|it| *it <= machine.now).is_none()
        {
            return false;
        }
        if self.open.as_ref().is_some_and(|open| open.handed.0 == open.responses.len()) {
            return self.hand_over(machine);
        }
        machine.supervisor.kill_services(&mut machine.kernel, machine.uptime);
        let limit = self.config.load.request_timeout;
        self.take(machine, Reply::Unknown(format!("no outcome within {limit}")));
        true
    }

    fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        let Some(Open { output, .. }) = &mut self.open else { return false };
        if machine.supervisor.job(Purpose::Request) == Some(job) {
            match stream {
                Stream::Stdout => output.0.push(line.to_owned()),
                Stream::Stderr | Stream::Assertions => line.clone_into(&mut output.1),
            }
            return true;
        }
        let reply = parse_reply(line).filter(|_| stream == Stream::Stdout);
        reply.map(|reply| self.take(machine, reply)).is_some()
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        let Some(open) = &mut self.open else { return };
        let (lines, error) = std::mem::take(&mut open.output);
        let value = || serde_json::from_str(&lines.join("\n")).unwrap_or_else(|_| json!(lines));
        self.take(
            machine,
            if exited.is_success() { Reply::Ok(value()) } else { Reply::Error(error) },
        );
    }

    fn lose_power(&mut self) {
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
        let Some(Open { list, handed, .. }) = &mut self.open else { return false };
        let server = config.name(list.server);
        if let (Some(at), 0) = (list.batch, handed.0) {
            let text = summary(list.commands.iter().cloned(), "command");
            let fields = [("f", "batch".into()), ("value", list.commands.clone().into())];
            machine.invoke(None, Operation::new(text, fields), Some(server));
            // Its packets keep their delays while the shrinker changes the commands.
            machine.cause = at.as_ns();
        }
        let end =
            if self.transport == Transport::Driver { list.commands.len() } else { handed.0 + 1 };
        let wall = machine.kernel.clocks().realtime;
        let commands = list.commands[handed.0..end].iter();
        let mut commands = commands.map(|it| filled(it, wall, server));
        *handed = (end, Time::from_ns(machine.now));
        self.deadline = Some(machine.now + config.load.request_timeout.as_ns());
        let line = match self.transport {
            Transport::Driver => {
                json!({"f": "batch", "server": server, "value": Value::from_iter(commands)})
            }
            Transport::Client => {
                json!({"f": "command", "server": server, "value": commands.next()})
            }
            Transport::Shell => {
                let Program { name, command } = &*machine.supervisor.config.commands[SHELL];
                let mut program = Program { name: name.clone(), command: command.clone() };
                program.command.arguments.extend(commands);
                let Machine { supervisor, kernel, .. } = machine;
                return supervisor.start(kernel, Purpose::Request, Arc::new(program));
            }
        };
        let job = machine.supervisor.job(Purpose::Service(0));
        job.map(|job| machine.kernel.write_input(job, format!("{line}\n").as_bytes())).is_some()
    }

    /// Takes the outcome of the oldest open command. After an unknown one, no further one is sent.
    fn take(&mut self, machine: &mut Machine, outcome: Reply) {
        let Some(Open { list, handed, responses, .. }) = &mut self.open else { return };
        let is_unknown = matches!(outcome, Reply::Unknown(_));
        let length = if is_unknown { list.commands.len() } else { responses.len() + 1 };
        responses
            .resize(length, Response { sent: handed.1, at: Time::from_ns(machine.now), outcome });
        if length < list.commands.len() {
            let limit = self.config.load.request_timeout.as_ns();
            self.deadline = Some(machine.now + if length < handed.0 { limit } else { 0 });
            return;
        }
        if list.batch.is_some() {
            machine.emit(match &responses[length - 1].outcome {
                Reply::Unknown(reason) => Event::GaveUp(reason.clone()),
                Reply::Ok(_) | Reply::Error(_) => {
                    let text =
                        summary(responses.iter().map(|it| it.outcome.to_string()), "outcome");
                    Event::Returned(Answer::from(Output::new(text, [])))
                }
            });
        }
        machine.emit(Event::Reported {
            text: format!("has {}", counted(responses.len() as u64, "outcome")),
            data: Arc::new(Responded(std::mem::take(responses).into())),
        });
        (self.open, self.deadline) = (None, None);
    }
}

/// The outcome of a command from a template, unless the line is something else.
fn parse_reply(line: &str) -> Option<Reply> {
    // A run has thousands of these lines, and a flattened field would copy each.
    #[derive(Deserialize)]
    struct Line {
        #[serde(alias = "Outcome")]
        outcome: String,
        #[serde(default, alias = "Value")]
        value: Value,
        #[serde(default, alias = "Error")]
        error: Value,
    }
    let Line { outcome, value, error } = serde_json::from_str(line).ok()?;
    let error = text(&error).unwrap_or_default();
    Some(match &*outcome {
        "ok" => Reply::Ok(value),
        "fail" => Reply::Error(error),
        "unknown" => Reply::Unknown(error),
        _ => Reply::Unknown("`outcome` must be `ok`, `fail` or `unknown`".to_owned()),
    })
}

fn summary(texts: impl ExactSizeIterator<Item = String>, noun: &str) -> String {
    match texts.len() {
        ..=SHOWN => texts.collect::<Vec<_>>().join(" and "),
        number => counted(number as u64, noun),
    }
}

/// Replaces `{server}`, and `{now+2s}` or `{now+150ms}` by that time since 1970 in that unit. `wall`
/// has nanoseconds.
fn filled(command: &str, wall: u64, server: &str) -> String {
    let time = |rest: &str| {
        let (span, rest) = rest.split_once("s}")?;
        let (span, unit) = span.strip_suffix('m').map_or((span, 1_000), |span| (span, 1));
        Some(format!("{}{rest}", (wall / 1_000_000 / unit).checked_add(span.parse().ok()?)?))
    };
    if !command.contains('{') {
        return command.to_owned();
    }
    let command = command.replace(SERVER, server);
    let mut parts = command.split("{now+");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, rest| all + &time(rest).unwrap_or_else(|| format!("{{now+{rest}")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_have_the_unit_of_their_distance() {
        let command = "AT {now+2s} {now+150ms} {now+soon} {server}";
        assert_eq!(super::filled(command, 7_000_999_999, "db"), "AT 9 7150 {now+soon} db");
    }
}
