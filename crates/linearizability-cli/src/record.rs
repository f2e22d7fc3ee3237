//! The record of a check in JSON.

use serde::Serialize;

/// The version of the record. Later versions only add fields.
pub(super) const FORMAT: u32 = 1;

/// The result of a check.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckRecord {
    pub(super) format: u32,
    #[cfg_attr(feature = "schema", schemars(extend("const" = "check")))]
    pub(super) kind: &'static str,
    /// `linearizable`, `not-linearizable` or `unknown`. For transactions, the name of the level
    /// takes the place of `linearizable`.
    pub(super) verdict: String,
    pub(super) exit_code: u8,
    /// The format and the model of the file.
    pub(super) input: String,
    /// What was assumed.
    pub(super) assumed: Vec<String>,
    pub(super) operations: usize,
    pub(super) partitions: usize,
    pub(super) wall_ns: u64,
    /// Why there is no verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) evidence: Option<EvidenceRecord>,
    /// Further keys that are not linearizable.
    pub(super) others: Vec<ViolationRecord>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) exhausted: Option<ExhaustedRecord>,
    /// The levels of transactions, from the weakest one.
    pub(super) levels: Vec<LevelRecord>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) anomaly: Option<AnomalyRecord>,
    /// With `--all`, the other anomalies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default))]
    pub(super) further: Vec<AnomalyRecord>,
    /// What is wrong with a set, a counter, ids, logs or watches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default))]
    pub(super) findings: Vec<String>,
    /// How many anomalies or findings of each kind were found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default))]
    pub(super) counts: Vec<CountRecord>,
}

impl CheckRecord {
    pub(super) fn new(verdict: impl Into<String>, exit_code: u8, wall_ns: u64) -> Self {
        let verdict = verdict.into();
        Self { format: FORMAT, kind: "check", verdict, exit_code, wall_ns, ..Self::default() }
    }
}

/// Why a history is not linearizable.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct EvidenceRecord {
    pub(super) reason: String,
    pub(super) key: String,
    /// Whether `operations` contradict each other without the others.
    pub(super) minimal: bool,
    pub(super) unplaced: OperationRecord,
    pub(super) operations: Vec<OperationRecord>,
    pub(super) attempts: Vec<AttemptRecord>,
    /// The first operation that fits nowhere is one of these lines. There are several if the budget
    /// ran out.
    pub(super) candidates: Vec<u64>,
    /// The lines of the longest valid order.
    pub(super) longest: Vec<u64>,
}

/// An order that fails.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct AttemptRecord {
    /// The lines that come first.
    pub(super) before: Vec<u64>,
    /// The line that is impossible next.
    pub(super) failed: u64,
    pub(super) reason: String,
}

/// A key that is not linearizable.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct ViolationRecord {
    pub(super) key: String,
    pub(super) candidates: Vec<u64>,
}

/// An operation and the number of its first line.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct OperationRecord {
    pub(super) line: u64,
    pub(super) process: String,
    /// The times of the file.
    pub(super) call: i64,
    #[serde(rename = "return", skip_serializing_if = "Option::is_none")]
    pub(super) returned: Option<i64>,
    pub(super) words: String,
}

/// The exhausted budget, and the progress of the check.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct ExhaustedRecord {
    pub(super) resource: String,
    pub(super) steps: u64,
    pub(super) partitions_decided: usize,
    pub(super) placed: usize,
    pub(super) placed_of: usize,
}

/// Whether transactions satisfy a level.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct LevelRecord {
    pub(super) level: &'static str,
    /// `null` if it is unknown whether the level holds.
    pub(super) holds: Option<bool>,
}

/// Why transactions violate a level.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct AnomalyRecord {
    /// The name in the papers, such as `G-single`.
    pub(super) name: String,
    pub(super) meaning: &'static str,
    pub(super) transactions: Vec<OperationRecord>,
    /// The lines of the proof. `T1` is the first transaction, and the lines of a case are indented.
    pub(super) reasons: Vec<String>,
}

/// The number of anomalies or findings of one kind.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(super) struct CountRecord {
    pub(super) name: String,
    pub(super) count: usize,
}

impl CountRecord {
    /// Counts equal names, in the order in which they first occur.
    pub(super) fn of(names: impl Iterator<Item = String>) -> Vec<Self> {
        let mut counts: Vec<Self> = Vec::new();
        for name in names {
            match counts.iter_mut().find(|it| it.name == name) {
                Some(known) => known.count += 1,
                None => counts.push(Self { name, count: 1 }),
            }
        }
        counts
    }

    /// A line for each one, and an empty line.
    pub(super) fn table(counts: &[Self]) -> String {
        let lines = counts.iter().map(|Self { name, count }| format!("  {count:>7}  {name}\n"));
        lines.chain(["\n".to_owned()]).collect()
    }
}
