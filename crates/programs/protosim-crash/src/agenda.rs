//! Decides which faults to try next, so that a search is useful whenever it is cut short.
//!
//! A *task* is one round at one moment. The *first pass* has the first and the last moment of each
//! [site](crate::site). Each later pass halves the gaps between the moments that were tried. After
//! a new kind of failure, every other task is one that helps to tell its cause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protosim_harness::cli::Slice;
use protosim_harness::report::searched::{Share, ShareUnit};
use protosim_kernel::CrashPoint;
use schemars::JsonSchema;
use serde::Serialize;

use crate::fault::{BLOCK, Round, is_output, spans, written};

/// The unit that a disk writes atomically.
const SECTOR: u64 = 512;

/// The calls with which a commit usually ends: a write, a sync and a printed line.
const COMMIT_CALLS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Task {
    pub(crate) round: Round,
    pub(crate) moment: usize,
}

/// Tasks that are alike. The number says whether a write spans sectors or blocks, where that matters.
type Family = (Round, u64, u8);

#[derive(Clone, Copy, Debug)]
struct Entry {
    family: Family,
    pass: u32,
    /// False if the entry belongs to another slice.
    is_own: bool,
}

/// How many crash points have had the faults of one round.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "CrashCoverage")]
pub(crate) struct Coverage {
    pub(crate) faults: &'static str,
    pub(crate) tried: usize,
    /// The number of crash points at which the round's faults can strike.
    pub(crate) points: usize,
}

/// The time that some tasks will take on one core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Forecast {
    pub(crate) ns: u64,
    /// Whether the forecast leaves out rounds that have not begun, and whose cost is unknown.
    pub(crate) is_lower_bound: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Agenda {
    entries: BTreeMap<Task, Entry>,
    /// The tasks of each family, in order.
    families: BTreeMap<Family, Vec<Task>>,
    queue: VecDeque<Task>,
    started: BTreeSet<Task>,
    /// The tasks that were started out of turn, to explain a failure.
    follow_ups: Vec<Task>,
    /// The finished tasks, each with its duration in nanoseconds.
    done: BTreeMap<Task, u64>,
    /// The number of unfinished tasks in this slice: in the first pass, and in all.
    left_in_first_pass: usize,
    left: usize,
    /// The earliest task with each kind of failure.
    first_failures: BTreeMap<u64, Task>,
}

impl Agenda {
    /// `sites` has the site of each moment.
    pub(crate) fn new(
        points: &[CrashPoint],
        sites: &[u64],
        rounds: &[Round],
        slice: Option<Slice>,
    ) -> Self {
        let mut families = BTreeMap::<Family, Vec<Task>>::new();
        for &round in rounds {
            for moment in (0..sites.len()).filter(|moment| round.applies(points, *moment)) {
                let task = Task { round, moment };
                let family = (round, sites[moment], width(points, task));
                families.entry(family).or_default().push(task);
            }
        }

        let mut agenda = Self::default();
        let mut stages = BTreeMap::<_, Vec<Task>>::new();
        for (&family, tasks) in &families {
            for (task, pass) in spread(tasks) {
                agenda.entries.insert(task, Entry { family, pass, is_own: false });
                let stage =
                    if task == tasks[0] && is_end_of_commit(points, task) { 0 } else { pass + 1 };
                stages.entry((stage, priority(points, task))).or_default().push(task);
            }
        }

        agenda.families = families;

        // The rounds take turns within a stage, so that even a short search has each kind of fault.
        let mut order = Vec::new();
        let mut turns = BTreeMap::<(u32, Round), usize>::new();
        for ((stage, (round, _)), mut tasks) in stages {
            tasks.sort();
            for (task, _) in spread(&tasks) {
                let turn = turns.entry((stage, round)).or_default();
                order.push(((stage, *turn), task));
                *turn += 1;
            }
        }
        order.sort_by_key(|(place, _)| *place);
        for ((_, task), index) in order.into_iter().zip(0..) {
            if slice.is_none_or(|slice| index % slice.total == slice.index - 1) {
                agenda.enqueue(task);
            }
        }
        agenda
    }

    fn enqueue(&mut self, task: Task) {
        let entry = self.entries.get_mut(&task).expect("each task has an entry");
        entry.is_own = true;
        self.left += 1;
        self.left_in_first_pass += usize::from(entry.pass == 0);
        self.queue.push_back(task);
    }

    /// Moves a task to the front. Returns false if the search has no such task.
    pub(crate) fn prefer(&mut self, task: Task) -> bool {
        let exists = self.entries.contains_key(&task);
        if exists {
            self.queue.push_front(task);
        }
        exists
    }

    pub(crate) fn has_other_slices(&self) -> bool {
        self.entries.values().any(|entry| !entry.is_own)
    }

    pub(crate) fn take(&mut self) -> Option<Task> {
        while self.queue.front().is_some_and(|task| self.started.contains(task)) {
            self.queue.pop_front();
        }
        // Explaining one bug must not use up the time in which another one is found.
        let mut task = None;
        if self.queue.is_empty() || self.started.len() % 2 == 1 {
            task = self.next_follow_up();
            self.follow_ups.extend(task);
        }
        let task = task.or_else(|| self.queue.pop_front())?;
        self.started.insert(task);
        Some(task)
    }

    /// Notes that a task has had a failure. `kind` is the same for failures that are alike.
    pub(crate) fn note_failure(&mut self, task: Task, kind: u64) {
        let first = self.first_failures.entry(kind).or_insert(task);
        *first = task.min(*first);
    }

    /// A task that is needed to explain a failure. The earliest failures come first.
    fn next_follow_up(&self) -> Option<Task> {
        let failed: BTreeSet<_> = self.first_failures.values().copied().collect();
        failed.into_iter().find_map(|task| self.follow_up(task))
    }

    fn follow_up(&self, failed: Task) -> Option<Task> {
        let Task { round, moment } = failed;
        if round == Round::Recoveries {
            return None;
        }
        let is_open = |task: &Task| self.entries.contains_key(task) && !self.started.contains(task);

        // Find the first moment of its family that fails. That is usually the very first one.
        let family = &self.families[&self.entries[&failed].family];
        let earlier = &family[..family.partition_point(|task| *task < failed)];
        let index = match earlier.iter().rposition(|task| !is_open(task)) {
            Some(tried) => (tried + 1).midpoint(earlier.len()),
            None => 0,
        };
        if let Some(task) = earlier.get(index) {
            return Some(*task);
        }

        // The fault may only stop the program where a kill does the same harm. The moment before
        // tells whether this one opens the unsafe window.
        let kill = |moment| Task { round: Round::Kills, moment };
        let neighbour = match round {
            Round::FullDisks | Round::IoErrors => kill(moment + 1),
            Round::Kills | Round::PowerLosses | Round::TornWrites | Round::Recoveries => {
                let earlier = self.entries.range(Task { round, moment: 0 }..failed);
                earlier.map(|(task, _)| *task).next_back().unwrap_or(failed)
            }
        };
        // A failed sync may only lose what a power loss does.
        let loss = (round == Round::IoErrors).then_some(Task { round: Round::PowerLosses, moment });
        [kill(moment), neighbour].into_iter().chain(loss).find(is_open)
    }

    pub(crate) fn finish(&mut self, task: Task, duration_ns: u64) {
        self.done.insert(task, duration_ns);
        let entry = self.entries[&task];
        if entry.is_own {
            self.left -= 1;
            self.left_in_first_pass -= usize::from(entry.pass == 0);
        }
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.left == 0
    }

    /// Whether each site has had each fault.
    pub(crate) const fn has_tried_all_sites(&self) -> bool {
        self.left_in_first_pass == 0
    }

    /// Whether each failure has had the tasks that explain it.
    pub(crate) fn has_explained_failures(&self) -> bool {
        self.next_follow_up().is_none()
            && self.follow_ups.iter().all(|task| self.done.contains_key(task))
    }

    pub(crate) fn coverage(&self) -> Vec<Coverage> {
        let mut rounds = BTreeMap::new();
        for (task, _) in self.entries.iter().filter(|(_, entry)| entry.is_own) {
            let empty = Coverage { faults: task.round.name(), tried: 0, points: 0 };
            let coverage = rounds.entry(task.round).or_insert(empty);
            coverage.points += 1;
            coverage.tried += usize::from(self.done.contains_key(task));
        }
        rounds.into_values().collect()
    }

    /// How many crash points have had the faults of all rounds.
    pub(crate) fn share(&self) -> Share {
        let mut moments = BTreeMap::new();
        for (task, _) in self.entries.iter().filter(|(_, entry)| entry.is_own) {
            *moments.entry(task.moment).or_insert(true) &= self.done.contains_key(task);
        }
        let reached = moments.values().filter(|is_complete| **is_complete).count() as u64;
        Share { unit: ShareUnit::CrashPoints, reached, total: moments.len() as u64 }
    }

    /// The rest of the first pass, or else of all passes. A task costs as much as the finished ones
    /// of its family, or else of its round.
    pub(crate) fn forecast(&self) -> Forecast {
        let mut of_family = BTreeMap::<Family, Vec<u64>>::new();
        let mut of_round = BTreeMap::<Round, Vec<u64>>::new();
        for (task, duration) in &self.done {
            of_family.entry(self.entries[task].family).or_default().push(*duration);
            of_round.entry(task.round).or_default().push(*duration);
        }
        // The tasks of a round differ too much for one or two of them to stand for the others.
        of_round.retain(|_, durations| durations.len() > 2);
        let of_family = means(of_family);
        let of_round = means(of_round);

        let mut forecast = Forecast { ns: 0, is_lower_bound: false };
        for (task, entry) in &self.entries {
            let counts = entry.pass == 0 || self.has_tried_all_sites();
            if !entry.is_own || !counts || self.done.contains_key(task) {
                continue;
            }
            match of_family.get(&entry.family).or_else(|| of_round.get(&task.round)) {
                Some(mean) => forecast.ns += mean,
                None => forecast.is_lower_bound = true,
            }
        }
        forecast
    }
}

fn means<K: Ord>(durations: BTreeMap<K, Vec<u64>>) -> BTreeMap<K, u64> {
    let mean = |all: Vec<u64>| all.iter().sum::<u64>() / all.len() as u64;
    durations.into_iter().map(|(key, all)| (key, mean(all))).collect()
}

/// The call that the faults of a task concern. The exit has none.
fn call(points: &[CrashPoint], task: Task) -> Option<&CrashPoint> {
    let index = match task.round {
        Round::FullDisks => task.moment,
        Round::Kills
        | Round::PowerLosses
        | Round::IoErrors
        | Round::TornWrites
        | Round::Recoveries => task.moment.saturating_sub(1),
    };
    points.get(index)
}

/// Only a write that spans blocks can be short, and only one that spans sectors can be torn.
fn width(points: &[CrashPoint], task: Task) -> u8 {
    let Some(write) = call(points, task).and_then(written) else { return 0 };
    let spans = |unit| u8::from(spans(write, unit));
    match task.round {
        Round::FullDisks => spans(BLOCK),
        Round::TornWrites => spans(BLOCK) + spans(SECTOR),
        Round::Kills | Round::PowerLosses | Round::IoErrors | Round::Recoveries => 0,
    }
}

/// Whether a task has a common fault just before a printed line. A store takes that path all the
/// time, so one task of each such family begins the first pass.
fn is_end_of_commit(points: &[CrashPoint], task: Task) -> bool {
    let mut next_calls = points.iter().skip(task.moment).take(COMMIT_CALLS);
    task.round <= Round::PowerLosses && next_calls.any(is_output)
}

/// Orders the tasks of a pass. The exit comes first, and writes follow all other calls.
fn priority(points: &[CrashPoint], task: Task) -> (Round, u8) {
    match call(points, task) {
        None if task.round == Round::PowerLosses => (task.round, 0),
        Some(point) if written(point).is_some() => (task.round, 2),
        Some(_) | None => (task.round, 1),
    }
}

/// The first and the last item with the depth 0, then the one between them with the depth 1, then
/// those in the two halves, and so on.
fn spread<T: Copy>(items: &[T]) -> Vec<(T, u32)> {
    let Some(last) = items.len().checked_sub(1) else { return Vec::new() };
    let mut order = vec![(items[0], 0)];
    if last > 0 {
        order.push((items[last], 0));
    }
    let mut gaps = VecDeque::from([(0_usize, last, 1)]);
    while let Some((low, high, depth)) = gaps.pop_front() {
        if high - low > 1 {
            let middle = low.midpoint(high);
            order.push((items[middle], depth));
            gaps.extend([(low, middle, depth + 1), (middle, high, depth + 1)]);
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::sites;
    use crate::test_support::points;

    /// A long log, with a compaction near its end.
    fn agenda(rounds: &[Round], slice: Option<Slice>) -> Agenda {
        let commits = |count| "write log, sync log, ".repeat(count);
        let points = points(&(commits(900) + "rename t f, " + &commits(99) + "remove lock"));
        Agenda::new(&points, &sites(&points), rounds, slice)
    }

    fn first_pass(agenda: &mut Agenda) -> Vec<Task> {
        let mut tasks = Vec::new();
        while !agenda.has_tried_all_sites() {
            let task = agenda.take().unwrap();
            agenda.finish(task, 1000);
            tasks.push(task);
        }
        tasks
    }

    #[test]
    fn first_pass_is_short_and_reaches_the_rare_calls_first() {
        let tasks = first_pass(&mut agenda(&Round::SINGLE, None));
        let place = |round, moment| tasks.iter().position(|task| *task == Task { round, moment });
        assert!(tasks.len() < 70, "{}", tasks.len());
        assert!(place(Round::Kills, 1801).unwrap() < place(Round::Kills, 1).unwrap());
        assert!(
            place(Round::PowerLosses, 2001).unwrap() < place(Round::PowerLosses, 1801).unwrap()
        );
    }

    #[test]
    fn kinds_of_faults_take_turns() {
        let tasks = first_pass(&mut agenda(&Round::SINGLE, None));
        let rounds = |tasks: &[Task]| BTreeSet::from_iter(tasks.iter().map(|task| task.round));
        assert_eq!(rounds(&tasks[..2 * Round::SINGLE.len()]), rounds(&tasks));
    }

    #[test]
    fn later_passes_sample_the_whole_run() {
        let mut agenda = agenda(&[Round::Kills], None);
        let mut moments: Vec<_> = (0..80).map(|_| agenda.take().unwrap().moment).collect();
        moments.sort_unstable();
        assert!(moments.windows(2).all(|pair| pair[1] - pair[0] < 100), "{moments:?}");
    }

    #[test]
    fn slices_share_out_all_tasks() {
        let mut all = Vec::new();
        for index in 1..=3 {
            let mut agenda = agenda(&[Round::Kills], Some(Slice { index, total: 3 }));
            all.extend(std::iter::from_fn(|| agenda.take()).map(|task| task.moment));
        }
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(1..=2001));
    }

    #[test]
    fn start_of_a_window_in_a_long_series_is_found_by_bisection() {
        let points = points(&("write f, ".repeat(1000) + "sync f"));
        let sites = sites(&points);
        let mut agenda = Agenda::new(&points, &sites, &[Round::Kills], None);
        let mut tried = BTreeSet::new();
        while !(tried.contains(&636) && tried.contains(&637)) {
            let task = agenda.take().unwrap();
            if (637..1000).contains(&task.moment) {
                agenda.note_failure(task, sites[task.moment]);
            }
            tried.insert(task.moment);
        }
        assert!(tried.len() < 30, "{tried:?}");
    }

    #[test]
    fn forecast_counts_only_the_tasks_that_will_run() {
        let mut agenda = agenda(&[Round::Kills], None);
        assert!(agenda.forecast().is_lower_bound);
        let tried = first_pass(&mut agenda).len();
        let ns = 1000 * (2001 - tried as u64);
        assert_eq!(agenda.forecast(), Forecast { ns, is_lower_bound: false });
        assert_eq!(agenda.coverage(), [Coverage { faults: "kills", tried, points: 2001 }]);
    }
}
