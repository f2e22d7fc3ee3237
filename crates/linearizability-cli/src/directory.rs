//! What the directory of a history says about its test. Jepsen and Maelstrom write
//! `store/WORKLOAD/TIME/history.edn`, and the command line of the test to `jepsen.log` beside it.

use super::args::{CheckArgs, LevelArg};
use super::{CommandError, refusal};
use clap::ValueEnum as _;
use linearizability::read::{Initial, ModelName, Nil, ReadOptions};
use linearizability::transactions::Level;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

/// The workloads of Maelstrom for which the history alone does not say enough.
const WORKLOADS: [(&str, ModelName); 6] = [
    ("g-set", ModelName::EventualSet),
    ("g-counter", ModelName::EventualCounter),
    ("pn-counter", ModelName::EventualCounter),
    ("lin-kv", ModelName::Store),
    ("txn-list-append", ModelName::Transactions),
    ("txn-rw-register", ModelName::Transactions),
];

/// The command line is within so many bytes from the start of the log.
const HEAD_SIZE: u64 = 1 << 14;

/// The test that recorded a history, as far as it is known.
#[derive(Debug, Default)]
pub(super) struct Test {
    workload: Option<(&'static str, ModelName)>,
    /// The value of `--consistency-models`.
    levels: Option<String>,
}

impl Test {
    /// Looks at the directory of the only file.
    pub(super) fn of(args: &CheckArgs) -> Result<Self, CommandError> {
        let [file] = &args.files[..] else { return Ok(Self::default()) };
        let Ok(file) = fs::canonicalize(file) else { return Ok(Self::default()) };
        let is_named = |path: &Path, name: &str| path.file_name().is_some_and(|it| it == name);
        let is_jepsen = |name: &str| name.starts_with("history.") || name == "jepsen.log";
        if !file.file_name().and_then(|name| name.to_str()).is_some_and(is_jepsen) {
            return Ok(Self::default());
        }
        // The history of a single key is in `independent/KEY`.
        let is_part = file.ancestors().nth(2).is_some_and(|path| is_named(path, "independent"));
        let Some(run) = file.ancestors().nth(if is_part { 3 } else { 1 }) else {
            return Ok(Self::default());
        };
        let log = run.join("jepsen.log");
        let line =
            command_line(&log).map_err(|error| refusal(&log.display().to_string(), &error))?;
        let stated = option(&line, &["-w", "--workload"]);
        let is_workload = |(name, _): &(&str, ModelName)| match stated {
            Some(stated) => stated == *name,
            None => run.parent().is_some_and(|parent| is_named(parent, name)),
        };
        Ok(Self {
            workload: WORKLOADS.into_iter().find(is_workload),
            levels: option(&line, &["--consistency-models"]).map(str::to_owned),
        })
    }

    /// Fills in the options that the user left open. Returns a note if there are any.
    pub(super) fn complete(&self, options: &mut ReadOptions, args: &CheckArgs) -> Option<String> {
        let (name, model) =
            self.workload.filter(|it| options.model.is_none_or(|own| own == it.1))?;
        options.model = Some(model);
        let mut note = format!("the directory shows Maelstrom's workload {name}");
        if options.initial == Initial::Unknown && model != ModelName::EventualSet {
            options.initial = Initial::Absent;
            note.push_str(", which starts empty");
        }
        if model == ModelName::Store && args.nil.is_none() {
            options.nil = Nil::Absent;
            note.push_str(", and where nil is a missing value");
        }
        Some(note)
    }

    /// The isolation level that the test asked for.
    pub(super) fn level(&self) -> Result<Option<Level>, CommandError> {
        let Some(names) = &self.levels else { return Ok(None) };
        let level = |name| LevelArg::from_str(name, true).ok().map(Level::from);
        let levels: Option<Vec<Level>> = names.split(',').map(level).collect();
        let levels = levels.unwrap_or_default();
        let strongest = levels.iter().find(|one| levels.iter().all(|other| one.implies(*other)));
        let doubt = || {
            CommandError::Usage(format!(
                "jepsen.log asks for --consistency-models {names}, which is not one of the levels \
                 here. Choose one with --level."
            ))
        };
        strongest.map(|level| Some(*level)).ok_or_else(doubt)
    }
}

/// The command line in a log. It is empty if there is no log, or if the log has none.
fn command_line(log: &Path) -> io::Result<String> {
    // Opening a pipe would block.
    if !log.is_file() {
        return Ok(String::new());
    }
    let mut head = Vec::new();
    File::open(log)?.take(HEAD_SIZE).read_to_end(&mut head)?;
    if head.len() as u64 == HEAD_SIZE {
        // The head must not end inside a character. In UTF-16LE, a zero follows the line break.
        let end = head.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        head.truncate(end + usize::from(head.get(end) == Some(&0) && end % 2 == 1));
    }
    let head = protosim_files::decode(&head)?;
    let line = head.lines().skip_while(|line| !line.trim_end().ends_with("Command line:")).nth(1);
    Ok(line.unwrap_or_default().to_owned())
}

/// The last value of the option with one of these names.
fn option<'a>(line: &'a str, names: &[&str]) -> Option<&'a str> {
    let words: Vec<&str> = line.split([' ', '=']).filter(|word| !word.is_empty()).collect();
    words.windows(2).rfind(|pair| names.contains(&pair[0])).map(|pair| pair[1].trim_matches('"'))
}
