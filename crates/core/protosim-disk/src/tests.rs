//! Tests of the sector disk without the engine: they start and finish requests by hand, and check
//! the bytes after crashes, hangs and faults.

use protosim_engine::engine::disk::{Corruption, CorruptionTarget, DiskIncidentKind, Disks as _};
use protosim_engine::engine::node::Incarnation;
use protosim_engine::engine::process::{DiskError, Token};

use super::*;

const NODE: NodeIndex = NodeIndex::new(0);
const ZONE: Zone = Zone(1);

fn disk(seed: u64, rates: DiskRates) -> Disk {
    Disk::new(Seed::new(seed), 2, 2, rates)
}

fn write(offset: u64, bytes: Vec<u8>) -> Write {
    Write {
        node: NODE,
        incarnation: Incarnation::FIRST,
        token: Token(0),
        zone: ZONE,
        offset,
        bytes,
        started: Time::ZERO,
        nth: 0,
    }
}

fn contents(disk: &Disk, offset: u64, size: usize) -> Vec<u8> {
    let mut bytes = vec![7; size];
    disk.read(NODE, ZONE, offset, &mut bytes);
    bytes
}

#[test]
fn write_becomes_visible_at_its_completion() {
    let mut disk = disk(1, DiskRates::default());
    let (slot, _) = disk.start_write(write(4_000, vec![1; 5_000]));
    assert!(contents(&disk, 0, 10_000).iter().all(|byte| *byte == 0));
    assert_eq!(disk.finish_write(Time::ZERO, slot), Finish::Durable);
    assert_eq!(disk.writes.remove(slot).state, WriteState::Done(Ok(())));
    let seen = contents(&disk, 0, 10_000);
    assert!((0..10_000).all(|index| seen[index] == u8::from((4_000..9_000).contains(&index))));
    assert_eq!(disk.writes_under_way(NODE).len(), 0);
}

/// Each sector is entirely old or entirely new. Over many seeds the write is kept, lost and torn.
#[test]
fn crash_never_tears_a_sector() {
    let mut kept = 0;
    let mut lost = 0;
    let mut torn = 0;
    for seed in 0..300 {
        let mut disk = disk(seed, DiskRates::default());
        disk.overwrite(NODE, ZONE, 0, &[1; 8 * SECTOR_SIZE]);
        let (slot, _) = disk.start_write(write(100, vec![2; 8 * SECTOR_SIZE - 200]));
        let (resolved, resolution) = disk.resolve_next(Time::ZERO, NODE).unwrap();
        assert_eq!(resolved, slot);
        assert_eq!(disk.resolve_next(Time::ZERO, NODE), None);
        let seen = contents(&disk, 100, 8 * SECTOR_SIZE - 200);
        let whole: Vec<u8> = sectors(100, seen.len())
            .map(|part| {
                assert!(seen[part.clone()].iter().all(|byte| *byte == seen[part.start]));
                seen[part.start]
            })
            .collect();
        let new = whole.iter().filter(|byte| **byte == 2).count();
        match resolution {
            Resolution::Kept => kept += u32::from(new == 8),
            Resolution::Lost => lost += u32::from(new == 0),
            Resolution::Torn { new: told, old } => {
                torn += 1;
                assert_eq!((told as usize, old as usize), (new, 8 - new));
            }
            Resolution::Late => panic!("no disk of these rates is late"),
        }
        assert_eq!(contents(&disk, 0, 100), vec![1; 100], "bytes that were not written stay");
        assert_eq!(disk.finish_write(Time::ZERO, slot), Finish::Over, "it never completes");
    }
    assert!([kept, lost, torn].iter().all(|count| *count > 60), "{kept} {lost} {torn}");
    assert_eq!(kept + lost + torn, 300);
}

/// Other writes, before or at the same time, don't change the outcome of a write.
#[test]
fn outcome_of_a_write_depends_on_its_address_alone() {
    let mut alone = disk(3, DiskRates::default());
    let mut crowded = disk(3, DiskRates::default());
    for offset in 0..50 {
        crowded.start_write(write(100_000 + offset * 8, vec![1; 8]));
    }
    let one = alone.start_write(write(64, vec![1; 8])).1;
    assert_eq!(crowded.start_write(write(64, vec![1; 8])).1, one);
    assert_ne!(alone.start_write(write(64, vec![1; 8])).1, one, "the second to a place is another");
}

#[test]
fn slow_disk_takes_longer() {
    let mut disk = disk(4, DiskRates::default());
    let quick = disk.start_write(write(0, vec![9; 8]));
    disk.set_slowness(NODE, None, 10_000);
    assert!(disk.start_write(write(8, vec![9; 8])).1 > quick.1.times(20));
}

#[test]
fn single_zone_can_be_slow() {
    let mut disk = disk(4, DiskRates::default());
    let quick = disk.start_write(write(0, vec![9; 8]));
    disk.set_slowness(NODE, Some(Zone(0)), 10_000);
    assert_eq!((disk.slowness(NODE, Zone(0)), disk.slowness(NODE, ZONE)), (10_000, 100));
    assert!(disk.start_write(write(8, vec![9; 8])).1 < quick.1.times(20));
    disk.set_slowness(NODE, Some(ZONE), 10_000);
    assert!(disk.start_write(write(16, vec![9; 8])).1 > quick.1.times(20));
}

/// Looks at a write whenever the disk asks for it. Returns the time of completion and the number of
/// looks.
fn complete(disk: &mut Disk, slot: usize, first: Span, recovers: Time) -> (Time, u32) {
    let mut now = Time::ZERO.plus(first);
    let mut looks = 1;
    loop {
        if now >= recovers {
            disk.set_slowness(NODE, None, ORDINARY);
        }
        let finish = disk.finish_write(now, slot);
        let Finish::NotYet(next) = finish else {
            assert_eq!(finish, Finish::Durable);
            return (now, looks);
        };
        now = next;
        looks += 1;
    }
}

#[test]
fn hung_disk_completes_nothing_until_it_recovers() {
    for (hangs, looks_max) in [(Span::from_ms(30), 16), (Span::from_secs(60), 60)] {
        let mut disk = disk(4, DiskRates::default());
        disk.set_slowness(NODE, Some(ZONE), HUNG);
        let (slot, first) = disk.start_write(write(0, vec![9; 8]));
        let recovers = Time::ZERO.plus(hangs);
        let (over, looks) = complete(&mut disk, slot, first, recovers);
        let late = over.since(recovers);
        assert!(over >= recovers && late <= hangs.min(RECOVERY_MAX), "{over}");
        assert!(looks < looks_max, "{looks}");
    }
}

#[test]
fn slow_disk_takes_any_time_until_it_recovers() {
    let never = Time::MAX;
    for (recovers, expected) in [(never, 20..60), (Time::from_ns(5_000_000_000), 5..8)] {
        let mut disk = disk(4, DiskRates::default());
        disk.set_slowness(NODE, None, 40_000_000);
        let (slot, first) = disk.start_write(write(0, vec![9; 8]));
        let (over, _) = complete(&mut disk, slot, first, recovers);
        assert!(expected.contains(&(over.as_ns() / 1_000_000_000)), "{over}");
    }
}

fn read(disk: &mut Disk, offset: u64, size: u32) -> Result<Vec<u8>, DiskError> {
    let read = Read {
        node: NODE,
        incarnation: Incarnation::FIRST,
        token: Token(0),
        zone: ZONE,
        offset,
        size,
    };
    let (slot, _) = disk.start_read(Time::ZERO, read);
    let read = disk.reads.remove(slot);
    let mut buffer = ReadBuffer::default();
    disk.finish_read(&read, &mut buffer).map(|()| buffer.bytes().to_vec())
}

fn incidents(disk: &mut Disk) -> Vec<(DiskIncidentKind, u64)> {
    std::iter::from_fn(|| disk.take_incident())
        .map(|incident| (incident.kind, incident.offset))
        .collect()
}

/// Starts and completes a write.
fn write_out(disk: &mut Disk, offset: u64, bytes: Vec<u8>) -> Finish {
    let (slot, _) = disk.start_write(write(offset, bytes));
    disk.finish_write(Time::ZERO, slot)
}

const SECTOR: u64 = SECTOR_SIZE as u64;

/// Eight sectors. Sector `n` is full of `n + 1`.
fn eight_sectors(rates: DiskRates) -> Disk {
    let mut disk = disk(5, rates);
    for byte in 1..=8 {
        disk.overwrite(NODE, ZONE, u64::from(byte - 1) * SECTOR, &[byte; SECTOR_SIZE]);
    }
    disk
}

#[test]
fn failed_write_leaves_each_sector_old_or_new() {
    let rates = DiskRates { error_ppm: MILLION, ..DiskRates::default() };
    let mut seen = [0; 3];
    for offset in 0..40 {
        let mut disk = eight_sectors(rates);
        let Finish::Failed(resolution) = write_out(&mut disk, offset, vec![9; 3 * SECTOR_SIZE])
        else {
            panic!("every write fails");
        };
        let new = contents(&disk, 0, 4 * SECTOR_SIZE)
            .chunks(SECTOR_SIZE)
            .filter(|chunk| chunk.contains(&9))
            .count();
        match resolution {
            Resolution::Kept => seen[0] += 1,
            Resolution::Lost => seen[1] += u32::from(new == 0),
            Resolution::Torn { new: told, .. } => seen[2] += u32::from(told as usize == new),
            Resolution::Late => panic!("nothing crashed"),
        }
        assert_eq!(incidents(&mut disk), [(DiskIncidentKind::WriteFailed, offset)]);
    }
    assert!(seen.iter().all(|count| *count > 0), "{seen:?}");
    assert_eq!(seen.iter().sum::<u32>(), 40);

    let mut disk = eight_sectors(DiskRates::default());
    disk.set_failing(
        NODE,
        DiskFailureMode { writes: Some(WriteFault::Full), ..DiskFailureMode::default() },
    );
    let (slot, _) = disk.start_write(write(0, vec![9; 3 * SECTOR_SIZE]));
    assert_eq!(disk.finish_write(Time::ZERO, slot), Finish::Failed(Resolution::Lost));
    assert_eq!(disk.writes[slot].state, WriteState::Done(Err(DiskError::Full)));
    assert_eq!(contents(&disk, 0, 1), [1]);
}

/// A write replaces corrupt bytes. The sector is healthy once all of it is written.
#[test]
fn corruption_lasts_until_the_sector_is_overwritten() {
    let mut disk = eight_sectors(DiskRates::default());
    let dice = Dice::of(1, 0);
    let whole = CorruptionTarget::At { offset: 3 * SECTOR, size: SECTOR };
    assert!(disk.corrupt(NODE, ZONE, whole, Corruption::Sector, dice));
    assert!(disk.corrupt(
        NODE,
        ZONE,
        CorruptionTarget::At { offset: 5 * SECTOR + 8, size: 1 },
        Corruption::Bit,
        dice
    ));
    let seen = contents(&disk, 0, 8 * SECTOR_SIZE);
    let bad: Vec<usize> = (0..8)
        .filter(|sector| {
            let expected = u8::try_from(*sector).unwrap() + 1;
            seen[sector * SECTOR_SIZE..][..SECTOR_SIZE].iter().any(|byte| *byte != expected)
        })
        .collect();
    assert_eq!(bad, [3, 5]);
    let flipped: Vec<usize> =
        (5 * SECTOR_SIZE..6 * SECTOR_SIZE).filter(|index| seen[*index] != 6).collect();
    assert_eq!(flipped, [5 * SECTOR_SIZE + 8], "one byte, the one that was meant");
    let mut pristine = vec![0; 8 * SECTOR_SIZE];
    disk.read_pristine(NODE, ZONE, 0, &mut pristine);
    assert_eq!(pristine[3 * SECTOR_SIZE], 4);

    write_out(&mut disk, 3 * SECTOR, vec![8; 100]);
    let seen = contents(&disk, 3 * SECTOR, SECTOR_SIZE);
    assert!(seen[..100].iter().all(|byte| *byte == 8) && seen[100..].iter().any(|byte| *byte != 4));
    assert!(disk.is_corrupt(NODE, ZONE, 3 * SECTOR, 1));
    write_out(&mut disk, 3 * SECTOR, vec![8; SECTOR_SIZE]);
    assert!(!disk.is_corrupt(NODE, ZONE, 3 * SECTOR, 1));
    assert_eq!(contents(&disk, 3 * SECTOR, SECTOR_SIZE), vec![8; SECTOR_SIZE]);
}

#[test]
fn unreadable_sector_fails_reads_until_it_is_overwritten() {
    let mut disk = eight_sectors(DiskRates::default());
    let target = CorruptionTarget::At { offset: 2 * SECTOR, size: 1 };
    assert!(disk.corrupt(NODE, ZONE, target, Corruption::Unreadable, Dice::of(1, 0)));
    assert_eq!(read(&mut disk, 0, 8192), Ok([vec![1; 4096], vec![2; 4096]].concat()));
    assert_eq!(read(&mut disk, SECTOR, 4097), Err(DiskError::Unreadable));
    assert_eq!(
        incidents(&mut disk),
        [(DiskIncidentKind::Unreadable, 2 * SECTOR), (DiskIncidentKind::ReadFailed, SECTOR)]
    );
    write_out(&mut disk, 2 * SECTOR, vec![9; SECTOR_SIZE]);
    assert_eq!(read(&mut disk, 2 * SECTOR, 4096), Ok(vec![9; 4096]));
}

/// The device reads the rest of a sector before it writes a part of it.
#[test]
fn partial_write_of_an_unreadable_sector_fails() {
    let mut disk = eight_sectors(DiskRates::default());
    let target = CorruptionTarget::At { offset: 2 * SECTOR, size: 1 };
    assert!(disk.corrupt(NODE, ZONE, target, Corruption::Unreadable, Dice::of(1, 0)));
    for offset in [2 * SECTOR + 8, SECTOR + 10] {
        let finish = write_out(&mut disk, offset, vec![9; 4_090]);
        assert!(matches!(finish, Finish::Failed(_)), "{finish:?}");
        assert_eq!(read(&mut disk, 2 * SECTOR, 1), Err(DiskError::Unreadable));
    }
    // A crash can't leave a part of the write there either.
    for offset in 0..40 {
        disk.start_write(write(2 * SECTOR + offset, vec![9; 8]));
        let resolved = disk.resolve_next(Time::ZERO, NODE).map(|(_, resolution)| resolution);
        assert_eq!(resolved, Some(Resolution::Lost));
    }
    assert_eq!(write_out(&mut disk, SECTOR, vec![9; 2 * SECTOR_SIZE]), Finish::Durable);
    assert_eq!(read(&mut disk, 2 * SECTOR, 1), Ok(vec![9]));
}

#[test]
fn lost_write_is_reported_durable() {
    let rates = DiskRates { lost_ppm: MILLION, ..DiskRates::default() };
    let mut disk = eight_sectors(rates);
    assert_eq!(write_out(&mut disk, SECTOR + 10, vec![9; 4096]), Finish::Durable);
    assert_eq!(contents(&disk, SECTOR, 8192), [vec![2; 4096], vec![3; 4096]].concat());
    assert_eq!(incidents(&mut disk), [(DiskIncidentKind::WriteLost, SECTOR + 10)]);
    // A healthy write of the same bytes removes the corruption.
    disk.set_healthy(NODE);
    assert_eq!(write_out(&mut disk, SECTOR + 10, vec![9; 4096]), Finish::Durable);
    assert!(!disk.is_corrupt(NODE, ZONE, 0, 8 * SECTOR_SIZE));
    assert_eq!(contents(&disk, SECTOR + 10, 4096), vec![9; 4096]);
}

#[test]
fn misdirected_write_stays_within_its_permits() {
    for offset in 0..40 {
        let rates = DiskRates { misdirected_ppm: MILLION, ..DiskRates::default() };
        let mut disk = eight_sectors(rates);
        disk.limit();
        disk.permit(NODE, ZONE, DiskFaultClass::Silent, 0..2 * SECTOR);
        disk.permit(NODE, ZONE, DiskFaultClass::Detectable, 4 * SECTOR..7 * SECTOR);
        assert_eq!(write_out(&mut disk, offset, vec![9; 300]), Finish::Durable);
        let seen = contents(&disk, 0, 8 * SECTOR_SIZE);
        let there: Vec<usize> = seen
            .iter()
            .enumerate()
            .filter(|(_, byte)| **byte == 9)
            .map(|(index, _)| index)
            .collect();
        let first = there[0] as u64;
        assert_eq!(there.len(), 300);
        assert!((4 * SECTOR..7 * SECTOR).contains(&first) && first % SECTOR == offset);
        assert_eq!(
            incidents(&mut disk),
            [(DiskIncidentKind::WriteMisdirected, offset), (DiskIncidentKind::Overwritten, first)]
        );
        // Sectors without permission for silent faults are written as usual.
        assert_eq!(write_out(&mut disk, 2 * SECTOR, vec![9; 300]), Finish::Durable);
        assert_eq!(contents(&disk, 2 * SECTOR, 300), vec![9; 300]);
        assert_eq!(incidents(&mut disk), []);
    }
}

#[test]
fn misread_returns_one_sector_from_the_wrong_place() {
    let mut disk = eight_sectors(DiskRates::default());
    disk.set_failing(NODE, DiskFailureMode { misreads: true, ..DiskFailureMode::default() });
    let mut strange = 0;
    for _ in 0..40 {
        let seen = read(&mut disk, 0, 2 * 4096).unwrap();
        let wrong = usize::from(seen[..4096] != [1; 4096]) + usize::from(seen[4096..] != [2; 4096]);
        assert!(wrong <= 1);
        strange += wrong;
    }
    assert!(strange > 20, "{strange}");
    disk.set_failing(NODE, DiskFailureMode::default());
    assert_eq!(read(&mut disk, 0, 4096), Ok(vec![1; 4096]), "the disk itself is whole");
}

fn always_late() -> DiskRates {
    let crash_lost_ppm = MILLION;
    let crash_late_ppm = MILLION;
    DiskRates { crash_kept_ppm: 0, crash_lost_ppm, crash_late_ppm, ..DiskRates::default() }
}

/// After a crash a lost write reaches the disk. The next process has already written one of its two
/// sectors.
#[test]
fn late_write_never_replaces_a_newer_one() {
    let mut disk = eight_sectors(DiskRates { crash_late: Span::from_ms(5), ..always_late() });
    let (slot, _) = disk.start_write(write(SECTOR, vec![8; 2 * SECTOR_SIZE]));
    assert_eq!(disk.resolve_next(Time::ZERO, NODE), Some((slot, Resolution::Late)));
    let Finish::NotYet(time) = disk.finish_write(Time::ZERO, slot) else {
        panic!("it is too early");
    };
    assert!(time <= Time::ZERO.plus(Span::from_ms(5)));
    assert_eq!(contents(&disk, SECTOR, 1), [2], "it is not there yet");
    write_out(&mut disk, SECTOR + 7, vec![9; 1]);
    assert_eq!(disk.finish_write(time, slot), Finish::Landed);
    assert_eq!(incidents(&mut disk), [(DiskIncidentKind::WriteLate, SECTOR)]);
    assert_eq!(contents(&disk, SECTOR, 9), [2, 2, 2, 2, 2, 2, 2, 9, 2]);
    assert_eq!(contents(&disk, 2 * SECTOR, SECTOR_SIZE), vec![8; SECTOR_SIZE]);
    assert_eq!(disk.finish_write(time, slot), Finish::Over);
}

/// The next process relies on a write that the disk has lost.
#[test]
fn late_write_never_replaces_a_newer_lost_one() {
    let mut disk = eight_sectors(DiskRates { lost_ppm: MILLION, ..always_late() });
    let (slot, _) = disk.start_write(write(SECTOR, vec![8; SECTOR_SIZE]));
    assert_eq!(disk.resolve_next(Time::ZERO, NODE), Some((slot, Resolution::Late)));
    write_out(&mut disk, SECTOR, vec![9; SECTOR_SIZE]);
    assert_eq!(incidents(&mut disk), [(DiskIncidentKind::WriteLost, SECTOR)]);
    assert_eq!(disk.finish_write(Time::ZERO, slot), Finish::Landed);
    assert_eq!(contents(&disk, SECTOR, SECTOR_SIZE), vec![2; SECTOR_SIZE]);
}

#[test]
fn corruption_needs_a_permit() {
    let mut disk = eight_sectors(DiskRates::default());
    let dice = Dice::of(1, 0);
    disk.limit();
    for target in [
        CorruptionTarget::Anywhere,
        CorruptionTarget::LastWritten,
        CorruptionTarget::At { offset: 0, size: 1 },
    ] {
        assert!(!disk.corrupt(NODE, ZONE, target, Corruption::Sector, dice), "{target:?}");
    }
    disk.permit(NODE, ZONE, DiskFaultClass::Detectable, 2 * SECTOR..4 * SECTOR);
    for sector in [1, 2, 3, 6] {
        write_out(&mut disk, sector * SECTOR, vec![9; 16]);
    }
    assert!(disk.corrupt(NODE, ZONE, CorruptionTarget::LastWritten, Corruption::Bit, dice));
    assert_eq!(incidents(&mut disk), [(DiskIncidentKind::BitFlipped, 3 * SECTOR)]);
    assert_ne!(contents(&disk, 3 * SECTOR, 16), [9; 16], "a bit of what was written");
    for name in 0..20 {
        assert!(disk.corrupt(
            NODE,
            ZONE,
            CorruptionTarget::Anywhere,
            Corruption::Sector,
            Dice::of(name, 0)
        ));
        assert!([2 * SECTOR, 3 * SECTOR].contains(&incidents(&mut disk)[0].1));
    }
    assert!(!disk.set_newest_fault(NODE, ZONE, WriteFault::Lost), "nothing is being written");
    disk.start_write(write(3 * SECTOR, vec![1; 16]));
    assert!(
        !disk.set_newest_fault(NODE, ZONE, WriteFault::Lost),
        "only detectable faults are permitted"
    );
    assert!(!disk.wipe(NODE));
    disk.permit_wiping(NODE);
    assert!(disk.wipe(NODE));
    assert_eq!(contents(&disk, 0, 8 * SECTOR_SIZE), vec![0; 8 * SECTOR_SIZE]);
}
