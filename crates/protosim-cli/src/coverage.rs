//! `sweep --coverage`: an lcov file, and a summary of what never ran.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use protosim_cluster::config;
use protosim_engine::format::count;
use protosim_harness::cli::CliError;
use protosim_linux::{Coverage, Pattern, ProgramCoverage};

const FILE: &str = "lcov.info";

/// The most programs and functions in the summary.
const PROGRAMS: usize = 6;
const GAPS: usize = 15;

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct CoverageArgs {
    /// Write the functions and lines that ran to lcov.info, and list the largest functions that did
    /// not. Patterns select code as in --focus, but they change no run.
    #[arg(long, value_name = "PATTERN,...", num_args = 0..=1, value_delimiter = ',')]
    coverage: Option<Vec<String>>,
}

#[derive(Debug)]
pub(crate) struct Recording {
    pub(crate) coverage: Arc<Coverage>,
    /// `None` stands for all code.
    patterns: Option<Vec<Pattern>>,
}

impl CoverageArgs {
    pub(crate) fn start(&self) -> Result<Option<Recording>, CliError> {
        let Some(words) = &self.coverage else { return Ok(None) };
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
    pub(crate) fn finish(&self, directory: PathBuf) {
        let programs = match self.patterns.as_deref() {
            Some([]) => Vec::new(),
            patterns => self.coverage.report(patterns.unwrap_or_default()),
        };
        let path = directory.join(FILE);
        let written = std::fs::create_dir_all(directory)
            .and_then(|()| std::fs::write(&path, lcov(&programs)));
        let end = match written {
            Ok(()) => format!("The lines are in {}.", path.display()),
            Err(error) => format!("warning: cannot write {}: {error}", path.display()),
        };
        writeln!(io::stderr(), "\n{}\n{end}", summary(programs)).ok();
    }
}

/// One record for each source file, as `geninfo(1)` describes it. Each count is 0 or 1.
fn lcov(programs: &[ProgramCoverage]) -> String {
    let mut lines = BTreeMap::<&str, BTreeMap<u32, bool>>::new();
    let mut functions = BTreeMap::<&str, BTreeMap<(u32, &str), bool>>::new();
    for program in programs {
        for (path, own) in &program.files {
            let all = lines.entry(path).or_default();
            own.iter().for_each(|(line, has_run)| *all.entry(*line).or_default() |= has_run);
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
            let name = name.replace(',', ";");
            text += &format!("FN:{line},{name}\nFNDA:{},{name}\n", u8::from(*has_run));
        }
        let (hit, found) = share(functions.into_values());
        text += &format!("FNF:{found}\nFNH:{hit}\n");
        text.extend(
            lines.iter().map(|(line, has_run)| format!("DA:{line},{}\n", u8::from(*has_run))),
        );
        let (hit, found) = share(lines.into_values());
        text += &format!("LF:{found}\nLH:{hit}\nend_of_record\n");
    }
    text
}

/// How many have run, and how many there are.
fn share(all: impl Iterator<Item = bool>) -> (u64, u64) {
    all.fold((0, 0), |(hit, found), has_run| (hit + u64::from(has_run), found + 1))
}

fn summary(mut programs: Vec<ProgramCoverage>) -> String {
    if programs.is_empty() {
        return "No coverage: no compiled function matches. Scripts and generated code have none.\n".into();
    }
    // Programs with lines are the user's own. The others would only crowd them out.
    let has_lines = programs.iter().any(|program| !program.files.is_empty());
    programs.retain(|program| program.files.is_empty() != has_lines);
    let functions =
        |program: &ProgramCoverage| share(program.functions.values().map(|it| it.has_run));
    programs.sort_by_key(|program| Reverse(functions(program)));
    programs.truncate(PROGRAMS);
    let part = |(hit, found), what| format!("{} of {} {what}", count(hit), count(found));
    let mut text = "Coverage\n\n".to_owned();
    for program in &programs {
        let lines = share(program.files.values().flat_map(BTreeMap::values).copied());
        let lines = if has_lines { format!(", {}", part(lines, "lines")) } else { String::new() };
        text +=
            &format!("  {}: {}{lines}\n", program.program, part(functions(program), "functions"));
    }
    let all = programs.iter().flat_map(|program| &program.functions);
    let mut gaps: Vec<_> = all.filter(|(_, function)| !function.has_run).collect();
    gaps.sort_by_key(|(_, function)| Reverse(function.size));
    text += if gaps.is_empty() { "" } else { "\nThe largest functions that never ran:\n\n" };
    for (name, function) in gaps.iter().take(GAPS) {
        let last = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
        let source =
            function.source.as_ref().map(|(path, line)| format!(" ({}:{line})", last(path)));
        let (size, source) = (count(function.size), source.unwrap_or_default());
        let name = name.split_once("[go.shape").map_or(name.as_str(), |(plain, _)| plain);
        text += &format!("  {size:>7} bytes  {}{source}\n", last(name));
    }
    if !has_lines {
        text += "\nThese programs have no line tables, so a function that ran only inlined is listed\ntoo. Build them with `-g`.\n";
    }
    text
}
