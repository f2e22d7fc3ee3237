//! The sentences of an explanation.

use super::anomaly::{Anomaly, Cause};
use super::facts::NONE;
use super::history::{Action, History, Status, number};
use super::proof::{Basis, Case, Link, Proof, Reason, Wrong};

/// The names of keys, values, processes and times in explanations.
pub trait Names {
    /// The name of a key. The default is its number.
    fn key(&self, key: u64) -> String {
        key.to_string()
    }

    /// The text of a value. The default is its number.
    fn value(&self, value: u64) -> String {
        value.to_string()
    }

    /// The name of a process. The default is its number.
    fn process(&self, process: u64) -> String {
        process.to_string()
    }

    /// The text of a time, or `None` if times only count events. The default is its number.
    fn time(&self, time: i64) -> Option<String> {
        Some(time.to_string())
    }
}

/// Everything as numbers.
impl Names for () {}

/// The number of elements at the end of a list that texts show.
const ELEMENTS_SHOWN: usize = 6;

/// If a transaction has more accesses than this, an explanation shows those that matter.
const ACCESSES_SHOWN: usize = 8;

impl History {
    /// The accesses of a transaction as they were recorded, such as `append 3 to x, read x = [1
    /// 3]`, and its outcome unless it committed.
    pub fn describe(&self, transaction: usize, names: &dyn Names) -> String {
        Texts { history: self, names, transactions: &[] }.accesses(number(transaction), |_| true)
    }
}

impl Anomaly {
    /// Like [`History::describe`]. Of a long transaction, it has only the keys of this anomaly.
    pub fn describe(&self, history: &History, transaction: usize, names: &dyn Names) -> String {
        let is_short = history.steps_of(number(transaction)).len() <= ACCESSES_SHOWN;
        let keys: Vec<u32> = self.steps.iter().map(|&step| history.step(step).key).collect();
        let is_shown = |key: u32| is_short || keys.is_empty() || keys.contains(&key);
        Texts { history, names, transactions: &[] }.accesses(number(transaction), is_shown)
    }

    /// The lines of the proof. `T1` is the first one of [`Anomaly::transactions`]. The lines of a
    /// case are indented.
    pub fn reasons(&self, history: &History, names: &dyn Names) -> Vec<String> {
        let texts = Texts { history, names, transactions: &self.transactions() };
        let line = match &self.cause {
            Cause::Order(proof) => return texts.proof(proof),
            Cause::Read(read, wrong) => texts.wrong(*read, *wrong),
            Cause::Search(_) => "A search found that no order of their writes explains what these \
                                 transactions read. Its proof has too many cases to show"
                .to_owned(),
            Cause::Replay(_) => "A search found an order of the transactions that returned before \
                                 T1, but none with T1"
                .to_owned(),
        };
        vec![line]
    }
}

struct Texts<'a> {
    history: &'a History,
    names: &'a dyn Names,
    transactions: &'a [usize],
}

impl Texts<'_> {
    /// The name of a transaction: `T1` for the first one.
    fn name(&self, transaction: u32) -> String {
        let place = self.transactions.iter().position(|it| *it == transaction as usize);
        format!("T{}", place.expect("an anomaly lists its transactions") + 1)
    }

    /// The name of the transaction of a step.
    fn owner(&self, step: u32) -> String {
        self.name(self.history.step(step).transaction)
    }

    fn key(&self, step: u32) -> String {
        self.names.key(self.history.keys[self.history.step(step).key as usize].name)
    }

    fn is_list(&self, step: u32) -> bool {
        self.history.keys[self.history.step(step).key as usize].is_list
    }

    fn value(&self, write: u32) -> String {
        self.names.value(self.history.written(write))
    }

    /// Such as `x = [1 2]`. A long list is reduced to its end.
    fn result(&self, read: u32) -> String {
        let values = self.history.result(read);
        let skipped = values.len().saturating_sub(ELEMENTS_SHOWN);
        let shown: Vec<String> = values[skipped..].iter().map(|&it| self.names.value(it)).collect();
        let (key, shown) = (self.key(read), shown.join(" "));
        match (self.is_list(read), skipped) {
            (true, 0) => format!("{key} = [{shown}]"),
            (true, _) => format!("{key} = [.. {shown}]"),
            (false, _) if values.is_empty() => format!("{key} = nil"),
            (false, _) => format!("{key} = {shown}"),
        }
    }

    /// Such as `T1 read x = [1 2]`.
    fn read(&self, read: u32) -> String {
        format!("{} read {}", self.owner(read), self.result(read))
    }

    /// Such as `T1 appended 2`.
    fn wrote(&self, write: u32) -> String {
        let verb = if self.is_list(write) { "appended" } else { "wrote" };
        format!("{} {verb} {}", self.owner(write), self.value(write))
    }

    fn accesses(&self, transaction: u32, is_shown: impl Fn(u32) -> bool) -> String {
        let access = |step: u32| match self.history.step(step).action {
            _ if !is_shown(self.history.step(step).key) => "..".to_owned(),
            Action::Write(_) => {
                let verb = if self.is_list(step) { "append" } else { "write" };
                format!("{verb} {} to {}", self.value(step), self.key(step))
            }
            Action::Ignored => format!("read {}", self.key(step)),
            Action::Read(_) | Action::List { .. } | Action::Stray { .. } => {
                format!("read {}", self.result(step))
            }
        };
        let mut accesses: Vec<String> = self.history.steps_of(transaction).map(access).collect();
        accesses.dedup_by(|a, b| a == b && a == "..");
        let accesses = if accesses.is_empty() { "nothing".to_owned() } else { accesses.join(", ") };
        let recorded = self.history.recorded(transaction);
        match (recorded.status, recorded.version) {
            (Status::Aborted, _) => format!("{accesses}  (aborted)"),
            (Status::Unknown, _) => format!("{accesses}  (outcome unknown)"),
            (Status::Committed, Some(version)) => format!("{accesses}  (version {version})"),
            (Status::Committed, None) => accesses,
        }
    }

    fn proof(&self, proof: &Proof) -> Vec<String> {
        let indented = |proof| self.proof(proof).into_iter().map(|line| format!("  {line}"));
        let cases = match proof {
            Proof::Cases(cases) => cases,
            Proof::Cycle(cycle) => {
                let line = |link: &Link| {
                    let [from, to] = [link.from, link.to].map(|it| self.name(it));
                    format!("{from} must come before {to}: {}", self.reason(link))
                };
                let end = "This is a cycle, so there is no order".to_owned();
                return cycle.iter().map(line).chain([end]).collect();
            }
        };
        let mut lines = Vec::new();
        // If one order of two writes fails at once, the proof goes on with the other one.
        if let [(Case::Order { first, second }, other @ Proof::Cycle(cycle)), (case, rest)] =
            &cases[..]
        {
            let assumed = Reason::WriteWrite { first: *first, second: *second, basis: Basis::Case };
            let against: Vec<&Link> = cycle.iter().filter(|link| link.reason != assumed).collect();
            if let ([link], 2) = (&against[..], cycle.len())
                && !link.is_anti_dependency()
            {
                lines.push(format!("{}, because {}", self.case(*case), self.reason(link)));
            } else if matches!(rest, Proof::Cases(_)) || other.class() < rest.class() {
                lines.push(format!("{}. In the other order:", self.case(*case)));
                lines.extend(indented(other));
            }
            if !lines.is_empty() {
                return [lines, self.proof(rest)].concat();
            }
        }
        for (place, (case, proof)) in cases.iter().enumerate() {
            let word = if place == 0 { "Either" } else { "Or" };
            lines.push(format!("{word} {}:", self.case(*case)));
            lines.extend(indented(proof));
        }
        lines
    }

    fn case(&self, case: Case) -> String {
        match case {
            Case::Order { first, second } => {
                format!(
                    "{} to {} before {}",
                    self.wrote(first),
                    self.key(first),
                    self.wrote(second)
                )
            }
            Case::Source { read, write: NONE } => format!("{} as its first value", self.read(read)),
            Case::Source { read, write } => {
                format!("{} from {}", self.read(read), self.owner(write))
            }
        }
    }

    /// Why the first transaction of a link comes before the second one.
    fn reason(&self, link: &Link) -> String {
        let [from, to] = [link.from, link.to].map(|it| self.name(it));
        let [first, second] = [link.from, link.to].map(|it| self.history.recorded(it));
        match link.reason {
            Reason::WriteRead { write, read } => {
                format!("{}, and {}", self.read(read), self.wrote(write))
            }
            Reason::ReadWrite { read, source, write, basis } => {
                let (seen, wrote) = (self.read(read), self.wrote(write));
                match basis {
                    _ if source == NONE && !self.is_list(read) => {
                        format!("{seen}, which is its first value, and {wrote}")
                    }
                    _ if source == NONE => format!("{seen}, and {wrote} later"),
                    Basis::Read(_) => format!("{seen}, and {wrote} after it had read the same"),
                    Basis::Versions => {
                        format!(
                            "{seen} of {}, and {wrote} with a later version",
                            self.owner(source)
                        )
                    }
                    Basis::Case => format!("{seen} of {}, and {wrote} later", self.owner(source)),
                }
            }
            Reason::WriteWrite { first, second, basis } => self.overwrite(first, second, basis),
            Reason::Session => {
                format!("process {} ran {from} before {to}", self.names.process(first.process))
            }
            Reason::RealTime => match [first.returned, second.call].map(|it| self.names.time(it)) {
                [Some(returned), Some(call)] => {
                    format!("{from} returned at {returned}, and {to} was called at {call}")
                }
                _ => format!("{from} returned before {to} was called"),
            },
        }
    }

    fn overwrite(&self, first: u32, second: u32, basis: Basis) -> String {
        let order = self.case(Case::Order { first, second });
        match basis {
            Basis::Case => order,
            Basis::Versions => format!("their versions say that {order}"),
            Basis::Read(read) if !self.is_list(read) => {
                format!(
                    "{} of {}, and then {}",
                    self.read(read),
                    self.owner(first),
                    self.wrote(second)
                )
            }
            Basis::Read(read) => {
                let has_both = self.history.result(read).contains(&self.history.written(second));
                let word = if has_both { "and then" } else { "but not yet" };
                let [first, second] =
                    [first, second].map(|it| format!("{} of {}", self.value(it), self.owner(it)));
                format!("{}, which has {first} {word} {second}", self.read(read))
            }
        }
    }

    fn wrong(&self, step: u32, wrong: Wrong) -> String {
        let read = self.read(step);
        match wrong {
            Wrong::Aborted { write } => format!("{read}, but {} and aborted", self.wrote(write)),
            Wrong::Intermediate { write, next } => {
                let (wrote, next) = (self.wrote(write), self.value(next));
                format!("{read}, but {wrote} and then {next} before it committed")
            }
            Wrong::Reordered { write, before } => {
                let (wrote, value) = (self.wrote(before), self.value(write));
                format!("{read}, but {wrote} before {value}, and the list does not have it there")
            }
            Wrong::Unwritten { value: Some(value) } => {
                let (value, key) = (self.names.value(value), self.key(step));
                format!("{read}, but no transaction wrote {value} to {key}")
            }
            Wrong::Unwritten { value: None } => {
                format!("{read}, which lacks what was there at first")
            }
            Wrong::Duplicate { write } => {
                format!(
                    "{read}, which has {} twice, but {} once",
                    self.value(write),
                    self.wrote(write)
                )
            }
            Wrong::Future { write } => format!("{read}, but {} only later", self.wrote(write)),
            Wrong::Internal { write } if self.is_list(step) => {
                format!("{read} after {}, but it must end with its own appends", self.wrote(write))
            }
            Wrong::Internal { write } => format!("{read} after {} itself", self.wrote(write)),
            Wrong::Incompatible { other, writes } => {
                let [first, second] = writes.map(|write| self.value(write));
                let (own, other) = (self.owner(step), self.read(other));
                format!("{read}, and {other}: where {own} has {first}, the other list has {second}")
            }
        }
    }
}
