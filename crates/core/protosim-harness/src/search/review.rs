//! The result of mutation testing, and its text: what does the test not notice, and why?
//!
//! `mutate` runs a test with each *mistake*, a deliberate bug that the simulator applies to the
//! servers. Each gives one [`Tried`], and together they are the [`Review`] that the user reads.

use std::fmt;

use protosim_engine::engine::Mutation;
use protosim_engine::format::{count, counted};
use protosim_engine::run::Outcome;
use protosim_engine::system::System;
use serde::Serialize;

/// Whether a test notices a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Detection {
    /// A run failed because of the mistake.
    Noticed,
    /// The servers made the mistake, and no run failed because of it.
    Missed,
    /// Other seeds failed with the mistake, but a bug of the code itself explains that too.
    Unclear,
    /// The mistake changed no run.
    NoEffect,
}

/// The result of one mistake. Its text is one line.
#[derive(Clone, Debug)]
pub struct Tried {
    /// The mistake.
    pub mutation: Mutation,
    /// The mistake in words.
    pub mistake: String,
    /// Whether the test notices the mistake.
    pub detection: Detection,
    /// The seeds that ran.
    pub runs: u64,
    /// How many of the runs the mistake changed.
    pub changed: u64,
    /// A run that fails only with the mistake, if the test notices it.
    pub failure: Option<Outcome>,
}

/// A mistake that changes fewer runs may well be missed by chance.
const FEW_RUNS: u64 = 20;

impl Tried {
    /// A paragraph about a mistake that is missed or unclear.
    fn explanation(&self) -> String {
        let mistake = &self.mistake;
        if self.detection == Detection::Unclear {
            let reason = "Its own failures hide the answer. Repair them first.";
            return format!("\nIt may not notice that {mistake}.\n  {reason}\n");
        }

        let changed = count(self.changed);
        let runs = counted(self.runs, "run");
        let is_rare = (1..FEW_RUNS).contains(&self.changed);
        let more = if is_rare { " That is weak evidence: run more seeds." } else { "" };
        let [reason, remedy] = advice(self.mutation);
        format!(
            "\nIt does not notice that {mistake}.\n  \
             This changed {changed} of {runs}, and made none fail.{more}\n  {reason}\n  {remedy}\n"
        )
    }
}

/// The result of all mistakes. Its text lists them, and explains those that the test misses.
#[derive(Clone, Debug)]
pub struct Review {
    /// The number of seeds.
    pub seeds: u64,
    /// How many seeds fail without a mistake, and the command that shows the first one.
    pub failing: Option<(u64, String)>,
    /// The mistakes.
    pub tried: Vec<Tried>,
}

impl Review {
    /// The result of `mutation`, if the system can make this mistake.
    #[must_use]
    pub fn of(&self, mutation: Mutation) -> Option<&Tried> {
        self.tried.iter().find(|tried| tried.mutation == mutation)
    }

    /// The mistakes that are missed or unclear.
    pub fn missed(&self) -> impl Iterator<Item = &Tried> {
        let is_open =
            |tried: &&Tried| matches!(tried.detection, Detection::Missed | Detection::Unclear);
        self.tried.iter().filter(is_open)
    }

    /// The text after the list of mistakes.
    #[must_use]
    pub fn conclusion(&self) -> String {
        let made = self.tried.iter().filter(|tried| tried.detection != Detection::NoEffect).count();
        let noticed = count((made - self.missed().count()) as u64);
        let made = counted(made as u64, "mistake");
        let mut text = format!("\nYour test notices {noticed} of {made} that the servers made.\n");
        if let Some((failing, command)) = &self.failing {
            let failing = count(*failing);
            let seeds = counted(self.seeds, "seed");
            text += &format!(
                "\nIt also fails without a mistake, in {failing} of {seeds}: {command}\n  \
                 Such a failure counts above only if a mistake makes it clearly more frequent.\n"
            );
        }
        for tried in self.missed() {
            text += &tried.explanation();
        }
        text
    }
}

impl fmt::Display for Review {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for tried in &self.tried {
            writeln!(formatter, "{tried}")?;
        }
        formatter.write_str(&self.conclusion())
    }
}

impl fmt::Display for Tried {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = match self.detection {
            Detection::Noticed => "noticed",
            Detection::Missed => "MISSED",
            Detection::Unclear => "UNCLEAR",
            Detection::NoEffect => "no effect",
        };
        write!(formatter, "{word:<11}{}", self.mistake)?;
        if let Some(outcome) = &self.failure
            && let Some(finding) = outcome.finding()
        {
            write!(formatter, ": seed {} violates {}", outcome.seed.number(), finding.property)?;
        } else if self.detection == Detection::NoEffect {
            write!(formatter, ": {}", why_no_effect(self.mutation))?;
        }
        Ok(())
    }
}

/// The mistake in words.
pub(super) fn mistake(mutation: Mutation, system: &System) -> String {
    match mutation {
        Mutation::MessageIgnored(kind) => {
            let name = system.names().kinds.messages[usize::from(kind)];
            return format!("servers ignore each {name}");
        }
        Mutation::DeadlinesIgnored => "timers never fire",
        Mutation::NoRecovery => "the first server does nothing after a restart",
        Mutation::DurableTooEarly => "writes are reported durable too early",
        Mutation::LastWriteLost => "a restart loses the last durable write",
        Mutation::DiskLost => "a restart loses the whole disk",
        Mutation::SlowClock => "the clock of the first server runs at half speed",
        Mutation::ExecutedTwice => "requests are executed twice",
        Mutation::EarlierAnswer => "clients get the answer to their previous request",
        Mutation::AlteredAnswer => "one bit of each answer is wrong",
        Mutation::FileSyncIgnored => "`fsync` of a file does nothing",
        Mutation::DirectorySyncIgnored => "`fsync` of a directory does nothing",
    }
    .to_owned()
}

/// Why a mistake may change no run.
const fn why_no_effect(mutation: Mutation) -> &'static str {
    match mutation {
        Mutation::MessageIgnored(_) => "no run depends on one",
        Mutation::DeadlinesIgnored | Mutation::SlowClock => "no run depends on a timer",
        Mutation::NoRecovery => "it never restarts",
        Mutation::DurableTooEarly => "no server waits for a write",
        Mutation::LastWriteLost
        | Mutation::DiskLost
        | Mutation::FileSyncIgnored
        | Mutation::DirectorySyncIgnored => "no server restarts and reads its data",
        Mutation::ExecutedTwice | Mutation::EarlierAnswer | Mutation::AlteredAnswer => {
            "no server gets a request"
        }
    }
}

/// Why a test may not notice a mistake, and what would change that.
const fn advice(mutation: Mutation) -> [&'static str; 2] {
    match mutation {
        Mutation::MessageIgnored(_) => [
            "This is harmless if other messages do the same, only later.",
            "Otherwise, add a property that requires what this message is for.",
        ],
        Mutation::DeadlinesIgnored => [
            "No run needs a retry, a heartbeat or a timeout.",
            "Allow faults, or add a property that requires what the timers are for.",
        ],
        Mutation::NoRecovery => [
            "The other servers are enough for all that the test requires.",
            "Add a property that all servers catch up after the faults.",
        ],
        Mutation::DurableTooEarly => [
            "Only a crash during a write shows this, and other servers may still have the data.",
            "Run more seeds, or add an invariant that a server keeps what it has acknowledged.",
        ],
        Mutation::LastWriteLost
        | Mutation::DiskLost
        | Mutation::FileSyncIgnored
        | Mutation::DirectorySyncIgnored => [
            "Nothing checks the lost data, or other servers always still have it.",
            "Add operations that read it, or an invariant that a server keeps it.",
        ],
        Mutation::SlowClock => [
            "This is harmless if only timeouts depend on clocks.",
            "If leases do, run more seeds, or add an invariant that leases never overlap.",
        ],
        Mutation::ExecutedTwice => [
            "No operation changes the state twice, or the model accepts any answer.",
            "Add an operation such as an increment, and one that reads its result.",
        ],
        Mutation::EarlierAnswer | Mutation::AlteredAnswer => [
            "The answers are all alike, or the model accepts any answer.",
            "Write unique values, read them, and let the model compute each answer.",
        ],
    }
}
