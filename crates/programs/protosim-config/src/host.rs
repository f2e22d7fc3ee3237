//! What a command inherits from the user's shell when it is simulated without a `protosim.toml`.
//!
//! It gets the working directory, the environment variables, and the host's files. Each top-level
//! directory is an *overlay*: the machine reads the host's files, and keeps its writes to itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use protosim_cluster::config::{Program, Secrets};
use protosim_diagnostic::Diagnostic;
use protosim_kernel::{Command, Mount, Storage};

use crate::lookup::{check_format, program_in_image};
use crate::secrets::Finder;
use crate::volumes::bind;

/// The names of directories that hold the files of other projects, even if they are committed.
pub const FOREIGN_DIRECTORIES: [&str; 6] =
    ["deps", "node_modules", "site-packages", "target", "vendor", "venv"];

/// The variables that describe one terminal or login, or the simulator itself. They would make a
/// failure replay differently in the next terminal. A final `*` stands for any text.
const SESSION_VARIABLES: &str = "_ ALACRITTY_* COLORTERM COLUMNS DBUS_* DIRENV_* DISPLAY \
    GNOME_TERMINAL_* GPG_TTY INVOCATION_ID JOURNAL_STREAM KITTY_* KONSOLE_* LINES LS_COLORS OLDPWD \
    PROTOSIM_* PS1 PWD SHLVL SSH_* STARSHIP_* STY TERM TERM_* TMUX* VSCODE_* WAYLAND_DISPLAY \
    WEZTERM_* WINDOW WINDOWID WSL_INTEROP WT_* XAUTHORITY XDG_RUNTIME_DIR XDG_SESSION_* ZELLIJ*";

/// Machines have their own version of these directories, or see them read-only.
const NOT_OVERLAID: &str = "/bin /boot /dev /etc /lib /lib64 /opt /proc /run /sbin /sys /usr /var";

/// The temporary directories. They change all the time, so machines see only those entries that the
/// command refers to.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];

/// The surroundings of a command on the host.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "the variables may be secret")]
pub struct HostEnvironment {
    /// The absolute path of the working directory.
    pub directory: String,
    /// The inherited variables.
    pub variables: BTreeMap<String, String>,
    /// The paths of which the machine gets a private copy. None contains another.
    pub overlays: Vec<String>,
}

impl HostEnvironment {
    /// The environment of this process, for a command with these `words`.
    ///
    /// # Errors
    ///
    /// If the working directory does not exist.
    pub fn capture(words: &[String]) -> Result<Self, Diagnostic> {
        let directory = std::env::current_dir()
            .map_err(|error| format!("cannot read the current directory: {error}"))?;
        let variables = Self::inherited_variables();
        let mentioned = words.iter().chain(variables.values());
        let mentioned = mentioned.flat_map(|text| text.split([':', '=', ' ']));
        let overlays = overlays(&directory, mentioned.filter(|text| text.contains('/')));
        Ok(Self { directory: directory.display().to_string(), variables, overlays })
    }

    /// The variables of this process, without those of its terminal session.
    #[must_use]
    pub fn inherited_variables() -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for (name, value) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if !is_listed(SESSION_VARIABLES, &name) {
                variables.insert(name.into_owned(), value.to_string_lossy().into_owned());
            }
        }
        variables
    }

    /// The overlays, each on the machine's own disk.
    #[must_use]
    pub fn mounts(&self) -> Vec<Mount> {
        let mount = |path: &String| Mount { storage: Storage::Disk, ..bind(path.as_ref(), path) };
        // The target of a link has an overlay of its own.
        self.overlays.iter().filter(|path| !Path::new(path).is_symlink()).map(mount).collect()
    }

    /// The program that a shell would start for `words`.
    ///
    /// # Errors
    ///
    /// If there is none, or if it is built for another kind of computer.
    pub fn program(&self, words: &[String]) -> Result<Program, Diagnostic> {
        let mut arguments = words.to_vec();
        let executable = self.find(words.first().ok_or("the command is empty")?)?;
        check_format(&executable)?;
        arguments[0] = executable.display().to_string();

        let mut variables = self.variables.clone();
        variables.insert("PWD".to_owned(), self.directory.clone());
        let base = Command {
            environment: variables.into_iter().collect(),
            directory: self.directory.clone(),
            ..Command::default()
        };
        Ok(program_in_image(&base, arguments))
    }

    /// The absolute path of a program.
    ///
    /// # Errors
    ///
    /// If it does not exist.
    pub fn find(&self, program: &str) -> Result<PathBuf, Diagnostic> {
        let directory = Path::new(&self.directory);
        let search_path = match self.variables.get("PATH") {
            _ if program.contains('/') => ".",
            Some(path) => path,
            None => "/usr/bin:/bin",
        };
        let mut candidates = search_path.split(':').map(|path| directory.join(path).join(program));
        if let Some(found) = candidates.find(|path| path.is_file()) {
            return Ok(found.components().collect());
        }
        let hint = if directory.join(program).is_file() {
            format!("write `./{program}`")
        } else if program.contains([' ', '=']) {
            "the command is not passed to a shell: use `sh -c '...'`".to_owned()
        } else {
            "build or install it, or check `PATH`".to_owned()
        };
        Err(Diagnostic::new(format!("cannot find the program `{program}`")).hint(hint))
    }

    /// The values that must not be stored.
    #[must_use]
    pub fn secrets(&self) -> Secrets {
        let mut finder = Finder::default();
        for (name, value) in &self.variables {
            finder.add_input(name, value);
        }
        finder.scan_env_file(self.directory.as_ref());
        finder.finish(self.directory.as_ref())
    }
}

pub(crate) fn is_listed(list: &str, name: &str) -> bool {
    list.split(' ').any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    })
}

/// The paths to overlay for a command that runs in `directory`, and may use the `mentioned` paths.
fn overlays<'a>(directory: &Path, mentioned: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut paths = BTreeSet::from(["/var/cache", "/var/home", "/var/lib"].map(PathBuf::from));
    for entry in fs::read_dir("/").into_iter().flatten().flatten() {
        if entry.path().is_dir() && entry.file_name() != "tmp" {
            paths.insert(entry.path());
        }
    }

    // These must be writable even below a system directory, such as `/usr/src/app`.
    let repository = directory.ancestors().find(|path| path.join(".git").exists());
    let mut used = vec![repository.unwrap_or(directory).to_owned(), directory.to_owned()];
    used.extend(std::env::home_dir());
    paths.extend(used.clone());

    used.extend(mentioned.map(|text| directory.join(text)));
    let targets: Vec<_> = used.iter().flat_map(fs::canonicalize).collect();
    for path in used.iter().chain(&targets) {
        let is_entry = |path: &&Path| {
            path.file_name().is_some()
                && TEMPORARY.iter().any(|temporary| path.parent() == Some(temporary.as_ref()))
        };
        paths.extend(path.ancestors().find(is_entry).map(Path::to_owned));
    }

    // The set is sorted, so a directory precedes its contents.
    let mut outermost: Vec<String> = Vec::new();
    for path in paths {
        let text = path.display().to_string();
        let is_covered = outermost.iter().any(|outer| path.starts_with(outer));
        let is_mountable = path.is_absolute() && (path.is_dir() || path.is_file()) && text != "/";
        if is_mountable && !is_covered && !is_listed(NOT_OVERLAID, &text) {
            outermost.push(text);
        }
    }
    outermost
}
