//! How promising a *site* is: a code location at which the survey has seen threads at work.

use protosim_engine::engine::Span;
use protosim_linux::{Sharing, Site};

/// The random stream of all faults at sites.
pub(super) const STREAM: &str = "places";

/// How many threads a stall at a site of a server holds.
pub(super) const TIMES: u32 = 24;

/// Between this number of visits and `COMMON_VISITS`, a site is drawn the more often the rarer it
/// is. Common code meets other threads all the time in production, so its races were found long
/// ago.
pub(super) const RARE_VISITS: u32 = 32;
const COMMON_VISITS: u32 = 512;

/// Neighbors, such as the loads that copy one structure, share a weight, up to this many. The first
/// stall on the way of a thread shields the later ones, so a crowd would get all holds.
const CROWD: u32 = 12;

/// A thread of CPython asks for the interpreter's lock only after it has waited for 5 ms.
pub(super) const INTERPRETER_SPAN: Span = Span::from_ms(8);

/// How likely a stall at a site is to show a race condition.
pub(super) fn weight(site: &Site) -> u32 {
    let evidence = match site.sharing {
        Sharing::Private => 0,
        Sharing::Possible | Sharing::Interpreter => 1,
        Sharing::Intended => 3,
        Sharing::Observed => 8,
    };
    let ownership = if site.is_own { 4 } else { 1 };
    let rarity = COMMON_VISITS / site.visits.clamp(RARE_VISITS, COMMON_VISITS);
    let solitude = CROWD / site.crowd.min(CROWD);
    evidence * ownership * rarity * solitude
}
