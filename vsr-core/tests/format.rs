//! The formats of disks and messages, byte by byte. Existing data stays readable, and data of later
//! formats is rejected. `FORMAT.md` describes the fields.

use std::fmt::Write as _;
use std::sync::Arc;

use vsr_core::checkpoint::{Checkpoint, Incomplete};
use vsr_core::checksum::Checksum;
use vsr_core::client_table::{ClientTable, SessionRecord};
use vsr_core::configuration::Configuration;
use vsr_core::header::{Header, Operation};
use vsr_core::io::{Effect, Effects, Halt, Input, Zone};
use vsr_core::message::{Command, Message, PrepareOk};
use vsr_core::number::{
    ClientId, ClusterId, DiskId, Incarnation, OpNumber, ReplicaIndex, RequestNumber, Session,
    ViewNumber,
};
use vsr_core::paged_map::PagedMap;
use vsr_core::quorum::ReplicaSet;
use vsr_core::state_machine::StateMachine;
use vsr_core::superblock::{COPIES, CheckpointRecord, SUPERBLOCK_FORMAT, Superblock};
use vsr_core::time::Instant;
use vsr_core::timeline::Timeline;
use vsr_core::wire::{self, DecodeError, Frame};
use vsr_core::{Replica, format};

/// A state of one text, and a map.
struct Text(&'static [u8], PagedMap);

impl StateMachine for Text {
    fn apply(&mut self, _: &[u8], _: &mut Vec<u8>) {}

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(self.0);
    }

    fn restore(&mut self, _: &[u8]) {}

    fn paged(&self) -> Option<&PagedMap> {
        Some(&self.1)
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        Some(&mut self.1)
    }
}

/// A hex dump with sixteen bytes per line, without lines of zeros.
fn dump(bytes: &[u8]) -> String {
    let mut text = String::new();
    for (number, line) in bytes.chunks(16).enumerate() {
        if line.iter().any(|byte| *byte != 0) {
            write!(text, "{:04x} ", number * 16).expect("writing to a string never fails");
            for byte in line {
                write!(text, " {byte:02x}").expect("writing to a string never fails");
            }
            text.push('\n');
        }
    }
    writeln!(text, "{} bytes", bytes.len()).expect("writing to a string never fails");
    text
}

fn assert_golden(name: &str, golden: &str, bytes: &[u8]) {
    let dump = dump(bytes);
    assert!(dump == golden, "the encoding of {name} has changed:\n{dump}");
}

fn header(op: u64, parent: Checksum) -> Header {
    let mut header = Header {
        checksum: Checksum::ZERO,
        checksum_body: Checksum::of(b"body"),
        parent,
        request_checksum: Checksum::of(b"request"),
        client: ClientId::new(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10),
        cluster: ClusterId::new(0x1112_1314_1516_1718),
        view: ViewNumber::new(0x2122),
        op: OpNumber::new(op),
        session: Session::new(0x3132),
        request: RequestNumber::new(0x4142),
        timestamp: 0x5152_5354_5556_5758,
        epoch: 0,
        size: 4,
        operation: Operation::Apply,
        begins_timeline: false,
        clients_max: 0x7172_7374,
        disks: [0, 0, 0x6162_6364_6566_6768, 0, 0, 0, 0].map(DiskId::new),
        removed: ReplicaSet::from_bits(0b11_0000).expect("r4 and r5"),
        removed_before: ReplicaSet::from_bits(0b01_0000).expect("r4"),
    };
    header.seal();
    header
}

fn checkpoint() -> Checkpoint {
    checkpoint_with(&[])
}

fn checkpoint_with(timelines: &[Timeline]) -> Checkpoint {
    let mut clients = ClientTable::default();
    let record = SessionRecord {
        session: Session::new(0x3132),
        request: RequestNumber::new(0x4142),
        request_checksum: Checksum::of(b"request"),
        op: OpNumber::new(0x6162),
        reply_checksum: Checksum::of(b"reply"),
        result: Arc::from(&b"result"[..]),
    };
    clients.record(ClientId::new(7), record);
    let mut service = Text(b"the state", PagedMap::with_page_size(32));
    for key in [b"key 1", b"key 2"] {
        service.1.insert(key, b"value");
    }
    Checkpoint::take(&header(64, Checksum::of(b"before")), timelines, &clients, &mut service)
}

fn superblock() -> Superblock {
    let first = header(71, Checksum::of(b"op 70"));
    let second = header(72, first.checksum);
    let (checkpoint, places) = (checkpoint(), 8);
    let record = CheckpointRecord {
        header: *checkpoint.header(),
        checksum: checkpoint.checksum(),
        size: checkpoint.size(),
        index_size: u32::try_from(checkpoint.index().len() + places).expect("a short index"),
        index: 0xa1a2,
        end: 0xa3a4,
        places: Checksum::ZERO,
    };
    Superblock {
        parent: Checksum::of(b"the version before"),
        sequence: 9,
        checkpoint: Some(record),
        incarnation: Incarnation::new(3),
        view: ViewNumber::new(0x2124),
        log_view: ViewNumber::new(0x2122),
        op: OpNumber::new(72),
        commit: OpNumber::new(70),
        reach: OpNumber::new(73),
        headers: vec![first, second],
        root: Header::found(ViewNumber::new(2), [3, 4, 0, 0, 0, 0, 0].map(DiskId::new)),
        joined: OpNumber::new(0x7172),
        ..Superblock::first(&Configuration::of(3), ReplicaIndex::new(1), DiskId::new(0xb1b2))
    }
}

fn frame() -> Frame {
    let command = Command::PrepareOk(PrepareOk {
        op: OpNumber::new(72),
        checksum: Checksum::of(b"op 72"),
        checkpoint: OpNumber::new(64),
    });
    Frame::Message(Message {
        cluster: ClusterId::new(0x1112_1314_1516_1718),
        from: ReplicaIndex::new(2),
        disk: DiskId::new(0x9192_9394_9596_9798),
        view: ViewNumber::new(0x2122),
        agreement: 0x8182_8384,
        clock: 0,
        command,
    })
}

/// The golden superblock has zeros there, like the disks of earlier versions.
#[test]
fn checksum_of_the_places_takes_only_bytes_that_were_zero() {
    let (mut old, mut new) = (Vec::new(), Vec::new());
    let mut superblock = superblock();
    superblock.encode(2, &mut old);
    superblock.checkpoint.as_mut().expect("it names one").places = Checksum::of(b"places");
    superblock.encode(2, &mut new);

    let own_checksum = 16;
    let changed = Vec::from_iter((own_checksum..old.len()).filter(|at| old[*at] != new[*at]));
    assert_eq!(changed, Vec::from_iter(164..180));
    assert_eq!(Superblock::decode(2, &new), Some(superblock));
}

#[test]
fn encodings_match_the_golden_files() {
    let entry = header(72, Checksum::of(b"op 71"));
    assert_golden("a header", include_str!("golden/header.txt"), &entry.encode());
    assert_eq!(Header::decode(&entry.encode()), Some(entry));

    let mut bytes = Vec::new();
    superblock().encode(2, &mut bytes);
    assert_golden("a superblock", include_str!("golden/superblock.txt"), &bytes);
    assert_eq!(Superblock::decode(2, &bytes), Some(superblock()));
    assert_eq!(Superblock::decode(1, &bytes), None, "it is another copy");

    let taken = checkpoint();
    assert_golden("an index", include_str!("golden/checkpoint.txt"), taken.index());
    assert_golden("a page", include_str!("golden/page.txt"), taken.pages()[1].bytes());
    let mut read = Incomplete::read(taken.checksum(), taken.index()).unwrap();
    assert!((0..2).all(|page| read.supply(page, taken.pages()[page as usize].bytes())));
    assert_eq!(read.finish(), Some(taken));

    let timelines = [Timeline { first: OpNumber::new(0xc1), id: 0xc2c3 }];
    let taken = checkpoint_with(&timelines);
    assert_golden("timelines", include_str!("golden/timelines.txt"), taken.index());
    assert_eq!((&*taken.timelines().list, taken.parts()), (&timelines[..], checkpoint().parts()));

    let mut bytes = Vec::new();
    wire::encode(&frame(), &mut bytes);
    assert_golden("a frame", include_str!("golden/frame.txt"), &bytes);
    assert_eq!(wire::decode(&bytes), Ok(frame()));
    // If a field moves, existing disks become unreadable. The version must change then.
}

/// Increases the version at `at` in bytes that start with their own checksum.
fn with_later_version(bytes: &mut [u8], at: usize) {
    bytes[at] += 1;
    let checksum = Checksum::of(&bytes[16..]);
    bytes[..16].copy_from_slice(&checksum.get().to_le_bytes());
}

#[test]
fn rejects_records_of_later_formats() {
    let mut bytes = header(72, Checksum::ZERO).encode();
    with_later_version(&mut bytes, 136);
    assert_eq!(Header::decode(&bytes), None);

    let mut bytes = Vec::new();
    superblock().encode(0, &mut bytes);
    assert_eq!(Superblock::foreign_format(&bytes), None);
    // The checksum does not cover the number of the copy.
    let size = bytes.len() - 8;
    with_later_version(&mut bytes[..size], 112);
    assert_eq!(Superblock::decode(0, &bytes), None);
    assert_eq!(Superblock::foreign_format(&bytes), Some(SUPERBLOCK_FORMAT + 1));
    bytes[200] ^= 1;
    assert_eq!(Superblock::foreign_format(&bytes), None, "it is corrupt");

    let mut bytes = checkpoint().index().to_vec();
    bytes[4] = 4;
    assert!(Incomplete::read(Checksum::of(&bytes), &bytes).is_none());

    let mut bytes = Vec::new();
    let Frame::Message(message) = frame() else { unreachable!() };
    wire::encode(&Frame::Message(Message { clock: 1, ..message }), &mut bytes);
    let version = u16::from_le_bytes([bytes[20], bytes[21]]);
    with_later_version(&mut bytes, 20);
    assert_eq!(wire::decode(&bytes), Err(DecodeError::Version(version + 1)));
}

/// Later code wrote one of the four copies. The others are older, intact, and in our format.
#[test]
fn replica_halts_if_one_superblock_copy_has_a_later_format() {
    let (configuration, me) = (Configuration::of(1), ReplicaIndex::new(0));
    let mut effects = Effects::new();
    format(&configuration, me, DiskId::new(3), &[], &[], &mut effects).expect("blank");
    let copy_size = usize::try_from(Superblock::copy_size(&configuration)).expect("a few sectors");
    let mut disk = vec![0; copy_size * COPIES as usize];
    let (list, arena) = effects.drain();
    for effect in list {
        if let Effect::Write { zone: Zone::Superblock, offset, bytes, .. } = effect {
            let start = usize::try_from(offset).expect("a few sectors");
            disk[start..start + bytes.len()].copy_from_slice(&arena[bytes]);
        }
    }
    with_later_version(&mut disk[3 * copy_size..3 * copy_size + 1024], 112);

    let mut replica = Replica::new(configuration, me, 7, Text(b"", PagedMap::new()));
    replica.step(Instant::ZERO, Input::Start, &mut effects);
    let reads: Vec<Effect> = effects.drain().0.collect();
    for effect in reads {
        let Effect::Read { token, offset, size, .. } = effect else { panic!("{effect:?}") };
        let start = usize::try_from(offset).expect("a few sectors");
        let bytes = &disk[start..start + size as usize];
        replica.step(Instant::ZERO, Input::Read { token, result: Ok(bytes) }, &mut effects);
    }
    assert_eq!(replica.halted(), Some(Halt::OtherFormat));
    assert!(effects.drain().0.all(|effect| !matches!(effect, Effect::Write { .. })));
    // The three older copies must not outvote the later promise.
}
