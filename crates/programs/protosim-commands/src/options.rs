//! The options that a cluster of programs adds to the harness's subcommands.
//!
//! They come in groups. [`Group::all_of`] decides which groups a subcommand has, both for defining
//! the command line and for reading it.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValue, Resettable, TypedValueParser};
use clap::{Arg, ArgMatches, Args, Command};
use protosim_cluster::config::FaultKind;
use protosim_config::{conceal_parameter, reveal};
use protosim_debugger::Capture;
use protosim_engine::engine::Span;
use protosim_harness::cli::{self, Frontend, Subcommand, SweepArgs, arguments};

use crate::coverage::CoverageArgs;
use crate::recorded::ImageArgs;

/// The default of `--config`.
pub const CONFIG_FILE: &str = "protosim.toml";

/// The default of `--run-limit`.
pub const DEFAULT_RUN_LIMIT: Span = Span::from_secs(300);

const FRONTEND: Frontend = Frontend {
    lists_advanced_options: true,
    lists_replicas: false,
    lists_corpus: false,
    profile_help: Some(
        "The faults to inject: swarm (the default), calm (none), or harsh-disk (also disk errors \
         and corruption)",
    ),
    has_default_sweep: true,
};

/// Where the description of the cluster comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterSource {
    /// The file of `--config`.
    ConfigFile,
    /// The options of `protosim maelstrom`, which also choose the faults.
    Maelstrom,
    /// A test written with `protosim::service`.
    RustTest,
}

#[derive(Clone, Copy, Debug)]
enum Group {
    Config,
    Images,
    Faults,
    Focus,
    Execution,
    Coverage,
    Capture,
}

impl Group {
    fn all_of(subcommand: Subcommand, source: ClusterSource) -> Vec<Self> {
        let mut groups = Vec::new();
        if source == ClusterSource::ConfigFile {
            groups.push(Self::Config);
            if matches!(subcommand, Subcommand::Run | Subcommand::Shrink) {
                groups.push(Self::Images);
            }
        }
        if subcommand == Subcommand::Scenario {
            return groups;
        }

        let chooses_faults = source != ClusterSource::Maelstrom;
        if chooses_faults {
            groups.push(Self::Faults);
        }
        // `merge` searches no seeds. It does run saved failures again, and the allowed faults
        // decide which final checks such a run has.
        if subcommand == Subcommand::Merge {
            return groups;
        }

        if chooses_faults {
            groups.push(Self::Focus);
        }
        groups.push(Self::Execution);
        if subcommand == Subcommand::Sweep {
            groups.push(Self::Coverage);
        }
        if subcommand == Subcommand::Run {
            groups.push(Self::Capture);
        }
        groups
    }
}

/// The command `protosim`, without subcommands.
#[must_use]
pub fn root() -> Command {
    cli::root("protosim")
        .about("Finds race conditions and crash bugs in unmodified Linux programs, and replays them exactly.")
}

/// A subcommand of the harness, with the options for a cluster from `source`. `extend` adds the
/// caller's own options.
pub fn definition(
    subcommand: Subcommand,
    source: ClusterSource,
    extend: impl FnOnce(Command) -> Command,
) -> Command {
    let mut command = subcommand.definition(FRONTEND);
    // Clap replaces the description of a command with the doc comment of each group that is added.
    let about = Resettable::from(command.get_about().cloned());
    let long_about = Resettable::from(command.get_long_about().cloned());

    for group in Group::all_of(subcommand, source) {
        command = match group {
            Group::Config => ConfigArgs::augment_args(command),
            Group::Images => ImageArgs::augment_args(command),
            Group::Faults => FaultArgs::augment_args(command),
            Group::Focus => FocusArgs::augment_args(command),
            Group::Execution => ExecutionArgs::augment_args(command),
            Group::Coverage => CoverageArgs::augment_args(command),
            Group::Capture => Capture::augment_args(command),
        };
    }
    extend(command).about(about).long_about(long_about)
}

/// The options that decide how a cluster is loaded and observed. A group that the subcommand lacks
/// has its defaults.
#[derive(Debug)]
pub struct Options {
    /// The subcommand that the cluster is loaded for.
    pub subcommand: Subcommand,
    /// Whether the options of Maelstrom choose the faults.
    pub(crate) is_maelstrom: bool,
    pub(crate) jobs: Option<usize>,
    pub(crate) out: Option<PathBuf>,
    /// Whether `--at` names a moment of the run.
    pub(crate) has_moment: bool,
    pub(crate) config: ConfigArgs,
    /// The images of the failure that the subcommand repeats.
    pub(crate) recorded: Option<Vec<(String, String)>>,
    pub(crate) faults: FaultArgs,
    pub(crate) focus: FocusArgs,
    pub(crate) execution: ExecutionArgs,
    pub(crate) coverage: CoverageArgs,
    pub(crate) capture: Option<Capture>,
}

impl Options {
    fn new(subcommand: Subcommand) -> Self {
        Self {
            subcommand,
            is_maelstrom: false,
            jobs: None,
            out: None,
            has_moment: false,
            config: ConfigArgs::default(),
            recorded: None,
            faults: FaultArgs::default(),
            focus: FocusArgs::default(),
            execution: ExecutionArgs::default(),
            coverage: CoverageArgs::default(),
            capture: None,
        }
    }

    /// The options for a command that searches like `sweep`, but defines its own command line. The
    /// other arguments are the values of the options with their names.
    #[must_use]
    pub fn of_search(
        args: &SweepArgs,
        focus: Vec<String>,
        coverage: Option<Vec<String>>,
        run_limit: Span,
    ) -> Self {
        Self {
            jobs: Some(args.search.jobs.count()),
            out: args.search.out.clone(),
            focus: FocusArgs { patterns: focus },
            coverage: CoverageArgs { coverage },
            execution: ExecutionArgs { run_limit, ..ExecutionArgs::default() },
            ..Self::new(Subcommand::Sweep)
        }
    }

    /// Reads the `matches` of [`definition`].
    #[must_use]
    pub fn read(subcommand: Subcommand, source: ClusterSource, matches: &ArgMatches) -> Self {
        let mut options = Self::new(subcommand);
        options.is_maelstrom = source == ClusterSource::Maelstrom;
        // Not every subcommand has these options.
        options.jobs = matches.try_get_one::<u16>("jobs").ok().flatten().copied().map(usize::from);
        options.out = matches.try_get_one::<PathBuf>("out").ok().flatten().cloned();
        options.has_moment = matches.try_contains_id("at").unwrap_or(false);
        for group in Group::all_of(subcommand, source) {
            match group {
                Group::Config => options.config = arguments(matches),
                Group::Images => {
                    options.recorded = arguments::<ImageArgs>(matches).recorded(matches);
                }
                Group::Faults => options.faults = arguments(matches),
                Group::Focus => options.focus = arguments(matches),
                Group::Execution => options.execution = arguments(matches),
                Group::Coverage => options.coverage = arguments(matches),
                Group::Capture => options.capture = Some(arguments(matches)),
            }
        }
        options
    }

    /// The options that change what a seed does. Reports repeat them in the commands they
    /// recommend.
    pub(crate) fn to_repeat(&self) -> Vec<String> {
        let mut words = Vec::new();
        let mut push = |option: &str, value: String| words.extend([option.to_owned(), value]);
        if self.config.path != Path::new(CONFIG_FILE) {
            push("--config", self.config.path.display().to_string());
        }
        for (name, value) in &self.config.parameters {
            push("--set", format!("{name}={}", conceal_parameter(name, value)));
        }
        for kind in &self.faults.only_faults {
            push("--only-faults", kind.to_string());
        }
        for pattern in &self.focus.patterns {
            push("--focus", pattern.clone());
        }
        words
    }
}

/// The configuration file and its parameters.
// These are global so that they may also follow a nested subcommand, such as `scenario show`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ConfigArgs {
    /// The file that describes the cluster.
    #[arg(id = "config", long, value_name = "FILE", global = true, default_value = CONFIG_FILE)]
    pub path: PathBuf,
    /// Override a parameter in the configuration file.
    #[arg(long = "set", value_name = "NAME=VALUE", global = true, value_parser = parse_parameter)]
    pub parameters: Vec<(String, String)>,
}

impl Default for ConfigArgs {
    fn default() -> Self {
        Self { path: CONFIG_FILE.into(), parameters: Vec::new() }
    }
}

fn parse_parameter(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), reveal(value).map_err(|error| error.to_string())?))
}

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct FaultArgs {
    /// Inject only these kinds of faults. The test must allow them too.
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', value_parser = FaultKindParser)]
    pub(crate) only_faults: Vec<FaultKind>,
}

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct FocusArgs {
    /// Aim most faults at this code: functions (wal.*), sources (log.rs:10-20), or the changes
    /// since a commit (since:main).
    #[arg(long = "focus", value_name = "PATTERN,...", value_delimiter = ',')]
    pub(crate) patterns: Vec<String>,
}

/// Gives the same errors as the configuration file, and still lists all kinds in the help.
#[derive(Clone)]
struct FaultKindParser;

impl TypedValueParser for FaultKindParser {
    type Value = FaultKind;

    fn parse_ref(
        &self,
        command: &Command,
        option: Option<&Arg>,
        value: &OsStr,
    ) -> Result<FaultKind, clap::Error> {
        str::parse::<FaultKind>.parse_ref(command, option, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let value = |kind: FaultKind| {
            PossibleValue::new(kind.name()).help(kind.description().unwrap_or_default())
        };
        Some(Box::new(FaultKind::ALL.into_iter().map(value)))
    }
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct ExecutionArgs {
    /// Disable snapshots, caches and in-process system calls. This does not change any results.
    #[arg(long, hide = true)]
    pub(crate) cold: bool,
    /// Marks the second process of a sweep, which has its own entries in the boot cache.
    #[arg(long, hide = true)]
    pub(crate) cross_check: bool,
    /// The images that a sweep has built, for its second process.
    #[arg(long, hide = true, value_parser = parse_parameter)]
    pub(crate) pinned_image: Vec<(String, String)>,
    /// The wall-clock timeout of a run, after which it ends without a verdict. During the boot,
    /// the timeout starts again each time a machine becomes ready.
    #[arg(long, value_name = "TIME", default_value_t = DEFAULT_RUN_LIMIT)]
    pub(crate) run_limit: Span,
}

impl Default for ExecutionArgs {
    fn default() -> Self {
        Self {
            cold: false,
            cross_check: false,
            pinned_image: Vec::new(),
            run_limit: DEFAULT_RUN_LIMIT,
        }
    }
}
