//! Follows jobs through a cluster, by their IDs in packets and logs.
//!
//! Most libraries give a job a UUID of their own, and use only that one later. A UUID stands for a
//! job if it first appears beside its ID, and never beside that of another one alone.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::config::Config;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, FaultId, Selector};
use protosim_engine::format;
use protosim_kernel::Packet;

use super::excerpt::excerpt;
use super::id::JobId;
use super::promise::Jobs;

/// The most sightings of a job. Its first and its last ones are kept.
const KEPT: usize = 24;

/// An equal sighting within this time is no news.
const REPETITION: Span = Span::from_secs(1);

/// A packet or a log line that names a job.
#[derive(Clone, Debug)]
struct Sighting {
    at: Time,
    from: NodeIndex,
    /// `None` for a log line.
    to: Option<NodeIndex>,
    text: String,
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
    /// Each UUID so far, and its job if it has one.
    uuids: BTreeMap<Vec<u8>, Option<JobId>>,
    incidents: Vec<Incident>,
    /// How many bytes were sent in each direction of each connection.
    streams: BTreeMap<(NodeIndex, (u32, u32)), u64>,
    /// The workers that were stopped after the faults, since they had done a new job.
    pub(crate) retired: NodeSet,
}

impl Sighting {
    fn nodes(&self) -> NodeSet {
        self.to.into_iter().chain([self.from]).collect()
    }
}

impl Trail {
    pub(crate) fn submit(&mut self, job: JobId) {
        self.sightings.entry(job).or_default();
    }

    /// Whether a packet has data that its sender has not sent before.
    pub(crate) fn is_new(&mut self, from: NodeIndex, packet: &Packet) -> bool {
        if packet.data().is_empty() {
            return false;
        }
        packet.stream_position().is_none_or(|(stream, end)| {
            let sent = self.streams.entry((from, stream)).or_default();
            end > std::mem::replace(sent, end.max(*sent))
        })
    }

    /// Reads the data of a packet, or a log line if there is no receiver.
    pub(crate) fn read(&mut self, at: Time, from: NodeIndex, to: Option<NodeIndex>, data: &[u8]) {
        let ids: BTreeSet<_> =
            JobId::find(data).filter(|it| self.sightings.contains_key(it)).collect();
        let only = ids.first().copied().filter(|_| ids.len() == 1);
        let mut names: BTreeMap<_, _> = ids.iter().map(|id| (*id, vec![id.to_string()])).collect();
        for uuid in uuids(data) {
            let owner = self.uuids.entry(uuid.to_vec()).or_insert(only);
            owner.take_if(|owner| only.is_some_and(|only| only != *owner));
            if let Some(job) = owner {
                names.entry(*job).or_default().push(String::from_utf8_lossy(uuid).into_owned());
            }
        }
        for (job, names) in names {
            let (text, all) = (excerpt(data, &names), self.sightings.entry(job).or_default());
            let mut recent = all.iter().rev().take_while(|it| at.since(it.at) < REPETITION);
            if recent.all(|it| (it.from, it.to, &it.text) != (from, to, &text)) {
                if all.len() == KEPT {
                    all.remove(KEPT / 2);
                }
                all.push(Sighting { at, from, to, text });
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
        let ended = self.incidents.iter_mut().filter(|it| id.is_none() || it.id == id);
        ended.for_each(|incident| incident.end = incident.end.min(now));
    }

    fn of(&self, job: JobId) -> &[Sighting] {
        self.sightings.get(&job).map_or(&[], Vec::as_slice)
    }

    /// The one of `workers` that has had most to do with a job.
    pub(crate) fn taker(&self, job: JobId, workers: NodeSet) -> Option<NodeIndex> {
        let count = |node| self.of(job).iter().filter(|it| it.nodes().contains(node)).count();
        // All workers may hear of a job, but only its taker speaks of it.
        let spoken = |node| self.of(job).iter().filter(|it| it.from == node).count();
        let seen = workers.iter().filter(|node| count(*node) > 0);
        seen.max_by_key(|node| (spoken(*node), count(*node)))
    }

    /// The fault that has probably met a job, in words that do not vary with the seed: the one on
    /// its machines that is nearest to the start of its longest silence. That of a job which is
    /// not `done` is the last one.
    pub(crate) fn fault_of_job(&self, job: JobId, is_done: bool, config: &Config) -> String {
        let all = self.of(job);
        let longest = all.windows(2).max_by_key(|pair| pair[1].at.since(pair[0].at));
        let silence = longest.filter(|_| is_done).map(|pair| &pair[0]).or_else(|| all.last());
        let nodes = all.iter().fold(NodeSet::EMPTY, |nodes, it| nodes.union(it.nodes()));
        self.nearest(silence.map_or(Time::ZERO, |it| it.at), nodes, config)
    }

    /// The same for workers that take no job: it is nearest to the last one that they have seen.
    pub(crate) fn fault_of_workers(&self, workers: NodeSet, jobs: &Jobs) -> String {
        let config = &jobs.config;
        let all = self.sightings.iter().filter(|(job, _)| job.round().is_none());
        let own =
            all.flat_map(|(_, all)| all).filter(|it| !it.nodes().intersection(workers).is_empty());
        let last = own.map(|sighting| sighting.at).max().unwrap_or(Time::ZERO);
        let others = jobs.workers.difference(workers);
        self.nearest(last, NodeSet::first(config.names.servers).difference(others), config)
    }

    /// A fault that is active at `time`, or else the next one, or else the last one before it.
    fn nearest(&self, time: Time, nodes: NodeSet, config: &Config) -> String {
        let struck =
            |it: &Incident| if nodes.is_empty() { it.nodes } else { it.nodes.intersection(nodes) };
        let all = self.incidents.iter().filter(|it| !struck(it).is_empty());
        let distance =
            |it: &&Incident| (time.since(it.end), it.begin.since(time), time.since(it.begin));
        let Some(incident) = all.min_by_key(distance) else { return "without a fault".to_owned() };
        let nodes = struck(incident);
        let kinds = nodes.iter().map(|node| &config.machines[node.index()]);
        let kinds: BTreeSet<_> = kinds.filter(|it| !it.is_client()).map(|it| &*it.group).collect();
        let kinds = Vec::from_iter(kinds).join(" and ");
        if matches!(&incident.fault, Fault::Cut { to, .. } if *to == Selector::all()) {
            "after a lost reply".to_owned()
        } else if let Fault::Cut { .. }
        | Fault::Partition { .. }
        | Fault::Isolate { .. }
        | Fault::Rates { .. } = incident.fault
        {
            "after a fault of the network".to_owned()
        } else if let Fault::Outage { silent: true, .. } = incident.fault {
            format!("after a silent outage of {kinds}")
        } else if let Fault::SlowDns { .. } | Fault::FailDns { .. } = incident.fault {
            "after a fault of DNS".to_owned()
        } else {
            format!("after `{}` of {kinds}", incident.fault.name())
        }
    }

    /// A paragraph with the way of a job, and all faults.
    pub(crate) fn story(&self, job: JobId, config: &Config) -> String {
        let name = |node: NodeIndex| config.name(node.number());
        let seen = self.of(job).iter().map(|Sighting { at, from, to, text }| match to {
            Some(to) => (*at, format!("{} → {}  {text}", name(*from), name(*to))),
            None => (*at, format!("{} logs  {text}", name(*from))),
        });
        let faults = self.incidents.iter().map(|Incident { fault, nodes, begin, end, .. }| {
            let span = Some(end.since(*begin)).filter(|it| *it > Span::ZERO && *end < Time::MAX);
            let span = span.map(|span| format!(", for {}", format::seconds(span)));
            let fault = format::fault(fault, *nodes, config.names);
            (*begin, format!("FAULT  {fault}{}", span.unwrap_or_default()))
        });
        let mut lines: Vec<_> = seen.chain(faults).collect();
        lines.sort_by_key(|(at, _)| *at);
        let mut text = format!("\n\nThe way of job {job}");
        text.extend(lines.iter().map(|(at, line)| format!("\n{:>12}  {line}", format::time(*at))));
        if self.of(job).len() == KEPT {
            text += "\n\nSome steps in its middle may be left out.";
        } else if self.of(job).is_empty() {
            text += "\n\nNo packet or log line has its ID as text.";
        }
        text
    }
}

/// The UUIDs in some data, with or without their hyphens.
fn uuids(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let runs = data.split(|byte| !byte.is_ascii_hexdigit() && *byte != b'-');
    // A prefix such as `task-meta-` ends with letters that are digits too.
    runs.filter_map(|run| match run.last_chunk::<36>() {
        Some(end) if [8, 13, 18, 23].iter().all(|place| end[*place] == b'-') => Some(&end[..]),
        _ => run.rsplit(|byte| *byte == b'-').next().filter(|end| end.len() == 32),
    })
}
