//! Guarantees other than linearizability, which need no search: sets and counters that converge,
//! unique ids, logs with offsets, and watches. They follow the workloads of Jepsen and Maelstrom.
//!
//! ```
//! use linearizability::read::{Content, ReadOptions, read};
//!
//! let file = r#"{"process":0,"f":"generate","call":1,"return":2,"output":7}
//!               {"process":1,"f":"generate","call":3,"return":4,"output":7}"#;
//! let recording = read(file.as_bytes(), &ReadOptions::default())?;
//! let Content::Workload(workload) = recording.content else { panic!("it generates ids") };
//! let findings = workload.check(&|| false).expect("there is a verdict");
//! assert_eq!(findings[0].reason, "line 1 and line 2 both got 7");
//! # Ok::<(), linearizability::read::ReadError>(())
//! ```

pub(crate) mod eventual;
pub(crate) mod log;

use crate::hash::Map;
use crate::read::{Stop, Text};

/// The operations of a file that has such a guarantee.
#[derive(Debug)]
pub struct Workload {
    /// Objects with their names. The name is empty if there is only one.
    pub(crate) parts: Vec<(Text, Part)>,
    pub(crate) guarantee: &'static str,
    pub(crate) operations: usize,
}

#[derive(Debug)]
pub(crate) enum Part {
    Set(eventual::Converging<Text, Vec<Text>>),
    /// A counter, with its first total.
    Counter(eventual::Converging<i64, i64>, i64),
    Ids(Vec<(Span, Text)>),
    Log(log::Log),
}

/// When an operation ran, and how it ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) line: u64,
    pub(crate) process: u64,
    pub(crate) call: i64,
    /// `i64::MAX` unless the operation succeeded.
    pub(crate) returned: i64,
    /// Whether the operation certainly had no effect.
    pub(crate) has_failed: bool,
}

/// A violation of the guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The kind of violation, such as `lost`.
    pub name: &'static str,
    /// What happened, with the lines that show it.
    pub reason: String,
}

/// Why there is no verdict after [`Stop`].
const STOPPED: &str = "the budget of time ran out";

impl Workload {
    /// The name of the guarantee, such as `eventually consistent`.
    pub const fn guarantee(&self) -> &'static str {
        self.guarantee
    }

    /// The number of operations.
    pub const fn operations(&self) -> usize {
        self.operations
    }

    /// Whether any of its objects is a counter.
    pub fn has_counters(&self) -> bool {
        self.parts.iter().any(|part| matches!(part.1, Part::Counter(..)))
    }

    /// All violations. The guarantee holds if there are none.
    ///
    /// # Errors
    ///
    /// The reason why there is no verdict, such as a history without final reads.
    pub fn check(&self, stop: Stop<'_>) -> Result<Vec<Finding>, &'static str> {
        let (mut all, mut ended) = (Vec::new(), Ok(()));
        for (name, part) in &self.parts {
            let mut found = Vec::new();
            let mut report = |name, reason| found.push(Finding { name, reason });
            let checked = match part {
                Part::Set(set) => eventual::set(set, &mut report, stop),
                Part::Counter(counter, first) => {
                    eventual::counter(counter, *first, &mut report, stop)
                }
                Part::Ids(ids) => {
                    unique(ids, &mut report);
                    Ok(())
                }
                Part::Log(log) => log.check(&mut report, stop),
            };
            ended = ended.and(checked);
            if !name.is_empty() {
                found.iter_mut().for_each(|it| it.reason = format!("{name:?}: {}", it.reason));
            }
            all.extend(found);
        }
        if all.is_empty() { ended.map(|()| all) } else { Ok(all) }
    }
}

/// Takes the name and the reason of a finding.
type Report<'a> = &'a mut dyn FnMut(&'static str, String);

fn unique(ids: &[(Span, Text)], report: Report<'_>) {
    let mut lines: Map<&Text, u64> = Map::default();
    for (Span { line, .. }, id) in ids {
        let first = *lines.entry(id).or_insert(*line);
        if first != *line {
            report("duplicate", format!("line {first} and line {line} both got {id:?}"));
        }
    }
}
