//! The cluster that `protosim.toml` describes, checked and with all placeholders filled in.

#![expect(clippy::disallowed_types, reason = "all threads share the project")]

mod drivers;
mod lookup;
mod manifest;
mod mix;
mod nodes;
mod placeholders;
mod resolve;
mod service;
mod settings;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::format;
use protosim_engine::scenario::Profile;
use protosim_kernel::Command;
use protosim_linux::{Host, Options};
use regex::Regex;

pub use self::manifest::FaultKind;
pub(super) use self::manifest::Function;
pub(super) use self::manifest::schema;
use self::manifest::{ModelName, Word};
pub(super) use self::mix::{Durability, Mix, Model, SIZE_MAX};
pub(crate) use self::resolve::address;
pub use self::service::Executable;
pub(crate) use self::service::{Executables, Service};
pub(super) use self::settings::Settings;
use self::settings::Source;
use super::maelstrom::Test;
use super::oracle::Oracle;
use super::workers;

/// The most machines of a cluster, with those of clients.
const MACHINES_MAX: usize = protosim_engine::names::MACHINE_COUNT_MAX as usize;

/// A process simulates one cluster at a time. Sections of scenarios are read without any context,
/// but they need its names and defaults.
static PROJECT: RwLock<Option<&Project>> = RwLock::new(None);

/// A cluster and its test.
#[derive(Debug)]
pub(crate) struct Project {
    /// The servers in the order of the file, and then the clients.
    pub(super) machines: Vec<Plan>,
    pub(super) servers: u8,
    /// The words that select servers in a scenario.
    pub(super) roles: Vec<&'static str>,
    pub(super) workload: Workload,
    /// How long the system takes to suspect a machine. Faults and runs scale with it.
    pub(super) timeout: Span,
    /// How long the system may take to become ready, or to answer, when there are no faults.
    pub(super) recovery: Span,
    pub(super) faults: Vec<FaultKind>,
    /// Whether seeds may stop servers during their very first start.
    pub(super) boot_faults: bool,
    /// Whether seeds may split the segments of TCP, so that a read returns a part of a write.
    pub(super) splits: bool,
    /// The profile of runs for which the command line names none.
    pub(super) profile: Profile,
    pub(super) oracle: Oracle,
    pub(super) host: Options,
    pub(super) flags: Flags,
    /// A hash of the file, and the names in its directory, for the record of a failure.
    pub(super) sources: Vec<(String, String)>,
    /// How many consecutive seeds share their settings.
    seeds_per_boot: u32,
    /// The share of seeds that begin before the programs start.
    pub(super) boot_ppm: u32,
    /// Whether seeds may set the wall clock of one server wrong by up to a day.
    pub(super) wrong_clocks: bool,
    /// Only the project with the first settings has it.
    source: Option<Source>,
}

/// The settings of the command line.
#[derive(Debug)]
pub(crate) struct Flags {
    /// Values that replace those of the file's parameters.
    pub(crate) parameters: Vec<(String, String)>,
    /// If there are any, seeds draw only these of the file's faults.
    pub(crate) faults: Vec<FaultKind>,
    /// Paths that this command may create. Machines do not find them when they list a directory.
    pub(crate) outputs: Vec<PathBuf>,
    /// Whether each run boots the cluster again.
    pub(crate) is_cold: bool,
    /// The most runs at a time.
    pub(crate) jobs: usize,
    /// The real time that a boot or a run may take.
    pub(crate) run_limit: Span,
}

impl Default for Flags {
    fn default() -> Self {
        Self {
            parameters: Vec::new(),
            faults: Vec::new(),
            outputs: Vec::new(),
            is_cold: false,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            run_limit: Span::from_secs(300),
        }
    }
}

/// What one machine runs.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) name: String,
    /// The name of its table in the file.
    pub(super) kind: String,
    pub(super) address: Ipv4Addr,
    pub(super) files: Vec<(String, String)>,
    /// The machines that must be ready before this one starts.
    pub(super) after: Vec<NodeIndex>,
    pub(super) setup: Vec<Program>,
    pub(super) run: Vec<Program>,
    /// Replaces `run` after an upgrade. Empty if there is none.
    pub(super) upgrade: Vec<Program>,
    /// Whether a second upgrade returns to `run`.
    pub(super) rolls_back: bool,
    pub(super) ready: Readiness,
    pub(super) check: Option<Program>,
    /// The command that is the workload of a client.
    pub(super) workload: Option<Program>,
    /// The scripts of operators that a client may run, by name.
    pub(super) scripts: BTreeMap<String, Program>,
    /// Whether programs that exit are started again.
    pub(super) restarts: bool,
    /// Whether a panic of Rust is no failure by itself.
    pub(super) may_panic: bool,
    pub(super) leader: Option<Regex>,
    pub(super) forbidden: Vec<Regex>,
    pub(super) faults: Vec<FaultKind>,
}

impl Plan {
    /// A machine without programs.
    fn new(name: &str, kind: &str, place: usize) -> Self {
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            address: address(place),
            files: Vec::new(),
            after: Vec::new(),
            setup: Vec::new(),
            run: Vec::new(),
            upgrade: Vec::new(),
            rolls_back: false,
            ready: Readiness::default(),
            check: None,
            workload: None,
            scripts: BTreeMap::new(),
            restarts: false,
            may_panic: false,
            leader: None,
            forbidden: Vec::new(),
            faults: Vec::new(),
        }
    }
}

/// A command of the file.
#[derive(Debug)]
pub(super) struct Program {
    /// A short name for reports, such as `postgres` or `client.py`.
    pub(super) name: String,
    pub(super) command: Command,
}

/// The conditions that a machine meets when it is ready.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    pub(super) ports: Vec<u16>,
    pub(super) log: Option<Regex>,
    pub(super) probe: Option<Program>,
    /// Whether the program must reply to the first messages of Maelstrom on its stdin.
    pub(super) is_introduced: bool,
}

/// The work of the clients.
#[derive(Debug)]
pub(super) struct Workload {
    pub(super) load: Load,
    /// The servers to which clients are sent. Empty if they find one themselves.
    pub(super) servers: Vec<u8>,
    /// The most requests of a drawn run.
    pub(super) requests: u32,
    /// The longest phase of faults in a drawn run.
    pub(super) duration: Span,
    /// How long the cluster runs with its clients before the snapshot.
    pub(super) warmup: Span,
    /// How long the cluster runs without faults and requests before the final reads and checks.
    pub(super) settle: Span,
    /// How long a client may take to report an outcome, before it is started again.
    pub(super) give_up: Span,
}

/// The source of the load.
#[derive(Debug)]
pub(super) enum Load {
    /// The cluster has no clients.
    None,
    /// The engine draws operations, and judges their history.
    Operations(Mix),
    /// Each client runs its command once, which must exit with 0.
    Commands,
    /// The clients are those of Maelstrom, and need no program.
    Maelstrom(Box<Test>),
}

/// A mistake in the file.
#[derive(Debug)]
struct Mistake {
    /// The bytes of the file that are wrong.
    place: Range<usize>,
    message: String,
}

impl Mistake {
    fn new(place: Range<usize>, message: impl Into<String>) -> Self {
        Self { place, message: message.into() }
    }

    /// The message with its place, and the line that contains it.
    fn render(&self, path: &Path, text: &str) -> String {
        let before = &text[..self.place.start];
        let start = before.rfind('\n').map_or(0, |end| end + 1);
        let (number, indent) = (before.matches('\n').count() + 1, before[start..].chars().count());
        let line = text[start..].lines().next().unwrap_or_default();
        let wrong = text[self.place.clone()].lines().next().unwrap_or_default();
        let marks = "^".repeat(wrong.chars().count().max(1));
        let (path, column, message) = (path.display(), indent + 1, &self.message);
        format!("{path}:{number}:{column}: {message}\n\n    {line}\n    {:indent$}{marks}", "")
    }
}

impl Project {
    /// Reads the file, and makes it the project of this process.
    pub(crate) fn load(path: &Path, flags: Flags) -> Result<(), String> {
        let unreadable =
            |error| format!("cannot read {}: {error}. `protosim init` writes one", path.display());
        let text = std::fs::read_to_string(path).map_err(unreadable)?;
        let file = std::fs::canonicalize(path).map_err(unreadable)?;
        let directory = file.parent().unwrap_or(&file);
        let mut manifest = manifest::parse(&text).map_err(|it| it.render(path, &text))?;
        for (name, value) in &flags.parameters {
            let missing = || format!("--set: {} has no parameter `{name}`", path.display());
            let values = manifest.parameters.get_mut(name).ok_or_else(missing)?;
            values.get_mut().0 = vec![Word(value.clone())];
        }
        let hash = ("protosim.toml".to_owned(), format!("{:016x}", identity_of_text(&text)));
        let source = Source { manifest, path: path.into(), text, directory: directory.into() };
        let project = source.project()?;
        project.name_servers();
        Self::install(Self { source: Some(source), ..project }, Some(hash), directory, flags)
    }

    /// Makes a test of Maelstrom's nodes the project of this process. `words` have described it.
    pub(crate) fn load_maelstrom(test: Test, words: &[String], flags: Flags) -> Result<(), String> {
        let program = std::path::absolute(&test.options.bin).map_err(|error| error.to_string())?;
        let source = ("the options".to_owned(), words.join(" "));
        let project = nodes::project(test)?;
        project.name_servers();
        Self::install(project, Some(source), program.parent().unwrap_or(&program), flags)
    }

    /// Makes a test in Rust the project of this process, in the place of an earlier one.
    pub(crate) fn load_service(
        service: Service,
        programs: &Executables,
        flags: Flags,
    ) -> Result<(), String> {
        let package = std::env::current_dir().map_err(|error| error.to_string())?;
        workers::dismiss();
        Self::install(service.project(programs, &package)?, None, &package, flags)
    }

    fn name_servers(&self) {
        format::name_servers(self.servers().iter().map(|plan| plan.name.clone()).collect());
    }

    fn install(
        mut project: Self,
        source: Option<(String, String)>,
        directory: &Path,
        flags: Flags,
    ) -> Result<(), String> {
        project.limit_faults(&flags.faults);
        project.host.unlisted = flags.outputs.iter().flat_map(std::path::absolute).collect();
        Host::new(project.host.clone())?;
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        let entries = entries.filter(|entry| !project.host.unlisted.contains(&entry.path()));
        let mut names: Vec<_> = entries.map(|it| it.file_name().display().to_string()).collect();
        names.sort();
        let sources = source.into_iter().chain([("its directory".to_owned(), names.join(" "))]);
        let project = Box::leak(Box::new(Self { flags, sources: sources.collect(), ..project }));
        *PROJECT.write().unwrap_or_else(PoisonError::into_inner) = Some(project);
        Ok(())
    }

    fn limit_faults(&mut self, kinds: &[FaultKind]) {
        let lists = self.machines.iter_mut().map(|plan| &mut plan.faults);
        for faults in lists.chain([&mut self.faults]).filter(|_| !kinds.is_empty()) {
            faults.retain(|kind| kinds.contains(kind));
        }
    }

    /// The project of this process.
    pub(super) fn get() -> &'static Self {
        Self::try_get().expect("commands that simulate load the project first")
    }

    /// The project, if this command has one.
    pub(super) fn try_get() -> Option<&'static Self> {
        *PROJECT.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn servers(&self) -> &[Plan] {
        &self.machines[..self.servers.into()]
    }

    pub(super) fn clients(&self) -> u8 {
        u8::try_from(self.machines.len()).expect("a cluster has few machines") - self.servers
    }

    /// The drawn operations, if the workload has any.
    pub(super) const fn mix(&self) -> Option<&Mix> {
        match &self.workload.load {
            Load::Operations(mix) => Some(mix),
            Load::None | Load::Commands | Load::Maelstrom(_) => None,
        }
    }

    /// Whether `protosim.toml` describes it.
    pub(super) const fn has_file(&self) -> bool {
        self.source.is_some()
    }

    /// The options of `protosim maelstrom`, if that is the command.
    pub(super) fn maelstrom(&self) -> Option<&Test> {
        if let Load::Maelstrom(test) = &self.workload.load { Some(test) } else { None }
    }

    /// Whether the programs of `node` must run so that all setup steps can.
    pub(super) fn serves_setup(&self, node: NodeIndex) -> bool {
        (0..).map(NodeIndex::new).zip(&self.machines).any(|(other, plan)| {
            plan.after.contains(&node) && (!plan.setup.is_empty() || self.serves_setup(other))
        })
    }
}
