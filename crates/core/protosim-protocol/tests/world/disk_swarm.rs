//! Seeds draw every kind of disk fault, and none that corrupts data if a test allows only crashes.
//!
//! The last argument of `draw_disk_plan` and `draw_rates` asks for that. The plans are not run.

use std::collections::BTreeSet;

use protosim_disk::swarm::*;
use protosim_engine::engine::{DiskRates, Seed, Span};
use protosim_engine::faults::*;

use crate::broadcast::BroadcastNode;

const SHAPE: DiskSwarmConfig<'_> = DiskSwarmConfig {
    servers: &[(1, "n0"), (1, "n1")],
    all_servers: "all",
    timeout: Span::from_ms(20),
    starting: TriggerTemplate { weight: 1, moment: WorldEventName::Booted, kind: "", times: 1 },
    acknowledgements: &[TriggerTemplate {
        weight: 1,
        moment: WorldEventName::Sent,
        kind: "Acknowledge",
        times: 100,
    }],
    zones: &[(1, ("settled", 50))],
};

#[test]
fn disk_plans_draw_all_faults_and_crash_plans_corrupt_nothing() {
    let mut drawn = BTreeSet::new();
    for number in 0..300 {
        let plan = draw_disk_plan(Seed::new(number), &SHAPE, false);
        plan.check::<BroadcastNode>(|word| word.is_built_in(5)).unwrap();
        drawn.extend(plan.steps.iter().map(|step| step.action.name()));
        let honest = draw_disk_plan(Seed::new(number), &SHAPE, true);
        let spoils = |step: &Step| step.action.corrupts_disk();
        assert!(!honest.steps.is_empty() && !honest.steps.iter().any(spoils));
        let rates = draw_rates(Seed::new(number), DiskRates::default(), SHAPE.timeout, true);
        assert_eq!((rates.rot_ppm, rates.lost_ppm, rates.misdirected_ppm), (0, 0, 0));
    }
    let [first, end] = ["rot", "delay-packet"]
        .map(|one| Fault::NAMES.iter().position(|name| *name == one).unwrap());
    for name in &Fault::NAMES[first..end] {
        assert!(drawn.contains(name), "{name} {drawn:?}");
    }
}
