//! The command line of `maelstrom test`, with the defaults of Maelstrom 0.2.4.
//!
//! [`Invocation::parse`] separates these options from a `protosim` command on the same line, and
//! validates them into a [`Test`].

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::{CommandFactory as _, Parser, ValueEnum, value_parser};
use linearizability::transactions::Level;
use protosim_cluster::config::address;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::names::MACHINE_COUNT_MAX;
use protosim_harness::cli;

use super::topology::Topology;

/// The names of the services, and of the machine that has all of them.
pub(super) const SERVICE_NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];
pub(super) const SERVICES: &str = "services";

/// The options that `-h` lists.
const COMMON_OPTIONS: [&str; 6] =
    ["bin", "workload", "node-count", "time-limit", "rate", "nemesis"];

/// One machine has the services.
const NODES_MAX: u8 = MACHINE_COUNT_MAX - 1;
const CLIENTS_MAX: u8 = NodeIndex::COUNT_MAX - MACHINE_COUNT_MAX;
const REQUESTS_MAX: u64 = 500_000;
const MILLION: u64 = 1_000_000;

/// The levels by the names that Maelstrom takes from Elle.
const MODELS: [(&str, Level); 12] = [
    ("read-uncommitted", Level::ReadUncommitted),
    ("read-committed", Level::ReadCommitted),
    ("read-atomic", Level::ReadAtomic),
    ("causal-cerone", Level::Causal),
    ("snapshot-isolation", Level::SnapshotIsolation),
    ("strong-session-snapshot-isolation", Level::StrongSessionSnapshotIsolation),
    ("strong-snapshot-isolation", Level::StrongSnapshotIsolation),
    ("repeatable-read", Level::RepeatableRead),
    ("serializable", Level::Serializable),
    ("strong-session-serializable", Level::Sequential),
    ("strong-serializable", Level::StrictSerializable),
    ("strict-serializable", Level::StrictSerializable),
];

/// Tests a node for Maelstrom, with the options of `maelstrom test`.
#[derive(Debug, Parser)]
#[command(
    name = "protosim maelstrom",
    override_usage = "protosim maelstrom [test] --bin FILE [OPTIONS] [COMMAND ...] [-- ARGUMENTS]",
    after_help = "COMMAND is any command of protosim with its flags, such as `replay latest`. \
                  Without one, it is `run` if --seed is given, and else `sweep`.",
    args_override_self = true
)]
pub(super) struct Options {
    /// The node's executable.
    #[arg(long, value_name = "FILE")]
    pub(super) bin: PathBuf,
    /// An argument for the executable. Everything after `--` is passed to it too.
    #[arg(long = "arg", value_name = "WORD", allow_hyphen_values = true)]
    pub(super) arguments: Vec<String>,
    /// An additional host directory that nodes can read.
    #[arg(long, value_name = "DIR")]
    pub(super) visible: Vec<String>,
    /// The workload: which requests clients send, and how the results are checked.
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    pub(super) workload: WorkloadName,
    /// The number of nodes, called n0, n1 and so on. Without it, they are n1 to n5.
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=NODES_MAX.into()))]
    node_count: Option<u8>,
    /// The names of the nodes.
    #[arg(short, long, alias = "node", value_name = "NAMES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// The number of clients. `3n` means three for each node.
    #[arg(long, value_name = "N", default_value = "1n")]
    concurrency: String,
    /// How long clients send requests and faults are injected, in simulated seconds.
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    pub(super) time_limit: Span,
    /// The total number of requests per second.
    #[arg(long, value_name = "N", default_value = "5", value_parser = millionths)]
    rate: u64,
    /// The number of seeds of a sweep without --seeds and --duration.
    #[arg(long, value_name = "N", default_value = "10")]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    test_count: u32,
    /// The mean latency between nodes, and to services. Clients have none.
    #[arg(long, value_name = "MILLISECONDS", default_value = "0")]
    #[arg(value_parser = value_parser!(u64).range(..=60_000))]
    latency: u64,
    /// The distribution of the latency.
    #[arg(long, value_name = "NAME", default_value = "constant")]
    pub(super) latency_dist: Distribution,
    /// The faults. Maelstrom itself has `partition`, `kill` and `pause`.
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub(super) nemesis: Vec<Nemesis>,
    /// The mean time between the start and the end of a fault. Half of the seeds shorten it.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub(super) nemesis_interval: Span,
    /// The neighbors that `broadcast` suggests to the nodes.
    #[arg(long, value_name = "NAME", default_value = "grid")]
    pub(super) topology: Topology,
    /// The isolation levels that transactions must have.
    #[arg(long, value_name = "MODELS", value_delimiter = ',', value_parser = model)]
    #[arg(default_value = "strict-serializable")]
    pub(super) consistency_models: Vec<Level>,
    /// The share of requests that must succeed: 0 to 1, or `total`.
    #[arg(long, value_name = "SHARE", value_parser = share)]
    availability: Option<u64>,
    /// The number of keys in use at a time [default: 1 for lin-kv, else 4].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_000))]
    pub(super) key_count: Option<u64>,
    /// The maximum number of reads and writes in a transaction.
    #[arg(long, value_name = "N", default_value = "4")]
    #[arg(value_parser = value_parser!(u64).range(1..=1_000))]
    pub(super) max_txn_length: u64,
    /// Roughly how many writes a key gets before a new key replaces it, in transactions and
    /// `kafka`.
    #[arg(long, value_name = "N", default_value = "16")]
    #[arg(value_parser = value_parser!(u64).range(1..=MILLION))]
    pub(super) max_writes_per_key: u64,
    #[arg(long, hide = true, aliases = ["log-net-send", "log-net-recv"])]
    log_stderr: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum WorkloadName {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    Kafka,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Distribution {
    Constant,
    Uniform,
    Exponential,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Nemesis {
    /// Groups of nodes cannot reach each other.
    Partition,
    /// Links between nodes fail in one direction.
    Cut,
    /// Messages between nodes are lost, duplicated or late.
    Packets,
    /// A node is suspended.
    Pause,
    /// Wall clocks jump.
    Clock,
    /// A node gets SIGKILL, and starts again with its files.
    Kill,
    /// One or all nodes lose power, and may lose data that they have not synced.
    PowerLoss,
}

/// Options that fit together.
#[derive(Debug)]
pub struct Test {
    pub(super) options: Options,
    pub(super) nodes: Vec<String>,
    pub(super) clients: u8,
    pub(super) requests: u32,
}

/// The words after `protosim maelstrom`, divided by what they are for.
#[derive(Debug)]
pub struct Invocation {
    /// The options of Maelstrom.
    pub test: Test,
    /// The words that describe the test. Commands in reports repeat them.
    pub words: Vec<String>,
    /// A command of `protosim` with its flags.
    pub command: Vec<String>,
}

impl Invocation {
    /// `commands` has the commands of `protosim`. Exits for `--help`, or an invalid option.
    ///
    /// # Errors
    ///
    /// If the options do not fit together.
    pub fn parse(all: Vec<String>, commands: &clap::Command) -> Result<Self, Diagnostic> {
        let (words, mut command) = divide(all, commands);
        let definition =
            cli::shorten_help(Options::command(), &COMMON_OPTIONS).no_binary_name(true);
        let options: Options = cli::arguments(&definition.get_matches_from(&words));
        if options.log_stderr {
            let remedy = "`--seed N --logs - --trace full` shows the logs and messages of a run";
            writeln!(io::stderr(), "note: the options --log-* have no effect. {remedy}").ok();
        }
        // Many scripts have copied `–-nemesis` from a web page, and so never inject a fault.
        if let Some(word) = options.arguments.iter().find(|word| word.starts_with(['–', '—'])) {
            let effect = "so it is an argument of the node. An option begins with `--`";
            writeln!(io::stderr(), "warning: `{word}` has a long dash, {effect}").ok();
        }

        let has = |command: &[String], flags: &[&str]| {
            command
                .iter()
                .any(|word| word.split('=').next().is_some_and(|flag| flags.contains(&flag)))
        };
        if !command.iter().any(|word| commands.find_subcommand(word).is_some()) {
            let name = if has(&command, &["--seed"]) { "run" } else { "sweep" };
            command.insert(0, name.to_owned());
        }
        if command[0] == "sweep" && !has(&command, &["--seeds", "--duration"]) {
            command.push(format!("--seeds=0..{}", options.test_count));
        }
        Ok(Self { test: Test::new(options)?, words, command })
    }
}

/// Separates the words of [`Options`] from those of a command. As in Maelstrom, a word that belongs
/// to no option is an argument of the node.
fn divide(all: Vec<String>, commands: &clap::Command) -> (Vec<String>, Vec<String>) {
    let mut options = Options::command();
    options.build();
    let mut own = Vec::new();
    let mut command = Vec::new();
    let mut words = all.into_iter().peekable();
    words.next_if_eq("test");
    while let Some(word) = words.next() {
        let name = word.split('=').next().unwrap_or_default();
        let option = options.get_arguments().find(|option| match name.strip_prefix("--") {
            Some(long) => {
                option.get_long() == Some(long)
                    || option.get_all_aliases().is_some_and(|aliases| aliases.contains(&long))
            }
            None => option.get_short().is_some_and(|short| name.starts_with(&format!("-{short}"))),
        });
        // After a command, `--help` asks about that command.
        match option.filter(|option| option.get_id() != "help" || command.is_empty()) {
            Some(option) => {
                // Unlike `--rate=5` and `-wecho`, a bare option has its value in the next word.
                let is_bare = word == name && (word.len() == 2 || word.starts_with("--"));
                own.push(word);
                if is_bare && option.get_action().takes_values() {
                    own.extend(words.next());
                }
            }
            None if word == "--" => own.extend(words.by_ref().map(|word| format!("--arg={word}"))),
            None if command.is_empty()
                && !word.starts_with('-')
                && commands.find_subcommand(&word).is_none() =>
            {
                own.push(format!("--arg={word}"));
            }
            None => command.push(word),
        }
    }
    (own, command)
}

impl Test {
    fn new(options: Options) -> Result<Self, String> {
        let numbered =
            |numbers: std::ops::Range<u8>| numbers.map(|number| format!("n{number}")).collect();
        let nodes: Vec<String> = match options.node_count {
            Some(count) => numbered(0..count),
            None if options.nodes.is_empty() => numbered(1..6),
            None => options.nodes.clone(),
        };
        check_names(&nodes)?;

        let (digits, factor) = match options.concurrency.strip_suffix('n') {
            Some(digits) => (digits, nodes.len()),
            None => (&*options.concurrency, 1),
        };
        let clients = digits
            .parse::<u8>()
            .ok()
            .and_then(|count| (usize::from(count) * factor).try_into().ok());
        let clients =
            clients.filter(|count| (1..=CLIENTS_MAX).contains(count)).ok_or_else(|| {
                format!("--concurrency: expected 1 to {CLIENTS_MAX} clients, as in `4` or `2n`")
            })?;

        let milliseconds = options.time_limit.as_ns() / MILLION;
        let requests = options.rate.saturating_mul(milliseconds).div_ceil(1_000 * MILLION);
        if requests > REQUESTS_MAX {
            return Err(format!(
                "a run has at most {REQUESTS_MAX} requests: lower --rate or --time-limit"
            ));
        }
        let requests = u32::try_from(requests).expect("it is below the maximum");
        Ok(Self { options, nodes, clients, requests })
    }

    pub(super) fn node_count(&self) -> u8 {
        u8::try_from(self.nodes.len()).expect("the names were counted")
    }

    /// The address of the machine with this name.
    pub(super) fn address(&self, machine: &str) -> Option<Ipv4Addr> {
        let nodes = self.node_count();
        // The nodes come first, then the services, and then the clients.
        let position = if machine == SERVICES {
            nodes
        } else if let Some(digits) = machine.strip_prefix('c') {
            nodes + 1 + (0..self.clients).find(|index| index.to_string() == digits)?
        } else {
            (0..nodes).find(|index| self.nodes[usize::from(*index)] == machine)?
        };
        Some(address(position))
    }

    pub(super) const fn latency(&self) -> Span {
        Span::from_ms(self.options.latency)
    }

    /// How long a client waits for a reply.
    pub(super) fn request_timeout(&self) -> Span {
        let short = self.latency().times(10).max(Span::from_secs(1));
        if self.options.workload == WorkloadName::LinKv { short } else { Span::from_secs(5) }
    }

    /// How long the nodes get to converge before the final reads.
    pub(super) fn settle(&self) -> Span {
        let workload = self.options.workload;
        let may_lag = workload.converges() || workload == WorkloadName::Kafka;
        if may_lag { Span::from_secs(10) } else { Span::ZERO }
    }

    /// How many of a million requests must succeed. Maelstrom demands every echo, which a node that
    /// is stopped cannot give.
    pub(super) fn availability_ppm(&self) -> u64 {
        let stops = |nemesis: &Nemesis| {
            matches!(nemesis, Nemesis::Pause | Nemesis::Kill | Nemesis::PowerLoss)
        };
        let Options { workload, nemesis, availability, .. } = &self.options;
        let is_total = *workload == WorkloadName::Echo && !nemesis.iter().any(stops);
        availability.unwrap_or(if is_total { MILLION } else { 0 })
    }
}

impl WorkloadName {
    /// Whether any read may be stale, except the final one of each node.
    pub(super) const fn converges(self) -> bool {
        matches!(self, Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter)
    }
}

impl fmt::Display for WorkloadName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().unwrap_or_else(|| "".into()).get_name())
    }
}

fn check_names(nodes: &[String]) -> Result<(), String> {
    if nodes.len() > usize::from(NODES_MAX) {
        return Err(format!("--nodes: a cluster has at most {NODES_MAX} nodes"));
    }
    let mut taken: BTreeSet<&str> = SERVICE_NAMES.into_iter().chain([SERVICES]).collect();
    for name in nodes {
        let is_plain =
            name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
        if name.is_empty() || !is_plain || name.starts_with('c') {
            let rule = "use letters and digits; only names of clients start with `c`";
            return Err(format!("--nodes: `{name}` is not a valid node name: {rule}"));
        }
        if !taken.insert(name) {
            return Err(format!("--nodes: the name `{name}` is taken"));
        }
    }
    Ok(())
}

/// Reads a decimal number, in millionths.
fn millionths(text: &str) -> Result<u64, String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_valid = fraction.len() <= 6 && text.bytes().any(|byte| byte.is_ascii_digit());
    match format!("{whole}{fraction:0<6}").parse() {
        Ok(number) if is_valid => Ok(number),
        Ok(_) | Err(_) => Err("expected a number such as 5 or 0.25".to_owned()),
    }
}

fn seconds(text: &str) -> Result<Span, String> {
    let micros = millionths(text)?;
    if !(10_000..=3_600 * MILLION).contains(&micros) {
        return Err("expected 0.01 to 3600 seconds".to_owned());
    }
    Ok(Span::from_us(micros))
}

fn share(text: &str) -> Result<u64, String> {
    let share = if text == "total" { Some(MILLION) } else { millionths(text).ok() };
    share.filter(|share| *share <= MILLION).ok_or_else(|| "expected 0 to 1, or `total`".to_owned())
}

fn model(text: &str) -> Result<Level, String> {
    let known = MODELS.iter().find(|(name, _)| *name == text.trim()).map(|(_, level)| *level);
    known.ok_or_else(|| format!("protosim checks {}", MODELS.map(|(name, _)| name).join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Invocation {
        let words = line.split(' ').map(str::to_owned).collect();
        Invocation::parse(words, &cli::command("protosim")).unwrap()
    }

    #[test]
    fn line_of_maelstrom_is_a_sweep() {
        let Invocation { test, command, .. } = parse(
            "test -w kafka --bin x --node-count 2 --concurrency 2n --time-limit 20 --rate 0.5 \
             --test-count=3 --availability 0.99 plain -- -v",
        );
        assert_eq!(command, ["sweep", "--seeds=0..3"]);
        assert_eq!((test.clients, test.requests, test.availability_ppm()), (4, 10, 990_000));
        assert_eq!(test.nodes, ["n0", "n1"]);
        assert_eq!(test.options.arguments, ["plain", "-v"]);
    }

    #[test]
    fn options_and_a_command_may_come_in_any_order() {
        let Invocation { words, command, .. } = parse("--bin run replay -wecho latest --cold");
        assert_eq!(words, ["--bin", "run", "-wecho"]);
        assert_eq!(command, ["replay", "latest", "--cold"]);
        assert_eq!(parse("--seed 7 --bin x").command, ["run", "--seed", "7"]);
    }
}
