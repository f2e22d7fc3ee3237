//! The schedules that hold one thread at one channel operation, lock or shared variable, until a timer
//! has fired.
//!
//! Each site of a test has several such schedules, one for each *pass*. The passes differ in the timer
//! that they outlast, and in the visit of the site at which they hold the thread.

use std::cmp::Reverse;

use protosim_cluster::config::Config;
use protosim_cluster::suite::TestProfile;
use protosim_engine::engine::{Seed, Span};
use protosim_linux::{Sharing, Site};

use super::Stall;
use crate::nemesis::longest_starvation;

/// One in this many of the schedules after the first directed ones holds a thread at a site.
const PERIOD: u64 = 3;
const SITES_MAX: usize = 2_000;

/// Go's monitor takes naps of up to 10 ms. The holds of random schedules outlast such timers anyway.
const SHORTEST_TIMER: Span = Span::from_ms(12);

/// A runtime waits for one timer in several parts. So a wait counts as a timer of its own only if the
/// next longer wait is this many times as long.
const TIMER_GAP: u64 = 3;
const TIMERS_MAX: usize = 2;

/// A hold lasts a little longer than its timer, so that the work of the timer is done too.
const HOLD_PERCENT: u64 = 110;

/// One of those schedules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SiteHold {
    /// The index of the hold's site.
    pub site: usize,
    /// The number of the hold's pass, from zero.
    pub pass: usize,
}

/// All such schedules of one test.
#[derive(Clone, Debug)]
pub struct SiteHolds<'a> {
    sites: Vec<&'a Site>,
    spans: Vec<Span>,
}

impl<'a> SiteHolds<'a> {
    /// The schedules for the `sites` and the ascending `timeouts` that the survey of a test has found.
    #[must_use]
    pub fn new(config: &Config, sites: &'a [Site], timeouts: &[u64]) -> Self {
        let longest = longest_starvation(config);
        let mut spans = spans_past_timers(timeouts, longest);
        // A test of Go or Tokio may set a timer for which its calm run never has to wait.
        if spans.is_empty() && config.load.lists_tests {
            spans.push(longest);
        }
        Self { sites: synchronizing_sites(sites), spans }
    }

    /// Whether the schedule with this number can be one of them. Answering that needs no survey.
    #[must_use]
    pub fn may_include(config: &Config, schedule: u64) -> bool {
        // The sites of a runner with a plugin belong to its runtime.
        index_of(schedule).is_some() && !config.load.boots_runner
    }

    /// The name of each site, the most promising one first.
    pub fn places(&self) -> impl Iterator<Item = String> {
        self.sites.iter().map(|site| site.location.to_string())
    }

    /// The number of passes. Each timer has one for the first visit, and one for a random visit.
    #[must_use]
    pub const fn passes(&self) -> usize {
        2 * self.spans.len()
    }

    /// The hold of the schedule with this number. `None` if that is a random schedule.
    #[must_use]
    pub fn of_schedule(&self, schedule: u64) -> Option<SiteHold> {
        let index = index_of(schedule)?;
        let pass = index.checked_div(self.sites.len())?;
        (pass < self.passes()).then(|| SiteHold { site: index % self.sites.len(), pass })
    }

    /// The number of the schedule with this hold.
    #[must_use]
    pub const fn schedule(&self, SiteHold { site, pass }: SiteHold) -> u64 {
        let index = pass * self.sites.len() + site;
        TestProfile::DIRECTED_SCHEDULES + PERIOD * (index as u64 + 1)
    }

    pub(super) fn stall(&self, SiteHold { site, pass }: SiteHold, seed: Seed) -> Stall {
        let site = self.sites[site];
        let visits = if pass < self.spans.len() { 1 } else { site.visits.max(1) };
        let after = seed.stream("site hold").below(visits.into());
        Stall {
            at: site.location.to_string(),
            after: u32::try_from(after).expect("it is below the number of visits"),
            span: self.spans[pass % self.spans.len()],
            times: 1,
        }
    }
}

/// How many of these schedules precede the one with this number. `None` if that is not their turn.
fn index_of(schedule: u64) -> Option<usize> {
    let later = schedule.checked_sub(TestProfile::DIRECTED_SCHEDULES)?;
    let index = (later / PERIOD).checked_sub(1).filter(|_| later.is_multiple_of(PERIOD))?;
    usize::try_from(index).ok()
}

/// The sites in the program's own code at which threads meet, channels and locks first.
fn synchronizing_sites(all: &[Site]) -> Vec<&Site> {
    let meets = |site: &&Site| site.is_own && site.sharing >= Sharing::Intended;
    let mut sites = Vec::from_iter(all.iter().filter(meets));
    sites.sort_by_key(|site| (!site.synchronizes, Reverse(site.sharing), site.crowd));
    sites.truncate(SITES_MAX);
    sites
}

/// The lengths of the holds that just outlast the shortest timers among these ascending `timeouts`.
fn spans_past_timers(timeouts: &[u64], longest: Span) -> Vec<Span> {
    let holds = timeouts.iter().map(|timeout| Span::from_ns(*timeout).percent(HOLD_PERCENT));
    let mut spans: Vec<Span> = Vec::new();
    for hold in holds.filter(|hold| (SHORTEST_TIMER..=longest).contains(hold)) {
        spans.pop_if(|shorter| shorter.times(TIMER_GAP) > hold);
        spans.push(hold);
    }
    spans.truncate(TIMERS_MAX);
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_outlast_the_timers_of_a_test_but_not_the_naps_of_its_runtime_or_its_watchdog() {
        let timeouts = [5, 10, 60, 80, 1_000, 600_000].map(|ms| Span::from_ms(ms).as_ns());
        let spans = spans_past_timers(&timeouts, Span::from_ms(1_500));
        assert_eq!(spans, [88, 1_100].map(Span::from_ms));
    }
}
