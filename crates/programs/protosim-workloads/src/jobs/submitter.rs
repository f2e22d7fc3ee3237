//! Submits jobs through a function of the user, as in `submit = "app.py:submit"`.
//!
//! Each client runs a *submitter*: a small program that imports the function once, and calls it for
//! each line of its input. So a test needs no web server, and pays for the imports only once.

use std::path::Path;

use protosim_cluster::config::{MachineConfig, Restart};
use protosim_cluster::machine::{Machine, Purpose};
use protosim_config::{Result, Scope, Text};
use protosim_diagnostic::Diagnostic;
use protosim_plugins::{NODE_SUBMITTER, PYTHON_SUBMITTER, Source};
use regex::Regex;

use super::id::JobId;

const DIRECTORY: &str = "/run/protosim";

/// Precedes each message of a submitter.
const MARKER: &str = "protosim-submit ";

/// A function in a file of the user.
#[derive(Debug)]
pub(super) struct Function<'a> {
    key: &'a Text,
    file: &'a str,
    name: &'a str,
    interpreter: &'static str,
    submitter: Source,
}

impl<'a> Function<'a> {
    /// `None` if the key has a command instead.
    pub(super) fn parse(key: &'a Text) -> Option<Self> {
        let (file, name) = key.get_ref().split_once(':')?;
        let is_name = name.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
        if !is_name || file.contains(char::is_whitespace) {
            return None;
        }
        let (interpreter, submitter) = match Path::new(file).extension()?.to_str()? {
            "py" => ("python3", PYTHON_SUBMITTER),
            "js" | "cjs" | "mjs" => ("node", NODE_SUBMITTER),
            _ => return None,
        };
        Some(Self { key, file: file.trim_start_matches("./"), name, interpreter, submitter })
    }

    /// Makes a client run the submitter, in the directory of the test.
    pub(super) fn equip(&self, scope: &Scope, index: u8, client: &mut MachineConfig) -> Result<()> {
        let Self { key, file, name, interpreter, submitter } = self;
        let is_below = !file.starts_with('/') && !file.contains("..");
        if !is_below || !Path::new(&scope.values["dir"]).join(file).is_file() {
            let hint = "name a file in or below the directory of protosim.toml";
            return key.refuse(Diagnostic::new(format!("there is no file {file}")).hint(hint));
        }
        let (path, text) = submitter.installed_in(DIRECTORY);
        let line = format!("{interpreter} {path} {file} {name} {}", JobId::warm_up(index));
        client.run = vec![scope.program_at(&line, key.span())?];
        client.files.push((path, text));
        client.ready.log = Some(Regex::new(&format!("{MARKER}ready")).expect("it is plain text"));
        // A web server would have a supervisor too.
        client.restart = Restart::Always;
        Ok(())
    }
}

/// Asks the submitter of this machine to submit a job. `call` numbers its requests.
pub(super) fn request(machine: &mut Machine, call: u64, job: JobId) {
    if let Some(submitter) = machine.supervisor.job(Purpose::Service(0)) {
        machine.kernel.write_input(submitter, format!("{call} {job}\n").as_bytes());
    }
}

/// The number of a call and its result, if the line reports them. In that line, a tab precedes each
/// frame of an error.
pub(super) fn reply(line: &str) -> Option<(u64, Result<(), String>)> {
    let (call, result) = line.split_once(MARKER)?.1.split_once(' ')?;
    let result = if result == "ok" { Ok(()) } else { Err(result.replace('\t', "\n    ")) };
    Some((call.parse().ok()?, result))
}

/// An error without the frames that [`reply`] has added.
pub(super) fn without_frames(error: &str) -> &str {
    error.split_once("\n    at ").map_or(error, |(message, _)| message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_a_line_for_each_frame() {
        let error = "KeyError: 1\n    at put (queue.py:3)".to_owned();
        let line = "protosim-submit 7 KeyError: 1\tat put (queue.py:3)";
        assert_eq!(without_frames(&error), "KeyError: 1");
        assert_eq!(reply(line), Some((7, Err(error))));
        assert_eq!(reply("protosim-submit 8 ok"), Some((8, Ok(()))));
    }

    #[test]
    fn only_a_file_with_a_name_is_a_function() {
        let interpreter = |text: &str| {
            Function::parse(&Text::new(0..0, text.to_owned())).map(|function| function.interpreter)
        };
        assert_eq!(interpreter("shop/app.py:submit"), Some("python3"));
        assert_eq!(interpreter("app.mjs:submit"), Some("node"));
        assert_eq!(interpreter("curl web.py:8000"), None);
        assert_eq!(interpreter("./submit.py {id}"), None);
    }
}
