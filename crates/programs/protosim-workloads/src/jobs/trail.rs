//! Follows jobs through a cluster, by their IDs in packets and logs.
//!
//! Most libraries give a job a UUID of their own, and use only that one later. A UUID stands for a
//! job if it first appears beside its ID, and never beside that of another one alone.
//!
//! The trail does not decide whether a job is lost. It tells which worker took a job, and gives a
//! failure its timeline and the fault by which it is grouped. A job with a `round` is one of those
//! that test the workers after the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use protosim_cluster::config::{Config, FaultKind};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_engine::format;
use protosim_engine::run::{Part, TimedLine};

use super::excerpt::excerpt;
use super::id::JobId;
use super::scan::long_runs;
use super::signature::LoggedError;

/// The most sightings of a job. Its first and its last ones are kept.
const KEPT: usize = 24;

/// The source of a fault's line in a timeline.
const FAULT: &str = "FAULT";
const FAULTS_AT_EACH_END: usize = 3;

/// An equal sighting within this time is dropped.
const REPETITION: Span = Span::from_secs(1);

/// The length of a UUID without hyphens, and the offsets of the hyphens in its usual form.
const UUID_DIGITS: usize = 32;
const UUID_HYPHENS: [usize; 4] = [8, 13, 18, 23];

/// A packet or a log line that names a job.
#[derive(Clone, Debug)]
pub(super) struct Sighting {
    pub(super) at: Time,
    pub(super) from: NodeIndex,
    /// `None` for a log line.
    pub(super) to: Option<NodeIndex>,
    pub(super) text: String,
    /// Whether an equal one has followed too soon to be listed.
    pub(super) is_repeated: bool,
    /// Whether the network has lost the packet. TCP may have sent it again.
    is_dropped: bool,
}

/// A fault that has happened.
#[derive(Clone, Debug)]
struct Incident {
    id: Option<FaultId>,
    fault: Fault,
    nodes: NodeSet,
    begin: Time,
    end: Time,
}

/// Where the jobs of a run were seen, and the faults around them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trail {
    sightings: BTreeMap<JobId, Vec<Sighting>>,
    /// The machines of all sightings of each job, even of those that are not kept.
    witnesses: BTreeMap<JobId, NodeSet>,
    /// The jobs that were submitted more than once.
    resubmitted: BTreeSet<JobId>,
    /// Each UUID so far, and its job if it has one.
    uuids: BTreeMap<Vec<u8>, Option<JobId>>,
    incidents: Vec<Incident>,
    pub(super) errors: Vec<LoggedError>,
    /// The workers that were stopped after the faults, since they had done a new job.
    pub(crate) retired: NodeSet,
}

impl Sighting {
    pub(super) fn nodes(&self) -> NodeSet {
        self.to.into_iter().chain([self.from]).collect()
    }
}

impl Trail {
    pub(crate) fn submit(&mut self, job: JobId) {
        if self.sightings.contains_key(&job) {
            self.resubmitted.insert(job);
        }
        self.sightings.entry(job).or_default();
    }

    /// The jobs that were submitted.
    pub(super) fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.sightings.keys().copied()
    }

    pub(super) fn is_resubmitted(&self, job: JobId) -> bool {
        self.resubmitted.contains(&job)
    }

    /// The machines that have sent, received or logged the ID of a job.
    pub(super) fn witnesses(&self, job: JobId) -> NodeSet {
        self.witnesses.get(&job).copied().unwrap_or(NodeSet::EMPTY)
    }

    /// The kinds and the machines of the faults that have begun by this time.
    pub(super) fn faults_until(&self, time: Time) -> impl Iterator<Item = (FaultKind, NodeSet)> {
        let begun = self.incidents.iter().filter(move |incident| incident.begin <= time);
        begun.filter_map(|incident| Some((FaultKind::of(&incident.fault)?, incident.nodes)))
    }

    /// Reads the data of a packet, or a log line if there is no receiver.
    pub(crate) fn read(&mut self, at: Time, from: NodeIndex, to: Option<NodeIndex>, data: &[u8]) {
        let mut names = BTreeMap::new();
        for job in JobId::find(data) {
            if self.sightings.contains_key(&job) {
                names.insert(job, vec![job.to_string()]);
            }
        }

        let only = if names.len() == 1 { names.keys().next().copied() } else { None };
        for uuid in uuids(data) {
            let owner = self.uuids.entry(uuid.to_vec()).or_insert(only);
            // A UUID beside different jobs names something else, such as a worker.
            if only.is_some() && *owner != only {
                *owner = None;
            }
            if let Some(job) = owner {
                names.entry(*job).or_default().push(String::from_utf8_lossy(uuid).into_owned());
            }
        }

        for (job, names) in names {
            let witnesses = self.witnesses(job).union(to.into_iter().chain([from]).collect());
            self.witnesses.insert(job, witnesses);
            let text = excerpt(data, &names);
            let all = self.sightings.entry(job).or_default();
            let mut recent = all.iter_mut().rev().take_while(|seen| at.since(seen.at) < REPETITION);
            if let Some(equal) =
                recent.find(|seen| (seen.from, seen.to, &seen.text) == (from, to, &text))
            {
                equal.is_repeated = true;
            } else {
                if all.len() == KEPT {
                    all.remove(KEPT / 2);
                }
                all.push(Sighting { at, from, to, text, is_repeated: false, is_dropped: false });
            }
        }
    }

    /// Takes a packet that was `sent` earlier, and will not arrive.
    pub(super) fn note_drop(&mut self, sent: Time, from: NodeIndex, to: NodeIndex, data: &[u8]) {
        let by_uuid = uuids(data).filter_map(|uuid| *self.uuids.get(uuid)?);
        for job in JobId::find(data).chain(by_uuid) {
            for seen in self.sightings.get_mut(&job).into_iter().flatten() {
                seen.is_dropped |= (seen.at, seen.from, seen.to) == (sent, from, Some(to));
            }
        }
    }

    pub(crate) fn fault_begins(
        &mut self,
        begin: Time,
        fault: &Fault,
        nodes: NodeSet,
        id: Option<FaultId>,
    ) {
        let end = if id.is_some() { Time::MAX } else { begin };
        self.incidents.push(Incident { id, fault: fault.clone(), nodes, begin, end });
    }

    /// Ends the fault with this `id`, or else all.
    pub(crate) fn faults_end(&mut self, now: Time, id: Option<FaultId>) {
        for incident in &mut self.incidents {
            if id.is_none() || incident.id == id {
                incident.end = incident.end.min(now);
            }
        }
    }

    pub(super) fn of(&self, job: JobId) -> &[Sighting] {
        self.sightings.get(&job).map_or(&[], Vec::as_slice)
    }

    /// Whether a fault stops the programs of `node` during `times`.
    pub(super) fn is_stopped(&self, node: NodeIndex, times: Range<Time>) -> bool {
        use FaultKind::{Kill, PowerLoss, Terminate, Upgrade};
        self.incidents.iter().any(|Incident { fault, nodes, begin, .. }| {
            let is_stop =
                matches!(FaultKind::of(fault), Some(Kill | PowerLoss | Terminate | Upgrade));
            is_stop && nodes.contains(node) && times.contains(begin)
        })
    }

    /// The times of all `skip-time` faults.
    pub(super) fn time_skips(&self) -> impl Iterator<Item = Time> {
        let incidents = self.incidents.iter();
        incidents
            .filter(|incident| matches!(incident.fault, Fault::SkipTime { .. }))
            .map(|skip| skip.begin)
    }

    /// The sightings of all jobs.
    pub(super) fn all(&self) -> impl Iterator<Item = (JobId, &Sighting)> {
        self.sightings.iter().flat_map(|(job, all)| all.iter().map(|seen| (*job, seen)))
    }

    /// The one of `workers` that has had most to do with a job.
    pub(crate) fn taker(&self, job: JobId, workers: NodeSet) -> Option<NodeIndex> {
        let count = |node| self.of(job).iter().filter(|seen| seen.nodes().contains(node)).count();
        // All workers may hear of a job, but only its taker speaks of it.
        let spoken = |node| self.of(job).iter().filter(|seen| seen.from == node).count();
        let seen = workers.iter().filter(|node| count(*node) > 0);
        seen.max_by_key(|node| (spoken(*node), count(*node)))
    }

    /// The sightings of a job and all faults, in order.
    pub(crate) fn timeline(&self, job: JobId, config: &Config) -> Vec<Part> {
        let name = |node: NodeIndex| config.name(node.number());
        let seen = self.of(job).iter().map(|seen| {
            let Sighting { at, from, to, text, is_repeated, is_dropped } = seen;
            let lost = if *is_dropped { "(packet lost) " } else { "" };
            let again = if *is_repeated { " (repeated)" } else { "" };
            let source = match to {
                Some(to) => format!("{} → {}", name(*from), name(*to)),
                None => format!("{} logs", name(*from)),
            };
            TimedLine::new(*at, Some(source), format!("{lost}{text}{again}"))
        });
        let faults = self.incidents.iter().map(|Incident { fault, nodes, begin, end, .. }| {
            let mut line = format::fault(fault, *nodes, config.names);
            if begin < end && *end < Time::MAX {
                line += &format!(", for {}", format::seconds(end.since(*begin)));
            }
            TimedLine::new(*begin, Some(FAULT.to_owned()), line)
        });

        let mut events: Vec<_> = seen.chain(faults).collect();
        events.sort_by_key(|event| event.at_ns);
        let title = Some(format!("Timeline of job {job}"));
        let mut parts = vec![Part::Timeline { title, events: fold_faults(&events) }];
        if self.of(job).len() == KEPT {
            parts.push(Part::prose("Some intermediate steps may be omitted."));
        } else if self.of(job).is_empty() {
            parts.push(Part::prose("Its ID does not appear in any packet or log line."));
        }
        parts
    }
}

/// Keeps only both ends of each long series of faults, which would bury the steps of the job.
fn fold_faults(events: &[TimedLine]) -> Vec<TimedLine> {
    let is_fault = |event: &TimedLine| event.source.as_deref() == Some(FAULT);
    let mut kept = Vec::new();
    for series in events.chunk_by(|first, second| is_fault(first) && is_fault(second)) {
        let omitted = series.len().saturating_sub(2 * FAULTS_AT_EACH_END);
        if omitted < 2 {
            kept.extend_from_slice(series);
            continue;
        }
        let (start, rest) = series.split_at(FAULTS_AT_EACH_END);
        kept.extend_from_slice(start);
        kept.push(TimedLine { text: format!("and {omitted} more"), ..rest[0].clone() });
        kept.extend_from_slice(&rest[omitted..]);
    }
    kept
}

/// The UUIDs in some data, with or without their hyphens.
fn uuids(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let runs = long_runs(data, UUID_DIGITS, |byte| byte.is_ascii_hexdigit() || *byte == b'-');
    // A prefix such as `task-meta-` ends with letters that are digits too.
    runs.into_iter().filter_map(|run| {
        match run.last_chunk::<{ UUID_DIGITS + UUID_HYPHENS.len() }>() {
            Some(end) if UUID_HYPHENS.iter().all(|offset| end[*offset] == b'-') => Some(&end[..]),
            _ => run.rsplit(|byte| *byte == b'-').next().filter(|end| end.len() == UUID_DIGITS),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_series_of_faults_keeps_both_ends() {
        let line = |number: u8| {
            let source = if number == 10 { "worker" } else { FAULT };
            TimedLine::new(Time::ZERO, Some(source.to_owned()), number.to_string())
        };
        let folded = fold_faults(&Vec::from_iter((0..13).map(line)));
        let texts = Vec::from_iter(folded.iter().map(|line| line.text.as_str()));
        assert_eq!(texts.join(", "), "0, 1, 2, and 4 more, 7, 8, 9, 10, 11, 12");
    }

    #[test]
    fn only_the_packet_with_the_job_counts_as_dropped() {
        let [broker, worker] = [0, 1].map(NodeIndex::new);
        let jobs = [0, 1].map(|number| JobId::of(0, number));
        let mut trail = Trail::default();
        for job in jobs {
            trail.submit(job);
            trail.read(Time::ZERO, broker, Some(worker), job.to_string().as_bytes());
        }
        trail.note_drop(Time::ZERO, broker, worker, jobs[1].to_string().as_bytes());
        assert_eq!(jobs.map(|job| trail.of(job)[0].is_dropped), [false, true]);
    }
}
