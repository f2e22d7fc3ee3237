//! Formatting a disk, and refusing to format one that is in use.

use vsr_core::FormatError;
use vsr_core::configuration::Configuration;
use vsr_core::io::{Effects, Zone};
use vsr_core::number::ReplicaIndex;
use vsr_core::time::Duration;

use crate::world::World;

#[test]
fn disk_of_a_replica_that_was_started_is_not_formatted() {
    let mut world = World::of(Configuration::of(3));
    world.call();
    assert!(world.run_until(Duration::from_ms(1_000), |world| world.answer_count() > 0));
    world.crash(1);
    let mut effects = Effects::new();
    let in_use = Err(FormatError::InUse(ReplicaIndex::new(1)));
    assert_eq!(world.format(1, &mut effects), in_use);
    // Any single copy of the superblock shows that the disk is in use.
    let disk = world.disks[1].clone();
    for copy in 0..4 {
        let zone = world.disks[1].zones.get_mut(&Zone::Superblock).expect("it was written");
        let size = zone.len().next_multiple_of(4096) / 4;
        zone[..copy * size].fill(0);
        zone.truncate((copy + 1) * size);
        assert_eq!(world.format(1, &mut effects), in_use, "copy {copy}");
        world.disks[1].clone_from(&disk);
    }
    // If its superblock is lost, its log shows that it was in use.
    world.disks[1].zones.remove(&Zone::Superblock);
    assert_eq!(world.format(1, &mut effects), Err(FormatError::NotBlank));
    world.disks[1].clone_from(&disk);
    // With another pipeline the copies would be at other places.
    world.configurations[1].pipeline_max = 64;
    assert!(world.format(1, &mut effects).is_err());
    assert!(effects.as_slice().is_empty(), "nothing is written");
}

#[test]
fn disk_that_was_never_started_may_be_formatted_again() {
    let mut world = World::of(Configuration::of(3));
    let mut effects = Effects::new();
    (0..3).for_each(|replica| world.crash(replica));
    for replica in 0..3 {
        world.disks[replica].zones.clear();
        assert_eq!(world.format(replica, &mut effects), Ok(()));
        world.carry_out(replica, &mut effects);
        assert_eq!(world.format(replica, &mut effects), Ok(()));
        world.carry_out(replica, &mut effects);
        world.start(replica);
    }
    world.call();
    assert!(world.run_until(Duration::from_ms(1_000), |world| world.answer_count() > 0));
}
