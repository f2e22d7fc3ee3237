//! The view of the clients: their operations, and the order that explains the answers or the
//! operations that contradict each other.
//!
//! The page of a run embeds this as JSON, and `page/clients.js` draws it. An outcome keeps no order
//! of the operations, so the history is checked again here.

use std::panic::{AssertUnwindSafe, catch_unwind};

use linearizability::Evidence;
use protosim_engine::engine::Time;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::Part;
use protosim_engine::run::history::ClientHistory;
use serde::Serialize;

use super::texts::Texts;

/// The largest number of steps to judge a history again.
const STEPS_MAX: u64 = 1_000_000;

/// The return time of an operation that has no answer.
const NEVER_RETURNED: i64 = -1;

/// The operations of clients and their verdict.
#[derive(Debug, Default, Serialize)]
pub(super) struct Clients {
    /// Five numbers for each operation, by time of call: its client's node, the call and the return
    /// (or -1) in nanoseconds, and the indexes of the texts of operation and answer.
    operations: Vec<i64>,
    /// The order of the operations, or the longest one before the contradiction.
    order: Vec<usize>,
    /// The smallest set of operations that contradict each other.
    conflict: Vec<usize>,
    /// The operation that fits nowhere.
    unplaced: Option<usize>,
    /// Why there is no order, or why it is not known.
    reason: String,
}

impl Clients {
    /// Sets the contradiction, and why no order explains it.
    fn set_conflict(&mut self, evidence: &Evidence, reason: String) {
        self.order.clone_from(&evidence.longest);
        // Without a known contradiction, the other operations only came before.
        let is_shown = |index: &usize| evidence.is_sufficient || *index == evidence.unplaced;
        self.conflict = evidence.operations.iter().copied().filter(is_shown).collect();
        self.unplaced = Some(evidence.unplaced);
        self.reason = reason;
    }

    /// The operations of a simulated run.
    pub(super) fn of_run(history: &dyn ClientHistory, texts: &mut Texts) -> Self {
        let mut clients = Self::default();
        for seen in history.operations() {
            let at = |time: Time| time.as_ns().cast_signed();
            let call = at(seen.call);
            let returned = seen.returned.map_or(NEVER_RETURNED, at);
            let words =
                [&seen.operation, &seen.answer].map(|text| texts.intern(text).cast_signed());
            clients.operations.extend([seen.node.number().into(), call, returned]);
            clients.operations.extend(words);
        }

        // The panic of a model may be the failure that this report is about.
        let verdict = catch_unwind(AssertUnwindSafe(|| history.judge(STEPS_MAX)));
        match verdict.unwrap_or_else(|_| HistoryVerdict::Unknown("the model panics".to_owned())) {
            HistoryVerdict::Linearizable(witness) => clients.order = witness.order().collect(),
            HistoryVerdict::Holds => {}
            HistoryVerdict::NotLinearizable(evidence, finding) => {
                // The page draws the operations, so it needs only the reasons above them.
                let mut reason = finding.message;
                let is_list = |part: &Part| matches!(part, Part::Operations { .. });
                reason.parts.truncate(reason.parts.iter().position(is_list).unwrap_or(0));
                clients.set_conflict(&evidence, reason.to_string());
            }
            HistoryVerdict::Unknown(budget) => clients.reason = budget,
        }
        clients
    }
}
