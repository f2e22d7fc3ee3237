//! The commands that change or read the state, and their bytes in the log.
//!
//! A command is a code of one byte, and its arguments, each after its size. Numbers are
//! little-endian. Codes and their meanings never change, because logs outlive a version.

/// The newest feature level. Level 2 adds expiry, conditions on values, and transactions.
pub(crate) const LEVEL: u8 = 2;

/// A replicated command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command<'a> {
    Get(&'a [u8]),
    Set(Set<'a>),
    Delete(Vec<&'a [u8]>),
    Exists(Vec<&'a [u8]>),
    Increment {
        key: &'a [u8],
        by: i64,
    },
    Append {
        key: &'a [u8],
        suffix: &'a [u8],
    },
    GetMany(Vec<&'a [u8]>),
    DeleteIf {
        key: &'a [u8],
        condition: Condition<'a>,
    },
    GetAndExpire {
        key: &'a [u8],
        expiry: Expiry,
    },
    Expire {
        key: &'a [u8],
        expiry: Expiry,
        guard: Guard,
    },
    /// The reply is a multiple of `unit` milliseconds.
    TimeToLive {
        key: &'a [u8],
        unit: u16,
    },
    /// The reply is a ticket for a transaction.
    Watch(Vec<&'a [u8]>),
    /// `watched` has keys with their tickets. The encoded `commands` are no transactions.
    Transaction {
        watched: Vec<(&'a [u8], i64)>,
        commands: &'a [u8],
    },
}

/// `SET` and its relatives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Set<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) condition: Condition<'a>,
    pub(crate) expiry: Expiry,
    pub(crate) answer: Answer,
}

/// A condition on the value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition<'a> {
    Always,
    /// `NX`
    IfAbsent,
    /// `XX`
    IfPresent,
    /// `IFEQ`
    IfEqual(&'a [u8]),
    /// `IFNE`. An absent value is different too.
    IfDifferent(&'a [u8]),
}

/// The new deadline of a key, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    Never,
    Keep,
    /// After the time of the log entry.
    In(i64),
    /// After 1970.
    At(i64),
}

/// A condition on the deadline of a key. A key without one expires later than any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guard {
    Always = 0,
    /// `NX`
    IfNone = 1,
    /// `XX`
    IfSome = 2,
    /// `GT`
    IfLater = 3,
    /// `LT`
    IfEarlier = 4,
    /// `XX LT`
    IfSomeAndEarlier = 5,
}

/// The reply to a [`Set`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Status = 0,
    /// The value before.
    Value = 1,
    /// 1 or 0.
    Count = 2,
}

// Level 1.
const GET: u8 = 1;
const SET: u8 = 2;
const SET_IF_ABSENT: u8 = 3;
const SET_IF_PRESENT: u8 = 4;
const DELETE: u8 = 5;
const EXISTS: u8 = 6;
const INCREMENT: u8 = 7;
const APPEND: u8 = 8;
const GET_MANY: u8 = 9;
// Level 2.
const SET_WITH_OPTIONS: u8 = 10;
const DELETE_IF: u8 = 11;
const GET_AND_EXPIRE: u8 = 12;
const EXPIRE: u8 = 13;
const TIME_TO_LIVE: u8 = 14;
const WATCH: u8 = 15;
const TRANSACTION: u8 = 16;

impl<'a> Command<'a> {
    /// Whether the primary may answer without the log. A time to live is an exception: it reveals
    /// the time, which only the log keeps from going back.
    pub(crate) const fn is_read(&self) -> bool {
        matches!(self, Self::Get(_) | Self::Exists(_) | Self::GetMany(_))
    }

    /// Whether the reply may contain values, and so be large.
    pub(crate) const fn returns_values(&self) -> bool {
        matches!(
            self,
            Self::Get(_)
                | Self::GetMany(_)
                | Self::GetAndExpire { .. }
                | Self::Set(Set { answer: Answer::Value, .. })
                | Self::Transaction { .. }
        )
    }

    /// Whether the command may make the state larger. A transaction depends on its commands.
    pub(crate) const fn needs_memory(&self) -> bool {
        match self {
            Self::Set(_) | Self::Increment { .. } | Self::Append { .. } => true,
            Self::GetAndExpire { expiry, .. } | Self::Expire { expiry, .. } => {
                matches!(expiry, Expiry::In(_) | Expiry::At(_))
            }
            Self::Get(_)
            | Self::Delete(_)
            | Self::Exists(_)
            | Self::GetMany(_)
            | Self::DeleteIf { .. }
            | Self::TimeToLive { .. }
            | Self::Watch(_)
            | Self::Transaction { .. } => false,
        }
    }

    /// The keys that the command uses. A transaction depends on its commands.
    pub(crate) fn keys(&self) -> &[&'a [u8]] {
        match self {
            Self::Get(key)
            | Self::Set(Set { key, .. })
            | Self::Increment { key, .. }
            | Self::Append { key, .. }
            | Self::DeleteIf { key, .. }
            | Self::GetAndExpire { key, .. }
            | Self::Expire { key, .. }
            | Self::TimeToLive { key, .. } => std::slice::from_ref(key),
            Self::Delete(keys) | Self::Exists(keys) | Self::GetMany(keys) | Self::Watch(keys) => {
                keys
            }
            Self::Transaction { .. } => &[],
        }
    }

    /// The feature level that a cluster needs for the command.
    pub(crate) const fn level(&self) -> u8 {
        if self.code() <= GET_MANY { 1 } else { 2 }
    }

    const fn code(&self) -> u8 {
        match self {
            Self::Get(_) => GET,
            Self::Set(Set { condition, expiry: Expiry::Never, answer: Answer::Status, .. }) => {
                match condition {
                    Condition::Always => SET,
                    Condition::IfAbsent => SET_IF_ABSENT,
                    Condition::IfPresent => SET_IF_PRESENT,
                    Condition::IfEqual(_) | Condition::IfDifferent(_) => SET_WITH_OPTIONS,
                }
            }
            Self::Set(_) => SET_WITH_OPTIONS,
            Self::Delete(_) => DELETE,
            Self::Exists(_) => EXISTS,
            Self::Increment { .. } => INCREMENT,
            Self::Append { .. } => APPEND,
            Self::GetMany(_) => GET_MANY,
            Self::DeleteIf { .. } => DELETE_IF,
            Self::GetAndExpire { .. } => GET_AND_EXPIRE,
            Self::Expire { .. } => EXPIRE,
            Self::TimeToLive { .. } => TIME_TO_LIVE,
            Self::Watch(_) => WATCH,
            Self::Transaction { .. } => TRANSACTION,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.code()];
        let mut add = |argument: &[u8]| put(&mut bytes, argument);
        self.keys().iter().for_each(|key| add(key));
        match self {
            Self::Get(_)
            | Self::Delete(_)
            | Self::Exists(_)
            | Self::GetMany(_)
            | Self::Watch(_) => {}
            Self::Set(Set { value, condition, expiry, answer, .. }) => {
                add(value);
                if self.code() == SET_WITH_OPTIONS {
                    add(&condition.encode());
                    add(&expiry.encode());
                    add(&[*answer as u8]);
                }
            }
            Self::Increment { by, .. } => add(&by.to_le_bytes()),
            Self::Append { suffix, .. } => add(suffix),
            Self::DeleteIf { condition, .. } => add(&condition.encode()),
            Self::GetAndExpire { expiry, .. } => add(&expiry.encode()),
            Self::Expire { expiry, guard, .. } => {
                add(&expiry.encode());
                add(&[*guard as u8]);
            }
            Self::TimeToLive { unit, .. } => add(&unit.to_le_bytes()),
            Self::Transaction { watched, commands } => {
                add(commands);
                for (key, ticket) in watched {
                    add(key);
                    add(&ticket.to_le_bytes());
                }
            }
        }
        bytes
    }

    /// `None` if the bytes are no command of this version.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (code, rest) = bytes.split_first()?;
        let arguments: Vec<_> = items(rest).collect();
        Some(match (*code, arguments.as_slice()) {
            (GET, [key]) => Self::Get(key),
            (SET, [key, value]) => Self::Set(Set::new(key, value, Condition::Always)),
            (SET_IF_ABSENT, [key, value]) => Self::Set(Set::new(key, value, Condition::IfAbsent)),
            (SET_IF_PRESENT, [key, value]) => Self::Set(Set::new(key, value, Condition::IfPresent)),
            (DELETE, _) => Self::Delete(arguments),
            (EXISTS, _) => Self::Exists(arguments),
            (INCREMENT, [key, by]) => Self::Increment { key, by: number(by)? },
            (APPEND, [key, suffix]) => Self::Append { key, suffix },
            (GET_MANY, _) => Self::GetMany(arguments),
            (SET_WITH_OPTIONS, [key, value, condition, expiry, [answer]]) => Self::Set(Set {
                expiry: Expiry::decode(expiry)?,
                answer: Answer::decode(*answer)?,
                ..Set::new(key, value, Condition::decode(condition)?)
            }),
            (DELETE_IF, [key, condition]) => {
                Self::DeleteIf { key, condition: Condition::decode(condition)? }
            }
            (GET_AND_EXPIRE, [key, expiry]) => {
                Self::GetAndExpire { key, expiry: Expiry::decode(expiry)? }
            }
            (EXPIRE, [key, expiry, [guard]]) => {
                Self::Expire { key, expiry: Expiry::decode(expiry)?, guard: Guard::decode(*guard)? }
            }
            (TIME_TO_LIVE, [key, [low, high]]) => {
                Self::TimeToLive { key, unit: u16::from_le_bytes([*low, *high]) }
            }
            (WATCH, _) => Self::Watch(arguments),
            (TRANSACTION, [commands, watched @ ..]) => {
                let (pairs, []) = watched.as_chunks() else { return None };
                let watched = pairs.iter().map(|[key, ticket]| Some((*key, number(ticket)?)));
                Self::Transaction { watched: watched.collect::<Option<_>>()?, commands }
            }
            _ => return None,
        })
    }
}

impl<'a> Set<'a> {
    pub(crate) const fn new(key: &'a [u8], value: &'a [u8], condition: Condition<'a>) -> Self {
        Self { key, value, condition, expiry: Expiry::Never, answer: Answer::Status }
    }
}

impl<'a> Condition<'a> {
    pub(crate) fn holds(self, value: Option<&[u8]>) -> bool {
        match self {
            Self::Always => true,
            Self::IfAbsent => value.is_none(),
            Self::IfPresent => value.is_some(),
            Self::IfEqual(other) => value == Some(other),
            Self::IfDifferent(other) => value != Some(other),
        }
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Always => vec![0],
            Self::IfAbsent => vec![1],
            Self::IfPresent => vec![2],
            Self::IfEqual(value) => [&[3], value].concat(),
            Self::IfDifferent(value) => [&[4], value].concat(),
        }
    }

    const fn decode(bytes: &'a [u8]) -> Option<Self> {
        Some(match bytes {
            [0] => Self::Always,
            [1] => Self::IfAbsent,
            [2] => Self::IfPresent,
            [3, value @ ..] => Self::IfEqual(value),
            [4, value @ ..] => Self::IfDifferent(value),
            _ => return None,
        })
    }
}

impl Expiry {
    fn encode(self) -> Vec<u8> {
        match self {
            Self::Never => vec![0],
            Self::Keep => vec![1],
            Self::In(span) => [&[2][..], &span.to_le_bytes()].concat(),
            Self::At(time) => [&[3][..], &time.to_le_bytes()].concat(),
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0] => Some(Self::Never),
            [1] => Some(Self::Keep),
            [2, span @ ..] => number(span).map(Self::In),
            [3, time @ ..] => number(time).map(Self::At),
            _ => None,
        }
    }
}

impl Guard {
    /// Whether the deadline may change from `old` to `new`.
    pub(crate) fn allows(self, old: Option<i64>, new: Option<i64>) -> bool {
        let is_before = |one: Option<i64>, other: Option<i64>| {
            one.is_some_and(|one| other.is_none_or(|other| one < other))
        };
        match self {
            Self::Always => true,
            Self::IfNone => old.is_none(),
            Self::IfSome => old.is_some(),
            Self::IfLater => is_before(old, new),
            Self::IfEarlier => is_before(new, old),
            Self::IfSomeAndEarlier => old.is_some() && is_before(new, old),
        }
    }

    fn decode(code: u8) -> Option<Self> {
        use Guard::{Always, IfEarlier, IfLater, IfNone, IfSome, IfSomeAndEarlier};
        let all = [Always, IfNone, IfSome, IfLater, IfEarlier, IfSomeAndEarlier];
        all.into_iter().find(|guard| *guard as u8 == code)
    }
}

impl Answer {
    fn decode(code: u8) -> Option<Self> {
        [Self::Status, Self::Value, Self::Count].into_iter().find(|answer| *answer as u8 == code)
    }
}

fn number(bytes: &[u8]) -> Option<i64> {
    bytes.try_into().ok().map(i64::from_le_bytes)
}

/// Appends bytes after their size.
pub(crate) fn put(to: &mut Vec<u8>, bytes: &[u8]) {
    let size = u32::try_from(bytes.len()).expect("requests are much smaller");
    to.extend_from_slice(&size.to_le_bytes());
    to.extend_from_slice(bytes);
}

/// Removes what [`put`] wrote from the start of `bytes`.
pub(crate) fn take<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (size, rest) = bytes.split_first_chunk()?;
    let (taken, rest) = rest.split_at_checked(u32::from_le_bytes(*size) as usize)?;
    *bytes = rest;
    Some(taken)
}

/// Everything that [`put`] wrote to `bytes`.
pub(crate) fn items(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || take(&mut bytes))
}
