//! The operations of a test and their specification, as a model of the cluster.
//!
//! Their types stay in the test. An operation travels as the name of its draw, from which the
//! client draws it again, and an answer as JSON.
//!
//! A *draw* is the randomness from which the test's closure makes one operation of type `O`. To
//! judge a run, `Typed` restores each operation and each answer `A`, and passes them to the test's
//! own model.

use std::fmt::{self, Debug};
use std::sync::Arc;

use linearizability::Completion;
use protosim_cluster::history::{Answer, Diagnosis, Entry, History, Operation, Output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::engine::Seed;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::Part;
use protosim_harness::testing::{Draw, DrawId, Judge};
use protosim_workloads::model::{Model, Turn};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::property::guarded;

/// How many draws are compared with the text of an operation that names none.
const SEARCH: u32 = 20_000;

/// The steps of the search that may excuse a violation: see [`Typed::judge`].
const RECHECK_STEPS: u64 = 20_000;

pub(super) type DrawOperation<O> = Arc<dyn Fn(&mut Draw) -> O + Send + Sync>;

pub(super) struct Typed<O, A> {
    pub(super) draw: DrawOperation<O>,
    pub(super) judge: Judge<O, A>,
    pub(super) servers: u8,
    pub(super) clients: u8,
}

impl<O: Debug, A: Debug + DeserializeOwned> Typed<O, A> {
    fn typed(&self, id: DrawId) -> O {
        (self.draw)(&mut Draw::of(id).among(self.servers))
    }

    fn operation(&self, id: DrawId) -> Operation {
        let text = format!("{:?}", self.typed(id));
        let fields =
            [("f", "call".into()), ("value", (&*text).into()), ("draw", id.to_string().into())];
        Operation { source: Some(format!("{text} = {id}")), ..Operation::new(text, fields) }
    }

    /// Judges the history, in which refused requests may take effect from `refused_from` on.
    fn check(&self, entries: &[Entry], refused_from: i64, steps: u64) -> HistoryVerdict {
        let typed = |entry: &Entry| {
            let &Entry { id, process, call, .. } = entry;
            let draw = entry.input.field("draw").as_str().and_then(DrawId::parse);
            let input = self.typed(draw.expect("the test draws all operations"));
            let (process, call, completion) = match entry.output() {
                None => (process, call, None),
                Some(Answer::Ok(output)) => {
                    let output = answer(output.value()).expect("it was read before");
                    (process, call, Some(Completion { at: entry.returned(), output }))
                }
                // It never ends, so it needs a process of its own.
                Some(Answer::Failed(_)) => (process | (id + 1) << 32, call.max(refused_from), None),
            };
            linearizability::Operation { id, process, call, input, completion }
        };
        let history =
            linearizability::History::from_operations(entries.iter().map(typed).collect());
        guarded(|| (self.judge)(&history.expect("it was recorded"), steps))
            .unwrap_or_else(|panic| HistoryVerdict::Unknown(format!("the model {panic}")))
    }
}

fn answer<A: DeserializeOwned>(json: &Value) -> Option<A> {
    serde_json::from_str(json.as_str()?).ok()
}

impl<O: Debug, A: Debug + DeserializeOwned> Model for Typed<O, A> {
    fn examples(&self) -> &'static [&'static str] {
        &[]
    }

    fn draw(&self, Turn { seed, client, number, .. }: &mut Turn<'_>) -> Operation {
        self.operation(Draw::new(*seed, *client, *number).id())
    }

    fn output(&self, _: &Operation, json: &Value) -> Result<Output, &'static str> {
        let answer: A = answer(json).ok_or("an answer as JSON")?;
        Ok(Output::new(format!("{answer:?}"), [("output", json.clone())]))
    }

    /// Reads the name of a draw, or searches for a draw with this text.
    fn parse(&self, text: &str) -> Option<Operation> {
        if let Some(id) = text.rsplit_once(" = ").and_then(|(_, id)| DrawId::parse(id)) {
            return Some(self.operation(id));
        }
        let draws =
            |number| (0..self.clients).map(move |client| Draw::new(Seed::new(0), client, number));
        let mut all = (0..SEARCH).flat_map(draws).map(|draw| self.operation(draw.id()));
        all.find(|operation| operation.text == text)
    }
}

impl<O: Debug, A: Debug + DeserializeOwned> Oracle for Typed<O, A> {
    fn properties(&self) -> Vec<Property> {
        Property::of_history("model", "The model of the test explains all answers")
    }

    /// Judges a history as if the requests whose connection was refused had no effect. A dozen
    /// unknown outcomes would have more orders than any search can try.
    ///
    /// A library might still send such a request later. So a violation stands only if a short
    /// search finds no order with these requests either.
    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        // The evidence refers to operations by their position. So a refused one stays in the
        // history, and begins after all others have ended.
        let entries = &history.entries;
        let mut verdict = self.check(entries, i64::MAX - 1, steps);
        if let HistoryVerdict::NotLinearizable(_, finding) = &mut verdict
            && entries.iter().any(|entry| matches!(entry.output(), Some(Answer::Failed(_))))
        {
            finding.message.push(Part::prose(
                "This assumes that no client sends a request after it has reported a refused \
                 connection for it.",
            ));
            let recheck = self.check(entries, 0, steps.min(RECHECK_STEPS));
            if !matches!(recheck, HistoryVerdict::Unknown(_)) {
                verdict = recheck;
            }
        }
        // A check of transactions has named its anomaly.
        if let HistoryVerdict::NotLinearizable(evidence, finding) = &mut verdict
            && finding.place.is_empty()
        {
            finding.place = history.place(evidence, Diagnosis::Other("a wrong answer"));
        }
        vec![verdict]
    }
}

impl<O, A> Debug for Typed<O, A> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Typed")
    }
}
