//! Repair of disks that were corrupted while all replicas were down.

use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::header::HEADER_SIZE;
use vsr_core::io::{Halt, Status, Zone};

use crate::world::{Disk, LONG, Notebook, SECTOR, World};

/// The registration comes first, so the last operation is 22. It is six after a checkpoint, and the
/// log has not wrapped around.
const OPERATIONS: u8 = 21;

/// The last operation.
const HEAD: usize = OPERATIONS as usize + 1;

fn configuration(replica_count: u8) -> Configuration {
    let mut configuration = Configuration::of(replica_count);
    configuration.pipeline_max = 4;
    configuration.slots = 32;
    configuration.checkpoint_interval = 8;
    configuration.snapshot_size_max = 1 << 16;
    configuration
}

/// The first `count` operations in order.
fn text(count: u8) -> Vec<u8> {
    (1..=count).flat_map(|number| vec![number; usize::from(number)]).collect()
}

/// The disks after all replicas have executed everything and stopped.
fn stopped(replica_count: u8) -> Vec<Disk> {
    let mut world = World::stopped(configuration(replica_count));
    world.format_together();
    world.restart_all();
    for number in 1..=OPERATIONS {
        world.execute(&vec![number; usize::from(number)]);
    }
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    world.disks
}

fn is_back(replica: &Replica<Notebook>, count: u8) -> bool {
    replica.state_machine().text == text(count)
}

/// Whether every started replica has executed exactly the first `count` operations.
fn all_hold(world: &World, count: u8) -> bool {
    world.replicas.iter().flatten().all(|replica| is_back(replica, count))
}

/// Fills a part of a zone with a byte. 0 means that it was never written.
fn fill(disk: &mut Disk, zone: Zone, range: std::ops::Range<usize>, byte: u8) {
    let zone = disk.zones.get_mut(&zone).expect("it was written");
    zone.resize(zone.len().max(range.end), 0);
    zone[range].fill(byte);
}

/// The offset of the entry or the redundant header at `op`.
fn slot(zone: Zone, op: usize) -> std::ops::Range<usize> {
    let size = match zone {
        Zone::Headers => HEADER_SIZE,
        Zone::Prepares | Zone::Superblock | Zone::Snapshots => {
            usize::try_from(configuration(3).prepare_slot_size()).expect("a few sectors")
        }
    };
    op * size..(op + 1) * size
}

fn corrupt(disk: &mut Disk, zone: Zone, op: usize) {
    fill(disk, zone, slot(zone, op), 0xaa);
}

/// Removes all traces of the entry.
fn erase(disk: &mut Disk, op: usize) {
    for zone in [Zone::Prepares, Zone::Headers] {
        fill(disk, zone, slot(zone, op), 0);
    }
}

/// Whether a replica leads a view.
fn leads(world: &World) -> bool {
    world.replicas.iter().flatten().any(Replica::is_primary)
}

fn start(disks: Vec<Disk>, replicas: &[usize]) -> World {
    let mut world = World::stopped(configuration(u8::try_from(disks.len()).expect("a few")));
    world.disks = disks;
    replicas.iter().for_each(|replica| world.start(*replica));
    world
}

#[test]
fn corrupt_entries_are_repaired_from_peers() {
    let mut disks = stopped(3);
    for op in 17..=HEAD {
        corrupt(&mut disks[op % 3], Zone::Prepares, op);
        corrupt(&mut disks[(op + 1) % 3], Zone::Headers, op);
    }
    let mut world = start(disks, &[0, 1, 2]);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    assert!(world.run_until(LONG, leads));
    // The repaired entries are also on the disks.
    for (op, disk) in (17..=HEAD).flat_map(|op| world.disks.iter().map(move |disk| (op, disk))) {
        for zone in [Zone::Prepares, Zone::Headers] {
            assert_ne!(disk.zones[&zone][slot(zone, op).start], 0xaa, "{zone:?} {op}");
        }
    }
    // Entries that were repaired only in memory would be lost at the next start.
}

/// r0 has lost the bytes of the last operation, and r1 never had it. r2 has it and is down.
#[test]
fn new_primary_waits_for_an_acknowledged_entry_that_no_peer_can_send() {
    let mut disks = stopped(3);
    corrupt(&mut disks[0], Zone::Prepares, HEAD);
    erase(&mut disks[1], HEAD);
    let mut world = start(disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads), "one nack is not enough to truncate the entry");
    world.start(2);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    // Treating a corrupt entry like a torn one would lose an acknowledged operation.
}

#[test]
fn entry_with_a_nack_quorum_is_truncated() {
    let mut disks = stopped(3);
    corrupt(&mut disks[0], Zone::Prepares, HEAD);
    erase(&mut disks[1], HEAD);
    erase(&mut disks[2], HEAD);
    let mut world = start(disks, &[0, 1, 2]);
    assert!(world.run_until(LONG, |world| {
        all_hold(world, OPERATIONS - 1) && world.replicas.iter().flatten().any(Replica::is_primary)
    }));
    // No replica has the entry, so waiting for it would stop the cluster forever.
}

/// The last operation of r0 is corrupt in both rings, so r0 does not know that it acknowledged it.
#[test]
fn replica_with_an_unknown_log_end_sends_no_nacks() {
    let mut disks = stopped(3);
    corrupt(&mut disks[0], Zone::Prepares, HEAD);
    corrupt(&mut disks[0], Zone::Headers, HEAD);
    erase(&mut disks[1], HEAD);
    let mut world = start(disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads), "a promise with an unknown log end is not a nack");
    world.start(2);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    assert!(world.run_until(LONG, leads));
}

/// Like above, but all replicas lose power after both have promised another view. The next start
/// does not examine the rings after the log, so the promise must contain the uncertainty.
#[test]
fn replica_with_an_unknown_log_end_sends_no_nacks_after_a_restart() {
    let mut disks = stopped(3);
    corrupt(&mut disks[0], Zone::Prepares, HEAD);
    corrupt(&mut disks[0], Zone::Headers, HEAD);
    erase(&mut disks[1], HEAD);
    let mut world = start(disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads));
    let mut world = start(world.disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads), "a promise with an unknown log end is not a nack");
    world.start(2);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    assert!(world.run_until(LONG, leads));
    // Otherwise the uncertainty would become a nack at the next start.
}

/// A backup makes no promise when it starts, so only its rings can show the next start that the end
/// of its log is unknown.
#[test]
fn backup_with_an_unknown_log_end_keeps_the_evidence() {
    let mut disks = stopped(3);
    corrupt(&mut disks[1], Zone::Prepares, HEAD);
    corrupt(&mut disks[1], Zone::Headers, HEAD);
    erase(&mut disks[0], HEAD);
    let mut world = start(disks, &[1]);
    let has_started = |it: &Replica<Notebook>| it.status() != Status::Recovering;
    assert!(world.run_until(LONG, |world| world.replicas.iter().flatten().all(has_started)));
    let mut world = start(world.disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads), "a promise with an unknown log end is not a nack");
    world.start(2);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
}

#[test]
fn corrupt_checkpoint_is_fetched_and_the_log_is_kept() {
    for is_unreadable in [false, true] {
        let mut disks = stopped(3);
        let zone = Zone::Snapshots;
        if is_unreadable {
            let sectors = disks[0].zones[&zone].len().div_ceil(SECTOR);
            disks[0].unreadable.extend((0..sectors).map(|sector| (zone, sector)));
        } else {
            let size = disks[0].zones[&zone].len();
            fill(&mut disks[0], zone, 0..size, 0xaa);
        }
        // No other replica has the last operation.
        erase(&mut disks[1], HEAD);
        let mut world = start(disks, &[0, 1]);
        assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
    }
}

#[test]
fn unreadable_sectors_are_repaired_like_corrupt_ones() {
    let mut disks = stopped(3);
    let all = |disk: &Disk, zone: Zone| disk.zones[&zone].len().div_ceil(SECTOR);
    for copy in 0..3 {
        disks[0].unreadable.push((Zone::Superblock, copy));
    }
    let sectors = all(&disks[0], Zone::Headers);
    disks[0].unreadable.extend((0..sectors).map(|sector| (Zone::Headers, sector)));
    let sectors = all(&disks[1], Zone::Prepares);
    disks[1].unreadable.extend((2 * 17..sectors).map(|sector| (Zone::Prepares, sector)));
    let mut world = start(disks, &[0, 1, 2]);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS)));
}

#[test]
fn replica_with_a_wiped_disk_halts_and_does_not_vote() {
    let mut disks = stopped(3);
    disks[0] = Disk::default();
    let mut world = start(disks, &[0, 1]);
    assert!(!world.run_until(LONG, leads), "with its vote there would be a quorum");
    let halted = world.replicas[0].as_ref().and_then(Replica::halted);
    assert_eq!(halted, Some(Halt::DiskLost));
    world.start(2);
    assert!(world.run_until(LONG, |world| {
        world.replicas[1..].iter().flatten().all(|replica| is_back(replica, OPERATIONS))
    }));
    assert!(world.run_until(LONG, leads));
    // The replica does not know what it acknowledged. With an empty log it would send nacks for
    // everything.
}

#[test]
fn replica_whose_reads_keep_failing_halts_and_keeps_its_disk() {
    let mut disks = stopped(3);
    disks[0].failing = 0..u32::MAX;
    let mut world = start(disks, &[0, 1]);
    let halted = |world: &World| world.replicas[0].as_ref().and_then(Replica::halted);
    assert!(world.run_until(LONG, |world| halted(world).is_some()));
    assert_eq!(halted(&world), Some(Halt::DiskFailed));
    assert!(!leads(&world), "with its vote there would be a quorum");
    world.disks[0].failing = 0..0;
    let mut world = start(world.disks, &[0, 1]);
    assert!(world.run_until(LONG, |world| all_hold(world, OPERATIONS) && leads(world)));
    // The halt must not look like a lost disk, because an operator would replace it.
}

/// All replicas start at the same time, and the same reads of each disk fail.
#[test]
fn failed_reads_lose_nothing() {
    let disks = stopped(3);
    for (first, count) in (1..60).flat_map(|first| [1, 7, 40].map(|count| (first, count))) {
        let mut disks = disks.clone();
        disks.iter_mut().for_each(|disk| disk.failing = first..first + count);
        let mut world = start(disks, &[0, 1, 2]);
        let is_back = world.run_until(LONG, |world| all_hold(world, OPERATIONS) && leads(world));
        assert!(is_back, "{count} reads from the {first}th on");
    }
    // If replicas took the bytes for corrupt, each would wait for the others to send them.
}

#[test]
fn single_replica_halts_if_it_has_lost_an_entry() {
    for (zones, halt) in [
        (&[(Zone::Prepares, HEAD)][..], Halt::LogDamaged),
        (&[(Zone::Prepares, HEAD), (Zone::Headers, HEAD)], Halt::LogDamaged),
        (&[(Zone::Prepares, 18)], Halt::LogDamaged),
        (&[(Zone::Snapshots, 0)], Halt::CheckpointDamaged),
    ] {
        let mut disks = stopped(1);
        for (zone, op) in zones {
            if *zone == Zone::Snapshots {
                let size = disks[0].zones[zone].len();
                fill(&mut disks[0], *zone, 0..size, 0xaa);
            } else {
                corrupt(&mut disks[0], *zone, *op);
            }
        }
        let mut world = start(disks, &[0]);
        assert!(world.run_until(LONG, |world| {
            world.replicas[0].as_ref().is_some_and(|only| only.halted() == Some(halt))
        }));
    }
}
