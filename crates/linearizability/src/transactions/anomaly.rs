//! Anomalies with the names of Adya and Elle, and their explanations.

use super::graph::{Edge, Kind, REFUTED};
use super::history::{BadRead, History, Seen, Step};
use super::versions::{NONE, Phenomenon};
use std::fmt::Write as _;

/// Why a history violates a level: a wrong read, or transactions that must all come before each
/// other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    cause: Cause,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Cause {
    Read(Phenomenon),
    Cycle(Vec<Edge>),
    /// The transaction fits nowhere in any order that agrees with time.
    Search(u32),
}

/// The names of keys and values in explanations.
pub trait Names {
    /// The name of a key. The default is its number.
    fn key(&self, key: u64) -> String {
        key.to_string()
    }

    /// The text of a value. The default is its number.
    fn value(&self, value: u64) -> String {
        value.to_string()
    }

    /// The time to show for a time in the history. The default is that time.
    fn time(&self, time: i64) -> i64 {
        time
    }
}

/// Keys and values as numbers.
impl Names for () {}

/// The number of elements at the end of a list that texts show.
const ELEMENTS_SHOWN: usize = 4;

impl Anomaly {
    pub(super) const fn of_read(phenomenon: Phenomenon) -> Self {
        Self { cause: Cause::Read(phenomenon) }
    }

    pub(super) const fn of_cycle(cycle: Vec<Edge>) -> Self {
        Self { cause: Cause::Cycle(cycle) }
    }

    pub(super) const fn of_search(transaction: u32) -> Self {
        Self { cause: Cause::Search(transaction) }
    }

    /// The name in the papers and in Elle, such as `G-single` or `G2-item-realtime`.
    pub fn name(&self) -> String {
        let cycle = match &self.cause {
            Cause::Read(phenomenon) => return phenomenon.name().to_owned(),
            Cause::Search(_) => return "no-order".to_owned(),
            Cause::Cycle(cycle) => cycle,
        };
        let has = |kind| cycle.iter().any(|edge| edge.kind == kind);
        let base = match anti_dependencies(cycle) {
            _ if has(Kind::Seen) => "causality",
            0 if !has(Kind::WriteRead) => "G0",
            0 => "G1c",
            1 => "G-single",
            _ if has_adjacent_reads(cycle) => "G2-item",
            _ => "G-nonadjacent",
        };
        let suffix = match (has(Kind::RealTime), has(Kind::Session)) {
            (true, _) => "-realtime",
            (false, true) => "-process",
            (false, false) => "",
        };
        format!("{base}{suffix}")
    }

    /// What happened, in a few words, such as `read skew`.
    pub fn meaning(&self, history: &History) -> &'static str {
        let cycle = match &self.cause {
            Cause::Read(phenomenon) => return phenomenon.meaning(),
            Cause::Search(_) => return "no order of the transactions explains what they read",
            Cause::Cycle(cycle) => cycle,
        };
        let has_time = cycle.iter().any(|it| matches!(it.kind, Kind::RealTime | Kind::Session));
        match anti_dependencies(cycle) {
            _ if is_lost_update(history, cycle) => "lost update",
            _ if cycle.iter().any(|edge| edge.kind == Kind::Seen) => {
                "a transaction missed a write that it had seen the effects of"
            }
            0 if has_time => "a transaction saw the future",
            0 if count(cycle, Kind::WriteRead) == 0 => "dirty write",
            0 => "circular information flow",
            1 if has_time => "stale read",
            1 => "read skew",
            _ if !has_adjacent_reads(cycle) => "long fork",
            2 if cycle.len() == 2 => "write skew",
            _ => "a cycle of transactions that missed each other's writes",
        }
    }

    /// The transactions, as indices in the order of [`History::add`].
    pub fn transactions(&self) -> Vec<usize> {
        let all: Vec<u32> = match &self.cause {
            Cause::Read(phenomenon) => phenomenon.transactions(),
            Cause::Search(transaction) => vec![*transaction],
            Cause::Cycle(cycle) => cycle.iter().map(|edge| edge.from).collect(),
        };
        all.into_iter().map(|it| it as usize).collect()
    }

    /// Why this is impossible, in one sentence for each constraint. `T1` is the first one of
    /// [`Anomaly::transactions`].
    pub fn reasons(&self, history: &History, names: &dyn Names) -> Vec<String> {
        let texts = Texts { history, names, transactions: self.transactions() };
        match &self.cause {
            Cause::Read(phenomenon) => vec![texts.phenomenon(phenomenon)],
            Cause::Search(_) => vec![
                "The transactions that returned before T1 have an order, but none with T1"
                    .to_owned(),
            ],
            Cause::Cycle(cycle) => cycle.iter().map(|edge| texts.edge(edge)).collect(),
        }
    }
}

fn count(cycle: &[Edge], kind: Kind) -> usize {
    cycle.iter().filter(|edge| edge.kind == kind).count()
}

/// The number of transactions that missed a write of the next one. An update did, too, but it also
/// wrote first.
fn anti_dependencies(cycle: &[Edge]) -> usize {
    let has_update = cycle.iter().any(|edge| edge.kind == Kind::Update);
    count(cycle, Kind::ReadWrite).max(usize::from(has_update))
}

/// Whether two anti-dependencies follow each other, which snapshot isolation allows.
fn has_adjacent_reads(cycle: &[Edge]) -> bool {
    let next = cycle.iter().cycle().skip(1);
    cycle.iter().zip(next).any(|(a, b)| (a.kind, b.kind) == (Kind::ReadWrite, Kind::ReadWrite))
}

/// Whether two transactions read one version of a key and both wrote the next one.
fn is_lost_update(history: &History, cycle: &[Edge]) -> bool {
    let [first, second] = cycle else { return false };
    let read = |it: u32, key| history.reads(it).find(|read| read.0 == key).map(|read| read.1);
    let writes = |it: u32, key| history.writes(it).any(|written| written.0 == key);
    let is_about_writes =
        |edge: &&Edge| matches!(edge.kind, Kind::ReadWrite | Kind::WriteWrite | Kind::Update);
    [first, second].iter().all(is_about_writes)
        && first.about == second.about
        && read(first.from, first.about).is_some()
        && read(first.from, first.about) == read(first.to, first.about)
        && writes(first.from, first.about)
        && writes(first.to, first.about)
}

impl Phenomenon {
    const fn name(&self) -> &'static str {
        match self {
            Self::AbortedRead { .. } => "G1a",
            Self::IntermediateRead { .. } => "G1b",
            Self::UnwrittenRead { .. } => "unwritten-read",
            Self::DuplicateElement { .. } => "duplicate-elements",
            Self::FutureRead { .. } => "future-read",
            Self::BadRead(BadRead::Internal { .. }) => "internal",
            Self::ReorderedAppend { .. } | Self::BadRead(BadRead::IncompatibleOrder { .. }) => {
                "incompatible-order"
            }
        }
    }

    const fn meaning(&self) -> &'static str {
        match self {
            Self::AbortedRead { .. } => "aborted read",
            Self::IntermediateRead { .. } => "intermediate read",
            Self::UnwrittenRead { .. } => "a value that no transaction wrote",
            Self::DuplicateElement { .. } => "an element is twice in a list",
            Self::ReorderedAppend { .. } => "a list contradicts the order of a transaction",
            Self::FutureRead { .. } => "a transaction read what it wrote later",
            Self::BadRead(BadRead::Internal { .. }) => "a transaction missed its own write",
            Self::BadRead(BadRead::IncompatibleOrder { .. }) => "a list has two orders",
        }
    }

    fn transactions(&self) -> Vec<u32> {
        match self {
            Self::AbortedRead { reader, writer, .. }
            | Self::ReorderedAppend { reader, writer, .. }
            | Self::IntermediateRead { reader, writer, .. } => vec![*reader, *writer],
            Self::UnwrittenRead { reader, .. }
            | Self::DuplicateElement { reader, .. }
            | Self::FutureRead { reader, .. } => vec![*reader],
            Self::BadRead(BadRead::Internal { transaction, .. }) => vec![*transaction],
            Self::BadRead(BadRead::IncompatibleOrder { transactions, .. }) => transactions.to_vec(),
        }
    }
}

/// Creates the sentences.
struct Texts<'a> {
    history: &'a History,
    names: &'a dyn Names,
    transactions: Vec<usize>,
}

impl Texts<'_> {
    /// The name of a transaction: `T1` for the first one.
    fn name(&self, transaction: u32) -> String {
        let place = self.transactions.iter().position(|it| *it == transaction as usize);
        match place {
            Some(place) => format!("T{}", place + 1),
            None => format!("transaction {}", self.history.transactions[transaction as usize].id),
        }
    }

    fn key(&self, key: u32) -> String {
        self.names.key(self.history.keys[key as usize].name)
    }

    /// What a transaction wrote to a key, such as `appended 7`. Of several values, the first one
    /// that a read of `seen` lacks.
    fn wrote(&self, transaction: u32, key: u32, seen: &[u64]) -> String {
        let of_key = &self.history.keys[key as usize];
        let verb = if of_key.is_list { "appended" } else { "wrote" };
        let mut values = self.history.writes(transaction).filter(|written| written.0 == key);
        let last = values.clone().next_back();
        match values.find(|written| !seen.contains(&written.1)).or(last) {
            Some((_, value)) => format!("{verb} {}", self.names.value(value)),
            None => format!("{verb} nothing"),
        }
    }

    /// What a transaction read from a key first, such as `[.. 5 6]`, and all its elements.
    fn read(&self, transaction: u32, key: u32) -> (String, &[u64]) {
        let seen = self.history.reads(transaction).find(|read| read.0 == key).map(|read| read.1);
        let text = seen.map(|seen| seen_text(self.history, self.names, key, seen));
        let list = match seen {
            Some(Seen::Prefix(length)) => {
                &self.history.keys[key as usize].longest[..length as usize]
            }
            Some(Seen::Value(_) | Seen::Nothing) | None => &[],
        };
        (text.unwrap_or_else(|| "nothing".to_owned()), list)
    }

    /// Whether the transaction read a value of a register that no transaction wrote.
    fn is_unwritten(&self, reader: u32, key: u32) -> bool {
        let seen = self.history.reads(reader).find(|read| read.0 == key).map(|read| read.1);
        let Some(Seen::Value(value)) = seen else { return false };
        let mut writes = self.history.indices().flat_map(|it| self.history.writes(it));
        !writes.any(|written| written == (key, value))
    }

    fn edge(&self, edge: &Edge) -> String {
        let [from, to] = [edge.from, edge.to].map(|it| self.name(it));
        let order = format!("{from} must come before {to}");
        let time = |it: u32| self.history.transactions[it as usize];
        match edge.kind {
            Kind::WriteWrite => {
                let key = self.key(edge.about);
                let [first, next] = [edge.from, edge.to].map(|it| self.wrote(it, edge.about, &[]));
                let reason = match edge.guess {
                    NONE => "",
                    REFUTED => ". The other order contradicts the reads, too",
                    _ => ". In the other order, the reads contradict each other, too",
                };
                format!("{order}: {to} {next} to {key} after {from} {first}{reason}")
            }
            Kind::WriteRead => {
                let (key, (read, _)) = (self.key(edge.about), self.read(edge.to, edge.about));
                let wrote = self.wrote(edge.from, edge.about, &[]);
                format!("{order}: {to} read {key} = {read}, and {from} {wrote}")
            }
            Kind::ReadWrite => {
                let (key, (read, list)) = (self.key(edge.about), self.read(edge.from, edge.about));
                let wrote = self.wrote(edge.to, edge.about, list);
                if self.is_unwritten(edge.from, edge.about) {
                    return format!(
                        "{order}: {from} read {key} = {read}, which was there at first because no \
                         transaction wrote it, and {to} {wrote}"
                    );
                }
                format!("{order}: {from} read {key} = {read}, and {to} {wrote} later")
            }
            Kind::Update => {
                let (key, (read, list)) = (self.key(edge.about), self.read(edge.from, edge.about));
                let own = self.wrote(edge.from, edge.about, list);
                let next = self.wrote(edge.to, edge.about, list);
                format!("{order}: {from} read {key} = {read} and {own} next, so {to} {next} later")
            }
            Kind::Session => {
                format!("{order}: this is their order in process {}", time(edge.from).process)
            }
            Kind::RealTime => {
                let [returned, call] =
                    [time(edge.from).returned, time(edge.to).call].map(|it| self.names.time(it));
                format!("{order}: {from} returned at {returned}, and {to} was called at {call}")
            }
            Kind::Seen => {
                let reader = self.name(edge.about);
                let writes = |it: u32, key| self.history.writes(it).any(|written| written.0 == key);
                let mut keys = self.history.reads(edge.about).map(|read| read.0);
                let key = keys.find(|&key| writes(edge.from, key) && writes(edge.to, key));
                let key = key.map_or_else(|| "a key".to_owned(), |key| self.key(key));
                format!("{order}: {reader} had seen {from}, but read {key} from {to}")
            }
        }
    }

    fn phenomenon(&self, phenomenon: &Phenomenon) -> String {
        let list = |values: &[u64]| list_text(self.names, values);
        let value = |value: &u64| self.names.value(*value);
        match phenomenon {
            Phenomenon::AbortedRead { key, value: it, .. } => {
                format!("T1 read {} of {}, which T2 wrote and aborted", value(it), self.key(*key))
            }
            Phenomenon::IntermediateRead { writer, key, value: it, .. } => {
                let (wrote, key) = (self.wrote(*writer, *key, &[*it]), self.key(*key));
                format!(
                    "T1 read {key} with {} of T2, but without what T2 did next: it {wrote}",
                    value(it)
                )
            }
            Phenomenon::ReorderedAppend { key, values: [first, second], .. } => {
                let (first, second, key) = (value(first), value(second), self.key(*key));
                format!(
                    "T1 read {second} of {key} without {first} before it, but T2 appended {first} first"
                )
            }
            Phenomenon::UnwrittenRead { key, value: Some(it), .. } => {
                format!("T1 read {} of {}, which no transaction wrote", value(it), self.key(*key))
            }
            Phenomenon::UnwrittenRead { key, value: None, .. } => {
                format!("T1 read no value of {}, which had one at first", self.key(*key))
            }
            Phenomenon::DuplicateElement { key, value: it, .. } => {
                format!(
                    "T1 read {} twice in {}, but it was appended once",
                    value(it),
                    self.key(*key)
                )
            }
            Phenomenon::FutureRead { key, value: it, .. } => {
                format!("T1 read {} of {} before it wrote this itself", value(it), self.key(*key))
            }
            Phenomenon::BadRead(BadRead::Internal { key, found, own, .. }) => {
                let (found, own, key) = (list(found), list(own), self.key(*key));
                format!("T1 read {key} = {found} after it had written {own}")
            }
            Phenomenon::BadRead(BadRead::IncompatibleOrder { key, lists, .. }) => {
                let pairs = lists[0].iter().zip(&lists[1]);
                let place = pairs.take_while(|(first, second)| first == second).count();
                let [first, second] = [0, 1].map(|it: usize| value(&lists[it][place]));
                let key = self.key(*key);
                let place = place + 1;
                format!("element {place} of {key} is {first} in T1 and {second} in T2")
            }
        }
    }
}

/// A list. Long ones are reduced to their last elements.
fn list_text(names: &dyn Names, values: &[u64]) -> String {
    let skipped = values.len().saturating_sub(ELEMENTS_SHOWN);
    let shown: Vec<String> = values[skipped..].iter().map(|&value| names.value(value)).collect();
    let shown = shown.join(" ");
    if skipped > 0 { format!("[.. {shown}]") } else { format!("[{shown}]") }
}

fn seen_text(history: &History, names: &dyn Names, key: u32, seen: Seen) -> String {
    match seen {
        Seen::Prefix(length) => {
            list_text(names, &history.keys[key as usize].longest[..length as usize])
        }
        Seen::Value(value) => names.value(value),
        Seen::Nothing => "nil".to_owned(),
    }
}

impl History {
    /// The name of a transaction, as in [`Transaction::id`](super::Transaction::id).
    pub fn id(&self, transaction: usize) -> u64 {
        self.transactions[transaction].id
    }

    /// The process of a transaction.
    pub fn process(&self, transaction: usize) -> u64 {
        self.transactions[transaction].process
    }

    /// The accesses of a transaction, such as `read x = [1 2], append 3 to x`. It leaves out reads
    /// of the transaction's own writes.
    pub fn describe(&self, transaction: usize, names: &dyn Names) -> String {
        let mut text = String::new();
        for step in self.steps(super::history::number(transaction)) {
            if !text.is_empty() {
                text.push_str(", ");
            }
            match *step {
                Step::Read { key, seen } => {
                    let seen = seen_text(self, names, key, seen);
                    let key = names.key(self.keys[key as usize].name);
                    write!(text, "read {key} = {seen}").ok();
                }
                Step::Write { key, value } => {
                    let key = &self.keys[key as usize];
                    let verb = if key.is_list { "append" } else { "write" };
                    let (name, value) = (names.key(key.name), names.value(value));
                    write!(text, "{verb} {value} to {name}").ok();
                }
            }
        }
        text
    }
}
