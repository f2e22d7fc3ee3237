//! Decides each level by its definition, with all orders of all transactions.

use super::verifier::Record;
use crate::transactions::{Access, Level, Outcome, Transaction};

/// The content of both keys. A register is a list of all its values.
type Store = [Vec<u64>; 2];

/// Whether some set of transactions, with all committed ones, satisfies the level. The id of each
/// transaction is its index.
pub(super) fn satisfies(record: &Record, level: Level) -> bool {
    let all = &record.transactions;
    let with = |outcome| all.iter().filter(|it| it.outcome == outcome).map(|it| 1 << it.id).sum();
    let (unknown, aborted): (u32, u32) = (with(Outcome::Unknown), with(Outcome::Aborted));
    (0..=unknown).filter(|lost| lost & !unknown == 0).any(|lost| {
        let members: Vec<_> = all.iter().filter(|it| (lost | aborted) >> it.id & 1 == 0).collect();
        let definition = Definition { record, level, members: &members };
        let mut states = vec![State::Waiting; members.len()];
        match level >= Level::SnapshotIsolation {
            true => definition.executes(&mut states, &mut Vec::new()),
            false => definition.has_order(&mut Vec::new()),
        }
    })
}

/// A transaction in an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    /// The transaction started after this many commits.
    Started(usize),
    Committed,
}

/// A read of what others wrote: its reader, its key, and the numbers of versions that explain it.
type Choice<'a> = (&'a Transaction, u64, Vec<usize>);

struct Definition<'a> {
    record: &'a Record,
    level: Level,
    members: &'a [&'a Transaction],
}

/// The values that accesses write to a key.
fn values(accesses: &[(u64, Access)], key: u64) -> Vec<u64> {
    let value = |(other, access): &(u64, Access)| match access {
        Access::Append(value) | Access::Write(value) if *other == key => Some(*value),
        Access::Append(_) | Access::Write(_) | Access::List(_) | Access::Read(_) => None,
    };
    accesses.iter().filter_map(value).collect()
}

fn writes(transaction: &Transaction, key: u64) -> bool {
    !values(&transaction.accesses, key).is_empty()
}

fn conflict(a: &Transaction, b: &Transaction) -> bool {
    (0..2).any(|key| writes(a, key) && writes(b, key))
}

/// Whether `b` is a later transaction of the process of `a`.
fn follows(a: &Transaction, b: &Transaction) -> bool {
    a.process == b.process && a.id < b.id && a.outcome != Outcome::Unknown
}

impl<'a> Definition<'a> {
    /// Whether the level demands that `a` commits before `b` starts.
    fn must_precede(&self, a: &Transaction, b: &Transaction) -> bool {
        let is_earlier = matches!(a.outcome, Outcome::Committed(at) if at < b.call);
        let version = |it: &Transaction| {
            self.record.versions[usize::try_from(it.id).unwrap()]
                .filter(|_| it.outcome != Outcome::Unknown)
        };
        let has_times =
            matches!(self.level, Level::StrongSnapshotIsolation | Level::StrictSerializable);
        let has_sessions = matches!(
            self.level,
            Level::Causal | Level::StrongSessionSnapshotIsolation | Level::Sequential
        );
        has_times && is_earlier
            || (has_times || has_sessions) && follows(a, b)
            || version(a).is_some() && version(a) < version(b) && conflict(a, b)
    }

    fn returns(&self, access: &Access, content: &[u64]) -> bool {
        match access {
            Access::List(list) => list == content,
            Access::Read(value) => *value == content.last().copied().or(self.record.initial),
            Access::Append(_) | Access::Write(_) => true,
        }
    }

    /// Whether an execution with snapshots can end. If it is serial, no two transactions overlap.
    fn executes(&self, states: &mut [State], log: &mut Vec<&'a Transaction>) -> bool {
        let is_busy = self.level >= Level::RepeatableRead
            && states.iter().any(|state| matches!(state, State::Started(_)));
        let is_done = states.iter().all(|state| *state == State::Committed);
        is_done
            || (0..states.len()).any(|place| {
                let (state, it, commits) = (states[place], self.members[place], log.len());
                states[place] = match state {
                    State::Waiting if !is_busy && self.may_start(it, log) => {
                        State::Started(commits)
                    }
                    State::Started(start)
                        if !log[start..].iter().any(|other| conflict(it, other)) =>
                    {
                        log.push(it);
                        State::Committed
                    }
                    State::Waiting | State::Started(_) | State::Committed => return false,
                };
                let found = self.executes(states, log);
                states[place] = state;
                log.truncate(commits);
                found
            })
    }

    fn is_next(&self, it: &Transaction, log: &[&Transaction]) -> bool {
        let is_done = |other: &&&Transaction| log.iter().any(|done| done.id == other.id);
        self.members.iter().all(|other| is_done(&other) || !self.must_precede(other, it))
    }

    fn may_start(&self, it: &Transaction, log: &[&Transaction]) -> bool {
        let content = |key| log.iter().flat_map(|it| values(&it.accesses, key)).collect();
        let mut store: Store = [content(0), content(1)];
        self.is_next(it, log)
            && it.accesses.iter().all(|(key, access)| {
                let content = &mut store[usize::from(*key == 1)];
                content.extend(values(&[(*key, access.clone())], *key));
                it.outcome == Outcome::Unknown || self.returns(access, content)
            })
    }

    /// Whether some order of the commits explains the reads at a weak level.
    fn has_order(&self, order: &mut Vec<&'a Transaction>) -> bool {
        if order.len() == self.members.len() {
            return self
                .choices(order)
                .is_some_and(|all| self.choose(order, &all, &mut Vec::new()));
        }
        self.members.iter().any(|&next| {
            if order.iter().any(|it| it.id == next.id) || !self.is_next(next, order) {
                return false;
            }
            order.push(next);
            let found = self.has_order(order);
            order.pop();
            found
        })
    }

    /// The reads of others' writes. `None` if a transaction misses its own.
    fn choices(&self, order: &[&'a Transaction]) -> Option<Vec<Choice<'a>>> {
        let mut found = Vec::new();
        for (place, &reader) in
            order.iter().enumerate().filter(|it| it.1.outcome != Outcome::Unknown)
        {
            for (step, (key, access)) in reader.accesses.iter().enumerate() {
                let own = values(&reader.accesses[..step], *key);
                match access {
                    Access::Append(_) | Access::Write(_) => continue,
                    Access::Read(_) if !own.is_empty() => {
                        self.returns(access, &own).then_some(())?;
                        continue;
                    }
                    Access::Read(_) | Access::List(_) => {}
                }
                if self.level == Level::ReadUncommitted {
                    self.is_dirty_read(order, place, (*key, access), &own).then_some(())?;
                    continue;
                }
                let writers: Vec<_> = order[..place].iter().filter(|it| writes(it, *key)).collect();
                let explains = |count: &usize| {
                    let seen = writers[..*count].iter().flat_map(|it| values(&it.accesses, *key));
                    self.returns(access, &seen.chain(own.clone()).collect::<Vec<_>>())
                };
                found.push((reader, *key, (0..=writers.len()).filter(explains).collect()));
            }
        }
        Some(found)
    }

    /// A dirty read may have any write, but what commits is in its order.
    fn is_dirty_read(
        &self,
        order: &[&Transaction],
        place: usize,
        (key, access): (u64, &Access),
        own: &[u64],
    ) -> bool {
        let reader = order[place];
        let is_lost = |it: &&Transaction| order.iter().all(|member| member.id != it.id);
        let lost = self.record.transactions.iter().filter(is_lost);
        let lost: Vec<u64> = lost.flat_map(|it| values(&it.accesses, key)).collect();
        let earlier = if writes(reader, key) { &order[..place] } else { order };
        let earlier: Vec<u64> = earlier.iter().flat_map(|it| values(&it.accesses, key)).collect();
        match access {
            Access::Read(value) => {
                *value == self.record.initial
                    || value.is_some_and(|it| lost.contains(&it) || earlier.contains(&it))
            }
            Access::List(list) => list.strip_suffix(own).is_some_and(|list| {
                let is_unique = (0..list.len()).all(|it| !list[..it].contains(&list[it]));
                let kept: Vec<u64> = list.iter().copied().filter(|it| !lost.contains(it)).collect();
                is_unique && earlier.starts_with(&kept)
            }),
            Access::Append(_) | Access::Write(_) => true,
        }
    }

    /// Whether each read has a version so that no transaction misses what it has seen.
    fn choose(
        &self,
        order: &[&Transaction],
        choices: &[Choice<'_>],
        counts: &mut Vec<usize>,
    ) -> bool {
        if let Some((_, _, possible)) = choices.get(counts.len()) {
            return possible.iter().any(|&count| {
                counts.push(count);
                let found = self.choose(order, choices, counts);
                counts.pop();
                found
            });
        }
        let writers = |key: u64| order.iter().filter(move |it| writes(it, key));
        let index = |it: &Transaction| usize::try_from(it.id).unwrap();
        // For each transaction, a bit for each one that it has seen.
        let mut seen = vec![0_u32; self.record.transactions.len()];
        for ((reader, key, _), &count) in choices.iter().zip(&*counts) {
            let is_list =
                reader.accesses.iter().any(|it| it.0 == *key && matches!(it.1, Access::List(_)));
            let first = if is_list { 0 } else { count.saturating_sub(1) };
            writers(*key).take(count).skip(first).for_each(|it| seen[index(reader)] |= 1 << it.id);
        }
        for (place, it) in order.iter().enumerate().filter(|_| self.level == Level::Causal) {
            for earlier in &order[..place] {
                if follows(earlier, it) || seen[index(it)] >> earlier.id & 1 == 1 {
                    seen[index(it)] |= seen[index(earlier)] | 1 << earlier.id;
                }
            }
        }
        self.level < Level::ReadAtomic
            || choices.iter().zip(&*counts).all(|((reader, key, _), &count)| {
                writers(*key).skip(count).all(|it| seen[index(reader)] >> it.id & 1 == 0)
            })
    }
}
