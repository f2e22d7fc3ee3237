//! Code locations as scenarios name them, and the results of a survey.
//!
//! Later runs preempt threads at the instructions that a survey finds, to provoke race conditions.

use std::fmt;
use std::str::FromStr;

use protosim_kernel::platform::Activation;

use crate::{Pattern, PatternError};

/// Instructions at which a thread can be stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CodeLocation {
    /// The start of these functions or lines, in any program.
    Named(Pattern),
    /// Wherever a thread starts or wakes up. This needs no breakpoint.
    Activation(Activation),
    /// One instruction: `server!append+0x1f`, or `server+0x4a01f` if its function has no name.
    /// If the code has changed, it is the first instruction from there on.
    Exact {
        /// The name of the executable or library, without its directory.
        program: String,
        /// The full name of the function.
        function: Option<String>,
        /// The distance from the start of the function, or else the linker's address.
        offset: u64,
    },
}

impl FromStr for CodeLocation {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        if let Some(activation) = Activation::named(text) {
            return Ok(Self::Activation(activation));
        }
        let Some((base, digits)) = text.rsplit_once("+0x") else {
            return text.parse().map(Self::Named);
        };
        let Ok(offset) = u64::from_str_radix(digits, 16) else {
            return text.parse().map(Self::Named);
        };

        let (program, function) = match base.split_once('!') {
            Some((program, function)) => (program, Some(function.to_owned())),
            None => (base, None),
        };
        Ok(Self::Exact { program: program.to_owned(), function, offset })
    }
}

impl fmt::Display for CodeLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(pattern) => pattern.fmt(formatter),
            Self::Activation(activation) => formatter.write_str(activation.name()),
            Self::Exact { program, function: None, offset } => {
                write!(formatter, "{program}+{offset:#x}")
            }
            Self::Exact { program, function: Some(function), offset } => {
                write!(formatter, "{program}!{function}+{offset:#x}")
            }
        }
    }
}

/// What [a survey](crate::Host::begin_survey) has found.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// In an order that depends only on the programs.
    pub sites: Vec<Site>,
    /// The patterns of the focus that match nothing in any program.
    pub unmatched: Vec<Pattern>,
    /// Whether Python has run. The caller takes this from the census of its machines.
    pub has_python: bool,
    /// Whether the threads of a single test sleep for longer than an ordinary hold lasts. The
    /// caller measures this too.
    pub has_long_sleeps: bool,
    /// When such a test reads the wall clock, in nanoseconds from its start. Also from the caller.
    pub clock_readings: Vec<u64>,
    /// The lengths of the sleeps and timeouts in the first run, in nanoseconds and ascending. Of
    /// similar ones, only the longest is listed. Also from the caller.
    pub timeouts: Vec<u64>,
}

/// An instruction that a thread has executed during a survey.
#[derive(Clone, Debug)]
pub struct Site {
    /// Never [`CodeLocation::Named`].
    pub location: CodeLocation,
    /// The machines that have visited the instruction, by the numbers that they got for the survey.
    pub machines: Vec<u8>,
    /// Why preempting a thread here may expose a race condition.
    pub sharing: Sharing,
    /// Whether the instruction is a channel operation, a call of a lock, or an atomic instruction.
    pub synchronizes: bool,
    /// Whether the code is the program's own, and not that of a well-known library.
    pub is_own: bool,
    /// An estimate of how often a thread has come here after another one had run.
    pub visits: u32,
    /// The number of sites within a few instructions, including this one.
    pub crowd: u32,
    /// The number of threads that were seen to use memory here.
    pub threads: usize,
    /// Numbers for the words of memory on which the instruction has conflicted with another thread.
    pub variables: Vec<usize>,
}

impl Site {
    /// The site of an activation, of which a machine has this many.
    #[must_use]
    pub fn of_activation(machine: u8, activation: Activation, visits: u32) -> Self {
        Self {
            location: CodeLocation::Activation(activation),
            machines: vec![machine],
            sharing: Sharing::Possible,
            synchronizes: false,
            is_own: false,
            visits,
            crowd: 1,
            threads: 0,
            variables: Vec::new(),
        }
    }

    /// Whether both were seen to use the same contended memory.
    #[must_use]
    pub fn shares_memory_with(&self, other: &Self) -> bool {
        self.variables.iter().any(|variable| other.variables.contains(variable))
    }
}

/// What a [`Site`] has to do with other threads. Later variants are stronger evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sharing {
    /// Nothing: the site's process has one thread, and it uses private memory.
    Private,
    /// The site's process has other threads.
    Possible,
    /// The site is in an interpreter, which lets a waiting thread in at its next safe point.
    Interpreter,
    /// The site takes a lock, is atomic, or uses memory that processes share.
    Intended,
    /// Another thread has used the same memory, and one of the two has written it.
    Observed,
}
