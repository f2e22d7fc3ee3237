//! Finds a thread that dies of an uncaught exception while its server keeps running.
//!
//! To the kernel, that is an ordinary exit. But Python, Java and Ruby announce it on standard error.
//! In Go, Node.js and .NET such an error ends the process, and Rust's panics have their own property.
//!
//! A thread that serves a single connection is not missed afterward. The kernel does not know what a
//! thread is for, so a death is excused if it coincides with the end of an incoming connection.

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::machine::{Event, Node, output};
use protosim_cluster::observer::{Alert, Audit, Observer, PacketStage, RunEvent, Transit};
use protosim_cluster::{Simulation, World};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Description, Finding, FindingKind, Part};
use protosim_kernel::{Control, Job};
use protosim_traffic::Side;

use super::packets::has_control;
use super::servers;

const PROPERTY: HealthProperty = HealthProperty::NoDeadThread;

/// How Python and Java begin their report.
const HEADING_START: &str = "Exception in thread ";
/// How the first line of Ruby's report ends.
const HEADING_END: &str = " terminated with exception (report_on_exception is true):";

/// The lines that follow a heading within this time are its stack trace. A pool may also start a
/// replacement this long before the heading.
const REPORT_TIME: Span = Span::from_ms(20);
/// How long a watchdog may take to replace the thread, or to end the process.
const REPLACEMENT_TIME: Span = Span::from_secs(65);
/// How long a busy handler may take to notice that its connection was reset.
const HANDLING_TIME: Span = Span::from_secs(10);

/// A long stack trace keeps this many lines at each end.
const LINES_AT_EACH_END: usize = 7;

#[derive(Clone, Debug)]
struct Death {
    node: NodeIndex,
    at: Time,
    /// The runtime's report, beginning with its heading.
    lines: Vec<String>,
    /// The machine's monotonic clock. It is known from the end of the step on, as are the services.
    uptime: Option<u64>,
    services: Vec<Job>,
}

#[derive(Clone, Debug)]
pub(crate) struct DeadThreads {
    judged: NodeSet,
    deaths: Vec<Death>,
    /// The machines that have accepted a connection.
    accepting: NodeSet,
    /// For each machine: until when a dying thread is taken for the handler of a connection.
    excused_until: BTreeMap<NodeIndex, Time>,
}

impl DeadThreads {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            judged: servers::under_test(config),
            deaths: Vec::new(),
            accepting: NodeSet::EMPTY,
            excused_until: BTreeMap::new(),
        }
    }

    fn excuse(&mut self, node: NodeIndex, until: Time) {
        let latest = self.excused_until.entry(node).or_default();
        *latest = until.max(*latest);
    }

    fn is_excused(&self, now: Time, node: NodeIndex) -> bool {
        self.excused_until.get(&node).is_some_and(|until| now <= *until)
    }

    fn packet_sent(&mut self, now: Time, Transit { from, packet, annotation, .. }: Transit<'_>) {
        if has_control(packet, Control::SynAck) {
            self.accepting.insert(from);
        }
        let is_closing = has_control(packet, Control::Fin) || has_control(packet, Control::Reset);
        if is_closing && annotation.sender == Some(Side::Server) {
            // The runtime may close the socket before or after its report.
            self.deaths.retain(|death| death.node != from || now.since(death.at) > REPORT_TIME);
            self.excuse(from, now.plus(REPORT_TIME));
        }
    }

    fn packet_delivered(&mut self, now: Time, Transit { to, packet, annotation, .. }: Transit<'_>) {
        if has_control(packet, Control::Reset) && annotation.sender == Some(Side::Client) {
            self.excuse(to, now.plus(HANDLING_TIME));
        }
    }

    fn on_line(&mut self, now: Time, node: NodeIndex, line: &str) {
        if !self.judged.contains(node) {
            return;
        }
        if line.starts_with(HEADING_START) || line.ends_with(HEADING_END) {
            let lines = vec![line.to_owned()];
            self.deaths.push(Death { node, at: now, lines, uptime: None, services: Vec::new() });
        } else if let Some(death) = self.deaths.iter_mut().rfind(|death| death.node == node)
            && now.since(death.at) <= REPORT_TIME
        {
            death.lines.push(line.to_owned());
        }
    }

    fn after_step(&mut self, now: Time, index: NodeIndex, node: &Node) {
        // An outage resets the machine's own connections without any packet.
        if node.has_outage() && self.accepting.contains(index) {
            self.excuse(index, now.plus(HANDLING_TIME));
        }
        if self.deaths.is_empty() {
            return;
        }
        if self.is_excused(now, index) || node.supervisor().is_catching_up() {
            self.deaths.retain(|death| death.uptime.is_some());
        }
        for death in self.deaths.iter_mut().rev().take_while(|death| death.uptime.is_none()) {
            death.uptime = Some(node.kernel().clocks().monotonic);
            death.services = servers::services(node);
        }
    }
}

impl Observer for DeadThreads {
    fn properties(&self) -> &[HealthProperty] {
        if self.judged.is_empty() { &[] } else { &[PROPERTY] }
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        match *event {
            RunEvent::Packet(PacketStage::Sent, transit) => self.packet_sent(now, transit),
            RunEvent::Packet(PacketStage::Delivered, transit) => {
                self.packet_delivered(now, transit);
            }
            RunEvent::Machine { node, event: Event::Logged(line), .. } => {
                self.on_line(now, node, line);
            }
            RunEvent::Step(index, node) => self.after_step(now, index, node),
            RunEvent::Packet(..)
            | RunEvent::Machine { .. }
            | RunEvent::Syscalls(..)
            | RunEvent::FaultBegins { .. }
            | RunEvent::FaultsEnd(_) => {}
        }
        None
    }

    fn conclude(&mut self, simulation: &mut Simulation) -> Audit {
        self.deaths.retain(|death| death.survivor(simulation.world()).is_some());
        if self.deaths.is_empty() {
            return Ok(Vec::new());
        }
        let mut branch = simulation.branch();
        branch.run_for(REPLACEMENT_TIME)?;

        let mut findings = Vec::new();
        for death in &self.deaths {
            if let Some(node) = death.survivor(branch.world())
                && !death.is_replaced(node, &self.deaths)
            {
                findings.push(death.finding(node));
            }
        }
        Ok(findings)
    }
}

impl Death {
    /// The machine, unless its services have restarted since.
    fn survivor<'a>(&self, world: &'a World) -> Option<&'a Node> {
        let node = world.process(self.node)?;
        (!self.services.is_empty() && servers::services(node) == self.services).then_some(node)
    }

    /// The kernel does not know what a thread is for, so any that has started soon after the death,
    /// and is still alive, may be the replacement.
    fn is_replaced(&self, node: &Node, all: &[Self]) -> bool {
        // While a fault lasts, each replacement may die in turn.
        let last_death = all.iter().rfind(|other| other.node == self.node).unwrap_or(self);
        let latest = last_death.uptime.unwrap_or(0) + REPLACEMENT_TIME.as_ns();
        let earliest = self.uptime.unwrap_or(0).saturating_sub(REPORT_TIME.as_ns());
        let processes = servers::processes(node);
        let mut starts = processes.iter().flat_map(|process| process.threads.values());
        starts.any(|started| (earliest..=latest).contains(started))
    }

    /// The thread's name, without the numbers that vary between runs.
    fn thread_name(&self) -> String {
        let heading = &self.lines[0];
        let name = match heading.strip_prefix(HEADING_START) {
            // Java quotes the name, and Python ends it with a colon.
            Some(rest) => rest.trim_start_matches('"').split(['"', ':']).next(),
            // Ruby prints `#<Thread:0x7f3c /app/worker.rb:12 run>`.
            None => heading.split(' ').nth(1).and_then(|source| source.rsplit('/').next()),
        };
        let words = name.unwrap_or_default().replace(['-', '_', ':', '#', '(', ')'], " ");
        output::constant(&words)
    }

    /// The file with the thread's main function. It tells Python's unnamed threads apart.
    fn python_module(&self) -> Option<&str> {
        let frames = self.lines.iter().filter_map(|line| line.trim_start().strip_prefix("File \""));
        let files = frames.filter_map(|frame| frame.split('"').next()?.rsplit('/').next());
        // The tracebacks of chained exceptions come first, and begin further down.
        files.skip_while(|file| *file != "threading.py").find(|file| *file != "threading.py")
    }

    fn finding(&self, node: &Node) -> Finding {
        let machine = &node.supervisor().config;
        let mut lines = self.lines.clone();
        // Python underlines the failing expression of each frame.
        lines.retain(|line| !line.trim_matches([' ', '^', '~']).is_empty());
        if lines.len() > 2 * LINES_AT_EACH_END + 1 {
            lines.drain(LINES_AT_EACH_END..lines.len() - LINES_AT_EACH_END);
            lines.insert(LINES_AT_EACH_END, "  ...".to_owned());
        }
        let headline = format!(
            "A thread on {} dies of an uncaught exception at {}, and the server runs on without \
             it.",
            machine.name,
            format::time(self.at),
        );
        let message = Description::new(headline).with(Part::log(lines));
        let place = match (self.thread_name().as_str(), self.python_module()) {
            ("" | "Thread", Some(module)) => format!("a thread of {module} on {}", machine.group),
            (name, _) => format!("`{name}` on {}", machine.group),
        };
        Finding {
            kind: FindingKind::Panic,
            property: PROPERTY.name(),
            test: None,
            place,
            message,
            at: self.at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::test_network::{APP, DB, Network, PORTS, WEB};

    const HEADING: &str = "Exception in thread Thread-1 (serve):";

    fn network() -> Network<DeadThreads> {
        Network::new(DeadThreads {
            judged: NodeSet::only(APP),
            deaths: Vec::new(),
            accepting: NodeSet::EMPTY,
            excused_until: BTreeMap::new(),
        })
    }

    #[test]
    fn death_is_excused_if_an_incoming_connection_closes_with_it() {
        for port in PORTS {
            for (delay, deaths) in [(Span::from_ms(1), 0), (Span::from_secs(1), 1)] {
                let mut network = network();
                let request = network.request(WEB, APP, port, "one");
                network.log(APP, HEADING);
                network.wait(delay);
                network.reply(&request, "");
                assert_eq!(network.observer.deaths.len(), deaths, "{port}, {delay}");
            }
        }
    }

    #[test]
    fn outgoing_or_refused_connection_is_no_excuse() {
        let mut network = network();
        let request = network.request(APP, DB, 5432, "poll");
        network.log(APP, HEADING);
        network.send(&request.replaced_by(Control::Fin).unwrap());
        network.send(&request.refusal().unwrap());
        network.refuse(WEB, APP, 80);
        assert_eq!(network.observer.deaths.len(), 1);
        assert!(!network.observer.is_excused(network.now, APP));
    }

    #[test]
    fn reset_from_a_client_excuses_deaths_for_ten_seconds() {
        for port in PORTS {
            let mut network = network();
            let request = network.request(WEB, APP, port, "one");
            network.send(&request.replaced_by(Control::Reset).unwrap());
            let times = [10, 11].map(|seconds| network.now.plus(Span::from_secs(seconds)));
            assert_eq!(times.map(|at| network.observer.is_excused(at, APP)), [true, false]);
        }
    }

    #[test]
    fn stack_trace_has_only_the_next_lines_of_a_judged_machine() {
        let trace = [HEADING, "  File \"/lib/threading.py\", line 9", "  File \"/app/poll.py\""];
        let mut network = network();
        for line in trace {
            network.log(APP, line);
            network.log(DB, line);
        }
        network.wait(Span::from_secs(1));
        network.log(APP, "still serving");
        let [death] = &network.observer.deaths[..] else { panic!("one thread has died") };
        assert_eq!(death.lines, trace);
        assert_eq!(death.python_module(), Some("poll.py"));
    }

    #[test]
    fn threads_of_python_java_and_ruby_are_named_without_numbers() {
        let mut network = network();
        network.log(APP, HEADING);
        network.log(APP, "Exception in thread \"pool-2-thread-7\" java.io.IOException: closed");
        network.log(APP, &format!("#<Thread:0x7f3c /app/worker.rb:12 run>{HEADING_END}"));
        let names = Vec::from_iter(network.observer.deaths.iter().map(Death::thread_name));
        assert_eq!(names, ["Thread serve", "pool thread", "worker.rb"]);
    }
}
