//! Decides a part whose model splits the unknown initial state into cases.

use super::{Engine, Part};
use crate::engine::{Meter, Outcome};
use crate::witness::follow;
use crate::{Model, Resource};

impl<M: Model> Part<'_, M> {
    /// The part has an order if it has one in some case.
    pub(super) fn decide_cases(
        &self,
        cases: &[M::State],
        engine: Engine,
        meter: &mut Meter<'_>,
    ) -> Outcome {
        let (mut refuted, mut undecided) = (None, None);
        for (place, case) in cases.iter().enumerate() {
            // A hard case must leave steps for the others.
            let share = if place + 1 < cases.len() { meter.left() / 2 } else { meter.left() };
            match meter.within(share, |meter| self.decide_from(Some(case), engine, meter)) {
                outcome @ (Outcome::Order(_)
                | Outcome::Exhausted { resource: Resource::Time, .. }) => {
                    return outcome;
                }
                outcome @ Outcome::Impossible { .. } => refuted = refuted.or(Some(outcome)),
                outcome @ Outcome::Exhausted { .. } => undecided = undecided.or(Some(outcome)),
            }
            if place + 1 == cases.len() {
                break;
            }
            if place == 0 && self.fails_without_first_reads(engine, meter) {
                return refuted.unwrap_or(Outcome::Impossible { core: None, level: None });
            }
            // Sorting takes no steps, but it must not repeat without a limit.
            meter.steps += self.operations.len() as u64;
            if let Err(resource) = meter.check(0) {
                return Outcome::Exhausted { resource, placed: 0 };
            }
        }
        undecided.or(refuted).expect("there is a case")
    }

    /// Whether the part has no order even without the reads that tell its cases apart. This decides
    /// all cases at once if the violation is not at the beginning.
    fn fails_without_first_reads(&self, engine: Engine, meter: &mut Meter<'_>) -> bool {
        let counts = std::iter::successors(Some(1), |count| Some(count * 4));
        for count in counts.take_while(|count| *count < self.operations.len()) {
            let (first, rest) = self.operations.split_at(count);
            let changes = first.iter().filter(|it| !self.model.is_read(&it.input, it.output()));
            let operations: Vec<_> = changes.chain(rest).copied().collect();
            if let [case] = &self.model.initial_cases(&self.key, &operations)[..] {
                let (model, key) = (self.model, self.key.clone());
                let part = Part { model, key, operations, indices: Vec::new() };
                let decide = |meter: &mut Meter<'_>| part.decide_from(Some(case), engine, meter);
                return matches!(
                    meter.within(meter.left() / 2, decide),
                    Outcome::Impossible { .. }
                );
            }
        }
        false
    }

    /// The first case in which `order` is possible, if the model has cases.
    pub(crate) fn case_of(&self, order: &[u32]) -> Option<M::State> {
        let fits = |case: &M::State| {
            let mut state = case.clone();
            order
                .iter()
                .all(|&place| follow(self.model, &mut state, self.operations[place as usize]))
        };
        self.model.initial_cases(&self.key, &self.operations).into_iter().find(fits)
    }
}
