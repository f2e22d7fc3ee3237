//! The command line of the checker. Another program may offer it as one of its own commands.
//!
//! ```sh
//! linearizability history.edn
//! ```
//!
//! To check histories from Rust, use the library
//! [`linearizability`](https://docs.rs/linearizability).

mod args;
mod directory;
mod explain_appends;
mod explain_store;
mod headline;
mod input;
mod objects;
mod page;
mod readings;
mod record;
mod story;
mod transactions;
mod workloads;

pub use args::CheckArgs;
pub use record::CheckRecord;

use args::{Amount, Output};
use directory::Test;
use headline::Headline;
use linearizability::Budget;
use linearizability::read::{
    Content, Object, ReadError, ReadErrorKind, Recording, Stop, decode, lines, read_texts,
};
use linearizability::transactions::Level;
use record::ExhaustedRecord;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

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

/// Why an interrupted check has no verdict. It never passes: the same Ctrl-C may have stopped the
/// program that was writing the history to a pipe.
const WAS_INTERRUPTED: &str = "the check was interrupted";

/// What `--report` writes, for messages.
const REPORT: &str = "a report";

/// What the program around the command provides.
#[expect(missing_debug_implementations, reason = "it has only functions")]
#[derive(Clone, Copy)]
pub struct Host<'a> {
    /// Nanoseconds since any moment.
    pub now: &'a (dyn Fn() -> u64 + Sync),
    /// Whether the check should end with what is known.
    pub is_interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Prints a text to stdout, and strips its ANSI colors if they are not wanted there.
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
    /// The isolation level that the user or the test asked for.
    level: Option<Level>,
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

    /// Whether a signal has arrived, or the budget of time is spent.
    fn must_stop(&self) -> bool {
        (self.host.is_interrupted)() || self.limits.time.is_some_and(|end| self.elapsed() >= end)
    }

    const fn budget<'b>(&self, stop: Stop<'b>) -> Budget<'b> {
        Budget { steps: self.limits.steps, bytes: self.limits.bytes, stop: Some(stop) }
    }

    /// The exit code if there is no verdict.
    fn no_verdict(&self) -> u8 {
        if (self.host.is_interrupted)() { INTERRUPTED } else { UNKNOWN }
    }

    /// The isolation level that transactions should have.
    fn level_of(&self, history: &linearizability::transactions::History) -> Level {
        let strongest =
            if history.has_times() { Level::StrictSerializable } else { Level::Sequential };
        self.level.unwrap_or(strongest)
    }

    /// Writes the report, if there is one.
    fn report(&self, page: impl FnOnce() -> String) -> Result<(), CommandError> {
        let Some(path) = &self.args.report else { return Ok(()) };
        protosim_files::write_output(path, page().as_bytes(), REPORT, page::is_report)
            .map_err(|error| report_refusal(path, &error))
    }
}

fn report_refusal(path: &Path, cause: &io::Error) -> CommandError {
    refusal(&format!("--report {}", path.display()), cause)
}

/// Checks a history. Returns the exit code.
///
/// # Errors
///
/// When the file is invalid, or when it cannot be read.
pub fn run(args: &CheckArgs, host: Host<'_>) -> Result<u8, CommandError> {
    if let Some(path) = &args.report {
        protosim_files::check_output(path, REPORT, page::is_report)
            .map_err(|error| report_refusal(path, &error))?;
    }
    let limits = Limits::of(args);
    let names: Vec<String> = args.files.iter().map(|file| file.display().to_string()).collect();
    let name = names.join(" ");
    let level = args.level.map(Level::from);
    let test = Test::of(args)?;
    let mut context = Context { args, limits, host, name: &name, level, begin: (host.now)() };
    let mut recording = match load(&context, &names, &test) {
        Ok(recording) => recording,
        Err((_, ReadError { line, kind: ReadErrorKind::TooLarge { .. } })) => {
            let limit = limits.bytes;
            let reason = format!(
                "the history takes more than {limit} bytes at line {line}; nothing was explored"
            );
            return give_up(&context, &reason, Some("memory"));
        }
        Err((_, ReadError { kind: ReadErrorKind::Stopped, .. })) => {
            return give_up(&context, "the budget of time ran out while reading", Some("time"));
        }
        Err((file, ReadError { kind: ReadErrorKind::Io(error), .. })) => {
            return Err(refusal(file, &error));
        }
        Err((file, error)) => return Err(CommandError::Usage(format!("{file}: {error}"))),
    };
    if recording.completed == 0 {
        return give_up(&context, "no operation completed, so there is nothing to check", None);
    }
    if level.is_none() && matches!(recording.content, Content::Transactions(..)) {
        context.level = test.level()?;
        let note = |level| format!("jepsen.log asks for {level}. For another level, use --level");
        recording.notes.extend(context.level.map(note));
    }
    check(&context, recording)
}

/// Reads the files. An error has the name of its file, and the line in it.
fn load<'a>(
    context: &Context<'_>,
    names: &'a [String],
    test: &Test,
) -> Result<Recording, (&'a str, ReadError)> {
    let (stop, mut left) = (|| context.must_stop(), context.limits.bytes);
    let mut files = Vec::new();
    for (path, name) in context.args.files.iter().zip(names) {
        let bytes = input::read(path, left, &stop);
        let bytes = bytes.map_err(|kind| (name.as_str(), ReadError { line: 1, kind }))?;
        left -= bytes.len();
        files.push(bytes);
    }
    let mut texts = Vec::new();
    for (bytes, name) in files.iter().zip(names) {
        texts.push(decode(bytes).map_err(|kind| (name.as_str(), ReadError { line: 1, kind }))?);
    }
    // The lines before each file.
    let mut offsets = vec![0];
    for text in &texts[..texts.len() - 1] {
        offsets.push(offsets[offsets.len() - 1] + lines(text));
    }
    let texts: Vec<&str> = texts.iter().map(AsRef::as_ref).collect();
    let mut options = args::options(context.args, context.limits.bytes);
    let note = test.complete(&mut options, context.args);
    let mut recording = read_texts(&texts, &options, &stop).map_err(|error| {
        let file = offsets.partition_point(|offset| *offset < error.line).saturating_sub(1);
        (names[file].as_str(), ReadError { line: error.line - offsets[file], ..error })
    })?;
    recording.notes.extend(note);
    if names.len() > 1 && !recording.notes.iter().any(|note| note.contains("line numbers count")) {
        let starts = names.iter().zip(offsets).skip(1);
        let starts: Vec<String> =
            starts.map(|(name, it)| format!("{name} at {}", it + 1)).collect();
        recording
            .notes
            .push(format!("line numbers go on through the files: {}", starts.join(", ")));
    }
    Ok(recording)
}

fn check(context: &Context<'_>, mut recording: Recording) -> Result<u8, CommandError> {
    let has_initial = match &recording.content {
        Content::Transactions(..) | Content::Store(..) => true,
        Content::Object(model, _) => matches!(model, Object::Counter(_)),
        Content::Workload(workload) => workload.has_counters(),
    };
    if context.args.initial.is_some() && !has_initial {
        let words = "--initial needs the model kv, a counter or transactions";
        return Err(CommandError::Usage(words.to_owned()));
    }
    // The other parts of the recording stay available for texts.
    let empty =
        Content::Transactions(linearizability::transactions::History::new(), Default::default());
    match std::mem::replace(&mut recording.content, empty) {
        Content::Store(model, history) => objects::store(context, recording, &model, &history),
        Content::Transactions(history, names) => {
            transactions::judge(context, &recording, &history, &names)
        }
        _ if context.args.level.is_some() => {
            Err(CommandError::Usage("--level needs transactions or registers".to_owned()))
        }
        Content::Object(model, history) => objects::judge(context, recording, &model, &history),
        Content::Workload(workload) => workloads::judge(context, &recording, &workload),
    }
}

/// A file that cannot be read or written.
fn refusal(file: &str, cause: &io::Error) -> CommandError {
    let words = format!("{file}: {cause}");
    let is_usage = [
        io::ErrorKind::NotFound,
        io::ErrorKind::AlreadyExists,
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

/// Ends without a verdict.
fn give_up(
    context: &Context<'_>,
    reason: &str,
    resource: Option<&str>,
) -> Result<u8, CommandError> {
    let exit_code = context.no_verdict();
    let reason = if exit_code == INTERRUPTED { WAS_INTERRUPTED } else { reason };
    if context.is_human() {
        context.print(&format!("{}  {}\n\n  {reason}\n", Headline::Unknown, context.name))?;
        return Ok(exit_code);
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
        ..CheckRecord::new("unknown", exit_code, context.elapsed())
    })?;
    Ok(exit_code)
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
