//! The section `cluster` of a scenario, and the words that select its machines.

use protosim_engine::engine::{NodeIndex, NodeSet, NodeState};
use protosim_engine::faults::selector::any_of;
use protosim_engine::faults::{Resolver, Selector, TriggerContext};
use protosim_engine::names::{NodeNames, Party};
use protosim_engine::run::{Watch, Watched};
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::maelstrom;
use super::monitor::Monitor;
use super::node::Node;
use super::project::{Project, SIZE_MAX, Settings};
use super::system::Programs;
use super::workers;

/// The machines of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub(crate) struct Cluster {
    /// The servers of `protosim.toml` in order, which steps call `r0`, `r1` and so on.
    #[serde(default = "server_names")]
    pub(super) machines: Vec<String>,
    /// The number of clients that take part.
    #[serde(default = "client_count")]
    pub(super) clients: u8,
    /// Whether the run begins before the programs start, so that faults can meet their first boot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) boot: bool,
    /// Whether the run begins before the disks have what the programs wrote during their boot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) fresh: bool,
    /// Values for the parameters of `protosim.toml` that have several. The default is the first.
    #[serde(default, skip_serializing_if = "Settings::is_empty")]
    pub(super) settings: Settings,
    /// The size in bytes to which clients pad their values.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) size: u32,
    /// Whether a power loss may do all that POSIX allows, and not only what ext4, xfs or btrfs do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) strict: bool,
    /// Whether each segment of TCP travels in two parts, so that a read may return only the first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) split: bool,
    /// Which unsynced changes survive a power loss.
    #[serde(default, skip_serializing_if = "Keeps::is_default")]
    pub(super) keeps: Keeps,
    /// The loops that wait without a system call. The simulator finds them, and adds them here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) spin_loops: Vec<SpinLoop>,
}

/// What survives a power loss, apart from what was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Keeps {
    /// Random changes. Each number is another draw.
    Drawn(u32),
    /// No change.
    Nothing,
    /// Changes of directories, but none of files.
    Names,
    /// Also the sizes of files, but none of their bytes.
    Sizes,
    /// Changes of files, but none of directories.
    Contents,
    /// All changes.
    Everything,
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

    pub(super) const fn draw(self) -> u32 {
        if let Self::Drawn(number) = self { number } else { 0 }
    }
}

impl From<Keeps> for protosim_kernel::Keeps {
    fn from(keeps: Keeps) -> Self {
        match keeps {
            Keeps::Drawn(_) => Self::Some,
            Keeps::Nothing => Self::Nothing,
            Keeps::Names => Self::Names,
            Keeps::Sizes => Self::Sizes,
            Keeps::Contents => Self::Contents,
            Keeps::Everything => Self::Everything,
        }
    }
}

/// A loop in which a thread waits for another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SpinLoop {
    /// The executable or library.
    pub(super) path: String,
    /// The hash of that file. In another file, the loop is searched for again.
    pub(super) hash: String,
    /// The place of the loop in the file, in bytes.
    pub(super) offset: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
const fn is_zero(size: &u32) -> bool {
    *size == 0
}

fn server_names() -> Vec<String> {
    Project::get().servers().iter().map(|plan| plan.name.clone()).collect()
}

fn client_count() -> u8 {
    Project::get().clients()
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            machines: server_names(),
            clients: client_count(),
            boot: false,
            fresh: false,
            settings: Settings::new(),
            size: 0,
            strict: false,
            split: false,
            keeps: Keeps::default(),
            spin_loops: Vec::new(),
        }
    }
}

impl sut::Cluster for Cluster {
    const ROLES: &'static [&'static str] = &["leader", "follower"];

    fn roles() -> &'static [&'static str] {
        Project::try_get().map_or(Self::ROLES, |project| &project.roles)
    }

    fn servers(&self) -> u8 {
        Project::get().servers
    }

    fn clients(&self) -> u8 {
        self.clients
    }

    /// The file fixes the servers, so the shrinker never calls this.
    fn set_servers(&mut self, _: u8) {}

    fn set_clients(&mut self, count: u8) {
        self.clients = count;
    }

    fn crash_states(&self) -> Vec<Self> {
        let fixed =
            [Keeps::Nothing, Keeps::Names, Keeps::Sizes, Keeps::Contents, Keeps::Everything];
        let all = fixed.into_iter().chain([0, 1].map(Keeps::Drawn));
        all.map(|keeps| Self { keeps, ..self.clone() }).collect()
    }

    /// In the order of how little a report must say about a power loss.
    fn plainer(&self) -> Vec<Self> {
        let plain = [Keeps::Everything, Keeps::Names, Keeps::Nothing];
        let plain = plain.into_iter().filter(|_| matches!(self.keeps, Keeps::Drawn(_)));
        plain.map(|keeps| Self { keeps, ..self.clone() }).collect()
    }

    fn record(&mut self) {
        self.spin_loops = workers::spin_loops();
    }

    /// A boot is expensive, so all first values are tried together before each one alone.
    fn smaller(&self) -> Vec<Self> {
        let first = Project::get().complete(&Settings::new());
        let reset = |(name, value): (&String, &String)| {
            let mut settings = self.settings.clone();
            settings.insert(name.clone(), value.clone());
            settings
        };
        let settings = std::iter::once(first.clone()).chain(first.iter().map(reset));
        let mut all = vec![Self { size: 0, ..self.clone() }, Self { fresh: false, ..self.clone() }];
        all.push(Self { split: false, ..self.clone() });
        all.extend(settings.map(|settings| Self { settings, ..self.clone() }));
        all.retain(|other| other != self);
        all
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        let project = Project::get();
        if let Some(name) = self.settings.keys().find(|name| !project.has_parameter(name)) {
            let message = format!("protosim.toml has no parameter `{name}`");
            validation.refuse(&path.field("settings"), message);
        } else if let Err(error) = project.with(&self.settings) {
            validation.refuse(&path.field("settings"), error);
        }
        if self.size > SIZE_MAX {
            validation.refuse(&path.field("size"), format!("expected at most {SIZE_MAX}"));
        }
        if self.machines != server_names() {
            let message = format!("the cluster has other machines: {}", server_names().join(", "));
            validation.refuse(&path.field("machines"), message);
        }
        let most = client_count();
        if !(most.min(1)..=most).contains(&self.clients) {
            let message = format!("expected {} to {most}, as the cluster has", most.min(1));
            validation.refuse(&path.field("clients"), message);
        }
    }
}

/// Finds a machine by its name, by its kind, or by its role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Roles(pub(super) NodeNames);

impl Resolver<Node, (Monitor, Watch<Programs>)> for Roles {
    fn knows(&self, word: &str) -> bool {
        self.0.is_word(&Selector::new(word))
    }

    fn resolve(
        &mut self,
        world: &Watched<Programs>,
        word: &str,
        context: &TriggerContext,
    ) -> Option<NodeSet> {
        let (servers, leader) = (self.0.party(Party::Server), world.observer().0.notes.leader);
        let is_up = |node: &NodeIndex| world.state(*node) == NodeState::Up;
        let set = match word {
            // As long as no leader is known, any server may be it.
            "leader" => leader.map_or(servers, NodeSet::only),
            "follower" => servers.iter().filter(|it| Some(*it) != leader).filter(is_up).collect(),
            "replica" => servers,
            maelstrom::NODES if Project::get().maelstrom().is_some() => {
                return Some(NodeSet::first(self.0.servers - 1));
            }
            "client" => self.0.party(Party::Client),
            _ if self.0.fixed(word).is_some() => return self.0.fixed(word),
            _ => {
                let plans = servers.iter().zip(&Project::get().machines);
                plans.filter(|(_, it)| it.name == word || it.kind == word).map(|it| it.0).collect()
            }
        };
        Some(any_of(set, context.dice, 0))
    }
}
