//! What the store held before the history, if the history does not say.
//!
//! The reads usually leave a key only one first value. A key with several is *open*. A check lets
//! each read of an open key choose among them, so an anomaly that it finds holds for all of them.
//! If it finds none, [`Choice`] looks for one first value for each key.

use super::history::{Action, History, Status};
use crate::hash::Map;

/// The writes of one value to one key.
#[derive(Debug, Clone, Copy)]
struct Writes {
    /// The number of writes that may have committed.
    live: usize,
    first_call: i64,
}

/// A read of a register by a transaction that had not written it.
#[derive(Debug, Clone, Copy)]
struct Sighting {
    value: Option<u64>,
    call: i64,
    returned: i64,
}

/// Whether a key may have started with a value that the history writes too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Coincidence {
    /// Only if the key's values repeat, or if the value was read before it was written. Otherwise
    /// each value identifies its write.
    IfShown,
    Possible,
}

impl History {
    /// States that the first values of the keys are unknown. Call it after the last transaction is
    /// added. A level then holds if it holds for some first values.
    ///
    /// A key may start with a value or with elements that no transaction wrote. A register may also
    /// start with a value that is written several times. A value that is written only once counts
    /// if a read of it began before any write to the register had returned, and if either the
    /// register's other values repeat or the read returned before that one write began. Any later
    /// read of such a value is attributed to the write, even at a level without real-time order.
    ///
    /// Returns the keys whose first value or elements follow from the reads.
    pub fn set_initial_unknown(&mut self) -> Vec<(u64, Vec<u64>)> {
        self.infer_initial(Coincidence::IfShown, &|_, _| true)
    }

    /// Finds the possible first values of the keys that have none yet. `is_possible` gets the name
    /// of a register and a value.
    pub(super) fn infer_initial(
        &mut self,
        coincidence: Coincidence,
        is_possible: &dyn Fn(u64, u64) -> bool,
    ) -> Vec<(u64, Vec<u64>)> {
        let survey = Accesses::new(self);
        let mut shown = Vec::new();
        for (number, key) in (0_u32..).zip(&mut self.keys).filter(|it| it.1.initial.is_empty()) {
            let is_shown = if key.is_list {
                key.initial = survey.first_elements(number, &self.lists);
                true
            } else {
                let is_possible = |value| is_possible(key.name, value);
                let (values, is_shown) = survey.first_values(number, coincidence, &is_possible);
                if values.len() > 1 {
                    key.open_sorted.clone_from(&values);
                    key.open_sorted.sort_unstable();
                    key.open = values;
                } else {
                    key.initial = values;
                }
                is_shown
            };
            if is_shown && !key.initial.is_empty() {
                shown.push((key.name, key.initial.clone()));
            }
        }
        shown
    }

    /// Whether some key has several possible first values.
    pub(super) fn has_open_keys(&self) -> bool {
        self.keys.iter().any(|key| !key.open.is_empty())
    }
}

/// The reads and writes of a history, by key.
struct Accesses {
    has_times: bool,
    writes: Map<(u32, u64), Writes>,
    keys: Vec<KeyAccesses>,
}

#[derive(Debug, Clone, Default)]
struct KeyAccesses {
    /// The first return of a writer.
    written_by: Option<i64>,
    /// Whether some value has two writes that may have committed.
    repeats: bool,
    /// The reads of a register, by time of return.
    sightings: Vec<Sighting>,
    /// The list and the length of each read of a list.
    lists: Vec<(u32, u32)>,
}

impl Accesses {
    fn new(history: &History) -> Self {
        let mut writes: Map<(u32, u64), Writes> = Map::default();
        let mut keys = vec![KeyAccesses::default(); history.keys.len()];
        let mut last_writer = vec![None; keys.len()];
        for step in &history.steps {
            let (key, writer) = (&mut keys[step.key as usize], &mut last_writer[step.key as usize]);
            let transaction = history.recorded(step.transaction);
            let (call, returned) = (transaction.call, transaction.returned);
            match step.action {
                Action::Write(value) => {
                    let blank = Writes { live: 0, first_call: call };
                    let writes = writes.entry((step.key, value)).or_insert(blank);
                    writes.live += usize::from(transaction.status != Status::Aborted);
                    writes.first_call = call.min(writes.first_call);
                    key.repeats |= writes.live > 1;
                    key.written_by = Some(key.written_by.map_or(returned, |it| it.min(returned)));
                    *writer = Some(step.transaction);
                }
                Action::Read(value) if *writer != Some(step.transaction) => {
                    key.sightings.push(Sighting { value, call, returned });
                }
                Action::List { list, length } => key.lists.push((list, length)),
                Action::Read(_) | Action::Stray { .. } | Action::Ignored => {}
            }
        }
        for key in &mut keys {
            key.sightings.sort_by_key(|sighting| sighting.returned);
        }
        Self { has_times: history.has_times(), writes, keys }
    }

    /// The elements that no transaction appended, and that all reads of a list begin with.
    fn first_elements(&self, key: u32, lists: &[Vec<u64>]) -> Vec<u64> {
        let mut first: Option<&[u64]> = None;
        for &(list, length) in &self.keys[key as usize].lists {
            let read = &lists[list as usize][..length as usize];
            let is_foreign = |value: &&u64| !self.writes.contains_key(&(key, **value));
            let known =
                first.unwrap_or_else(|| &read[..read.iter().take_while(is_foreign).count()]);
            first = Some(&known[..known.iter().zip(read).take_while(|(a, b)| a == b).count()]);
        }
        first.unwrap_or_default().to_vec()
    }

    /// The first values of a register that can explain a read, the most likely one first, and
    /// whether no write explains that read.
    fn first_values(
        &self,
        key: u32,
        coincidence: Coincidence,
        is_possible: &dyn Fn(u64) -> bool,
    ) -> (Vec<u64>, bool) {
        let KeyAccesses { written_by, repeats, sightings, .. } = &self.keys[key as usize];
        if sightings.iter().any(|sighting| sighting.value.is_none()) {
            return (Vec::new(), false);
        }
        let (mut values, mut is_shown) = (Vec::new(), false);
        let mut known: Map<u64, ()> = Map::default();
        for sighting in sightings {
            let Some(value) = sighting.value.filter(|value| is_possible(*value)) else { continue };
            // Only the first value explains this read, so every other choice is a violation.
            let Some(writes) = self.writes.get(&(key, value)) else { return (vec![value], true) };
            let is_early = !self.has_times || written_by.is_none_or(|time| sighting.call <= time);
            let is_ahead = self.has_times && sighting.returned < writes.first_call;
            let may_coincide = coincidence == Coincidence::Possible || *repeats && writes.live > 0;
            if (writes.live > 1 || is_early && (is_ahead || may_coincide))
                && known.insert(value, ()).is_none()
            {
                values.push(value);
                is_shown |= is_early && is_ahead;
            }
        }
        (values, is_shown)
    }
}

/// Checks a history. A violation has the transactions that are involved in it.
type Check<'a, E> = &'a mut dyn FnMut(&History) -> Result<Option<Vec<u32>>, E>;

/// A search for first values with which a level holds.
pub(super) struct Choice<'a, E> {
    original: &'a History,
    /// A copy of the history with the first values that are being tried.
    trial: History,
    /// The chosen first value of each open key, if it has one yet.
    chosen: Vec<Option<u64>>,
    check: Check<'a, E>,
}

impl<'a, E> Choice<'a, E> {
    pub(super) fn new(original: &'a History, check: Check<'a, E>) -> Self {
        Self { original, trial: original.clone(), chosen: vec![None; original.keys.len()], check }
    }

    /// Checks the chosen values, with the most likely value for each other key.
    pub(super) fn try_likely(&mut self) -> Result<Option<Vec<u32>>, E> {
        self.try_with(|open| open.first().copied())
    }

    /// Whether the level holds for some first values. `involved` is what
    /// [`try_likely`](Self::try_likely) has found.
    pub(super) fn search(&mut self, mut involved: Vec<u32>) -> Result<bool, E> {
        // The keys that have a choice, each with the number of its values that were tried.
        let mut path: Vec<(usize, usize)> = Vec::new();
        loop {
            path.extend(self.suspect(&involved).map(|key| (key, 0)));
            loop {
                let Some((key, tried)) = path.last_mut() else { return Ok(false) };
                self.chosen[*key] = self.original.keys[*key].open.get(*tried).copied();
                *tried += 1;
                if self.chosen[*key].is_none() {
                    path.pop();
                } else if self.try_with(|_| None)?.is_none() {
                    break;
                }
            }
            match self.try_likely()? {
                Some(transactions) => involved = transactions,
                None => return Ok(true),
            }
        }
    }

    /// An open key without a choice, if possible one that these transactions use.
    fn suspect(&self, involved: &[u32]) -> Option<usize> {
        let history = self.original;
        let steps = involved.iter().flat_map(|&transaction| history.steps_of(transaction));
        let mut keys =
            steps.map(|step| history.step(step).key as usize).chain(0..self.chosen.len());
        keys.find(|&key| self.chosen[key].is_none() && !history.keys[key].open.is_empty())
    }

    /// Checks the chosen values. `default` may pick one of the values of each other open key.
    fn try_with(&mut self, default: fn(&[u64]) -> Option<u64>) -> Result<Option<Vec<u32>>, E> {
        let keys = self.trial.keys.iter_mut().zip(&self.original.keys).zip(&self.chosen);
        for ((key, original), chosen) in keys.filter(|((_, it), _)| !it.open.is_empty()) {
            key.clone_from(original);
            if let Some(value) = chosen.or_else(|| default(&original.open)) {
                key.start_with(value);
            }
        }
        (self.check)(&self.trial)
    }
}
