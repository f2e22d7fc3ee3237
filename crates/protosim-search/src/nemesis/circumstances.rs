//! Draws the machine and the day on which a test command runs.
//!
//! Circumstances come on top of a seed's schedule or order, so they cost no further runs. But a
//! test runner reads some of them only when it starts. Those need a run of the whole suite from
//! scratch.

use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::Draw;
use protosim_engine::engine::{Seed, Span};

use super::plan::{EVEN_PPM, small};

/// The times in UTC and the zones at which calendar code tends to break. All but the leap day are
/// within a year of the usual date, so that few certificates expire.
const MOMENTS: [(&str, Option<&str>); 12] = [
    // The next month and the previous one have no such day.
    ("2026-03-31T12:00:00Z", None),
    // It is already tomorrow there, or still yesterday.
    ("2026-05-31T22:30:00Z", Some("Pacific/Auckland")),
    ("2026-12-31T23:59:59Z", None),
    ("2028-02-29T12:00:00Z", None),
    ("2026-08-01T02:00:00Z", Some("America/Los_Angeles")),
    // Clocks go forward in the next second, and back later in the day.
    ("2026-03-08T06:59:59Z", Some("America/New_York")),
    ("2026-10-24T23:30:00Z", Some("Europe/Berlin")),
    ("2026-01-31T23:59:59Z", None),
    // Each number has a leading zero, and is not octal. It is a Sunday.
    ("2026-08-09T08:09:08Z", None),
    // The offset has half an hour, and the local day ends.
    ("2026-02-28T18:29:59Z", Some("Asia/Kolkata")),
    // This day belongs to week 53 of the previous year.
    ("2027-01-01T12:00:00Z", None),
    // The hour that has just ended begins again.
    ("2026-11-01T05:59:59Z", Some("America/New_York")),
];

/// Each further CPU makes runtimes start more threads, which are slow to simulate.
const PROCESSORS: [u32; 2] = [1, 4];
const PROCESSORS_PPM: u32 = 300_000;

/// The soonest that the wall clock begins a new second.
const PHASE_MIN: Span = Span::from_us(10);

/// What a seed of a test command is mainly for. Consecutive seeds take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuiteTurn {
    Schedule,
    Order,
    Circumstances,
}

impl SuiteTurn {
    /// The turn of a seed, and the number of its round.
    pub(crate) const fn of(seed: Seed) -> (Self, u64) {
        let turn = match seed.number() % 3 {
            0 => Self::Schedule,
            1 => Self::Order,
            _ => Self::Circumstances,
        };
        (turn, seed.number() / 3)
    }
}

/// Adds the circumstances of a seed, if it belongs to a test command.
pub(crate) fn vary_circumstances(draw: &Draw<'_>, scenario: &mut Scenario) {
    if draw.config.command.is_none() {
        return;
    }
    let stream = &mut draw.seed.stream("circumstances");
    let section = &mut scenario.cluster;
    let all = &mut section.circumstances;
    let phase = stream.magnitude(PHASE_MIN.as_ns(), Span::from_secs(1).as_ns());
    all.push(Circumstance::Phase(Span::from_ns(phase)));
    let (SuiteTurn::Circumstances, round) = SuiteTurn::of(draw.seed) else { return };

    for circumstance in [Circumstance::CoarseFileTimes, Circumstance::ReusedPorts] {
        if stream.chance_ppm(EVEN_PPM) {
            all.push(circumstance);
        }
    }
    if draw.config.load.boots_runner {
        if draw.study.is_single_test() {
            return;
        }
        section.boot = true;
    }
    let (time, zone) = MOMENTS[small(round % MOMENTS.len() as u64) as usize];
    all.push(Circumstance::Date(time.to_owned()));
    all.extend(zone.map(|zone| Circumstance::TimeZone(zone.to_owned())));
    all.push(Circumstance::HashSeed(small(stream.within(1, 9_999))));
    if stream.chance_ppm(PROCESSORS_PPM) {
        all.push(Circumstance::Processors(*stream.pick(&PROCESSORS)));
    }
    // A user who has set a variable has made it part of the test.
    let pinned = &draw.config.load.inherited_variables;
    all.retain(|each| each.variable().is_none_or(|(name, _)| !pinned.contains(name)));
}
