//! The kind of bug that a seed looks for.
//!
//! Most recovery bugs need several things to coincide. Independent draws would rarely line them up,
//! so each seed arranges its commands and its faults around one theme.

use protosim_cluster::search::Draw;
use protosim_engine::engine::Seed;
use protosim_search::nemesis::small;

use crate::store::settings::Store;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Theme {
    /// The primary stops in the middle of ordinary commands.
    Stops,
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
}

impl Theme {
    pub(super) const ALL: [Self; 6] =
        [Self::Stops, Self::Maintenance, Self::Overlap, Self::CatchUp, Self::Deep, Self::Backup];

    /// The name of its search.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Stops => "store-stops",
            Self::Maintenance => "store-maintenance",
            Self::Overlap => "store-overlap",
            Self::CatchUp => "store-catch-up",
            Self::Deep => "store-deep",
            Self::Backup => "store-backup",
        }
    }

    /// Consecutive seeds are dealt their themes from a shuffled deck, so that even a short sweep has
    /// all that apply to the store.
    pub(super) fn of(draw: &Draw<'_>, store: &Store) -> Self {
        let Draw { config, seed, overrides, .. } = *draw;
        let clients = overrides.clients.unwrap_or(config.names.clients);
        let has_sequences = !store.templates.groups.is_empty();
        let has_replicas = config.load.servers.len() > 1;
        let shares = [
            (Self::Stops, 3, true),
            (Self::Maintenance, 3, has_sequences && !store.templates.shared.is_empty()),
            (Self::Overlap, 2, has_sequences && clients > 1),
            (Self::CatchUp, 3, has_replicas),
            (Self::Deep, 1, has_sequences && store.bulk_commands > 0),
            (Self::Backup, 2, store.has_backup),
        ];
        let mut deck = Vec::new();
        for (theme, count, applies) in shares {
            if applies {
                deck.extend(std::iter::repeat_n(theme, count));
            }
        }

        let size = deck.len() as u64;
        let deal = seed.number() / size;
        Seed::new(deal).stream("themes").shuffle(&mut deck);
        let theme = deck[small(seed.number() % size) as usize];
        // A deep run costs as much as several others, and finds less without a replica.
        if theme == Self::Deep && !has_replicas && deal % 3 != 1 {
            return Self::Stops;
        }
        // `explore` stops a calm run at every crash point. So that run must be short, and have no
        // overlapping commands, between which a stop cannot be judged.
        if draw.is_calm() && matches!(theme, Self::Overlap | Self::Deep) {
            return Self::Stops;
        }
        theme
    }
}
