//! These tests show the contract of `step`. The simulator tests faults and schedules.

use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::io::{Status, Zone};

use crate::group::Group;

fn started(configuration: Configuration) -> Group {
    let mut group = Group::founding(configuration);
    group.restart_all();
    group
}

/// A log of 32 operations, with a checkpoint after every eighth.
fn short_logs(replica_count: u8) -> Configuration {
    let mut changed = Configuration::of(replica_count);
    changed.slots = 32;
    changed.checkpoint_interval = 8;
    changed
}

fn submit(group: &mut Group, size: usize) {
    assert!(group.submit(&vec![0; size]), "no answer");
}

fn primary(group: &Group) -> u8 {
    let primary = group.replicas.iter().flatten().find(|replica| replica.is_primary());
    primary.map(Replica::me).expect("it answered").get()
}

/// The number of bytes that a replica has executed.
fn size_at(group: &Group, replica: u8) -> usize {
    group.replicas[usize::from(replica)].as_ref().expect("it runs").state_machine().0.len()
}

fn converges(group: &mut Group) -> bool {
    group.run_until(200_000, |group| {
        let replicas = group.replicas.iter().flatten();
        let mut states: Vec<_> =
            replicas.map(|it| (it.status(), it.view(), it.op(), it.commit())).collect();
        states.dedup();
        states.len() == 1 && states[0].0 == Status::Normal && states[0].2 == states[0].3
    })
}

#[test]
fn clusters_of_every_size_answer_requests() {
    for replica_count in 1..=7 {
        let mut group = started(Configuration::of(replica_count));
        submit(&mut group, 10);
        submit(&mut group, 5);
        assert_eq!(group.answers, [10, 15]);
        assert!(converges(&mut group));
    }
    // Wrong quorum sizes stop clusters of even size first.
}

#[test]
fn crashed_primary_is_replaced_and_rejoins_as_a_backup() {
    for replica_count in 3..=7 {
        let mut group = started(Configuration::of(replica_count));
        submit(&mut group, 10);
        let old = primary(&group);
        group.crash(old);
        submit(&mut group, 5);
        let new = primary(&group);
        assert_ne!(old, new);
        group.start(old);
        submit(&mut group, 1);
        assert_eq!(group.answers, [10, 15, 16]);
        assert!(converges(&mut group));
        assert_eq!(size_at(&group, old), 16);
    }
    // The sum reveals a request that a view change lost or repeated.
}

#[test]
fn answered_operations_survive_a_restart_of_all_replicas() {
    for replica_count in 1..=7 {
        let mut group = started(Configuration::of(replica_count));
        for size in 1..30 {
            submit(&mut group, size);
        }
        group.restart_all();
        submit(&mut group, 0);
        assert_eq!(group.answers.last(), Some(&435));
        assert!(converges(&mut group));
    }
    // No replica has the state in memory, so it must come from the disks.
}

#[test]
fn log_slots_are_reused() {
    for replica_count in 1..=7 {
        let mut group = started(short_logs(replica_count));
        for _ in 0..320 {
            submit(&mut group, 1);
        }
        assert_eq!(group.answers.last(), Some(&320));
        assert!(converges(&mut group));
        for replica in group.configuration.replicas() {
            let zones = &group.disks[replica.index()].zones;
            let slot = group.configuration.prepare_slot_size();
            let largest = usize::try_from(slot * 32).expect("fits");
            assert!(zones[&Zone::Prepares].len() <= largest, "a ring does not grow");
        }
    }
    // An operation whose slot is reused too early would be missing after a restart.
}

#[test]
fn restart_replays_the_log_after_the_checkpoint() {
    for replica_count in 1..=7 {
        let mut group = started(short_logs(replica_count));
        for round in 0..6_u64 {
            for _ in 0..21 {
                submit(&mut group, 1);
            }
            group.restart_all();
            submit(&mut group, 0);
            assert_eq!(group.answers.last(), Some(&(21 * (round + 1))));
        }
        assert!(converges(&mut group));
    }
    // Operations in both the checkpoint and the log are executed once. The sum would reveal a
    // repetition.
}

#[test]
fn long_absent_replica_fetches_a_checkpoint() {
    for replica_count in 3..=7 {
        for absent in 0..replica_count {
            let mut group = started(short_logs(replica_count));
            for _ in 0..20 {
                submit(&mut group, 1);
            }
            group.crash(absent);
            for _ in 0..200 {
                submit(&mut group, 1);
            }
            group.start(absent);
            for _ in 0..3 {
                submit(&mut group, 1);
            }
            assert_eq!(group.answers.last(), Some(&223));
            assert!(converges(&mut group));
            assert_eq!(size_at(&group, absent), 223);
            // The next start finds the fetched checkpoint on disk.
            group.crash(absent);
            group.start(absent);
            submit(&mut group, 1);
            assert!(converges(&mut group));
            assert_eq!(size_at(&group, absent), 224);
        }
    }
    // No log has the missed operations, so only a checkpoint helps.
}
