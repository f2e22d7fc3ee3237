//! Guarantees that need no search: queues without an order, sets and counters that converge, unique
//! ids, logs with offsets, and watches. They follow the workloads of Jepsen and Maelstrom.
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
mod span;
mod text;

pub(crate) use span::Span;
pub use text::Text;

use crate::delivery::{self, Promise, Request};
use crate::hash::Map;
use crate::{Completion, Operation};
use span::{Report, Stop};

/// The operations of a file that has such a guarantee.
#[derive(Debug)]
pub struct Workload {
    /// Objects with their names. The name is empty if there is only one.
    pub(crate) parts: Vec<(Text, Part)>,
    pub(crate) guarantee: &'static str,
    pub(crate) operations: usize,
}

type QueueOperation = Operation<Request<Text>, Vec<Text>>;

#[derive(Debug)]
pub(crate) enum Part {
    Queue(Vec<QueueOperation>, Promise),
    Set(eventual::Converging<Text, Vec<Text>>),
    /// A counter, with its first total.
    Counter(eventual::Converging<i64, i64>, i64),
    Ids(Vec<(Span, Text)>),
    Log(log::Log),
}

/// A violation of the guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The kind of violation, such as `lost`.
    pub name: &'static str,
    /// What happened, with the lines that show it.
    pub reason: String,
}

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

    /// The operations of its queues, each with a description as its input.
    pub fn timeline(&self) -> Vec<Operation<String, ()>> {
        let mut timeline = Vec::new();
        for (name, part) in &self.parts {
            let Part::Queue(operations, _) = part else { continue };
            let name = if name.is_empty() { String::new() } else { format!("{name:?}: ") };
            timeline.extend(operations.iter().map(|operation| Operation {
                id: operation.id,
                process: operation.process,
                call: operation.call,
                input: name.clone() + &delivery::describe(operation),
                completion:
                    operation.completion.as_ref().map(|it| Completion { at: it.at, output: () }),
            }));
        }
        timeline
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
                Part::Queue(operations, promise) => {
                    delivered(operations, *promise, &mut report);
                    Ok(())
                }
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

fn delivered(operations: &[QueueOperation], promise: Promise, report: Report<'_>) {
    for problem in delivery::check(operations, promise) {
        report(problem.kind.name(), format!("{} ({problem})", problem.reason(operations, "line")));
    }
}

fn unique(ids: &[(Span, Text)], report: Report<'_>) {
    let mut lines: Map<&Text, u64> = Map::default();
    for (Span { line, .. }, id) in ids {
        let first = *lines.entry(id).or_insert(*line);
        if first != *line {
            report("duplicate", format!("line {first} and line {line} both got {id:?}"));
        }
    }
}
