//! The mistakes of an operator with the disk of a replica: a start with other settings or with an
//! older release, and a second formatting. Each must be refused, and the refusal must name it.

use protosim_engine::engine::Stream;
use protosim_engine::run::{Ended, FindingKind};
use vsr_core::checksum::Checksum;
use vsr_core::configuration::{
    BODY_SIZE_LIMIT, Configuration, PIPELINE_MAX, SLOTS_LIMIT, SNAPSHOT_SIZE_LIMIT,
    SNAPSHOT_SIZE_MIN,
};
use vsr_core::header::HEADER_SIZE;
use vsr_core::io::{Effects, Halt, Zone};
use vsr_core::number::{DiskId, Incarnation, REPLICA_COUNT_MAX, ReplicaIndex};
use vsr_core::superblock::{COPIES, SUPERBLOCK_FORMAT, Superblock};
use vsr_core::time::Duration;
use vsr_core::{FormatError, checkpoint};

use super::phases::Run;
use super::salvage::reader;
use crate::cluster::node::node_of;
use crate::cluster::replica::zone_of;
use crate::cluster::service::AnyService;

/// The offset of the format in a superblock, and the end of its checksum: see `FORMAT.md`.
const FORMAT_AT: usize = 112;
const CHECKSUM_END: usize = 16;

impl Run<'_> {
    /// Makes the mistakes with the disk of `me`. The run goes on unchanged.
    pub(super) fn make_mistakes(
        &mut self,
        service: &AnyService,
        me: ReplicaIndex,
        stream: &mut Stream,
    ) -> Result<(), Ended> {
        let configuration = self.driver.scenario.cluster.configuration_after_restart();
        let size = Superblock::copy_size(&configuration);
        let (disk, node) = (self.driver.world.disk(), node_of(me));
        let superblock = self.bytes_of(me, Zone::Superblock, u64::from(COPIES) * size);
        let has_superblock = !disk.is_corrupt(node, zone_of(Zone::Superblock), 0, superblock.len())
            && Superblock::decode(0, &superblock).is_some();
        let accepted = wrong_limit(&configuration).or_else(|| {
            has_superblock.then_some(())?;
            self.start_with_other_settings(service, me, stream)
                .or_else(|| self.start_on_other_format(service, me, stream))
                .or_else(|| self.format_again(me, &superblock))
        });
        let Some(accepted) = accepted else { return Ok(()) };
        let message = format!("A mistake of an operator is not refused.\n\n{me}: {accepted}");
        self.broken(FindingKind::Safety, "mistake-refused", message)
    }

    fn bytes_of(&self, me: ReplicaIndex, zone: Zone, size: u64) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(size).expect("the disk fits in memory")];
        self.driver.world.disk().read(node_of(me), zone_of(zone), 0, &mut bytes);
        bytes
    }

    /// Starts the disk in another place, or with another value than it was formatted with.
    fn start_with_other_settings(
        &self,
        service: &AnyService,
        me: ReplicaIndex,
        stream: &mut Stream,
    ) -> Option<String> {
        let right = self.driver.scenario.cluster.configuration_after_restart();
        let (mut wrong, mut place) = (right, me);
        let expected = *stream.pick(&[
            Halt::WrongDisk,
            Halt::ReplicaCountDiffers,
            Halt::SlotsDiffer,
            Halt::BodySizeDiffers,
            Halt::PipelineDiffers,
            Halt::CheckpointIntervalDiffers,
        ]);
        let is = |halt| u8::from(expected == halt);
        if expected == Halt::WrongDisk {
            place = ReplicaIndex::new((me.get() + 1) % right.replica_count);
        }
        wrong.replica_count += is(Halt::ReplicaCountDiffers);
        wrong.slots <<= is(Halt::SlotsDiffer);
        wrong.body_size_max -= u32::from(is(Halt::BodySizeDiffers));
        wrong.pipeline_max -= u32::from(is(Halt::PipelineDiffers));
        wrong.checkpoint_interval -= u32::from(is(Halt::CheckpointIntervalDiffers));
        let has_same_copies = Superblock::copy_size(&wrong) == Superblock::copy_size(&right);
        if (wrong, place) == (right, me) || wrong.validate().is_err() || !has_same_copies {
            return None;
        }
        if wrong != right && wrong.agreement() == right.agreement() {
            return Some(format!("its peers would not notice this: {expected:?}"));
        }
        let read = reader(self.driver.world.disk(), me);
        let halt = vsr_core::salvage(&wrong, place, service.machine(), read).err();
        (halt != Some(expected)).then(|| format!("it must halt with {expected:?}, not {halt:?}"))
    }

    /// Starts a disk on which a later release has written one copy of the superblock, or an early
    /// release all of them.
    fn start_on_other_format(
        &self,
        service: &AnyService,
        me: ReplicaIndex,
        stream: &mut Stream,
    ) -> Option<String> {
        let configuration = self.driver.scenario.cluster.configuration_after_restart();
        let is_later = stream.chance_ppm(500_000);
        let format = if is_later { SUPERBLOCK_FORMAT + 1 } else { SUPERBLOCK_FORMAT - 1 };
        let read = |zone, offset, bytes: &mut [u8]| {
            reader(self.driver.world.disk(), me)(zone, offset, bytes)?;
            if zone == Zone::Superblock
                && (offset == 0 || !is_later)
                && let Some(size) = Superblock::split(bytes).map(|(version, _)| version.len())
            {
                bytes[FORMAT_AT..FORMAT_AT + 2].copy_from_slice(&format.to_le_bytes());
                let checksum = Checksum::of(&bytes[CHECKSUM_END..size]);
                bytes[..CHECKSUM_END].copy_from_slice(&checksum.get().to_le_bytes());
            }
            Ok(())
        };
        let halt = vsr_core::salvage(&configuration, me, service.machine(), read).err();
        (halt != Some(Halt::OtherFormat))
            .then(|| format!("it answers format {format} with {halt:?}"))
    }

    /// Formats the disk as it is, and without its superblock.
    fn format_again(&self, me: ReplicaIndex, superblock: &[u8]) -> Option<String> {
        let configuration = self.driver.scenario.cluster.configuration_after_restart();
        let size = u64::from(configuration.slots) * HEADER_SIZE as u64;
        let headers = self.bytes_of(me, Zone::Headers, size);
        let has_started = Superblock::decode(0, superblock)?.incarnation > Incarnation::ZERO;
        let has_log = headers.iter().any(|byte| *byte != 0);
        let (blank, mut garbage) = (vec![0; superblock.len()], vec![0; superblock.len()]);
        garbage[0] = 1;
        let cases = [
            (superblock, &headers[..], has_started.then_some(FormatError::InUse(me))),
            (&blank, &headers, has_log.then_some(FormatError::NotBlank)),
            (&garbage, &[], Some(FormatError::NotBlank)),
        ];
        cases.into_iter().find_map(|(superblock, headers, expected)| {
            let (disk, effects) = (DiskId::new(1), &mut Effects::new());
            let refusal = vsr_core::format(&configuration, me, disk, superblock, headers, effects);
            let is_refused = refusal.err() == expected && effects.as_slice().is_empty();
            (expected.is_some() && !is_refused)
                .then(|| format!("formatting gives {refusal:?}, not {expected:?}"))
        })
    }
}

/// Sets a value to its limit plus `beyond`, which is 0 or 1.
type Limit = fn(&mut Configuration, u8);

/// The documented limits of a configuration. Where a value limits another one, that has room.
const LIMITS: [(&str, Limit); 15] = [
    ("fewest replicas", |it, beyond| it.replica_count = 1 - beyond),
    ("most replicas", |it, beyond| it.replica_count = REPLICA_COUNT_MAX + beyond),
    ("fewest replicas with distrust", |it, beyond| {
        (it.replica_count, it.distrusts_disk) = (3 - beyond, true);
    }),
    ("shortest pipeline", |it, beyond| it.pipeline_max = (1 - beyond).into()),
    ("longest pipeline", |it, beyond| {
        (it.pipeline_max, it.slots) = (PIPELINE_MAX + u32::from(beyond), SLOTS_LIMIT);
    }),
    ("shortest interval", |it, beyond| it.checkpoint_interval = (1 - beyond).into()),
    ("longest interval", |it, beyond| {
        it.checkpoint_interval = it.slots / 2 - it.pipeline_max + u32::from(beyond);
    }),
    ("most slots", |it, beyond| it.slots = SLOTS_LIMIT << beyond),
    ("smallest checkpoint", |it, beyond| {
        (it.snapshot_size_max, it.clients_max) = (SNAPSHOT_SIZE_MIN - u32::from(beyond), 1);
    }),
    ("largest checkpoint", |it, beyond| {
        it.snapshot_size_max = SNAPSHOT_SIZE_LIMIT + u32::from(beyond);
    }),
    ("largest operation", |it, beyond| it.body_size_max = BODY_SIZE_LIMIT + u32::from(beyond)),
    ("most sessions", |it, beyond| {
        it.clients_max = checkpoint::sessions_most(it.snapshot_size_max) + u32::from(beyond);
    }),
    ("shortest timeout", |it, beyond| it.timeouts.repair = Duration::from_ns((1 - beyond).into())),
    ("shortest timeout for a primary", |it, beyond| {
        let pause = it.timeouts.send_commit.as_ns() * 3;
        it.timeouts.suspect_primary = Duration::from_ns(pause + 1 - u64::from(beyond));
    }),
    ("shortest life of a vote", |it, beyond| {
        let pause = it.timeouts.resend_start_view_change.as_ns();
        it.timeouts.forget_votes = Duration::from_ns(pause - u64::from(beyond));
    }),
];

/// A limit that is refused, or that may be exceeded.
fn wrong_limit(configuration: &Configuration) -> Option<String> {
    LIMITS.iter().find_map(|(name, set)| {
        let [at, beyond] = [0, 1].map(|beyond| {
            let mut changed = *configuration;
            set(&mut changed, beyond);
            changed.validate()
        });
        (at.is_err() || beyond.is_ok())
            .then(|| format!("the {name} gives {at:?}, and a value beyond it {beyond:?}"))
    })
}
