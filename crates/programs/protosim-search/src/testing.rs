//! Clusters for unit tests, which draw scenarios without simulating anything.

use std::sync::Arc;

use protosim_cluster::calm_run::CalmRun;
use protosim_cluster::config::{
    Config, FaultKind, FaultMix, HealthProperty, IdleRequests, MachineConfig, Program, Remedies,
};
use protosim_cluster::round_trips::RoundTrip;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Draw, FixedStudy, Search};
use protosim_engine::engine::{NodeIndex, NodeSet, Seed, Span};
use protosim_engine::faults::Fault;
use protosim_engine::scenario::Overrides;
use protosim_kernel::Command;
use protosim_linux::{Sharing, Site};

const REMEDIES: Remedies = Remedies { server_count: "", client_count: "", has_command_line: false };

pub(crate) struct Fixture {
    pub(crate) config: Config,
    pub(crate) overrides: Overrides,
    pub(crate) study: FixedStudy,
}

impl Fixture {
    /// The servers `web`, `db` and `api`, of which the last is a mock, and a client. The threads of
    /// `web` share memory at one site, and it sends three requests to `db`.
    pub(crate) fn new(mix: FaultMix) -> Self {
        let server = |name: &str| MachineConfig {
            run: vec![Program { name: name.to_owned(), command: Command::default() }.into()],
            faults: FaultKind::ALL.into(),
            is_trusted: name != "web",
            is_mock: name == "api",
            ..MachineConfig::server(name, name)
        };
        let mut machines = Vec::from(["web", "db", "api"].map(server));
        machines.push(MachineConfig::client("jobs", 0, 3));
        let mut config = Config::new(REMEDIES, machines, Span::from_secs(1));
        config.faults.mix = mix;
        config.faults.boot_ppm = 0;
        config.health = HealthProperty::LEAKS.into();
        config.load.requesting_clients = 1;
        config.load.idle_requests =
            Some(IdleRequests { before: Vec::new(), after: vec!["submit".to_owned()] });

        let mut calm = CalmRun::default();
        calm.round_trips.at_startup = ["migrate", "claim"].map(round_trip).into();
        calm.round_trips.under_load = ["claim", "charge", "ship"].map(round_trip).into();
        let site = Site {
            location: "book".parse().unwrap(),
            machines: vec![0],
            sharing: Sharing::Observed,
            synchronizes: false,
            is_own: true,
            visits: 10,
            crowd: 1,
            threads: 2,
            variables: Vec::new(),
        };
        let study = FixedStudy { calm_run: Some(calm), sites: vec![site], ..FixedStudy::default() };
        Self { config, overrides: Overrides::default(), study }
    }

    pub(crate) fn allow_only(&mut self, kinds: &[FaultKind]) {
        self.config.faults.kinds = kinds.into();
        for server in &mut self.config.machines[..3] {
            Arc::make_mut(server).faults = kinds.into();
        }
    }

    pub(crate) fn seed(&self, seed: u64) -> Draw<'_> {
        let Self { config, overrides, study } = self;
        Draw::new(config, Seed::new(seed), overrides, study)
    }

    /// The scenarios of a search that is offered this many seeds.
    pub(crate) fn scenarios(&self, search: &dyn Search, seeds: u64) -> Vec<Scenario> {
        (0..seeds).filter_map(|seed| search.draw(&self.seed(seed), seed)).collect()
    }
}

pub(crate) fn round_trip(request: &str) -> RoundTrip {
    RoundTrip {
        name: format!("web -> db: {request}"),
        callers: NodeSet::only(NodeIndex::new(0)),
        servers: NodeSet::only(NodeIndex::new(1)),
        may_have_effect: true,
        replies: 1,
        latency: Some(Span::from_ms(300)),
        timeout: Some(Span::from_secs(5)),
        ..RoundTrip::default()
    }
}

pub(crate) fn faults(scenario: &Scenario) -> impl Iterator<Item = &Fault> {
    scenario.steps.iter().filter_map(|step| step.action.fault())
}

pub(crate) fn kinds(scenario: &Scenario) -> impl Iterator<Item = FaultKind> {
    faults(scenario).filter_map(FaultKind::of)
}
