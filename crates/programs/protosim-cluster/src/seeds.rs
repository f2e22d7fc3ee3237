//! Turns a seed into a scenario: its [search](crate::search) draws the load and the faults, and the
//! cluster adds the values of its parameters.

use std::sync::Arc;

use protosim_engine::engine::Seed;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::sut::SeedPlan;

use crate::cluster::Cluster;
use crate::scenario::{Drawn, InventoryPlan, Scenario, Section, Settings};
use crate::search::{Draw, FixedStudy, Study};
use crate::suite::{CalmResult, TestStudy, Variation, is_seed_of_batch};

/// How many consecutive seeds share one choice of parameters, and so one booted cluster.
const DEFAULT_SEEDS_PER_BOOT: u32 = 16;

impl Cluster {
    /// Draws the scenario of a seed.
    ///
    /// The first seed that needs the [study](crate::search::Study) takes as long as a boot and a few
    /// runs.
    #[must_use]
    pub fn draw(self: &Arc<Self>, seed: Seed, overrides: &Overrides) -> Scenario {
        if self.config.load.lists_tests && is_seed_of_batch(seed) {
            return self.batch(seed, overrides);
        }
        let Some((test, mut profile)) = self.test_of(seed) else {
            return self.draw_with(seed, overrides, self);
        };
        let neighbor = self.neighbor_of(&test, seed);
        if neighbor.is_some() {
            profile.uses.insert(Variation::Threads);
        }
        let leftovers = profile.leftovers.clone().filter(|_| neighbor.is_none());
        let is_shared = profile.has_shared_schedule(seed) && !self.config.is_hostile_to(&profile);
        let mut scenario = if self.config.load.boots_runner && is_shared {
            if profile.result == CalmResult::Stopped {
                profile.uses.extend([Variation::Sockets, Variation::Randomness]);
            }
            self.draw_shared(seed, overrides, &profile.uses)
        } else {
            let study = TestStudy::new(self, test.clone(), profile, neighbor.clone());
            self.draw_with(seed, overrides, &study)
        };
        scenario.cluster.leftovers.extend(leftovers.map(|usual| (test.clone(), usual)));
        scenario.cluster.neighbor = neighbor;
        scenario.cluster.test = Some(test);
        scenario
    }

    /// Draws the scenario of a seed from what this `study` says about the programs.
    pub(crate) fn draw_with(
        self: &Arc<Self>,
        seed: Seed,
        overrides: &Overrides,
        study: &dyn Study,
    ) -> Scenario {
        let draw = Draw::new(&self.config, seed, overrides, study);
        let (search, mut scenario) = self.searches.draw(&draw);
        if self.config.load.lists_tests && seed.number() == 0 {
            let costly = self.inventory.get().map(|inventory| inventory.costly.clone());
            let without = costly.unwrap_or_default();
            scenario.cluster.inventory = Some(InventoryPlan { without });
        }
        scenario.cluster.attach(&self.workloads);
        // An experiment continues the calm run, so it keeps the load and the settings of that.
        if search.experiments(&self.config).is_some() {
            return scenario;
        }

        let keeps_first = scenario.cluster.fixed.keeps_first_settings;
        scenario.cluster.settings =
            self.draw_settings(if keeps_first { Seed::new(0) } else { seed });
        scenario.cluster.fixed.has_drawn_requests = overrides.requests.is_none();
        let Section { inventory, order, .. } = &scenario.cluster;
        let is_calm = draw.is_calm() || inventory.is_some() || order.is_some();
        if !is_calm && scenario.cluster.drawn() == Drawn::Nothing {
            scenario.cluster.set_drawn(Drawn::Faults);
        }
        for workload in &self.workloads {
            workload.select_load(self, &mut scenario);
        }
        scenario
    }

    /// The scenario of the [calm run](crate::calm_run).
    #[must_use]
    pub fn calm_scenario(&self) -> Scenario {
        self.draw_for_study(Seed::new(0), Profile::Calm)
    }

    /// The scenario of a run of the study itself. It has the first settings.
    pub(crate) fn draw_for_study(&self, seed: Seed, profile: Profile) -> Scenario {
        let overrides = Overrides { profile, ..Overrides::default() };
        let study = &FixedStudy::default();
        let draw = Draw { config: &self.config, seed, overrides, is_profile_given: true, study };
        let (_, mut scenario) = self.searches.draw(&draw);
        scenario.cluster.attach(&self.workloads);
        scenario
    }

    pub(crate) fn seed_plan(self: &Arc<Self>, overrides: &Overrides) -> Option<SeedPlan> {
        self.experiments()?.seed_plan(&Draw::new(&self.config, Seed::new(0), overrides, self))
    }

    /// Consecutive seeds form a block with equal settings. The first block has the defaults.
    fn draw_settings(self: &Arc<Self>, seed: Seed) -> Settings {
        let mut settings = Settings::new();
        for (name, values) in self.choices() {
            let block = seed.number() / u64::from(self.seeds_per_boot());
            let stream = &mut Seed::new(block).stream(&format!("setting {name}"));
            let value = if block == 0 { &values[0] } else { stream.pick(values) };
            settings.insert(name.clone(), value.clone());
        }
        settings
    }

    /// This may take a boot, so only a test with a choice asks for it.
    fn seeds_per_boot(self: &Arc<Self>) -> u32 {
        let given = self.parameters.as_ref().and_then(|parameters| parameters.seeds_per_boot);
        given
            .or_else(|| self.workloads.iter().find_map(|workload| workload.seeds_per_boot(self)))
            .unwrap_or(DEFAULT_SEEDS_PER_BOOT)
    }
}
