#![no_main]
//! Recovery of a log from a disk with arbitrary corruption: the replica must not panic, and must
//! execute only requested operations.
//!
//! Three replicas execute about forty operations with checkpoints, so the log wraps around, and
//! stop at once. The input corrupts the disk of the first replica. Then the first and the second
//! replica start, while the third stays down. The second disk has every committed operation. So
//! both replicas must reach the complete state, unless the first one halts. If it does not know
//! what it has acknowledged, both need the third replica.

#[path = "../../vsr-core/tests/world.rs"]
#[expect(dead_code, reason = "the tests of the crate use the rest")]
mod world;

use std::sync::OnceLock;

use libfuzzer_sys::fuzz_target;
use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::io::Zone;
use world::{Disk, LONG, Notebook, SECTOR, World};

const OPERATIONS: u8 = 41;

const ZONES: [Zone; 4] = [Zone::Superblock, Zone::Headers, Zone::Prepares, Zone::Snapshots];

fn configuration() -> Configuration {
    let mut configuration = Configuration::of(3);
    configuration.pipeline_max = 4;
    configuration.slots = 32;
    configuration.checkpoint_interval = 8;
    configuration.snapshot_size_max = 1 << 16;
    configuration
}

fn operation(number: u8) -> Vec<u8> {
    vec![number; usize::from(number) * 40]
}

/// The disks after all replicas have stopped, and the executed operations.
fn image() -> &'static (Vec<Disk>, Vec<u8>) {
    static IMAGE: OnceLock<(Vec<Disk>, Vec<u8>)> = OnceLock::new();
    IMAGE.get_or_init(|| {
        let mut world = World::stopped(configuration());
        world.format_together();
        world.restart_all();
        for number in 1..=OPERATIONS {
            world.execute(&operation(number));
        }
        let all: Vec<u8> = (1..=OPERATIONS).flat_map(operation).collect();
        assert!(world.run_until(LONG, |world| {
            world.replicas.iter().flatten().all(|replica| replica.state_machine().text == all)
        }));
        (world.disks, all)
    })
}

/// Corrupts a disk according to the input, seven bytes at a time.
fn damage(disk: &mut Disk, input: &[u8]) {
    for words in input.chunks_exact(7).take(64) {
        let zone = ZONES[usize::from(words[1]) % ZONES.len()];
        let bytes = disk.zones.get_mut(&zone).expect("every zone was written");
        let place =
            |high: u8, low: u8, most: usize| (usize::from(high) << 8 | usize::from(low)) % most;
        let sectors = bytes.len().div_ceil(SECTOR);
        let sector = place(words[2], words[3], sectors);
        let start = sector * SECTOR;
        let end = (start + SECTOR).min(bytes.len());
        match words[0] % 6 {
            0 => bytes[start + place(words[4], words[5], end - start)] ^= words[6].max(1),
            1 => bytes[start..end].fill(0),
            2 => bytes[start..end].fill(words[6]),
            3 => {
                // Copies a sector to the place of another one.
                let other = place(words[4], words[5], sectors) * SECTOR;
                let size = (end - start).min(bytes.len() - other);
                bytes.copy_within(other..other + size, start);
            }
            4 => {
                let header = start + place(words[4], words[5], (end - start).div_ceil(256)) * 256;
                let other =
                    (start + usize::from(words[6]) * 256).min(bytes.len().saturating_sub(256));
                let size = 256.min(bytes.len() - header.max(other));
                bytes.copy_within(other..other + size, header);
            }
            _ => disk.unreadable.push((zone, sector)),
        }
    }
}

fuzz_target!(|input: &[u8]| {
    let (disks, all) = image();
    let mut disks = disks.clone();
    damage(&mut disks[0], input);
    let mut world = World::stopped(configuration());
    world.disks = disks;
    world.start(0);
    world.start(1);
    let holds_all = |replica: &Replica<Notebook>| replica.state_machine().text == *all;
    let halted =
        |world: &World| world.replicas[0].as_ref().is_some_and(|first| first.halted().is_some());
    let is_over = |world: &World| halted(world) || world.replicas.iter().flatten().all(holds_all);
    let mut came_back = world.run_until(LONG, is_over);
    if !came_back {
        world.start(2);
        came_back = world.run_until(LONG, is_over);
    }
    assert!(
        came_back,
        "neither halted nor recovered: {:?}",
        world.replicas[0].as_ref().map(Replica::status)
    );
    for replica in world.replicas.iter().flatten() {
        assert!(
            all.starts_with(&replica.state_machine().text),
            "executed an operation that was not requested"
        );
    }
});
