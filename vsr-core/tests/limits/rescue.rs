//! A new cluster with the data of a single disk, after all others were lost.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Effects, Halt, ReadError, Zone};
use vsr_core::number::{DiskId, ReplicaIndex};
use vsr_core::{Inherited, Salvaged};

use crate::world::{Notebook, SECOND, World};

/// A cluster of three, in which r0 and r1 have operations that r2 lacks.
fn working() -> World {
    let mut configuration = Configuration::of(3);
    configuration.checkpoint_interval = 16;
    let mut world = World::of(configuration);
    world.call();
    world.grow();
    world.crash(2);
    world.grow();
    (0..2).for_each(|replica| world.crash(replica));
    world
}

/// Takes the state from the disk of `survivor`. `fails` gets the number of each read.
fn salvage(
    world: &World,
    survivor: usize,
    mut fails: impl FnMut(u32) -> bool,
) -> Result<Salvaged<Notebook>, Halt> {
    let (disk, me) =
        (&world.disks[survivor], ReplicaIndex::new(u8::try_from(survivor).expect("small")));
    let mut count = 0;
    let read = |zone, offset, bytes: &mut [u8]| {
        count += 1;
        if fails(count) {
            return Err(ReadError::Failed);
        }
        let zone = disk
            .zones
            .get(&zone)
            .into_iter()
            .flatten()
            .skip(usize::try_from(offset).expect("fits"));
        bytes.iter_mut().zip(zone).for_each(|(to, from)| *to = *from);
        Ok(())
    };
    vsr_core::salvage(&world.configurations[0], me, Notebook::default(), read)
}

/// Begins a new cluster with the data of `survivor`. Formats new disks for the others. Returns the
/// new cluster, and the number of answered operations that the survivor lacked.
fn rescue(world: &mut World, survivor: usize) -> (World, usize) {
    let mut salvaged = salvage(world, survivor, |_| false).expect("the disk is intact");
    assert!(salvaged.is_member);
    assert_eq!(salvaged.last.op, salvaged.acknowledged);

    let configuration = world.configurations[0];
    let mut new = World::of(configuration);
    new.callers.append(&mut world.callers);
    for replica in 0..3 {
        new.crash(replica);
        new.disks[replica].zones.clear();
        let me = ReplicaIndex::new(u8::try_from(replica).expect("small"));
        let disk = DiskId::new(1_000 + replica as u64);
        let mut effects = Effects::new();
        let formatted = if replica == survivor {
            let (last, service) = (salvaged.last, &mut salvaged.service);
            let state = Inherited { service, last, replaces: true };
            vsr_core::format_restored(&configuration, (me, disk), state, &[], &[], &mut effects)
        } else {
            vsr_core::format_replacement(&configuration, me, disk, &[], &[], &mut effects)
        };
        formatted.expect("a new disk is blank");
        new.carry_out(replica, &mut effects);
    }
    new.parcels.clear();
    new.start(survivor);
    assert!(new.run_until(SECOND, |world| world.replica(survivor).is_primary()));
    let lost = new.lost_at(survivor);
    // The clients of the old cluster are gone with it.
    let answered = new.callers.pop().expect("there is one").answered;
    let caller = new.call();
    (caller.name, caller.answered) = (9, answered);
    (new, lost)
}

#[test]
fn every_survivor_keeps_what_it_had() {
    for survivor in 0..3 {
        let (mut world, lost) = rescue(&mut working(), survivor);
        assert_eq!(lost > 0, survivor == 2, "r{survivor} lacks {lost} operations");
        // The others join. A client needs them to learn the name of the cluster.
        (0..3).filter(|it| *it != survivor).for_each(|replica| world.start(replica));
        world.grow();
        assert!(world.run_until(SECOND, |world| (0..3).all(|it| world.replica(it).votes())));
        world.grow();
        world.is_load_on = false;
        assert!(world.run_until(SECOND, World::is_settled));
        for replica in 0..3 {
            assert_eq!(world.lost_at(replica), lost, "r{replica}");
        }
    }
}

#[test]
fn failed_reads_are_repeated() {
    let world = working();
    let intact = salvage(&world, 0, |_| false).expect("the disk is intact");
    let repeated = salvage(&world, 0, |read| read % 3 != 0).expect("all reads end");
    assert_eq!(repeated.service.text, intact.service.text);
    assert_eq!(salvage(&world, 0, |_| true).err(), Some(Halt::DiskFailed));
}

/// Such a replica cannot start, because no peer can repair the entry.
#[test]
fn sole_member_keeps_the_entries_before_a_corrupt_one() {
    let configuration = Configuration::of(1);
    let mut world = World::of(configuration);
    (0..6).for_each(|_| world.execute(b"12345678"));
    let last = world.replica(0).op();
    world.crash(0);
    let corrupt = last.minus(2);
    let slot = usize::try_from(corrupt.get() * configuration.prepare_slot_size()).expect("small");
    world.disks[0].zones.get_mut(&Zone::Prepares).expect("it has entries")[slot] ^= 1;

    let salvaged = salvage(&world, 0, |_| false).expect("the first entries are intact");
    assert_eq!((salvaged.last.op, salvaged.acknowledged), (corrupt.minus(1), last));
    assert_eq!(salvaged.service.text, b"12345678".repeat(3));
    assert!(salvaged.is_member);

    world.start(0);
    world.run(SECOND);
    assert_eq!(world.halts(), [Some(Halt::LogDamaged)]);
}

#[test]
fn sole_member_without_its_checkpoint_has_no_state() {
    let mut configuration = Configuration::of(1);
    configuration.checkpoint_interval = 16;
    let mut world = World::of(configuration);
    (0..20).for_each(|_| world.execute(b"12345678"));
    world.run(SECOND);
    world.crash(0);
    world.disks[0].zones.remove(&Zone::Snapshots);
    assert_eq!(salvage(&world, 0, |_| false).err(), Some(Halt::CheckpointDamaged));
}

/// The two old disks are a majority of the old cluster, and none of the new one.
#[test]
fn disks_of_the_old_cluster_count_for_nothing() {
    let (mut new, _) = rescue(&mut working(), 0);
    let answers = new.answer_count();
    new.run(SECOND);
    assert!(new.replica(0).is_primary());
    assert_eq!(new.answer_count(), answers);
}
