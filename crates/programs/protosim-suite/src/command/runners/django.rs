//! Django's `manage.py test`, also as `django-admin test` or `python -m django test`.
//!
//! Django runs its tests with `unittest`, so this uses the same plugin.

use std::ops::Range;

use protosim_config::{HostEnvironment, interpreter};
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::NativeRunner;

use super::{Runner, unittest};
use crate::command::plan::{Plan, Process, file_name};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| program(words).is_some(), plan };

const SCRIPTS: [&str; 2] = ["manage.py", "django-admin"];

/// The words that name the program before the subcommand `test`: a script, or `-m django`.
fn program(words: &[String]) -> Option<Range<usize>> {
    let end = words.windows(2).position(|pair| {
        pair[1] == "test" && (pair[0] == "django" || SCRIPTS.contains(&file_name(&pair[0])))
    })? + 1;
    let start = if words[end - 1] == "django" { end.checked_sub(2)? } else { end - 1 };
    // Another wrapper, such as `coverage run`, would not understand the options of Python.
    let is_python = |word: &String| file_name(word).starts_with("python");
    let has_interpreter =
        words[..start].iter().rfind(|word| !word.starts_with('-')).is_some_and(is_python);
    (start == 0 || has_interpreter).then_some(start..end)
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let Range { start, end } = program(words).expect("it was recognized");
    let mut process = Process::of(words, host);
    let mut plugin = ["-m", "protosim_unittest", "--django"].map(str::to_owned).to_vec();
    if start == 0 {
        let script = host.find(&words[0])?;
        plugin.insert(0, interpreter(&script).unwrap_or_else(|| "python3".to_owned()));
        process.words[0] = script.display().to_string();
    }
    process.words.splice(start..start, plugin);

    let native =
        NativeRunner::Django { words: words[..=end].to_vec(), options: words[end + 1..].to_vec() };
    Ok(unittest::with_plugin(process, host).with_native(native))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subcommand_test_is_recognized() {
        for (line, expected) in [
            ("python3 -Wa src/manage.py test shop", Some(2..3)),
            ("./manage.py test", Some(0..1)),
            ("python -m django test --settings=ci", Some(1..3)),
            ("coverage run manage.py test", None),
            ("python manage.py migrate", None),
        ] {
            assert_eq!(
                program(&Vec::from_iter(line.split(' ').map(str::to_owned))),
                expected,
                "{line}"
            );
        }
    }
}
