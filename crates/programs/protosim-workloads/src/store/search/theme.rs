//! The kind of bug that a seed looks for.
//!
//! Most recovery bugs need several things to coincide. Independent draws would rarely line them up,
//! so each seed arranges its commands and its faults around one theme.

use protosim_cluster::config::FaultKind;
use protosim_cluster::search::Draw;
use protosim_engine::engine::Seed;
use protosim_search::nemesis::small;

use crate::store::settings::Store;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Theme {
    /// The primary stops in the middle of ordinary commands.
    Stops,
    /// The primary's disk is full or fails for a moment, and its programs go on.
    Disk,
    /// The primary is killed at renames, each of which switches from one set of files to another.
    Renames,
    /// A stop interrupts maintenance commands, which are repeated after the data has changed.
    Maintenance,
    /// Clients work on the same objects, or during maintenance.
    Overlap,
    /// A replica misses commands, and meets further faults while it catches up.
    CatchUp,
    /// Thousands of commands overflow backlogs and log segments, while a replica is away.
    Deep,
    /// A backup runs undisturbed by faults, and is restored.
    Backup,
    /// The power fails during syncs, and all blocks but one have reached the disk.
    TornWrites,
}

/// The themes of the first seeds. Each comes once before any repeats, because a minute may buy only
/// a few seeds.
#[rustfmt::skip]
const DECK: [Theme; 19] = {
    use Theme::{Backup, CatchUp, Deep, Disk, Maintenance, Overlap, Renames, Stops, TornWrites};
    [
        Stops, Disk, Maintenance, CatchUp, Deep, Renames, Overlap, Backup, TornWrites,
        Disk, Stops, CatchUp, Maintenance, Overlap, Backup,
        Disk, Stops, CatchUp, Maintenance,
    ]
};

impl Theme {
    pub(super) const ALL: [Self; 9] = [
        Self::Stops,
        Self::Disk,
        Self::Renames,
        Self::Maintenance,
        Self::Overlap,
        Self::CatchUp,
        Self::Deep,
        Self::Backup,
        Self::TornWrites,
    ];

    /// The name of its search.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Stops => "store-stops",
            Self::Disk => "store-disk",
            Self::Renames => "store-renames",
            Self::Maintenance => "store-maintenance",
            Self::Overlap => "store-overlap",
            Self::CatchUp => "store-catch-up",
            Self::Deep => "store-deep",
            Self::Backup => "store-backup",
            Self::TornWrites => "store-torn-writes",
        }
    }

    /// Consecutive seeds are dealt their themes from a deck, so that even a short sweep has all that
    /// apply to the store. Also returns how many lower seeds have been dealt the same one.
    pub(super) fn of(draw: &Draw<'_>, store: &Store) -> (Self, u64) {
        let mut deck = DECK.to_vec();
        deck.retain(|theme| theme.applies(draw, store));
        let size = deck.len() as u64;
        let deal = draw.seed.number() / size;
        let position = small(draw.seed.number() % size) as usize;
        // In a fixed order, a theme might always meet the same parameters.
        if deal > 0 {
            Seed::new(deal).stream("themes").shuffle(&mut deck);
        }
        let theme = deck[position];
        let count = |cards: &[Self]| cards.iter().filter(|other| **other == theme).count() as u64;
        let turn = deal.wrapping_mul(count(&deck)).wrapping_add(count(&deck[..position]));

        // `--only-faults` promises each seed a fault of its kind.
        if draw.featured_kind() == Some(FaultKind::Disk) {
            return (Self::Disk, draw.seed.number() / draw.config.flags.faults.len() as u64);
        }
        // A deep run costs as much as several others, and finds less without a replica.
        let has_replicas = draw.config.load.servers.len() > 1;
        if theme == Self::Deep && !has_replicas && !deal.is_multiple_of(3) {
            return (Self::Stops, turn);
        }
        // `explore` stops a calm run at every crash point. So that run must be short, and have no
        // overlapping commands, between which a stop cannot be judged.
        if draw.is_calm() && matches!(theme, Self::Overlap | Self::Deep) {
            return (Self::Stops, turn);
        }
        (theme, turn)
    }

    fn applies(self, draw: &Draw<'_>, store: &Store) -> bool {
        let Draw { config, overrides, .. } = *draw;
        let has_sequences = !store.templates.groups.is_empty();
        let allows = |kind| !draw.is_calm() && config.allows_on(kind, store.primary);
        match self {
            Self::Stops => true,
            Self::Disk => allows(FaultKind::Disk),
            Self::Renames => allows(FaultKind::Kill),
            Self::Maintenance => has_sequences && !store.templates.shared.is_empty(),
            Self::Overlap => has_sequences && overrides.clients.unwrap_or(config.names.clients) > 1,
            Self::CatchUp => config.load.servers.len() > 1,
            Self::Deep => has_sequences && store.bulk_commands > 0,
            Self::Backup => store.has_backup,
            Self::TornWrites => allows(FaultKind::PowerLoss),
        }
    }
}
