//! What the caller knows about a file.

use crate::delivery::Promise;

/// The model of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ModelName {
    /// Registers, or a key-value store.
    Store,
    /// A first-in-first-out queue.
    Queue,
    /// A last-in-first-out stack.
    Stack,
    /// A queue without an order.
    Bag,
    /// A lock that one process holds at a time.
    Lock,
    /// A lock that any process may release, like the mutex of Knossos.
    Mutex,
    /// A set whose reads see every earlier change.
    Set,
    /// A sum whose reads see every earlier change.
    Counter,
    /// Accounts with transfers.
    Bank,
    /// Transactions on lists or registers, judged by an isolation level.
    Transactions,
    /// A set that only grows and converges in the end, or a broadcast.
    EventualSet,
    /// A counter that converges in the end.
    EventualCounter,
    /// A generator of ids.
    UniqueIds,
    /// Logs with offsets, as in Kafka.
    Log,
    /// Watches of a store with revisions, as in etcd.
    Watches,
}

/// What shows the order of time in a file with events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The times of the events show their order.
    Times,
    /// The lines of the events show their order.
    Lines,
}

/// What a field or a value in a file says about an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The operation took effect.
    Ok,
    /// The operation had no effect.
    Failed,
    /// The operation may have had an effect, or have one later.
    Unknown,
    /// Nothing.
    Ignored,
}

/// A function that is called regularly. Reading ends when it returns true.
pub type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

/// The meaning of nil in the return of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Nil {
    /// Either meaning is possible, so a verdict must hold for both.
    #[default]
    Open,
    /// The client does not know the value.
    Unknown,
    /// There is no value.
    Absent,
}

/// When two values are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compare {
    /// Values are equal if they have the same type and the same content.
    #[default]
    Typed,
    /// Values are equal if they have the same text, as in a store that returns `"3"` for `3`.
    Text,
}

/// The first value of each key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Initial {
    /// The first value of each key is unknown. The store may hold data of an earlier run.
    #[default]
    Unknown,
    /// No key has a value.
    Absent,
    /// All keys have this value. Collections are written in JSON or EDN.
    Value(String),
}

/// The meaning of something that a file may leave open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// Each value that is a pair consists of a key and its value.
    KeyedPairs,
    /// Pairs are ordinary values.
    PlainPairs,
    /// If the call and the return of a write have different values, it wrote that of the call.
    ValueOfCall,
    /// If the call and the return of a write have different values, it wrote that of the return.
    ValueOfReturn,
    /// A counter or a key may have started with any value, even one that makes an
    /// early anomaly look right.
    AnyFirstValue,
    /// The versions of writes show their order.
    OrderedVersions,
    /// The versions of writes say nothing about their order.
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

/// The options of a reader. The defaults recognize everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOptions {
    /// The model. By default, the functions of the file decide.
    pub model: Option<ModelName>,
    /// The first value of each key.
    pub initial: Initial,
    /// The meaning of nil.
    pub nil: Nil,
    /// When two values are equal.
    pub compare: Compare,
    /// How often a queue may deliver an element.
    pub delivery: Promise,
    /// Answers to questions that the file leaves open.
    pub assumptions: Vec<Assumption>,
    /// Names of functions in the file, each with the usual name.
    pub functions: Vec<(String, String)>,
    /// Fields such as `error`, or fields with a value such as `status:500`, and what they mean.
    pub outcomes: Vec<(String, Ending)>,
    /// By default, times count if there are any, and must agree with the lines of each client.
    pub order: Option<Order>,
    /// The memory limit for the file and for its history, in bytes.
    pub bytes_max: usize,
}

impl Default for ReadOptions {
    /// 4 GiB, and otherwise the defaults of all fields.
    fn default() -> Self {
        Self {
            model: None,
            initial: Initial::default(),
            nil: Nil::default(),
            compare: Compare::default(),
            delivery: Promise::default(),
            assumptions: Vec::new(),
            functions: Vec::new(),
            outcomes: Vec::new(),
            order: None,
            bytes_max: 1 << 32,
        }
    }
}
