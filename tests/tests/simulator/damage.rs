//! Beyond the fault budget, the actual damage decides whether a cluster must make progress.

use protosim_engine::run::Verdict;
use protosim_engine::sut::Runner as _;
use serde_json::{Value, json};
use vsr_sim::scenario::parse;
use vsr_sim::scenario::run::Runner;

const DISKS_LOST: &str = "progress: too many disks were lost";
const DATA_LOST: &str = "progress: disk faults have destroyed data that the cluster needs";

/// The size of a slot in the ring of prepares, with the default settings.
const SLOT_SIZE: u64 = 8192;

/// The waived checks of a run that must pass. r0 and r1 commit three operations without r2. Then
/// all replicas lose power, and `faults` damage their disks.
fn waived_after(faults: &[Value]) -> Vec<&'static str> {
    let mut steps = vec![
        json!({ "at": "15ms", "do": { "isolate": { "node": "r2" } } }),
        json!({ "at": "20ms", "do": { "request": { "from": "c0", "operation": "put k a" } } }),
        json!({ "at": "30ms", "do": { "request": { "from": "c0", "operation": "put k b" } } }),
        json!({ "at": "60ms", "do": { "expect": { "nodes": "r1", "op": 3 } } }),
        json!({ "at": "61ms", "do": { "power-loss": { "node": "replicas" } } }),
    ];
    steps.extend(faults.iter().map(|fault| json!({ "at": "62ms", "do": fault })));
    let scenario = json!({
        "format": 1,
        "cluster": { "replicas": 3, "clients": 1 },
        "budget": "beyond",
        "duration": "70ms",
        "steps": steps,
    });
    let mut runner: Runner = Runner::default();
    let outcome = runner.run(&parse(&scenario.to_string()).unwrap());
    assert_eq!(outcome.verdict, Verdict::Pass);
    assert_eq!(outcome.unfired, []);
    outcome.waived
}

fn rot(node: &str, zone: &str, offset: u64) -> Value {
    let spot = json!({ "at": { "offset": offset, "size": 256 } });
    json!({ "rot": { "node": node, "zone": zone, "spot": spot, "how": "sector" } })
}

fn rot_entry(node: &str, op: u64) -> Value {
    rot(node, "Prepares", op * SLOT_SIZE)
}

fn replace_disk(node: &str) -> Value {
    json!({ "replace-disk": { "node": node } })
}

#[test]
fn progress_is_checked_if_each_entry_has_an_intact_copy() {
    assert_eq!(waived_after(&[rot_entry("r0", 3), rot_entry("r1", 2)]), [""; 0]);
}

#[test]
fn progress_is_waived_if_all_copies_of_an_entry_are_corrupt() {
    assert_eq!(waived_after(&[rot_entry("r0", 2), rot_entry("r1", 2)]), [DATA_LOST]);
}

/// The only intact copy of op3 is on r1, whose log ends before the unknown op2.
#[test]
fn progress_is_waived_if_the_only_copy_follows_a_slot_that_is_corrupt_in_both_rings() {
    let faults = [rot_entry("r0", 3), rot_entry("r1", 2), rot("r1", "Headers", 0)];
    assert_eq!(waived_after(&faults), [DATA_LOST]);
}

#[test]
fn progress_is_checked_if_a_quorum_keeps_its_disks() {
    assert_eq!(waived_after(&[replace_disk("r0")]), [""; 0]);
}

/// r0 has every entry, but one replica cannot accept a new disk alone.
#[test]
fn new_disks_do_not_count_towards_a_quorum() {
    assert_eq!(waived_after(&[replace_disk("r1"), replace_disk("r2")]), [DISKS_LOST]);
}
