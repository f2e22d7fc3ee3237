//! Reports one boot, run or fork to the [`Accounts`] of its worker.

use std::collections::BTreeMap;

use protosim_engine::run::{Finding, Outcome, Purpose};

use crate::accounts::Accounts;
use crate::config::HealthProperty;
use crate::machine::Node;
use crate::property_names::CHECK;

#[derive(Debug)]
pub(super) struct Meter {
    accounts: Accounts,
    /// The current phase of the run.
    pub(super) phase: &'static str,
    /// Set in a fork that only serves its run.
    pub(super) purpose: Option<Purpose>,
    /// A fork that is only kept or looked at does not count as a run.
    has_stepped: bool,
}

impl Meter {
    pub(super) fn new(accounts: &Accounts) -> Self {
        Self { accounts: accounts.clone(), phase: "load", purpose: None, has_stepped: false }
    }

    pub(super) fn fork(&self) -> Self {
        Self { accounts: self.accounts.clone(), has_stepped: false, ..*self }
    }

    /// Charges all that follows to this run, until another one resumes.
    pub(super) fn resume(&self) {
        self.accounts.resume(self.purpose);
    }

    /// Takes the machine that has just made a step.
    pub(super) fn sample(&mut self, node: &Node) {
        if !self.has_stepped {
            self.has_stepped = true;
            self.accounts.count_run();
        }
        self.accounts.sample(node, self.phase);
    }

    /// Credits each finding of the run to a purpose, by its signature. `judged` has those that the
    /// workloads have added at the end.
    pub(super) fn credit(&self, outcome: &Outcome, judged: &[Finding]) -> BTreeMap<u64, Purpose> {
        let purpose_of = |property: &str| {
            let is_health = HealthProperty::ALL.iter().any(|health| health.name() == property);
            let is_judged = judged.iter().any(|finding| finding.property == property);
            if !self.has_stepped {
                Purpose::Boot
            } else if is_health || property == CHECK {
                Purpose::Audit
            } else if is_judged && self.accounts.has_run(Purpose::Twin) {
                Purpose::Twin
            } else {
                Purpose::Search
            }
        };
        outcome.findings().map(|found| (found.signature(), purpose_of(found.property))).collect()
    }
}
