//! Checks guarantees that need no search, such as unique IDs.
//!
//! The `linearizability` crate has these checkers for history files. So this module writes such a
//! file in memory, and maps the line numbers in each finding back to the entries of the history.

use linearizability::read::{Content, ModelName, ReadOptions, read};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::record::{Entry, History};

/// A violation of a guarantee.
#[derive(Clone, Debug)]
pub struct Breach {
    /// The name of the guarantee, such as `eventually consistent`.
    pub guarantee: &'static str,
    /// The kind of anomaly, such as `lost`.
    pub name: &'static str,
    /// What has happened.
    pub reason: String,
    /// The positions of the entries that show the violation.
    pub members: Vec<usize>,
}

impl History {
    /// Checks the guarantee of `model`. `lines` turns an entry and its line in a history file into
    /// the lines for the checker, and `last` follows them. `judge` drops or rewords each breach.
    pub fn check_guarantee(
        &self,
        model: ModelName,
        lines: impl Fn(&Entry, Value) -> Vec<Value>,
        last: &str,
        judge: impl Fn(Breach) -> Option<Breach>,
    ) -> Vec<HistoryVerdict> {
        let mut file = String::new();
        // For each line of the file, the position of its entry.
        let mut origins = Vec::new();
        for (position, entry) in self.entries.iter().enumerate() {
            if entry.input.is_admin() {
                continue;
            }
            for mut line in lines(entry, entry.input.line(entry.output()).into()) {
                origins.push(position);
                line["process"] = origins.len().into();
                line["call"] = entry.call.into();
                if !entry.is_pending() {
                    line["return"] = entry.returned().into();
                }
                file += &format!("{line}\n");
            }
        }
        if origins.is_empty() {
            return Vec::new();
        }

        let options = ReadOptions { model: Some(model), ..ReadOptions::default() };
        let workload = match read((file + last).as_bytes(), &options).map(|parsed| parsed.content) {
            Ok(Content::Workload(workload)) => workload,
            Ok(_) => return vec![HistoryVerdict::Unknown("the model needs a search".to_owned())],
            Err(error) => {
                return vec![HistoryVerdict::Unknown(format!("invalid history: {error}"))];
            }
        };
        let findings = match workload.check(&|| false) {
            Ok(findings) => findings,
            Err(reason) => return vec![HistoryVerdict::Unknown(reason.to_owned())],
        };

        // One verdict for each kind of anomaly is enough.
        let mut verdicts = Vec::new();
        let mut names = Vec::new();
        for finding in findings {
            let (reason, members) = with_operations(&finding.reason, &origins);
            let guarantee = workload.guarantee();
            let name = finding.name;
            let breach = judge(Breach { guarantee, name, reason, members });
            if let Some(Breach { guarantee, name, reason, members }) = breach
                && !names.contains(&name)
            {
                names.push(name);
                verdicts.push(self.violation(guarantee, name, reason, members));
            }
        }
        verdicts
    }
}

/// A reason that names operations instead of lines, and the positions of these operations.
fn with_operations(reason: &str, origins: &[usize]) -> (String, Vec<usize>) {
    let mut parts = reason.split("line ");
    let mut text = parts.next().unwrap_or_default().to_owned();
    let mut members = Vec::new();
    for part in parts {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let number = part[..part.len() - rest.len()].parse::<usize>().ok();
        match number.and_then(|number| origins.get(number.checked_sub(1)?)) {
            Some(position) => {
                text += &format!("operation {position}{rest}");
                members.push(*position);
            }
            None => text += &format!("line {part}"),
        }
    }
    (text, members)
}
