//! `python -m unittest`, and a script or module that calls `unittest.main()`.
//!
//! Python runs the plugin instead, which replaces `unittest.main` and then runs the user's program.

use std::ops::Range;

use protosim_cluster::suite::RunnerVersion;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{NativeRunner, Reporting, pytest};

use super::Runner;
use crate::command::plan::{Plan, Process, file_name};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| program(words).is_some(), plan };

/// The options of Python whose value is the next word.
const TAKES_VALUE: [&str; 2] = ["-W", "-X"];

/// The options of `unittest` that a command for a few tests can do without.
const REPORTING_OPTIONS: [&str; 8] =
    ["-b", "--buffer", "-f", "--failfast", "-q", "--quiet", "-v", "--verbose"];

/// The words that name the program which starts `unittest`: a script, or `-m` and a module.
fn program(words: &[String]) -> Option<Range<usize>> {
    if let Some(start) = words.windows(2).position(|pair| pair == ["-m", "unittest"]) {
        return Some(start..start + 2);
    }

    let python = words.iter().position(|word| file_name(word).starts_with("python"))?;
    let mut start = python + 1;
    while let Some(option) = words.get(start).filter(|word| word.starts_with('-') && *word != "-m")
    {
        // With `-E` or `-I`, Python would ignore the variable that lets it find the plugin.
        let has_value = TAKES_VALUE.iter().any(|name| option.starts_with(name));
        if !has_value && !option.starts_with("--") && option.contains(['E', 'I']) {
            return None;
        }
        start += if TAKES_VALUE.contains(&option.as_str()) { 2 } else { 1 };
    }
    let (file, length) = match words.get(start..)? {
        [option, module, ..] if option == "-m" => (format!("{}.py", module.replace('.', "/")), 2),
        [script, ..] => (script.clone(), 1),
        [] => return None,
    };
    let source = protosim_files::read_text(file).ok()?;
    calls_main(&source).then_some(start..start + length)
}

fn calls_main(source: &str) -> bool {
    source.lines().any(|line| {
        let code = line.split('#').next().unwrap_or_default();
        let imported = code.strip_prefix("from unittest import ").unwrap_or_default();
        code.contains("unittest.main(") || imported.split(',').any(|name| name.trim() == "main")
    })
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let Range { start, end } = program(words).expect("it was recognized");
    let mut process = Process::of(words, host);
    process.words.splice(start..start, ["-m", "protosim_unittest"].map(str::to_owned));
    let native = if words[end - 1] == "unittest" {
        NativeRunner::Unittest(words.to_vec())
    } else {
        let is_of_unittest = |word: &String| REPORTING_OPTIONS.contains(&word.as_str());
        NativeRunner::UnittestMain {
            words: words[..end].to_vec(),
            has_own_arguments: !words[end..].iter().all(is_of_unittest),
        }
    };
    Ok(with_plugin(process, host).with_native(native))
}

/// The plan for a `process` that runs the module `protosim_unittest`.
pub(super) fn with_plugin(mut process: Process, host: &HostEnvironment) -> Plan {
    process.runners.push(RunnerVersion::named("unittest"));
    // The plugins for Python are installed in the same directory.
    process.variables.extend(pytest::variables(&host.variables).remove_entry("PYTHONPATH"));
    Plan::new(vec![process], Reporting::Plugin).with_plugin(&protosim_plugins::UNITTEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_is_not_recognized_if_python_would_ignore_the_plugin() {
        let script = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&script, "unittest.main()").unwrap();
        for (option, is_recognized) in
            [("-u", true), ("-Werror::ImportWarning", true), ("-I", false), ("-sE", false)]
        {
            let words = ["python3", option, script.path().to_str().unwrap()].map(str::to_owned);
            assert_eq!(program(&words).is_some(), is_recognized, "{option}");
        }
    }
}
