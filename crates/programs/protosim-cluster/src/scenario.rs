//! The section `cluster` of a scenario file: its keys, their validation, and how they shrink.
//!
//! It also validates the code locations that steps name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::faults::plan::REACHED;
use protosim_engine::faults::{Fault, Step};
use protosim_engine::names::NodeNames;
use protosim_engine::run::{Hits, LapProgress};
use protosim_engine::scenario::Action;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use protosim_kernel::platform::Activation;
use protosim_kernel::{CrashState, Machine, Persistence};
use protosim_linux::CodeLocation;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::circumstance::Circumstance;
use crate::config::{Config, Date, FaultKind};
use crate::suite::{LATE_MESSAGES, Leftovers, NEIGHBOR, TEST_ORDER};
use crate::workload::Workload;

/// The maximum number of bytes in a value.
pub const SIZE_MAX: u32 = 1 << 20;

/// Clusters of machines as a kind of system under test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Programs;

/// Everything that a run of a cluster is a function of.
pub type Scenario = protosim_engine::scenario::Scenario<Programs>;

/// A value for some of the parameters. The others have their first one.
pub type Settings = BTreeMap<String, String>;

/// The kind of each fault in a scenario.
pub(crate) fn fault_kinds(scenario: &Scenario) -> impl Iterator<Item = FaultKind> {
    let steps = scenario.steps.iter().filter_map(|step| FaultKind::of(step.action.fault()?));
    steps.chain(has_packet_faults(scenario).then_some(FaultKind::Packets))
}

/// Whether a scenario loses, repeats or delays packets apart from its steps.
#[must_use]
pub fn has_packet_faults(scenario: &Scenario) -> bool {
    scenario.network != scenario.network.without_faults() || !scenario.packet_faults.is_empty()
}

/// The names of what a scenario varies for a test command.
pub(crate) fn varied(scenario: &Scenario) -> BTreeSet<String> {
    let Section { order, neighbor, circumstances, .. } = &scenario.cluster;
    let order = order.as_ref().map(|_| TEST_ORDER);
    let neighbor = neighbor.as_ref().map(|_| NEIGHBOR);
    let mut places = scenario.steps.iter().flat_map(preemption_points);
    let messages = places.any(|place| place == Activation::Message.name()).then_some(LATE_MESSAGES);
    let circumstances = circumstances.iter().map(Circumstance::name);
    circumstances.chain(order).chain(neighbor).chain(messages).map(str::to_owned).collect()
}

/// The code locations for which a step waits, to begin or to end. One may lack its name.
pub(crate) fn failpoints<A>(step: &Step<A>) -> impl Iterator<Item = &str> {
    let triggers = step.on.iter().chain(step.lasts.trigger());
    let reached = triggers.filter(|trigger| trigger.kind.as_deref() == Some(REACHED));
    reached.map(|trigger| trigger.text.as_deref().unwrap_or_default())
}

/// All code locations that a step names.
pub(crate) fn code_locations<E>(step: &Step<Action<E>>) -> impl Iterator<Item = &str> {
    failpoints(step).chain(preemption_points(step).iter().map(String::as_str))
}

/// The code locations at which the stall or the schedule of a step stops threads.
pub(crate) fn preemption_points<E>(step: &Step<Action<E>>) -> &[String] {
    match step.action.fault() {
        Some(Fault::Stall { at, .. }) => at.as_slice(),
        Some(Fault::Schedule { points, .. }) => points,
        _ => &[],
    }
}

/// Why the code locations of a step are invalid, if they are.
pub(crate) fn invalid_code_location<E>(step: &Step<Action<E>>) -> Option<String> {
    let is_activation = |point: &String| matches!(point.parse(), Ok(CodeLocation::Activation(_)));
    let follows_waits =
        |at: &String| Activation::named(at).is_some_and(Activation::is_wait_of_other_thread);
    let message = match step.action.fault() {
        Some(Fault::Stall { at: Some(at), after, times, until_overtaken, all_threads, .. })
            if follows_waits(at)
                && (*after > 0 || *times != 1 || *until_overtaken || *all_threads) =>
        {
            "this stall takes only `span`, which limits all its holds together"
        }
        Some(Fault::Stall { places: Some(_), at: Some(_), .. }) => "use either `places` or `at`",
        Some(Fault::Stall { times: 0, .. }) => "`times` starts at 1",
        Some(Fault::Stall { times: 2.., at: None, .. }) => "`times` has no effect without `at`",
        Some(Fault::Stall { until_overtaken: true, at: None, .. }) => {
            "`until-overtaken` needs `at`"
        }
        Some(Fault::Stall { all_threads: true, at: None, .. }) => "`all-threads` needs `at`",
        Some(Fault::Stall { all_threads: true, until_overtaken: true, .. }) => {
            "use either `all-threads` or `until-overtaken`"
        }
        Some(Fault::Schedule { points, .. }) if points.iter().any(is_activation) => {
            "a schedule always preempts where threads start and wake up: remove this point"
        }
        _ if failpoints(step).any(str::is_empty) => {
            "`Reached` needs a function or a line in `text`"
        }
        _ => {
            let error = code_locations(step).find_map(|text| text.parse::<CodeLocation>().err())?;
            return Some(error.to_string());
        }
    };
    Some(message.to_owned())
}

/// The machines of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Cluster")]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct Section {
    /// The command that `protosim test` was given. Such a scenario needs no `protosim.toml`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) command: Option<String>,
    /// The values of the option `--service` of `protosim test`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) services: Vec<String>,
    /// The only test of that command that runs. Time zero is just before it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// Another test that begins at the same time, as its runner would start it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbor: Option<String>,
    /// Set if the suite's tests run one by one, to show what each of them uses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inventory: Option<InventoryPlan>,
    /// Set if some of the suite's tests run together, or all of them in another order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// Set if the tests of that order are a batch. Each test that is listed here gets the stalls and
    /// the schedule of time zero afresh, as if it ran alone. The other tests get no delays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch: Option<BTreeSet<String>>,
    /// The tests that fail if they leave a thread blocked for good, or survive a panic in the code under
    /// test. Each has what it leaves behind without delays, which does not count.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub leftovers: BTreeMap<String, Leftovers>,
    /// Whether a test fails only in the ways that `leftovers` describes, or by crashing the code
    /// under test.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_assertions: bool,
    /// How the test command's machine differs from the usual one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub circumstances: Vec<Circumstance>,
    /// The search that has drawn this scenario. It does not affect the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<String>,
    /// The names of the servers, in order.
    pub(crate) machines: Vec<String>,
    /// The number of clients that take part. The default is all.
    pub clients: Option<u8>,
    /// Whether the run begins before the programs start, so that faults can meet their first boot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub boot: bool,
    /// Whether the run begins before the disks have what the programs wrote during their boot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fresh: bool,
    /// Values for the parameters of `protosim.toml` that have several. The default is the first.
    #[serde(skip_serializing_if = "Settings::is_empty")]
    pub settings: Settings,
    /// The day on which the cluster boots. The default is the `date` of `protosim.toml`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) date: Option<Date>,
    /// The size in bytes to which clients pad their values.
    #[serde(skip_serializing_if = "is_zero")]
    pub size: u32,
    /// Whether a power loss may do all that POSIX allows, and not only what ext4, xfs or btrfs do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// Whether each segment of TCP travels in two parts, so that a read may return only the first.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub split: bool,
    /// Whether two in five drawn requests are `admin` commands. Otherwise the seed decides.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub maintenance: bool,
    /// Whether the run waits for all of `within`, in case a finished job is done again. Otherwise the
    /// seed decides. The shrinker keeps it, so that a regression also catches a later duplicate.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub linger: bool,
    /// Whether the run ends by comparing its idle traffic with that of a twin without faults.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub idle_traffic: bool,
    /// The longest period of the traffic that is compared. The default depends on the fault mix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_period: Option<Span>,
    /// Which unsynced changes survive a power loss.
    #[serde(skip_serializing_if = "Keeps::is_default")]
    pub keeps: Keeps,
    /// The input of workloads that have their own, by the name of the workload.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub workloads: BTreeMap<String, Value>,
    /// What the run does instead of its workloads, such as racing two requests of a suite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub experiment: Option<Value>,
    /// The loops that wait without a system call. The simulator finds them, and adds them here.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) spin_loops: Vec<SpinLoop>,
    /// The code locations whose visits a report lists in its interleaving. The shrinker adds them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) traced: Vec<String>,
    #[serde(skip)]
    pub(crate) fixed: Fixed,
}

/// The tests of an inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct InventoryPlan {
    /// The tests that the inventory does not run.
    pub without: BTreeSet<String>,
}

/// The tests of a run, and their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Order {
    /// The tests that run. The default is all. Runners with a plugin follow this list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
    /// The seed with which Go, Rust or GoogleTest shuffles the tests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shuffle: Option<u32>,
    /// Whether each runs twice in the same process.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub twice: bool,
    /// Whether the run ends as soon as a plugin has reported a result for each test of the order.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skip_exit: bool,
}

impl Order {
    /// Only these tests, once each.
    pub const fn of(tests: Vec<String>) -> Self {
        Self { tests, shuffle: None, twice: false, skip_exit: true }
    }
}

/// The parts of a section that come from the cluster, and that no file can change.
#[derive(Clone, Default)]
pub(crate) struct Fixed {
    names: NodeNames,
    pub(crate) timeout: Span,
    requesting_clients: u8,
    pub(crate) drawn: Drawn,
    /// Whether the seed has chosen the number of requests, and not the user.
    pub(crate) has_drawn_requests: bool,
    /// Whether the scenario's faults rely on something that the calm run has shown for its own
    /// settings.
    pub(crate) keeps_first_settings: bool,
    /// All faults that seeds like this one aim at round trips, each with zero hits.
    pub(crate) round_trip_plan: BTreeMap<String, Hits>,
    /// The scenario's entry of a lap, if it has one.
    pub(crate) lap: LapProgress,
    /// The cluster's workloads, which validate and shrink their entries in [`Section::workloads`].
    workloads: Vec<Arc<dyn Workload>>,
}

/// What a seed was meant to inject. Its steps cannot tell, because a seed may draw none. This
/// changes only the report of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Drawn {
    /// The scenario is calm, or comes from a file.
    #[default]
    Nothing,
    /// Any faults that the test allows.
    Faults,
    /// Only the late packets and threads of the kind `delay`.
    Delays,
}

/// Scenarios are compared only within one cluster, where these parts are always equal.
impl PartialEq for Fixed {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Fixed {}

impl std::fmt::Debug for Fixed {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Fixed").finish_non_exhaustive()
    }
}

/// What survives a power loss, apart from what was synced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Keeps {
    /// Random changes. Each number is another draw.
    Drawn(u32),
    /// No change.
    Nothing,
    /// Changes of directories, but none of files.
    Names,
    /// Changes of directories and the sizes of files, but none of the files' bytes.
    Sizes,
    /// Changes of files, but none of directories.
    Contents,
    /// All changes.
    Everything,
    /// All changes but one block of a file that has several new ones. The number counts those
    /// blocks from 0, and starts over after the last one. Without such a file, the changes are
    /// random.
    AllButBlock(u32),
    /// For each power loss of a machine, the index of one of the states that `explore --durability`
    /// tries at that moment. State 0, and any further power loss, keeps everything.
    Listed(Vec<usize>),
}

impl Default for Keeps {
    fn default() -> Self {
        Self::Drawn(0)
    }
}

impl Keeps {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The number that seeds the random outcome of a power loss.
    pub(crate) const fn draw(&self) -> u32 {
        if let Self::Drawn(number) = self { *number } else { 0 }
    }

    /// The outcome of a power loss of `machine`, which has had `earlier` ones.
    pub(crate) fn persistence(&self, machine: &Machine, earlier: usize) -> Persistence {
        match self {
            Self::Drawn(_) => Persistence::Random,
            Self::Nothing => Persistence::Nothing,
            Self::Names => Persistence::Names,
            Self::Sizes => Persistence::Sizes,
            Self::Contents => Persistence::Contents,
            Self::Everything => Persistence::Everything,
            Self::AllButBlock(number) => {
                let mut states = machine.crash_states(&|_| true);
                states.retain(CrashState::lacks_one_block);
                match (*number as usize).checked_rem(states.len()) {
                    Some(index) => Persistence::Chosen(states.swap_remove(index)),
                    None => Persistence::Random,
                }
            }
            Self::Listed(indexes) => {
                let mut states = machine.crash_states(&|_| true);
                // The list can be shorter after shrinking, or after a change of the program.
                let index = indexes.get(earlier).map_or(0, |index| index % states.len());
                Persistence::Chosen(states.swap_remove(index))
            }
        }
    }
}

/// A loop in which a thread waits for another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SpinLoop {
    /// The executable or library.
    pub(crate) path: String,
    /// The hash of that file. In another file, the loop is searched for again.
    pub(crate) hash: String,
    /// The place of the loop in the file, in bytes.
    pub(crate) offset: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
const fn is_zero(size: &u32) -> bool {
    *size == 0
}

impl Section {
    /// The name under which reports list the costs and the findings of the run.
    pub fn search_name(&self) -> &str {
        self.search.as_deref().unwrap_or("unnamed")
    }

    /// Whether each test restarts the limit of real time, and a run that reaches the limit still
    /// has the results of the earlier tests.
    pub(crate) const fn times_each_test(&self) -> bool {
        self.inventory.is_some() || self.batch.is_some()
    }

    /// All machines of a cluster, with the first settings.
    pub fn of(config: &Config) -> Self {
        let mut section = Self::default();
        section.complete(config);
        section
    }

    /// What the seed was meant to inject.
    pub const fn drawn(&self) -> Drawn {
        self.fixed.drawn
    }

    /// Records what the seed was meant to inject.
    pub const fn set_drawn(&mut self, drawn: Drawn) {
        self.fixed.drawn = drawn;
    }

    /// Keeps the seed from drawing other values of parameters than those of the calm run.
    pub const fn keep_first_settings(&mut self) {
        self.fixed.keeps_first_settings = true;
    }

    /// Records all faults that seeds like this one aim at round trips. This changes only reports.
    pub fn set_round_trip_plan(&mut self, plan: BTreeMap<String, Hits>) {
        self.fixed.round_trip_plan = plan;
    }

    /// The number of runs in the lap to which its seed belongs, or else zero.
    #[must_use]
    pub const fn lap_length(&self) -> u64 {
        self.fixed.lap.length
    }

    /// Fills in what a file may leave out, and what the cluster fixes.
    pub(crate) fn complete(&mut self, config: &Config) {
        if self.machines.is_empty() {
            self.machines = config.servers().iter().map(|server| server.name.clone()).collect();
        }
        self.command.clone_from(&config.command);
        self.services.clone_from(&config.services);
        self.clients.get_or_insert(config.names.clients);
        self.date = self.date.or(config.date);
        self.fixed.names = config.names;
        self.fixed.timeout = config.timeout;
        self.fixed.requesting_clients = config.load.requesting_clients;
    }

    /// Lets the workloads of the cluster validate and shrink their entries.
    pub(crate) fn attach(&mut self, workloads: &[Arc<dyn Workload>]) {
        self.fixed.workloads = workloads.to_vec();
    }
}

impl sut::Cluster for Section {
    const ROLES: &'static [&'static str] = &[];

    fn node_names(&self) -> NodeNames {
        NodeNames { clients: self.clients(), ..self.fixed.names }
    }

    fn servers(&self) -> u8 {
        self.fixed.names.servers
    }

    fn clients(&self) -> u8 {
        self.clients.unwrap_or(u8::MAX).min(self.fixed.names.clients)
    }

    fn requesting_clients(&self) -> u8 {
        self.clients().min(self.fixed.requesting_clients)
    }

    /// The cluster fixes the servers, so the shrinker never calls this.
    fn set_servers(&mut self, _: u8) {}

    fn set_clients(&mut self, count: u8) {
        self.clients = Some(count);
    }

    fn with_crash_states(&self, states: &[usize]) -> Option<Self> {
        Some(Self { keeps: Keeps::Listed(states.to_vec()), ..self.clone() })
    }

    /// Replaces a random power loss by fixed ones. Those that are easiest to explain come first.
    fn plainer(&self) -> Vec<Self> {
        let plain = match self.keeps {
            Keeps::Drawn(_) | Keeps::AllButBlock(_) | Keeps::Listed(_) => {
                vec![Keeps::Everything, Keeps::Names, Keeps::Nothing]
            }
            // The shrinker may only have assumed that data must be lost.
            Keeps::Names => vec![Keeps::Everything],
            Keeps::Nothing | Keeps::Sizes | Keeps::Contents | Keeps::Everything => Vec::new(),
        };
        plain.into_iter().map(|keeps| Self { keeps, ..self.clone() }).collect()
    }

    /// A boot is expensive, so all first values are tried together before each one alone.
    fn smaller(&self) -> Vec<Self> {
        let reset = |name: &String| {
            let mut settings = self.settings.clone();
            settings.remove(name);
            settings
        };
        let settings = std::iter::once(Settings::new()).chain(self.settings.keys().map(reset));
        let mut all = vec![Self { size: 0, ..self.clone() }, Self { fresh: false, ..self.clone() }];
        all.push(Self { split: false, ..self.clone() });
        all.push(Self { idle_traffic: false, idle_period: None, ..self.clone() });
        all.push(Self { maintenance: false, ..self.clone() });
        all.extend(settings.map(|settings| Self { settings, ..self.clone() }));
        for index in 0..self.circumstances.len() {
            let mut fewer = self.clone();
            fewer.circumstances.remove(index);
            all.push(fewer);
        }
        all.retain(|other| other != self);
        all
    }

    fn with_fewer_commands(&self) -> Box<dyn Iterator<Item = Self> + '_> {
        let with_data = self.fixed.workloads.iter().filter_map(|workload| {
            let data = self.workloads.get(workload.name())?;
            Some((workload, data))
        });
        Box::new(with_data.flat_map(move |(workload, data)| {
            workload.simplify(data).map(move |simpler| {
                let mut section = self.clone();
                section.workloads.insert(workload.name().to_owned(), simpler);
                section
            })
        }))
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        for (name, data) in &self.workloads {
            let path = path.field("workloads");
            match self.fixed.workloads.iter().find(|workload| workload.name() == name) {
                Some(workload) => workload.validate(data, validation, &path.field(workload.name())),
                None => validation.refuse(&path, format!("the cluster has no workload `{name}`")),
            }
        }
        if self.neighbor.is_some() && self.test.is_none() {
            validation.refuse(&path.field("neighbor"), "this needs a `test`");
        }
        if self.batch.is_some() && self.order.is_none() {
            validation.refuse(&path.field("batch"), "this needs an `order`");
        }
        if self.size > SIZE_MAX {
            validation.refuse(&path.field("size"), format!("expected at most {SIZE_MAX}"));
        }
        if let Some(period) = self.idle_period {
            let path = path.field("idle_period");
            validation.wait(&path, period);
            if period < Span::from_secs(1) {
                validation.refuse(&path, "expected at least 1s");
            } else if !self.idle_traffic {
                validation.refuse(&path, "this needs `\"idle_traffic\": true`");
            }
        }

        let NodeNames { servers, clients, .. } = self.fixed.names;
        let own: Vec<_> =
            NodeIndex::first(servers).map(|node| self.fixed.names.label(node)).collect();
        if self.machines != own {
            let message =
                format!("the machines do not match the cluster, which has: {}", own.join(", "));
            validation.refuse(&path.field("machines"), message);
        }
        if self.clients.is_some_and(|count| !(clients.min(1)..=clients).contains(&count)) {
            let message = format!("expected {} to {clients}, as the cluster has", clients.min(1));
            validation.refuse(&path.field("clients"), message);
        }
    }
}
