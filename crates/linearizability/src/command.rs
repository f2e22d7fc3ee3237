//! The command line of the checker. Another program may offer it as one of its own commands.

mod explain_appends;
mod explain_store;
mod input;
mod objects;
mod page;
mod record;
mod story;
mod transactions;
mod weaker;

pub use record::CheckRecord;

use crate::read::{
    Content, Initial, ModelName, Nil, ReadError, ReadErrorKind, ReadOptions, Recording, read,
};
use crate::{Budget, transactions::Level};
use clap::{Args, ValueEnum};
use record::ExhaustedRecord;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::{fs, io};

/// The exit code of a history that has the property.
pub const PASS: u8 = 0;
/// The exit code of invalid arguments or files.
pub const USAGE: u8 = 2;
/// The exit code of a violation.
pub const VIOLATION: u8 = 11;
/// The exit code if there is no verdict.
pub const UNKNOWN: u8 = 20;
/// The exit code of an interrupted check.
pub const INTERRUPTED: u8 = 130;

/// The history and what is known about it.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The history; `-` reads from stdin. Several files are read as one.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// What the system is. By default, the functions in the file decide.
    #[arg(long, value_name = "MODEL")]
    model: Option<ModelArg>,
    /// The guarantee of transactions. By default, the strongest one that the file can show.
    #[arg(long, value_name = "LEVEL")]
    level: Option<LevelArg>,
    /// The first value of every key, or `absent` if there is none. By default, it is unknown.
    #[arg(long, value_name = "VALUE")]
    initial: Option<String>,
    /// What a read of nil means: an unknown value, or a missing one.
    #[arg(long, value_name = "MEANING", default_value = "unknown")]
    nil: NilArg,
    /// The usual name of a function in the file, such as `save=write`. May be repeated.
    #[arg(long, value_name = "NAME=KNOWN", value_parser = parse_function)]
    function: Vec<(String, String)>,
    /// A budget, may be repeated: steps for each key (1000000), time (60s, 5m), or memory (512MiB).
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    budget: Vec<Amount>,
    /// The number of threads. The result does not depend on it. The default is all cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Write a report of the history for a browser: one file that needs no other.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Output,
    /// Earlier versions needed it. The format is recognized now.
    #[arg(long, hide = true)]
    input_format: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ModelArg {
    /// Registers, or a key-value store: read, write, cas, append, delete.
    #[value(name = "kv", alias = "register", alias = "cas-register")]
    Store,
    /// A first-in-first-out queue: enqueue, dequeue.
    Queue,
    /// A queue without an order: enqueue, dequeue, drain.
    Bag,
    /// A lock: acquire, release.
    #[value(alias = "mutex")]
    Lock,
    /// A set: add, remove, contains, read.
    #[value(alias = "set-full")]
    Set,
    /// A counter or a balance: increment, decrement, read.
    Counter,
    /// Accounts: transfer, read.
    Bank,
    /// Transactions: lists of reads, writes and appends.
    #[value(alias = "list-append", alias = "rw-register", alias = "txn")]
    Transactions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LevelArg {
    /// PL-2 of Adya.
    ReadCommitted,
    /// Transactions see what their predecessors saw.
    Causal,
    /// PL-SI of Adya.
    SnapshotIsolation,
    /// PL-2.99 of Adya.
    RepeatableRead,
    /// PL-3 of Adya.
    Serializable,
    /// Serializable, with the order of each process.
    Sequential,
    /// Serializable, with the order of time.
    StrictSerializable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NilArg {
    /// The client does not know the value.
    Unknown,
    /// There is no value.
    Absent,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Text.
    Human,
    /// One JSON object.
    Json,
}

/// One limit of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Amount {
    Steps(u64),
    Seconds(u64),
    Bytes(usize),
}

fn parse_amount(text: &str) -> Result<Amount, String> {
    let words = "an amount is steps (1000000), time (60s, 5m, 1h) or memory (512MiB, 2GiB)";
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..end].parse().map_err(|_| words.to_owned())?;
    let scaled = |scale: u64| number.checked_mul(scale).ok_or_else(|| words.to_owned());
    let bytes =
        |scale| scaled(scale).and_then(|n| usize::try_from(n).map_err(|_| words.to_owned()));
    Ok(match &text[end..] {
        "" => Amount::Steps(number),
        "s" => Amount::Seconds(number),
        "m" => Amount::Seconds(scaled(60)?),
        "h" => Amount::Seconds(scaled(3_600)?),
        "MiB" => Amount::Bytes(bytes(1 << 20)?),
        "GiB" => Amount::Bytes(bytes(1 << 30)?),
        _ => return Err(words.to_owned()),
    })
}

fn parse_function(text: &str) -> Result<(String, String), String> {
    let (name, known) = text.split_once('=').ok_or("expected NAME=KNOWN, such as save=write")?;
    Ok((name.to_owned(), known.to_owned()))
}

/// What the program around the command provides.
#[expect(missing_debug_implementations, reason = "it has only functions")]
#[derive(Clone, Copy)]
pub struct Host<'a> {
    /// Nanoseconds since any moment.
    pub now: &'a (dyn Fn() -> u64 + Sync),
    /// Whether the check should end with what is known.
    pub is_interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Prints a text to stdout.
    pub print: &'a (dyn Fn(&str) -> io::Result<()> + Sync),
}

/// Why a check has no result.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The arguments or files are invalid. The exit code is [`USAGE`].
    #[error("{0}")]
    Usage(String),
    /// Something else failed.
    #[error("{0}")]
    Internal(#[from] io::Error),
}

/// The complete budget.
#[derive(Debug, Clone, Copy)]
struct Limits {
    steps: u64,
    bytes: usize,
    /// In nanoseconds.
    time: Option<u64>,
    threads: usize,
}

impl Limits {
    fn of(args: &CheckArgs) -> Self {
        let cores = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let threads = args.jobs.map_or_else(cores, usize::from);
        let steps = Budget::default().steps;
        let mut limits = Self { steps, bytes: 2 << 30, time: None, threads };
        for amount in &args.budget {
            match *amount {
                Amount::Steps(steps) => limits.steps = steps,
                Amount::Seconds(seconds) => {
                    limits.time = Some(seconds.saturating_mul(1_000_000_000));
                }
                Amount::Bytes(bytes) => limits.bytes = bytes,
            }
        }
        limits
    }
}

/// A check that is under way.
#[derive(Clone, Copy)]
struct Context<'a> {
    args: &'a CheckArgs,
    limits: Limits,
    host: Host<'a>,
    /// The name of the file.
    name: &'a str,
    begin: u64,
}

impl Context<'_> {
    fn print(&self, text: &str) -> Result<(), CommandError> {
        Ok((self.host.print)(text)?)
    }

    fn print_record(&self, record: &CheckRecord) -> Result<(), CommandError> {
        let text = serde_json::to_string(record).map_err(io::Error::other)?;
        self.print(&(text + "\n"))
    }

    fn is_human(&self) -> bool {
        self.args.format == Output::Human
    }

    fn elapsed(&self) -> u64 {
        (self.host.now)().saturating_sub(self.begin)
    }

    /// Writes the report, if there is one.
    fn report(&self, page: impl FnOnce() -> String) -> Result<(), CommandError> {
        let Some(path) = &self.args.report else { return Ok(()) };
        // A report that exists is replaced as a whole.
        let mut new = path.clone().into_os_string();
        new.push(".new");
        fs::write(&new, page())?;
        Ok(fs::rename(&new, path)?)
    }
}

/// Checks a history. Returns the exit code.
///
/// # Errors
///
/// When the file is invalid, or when it cannot be read.
pub fn run(args: &CheckArgs, host: Host<'_>) -> Result<u8, CommandError> {
    let limits = Limits::of(args);
    let names: Vec<String> = args.files.iter().map(|file| file.display().to_string()).collect();
    let name = names.join(" ");
    let context = Context { args, limits, host, name: &name, begin: (host.now)() };
    let options = options(args, &limits);
    let reader = input::open(&args.files).map_err(|(file, error)| refusal(&file, &error.into()))?;
    let recording = match read(reader, &options) {
        Ok(recording) => recording,
        Err(ReadError { line, kind: ReadErrorKind::TooLarge { limit } }) => {
            let reason = format!(
                "the history takes more than {limit} bytes at line {line}; nothing was explored"
            );
            return give_up(&context, &reason, Some("memory"));
        }
        Err(ReadError { line: _, kind: kind @ ReadErrorKind::Io(_) }) => {
            return Err(refusal(&name, &kind));
        }
        Err(error) => return Err(CommandError::Usage(format!("{name}: {error}"))),
    };
    if recording.completed == 0 {
        return give_up(&context, "no operation completed, so there is nothing to check", None);
    }
    check(&context, recording)
}

fn options(args: &CheckArgs, limits: &Limits) -> ReadOptions {
    ReadOptions {
        model: args.model.map(|model| match model {
            ModelArg::Store => ModelName::Store,
            ModelArg::Queue => ModelName::Queue,
            ModelArg::Bag => ModelName::Bag,
            ModelArg::Lock => ModelName::Lock,
            ModelArg::Set => ModelName::Set,
            ModelArg::Counter => ModelName::Counter,
            ModelArg::Bank => ModelName::Bank,
            ModelArg::Transactions => ModelName::Transactions,
        }),
        initial: match args.initial.as_deref() {
            None => Initial::Unknown,
            Some("absent") => Initial::Absent,
            Some(value) => Initial::Value(value.to_owned()),
        },
        nil: match args.nil {
            NilArg::Unknown => Nil::Unknown,
            NilArg::Absent => Nil::Absent,
        },
        functions: args.function.clone(),
        bytes_max: limits.bytes,
    }
}

fn check(context: &Context<'_>, mut recording: Recording) -> Result<u8, CommandError> {
    let is_store = matches!(recording.content, Content::Store(..));
    if context.args.initial.is_some() && !is_store {
        let words = "--initial needs the model kv";
        return Err(CommandError::Usage(words.to_owned()));
    }
    // The other parts of the recording stay available for texts.
    let empty = Content::Transactions(crate::transactions::History::new(), Default::default());
    match std::mem::replace(&mut recording.content, empty) {
        Content::Store(model, history) => objects::store(context, &recording, &model, &history),
        Content::Object(model, history) => objects::judge(context, &recording, &model, &history),
        Content::Transactions(history, names) => {
            transactions::judge(context, &recording, &history, &names)
        }
    }
}

/// A file that cannot be read.
fn refusal(file: &str, error: &ReadErrorKind) -> CommandError {
    let words = format!("{file}: {error}");
    match error {
        ReadErrorKind::Io(cause) => {
            let is_usage = [
                io::ErrorKind::NotFound,
                io::ErrorKind::IsADirectory,
                io::ErrorKind::InvalidData,
                io::ErrorKind::InvalidInput,
                io::ErrorKind::UnexpectedEof,
            ];
            match is_usage.contains(&cause.kind()) {
                true => CommandError::Usage(words),
                false => CommandError::Internal(io::Error::new(cause.kind(), words)),
            }
        }
        ReadErrorKind::TooLarge { .. }
        | ReadErrorKind::Invalid { .. }
        | ReadErrorKind::UnknownFunction { .. }
        | ReadErrorKind::History(_) => CommandError::Usage(words),
    }
}

/// Ends without a verdict.
fn give_up(
    context: &Context<'_>,
    reason: &str,
    resource: Option<&str>,
) -> Result<u8, CommandError> {
    if context.is_human() {
        context.print(&format!("UNKNOWN  {}\n\n  {reason}\n", context.name))?;
        return Ok(UNKNOWN);
    }
    let exhausted = resource.map(|resource| ExhaustedRecord {
        resource: resource.to_owned(),
        steps: 0,
        partitions_decided: 0,
        placed: 0,
        placed_of: 0,
    });
    let reason = Some(reason.to_owned());
    context.print_record(&CheckRecord {
        exhausted,
        reason,
        ..CheckRecord::new("unknown", UNKNOWN, context.elapsed())
    })?;
    Ok(UNKNOWN)
}

/// What was assumed, and the size of the history.
fn end_text(context: &Context<'_>, recording: &Recording, size: &str) -> String {
    let mut text = String::new();
    if !recording.notes.is_empty() {
        text.push_str("  Assumed\n");
        for note in &recording.notes {
            writeln!(text, "    {note}").ok();
        }
        text.push('\n');
    }
    let elapsed = wall(context.elapsed());
    writeln!(text, "  {}: {size}, checked in {elapsed}", recording.format).ok();
    text
}

fn counted(count: usize, name: &str) -> String {
    format!("{count} {name}{}", if count == 1 { "" } else { "s" })
}

/// A span of wall time in a suitable unit.
fn wall(ns: u64) -> String {
    match ns {
        0..10_000_000 => format!("{}.{:02} ms", ns / 1_000_000, ns % 1_000_000 / 10_000),
        10_000_000..1_000_000_000 => format!("{} ms", ns / 1_000_000),
        _ => format!("{}.{} s", ns / 1_000_000_000, ns % 1_000_000_000 / 100_000_000),
    }
}

impl From<LevelArg> for Level {
    fn from(level: LevelArg) -> Self {
        match level {
            LevelArg::ReadCommitted => Self::ReadCommitted,
            LevelArg::Causal => Self::Causal,
            LevelArg::SnapshotIsolation => Self::SnapshotIsolation,
            LevelArg::RepeatableRead => Self::RepeatableRead,
            LevelArg::Serializable => Self::Serializable,
            LevelArg::Sequential => Self::Sequential,
            LevelArg::StrictSerializable => Self::StrictSerializable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_has_units() {
        assert_eq!(parse_amount("1000"), Ok(Amount::Steps(1_000)));
        assert_eq!(parse_amount("60s"), Ok(Amount::Seconds(60)));
        assert_eq!(parse_amount("5m"), Ok(Amount::Seconds(300)));
        assert_eq!(parse_amount("2GiB"), Ok(Amount::Bytes(2 << 30)));
        for text in ["", "s", "-1", "1.5s", "60 s", "99999999999999999999", "18446744073709551615h"]
        {
            assert!(parse_amount(text).is_err(), "{text}");
        }
    }
}
