//! What the store held before the history.

use super::history::{Action, History, Status, Step};
use crate::hash::Map;

impl History {
    /// Takes what no transaction wrote as the first value of its key, if it was read before any
    /// write to that key was certainly done, and if no read contradicts it. Returns these keys,
    /// each with its value or its elements.
    ///
    /// This is a guess, which the result of a check should state.
    pub fn assume_initial(&mut self) -> Vec<(u64, Vec<u64>)> {
        let mut written: Map<(u32, u64), ()> = Map::default();
        // For each key, the first return of a writer.
        let mut done = vec![i64::MAX; self.keys.len()];
        for step in &self.steps {
            let Action::Write(value) = step.action else { continue };
            written.insert((step.key, value), ());
            let done = &mut done[step.key as usize];
            *done = self.recorded(step.transaction).returned.min(*done);
        }
        let mut found: Vec<Option<&[u64]>> = vec![None; self.keys.len()];
        for step in &self.steps {
            let Some(read) = self.elements(step) else { continue };
            let is_foreign = |value: &&u64| !written.contains_key(&(step.key, **value));
            let foreign = &read[..read.iter().take_while(is_foreign).count()];
            let first = &mut found[step.key as usize];
            if self.keys[step.key as usize].is_list {
                let known = first.unwrap_or(foreign);
                let shared = known.iter().zip(foreign).take_while(|(a, b)| a == b).count();
                *first = Some(&known[..shared]);
            } else if read.is_empty() || first.is_none() && !foreign.is_empty() {
                *first = Some(foreign);
            }
        }
        let is_early = self.early_reads(&found, &done);
        let found = found
            .into_iter()
            .zip(is_early)
            .map(|(first, is_early)| first.filter(|_| is_early).unwrap_or_default().to_vec());
        let found: Vec<Vec<u64>> = found.collect();
        for (key, first) in self.keys.iter_mut().zip(found) {
            key.initial = first;
        }
        let keys = self.keys.iter().filter(|key| !key.initial.is_empty());
        keys.map(|key| (key.name, key.initial.clone())).collect()
    }

    /// What a read returned, without the transaction's own appends.
    fn elements<'a>(&'a self, step: &'a Step) -> Option<&'a [u64]> {
        match &step.action {
            Action::Read(value) => Some(value.as_slice()),
            Action::List { list, length } => Some(&self.lists[*list as usize][..*length as usize]),
            Action::Write(_) | Action::Stray { .. } | Action::Ignored => None,
        }
    }

    /// For each key, whether it is possible that `first` was read before all writes. A list keeps
    /// its first elements, so any read shows them.
    fn early_reads(&self, first: &[Option<&[u64]>], done: &[i64]) -> Vec<bool> {
        let mut is_early: Vec<bool> = self.keys.iter().map(|key| key.is_list).collect();
        let mut has_written: Map<(u32, u64), ()> = Map::default();
        for step in &self.steps {
            let (key, transaction) = (step.key as usize, self.recorded(step.transaction));
            if is_early[key] || first[key].is_none_or(<[u64]>::is_empty) {
                continue;
            }
            if matches!(step.action, Action::Write(_)) && transaction.status == Status::Committed {
                has_written.insert((step.key, transaction.process), ());
            }
            is_early[key] = self.elements(step) == first[key]
                && !has_written.contains_key(&(step.key, transaction.process))
                && (!self.has_times() || transaction.call <= done[key]);
        }
        is_early
    }
}
