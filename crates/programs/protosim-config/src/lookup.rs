//! Finds the programs of commands on the host, and the directories that machines must see.
//!
//! A machine without an image sees only the host's system directories and that of the test. So each
//! lookup also makes the program's installation visible, and may extend the machines' `PATH`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use protosim_cluster::config::Program;
use protosim_diagnostic::Diagnostic;
use protosim_kernel::Command;
use protosim_kernel::platform::{ELF_MACHINE, MACHINE};

/// The environment of all programs, unless the test replaces a variable.
const ENVIRONMENT: [(&str, &str); 4] = [
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/assertions"),
    ("HOME", "/home/user"),
    ("LANG", "C.UTF-8"),
    // Python would keep its output in a buffer, so reports would lack it.
    ("PYTHONUNBUFFERED", "1"),
];

/// The variables with the search paths of interpreters.
const MODULE_PATHS: [&str; 2] = ["PYTHONPATH", "NODE_PATH"];

const SYSTEM_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Machines see these directories in any case.
const SYSTEM: [&str; 7] = ["/usr", "/etc", "/bin", "/sbin", "/lib", "/lib32", "/lib64"];

/// A command with one of these characters outside of quotes needs a shell.
const SHELL_SYNTAX: &str = "|&;<>()$`*?[~#\n";

/// Shell builtins that only prepare for the next command.
const PREPARATIONS: [&str; 7] = [".", "cd", "export", "set", "source", "ulimit", "umask"];

/// Programs whose first argument says more than their own name.
const INTERPRETERS: [&str; 7] = ["python", "node", "ruby", "perl", "bash", "sh", "java"];

/// How much of a script Linux reads to find its interpreter.
const SHEBANG_BYTES: u64 = 256;

/// An ELF header up to and including `e_machine`, and some values of its fields.
const ELF_PREFIX_BYTES: u64 = 20;
const ELFCLASS32: u8 = 1;
const ELFCLASS64: u8 = 2;
const EM_X86_64: u8 = 62;
const EM_AARCH64: u8 = 183;

/// Environment variables by name.
pub type Environment = BTreeMap<String, String>;

/// Finds programs, and remembers which directories they need.
#[derive(Debug)]
pub struct Lookup {
    /// The directory of the file.
    directory: PathBuf,
    /// The directories of the key `path`.
    path: Vec<PathBuf>,
    /// The directories that the host's `PATH` has before those of the system.
    preferred: Vec<PathBuf>,
    /// The directories of the host's `PATH` in which a program was found.
    discovered: Vec<PathBuf>,
    visible: BTreeSet<PathBuf>,
}

impl Lookup {
    /// Looks relative to the `directory` of a test.
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        let visible = BTreeSet::from([directory.to_owned()]);
        let is_system = |path: &PathBuf| SYSTEM_PATH.iter().any(|system| path == Path::new(system));
        let preferred = host_path().into_iter().take_while(|path| !is_system(path));
        Self {
            // The shim of a version manager needs the user's home, and is slow to simulate.
            preferred: preferred.filter(|path| !path.ends_with("shims")).collect(),
            directory: directory.to_owned(),
            path: Vec::new(),
            discovered: Vec::new(),
            visible,
        }
    }

    /// Lets machines read a directory of the host. Returns its absolute path.
    ///
    /// # Errors
    ///
    /// If it does not exist.
    pub fn show(&mut self, directory: &str) -> Result<PathBuf, Diagnostic> {
        let directory = fs::canonicalize(self.directory.join(directory))
            .map_err(|error| format!("cannot read {directory}: {error}"))?;
        self.visible.insert(directory.clone());
        Ok(directory)
    }

    /// Lets machines read the directories in which these variables tell interpreters to find modules.
    pub(crate) fn show_modules(&mut self, environment: &Environment) {
        let lists = MODULE_PATHS.iter().filter_map(|name| environment.get(*name));
        for directory in lists.flat_map(|list| list.split(':')) {
            // A relative path starts on the machine, and so may a missing one.
            if directory.starts_with('/') && !Path::new(directory).starts_with("/data") {
                self.show(directory).ok();
            }
        }
    }

    /// Lets machines read the directories to which the test's own directory has symbolic links.
    pub(crate) fn show_link_targets(&mut self) {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let links = entries.map(|entry| entry.path()).filter(|path| path.is_symlink());
        let targets = links.flat_map(fs::canonicalize).filter(|target| target.is_dir());
        // A link to a parent, such as the home directory, would show far more than the project.
        let targets = targets.filter(|target| !self.directory.starts_with(target));
        self.visible.extend(targets.filter(|target| !is_volatile(target)));
    }

    /// Adds a directory to `PATH`. The component `*` stands for the last name that fits, such as
    /// that of the newest version.
    pub(crate) fn search(&mut self, pattern: &str) -> Result<(), Diagnostic> {
        let mut directory = self.directory.join(pattern);
        if let Some((parent, rest)) = pattern.split_once("/*/") {
            let parent = self.directory.join(parent);
            let names = fs::read_dir(&parent).into_iter().flatten().flatten();
            let fitting = names.map(|entry| parent.join(entry.file_name()).join(rest));
            let fitting = fitting.filter(|path| path.is_dir());
            // Longer names come last, so version 15 beats version 9.
            directory = fitting
                .max_by_key(|path| (path.as_os_str().len(), path.clone()))
                .unwrap_or(directory);
        }
        if !directory.is_dir() {
            let error = Diagnostic::new(format!("there is no directory {pattern}"));
            return Err(error.hint("install the package that provides it"));
        }
        self.show_installation(&directory);
        self.path.push(directory);
        Ok(())
    }

    /// The `PATH` of the machines.
    fn path(&self) -> String {
        self.searched().map(Path::to_string_lossy).collect::<Vec<_>>().join(":")
    }

    /// The directories of that `PATH`. A discovered one precedes the system's if it does on the host.
    fn searched(&self) -> impl Iterator<Item = &Path> {
        let early = self.preferred.iter().filter(|path| self.discovered.contains(path));
        let late = self.discovered.iter().filter(|path| !self.preferred.contains(path));
        let own = self.path.iter().chain(early).map(Path::new);
        own.chain(SYSTEM_PATH.map(Path::new)).chain(late.map(Path::new))
    }

    /// The directories that machines see in addition to those of the system.
    #[must_use]
    pub fn visible(&self) -> Vec<String> {
        let is_covered = |path: &Path| {
            self.visible.iter().any(|other| other != path && path.starts_with(other))
                || SYSTEM.iter().any(|system| path.starts_with(system))
        };
        let visible = self.visible.iter().filter(|path| !is_covered(path));
        visible.map(|path| path.display().to_string()).collect()
    }

    /// The usual environment of programs, apart from `PATH`.
    #[must_use]
    pub fn environment() -> Environment {
        ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// The program of a command line, which starts in `/data`. `is_own` accepts paths that only
    /// exist on the machine.
    ///
    /// # Errors
    ///
    /// If the program does not exist, or is not built for this kind of computer.
    pub fn program(
        &mut self,
        text: &str,
        mut environment: Environment,
        is_own: impl Fn(&str) -> bool,
    ) -> Result<Program, Diagnostic> {
        let (name, arguments) = self.command(text, is_own)?;
        environment.entry("PATH".to_owned()).or_insert_with(|| self.path());
        let environment = environment.into_iter().collect();
        let directory = "/data".to_owned();
        Ok(Program {
            name,
            command: Command { arguments, environment, directory, ..Command::default() },
        })
    }

    /// The name and the arguments of a command.
    pub fn command(
        &mut self,
        text: &str,
        is_own: impl Fn(&str) -> bool,
    ) -> Result<(String, Vec<String>), Diagnostic> {
        let CommandLine { mut words, shell } = split(text)?;
        let program = &words[0];
        if let Some(arguments) = shell {
            // Any word may be a program, and any may be missing on purpose.
            for word in &words {
                self.find(word).ok();
            }
            return Ok((script_name(text), arguments));
        }
        if !is_own(program) {
            let path = self.find(program)?;
            check_format(&path)?;
            words[0] = path.display().to_string();
        }
        Ok((name(&words), words))
    }

    /// All programs with this name, the preferred one first.
    pub(crate) fn candidates(&self, program: &str) -> Vec<PathBuf> {
        let of_host = host_path();
        let first = self.path.iter().chain(&self.preferred).map(Path::new);
        let directories = first.chain(self.searched()).chain(of_host.iter().map(Path::new));
        let paths = directories.map(|directory| directory.join(program));
        paths.filter(|path| path.is_absolute() && path.is_file()).collect()
    }

    /// Finds a program, and makes it visible, with its interpreter if it is a script.
    fn find(&mut self, program: &str) -> Result<PathBuf, Diagnostic> {
        let found = self.find_file(program)?;
        if let Some(interpreter) = interpreter(&found) {
            // The setup of a machine may still create it.
            self.find_file(&interpreter).ok();
        }
        Ok(found)
    }

    /// Finds a program by its path or its name, and makes it visible.
    fn find_file(&mut self, program: &str) -> Result<PathBuf, Diagnostic> {
        let found = if program.contains('/') {
            let path: PathBuf = self.directory.join(program).components().collect();
            if !path.is_file() {
                return Err(format!("there is no program {program}").into());
            }
            path
        } else {
            self.candidates(program).into_iter().next().ok_or_else(|| {
                Diagnostic::new(format!("cannot find `{program}`"))
                    .hint("install it, or add its directory to `path`")
            })?
        };

        // A symbolic link, as in a virtual environment, needs the installation of its target too.
        let target = fs::canonicalize(&found).ok();
        for file in std::iter::once(&found).chain(&target) {
            if let Some(directory) = file.parent() {
                self.show_installation(directory);
            }
        }

        // A shell on the machine must find the same program by this name.
        if !program.contains('/')
            && let Some(directory) = found.parent()
            && !self.searched().any(|known| known == directory)
        {
            self.discovered.push(directory.to_owned());
        }
        Ok(found)
    }

    /// Shows a directory of programs. For `PREFIX/bin` that is all of `PREFIX`, with its libraries.
    fn show_installation(&mut self, directory: &Path) {
        let installation = match directory.parent() {
            // The prefix of `/bin` would be the whole host.
            Some(prefix) if directory.ends_with("bin") && prefix.parent().is_some() => prefix,
            Some(_) | None => directory,
        };
        if let Ok(real) = fs::canonicalize(installation) {
            self.visible.insert(real);
        }
    }
}

/// Lets interpreters find modules in this directory, after those of the user.
pub(crate) fn add_modules(environment: &mut Environment, directory: &str) {
    for name in MODULE_PATHS {
        let list = environment.entry(name.to_owned()).or_default();
        *list = if list.is_empty() { directory.to_owned() } else { format!("{list}:{directory}") };
    }
}

fn host_path() -> Vec<PathBuf> {
    std::env::var_os("PATH").iter().flat_map(std::env::split_paths).collect()
}

/// A program of an image, with the user, the environment and the directory of `base`.
pub fn program_in_image(base: &Command, arguments: Vec<String>) -> Program {
    // `sh -c SCRIPT` is named after the program in its script.
    let is_shell = |word: &str| word.ends_with("sh") && !word.ends_with(".sh");
    let name = match &arguments[..] {
        [shell, flag, script, ..] if is_shell(shell) && flag == "-c" => script_name(script),
        _ => name(&arguments),
    };
    Program { name, command: Command { arguments, ..base.clone() } }
}

/// Parses a command line into a program of an image, with the user, the environment and the
/// directory of `base`. The image needs a shell only if the command line does.
pub(crate) fn parse_in_image(base: &Command, text: &str) -> Result<Program, Diagnostic> {
    let CommandLine { words, shell } = split(text)?;
    Ok(program_in_image(base, shell.unwrap_or(words)))
}

struct CommandLine {
    /// There is at least one.
    words: Vec<String>,
    /// `/bin/sh -c LINE`, if the line has shell syntax or sets a variable.
    shell: Option<Vec<String>>,
}

fn split(text: &str) -> Result<CommandLine, Diagnostic> {
    let text = text.trim();
    let words = shlex::split(text).ok_or("the command has an unclosed quote")?;
    let is_script = words.first().ok_or("the command is empty")?.contains('=') || needs_shell(text);
    let shell = is_script.then(|| ["/bin/sh", "-c", text].map(str::to_owned).into());
    Ok(CommandLine { words, shell })
}

fn needs_shell(text: &str) -> bool {
    !shell_syntax(text).is_empty()
}

/// The characters of a line that a shell would interpret, with their offsets.
fn shell_syntax(text: &str) -> Vec<(usize, char)> {
    let mut found = Vec::new();
    let mut quote = None;
    let mut letters = text.char_indices();
    while let Some((offset, letter)) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            // Single quotes protect everything. Double quotes still allow substitutions.
            (Some('\''), _) => {}
            (_, '\\') => drop(letters.next()),
            (Some(_), '$' | '`') => found.push((offset, letter)),
            (None, '\'' | '"') => quote = Some(letter),
            (None, _) if SHELL_SYNTAX.contains(letter) => found.push((offset, letter)),
            _ => {}
        }
    }
    found
}

/// The name of a shell line in reports. It is `sh` if any of several programs may be what fails.
fn script_name(script: &str) -> String {
    let mut commands = Vec::new();
    let mut start = 0;
    for (offset, letter) in shell_syntax(script) {
        let is_redirection = script[..offset].ends_with(['<', '>']);
        if ";&|\n".contains(letter) && !is_redirection {
            commands.extend(shlex::split(&script[start..offset]));
            start = offset + 1;
        }
    }
    commands.extend(shlex::split(&script[start..]));

    commands.retain(|words| {
        let program = words.iter().find(|word| !word.contains('='));
        program.is_some_and(|program| !PREPARATIONS.contains(&program.as_str()))
    });
    match &commands[..] {
        [only] => name(only),
        [.., last] if last.iter().any(|word| word == "exec") => name(last),
        _ => "sh".to_owned(),
    }
}

/// The name of a command in reports: that of its program or script.
fn name(words: &[String]) -> String {
    let base = |word: &String| word.rsplit('/').next().unwrap_or_default().to_owned();
    let last_exec = words.iter().rposition(|word| word == "exec").map_or(0, |index| index + 1);
    let mut words = words[last_exec..].iter().filter(|word| !word.contains('='));
    let program = words.next().map(base).unwrap_or_default();
    let is_interpreter =
        INTERPRETERS.contains(&program.trim_end_matches(|letter: char| !letter.is_alphabetic()));
    match words.find(|word| !word.starts_with('-')) {
        // An argument with a space is inline code rather than a file.
        Some(script) if is_interpreter && !script.contains(' ') => base(script),
        Some(_) | None => program,
    }
}

/// The program after `#!` or `#!/usr/bin/env`, if the file is a script.
pub fn interpreter(path: &Path) -> Option<String> {
    let mut header = Vec::new();
    File::open(path).ok()?.take(SHEBANG_BYTES).read_to_end(&mut header).ok()?;
    let header = String::from_utf8_lossy(header.strip_prefix(b"#!")?);
    let mut words = header.lines().next()?.split_whitespace();
    words
        .find(|word| !word.ends_with("/env") && !word.starts_with('-') && !word.contains('='))
        .map(str::to_owned)
}

/// Refuses a file that is neither a script nor an executable for Linux on this CPU.
pub(crate) fn check_format(path: &Path) -> Result<(), Diagnostic> {
    let mut header = Vec::new();
    if File::open(path)
        .and_then(|file| file.take(ELF_PREFIX_BYTES).read_to_end(&mut header))
        .is_err()
    {
        return Ok(());
    }
    if header.starts_with(b"#!") {
        return Ok(());
    }

    let found = match header.strip_prefix(b"\x7fELF") {
        Some([ELFCLASS64, .., machine, 0]) if ELF_MACHINE == u16::from(*machine) => return Ok(()),
        Some([ELFCLASS64, .., EM_X86_64, 0]) => "is built for x86-64",
        Some([.., EM_AARCH64, 0]) => "is built for ARM",
        Some([ELFCLASS32, ..]) => "is a 32-bit program",
        Some(_) => "is built for another processor",
        None => "is neither an ELF executable nor a script that starts with `#!`",
    };
    Err(Diagnostic::new(format!("{} {found}", path.display()))
        .hint(format!("use a build for Linux on {MACHINE}")))
}

/// Whether the host keeps changing this directory, so that a run which reads it would not repeat.
fn is_volatile(directory: &Path) -> bool {
    ["/tmp", "/var", "/var/tmp"].iter().any(|own| directory == Path::new(own))
        || ["/dev", "/proc", "/run", "/sys", "/var/log"]
            .iter()
            .any(|own| directory.starts_with(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shell_syntax_needs_a_shell() {
        for plain in ["etcd --name a", "psql -c 'select * from t;'", r#"echo "a;b" \; \"#] {
            assert!(!needs_shell(plain), "{plain}");
        }
        for script in ["a && b", r#"echo "$HOME""#, "cat <file", "a\nb"] {
            assert!(needs_shell(script), "{script}");
        }
    }

    #[test]
    fn commands_are_named_after_their_program_or_script() {
        for (command, expected) in [
            ("/usr/bin/etcd --name a", "etcd"),
            ("python3.11 -u /x/web.py", "web.py"),
            ("cd /data && A=1 exec redis-server x.conf", "redis-server"),
            ("mkdir a; exec etcd", "etcd"),
            ("cd /app && node web.js 'a;b' 2>&1", "web.js"),
            ("sleep 1; exit 3", "sh"),
        ] {
            assert_eq!(script_name(command), expected);
        }
    }
}
