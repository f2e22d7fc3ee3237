//! Notices that a run of a search looks wrong, before the run has a verdict.
//!
//! Phases and workloads report [`WarningSign`]s, which never change a run. While a sign makes the
//! run suspicious, the end of the search grants it overtime. If the run is cancelled all the same,
//! the search cannot pass.
//!
//! Healthy systems wait too, for a lease or a restart. So a wait is suspicious only once it is longer
//! than all waits of its kind in the runs that have passed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use protosim_engine::engine::{Seed, Span, Time};
use protosim_engine::format::{seconds, signature};
use protosim_engine::run::{Finding, Outcome, Suspicion};
use protosim_linux::coarse_time;

use crate::cluster::Cluster;
use crate::pool::lock;

/// The first runs have little to compare with. So a wait of up to this many timeouts gets overtime,
/// but is neither announced nor held against the search.
const BRIEF_TIMEOUTS: u64 = 5;

/// Most runs reach their verdict within this real time, which saves a note about the suspicion.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(1);

/// Something in a run that may turn out to be a failure.
#[derive(Clone, Debug)]
pub enum WarningSign {
    /// The run waits for progress, although it has no faults. This replaces the last wait of its
    /// kind.
    Waiting {
        /// Waits of one kind are compared with each other.
        kind: &'static str,
        /// What is missing, such as `job 7700003`.
        what: String,
        /// When the run has last made progress.
        since: Time,
    },
    /// The wait of this kind is over.
    WaitEnded(&'static str),
    /// Something has gone wrong, and the run will report that when it ends.
    Wrong {
        /// The test, the property or the signature of that failure.
        subject: String,
        /// A sentence about what has gone wrong.
        text: String,
    },
}

impl WarningSign {
    /// The sign for a finding that is not yet part of a verdict.
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        let text = finding.message.headline.clone();
        Self::Wrong { subject: signature(finding.signature()), text }
    }
}

/// What the finished runs of a search have shown.
#[derive(Debug, Default)]
pub(crate) struct Experience {
    /// The longest wait of each kind in a run that has passed.
    harmless_waits: BTreeMap<&'static str, Span>,
    /// The tests, properties and signatures that have failed. Another such failure is no news.
    reported: BTreeSet<String>,
}

impl Experience {
    pub(crate) fn add_failures(&mut self, outcome: &Outcome) {
        for finding in outcome.findings() {
            self.reported.insert(finding.property.to_owned());
            self.reported.insert(signature(finding.signature()));
            if let Some(test) = &finding.test {
                self.reported.insert(test.clone());
                // A test fails along with its subtests.
                self.reported
                    .extend(test.match_indices('/').map(|(end, _)| test[..end].to_owned()));
            }
        }
    }

    fn add_pass(&mut self, signs: &Signs) {
        for (kind, length) in &signs.longest_waits {
            let harmless = self.harmless_waits.entry(kind).or_default();
            *harmless = (*length).max(*harmless);
        }
    }
}

#[derive(Debug)]
struct OpenWait {
    what: String,
    since: Time,
    /// The wait is suspicious once it is longer than this.
    usual: Span,
    /// The wait is worth a report once it is longer than both this and `usual`.
    brief: Span,
}

/// The warning signs of one run.
#[derive(Debug, Default)]
struct Signs {
    now: Time,
    /// The first thing that has gone wrong.
    wrong: Option<String>,
    open_waits: BTreeMap<&'static str, OpenWait>,
    longest_waits: BTreeMap<&'static str, Span>,
}

impl Signs {
    fn add(&mut self, sign: WarningSign, experience: &Experience, timeout: Span) {
        match sign {
            WarningSign::Waiting { kind, what, since } => {
                self.end_wait(kind);
                let usual = experience.harmless_waits.get(kind).copied().unwrap_or_default();
                let brief = timeout.times(BRIEF_TIMEOUTS);
                self.open_waits.insert(kind, OpenWait { what, since, usual, brief });
            }
            WarningSign::WaitEnded(kind) => self.end_wait(kind),
            WarningSign::Wrong { subject, text } => {
                if !experience.reported.contains(&subject) {
                    self.wrong.get_or_insert(text);
                }
            }
        }
    }

    fn end_wait(&mut self, kind: &'static str) {
        let Some(wait) = self.open_waits.remove(kind) else { return };
        let length = self.length(&wait);
        let longest = self.longest_waits.entry(kind).or_default();
        *longest = length.max(*longest);
    }

    fn length(&self, wait: &OpenWait) -> Span {
        self.now.max(wait.since).since(wait.since)
    }

    fn unusual_waits(&self) -> impl Iterator<Item = &OpenWait> {
        self.open_waits.values().filter(|wait| self.length(wait) > wait.usual)
    }

    fn long_wait(&self) -> Option<&OpenWait> {
        self.unusual_waits().find(|wait| self.length(wait) > wait.brief)
    }

    fn are_suspicious(&self) -> bool {
        self.wrong.is_some() || self.unusual_waits().next().is_some()
    }

    fn are_worth_a_report(&self) -> bool {
        self.wrong.is_some() || self.long_wait().is_some()
    }

    /// Continues a sentence that begins with `seed 1 is` or `seed 1 was`.
    fn describe(&self) -> Option<String> {
        if let Some(text) = &self.wrong {
            return Some(format!("still running after something had gone wrong: {text}"));
        }
        let wait = self.long_wait()?;
        let length = seconds(self.length(wait));
        Some(format!("still waiting for {}, for {length} of virtual time", wait.what))
    }
}

#[derive(Clone, Copy, Debug)]
enum Announcement {
    NotNeeded,
    /// The announcement is due at this real time, if the run is still suspicious then.
    Due(Duration),
    Made,
}

/// Collects the warning signs of one run of a search. Its forks have none.
#[derive(Debug)]
pub(crate) struct Watchlist {
    cluster: Arc<Cluster>,
    seed: Seed,
    signs: RefCell<Signs>,
    announcement: RefCell<Announcement>,
}

impl Watchlist {
    pub(crate) fn new(cluster: &Arc<Cluster>, seed: Seed) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            seed,
            signs: RefCell::default(),
            announcement: RefCell::new(Announcement::NotNeeded),
        }
    }

    /// Keeps the user from being told about a suspicion while the run goes on.
    pub(crate) fn mute(&self) {
        self.announcement.replace(Announcement::Made);
    }

    /// Forgets the signs so far, because the run starts again.
    pub(crate) fn restart(&self) {
        self.signs.take();
    }

    pub(crate) fn add(&self, sign: WarningSign) {
        let experience = &lock(&self.cluster.learned).experience;
        self.signs.borrow_mut().add(sign, experience, self.cluster.config.timeout);
    }

    /// Takes the virtual time after a step, and tells the user about a suspicion that lasts.
    pub(crate) fn advance(&self, now: Time) {
        self.signs.borrow_mut().now = now;
        let announcement = &mut *self.announcement.borrow_mut();
        *announcement = match *announcement {
            Announcement::Made => Announcement::Made,
            _ if !self.signs.borrow().are_worth_a_report() => Announcement::NotNeeded,
            Announcement::NotNeeded => Announcement::Due(coarse_time() + ANNOUNCEMENT_DELAY),
            Announcement::Due(time) if coarse_time() < time => Announcement::Due(time),
            Announcement::Due(_) => {
                writeln!(io::stderr(), "note: {}", self.sentence("is").unwrap_or_default()).ok();
                Announcement::Made
            }
        };
    }

    pub(crate) fn is_suspicious(&self) -> bool {
        self.signs.borrow().are_suspicious()
    }

    /// What would remain unresolved if the run were cancelled now.
    pub(crate) fn suspicion(&self) -> Option<Suspicion> {
        Some(Suspicion { seed: self.seed.number(), text: self.sentence("was")? })
    }

    fn sentence(&self, verb: &str) -> Option<String> {
        let mut text = self.signs.borrow().describe()?;
        self.cluster.config.redact(&mut text);
        Some(format!("seed {} {verb} {text}", self.seed.number()))
    }

    /// The run has passed, so later ones may wait as long as it has.
    pub(crate) fn acquit(&self) {
        lock(&self.cluster.learned).experience.add_pass(&self.signs.borrow());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Span = Span::from_secs(1);

    /// The signs of a run that has waited for this many seconds.
    fn waiting(length: u64, experience: &Experience) -> Signs {
        let mut signs = Signs::default();
        let sign = WarningSign::Waiting { kind: "jobs", what: "job 7".into(), since: Time::ZERO };
        signs.add(sign, experience, TIMEOUT);
        signs.now = Time::ZERO.plus(Span::from_secs(length));
        signs
    }

    #[test]
    fn wait_is_suspicious_once_it_is_longer_than_those_of_passing_runs() {
        let mut experience = Experience::default();
        let brief = waiting(5, &experience);
        assert!(brief.are_suspicious() && brief.describe().is_none());

        let mut signs = waiting(30, &experience);
        let text = "still waiting for job 7, for 30.000 s of virtual time";
        assert_eq!(signs.describe().as_deref(), Some(text));
        signs.add(WarningSign::WaitEnded("jobs"), &experience, TIMEOUT);
        assert!(!signs.are_suspicious());

        assert!(waiting(30, &experience).are_suspicious());
        experience.add_pass(&signs);
        assert!(!waiting(30, &experience).are_suspicious());
        assert!(waiting(31, &experience).are_suspicious());
    }

    #[test]
    fn failure_is_suspicious_unless_the_search_has_reported_it() {
        let experience = Experience { reported: ["old".into()].into(), ..Experience::default() };
        let mut signs = Signs::default();
        for (test, is_suspicious) in [("old", false), ("new", true)] {
            let sign = WarningSign::Wrong { subject: test.into(), text: String::new() };
            signs.add(sign, &experience, TIMEOUT);
            assert_eq!(signs.are_suspicious(), is_suspicious);
        }
    }
}
