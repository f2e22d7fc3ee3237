//! The limit of sessions: which session is evicted, and that all replicas agree on it.

use vsr_core::configuration::Configuration;
use vsr_core::time::Duration;

use crate::world::World;

fn configuration(clients_max: u32) -> Configuration {
    let mut configuration = Configuration::of(3);
    configuration.slots = 64;
    configuration.checkpoint_interval = 8;
    configuration.clients_max = clients_max;
    configuration
}

#[test]
fn rolling_restart_that_raises_the_limit_of_sessions_loses_nothing() {
    let mut world = World::of(configuration(4));
    for _ in 0..3 {
        world.call();
    }
    world.run(Duration::from_ms(100));
    for replica in [2, 1, 0] {
        world.restart_with(replica, configuration(64));
        // More clients than the old limit has room for, while the limits differ.
        for _ in 0..3 {
            world.call();
        }
        world.run(Duration::from_ms(2_000));
    }
    world.is_load_on = false;
    assert!(world.run_until(Duration::from_ms(5_000), World::is_settled));
    assert_eq!(world.halts(), [None; 3]);
    for replica in 0..3 {
        assert_eq!(world.lost_at(replica), 0, "r{replica}");
        assert!(
            world.replica(replica).state_machine().text == world.replica(0).state_machine().text
        );
    }
    // The new limit applies: all clients are served.
    assert!(world.callers.iter().all(|caller| !caller.answered.is_empty()));
}

#[test]
fn limit_of_sessions_may_be_lowered() {
    let mut world = World::of(configuration(64));
    for _ in 0..12 {
        world.call();
    }
    world.run(Duration::from_ms(100));
    for replica in 0..3 {
        world.restart_with(replica, configuration(4));
        world.call();
        world.run(Duration::from_ms(1_000));
    }
    world.is_load_on = false;
    assert!(world.run_until(Duration::from_ms(5_000), World::is_settled));
    assert_eq!(world.halts(), [None; 3]);
    for replica in 0..3 {
        assert_eq!(world.lost_at(replica), 0, "r{replica}");
    }
}

#[test]
fn busy_clients_keep_their_sessions() {
    let mut world = World::of(configuration(8));
    for _ in 0..12 {
        world.call();
    }
    world.run(Duration::from_ms(5_000));
    let cut_off: u32 = world.callers.iter().map(|caller| caller.cut_off).sum();
    assert_eq!(cut_off, 0, "sessions in use were evicted");
    let served = world.callers.iter().filter(|caller| caller.answered.len() > 100).count();
    assert_eq!(served, 8);
    // Clients that stop make room for those that wait.
    for caller in world.callers.iter_mut().filter(|caller| !caller.answered.is_empty()) {
        caller.pause = Duration::from_ms(3_600_000);
    }
    world.run(Duration::from_ms(5_000));
    assert!(world.callers.iter().all(|caller| !caller.answered.is_empty()));
}

#[test]
fn evicts_the_idlest_session_not_the_oldest() {
    let mut world = World::of(configuration(4));
    world.call();
    world.run(Duration::from_ms(20));
    for _ in 0..3 {
        world.call().pause = Duration::from_ms(3_600_000);
    }
    world.run(Duration::from_ms(3_000));
    world.call();
    world.run(Duration::from_ms(3_000));
    assert_eq!(world.callers[0].cut_off, 0, "the oldest session is the busiest");
    assert!(world.callers[4].answered.len() > 100);
}
