//! The verdict of a run: its first finding, or the result of the final checks.

use vsr_core::state_machine::StateMachine as _;

use super::phases::Run;
use crate::cluster::service::Machine;
use protosim_engine::engine::node::NodeIndex;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Description, Ended};
use protosim_engine::run::{Finding, FindingKind, Verdict};

/// The checker's budget of steps for each key. A history that needs more is unknown.
const CHECK_STEPS: u64 = 5_000_000;

/// The reason for repeating a run.
const NEEDS_PRUNED: &str = "the verdict needs pruned history";

impl Run<'_> {
    /// The verdict of a run with this end.
    pub(super) fn judge(&mut self, ended: Result<(), Ended>) -> Verdict {
        if let Some(finding) = self.driver.panic_finding() {
            return fail(finding);
        }
        if let Some(finding) = self.monitor().finding() {
            return fail(finding);
        }
        if self.monitor().misses_pruned() {
            return Verdict::Unknown(NEEDS_PRUNED.to_owned());
        }
        let judgement = self.judge_history();
        match (judgement, ended) {
            (failure @ Verdict::Fail(_), _) => failure,
            (_, Err(Ended::Budget(what))) | (Verdict::Unknown(what), _) => Verdict::Unknown(what),
            (Verdict::Pass, Ok(())) => {
                let wrong = self.states_differ().or_else(|| self.needless_doubt());
                wrong.or_else(|| self.driver.unmet_end_state()).map_or(Verdict::Pass, fail)
            }
            (Verdict::Pass, Err(Ended::Violation)) => {
                unreachable!("a violation has a finding or a panic")
            }
        }
    }

    fn judge_history(&mut self) -> Verdict {
        match self.monitor_mut().finish_streaming_check() {
            Some(true) => return Verdict::Pass,
            Some(false) => return Verdict::Unknown(NEEDS_PRUNED.to_owned()),
            None => {}
        }
        let (history, order) = self.monitor_mut().take_history();
        match history.check(order, CHECK_STEPS) {
            HistoryVerdict::Linearizable(_) | HistoryVerdict::Holds => Verdict::Pass,
            HistoryVerdict::Unknown(exhausted) => Verdict::Unknown(exhausted),
            HistoryVerdict::NotLinearizable(_, finding) => Verdict::Fail(finding),
        }
    }

    /// A client may ask for the name of its cluster only if some address belongs to no member.
    fn needless_doubt(&self) -> Option<Finding> {
        let cluster = &self.driver.scenario.cluster;
        let has_reason =
            cluster.removal.is_some() || cluster.restored.or(cluster.foreign).is_some();
        (self.monitor().was_unconfirmed() && !has_reason).then(|| Finding {
            kind: FindingKind::NoProgress,
            property: "cluster-found",
            test: None,
            place: String::new(),
            message: Description::new(
                "a client needs the name of a cluster that has all its addresses",
            ),
            at: self.driver.world.now(),
        })
    }

    /// Replicas that executed the same operations must have the same state. Even a cluster that has
    /// been idle may just be executing a late request.
    fn states_differ(&self) -> Option<Finding> {
        let replica = |node: NodeIndex| Some(self.replica(node)?.replica());
        // A removed replica may stop before it has executed everything.
        let members = self.core.iter().filter(|node| !self.is_out(*node));
        let core: Vec<_> = members.filter_map(replica).collect();
        let state = |place: usize| state_of(core[place].state_machine().service());
        let (first, other) = (1..core.len()).find_map(|other| {
            let is_same = |first: &usize| core[*first].commit() == core[other].commit();
            let first = (0..other).find(is_same)?;
            (state(first) != state(other)).then_some((first, other))
        })?;
        let commit = core[first].commit();
        let (first, other) = (core[first].me(), core[other].me());
        Some(Finding {
            kind: FindingKind::Safety,
            property: "state-agreement",
            test: None,
            place: String::new(),
            message: format!("{first} and {other} hold different states after {commit}").into(),
            at: self.driver.world.now(),
        })
    }
}

/// The complete state as bytes: equal states have equal bytes.
pub(super) fn state_of(service: &Machine) -> Vec<u8> {
    let mut bytes = Vec::new();
    service.snapshot(&mut bytes);
    for (key, value) in service.paged().into_iter().flat_map(|map| map.iter_from(&[])) {
        for part in [key, value] {
            bytes.extend_from_slice(&part.len().to_le_bytes());
            bytes.extend_from_slice(part);
        }
    }
    bytes
}

pub(super) fn fail(finding: Finding) -> Verdict {
    Verdict::Fail(Box::new(finding))
}
