//! Splits the user's command line into simple commands, without running it.
//!
//! A Make target, a script of `package.json` or a shell script is replaced by its own commands if
//! it uses Compose. This is no shell: it follows variables and `cd`, and skips what is conditional,
//! which is mostly waiting and cleaning up. The calm run of `init` shows whether that was enough.

use std::path::{Path, PathBuf};
use std::{mem, process};

use protosim_config::Result;
use protosim_config::compose::variables;
use protosim_containers::compose::{Variables, expand};
use protosim_diagnostic::Diagnostic;
use protosim_engine::command::argument;
use protosim_harness::cli::print_diagnostic;

/// Scripts may call each other in a cycle.
const DEPTH_MAX: u32 = 5;

/// Stands for the output of a command.
const UNKNOWN: &str = "$(...)";

const BLOCK_STARTS: [&str; 6] = ["if", "for", "while", "until", "case", "{"];
const BLOCK_ENDS: [&str; 4] = ["fi", "done", "esac", "}"];

/// The commands that only run the rest of their line.
const PREFIXES: [&str; 5] = ["cross-env", "env", "exec", "sudo", "time"];

#[derive(Clone, Debug, Default)]
pub(super) struct Command {
    /// The program and its arguments, with all variables replaced.
    pub(super) words: Vec<String>,
    /// The command as the user wrote it, including the variable assignments before it.
    pub(super) text: String,
    /// The variables that the script sets for the command.
    pub(super) environment: Variables,
    /// Empty for the current directory.
    pub(super) directory: PathBuf,
}

impl Command {
    /// What follows `docker compose`, or one of its other spellings.
    pub(super) fn compose_arguments(&self) -> Option<&[String]> {
        let (program, rest) = self.words.split_first()?;
        match program.rsplit('/').next()? {
            "docker-compose" | "podman-compose" => Some(rest),
            "docker" | "podman" | "nerdctl" if rest.first()? == "compose" => Some(&rest[1..]),
            _ => None,
        }
    }

    /// The script that this command would run, if it is one.
    fn script(&self) -> Result<Option<String>> {
        let words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        Ok(match words[..] {
            ["make", ..] => self.recipe()?,
            ["npm" | "pnpm" | "yarn", "run", name] | ["npm" | "pnpm" | "yarn", name] => {
                let names = [format!("pre{name}"), name.to_owned()];
                let lines = names.iter().filter_map(|name| package_script(&self.directory, name));
                Some(Vec::from_iter(lines).join("\n"))
            }
            ["sh" | "bash", "-c", line] => Some(line.to_owned()),
            ["sh" | "bash" | "source" | ".", file, ..] => {
                super::read_or_warn(self.directory.join(file))
            }
            // This may be an executable instead of a script.
            [file, ..] if file.contains('/') => {
                protosim_files::read_text(self.directory.join(file))
                    .ok()
                    .filter(|text| text.lines().next().is_some_and(|line| line.contains("sh")))
            }
            _ => None,
        })
    }

    fn recipe(&self) -> Result<Option<String>> {
        let mut make = process::Command::new("make");
        // Even a dry run executes the lines with `$(MAKE)`, unless its shell does nothing.
        make.args(["--dry-run", "--silent"]).args(&self.words[1..]).arg("SHELL=/bin/true");
        make.env_clear().envs(inherited()).envs(&self.environment);
        let output = make.current_dir(Path::new(".").join(&self.directory)).output();
        let output = output.map_err(|error| Diagnostic::new(error).within("make"))?;
        if !output.status.success() {
            let error = Diagnostic::new(String::from_utf8_lossy(&output.stderr).trim());
            return Err(error.hint("pass the commands of this target instead"));
        }
        // Each line of a recipe has a shell of its own, so a `cd` ends with it.
        let text = String::from_utf8_lossy(&output.stdout).replace("\\\n", " ");
        Ok(Some(text.lines().map(|line| format!("({line}\n)\n")).collect()))
    }
}

/// The commands in the words after `--`. A single word is a line for a shell.
pub(super) fn commands(words: &[String]) -> Result<Vec<Command>> {
    let line = if let [line] = words { line.clone() } else { join(words) };
    Shell { variables: inherited(), ..Shell::default() }.read(&line)
}

/// The only user variables that a script sees. Any other may be a secret, and its value would
/// end up in a file that is meant to be committed.
fn inherited() -> Variables {
    let mut all = variables();
    all.retain(|name, _| ["HOME", "PATH", "PWD"].contains(&name.as_str()));
    all
}

fn note_if_compose(skipped: &str) {
    if mentions_compose(skipped) {
        print_diagnostic(&format!("note: skipping the conditional `{skipped}`"));
    }
}

/// Replaces each `$(COMMAND)` outside of single quotes by [`UNKNOWN`], which is one word.
fn without_substitutions(text: &str) -> String {
    let mut result = String::new();
    let mut depth = 0;
    let mut is_quoted = false;
    for letter in text.chars() {
        match (depth, letter) {
            (0, '(') if !is_quoted && result.ends_with('$') => {
                result += &UNKNOWN[1..];
                depth = 1;
            }
            (0, _) => {
                is_quoted ^= letter == '\'';
                result.push(letter);
            }
            (_, '(') => depth += 1,
            (_, ')') => depth -= 1,
            _ => {}
        }
    }
    result
}

pub(super) fn join(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| argument(word.as_ref()))).join(" ")
}

pub(super) fn mentions_compose(text: &str) -> bool {
    text.contains("docker compose") || text.contains("docker-compose")
}

pub(super) fn package_script(directory: &Path, name: &str) -> Option<String> {
    let text = super::read_or_warn(directory.join("package.json"))?;
    let package: serde_json::Value = serde_json::from_str(&text).ok()?;
    package["scripts"][name].as_str().map(str::to_owned)
}

#[derive(Clone, Default)]
struct Shell {
    /// All variables, whether exported or not.
    variables: Variables,
    /// The variables that the script has exported.
    exported: Variables,
    directory: PathBuf,
    /// The value of `$@`.
    arguments: Vec<String>,
    depth: u32,
}

impl Shell {
    fn read(&mut self, script: &str) -> Result<Vec<Command>> {
        let mut commands = Vec::new();
        let mut open_blocks = 0_usize;
        for text in split(script) {
            let mut words = text.split_whitespace();
            let first =
                words.find(|word| !["then", "do", "else"].contains(word)).unwrap_or_default();
            if BLOCK_STARTS.contains(&first) || text.ends_with('{') || text.contains("() {") {
                note_if_compose(&text);
                open_blocks += 1;
            } else if BLOCK_ENDS.contains(&first) {
                open_blocks = open_blocks.saturating_sub(1);
            } else if open_blocks > 0 || text.starts_with('|') {
                note_if_compose(&text);
            } else if let Some(inner) = text.strip_prefix('(') {
                commands.extend(self.clone().read(inner.strip_suffix(')').unwrap_or(inner))?);
            } else if let Some(command) = self.command(&text) {
                commands.extend(self.inline(command)?);
            }
        }
        Ok(commands)
    }

    /// `None` if the text only changes the state of the shell.
    fn command(&mut self, text: &str) -> Option<Command> {
        let arguments = join(&self.arguments);
        let text = text.replace("\"$@\"", &arguments).replace("$@", &arguments);
        let mut words = shlex::split(&self.substitute(&without_substitutions(&text)))?;
        let is_redirection =
            |word: &String| word.trim_start_matches(['1', '2', '&']).starts_with('>');
        words.truncate(words.iter().position(is_redirection).unwrap_or(words.len()));

        for name in variables().keys().filter(|name| !self.variables.contains_key(*name)) {
            if text
                .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
                .any(|word| word == name)
                && (text.contains('$') || text.starts_with("export "))
            {
                print_diagnostic(&format!("note: not copying your value of {name} into the file"));
            }
        }

        let mut assigned = Variables::new();
        let is_export = words.first()? == "export";
        while let Some(word) = words.first() {
            if let Some((name, value)) = word.split_once('=') {
                if value.contains(UNKNOWN) || value.contains('`') {
                    print_diagnostic(&format!("note: skipping the computed variable {name}"));
                } else {
                    assigned.insert(name.to_owned(), value.to_owned());
                }
            } else if is_export {
                assigned
                    .extend(self.variables.get(word).map(|value| (word.clone(), value.clone())));
            } else if !PREFIXES.contains(&word.as_str()) {
                break;
            }
            words.remove(0);
        }

        match &words[..] {
            [] => {
                if is_export {
                    self.exported.extend(assigned.clone());
                }
                self.variables.extend(assigned);
            }
            // A computed path usually leads to the top of the project.
            [program, path, ..] if program == "cd" => {
                if self.directory.join(path).is_dir() && !text.contains('$') {
                    self.directory.push(path);
                }
            }
            _ => {
                let environment = self.exported.clone().into_iter().chain(assigned).collect();
                return Some(Command {
                    words,
                    text,
                    environment,
                    directory: self.directory.clone(),
                });
            }
        }
        None
    }

    /// Replaces the variables outside of single quotes.
    fn substitute(&self, text: &str) -> String {
        let mut parts: Vec<_> = text.split('\'').map(str::to_owned).collect();
        for part in parts.iter_mut().step_by(2) {
            if let Ok(expanded) = expand(&part.replace(":=", ":-"), &self.variables) {
                *part = expanded;
            }
        }
        parts.join("'")
    }

    /// The commands of the script that `command` runs, if they use Compose. Otherwise `command`.
    fn inline(&mut self, command: Command) -> Result<Vec<Command>> {
        if self.depth == DEPTH_MAX {
            return Ok(vec![command]);
        }
        let Some(script) = command.script()? else { return Ok(vec![command]) };
        let program = command.words[0].as_str();
        let first_argument = if program.contains('/') { 1 } else { 2 };
        let mut child = Self {
            exported: command.environment.clone(),
            arguments: command.words.iter().skip(first_argument).cloned().collect(),
            depth: self.depth + 1,
            ..self.clone()
        };
        child.variables.extend(command.environment.clone());
        let mut inner = child.read(&script)?;
        if !inner.iter().any(|command| command.compose_arguments().is_some()) {
            if script.lines().any(|line| !line.contains('#') && mentions_compose(line)) {
                super::needs_docker::warn_of(&format!("`{}`", command.words[0]));
            }
            return Ok(vec![command]);
        }

        if ["source", "."].contains(&program) {
            self.variables = child.variables;
            self.exported = child.exported;
        }
        // The package manager would have put these programs on the path.
        for command in &mut inner {
            let local = format!("node_modules/.bin/{}", command.words[0]);
            if command.directory.join(&local).is_file() {
                command.words[0] = local;
            }
        }
        Ok(inner)
    }
}

/// Splits a script at newlines, `;`, `&&` and `|`, and drops its comments. A part after `|` or `||`
/// begins with `|`.
fn split(script: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    let mut quote = None;
    let mut parentheses = 0_usize;
    let script = script.replace("\\\n", " ");
    let mut letters = script.chars().peekable();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None | Some('"'), '\\') => {
                part.extend([letter].into_iter().chain(letters.next()));
                continue;
            }
            (None, '\'' | '"' | '`') => quote = Some(letter),
            (None, '#') if part.is_empty() || part.ends_with([' ', '\t', '(']) => {
                while letters.next_if(|next| *next != '\n').is_some() {}
                continue;
            }
            (None, '(') => parentheses += 1,
            (None, ')') => parentheses = parentheses.saturating_sub(1),
            (None, '|') if parentheses == 0 => parts.push(mem::take(&mut part)),
            (None, '\n' | ';' | '&') if parentheses == 0 && !part.ends_with('>') => {
                parts.push(mem::take(&mut part));
                continue;
            }
            _ => {}
        }
        part.push(letter);
    }
    parts.push(part);
    parts.iter().map(|part| part.trim().to_owned()).collect()
}
