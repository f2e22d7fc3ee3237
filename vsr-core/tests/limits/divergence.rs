//! Replicas whose states differ, because the memory of one has failed.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Event, Halt, Zone};
use vsr_core::time::Duration;

use crate::world::World;

const DIVERGED: Option<Halt> = Some(Halt::Diverged);

/// A cluster under load, with a checkpoint every few milliseconds.
fn cluster(replica_count: u8) -> World {
    let mut configuration = Configuration::of(replica_count);
    configuration.slots = 64;
    configuration.checkpoint_interval = 16;
    let mut world = World::of(configuration);
    for _ in 0..3 {
        world.call().pause = Duration::from_ms(1);
    }
    world.run(Duration::from_ms(100));
    world
}

/// Whether clients get replies in the next 100 ms.
fn is_served(world: &mut World) -> bool {
    let answers = world.answer_count();
    world.run(Duration::from_ms(100));
    world.answer_count() > answers + 10
}

/// Stops the load, and compares the states of all replicas.
fn assert_equal_states(mut world: World) {
    world.is_load_on = false;
    assert!(world.run_until(Duration::from_ms(5_000), World::is_settled));
    for replica in 0..world.replicas.len() {
        assert_eq!(world.lost_at(replica), 0, "r{replica}");
        let texts = [replica, 0].map(|replica| &world.replica(replica).state_machine().text);
        assert!(texts[0] == texts[1], "r{replica} has another state than r0");
    }
}

#[test]
fn replica_with_a_wrong_state_halts_and_the_others_continue() {
    for replica_count in [3, 4] {
        for wrong in 0..usize::from(replica_count) {
            let mut world = cluster(replica_count);
            world.faulty[wrong].set(true);
            let halts = |world: &World| world.halts().iter().any(Option::is_some);
            assert!(world.run_until(Duration::from_ms(200), halts), "r{wrong}");
            let mut expected = vec![None; usize::from(replica_count)];
            expected[wrong] = DIVERGED;
            world.run(Duration::from_ms(1_000));
            assert_eq!(world.halts(), expected);
            assert!(is_served(&mut world));
            // Without its wrong checkpoint it takes the state of another replica.
            world.crash(wrong);
            world.disks[wrong].zones.remove(&Zone::Snapshots);
            world.start(wrong);
            world.run(Duration::from_ms(1_000));
            assert!(world.halts().iter().all(Option::is_none));
            assert_equal_states(world);
        }
    }
}

#[test]
fn replica_that_restarts_from_a_wrong_checkpoint_halts_again() {
    let mut world = cluster(3);
    world.faulty[2].set(true);
    assert!(world.run_until(Duration::from_ms(200), |world| world.halts()[2] == DIVERGED));
    world.is_load_on = false;
    world.run(Duration::from_ms(100));
    world.crash(2);
    world.start(2);
    world.is_load_on = true;
    world.call();
    assert!(world.run_until(Duration::from_ms(1_000), |world| world.halts()[2] == DIVERGED));
}

#[test]
fn clients_wait_while_two_replicas_differ_and_the_third_is_down() {
    for wrong in 0..2 {
        let mut world = cluster(3);
        world.crash(2);
        world.faulty[wrong].set(true);
        let is_noticed = |world: &World| {
            let differs =
                |event: &(usize, Event)| matches!(event.1, Event::CheckpointDiffers { .. });
            world.events.iter().any(differs)
        };
        assert!(world.run_until(Duration::from_ms(200), is_noticed));
        world.run(Duration::from_ms(10));
        assert!(!is_served(&mut world), "one of the two states is wrong");
        assert_eq!(world.halts(), [None; 3]);
        // The third replica shows which one.
        world.start(2);
        world.run(Duration::from_ms(2_000));
        let mut expected = [None; 3];
        expected[wrong] = DIVERGED;
        assert_eq!(world.halts(), expected);
        assert!(is_served(&mut world));
    }
}

#[test]
fn cluster_of_two_stops_if_its_states_differ() {
    let mut world = cluster(2);
    world.faulty[1].set(true);
    world.run(Duration::from_ms(1_000));
    assert_eq!(world.halts().iter().flatten().count(), 1);
    assert!(!is_served(&mut world));
    // An operator decides that r1 was wrong.
    world.crash(1);
    world.disks[1].zones.remove(&Zone::Snapshots);
    world.crash(0);
    world.start(0);
    world.start(1);
    world.run(Duration::from_ms(1_000));
    assert!(is_served(&mut world));
    assert_equal_states(world);
}
