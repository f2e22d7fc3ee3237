//! Every accepted configuration works, also at its limits.

use vsr_core::configuration::{Configuration, PIPELINE_MAX, SNAPSHOT_SIZE_MIN};
use vsr_core::io::Halt;
use vsr_core::time::Duration;

use crate::world::World;

fn with(replica_count: u8, change: impl FnOnce(&mut Configuration)) -> Configuration {
    let mut configuration = Configuration::of(replica_count);
    change(&mut configuration);
    configuration
}

#[test]
fn every_accepted_configuration_answers_requests() {
    let configurations = [
        with(1, |it| (it.slots, it.checkpoint_interval, it.pipeline_max) = (4, 1, 1)),
        with(3, |it| (it.slots, it.checkpoint_interval, it.pipeline_max) = (4, 1, 1)),
        with(2, |it| (it.slots, it.checkpoint_interval, it.pipeline_max) = (256, 3, PIPELINE_MAX)),
        with(3, |it| (it.clients_max, it.queue_max) = (1, 0)),
        with(3, |it| (it.pipeline_max, it.queue_max) = (1, 0)),
        with(3, |it| (it.pipeline_max, it.queue_max) = (2, u32::MAX)),
        with(3, |it| it.body_size_max = 8),
        with(3, |it| it.body_size_max = 1 << 16),
        with(3, |it| (it.snapshot_size_max, it.clients_max) = (SNAPSHOT_SIZE_MIN, 50)),
        with(3, |it| {
            let long = Duration::from_ns(u64::MAX);
            (it.timeouts.abandon_view_change, it.timeouts.retry_request) = (long, long);
        }),
    ];
    for configuration in configurations {
        assert_eq!(configuration.validate(), Ok(()));
        let mut world = World::of(configuration);
        // A client that never repeats its request must not ask before the cluster is founded.
        world.run(Duration::from_ms(100));
        world.call();
        if configuration.clients_max > 1 {
            world.call();
        }
        let enough = if configuration.snapshot_size_max == SNAPSHOT_SIZE_MIN { 100 } else { 300 };
        let is_enough = |world: &World| world.answer_count() >= enough;
        assert!(world.run_until(Duration::from_ms(20_000), is_enough), "{configuration:?}");
    }
}

#[test]
fn replica_that_was_formatted_differently_takes_no_part() {
    let usual = Configuration::of(3);
    let others = [
        with(3, |it| it.pipeline_max = 64),
        with(3, |it| it.checkpoint_interval = 100),
        with(3, |it| it.slots = 2048),
        with(5, |_| {}),
    ];
    for other in others {
        let mut world = World::new(vec![usual, usual, other]);
        world.call();
        world.run(Duration::from_ms(1_000));
        assert!(world.answer_count() > 100, "two of three agree");
        assert_eq!((world.replica(2).op(), world.replica(2).view()), Default::default());
    }
}

#[test]
fn values_fixed_at_formatting_are_named_when_they_differ() {
    let usual = Configuration::of(3);
    let changes = [
        (with(5, |_| {}), Halt::ReplicaCountDiffers),
        (with(3, |it| it.slots *= 2), Halt::SlotsDiffer),
        (with(3, |it| it.body_size_max += 1), Halt::BodySizeDiffers),
        (with(3, |it| it.pipeline_max += 1), Halt::PipelineDiffers),
        (with(3, |it| it.checkpoint_interval -= 1), Halt::CheckpointIntervalDiffers),
    ];
    let mut world = World::of(usual);
    world.call();
    for (other, halt) in changes {
        world.restart_with(1, other);
        world.run(Duration::from_ms(50));
        assert_eq!(world.halts(), [None, Some(halt), None]);
    }
    world.restart_with(1, usual);
    world.run(Duration::from_ms(500));
    assert_eq!(world.halts(), [None; 3], "nothing was changed on the disk");
}
