//! Shows what each purpose and each search of a sweep has cost, and what it has found first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protosim_engine::format::{count, signature, wall};
use protosim_engine::run::{Cost, Costs};
use schemars::JsonSchema;
use serde::Serialize;

use super::effects::Row;
use super::summary::Summary;

/// Where the CPU time of a command has gone. Only real programs have this.
#[derive(Debug, Serialize, JsonSchema)]
pub struct CostsRecord {
    /// The CPU time of the whole command and all its processes, with shrinking and reports.
    cpu_ns: u64,
    /// The part of the CPU time that no purpose explains.
    other_cpu_ns: u64,
    /// Each run counts under one of `boot`, `survey`, `search`, `repeat`, `twin`, `audit`,
    /// `shrink`, `explain` and `discarded`.
    purposes: BTreeMap<&'static str, Account>,
    /// The runs of each search's seeds, with their twins, audits and discarded attempts.
    searches: BTreeMap<String, Account>,
}

/// The cost and the yield of one purpose or search.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct Account {
    /// The seeds of a search.
    #[serde(skip_serializing_if = "Option::is_none")]
    seeds: Option<u64>,
    #[serde(flatten)]
    cost: Cost,
    /// The signatures that the purpose or search has found in their lowest failing seed.
    first_findings: Vec<String>,
}

impl CostsRecord {
    /// `None` if the system measures no costs.
    #[must_use]
    pub fn of(costs: &Costs, summary: &Summary) -> Option<Self> {
        if costs.is_empty() {
            return None;
        }
        let mut purposes: BTreeMap<_, Account> = BTreeMap::new();
        let mut searches: BTreeMap<_, Account> = BTreeMap::new();
        for (purpose, cost) in &costs.purposes {
            purposes.entry(purpose.name()).or_default().cost = *cost;
        }
        for (search, cost) in &costs.searches {
            searches.entry(search.clone()).or_default().cost = *cost;
        }
        for (search, seeds) in &summary.seeds_by_search {
            searches.entry(search.clone()).or_default().seeds = Some(*seeds);
        }
        for (found, first) in &summary.first_findings {
            let purpose = purposes.entry(first.purpose.name()).or_default();
            purpose.first_findings.push(signature(*found));
            let search = searches.entry(first.search.clone()).or_default();
            search.first_findings.push(signature(*found));
        }
        let other_cpu_ns = costs.unexplained_ns();
        Some(Self { cpu_ns: costs.cpu_ns, other_cpu_ns, purposes, searches })
    }

    /// A table of the purposes and the searches, each with the most expensive one first.
    pub(super) fn rows(&self) -> Vec<Row> {
        let header = ["", "seeds", "runs", "CPU time", "share", "first findings"];
        let mut rows = vec![("costs", line(header))];
        rows.extend(self.section("  by purpose", &self.purposes));
        for (name, ns) in [("other", self.other_cpu_ns), ("total", self.cpu_ns)] {
            rows.push(("", line([name, "", "", &wall(ns), &self.share(ns), ""])));
        }
        rows.extend(self.section("  by search", &self.searches));
        rows
    }

    fn section(
        &self,
        mut label: &'static str,
        accounts: &BTreeMap<impl AsRef<str>, Account>,
    ) -> Vec<Row> {
        let mut accounts = Vec::from_iter(accounts);
        accounts.sort_by_key(|(_, account)| Reverse(account.cost.cpu_ns));
        let mut rows = Vec::new();
        for (name, Account { seeds, cost, first_findings }) in accounts {
            let text = line([
                name.as_ref(),
                &seeds.map(count).unwrap_or_default(),
                &count(cost.runs),
                &wall(cost.cpu_ns),
                &self.share(cost.cpu_ns),
                &count(first_findings.len() as u64),
            ]);
            rows.push((std::mem::take(&mut label), text));
        }
        rows
    }

    fn share(&self, ns: u64) -> String {
        let total = u128::from(self.cpu_ns.max(1));
        format!("{} %", (100 * u128::from(ns) + total / 2) / total)
    }
}

fn line([name, seeds, runs, time, share, findings]: [&str; 6]) -> String {
    let line = format!("{name:<17} {seeds:>7} {runs:>7} {time:>9} {share:>6} {findings:>15}");
    line.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use protosim_engine::engine::Seed;
    use protosim_engine::run::Purpose;

    use super::*;
    use crate::report::summary::FirstFinding;

    const SECOND: u64 = 1_000_000_000;

    /// A slice of one seed, which finds the signature 7. A second of it is unexplained.
    fn slice(seed: u64, search: &str, purpose: Purpose, seconds: u64) -> (Costs, Summary) {
        let cost = Cost { runs: 2, cpu_ns: seconds * SECOND, ..Cost::default() };
        let boot = Cost { runs: 1, cpu_ns: SECOND, ..Cost::default() };
        let costs = Costs {
            purposes: [(Purpose::Boot, boot), (purpose, cost)].into(),
            searches: [(search.to_owned(), cost)].into(),
            cpu_ns: (seconds + 2) * SECOND,
            ..Costs::default()
        };
        let first = FirstFinding { seed: Seed::new(seed), search: search.to_owned(), purpose };
        let summary = Summary {
            seeds_by_search: [(search.to_owned(), 1)].into(),
            first_findings: [(7, first)].into(),
            ..Summary::default()
        };
        (costs, summary)
    }

    #[test]
    fn slices_add_up_in_any_order_and_the_lowest_seed_finds_first() {
        let expected = [
            "                    seeds    runs  CPU time  share  first findings",
            "audit                           2    12.0 s   60 %               0",
            "search                          2     4.0 s   20 %               1",
            "boot                            2     2.0 s   10 %               0",
            "other                                 2.0 s   10 %",
            "total                                20.0 s  100 %",
            "leaks                   1       2    12.0 s   60 %               0",
            "random                  1       2     4.0 s   20 %               1",
        ];
        let early = slice(3, "random", Purpose::Search, 4);
        let late = slice(9, "leaks", Purpose::Audit, 12);
        for [(mut costs, mut summary), other] in [[early.clone(), late.clone()], [late, early]] {
            costs.merge(&other.0);
            summary.merge(other.1);
            let rows = CostsRecord::of(&costs, &summary).unwrap().rows();
            assert_eq!(Vec::from_iter(rows.into_iter().map(|(_, text)| text)), expected);
        }
    }
}
