//! Turns the commands with which a team runs its tests into a draft of `protosim.toml`.
//!
//! `docker compose up` chooses the services. The suite is the last `run` or `exec` with tests,
//! or the service of `--exit-code-from`, or else the commands that follow on the host.
//! Any command that might matter and is left out gets a note.

use std::path::Path;

use protosim_config::Result;
use protosim_diagnostic::Diagnostic;
use protosim_harness::cli::print_diagnostic;

use super::draft::{Draft, Suite};
use super::guess::{default_files, service_of};
use super::script::{Command, join};

/// The options with a value that make no difference to a simulation.
const IRRELEVANT_VALUES: &str = "--ansi --attach --index -l --label --log-level --name --no-attach \
    --parallel --progress --publish --pull -t --timeout --wait-timeout";

/// The options of `run` and `exec` that `protosim.toml` has no key for.
const UNSUPPORTED_VALUES: &str =
    "--cap-add --cap-drop --env-from-file -u --user -v --volume -w --workdir";

const USED_VALUES: &str = "-e --entrypoint --env --env-file --exit-code-from -f --file -p \
    --profile --project-directory --project-name --scale";

/// Commands that only print, wait or tidy up.
const INCIDENTAL: &str = ": [ [[ echo exit printf rm set sleep test trap true wait";

/// Commands that may name the results of tests, but never run any.
const FILE_TOOLS: &str = "cat chmod chown codecov cp curl grep ls mkdir mv sed tail tar zip";

const TEST_WORDS: &str = "e2e jest mocha phpunit pytest rspec spec test tests tox unittest vitest";

fn names_tests(text: &str) -> bool {
    text.split(|letter: char| !letter.is_alphanumeric()).any(|word| is_listed(TEST_WORDS, word))
}

fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|other| other == word)
}

pub(super) fn interpret(commands: &[Command]) -> Result<Draft> {
    let mut reader = Reader::default();
    for command in commands {
        if let Some(arguments) = command.compose_arguments() {
            reader.compose(command, arguments)?;
        } else if let Some(arguments) = reader.as_compose_exec(command) {
            reader.run(command, true, &arguments)?;
        } else if command.words[0] == "docker" || reader.has_stopped {
            leave_out(command);
        } else if !is_listed(INCIDENTAL, &command.words[0]) {
            reader.on_host.push(command);
        }
    }
    Ok(reader.finish())
}

fn leave_out(command: &Command) {
    if !is_listed(INCIDENTAL, &command.words[0]) {
        print_diagnostic(&format!("note: skipping `{}`", command.text));
    }
}

/// An option, with its value or an empty string.
type Flag<'a> = (&'a str, &'a str);

/// Splits off the options before the first other word.
fn flags(mut words: &[String]) -> Result<(Vec<Flag<'_>>, &[String])> {
    let mut flags = Vec::new();
    while let [word, rest @ ..] = words
        && word.starts_with('-')
    {
        words = rest;
        let lists = [IRRELEVANT_VALUES, UNSUPPORTED_VALUES, USED_VALUES];
        if lists.iter().any(|list| is_listed(list, word)) {
            let value = words.split_off_first().ok_or_else(|| format!("`{word}` needs a value"))?;
            flags.push((word.as_str(), value.as_str()));
        } else {
            flags.push(word.split_once('=').unwrap_or((word, "")));
        }
    }
    Ok((flags, words))
}

#[derive(Default)]
struct Reader<'a> {
    draft: Draft,
    /// The commands in containers, each as a suite.
    in_containers: Vec<(&'a Command, Suite)>,
    /// The commands on the host since the services have started.
    on_host: Vec<&'a Command>,
    /// Whether the last command in a container counts on services that were started earlier.
    expects_services: bool,
    /// Whether `docker compose down` has followed the tests.
    has_stopped: bool,
}

impl<'a> Reader<'a> {
    fn compose(&mut self, command: &'a Command, arguments: &[String]) -> Result<()> {
        let (global, rest) = flags(arguments)?;
        let Some((verb, rest)) = rest.split_first() else { return self.project(command, &global) };
        match verb.as_str() {
            "up" | "start" => self.up(command, rest)?,
            "run" | "exec" => self.run(command, verb == "exec", rest)?,
            _ => {
                self.has_stopped |= verb == "down" && !self.draft.files.is_empty();
                return Ok(());
            }
        }
        // What has come before, such as a build, has prepared the host.
        for earlier in self.on_host.drain(..) {
            leave_out(earlier);
        }
        self.has_stopped = false;
        self.project(command, &global)
    }

    /// The arguments of a `docker exec` that runs tests, with the service instead of its container.
    fn as_compose_exec(&self, command: &Command) -> Option<Vec<String>> {
        let mut words = command.words.strip_prefix(&["docker", "exec"].map(String::from))?;
        while let Some("-i" | "-t") = words.first().map(String::as_str) {
            words = &words[1..];
        }
        let (_, rest) = flags(words).ok()?;
        // Most such commands prepare a database or collect logs, and must not displace the suite.
        if !rest.iter().skip(1).any(|word| word.contains("test")) {
            return None;
        }
        let mut arguments = words.to_vec();
        arguments[words.len() - rest.len()] = service_of(&self.draft, rest.first()?)?;
        Some(arguments)
    }

    /// Applies the options before the subcommand.
    fn project(&mut self, command: &Command, flags: &[Flag<'_>]) -> Result<()> {
        let draft = &mut self.draft;
        let current = std::env::current_dir()?;
        // The file must also work in another checkout.
        let path = |name: &str| {
            let path = command.directory.join(name);
            path.strip_prefix(&current).unwrap_or(&path).display().to_string()
        };
        let mut files = Vec::new();
        draft.variables.extend(command.environment.clone());
        for &(name, value) in flags {
            match name {
                "-f" | "--file" => files.push(path(value)),
                "--env-file" => push_new(&mut draft.env_files, path(value)),
                "--profile" => push_new(&mut draft.profiles, value.to_owned()),
                "--project-directory" => draft.project_directory = Some(path(value)),
                "-p" | "--project-name" => {
                    draft.variables.insert("COMPOSE_PROJECT_NAME".to_owned(), value.to_owned());
                }
                _ => {}
            }
        }
        if files.is_empty() {
            let directory = draft.project_directory.as_ref().map_or(&*command.directory, Path::new);
            files = default_files(draft, directory)?;
        }
        for file in files {
            push_new(&mut draft.files, file);
        }
        // An empty value is mostly one of the user's variables, which Compose files see anyway.
        draft.variables.retain(|name, value| name != "COMPOSE_FILE" && !value.is_empty());
        Ok(())
    }

    fn up(&mut self, command: &'a Command, mut words: &[String]) -> Result<()> {
        let mut services = Vec::new();
        // Options and services may come in any order.
        while !words.is_empty() {
            let options;
            (options, words) = flags(words)?;
            services.extend(words.split_off_first().cloned());
            for (name, value) in options {
                if name == "--exit-code-from" {
                    let suite = Suite { service: Some(value.to_owned()), ..Suite::default() };
                    self.in_containers.push((command, suite));
                } else if name == "--scale" {
                    let (service, count) = value.split_once('=').unwrap_or_default();
                    let count = count.parse().map_err(|_| "--scale: expected SERVICE=NUMBER")?;
                    self.draft.counts.push((service.to_owned(), count));
                }
            }
        }

        let draft = &mut self.draft;
        if services.is_empty() {
            draft.services = None;
        } else if !draft.starts_services {
            draft.services = Some(services);
        } else if let Some(earlier) = &mut draft.services {
            earlier.extend(services);
        }
        draft.starts_services = true;
        Ok(())
    }

    fn run(&mut self, command: &'a Command, is_exec: bool, words: &[String]) -> Result<()> {
        // Unlike in `up`, `-t` asks for a terminal here, and has no value.
        let words = words.strip_prefix(&["-t".to_owned()]).unwrap_or(words);
        let (options, rest) = flags(words)?;
        let Some((service, arguments)) = rest.split_first() else {
            return Err(Diagnostic::new(format!("`{}` does not specify a service", command.text)));
        };
        let mut suite = Suite {
            service: Some(service.clone()),
            entrypoint: is_exec.then(String::new),
            command: (!arguments.is_empty()).then(|| join(arguments)),
            ..Suite::default()
        };
        self.expects_services = is_exec;
        for (name, value) in options {
            match (name, value.split_once('=')) {
                ("--no-deps", _) => self.expects_services = true,
                ("--entrypoint", _) => suite.entrypoint = Some(value.to_owned()),
                ("-e" | "--env", Some((name, value))) => {
                    suite.environment.insert(name.to_owned(), value.to_owned());
                }
                _ if name == "-e" || name == "--env" || is_listed(UNSUPPORTED_VALUES, name) => {
                    let remedy = "set it in a Compose file if the tests need it";
                    print_diagnostic(&format!("note: skipping `{name} {value}`: {remedy}"));
                }
                _ => {}
            }
        }
        self.in_containers.push((command, suite));
        Ok(())
    }

    fn finish(mut self) -> Draft {
        // A linter or a coverage report may follow the tests.
        let has_tests = |(_, suite): &(_, Suite)| {
            suite.command.is_none()
                || suite.entrypoint.iter().chain(&suite.command).any(|text| names_tests(text))
        };
        if let Some(last) = self.in_containers.iter().rposition(has_tests) {
            for (command, _) in self.in_containers.drain(last + 1..) {
                leave_out(command);
            }
        }
        // A command in a container may only prepare a database for tests on the host.
        let is_test = |command: &&Command| {
            !is_listed(FILE_TOOLS, &command.words[0]) && names_tests(&command.text)
        };
        if !self.on_host.iter().any(is_test)
            && let Some((_, mut suite)) = self.in_containers.pop()
        {
            // Earlier commands in the same kind of container are its setup, such as a migration.
            while let Some((_, earlier)) = self.in_containers.pop_if(|(_, earlier)| {
                earlier.service == suite.service && earlier.command.is_some()
            }) {
                let words = earlier.entrypoint.into_iter().chain(earlier.command);
                suite.setup.insert(0, Vec::from_iter(words).join(" ").trim().to_owned());
            }
            self.draft.suite = suite;
            if !self.draft.starts_services && !self.expects_services {
                self.draft.services = Some(Vec::new());
            }
        } else {
            self.draft.suite = host_suite(&std::mem::take(&mut self.on_host));
        }
        for command in self.in_containers.iter().map(|(command, _)| command).chain(&self.on_host) {
            leave_out(command);
        }
        self.draft
    }
}

fn host_suite(commands: &[&Command]) -> Suite {
    let mut suite = Suite::default();
    let mut lines = Vec::new();
    for command in commands {
        suite.environment.extend(command.environment.clone());
        // Only a shell can expand a pattern, or the output of another command.
        let needs_shell = ["*", "$(", "`"].iter().any(|syntax| command.text.contains(syntax));
        let line =
            if needs_shell { command.text.clone() } else { join(&without_installer(command)) };
        lines.push(match command.directory.display().to_string() {
            directory if directory.is_empty() => line,
            directory => format!("(cd {} && {line})", join(&[directory])),
        });
    }
    suite.command = (!lines.is_empty()).then(|| lines.join(" && "));
    suite
}

/// `uv run` and others may install packages, which needs the internet. Their environment suffices.
fn without_installer(command: &Command) -> Vec<String> {
    if let [tool, verb, program, arguments @ ..] = &command.words[..]
        && is_listed("pdm poetry uv", tool)
        && verb == "run"
    {
        let installed = format!(".venv/bin/{program}");
        if command.directory.join(&installed).is_file() {
            return [&[installed], arguments].concat();
        }
    }
    command.words.clone()
}

fn push_new(list: &mut Vec<String>, item: String) {
    if !list.contains(&item) {
        list.push(item);
    }
}
