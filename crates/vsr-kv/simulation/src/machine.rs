//! A machine of the cluster, as the operator reaches it.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::Duration;

use crate::agent::{Order, Reply, Request, Unit};
use crate::connection::{Connection, connect};
use crate::promise::{eventually, within};

/// The name of the program that is under test.
pub(crate) const THIS_RELEASE: &str = "vsr-kv";

pub(crate) const METRICS_PORT: u16 = 8379;
const AGENT_PORT: u16 = 2222;

/// How long a command may take. `backup` waits for 20 s if its source has lost power.
const COMMAND_MAX: Duration = Duration::from_secs(45);

#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) host: String,
    /// How the node starts the next time.
    pub(crate) unit: Unit,
    index: usize,
    orders: u32,
    disks: u32,
}

/// The reply to `INFO`.
#[derive(Debug)]
pub(crate) struct Info(BTreeMap<String, String>);

impl Info {
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", |text| text)
    }

    pub(crate) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().expect("a number of INFO")
    }
}

impl Machine {
    pub(crate) fn new(program: &str, index: usize, nodes: &str) -> Self {
        let host = nodes.split([',', ':']).nth(2 * index).expect("three nodes").to_owned();
        Self { host, unit: Unit::first(program, nodes), index, orders: 0, disks: 0 }
    }

    /// Sends a command to the node.
    pub(crate) fn call(&self, command: &str) -> io::Result<String> {
        let reply = Connection::open(&self.host).and_then(|mut it| it.call(&[command])?.text());
        reply.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.host)))
    }

    pub(crate) fn info(&self) -> io::Result<Info> {
        let text = self.call("INFO")?;
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(Info(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    /// The values of a metric, with any labels.
    pub(crate) fn metric(&self, name: &str) -> io::Result<Vec<f64>> {
        let mut stream = connect(&self.host, METRICS_PORT)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let page = io::read_to_string(stream)?;
        let value = |line: &str| line.strip_prefix(name)?.rsplit(' ').next()?.parse().ok();
        Ok(page.lines().filter_map(value).collect())
    }

    /// Asks the agent until it replies.
    pub(crate) fn ask(&self, request: &Request) -> Reply {
        let line = serde_json::to_string(request).expect("plain data") + "\n";
        within(COMMAND_MAX, "a machine replies to the operator", || {
            let mut stream = connect(&self.host, AGENT_PORT)?;
            stream.write_all(line.as_bytes())?;
            Ok::<_, io::Error>(serde_json::from_reader(io::BufReader::new(stream))?)
        })
    }

    #[expect(clippy::print_stderr, reason = "reports have the log")]
    fn order(&mut self, text: &str, order: Order) -> Reply {
        eprintln!("{}$ {text}", self.host);
        self.orders += 1;
        self.ask(&Request::Order(self.orders, order))
    }

    /// Runs a line in the shell. A fault may interrupt it, and then it runs again.
    pub(crate) fn try_run(&mut self, line: &str) -> Reply {
        self.order(line, Order::Run(line.to_owned()))
    }

    /// Runs a line in the shell until it succeeds.
    pub(crate) fn run(&mut self, line: &str) {
        within(COMMAND_MAX, "a command of the guide succeeds", || {
            self.try_run(line).map_err(|output| format!("{line}: {output}"))
        });
    }

    pub(crate) fn start(&mut self) {
        self.start_expecting(None);
    }

    /// Starts a node that may end with an error that has these words.
    pub(crate) fn start_expecting(&mut self, words: Option<&str>) {
        let unit = Unit { may_end_with: words.map(str::to_owned), ..self.unit.clone() };
        let flag = if unit.distrusts_disk { " --distrust-disk" } else { "" };
        let text = format!("{} serve --directory {}{flag} &", unit.program, unit.directory);
        let _always_ok = self.order(&text, Order::Start(unit));
    }

    /// Starts a node that must end with an error that has these words.
    pub(crate) fn start_in_vain(&mut self, promise: &str, words: &str) {
        self.start_expecting(Some(words));
        self.await_end(promise);
    }

    /// Waits until the node has ended by itself, and keeps it down.
    pub(crate) fn await_end(&mut self, promise: &str) {
        eventually(promise, || self.ask(&Request::Ended));
        self.kill();
    }

    pub(crate) fn terminate(&mut self) {
        let _always_ok = self.order("kill", Order::Terminate);
    }

    pub(crate) fn kill(&mut self) {
        let _always_ok = self.order("kill -9", Order::Kill);
    }

    /// Makes an unused directory that of the node, and returns the one before it.
    pub(crate) fn change_disk(&mut self) -> String {
        self.disks += 1;
        std::mem::replace(&mut self.unit.directory, format!("disk-{}", self.disks))
    }

    /// Gives the node a new disk, and creates its files with `format`, `replace` or `restore`.
    pub(crate) fn create(&mut self, command: &str) {
        self.change_disk();
        let Unit { program, directory, nodes, .. } = &self.unit;
        let place = format!("--index {} --nodes {nodes}", self.index);
        self.run(&format!(
            "rm -rf {directory} && {program} {command} --directory {directory} {place}"
        ));
    }

    /// Copies the files of a directory into another one, over those that it has.
    pub(crate) fn copy(&mut self, from: &str, to: &str) {
        // Most of a log is zeros, and they would be most of the simulator's work.
        self.run(&format!("cp -a --sparse=always {from}/. {to} && sync"));
    }

    pub(crate) fn accept_copy(&mut self) {
        let Unit { program, directory, .. } = &self.unit;
        self.run(&format!("{program} accept-copy --directory {directory}"));
    }
}
