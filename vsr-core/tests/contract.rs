//! These tests show the contract of `step`. The simulator tests faults and schedules.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Status, Zone};

use crate::world::{LONG, World};

/// A log of 32 operations, with a checkpoint after every eighth.
fn short_logs(replica_count: u8) -> Configuration {
    let mut changed = Configuration::of(replica_count);
    changed.slots = 32;
    changed.checkpoint_interval = 8;
    changed
}

/// The number of bytes that a replica has executed.
fn size_at(world: &World, replica: usize) -> usize {
    world.replica(replica).state_machine().text.len()
}

fn converges(world: &mut World) -> bool {
    world.run_until(LONG, |world| {
        let replicas = world.replicas.iter().flatten();
        let mut states: Vec<_> =
            replicas.map(|it| (it.status(), it.view(), it.op(), it.commit())).collect();
        states.dedup();
        states.len() == 1 && states[0].0 == Status::Normal && states[0].2 == states[0].3
    })
}

#[test]
fn clusters_of_every_size_answer_requests() {
    for replica_count in 1..=7 {
        let mut world = World::of(Configuration::of(replica_count));
        world.execute(&[0; 10]);
        world.execute(&[0; 5]);
        assert_eq!(world.answers, [10, 15]);
        assert!(converges(&mut world));
    }
    // Wrong quorum sizes stop clusters of even size first.
}

#[test]
fn crashed_primary_is_replaced_and_rejoins_as_a_backup() {
    for replica_count in 3..=7 {
        let mut world = World::of(Configuration::of(replica_count));
        world.execute(&[0; 10]);
        let old = world.primary().expect("it answered");
        world.crash(old);
        world.execute(&[0; 5]);
        let new = world.primary().expect("it answered");
        assert_ne!(old, new);
        world.start(old);
        world.execute(&[0; 1]);
        assert_eq!(world.answers, [10, 15, 16]);
        assert!(converges(&mut world));
        assert_eq!(size_at(&world, old), 16);
    }
    // The sum reveals a request that a view change lost or repeated.
}

#[test]
fn answered_operations_survive_a_restart_of_all_replicas() {
    for replica_count in 1..=7 {
        let mut world = World::of(Configuration::of(replica_count));
        for size in 1..30 {
            world.execute(&vec![0; size]);
        }
        world.restart_all();
        world.execute(&[0; 0]);
        assert_eq!(world.answers.last(), Some(&435));
        assert!(converges(&mut world));
    }
    // No replica has the state in memory, so it must come from the disks.
}

#[test]
fn log_slots_are_reused() {
    for replica_count in 1..=7 {
        let mut world = World::of(short_logs(replica_count));
        for _ in 0..320 {
            world.execute(&[0; 1]);
        }
        assert_eq!(world.answers.last(), Some(&320));
        assert!(converges(&mut world));
        for replica in world.configurations[0].replicas() {
            let zones = &world.disks[replica.index()].zones;
            let slot = world.configurations[0].prepare_slot_size();
            let largest = usize::try_from(slot * 32).expect("fits");
            assert!(zones[&Zone::Prepares].len() <= largest, "a ring does not grow");
        }
    }
    // An operation whose slot is reused too early would be missing after a restart.
}

#[test]
fn restart_replays_the_log_after_the_checkpoint() {
    for replica_count in 1..=7 {
        let mut world = World::of(short_logs(replica_count));
        for round in 0..6_u64 {
            for _ in 0..21 {
                world.execute(&[0; 1]);
            }
            world.restart_all();
            world.execute(&[0; 0]);
            assert_eq!(world.answers.last(), Some(&(21 * (round + 1))));
        }
        assert!(converges(&mut world));
    }
    // Operations in both the checkpoint and the log are executed once. The sum would reveal a
    // repetition.
}

#[test]
fn long_absent_replica_fetches_a_checkpoint() {
    for replica_count in 3..=7 {
        for absent in 0..replica_count.into() {
            let mut world = World::of(short_logs(replica_count));
            for _ in 0..20 {
                world.execute(&[0; 1]);
            }
            world.crash(absent);
            for _ in 0..200 {
                world.execute(&[0; 1]);
            }
            world.start(absent);
            for _ in 0..3 {
                world.execute(&[0; 1]);
            }
            assert_eq!(world.answers.last(), Some(&223));
            assert!(converges(&mut world));
            assert_eq!(size_at(&world, absent), 223);
            // The next start finds the fetched checkpoint on disk.
            world.crash(absent);
            world.start(absent);
            world.execute(&[0; 1]);
            assert!(converges(&mut world));
            assert_eq!(size_at(&world, absent), 224);
        }
    }
    // No log has the missed operations, so only a checkpoint helps.
}
