//! Finds the writer of each version that was read, the order of each list, and the reads that no
//! order of the transactions explains.

use super::history::{Action, History, Status, Step, number};
use super::proof::Wrong;
use crate::hash::Map;

/// No transaction or step. As a writer, it stands for the initial version.
pub(super) const NONE: u32 = u32::MAX;

/// One of several writers of a value.
pub(super) const SEVERAL: u32 = u32::MAX - 1;

/// A read of what other transactions wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Read {
    pub(super) step: u32,
    pub(super) reader: u32,
    pub(super) key: u32,
    /// The writer of the value or of the last element, [`NONE`], or [`SEVERAL`].
    pub(super) writer: u32,
    /// How much of [`Versions::ordered`] the read saw. For [`SEVERAL`], the number of its
    /// candidates.
    pub(super) extent: u32,
}

/// The writers that are assumed for reads of [`SEVERAL`], by the index of the read.
pub(super) type Sources = Map<u32, u32>;

/// The versions of a key.
#[derive(Debug, Clone, Default)]
pub(super) struct Versions {
    /// The appends that reads show, as steps in the order of the list.
    pub(super) ordered: Vec<u32>,
    /// The transactions with other writes, sorted. They follow all ordered ones, in an open order.
    pub(super) open: Vec<u32>,
    /// The indices of the key's reads, sorted by writer.
    pub(super) reads: Vec<u32>,
}

/// What follows from the reads of a history.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    /// The transactions that committed, and those with an unknown outcome whose writes were read.
    /// If another one wrote the same value, such a transaction may commit after all others, which
    /// is as good as an abort.
    pub(super) is_member: Vec<bool>,
    pub(super) versions: Vec<Versions>,
    /// All reads that are not wrong, sorted by step.
    pub(super) reads: Vec<Read>,
    /// The writers of values that have several, sorted. [`NONE`] is the initial version.
    candidates: Vec<Vec<u32>>,
    /// The steps of wrong reads.
    pub(super) wrong: Vec<(u32, Wrong)>,
    /// Two appends of one value to a list. Reads of such a list say nothing.
    pub(super) repeated: Option<[u32; 2]>,
}

impl Facts {
    /// If `is_dirty`, transactions may read what is not committed.
    pub(super) fn new(history: &History, is_dirty: bool) -> Self {
        let is_member = history.transactions.iter().map(|it| it.status == Status::Committed);
        let facts = Self {
            is_member: is_member.collect(),
            versions: vec![Versions::default(); history.keys.len()],
            ..Self::default()
        };
        let mut analysis = Analysis {
            history,
            is_dirty,
            writes: Map::default(),
            links: vec![Links::default(); history.steps.len()],
            is_repeated: vec![false; history.keys.len()],
            groups: Map::default(),
            facts,
        };
        analysis.link_writes();
        analysis.read_all();
        analysis.finish()
    }

    /// The possible writers of a read of [`SEVERAL`]. They may include the reader.
    pub(super) fn candidates(&self, read: u32) -> &[u32] {
        &self.candidates[self.reads[read as usize].extent as usize]
    }

    /// The largest number of writers of a value that was read, or 0 if no read has several.
    pub(super) fn candidates_max(&self) -> usize {
        self.candidates.iter().map(Vec::len).max().unwrap_or(0)
    }

    pub(super) fn has_register_reads(&self, history: &History) -> bool {
        history
            .keys
            .iter()
            .zip(&self.versions)
            .any(|(key, it)| !key.is_list && !it.reads.is_empty())
    }

    /// A read with its assumed writer.
    pub(super) fn read(&self, index: u32, sources: &Sources) -> Read {
        let read = self.reads[index as usize];
        match read.writer {
            SEVERAL => Read { writer: sources.get(&index).copied().unwrap_or(SEVERAL), ..read },
            _ => read,
        }
    }

    /// The indices of the reads of a key that have this writer.
    pub(super) fn readers(&self, key: u32, writer: u32) -> &[u32] {
        let reads = &self.versions[key as usize].reads;
        let of = |read: &u32| self.reads[*read as usize].writer;
        let reads = &reads[reads.partition_point(|it| of(it) < writer)..];
        &reads[..reads.partition_point(|it| of(it) == writer)]
    }
}

/// The neighbours of a step. Each one is a step, or [`NONE`].
#[derive(Debug, Clone, Copy)]
struct Links {
    /// The last earlier write of the step's transaction to the step's key, and the next one after a
    /// write.
    before: u32,
    after: u32,
    /// An earlier write of the same value to the key.
    same: u32,
    /// The last list in which this append was found.
    list: u32,
    is_ordered: bool,
}

impl Default for Links {
    fn default() -> Self {
        Self { before: NONE, after: NONE, same: NONE, list: NONE, is_ordered: false }
    }
}

/// The appends of a list, up to its first wrong element.
#[derive(Debug, Default)]
struct Appends {
    /// The steps of the appends that count.
    steps: Vec<u32>,
    /// How many of the `steps` each prefix of the list has, from the empty one on. Longer prefixes
    /// are wrong.
    counts: Vec<u32>,
    wrong: Option<Wrong>,
}

struct Analysis<'a> {
    history: &'a History,
    is_dirty: bool,
    /// The last write of each value to each key.
    writes: Map<(u32, u64), u32>,
    links: Vec<Links>,
    is_repeated: Vec<bool>,
    /// The number of the candidates of each value, by its last write.
    groups: Map<u32, u32>,
    facts: Facts,
}

impl Analysis<'_> {
    fn writer(&self, step: u32) -> u32 {
        self.history.step(step).transaction
    }

    /// Whether the transaction of a write may have committed. In a dirty history, those with an
    /// unknown outcome had better not.
    fn counts(&self, write: u32) -> bool {
        match self.history.recorded(self.writer(write)).status {
            Status::Committed => true,
            Status::Aborted => false,
            Status::Unknown => !self.is_dirty,
        }
    }

    /// All writes of a value, from the last one.
    fn writes_of(&self, key: u32, value: u64) -> impl Iterator<Item = u32> + Clone {
        let same = |step: &u32| Some(self.links[*step as usize].same).filter(|it| *it != NONE);
        std::iter::successors(self.writes.get(&(key, value)).copied(), same)
    }

    fn link_writes(&mut self) {
        let history = self.history;
        self.writes.reserve(history.steps.len() / 2);
        let mut last = vec![NONE; history.keys.len()];
        for (index, &Step { transaction, key, action }) in (0_u32..).zip(&history.steps) {
            let last = &mut last[key as usize];
            let is_own = *last != NONE && *last >= history.steps_of(transaction).start;
            let before = if is_own { *last } else { NONE };
            self.links[index as usize].before = before;
            let Action::Write(value) = action else { continue };
            *last = index;
            if is_own {
                self.links[before as usize].after = index;
            }
            let Some(same) = self.writes.insert((key, value), index) else { continue };
            self.links[index as usize].same = same;
            // A client may retry an aborted transaction with the same values. Only dirty reads can
            // confuse the attempts.
            let is_live = |it: &u32| self.is_dirty || self.counts(*it);
            if history.keys[key as usize].is_list && is_live(&index) {
                let other = self.writes_of(key, value).skip(1).find(is_live);
                if let Some(other) = other {
                    self.is_repeated[key as usize] = true;
                    self.facts.repeated.get_or_insert([other, index]);
                }
            }
        }
    }

    fn read_all(&mut self) {
        let history = self.history;
        let mut of_lists: Vec<Vec<u32>> = vec![Vec::new(); history.keys.len()];
        for (index, step) in (0_u32..).zip(&history.steps) {
            let write = self.links[index as usize].before;
            let wrong = match step.action {
                Action::Write(_) | Action::Ignored => None,
                Action::Stray { .. } => Some(Wrong::Internal { write }),
                Action::List { .. } => {
                    of_lists[step.key as usize].push(index);
                    None
                }
                Action::Read(value) if write == NONE => self.read_register(index, value).err(),
                Action::Read(value) => {
                    (value != Some(history.written(write))).then_some(Wrong::Internal { write })
                }
            };
            self.facts.wrong.extend(wrong.map(|wrong| (index, wrong)));
        }
        for (key, reads) in (0_u32..).zip(of_lists) {
            if !reads.is_empty() && !self.is_repeated[key as usize] {
                self.read_list(key, &reads);
            }
        }
    }

    fn read_register(&mut self, step: u32, value: Option<u64>) -> Result<(), Wrong> {
        let Step { transaction: reader, key, .. } = self.history.step(step);
        let is_initial = self.history.keys[key as usize].may_start_with(value);
        let mut read = Read { step, reader, key, writer: NONE, extent: 0 };
        let Some((value, &last)) = value.and_then(|it| Some((it, self.writes.get(&(key, it))?)))
        else {
            self.facts.reads.extend(is_initial.then_some(read));
            return if is_initial { Ok(()) } else { Err(Wrong::Unwritten { value }) };
        };
        if self.is_dirty && (is_initial || self.writes_of(key, value).any(|it| !self.counts(it))) {
            return Ok(());
        }
        let (first, has_more) = {
            let mut others = self.writers(key, value, is_initial).filter(|it| *it != reader);
            let first = others.next().ok_or_else(|| self.blame(reader, key, value))?;
            (first, others.any(|other| other != first))
        };
        read.writer = if has_more { SEVERAL } else { first };
        if has_more {
            let fresh = number(self.facts.candidates.len());
            read.extent = *self.groups.entry(last).or_insert(fresh);
            if read.extent == fresh {
                let mut group: Vec<u32> = self.writers(key, value, is_initial).collect();
                group.sort_unstable();
                group.dedup();
                self.facts.candidates.push(group);
            }
        }
        self.facts.reads.push(read);
        Ok(())
    }

    /// The transactions from which others can read a value of a register.
    fn writers(&self, key: u32, value: u64, is_initial: bool) -> impl Iterator<Item = u32> {
        let is_visible = |it: &u32| {
            self.counts(*it) && (self.is_dirty || self.links[*it as usize].after == NONE)
        };
        let writers = self.writes_of(key, value).filter(is_visible).map(|it| self.writer(it));
        writers.chain(is_initial.then_some(NONE))
    }

    /// Why a reader can't have seen any write of a value.
    fn blame(&self, reader: u32, key: u32, value: u64) -> Wrong {
        let writes = self.writes_of(key, value);
        let write = writes.min_by_key(|&it| self.writer(it) == reader).expect("there is a write");
        if self.writer(write) == reader {
            Wrong::Future { write }
        } else if self.counts(write) {
            Wrong::Intermediate { write, next: self.links[write as usize].after }
        } else {
            Wrong::Aborted { write }
        }
    }

    /// Finds the append of each element.
    fn appends(&mut self, key: u32, list: u32) -> Appends {
        let history = self.history;
        let (elements, initial) =
            (&history.lists[list as usize], &history.keys[key as usize].initial);
        let mut found = Appends { counts: vec![0; initial.len() + 1], ..Appends::default() };
        for &value in elements.iter().skip(initial.len()) {
            let Some(write) = self.writes_of(key, value).max_by_key(|it| self.counts(*it)) else {
                found.wrong = Some(Wrong::Unwritten { value: Some(value) });
                break;
            };
            let before = self.links[write as usize].before;
            let is_twice = std::mem::replace(&mut self.links[write as usize].list, list) == list;
            found.wrong = if !self.counts(write) && !self.is_dirty {
                Some(Wrong::Aborted { write })
            } else if is_twice {
                Some(Wrong::Duplicate { write })
            } else if self.counts(write)
                && before != NONE
                && self.links[before as usize].list != list
            {
                Some(Wrong::Reordered { write, before })
            } else {
                None
            };
            if found.wrong.is_some() {
                break;
            }
            found.steps.extend(self.counts(write).then_some(write));
            found.counts.push(number(found.steps.len()));
        }
        found
    }

    /// How many of the appends a read has.
    fn extent(&self, read: u32, appends: &Appends) -> Result<u32, Wrong> {
        let Step { transaction, key, action } = self.history.step(read);
        let Action::List { list, length } = action else { unreachable!("it reads a list") };
        let elements = &self.history.lists[list as usize][..length as usize];
        if !elements.starts_with(&self.history.keys[key as usize].initial) {
            return Err(Wrong::Unwritten { value: None });
        }
        let Some(&extent) = appends.counts.get(length as usize) else {
            return Err(appends.wrong.expect("only a wrong element ends the counts"));
        };
        let Some(&write) = appends.steps[..extent as usize].last() else { return Ok(0) };
        let next = self.links[write as usize].after;
        if self.writer(write) == transaction {
            Err(if write < read { Wrong::Duplicate { write } } else { Wrong::Future { write } })
        } else if next != NONE && !self.is_dirty {
            Err(Wrong::Intermediate { write, next })
        } else {
            Ok(extent)
        }
    }

    /// Takes the order of a list from its longest read.
    fn read_list(&mut self, key: u32, reads: &[u32]) {
        let history = self.history;
        let lists = &history.keys[key as usize].lists;
        let all: Vec<Appends> = lists.iter().map(|&list| self.appends(key, list)).collect();
        let mut valid: Vec<(u32, usize, u32)> = Vec::with_capacity(reads.len());
        for &step in reads {
            let Action::List { list, .. } = history.step(step).action else { continue };
            let place = lists.binary_search(&list).expect("it is a list of this key");
            match self.extent(step, &all[place]) {
                Ok(extent) => valid.push((step, place, extent)),
                Err(wrong) => self.facts.wrong.push((step, wrong)),
            }
        }
        let Some(&(other, place, extent)) = valid.iter().rev().max_by_key(|it| it.2) else {
            return;
        };
        let ordered = all[place].steps[..extent as usize].to_vec();
        let shared =
            |it: &Appends| it.steps.iter().zip(&ordered).take_while(|(a, b)| a == b).count();
        let shared: Vec<usize> = all.iter().map(shared).collect();
        for (step, place, extent) in valid {
            if extent as usize > shared[place] {
                let writes = [&all[place].steps, &ordered].map(|steps| steps[shared[place]]);
                self.facts.wrong.push((step, Wrong::Incompatible { other, writes }));
                continue;
            }
            let writer = ordered[..extent as usize].last().map_or(NONE, |&it| self.writer(it));
            self.facts.reads.push(Read { step, reader: self.writer(step), key, writer, extent });
        }
        for &write in &ordered {
            self.links[write as usize].is_ordered = true;
            self.facts.is_member[history.step(write).transaction as usize] = true;
        }
        self.facts.versions[key as usize].ordered = ordered;
    }

    fn finish(self) -> Facts {
        let Self { history, links, is_repeated, mut facts, .. } = self;
        facts.reads.sort_unstable_by_key(|read| read.step);
        let writers = facts.reads.iter().map(|read| read.writer);
        for writer in writers.chain(facts.candidates.iter().flatten().copied()) {
            if writer < SEVERAL {
                facts.is_member[writer as usize] = true;
            }
        }
        for (&Step { transaction, key, action }, links) in history.steps.iter().zip(links) {
            let open = &mut facts.versions[key as usize].open;
            if matches!(action, Action::Write(_))
                && facts.is_member[transaction as usize]
                && !links.is_ordered
                && !is_repeated[key as usize]
                && open.last() != Some(&transaction)
            {
                open.push(transaction);
            }
        }
        for (index, read) in (0_u32..).zip(&facts.reads) {
            facts.versions[read.key as usize].reads.push(index);
        }
        for versions in &mut facts.versions {
            versions.reads.sort_by_key(|&read| facts.reads[read as usize].writer);
        }
        facts
    }
}
