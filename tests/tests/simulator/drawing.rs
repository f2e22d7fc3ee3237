//! The scenarios that seeds draw, in each profile and with overrides.

use protosim_engine::engine::{DiskRates, Kinds, Seed};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::validate::DURATION_MAX;
use protosim_harness::search::settings::Settings;
use test_effort::quick_or_full;
use vsr_sim::cluster::Node;
use vsr_sim::cluster::budget::Budget;
use vsr_sim::scenario::draw::{self, forget_missing, is_degraded, stretch};
use vsr_sim::scenario::{
    Action, CALM_PPM, Overrides, Profile, Scenario, crashes_if_healthy, file, parse,
};

fn draw(number: u64, overrides: &Overrides) -> Scenario {
    draw::scenario(Seed::new(number), overrides)
}

#[test]
fn a_flag_moves_nothing_but_its_own_part() {
    for number in (0..).filter(|number| !is_degraded(Seed::new(*number))).take(50) {
        let drawn = draw(number, &Overrides::default());
        let replicas = if drawn.cluster.replicas == 5 { 3 } else { 5 };
        let mut other =
            draw(number, &Overrides { replicas: Some(replicas), ..Overrides::default() });
        assert_eq!(other.cluster.replicas, replicas);
        assert_eq!(parse(&file::text_of(&other)), Ok(other.clone()), "seed {number}");
        other.cluster.replicas = drawn.cluster.replicas;
        let mut fewer = drawn.clone();
        // The size of the cluster decides whether it has room for a foreign replica.
        if drawn.cluster.foreign.or(other.cluster.foreign).is_some() {
            (other.cluster.foreign, other.workload) = (drawn.cluster.foreign, drawn.workload);
        }
        other.cluster.fork = drawn.cluster.fork;
        other.cluster.wrong_disk = drawn.cluster.wrong_disk;
        if drawn.budget != other.budget {
            other.cluster.restored = drawn.cluster.restored;
        }
        let words = NodeNames { servers: replicas.min(drawn.cluster.replicas), ..drawn.names() };
        fewer.steps.iter_mut().for_each(|step| forget_missing(step, words));
        // The size of the cluster decides which replica can get a new disk.
        if ![drawn.budget, other.budget].contains(&Budget::Wiped) {
            assert_eq!(other, fewer);
        }

        // Fewer operations take less time; more operations scale the whole run.
        for requests in [10, 1_000, 5_000_000] {
            let overrides = Overrides { requests: Some(requests), ..Overrides::default() };
            let mut other = draw(number, &overrides);
            assert_eq!(parse(&file::text_of(&other)), Ok(other.clone()), "seed {number}");
            let longer = requests.div_ceil(drawn.workload.unwrap().requests);
            other.workload = drawn.workload;
            let mut stretched = drawn.clone();
            stretch(&mut stretched, longer.into());
            assert_eq!(other.duration, drawn.duration.times(longer.into()).min(DURATION_MAX));
            assert_eq!(other, stretched);
        }
    }
}

#[test_kind::slow]
fn most_seeds_have_three_replicas_or_more_and_all_make_sense() {
    let mut large = 0;
    for number in 0..2_000 {
        let drawn = draw(number, &Overrides::default());
        large += u32::from(drawn.cluster.replicas >= 3);
        assert_eq!(drawn.cluster.configuration().validate(), Ok(()));
        assert_eq!(parse(&file::text_of(&drawn)), Ok(drawn), "seed {number}");
    }
    assert!((1_600..2_000).contains(&large), "{large}");
}

fn with_profile(number: u64, profile: Profile) -> Scenario {
    draw::scenario(Seed::new(number), &Overrides { profile, ..Overrides::default() })
}

#[test]
fn harsh_disk_profile_changes_only_disks_and_value_sizes() {
    let mut alone = 0;
    let mut compared = 0;
    for number in 0..500 {
        let swarm = with_profile(number, Profile::Swarm);
        let mut harsh = with_profile(number, Profile::HarshDisk);
        let names = harsh.names();
        let faults = harsh.steps.iter().filter_map(|step| step.action.fault());
        assert!(faults.clone().all(|fault| {
            fault.check(Kinds::of::<Node>(), &|word| names.is_word(word)).is_ok()
        }));
        assert!(faults.count() > 0 && harsh.budget.is_within() && !harsh.budget.is_by_hand());
        let is_calm = swarm.seed.stream("calm").chance_ppm(CALM_PPM);
        if is_calm || is_degraded(swarm.seed) || !swarm.budget.is_by_hand() {
            continue;
        }
        compared += 1;
        alone += u32::from(!harsh.steps.starts_with(&swarm.steps));
        harsh.steps.clone_from(&swarm.steps);
        (harsh.budget, harsh.disk) = (swarm.budget, swarm.disk);
        (harsh.workload, harsh.cluster.bootstrap) = (swarm.workload, swarm.cluster.bootstrap);
        // The budget decides whether a replica can be foreign or restored.
        harsh.cluster.foreign = swarm.cluster.foreign;
        harsh.cluster.restored = swarm.cluster.restored;
        harsh.cluster.fork = swarm.cluster.fork;
        harsh.cluster.wrong_disk = swarm.cluster.wrong_disk;
        assert_eq!(harsh, swarm);
    }
    assert!((200..360).contains(&compared) && alone > 30, "{compared} {alone}");
}

/// [`Budget::Nothing`] permits no corruption, so none is drawn.
#[test]
fn budget_without_corruption_has_no_corrupting_faults() {
    let mut uncorrupted = 0;
    for number in 0..400 {
        let swarm = with_profile(number, Profile::Swarm);
        if swarm.budget != Budget::Nothing {
            continue;
        }
        uncorrupted += 1;
        let DiskRates { rot_ppm, lost_ppm, misdirected_ppm, misread_ppm, .. } = swarm.disk;
        assert_eq!([rot_ppm, lost_ppm, misdirected_ppm, misread_ppm], [0; 4]);
        let mut faults = swarm.steps.iter().filter_map(|step| step.action.fault());
        assert!(faults.all(|fault| !fault.corrupts_disk()));
    }
    assert!(uncorrupted > 50, "{uncorrupted}");
}

#[test]
fn calm_profile_has_no_faults() {
    for number in 0..50 {
        let calm = with_profile(number, Profile::Calm);
        assert!(calm.steps.is_empty() && calm.network.loss_ppm == 0);
        assert!(calm.budget.is_by_hand() && calm.disk.error_ppm == 0);
        let load = calm.workload.and_then(|workload| workload.load);
        assert_eq!(load.and_then(|load| load.failure), None);
    }
}

#[test]
fn runs_around_scenarios_can_be_written_and_read() {
    let mut second = 0;
    for number in 0..600 {
        let overrides = Overrides {
            replicas: (number % 5 == 0).then_some(5),
            profile: Profile::Around,
            ..Overrides::default()
        };
        let drawn = draw::scenario(Seed::new(number), &overrides);
        assert_eq!(parse(&file::text_of(&drawn)), Ok(drawn.clone()), "seed {number}");
        assert!(number % 5 > 0 || drawn.cluster.replicas == 5);
        let expects = drawn.steps.iter().any(|step| matches!(step.action, Action::Expect(_)));
        assert!(!expects && drawn.workload.is_some());
        second += usize::from(drawn.steps.len() > 20);
    }
    assert!(second > 20, "{second}");
}

/// A new disk would join the foreign cluster.
#[test]
fn runs_around_a_foreign_replica_lose_no_disk() {
    let overrides = Overrides { profile: Profile::Around, ..Overrides::default() };
    let all = (0..20_000).map(|number| draw(number, &overrides));
    let foreign = all.filter(|drawn| drawn.cluster.foreign.is_some()).take(4);
    assert_eq!(Vec::from_iter(foreign.map(|drawn| drawn.budget)), [Budget::Nothing; 4]);
}

#[test]
fn runs_around_a_foreign_replica_do_not_distrust_their_disks() {
    let overrides = Overrides { profile: Profile::Around, ..Overrides::default() };
    // Small runs often have old copies of disks, which need distrust.
    let all = Seed::SMALL.map(|number| draw(number, &overrides));
    for drawn in all.filter(|drawn| drawn.cluster.foreign.is_some()).take(25) {
        assert_eq!(drawn.cluster.distrust, None, "{:?}", drawn.seed);
    }
}

#[test]
fn small_seeds_draw_valid_scenarios_with_any_flags() {
    let mixed = Settings { is_mixed: true, ..Settings::default() };
    let sizes = [(None, None), (Some(1), None), (Some(2), Some(1)), (Some(7), Some(500))];
    for (replicas, requests) in sizes {
        for number in Seed::SMALL.take(quick_or_full(100, 5_000)) {
            let overrides = Overrides { replicas, requests, ..mixed.of(Seed::new(number)) };
            let drawn = draw(number, &overrides);
            assert_eq!(parse(&file::text_of(&drawn)), Ok(drawn), "seed {number}");
        }
    }
}

#[test]
fn small_seeds_combine_rare_settings_much_more_often() {
    let combined = |first: u64| {
        let clusters = (first..first + 1_000).map(|seed| draw(seed, &Overrides::default()).cluster);
        clusters.filter(|cluster| cluster.removal.is_some() && cluster.distrust.is_some()).count()
    };
    let (usual, small) = (combined(0), combined(Seed::SMALL.start));
    assert!(usual > 0 && small > 4 * usual, "{usual} {small}");
}

fn judged(profile: Profile) -> usize {
    let overrides = Overrides { profile, ..Overrides::default() };
    let scenarios = (0..400).map(|number| draw::scenario(Seed::new(number), &overrides));
    // A wrong state may cause a view change, and has a judge of its own.
    let is_judged = |scenario: &Scenario| {
        crashes_if_healthy(scenario).is_some() || scenario.cluster.wrong_state.is_some()
    };
    scenarios.filter(is_judged).count()
}

/// Two replicas of three are no quorum, so such a cluster has a reason to change its view.
#[test]
fn restarts_that_may_overlap_count_against_the_quorum() {
    let crashes = |replicas: u8, gap: &str| {
        let crash = r#""do": { "crash": { "node": "primary" } }, "for": "100ms""#;
        let text = format!(
            r#"{{ "format": 1, "cluster": {{ "replicas": {replicas} }}, "duration": "10s",
                 "steps": [{{ "at": "1s", {crash} }}, {{ "after": "{gap}", {crash} }}] }}"#
        );
        crashes_if_healthy(&parse(&text).expect("a valid scenario"))
    };
    assert_eq!(
        [crashes(3, "5s"), crashes(3, "10ms"), crashes(5, "10ms")],
        [Some(2), None, Some(2)]
    );
}

#[test]
fn calm_and_degraded_runs_are_judged_strictly() {
    let (calm, degraded, swarm) =
        (judged(Profile::Calm), judged(Profile::Degraded), judged(Profile::Swarm));
    assert!(calm > 300 && degraded > 300 && swarm < 40, "{calm} {degraded} {swarm}");
}
