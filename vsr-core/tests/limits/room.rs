//! The maximum size of a checkpoint may change with each start.

use vsr_core::configuration::Configuration;
use vsr_core::io::Halt;
use vsr_core::time::Duration;

use crate::world::World;

const SMALL: u32 = 1 << 17;

fn configuration() -> Configuration {
    configuration_of(3)
}

fn configuration_of(replica_count: u8) -> Configuration {
    let mut configuration = Configuration::of(replica_count);
    configuration.slots = 64;
    configuration.checkpoint_interval = 8;
    configuration.snapshot_size_max = SMALL;
    configuration
}

/// A cluster whose state exceeds the limit, so that all replicas have halted.
fn outgrown() -> World {
    let mut world = World::of(configuration());
    world.call().size = 4_000;
    let is_full = |world: &World| world.halts().iter().filter(|halt| halt.is_some()).count() >= 2;
    assert!(world.run_until(Duration::from_ms(5_000), is_full));
    world.run(Duration::from_ms(100));
    assert!(world.halts().iter().flatten().all(|halt| *halt == Halt::OutOfSpace));
    world
}

#[test]
fn cluster_that_ran_out_of_space_continues_with_a_larger_limit() {
    let mut world = outgrown();
    let before = world.answer_count();
    for (round, size) in [SMALL * 3 / 2, SMALL * 5 / 2, SMALL * 8].into_iter().enumerate() {
        let mut more = configuration();
        more.snapshot_size_max = size;
        (0..3).for_each(|replica| world.restart_with(replica, more));
        let answers = world.answer_count();
        let grows = |world: &World| world.answer_count() > answers + 8;
        assert!(world.run_until(Duration::from_ms(5_000), grows), "round {round}");
        let is_full = |world: &World| world.halts().iter().filter(|it| it.is_some()).count() >= 2;
        if round < 2 {
            assert!(world.run_until(Duration::from_ms(5_000), is_full), "round {round}");
            world.run(Duration::from_ms(100));
        }
    }
    world.is_load_on = false;
    assert!(world.run_until(Duration::from_ms(5_000), World::is_settled));
    assert!(world.answer_count() > before);
    for replica in 0..3 {
        assert_eq!(world.lost_at(replica), 0, "r{replica}");
    }
}

#[test]
fn crash_while_a_larger_checkpoint_is_written_keeps_the_last_one() {
    let mut world = World::of(configuration_of(1));
    world.call().size = 4_000;
    let is_full = |world: &World| world.halts() == [Some(Halt::OutOfSpace)];
    assert!(world.run_until(Duration::from_ms(5_000), is_full));
    let mut more = configuration_of(1);
    more.snapshot_size_max = SMALL * 2;
    let (disks, answers) = (world.disks.clone(), world.answer_count());
    for moment in 0..100 {
        world.crash(0);
        world.disks.clone_from(&disks);
        world.parcels.clear();
        world.callers[0].answered.truncate(answers);
        world.restart_with(0, more);
        world.run(Duration::from_us(50 * moment));
        world.crash(0);
        world.start(0);
        let is_back = |world: &World| world.lost_at(0) == 0;
        assert!(world.run_until(Duration::from_ms(100), is_back), "moment {moment}");
        assert_eq!(world.halts(), [None], "moment {moment}");
    }
}

#[test]
fn limit_may_shrink_while_the_checkpoint_fits() {
    let mut large = configuration();
    large.snapshot_size_max = SMALL * 8;
    let mut world = World::of(large);
    world.call().size = 500;
    for round in 0..4 {
        world.run(Duration::from_ms(50));
        let configuration = if round % 2 == 0 { configuration() } else { large };
        for replica in 0..3 {
            world.restart_with(replica, configuration);
            world.run(Duration::from_ms(7));
        }
    }
    world.is_load_on = false;
    assert!(world.run_until(Duration::from_ms(5_000), World::is_settled));
    assert_eq!(world.halts(), [None; 3]);
    for replica in 0..3 {
        assert_eq!(world.lost_at(replica), 0, "r{replica}");
    }
    for replica in 0..3 {
        world.crash(replica);
        world.start(replica);
    }
    let is_back = |world: &World| (0..3).all(|replica| world.lost_at(replica) == 0);
    assert!(world.run_until(Duration::from_ms(5_000), is_back));
}

#[test]
fn replica_with_a_limit_below_its_checkpoint_halts() {
    let mut large = configuration();
    large.snapshot_size_max = SMALL * 8;
    let mut world = World::of(large);
    world.call().size = 4_000;
    assert!(world.run_until(Duration::from_ms(5_000), |world| world.answer_count() > 60));
    world.restart_with(1, configuration());
    world.run(Duration::from_ms(100));
    assert_eq!(world.halts(), [None, Some(Halt::OutOfSpace), None]);
    world.restart_with(1, large);
    world.is_load_on = false;
    let is_back = |world: &World| world.lost_at(1) == 0 && world.is_settled();
    assert!(world.run_until(Duration::from_ms(5_000), is_back));
    assert_eq!(world.halts(), [None; 3]);
}
