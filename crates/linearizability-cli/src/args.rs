//! The options of the command.

use clap::{Args, ValueEnum};
use linearizability::delivery::Promise;
use linearizability::read::{
    Assumption, Compare, Ending, Initial, ModelName, Nil, Order, ReadOptions,
};
use linearizability::transactions::Level;
use std::path::PathBuf;

/// The history and what is known about it.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The history; `-` reads from stdin. Several files are merged by their times.
    #[arg(value_name = "FILE", required = true)]
    pub(super) files: Vec<PathBuf>,
    /// The model to check against. By default, it is inferred from the file and its directory.
    #[arg(long, value_name = "MODEL")]
    model: Option<ModelArg>,
    /// The isolation level. Defaults to the one in `jepsen.log`, or else to the strongest one that
    /// the file has enough information to check.
    #[arg(long, value_name = "LEVEL")]
    pub(super) level: Option<LevelArg>,
    /// The initial value of every key, or `absent`. By default, it may be any value.
    #[arg(long, value_name = "VALUE")]
    pub(super) initial: Option<String>,
    /// What a read of nil means in Jepsen's formats. By default, a verdict must hold for both
    /// meanings.
    #[arg(long, value_name = "MEANING")]
    pub(super) nil: Option<NilArg>,
    /// When two values are equal.
    #[arg(long, value_name = "HOW", default_value = "typed")]
    compare: CompareArg,
    /// How often a queue must deliver each element.
    #[arg(long, value_name = "PROMISE", default_value = "exactly-once")]
    delivery: DeliveryArg,
    /// Settle what a file leaves open. If the verdict depends on it, the output names the
    /// choices. May be repeated.
    #[arg(long, value_name = "READING")]
    assume: Vec<AssumptionArg>,
    /// Map a function in the file to a known one, such as `save=write`. May be repeated.
    #[arg(long, value_name = "NAME=KNOWN", value_parser = parse_function)]
    function: Vec<(String, String)>,
    /// Map a field to an outcome (ok, fail, unknown or ignore), such as `status:500=unknown` or
    /// `error=fail`. May be repeated.
    #[arg(long, value_name = "FIELD[:VALUE]=MEANING", value_parser = parse_outcome)]
    outcome: Vec<(String, Ending)>,
    /// Which to trust if the timestamps contradict the order of the lines.
    #[arg(long, value_name = "ORDER")]
    order: Option<OrderArg>,
    /// Show every anomaly. The search for them, and for weaker levels, gets the whole budget.
    #[arg(long)]
    pub(super) all: bool,
    /// A limit on steps per key (1000000), time (60s, 5m) or memory (512MiB). May be repeated.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    pub(super) budget: Vec<Amount>,
    /// The number of threads. The result does not depend on it. The default is all cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(super) jobs: Option<u16>,
    /// Write a report of the history as a self-contained HTML file. An existing file is replaced
    /// only if it is such a report.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    pub(super) format: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ModelArg {
    /// Registers, or a key-value store: read, write, cas, append, delete.
    #[value(name = "kv", alias = "register", alias = "cas-register")]
    Store,
    /// A first-in-first-out queue: enqueue, dequeue.
    Queue,
    /// A last-in-first-out stack: push, pop.
    Stack,
    /// A queue without an order: enqueue, dequeue, drain.
    Bag,
    /// A lock that only its holder may release: acquire, release.
    Lock,
    /// A lock that any process may release, as in Knossos: acquire, release.
    Mutex,
    /// A set: add, remove, contains, read.
    #[value(alias = "set-full")]
    Set,
    /// A counter or a balance: increment, decrement, read.
    Counter,
    /// Accounts: transfer, read.
    Bank,
    /// Transactions: lists of reads, writes and appends.
    #[value(alias = "list-append", alias = "rw-register", alias = "txn")]
    Transactions,
    /// A set that converges, or a broadcast: add or broadcast, read.
    #[value(alias = "g-set", alias = "broadcast")]
    EventualSet,
    /// A counter that converges: add, read.
    #[value(alias = "g-counter", alias = "pn-counter")]
    EventualCounter,
    /// A generator of ids: generate.
    UniqueIds,
    /// Logs with offsets: send, poll, assign.
    #[value(alias = "kafka")]
    Log,
    /// Watches of a store with revisions: write, cas, delete, watch.
    Watch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum LevelArg {
    /// PL-1 of Adya.
    ReadUncommitted,
    /// PL-2 of Adya.
    ReadCommitted,
    /// Transactions see all writes of another one, or none.
    ReadAtomic,
    /// Transactions see what their predecessors saw.
    Causal,
    /// PL-SI of Adya.
    SnapshotIsolation,
    /// Snapshot isolation, with the order of each process, as in dbcop.
    #[value(alias = "session-snapshot-isolation")]
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation, with real-time order.
    StrongSnapshotIsolation,
    /// PL-2.99 of Adya.
    RepeatableRead,
    /// PL-3 of Adya.
    Serializable,
    /// Serializable, with the order of each process.
    #[value(alias = "strong-session-serializable")]
    Sequential,
    /// Serializable, with real-time order.
    StrictSerializable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum NilArg {
    /// The client does not know the value.
    Unknown,
    /// There is no value.
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CompareArg {
    /// Values of different types differ, such as 7 and "7".
    Typed,
    /// Values with the same text are equal, as in a store that returns numbers as strings.
    Text,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DeliveryArg {
    /// No element is lost, invented or delivered twice.
    ExactlyOnce,
    /// No element is lost or invented, and the order is free, as in Jepsen's total-queue.
    AtLeastOnce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AssumptionArg {
    /// Each pair is a key and its value.
    KeyedPairs,
    /// Pairs are ordinary values.
    PlainPairs,
    /// A write whose return has another value than its call wrote the value of the call.
    ValueOfCall,
    /// A write whose return has another value than its call wrote the value of the return.
    ValueOfReturn,
    /// A counter or a key may have started with any value, even one that hides an early anomaly.
    AnyFirstValue,
    /// The `version` or `revision` of a write is its place in the order of writes.
    OrderedVersions,
    /// Versions and revisions say nothing about the order of writes.
    UnorderedVersions,
    /// A return event has its result in `value`, whatever its `result` or `response` is.
    ResultInValue,
    /// If the `value` of a return event repeats the call, `result` or `response` has the result.
    ResultBesideValue,
    /// A dequeue or a pop returns one value that nothing adds, such as `:empty`, for no element.
    EmptyMarker,
    /// Each result of a dequeue or a pop is an element, except for nil.
    NoEmptyMarker,
    /// Keys with the same text, such as 1 and "1", are one key.
    TextKeys,
    /// Keys of different types, such as 1 and "1", are different keys.
    TypedKeys,
    /// A transfer may leave a negative balance.
    Overdrafts,
    /// A transfer must fail if the balance does not suffice.
    NoOverdrafts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OrderArg {
    /// The times are right.
    Times,
    /// The lines are in the order of time.
    Lines,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    /// Text.
    Human,
    /// One JSON object.
    Json,
}

/// One limit of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Amount {
    Steps(u64),
    Seconds(u64),
    Bytes(usize),
}

fn parse_amount(text: &str) -> Result<Amount, String> {
    let words = "an amount is steps (1000000), time (60s, 5m, 1h) or memory (512MiB, 2GiB)";
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..end].parse().map_err(|_| words.to_owned())?;
    let scaled = |scale: u64| number.checked_mul(scale).ok_or_else(|| words.to_owned());
    let bytes =
        |scale| scaled(scale).and_then(|n| usize::try_from(n).map_err(|_| words.to_owned()));
    Ok(match &text[end..] {
        "" => Amount::Steps(number),
        "s" => Amount::Seconds(number),
        "m" => Amount::Seconds(scaled(60)?),
        "h" => Amount::Seconds(scaled(3_600)?),
        "MiB" => Amount::Bytes(bytes(1 << 20)?),
        "GiB" => Amount::Bytes(bytes(1 << 30)?),
        _ => return Err(words.to_owned()),
    })
}

fn parse_function(text: &str) -> Result<(String, String), String> {
    let (name, known) = text.split_once('=').ok_or("expected NAME=KNOWN, such as save=write")?;
    Ok((name.to_owned(), known.to_owned()))
}

fn parse_outcome(text: &str) -> Result<(String, Ending), String> {
    let ending = |(field, meaning): (&str, &str)| match meaning {
        "ok" => Some((field.to_owned(), Ending::Ok)),
        "fail" => Some((field.to_owned(), Ending::Failed)),
        "unknown" | "info" => Some((field.to_owned(), Ending::Unknown)),
        "ignore" => Some((field.to_owned(), Ending::Ignored)),
        _ => None,
    };
    let words = "expected FIELD or FIELD:VALUE, and then =ok, =fail, =unknown or =ignore";
    text.rsplit_once('=').and_then(ending).ok_or_else(|| words.to_owned())
}

/// The options of the reader.
pub(super) fn options(args: &CheckArgs, bytes_max: usize) -> ReadOptions {
    ReadOptions {
        model: args.model.map(|model| match model {
            ModelArg::Store => ModelName::Store,
            ModelArg::Queue => ModelName::Queue,
            ModelArg::Stack => ModelName::Stack,
            ModelArg::Bag => ModelName::Bag,
            ModelArg::Lock => ModelName::Lock,
            ModelArg::Mutex => ModelName::Mutex,
            ModelArg::Set => ModelName::Set,
            ModelArg::Counter => ModelName::Counter,
            ModelArg::Bank => ModelName::Bank,
            ModelArg::Transactions => ModelName::Transactions,
            ModelArg::EventualSet => ModelName::EventualSet,
            ModelArg::EventualCounter => ModelName::EventualCounter,
            ModelArg::UniqueIds => ModelName::UniqueIds,
            ModelArg::Log => ModelName::Log,
            ModelArg::Watch => ModelName::Watches,
        }),
        initial: match args.initial.as_deref() {
            None => Initial::Unknown,
            Some("absent") => Initial::Absent,
            Some(value) => Initial::Value(value.to_owned()),
        },
        nil: match args.nil {
            None => Nil::Open,
            Some(NilArg::Unknown) => Nil::Unknown,
            Some(NilArg::Absent) => Nil::Absent,
        },
        compare: match args.compare {
            CompareArg::Typed => Compare::Typed,
            CompareArg::Text => Compare::Text,
        },
        delivery: match args.delivery {
            DeliveryArg::ExactlyOnce => Promise::ExactlyOnce,
            DeliveryArg::AtLeastOnce => Promise::AtLeastOnce,
        },
        assumptions: args.assume.iter().copied().map(Assumption::from).collect(),
        functions: args.function.clone(),
        outcomes: args.outcome.clone(),
        order: args.order.map(|order| match order {
            OrderArg::Times => Order::Times,
            OrderArg::Lines => Order::Lines,
        }),
        bytes_max,
    }
}

impl From<AssumptionArg> for Assumption {
    fn from(assumption: AssumptionArg) -> Self {
        match assumption {
            AssumptionArg::KeyedPairs => Self::KeyedPairs,
            AssumptionArg::PlainPairs => Self::PlainPairs,
            AssumptionArg::ValueOfCall => Self::ValueOfCall,
            AssumptionArg::ValueOfReturn => Self::ValueOfReturn,
            AssumptionArg::AnyFirstValue => Self::AnyFirstValue,
            AssumptionArg::OrderedVersions => Self::OrderedVersions,
            AssumptionArg::UnorderedVersions => Self::UnorderedVersions,
            AssumptionArg::ResultInValue => Self::ResultInValue,
            AssumptionArg::ResultBesideValue => Self::ResultBesideValue,
            AssumptionArg::EmptyMarker => Self::EmptyMarker,
            AssumptionArg::NoEmptyMarker => Self::NoEmptyMarker,
            AssumptionArg::TextKeys => Self::TextKeys,
            AssumptionArg::TypedKeys => Self::TypedKeys,
            AssumptionArg::Overdrafts => Self::Overdrafts,
            AssumptionArg::NoOverdrafts => Self::NoOverdrafts,
        }
    }
}

impl From<LevelArg> for Level {
    fn from(level: LevelArg) -> Self {
        match level {
            LevelArg::ReadCommitted => Self::ReadCommitted,
            LevelArg::ReadUncommitted => Self::ReadUncommitted,
            LevelArg::ReadAtomic => Self::ReadAtomic,
            LevelArg::StrongSessionSnapshotIsolation => Self::StrongSessionSnapshotIsolation,
            LevelArg::StrongSnapshotIsolation => Self::StrongSnapshotIsolation,
            LevelArg::Causal => Self::Causal,
            LevelArg::SnapshotIsolation => Self::SnapshotIsolation,
            LevelArg::RepeatableRead => Self::RepeatableRead,
            LevelArg::Serializable => Self::Serializable,
            LevelArg::Sequential => Self::Sequential,
            LevelArg::StrictSerializable => Self::StrictSerializable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_has_units() {
        assert_eq!(parse_amount("1000"), Ok(Amount::Steps(1_000)));
        assert_eq!(parse_amount("60s"), Ok(Amount::Seconds(60)));
        assert_eq!(parse_amount("5m"), Ok(Amount::Seconds(300)));
        assert_eq!(parse_amount("2GiB"), Ok(Amount::Bytes(2 << 30)));
        for text in ["", "s", "-1", "1.5s", "60 s", "99999999999999999999", "18446744073709551615h"]
        {
            assert!(parse_amount(text).is_err(), "{text}");
        }
    }
}
