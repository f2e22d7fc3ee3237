//! `sweep --coverage`: writes an lcov file, and lists the largest functions that never ran.
//!
//! All runs of the sweep add to one shared [`Coverage`]. It records whether each function and line
//! of the compiled programs has run, but not how often.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use clap::Args;
use protosim_cluster::config;
use protosim_engine::format::count;
use protosim_harness::cli::{CliError, check_output, print_diagnostic};
use protosim_harness::search::shards::RESULTS;
use protosim_linux::{Coverage, Pattern, ProgramCoverage};

const FILE: &str = "lcov.info";

/// The summary lists at most this many programs, and this many functions that never ran.
const PROGRAMS_MAX: usize = 6;
const MISSED_FUNCTIONS_MAX: usize = 15;

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct CoverageArgs {
    /// Write the functions and lines that ran to lcov.info, and list the largest functions that did
    /// not. Patterns select code as in --focus, but they change no run.
    #[arg(long, value_name = "PATTERN,...", num_args = 0..=1, value_delimiter = ',')]
    pub(crate) coverage: Option<Vec<String>>,
}

#[derive(Debug)]
pub(crate) struct Recording {
    pub(crate) coverage: Arc<Coverage>,
    /// `None` stands for all code.
    patterns: Option<Vec<Pattern>>,
}

impl CoverageArgs {
    /// Starts to record coverage, if the option was given. `out` is the value of `--out`.
    pub(crate) fn start(&self, out: Option<&Path>) -> Result<Option<Recording>, CliError> {
        let Some(words) = &self.coverage else { return Ok(None) };
        if let Some(out) = out {
            // Other tools write the same format, but no results of a sweep beside it.
            let is_own = |head: &str| head.starts_with("SF:") && out.join(RESULTS).exists();
            check_output("--out", &out.join(FILE), "the coverage of an earlier sweep", is_own)?;
        }
        let read = |word: &String| config::patterns(word, Path::new(".")).map_err(CliError::usage);
        let patterns = words.iter().map(read).collect::<Result<Vec<_>, _>>()?.concat();
        Ok(Some(Recording {
            coverage: Arc::default(),
            patterns: (!words.is_empty()).then_some(patterns),
        }))
    }
}

impl Recording {
    /// Writes the file to `directory`, and the summary to stderr. An error must not hide the verdict
    /// of the sweep, so it is only a warning.
    pub(crate) fn finish(&self, directory: &Path) {
        let programs = match self.patterns.as_deref() {
            // `since:COMMIT` may match nothing, while `report` takes an empty list for all code.
            Some([]) => Vec::new(),
            patterns => self.coverage.report(patterns.unwrap_or_default()),
        };
        let path = directory.join(FILE);
        let written = protosim_files::write(&path, lcov(&programs).as_bytes());
        let end = match written {
            Ok(()) => format!("Line coverage was written to {}.", path.display()),
            Err(error) => format!("warning: cannot write {}: {error}", path.display()),
        };
        print_diagnostic(&format!("\n{}\n{end}", summary(programs)));
    }
}

/// One record for each source file, as `geninfo(1)` describes it. Each count is 0 or 1.
fn lcov(programs: &[ProgramCoverage]) -> String {
    // Several programs may share a source file, so everything is first grouped by path.
    let mut lines = BTreeMap::<&str, BTreeMap<u32, bool>>::new();
    let mut functions = BTreeMap::<&str, BTreeMap<(u32, &str), bool>>::new();
    for program in programs {
        for (path, own) in &program.files {
            let all = lines.entry(path).or_default();
            for (line, has_run) in own {
                *all.entry(*line).or_default() |= has_run;
            }
        }
        for (name, function) in &program.functions {
            let source = function.source.as_ref().map(|(path, line)| (path, *line));
            // Without a line table, the program stands in for its sources.
            let (path, line) = source.unwrap_or((&program.program, 1));
            *functions.entry(path).or_default().entry((line, name)).or_default() |=
                function.has_run;
            lines.entry(path).or_default();
        }
    }

    let mut text = String::new();
    for (path, lines) in lines {
        let functions = functions.remove(path).unwrap_or_default();
        text += &format!("SF:{path}\n");
        for ((line, name), has_run) in &functions {
            // Commas separate the fields of a record.
            let name = name.replace(',', ";");
            text += &format!("FN:{line},{name}\nFNDA:{},{name}\n", u8::from(*has_run));
        }
        let Tally { hit, found } = Tally::of(functions.into_values());
        text += &format!("FNF:{found}\nFNH:{hit}\n");
        for (line, has_run) in &lines {
            text += &format!("DA:{line},{}\n", u8::from(*has_run));
        }
        let Tally { hit, found } = Tally::of(lines.into_values());
        text += &format!("LF:{found}\nLH:{hit}\nend_of_record\n");
    }
    text
}

/// How many functions or lines have run, out of how many. The names are those of lcov.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Tally {
    hit: u64,
    found: u64,
}

impl Tally {
    fn of(have_run: impl Iterator<Item = bool>) -> Self {
        let mut tally = Self::default();
        for has_run in have_run {
            tally.hit += u64::from(has_run);
            tally.found += 1;
        }
        tally
    }

    fn of_functions(program: &ProgramCoverage) -> Self {
        Self::of(program.functions.values().map(|function| function.has_run))
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", count(self.hit), count(self.found))
    }
}

fn summary(mut programs: Vec<ProgramCoverage>) -> String {
    if programs.is_empty() {
        return "No coverage: no compiled function matches. Scripts and JIT-compiled code have none.\n".into();
    }
    // Programs with line tables are the user's own. The others would only crowd them out.
    let has_lines = programs.iter().any(|program| !program.files.is_empty());
    if has_lines {
        programs.retain(|program| !program.files.is_empty());
    }
    programs.sort_by_key(|program| Reverse(Tally::of_functions(program)));
    programs.truncate(PROGRAMS_MAX);

    let mut text = "Coverage\n\n".to_owned();
    for program in &programs {
        text += &format!("  {}: {} functions", program.program, Tally::of_functions(program));
        if has_lines {
            let lines = Tally::of(program.files.values().flat_map(BTreeMap::values).copied());
            text += &format!(", {lines} lines");
        }
        text += "\n";
    }

    text += &missed_functions(&programs);
    if !has_lines {
        text += "\nThese programs have no line tables, so a function that ran only inlined is listed\n\
            too. Build them with `-g`.\n";
    }
    text
}

fn missed_functions(programs: &[ProgramCoverage]) -> String {
    let functions = programs.iter().flat_map(|program| &program.functions);
    let mut missed: Vec<_> = functions.filter(|(_, function)| !function.has_run).collect();
    if missed.is_empty() {
        return String::new();
    }
    missed.sort_by_key(|(_, function)| Reverse(function.size));

    let mut text = "\nThe largest functions that never ran:\n\n".to_owned();
    for (name, function) in missed.iter().take(MISSED_FUNCTIONS_MAX) {
        // Go's names begin with an import path, and generic ones end with long type arguments.
        let name = name.split_once("[go.shape").map_or(name.as_str(), |(plain, _)| plain);
        text += &format!("  {:>7} bytes  {}", count(function.size), last_component(name));
        if let Some((path, line)) = &function.source {
            text += &format!(" ({}:{line})", last_component(path));
        }
        text += "\n";
    }
    text
}

fn last_component(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, last)| last)
}
