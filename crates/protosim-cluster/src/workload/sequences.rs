//! The clients of a store with templates. The run tells them what to send, and when.

use std::sync::Arc;

use protosim_engine::engine::Time;
use protosim_engine::format::{count, counted};
use protosim_engine::run::Outcome;
use protosim_kernel::{Job, Stream};
use serde_json::{Value, json};

use super::reply;
use super::source::Workload;
use crate::config::{Config, Program, SERVER, SHELL, Store, Transport};
use crate::history::{Answer, Operation, Output, Reply, Response};
use crate::machine::{Agent, ClientSettings, CommandList, Event, Machine, Purpose};

/// A report shows the commands of a batch up to this number, and otherwise only counts them.
const SHOWN: usize = 2;

/// The workload of a cluster with a [`Store`].
#[derive(Debug)]
pub(crate) struct Sequences {
    pub(crate) config: Arc<Config>,
    pub(crate) store: Arc<Store>,
}

impl Workload for Sequences {
    fn client(self: Arc<Self>, _: u8, _: ClientSettings) -> Box<dyn Agent> {
        Box::new(Client { workload: self, open: None, deadline: None })
    }

    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let errors = outcome.coverage.errors();
        let share = (100 * errors).checked_div(outcome.requests).unwrap_or(0);
        let commands = counted(outcome.requests, "command");
        let sent = format!("{commands}, of which {} were errors ({share} %)", count(errors));
        let dumps = match outcome.coverage.of(Store::COMPARISON) {
            0 => "none were compared".to_owned(),
            number => format!("{} without a difference", counted(number, "comparison")),
        };
        vec![("workload", sent), ("dumps", dumps)]
    }
}

#[derive(Clone, Debug)]
struct Client {
    workload: Arc<Sequences>,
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
    fn send(&mut self, now: u64, list: CommandList) {
        let (responses, output) = Default::default();
        self.open = Some(Open { list, handed: (0, Time::ZERO), responses, output });
        self.deadline = Some(now);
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
        let limit = self.workload.config.load.give_up;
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
        let reply = reply::of_command(line).filter(|_| stream == Stream::Stdout);
        reply.map(|reply| self.take(machine, reply)).is_some()
    }

    fn on_script(&mut self, machine: &mut Machine, is_success: bool) {
        let Some(open) = &mut self.open else { return };
        let (lines, error) = std::mem::take(&mut open.output);
        let value = || serde_json::from_str(&lines.join("\n")).unwrap_or_else(|_| json!(lines));
        self.take(machine, if is_success { Reply::Ok(value()) } else { Reply::Error(error) });
    }

    fn lose_power(&mut self) {
        self.deadline = self.open.as_ref().map(|_| 0);
    }
}

impl Client {
    /// Gives the program its next commands. Returns whether it has them.
    fn hand_over(&mut self, machine: &mut Machine) -> bool {
        let Sequences { config, store } = &*self.workload;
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
            if store.transport == Transport::Driver { list.commands.len() } else { handed.0 + 1 };
        let wall = machine.kernel.clocks().realtime;
        let commands = list.commands[handed.0..end].iter();
        let mut commands = commands.map(|it| filled(it, wall, server));
        *handed = (end, Time::from_ns(machine.now));
        self.deadline = Some(machine.now + config.load.give_up.as_ns());
        let line = match store.transport {
            Transport::Driver => {
                json!({"f": "batch", "server": server, "value": Value::from_iter(commands)})
            }
            Transport::Client => {
                json!({"f": "command", "server": server, "value": commands.next()})
            }
            Transport::Shell => {
                let Program { name, command } = &*machine.supervisor.config.scripts[SHELL];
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
            let limit = self.workload.config.load.give_up.as_ns();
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
        machine.emit(Event::Responded(std::mem::take(responses).into()));
        (self.open, self.deadline) = (None, None);
    }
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
