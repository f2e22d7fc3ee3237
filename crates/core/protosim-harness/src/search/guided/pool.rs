//! The faults from which branches draw: a few examples of each kind that seeds have drawn.
//!
//! A *chain* is a step together with all steps that wait for it, such as a power loss and the new
//! disk that follows it. Half of the time, a branch picks a kind of chain first and then an example,
//! which gives it rare faults as often as common ones. Otherwise it gets the mix of the seeds.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::Stream;
use protosim_engine::scenario::UntypedStep;

use super::features::kind_of;

/// How many examples of each kind are kept.
const EXAMPLES_MAX: usize = 64;

/// How many chains of any kind are kept.
const MIXED_MAX: usize = 4_096;

/// A step, and all steps that wait for it.
pub(super) type Chain = Arc<[UntypedStep]>;

/// The steps in their chains.
pub(super) fn chains(steps: &[UntypedStep]) -> impl Iterator<Item = &[UntypedStep]> {
    steps.chunk_by(|_, next| next.gate.is_relative())
}

/// Whether a chain has no requests and no expectations, so that it makes sense at any other time.
pub(super) fn has_only_faults(chain: &[UntypedStep]) -> bool {
    chain.iter().all(|step| step.action.fault().is_some())
}

/// Chains of faults, by the kind of their first step.
#[derive(Debug, Default)]
pub(super) struct FaultPool {
    /// The index in `kinds` of each kind.
    indexes: BTreeMap<u64, usize>,
    kinds: Vec<Vec<Chain>>,
    /// Chains of all kinds, each as often as seeds draw it.
    mixed: Vec<Chain>,
}

impl FaultPool {
    /// Adds the steps of a drawn scenario. They may replace older examples.
    pub(super) fn add(&mut self, steps: &[UntypedStep], stream: &mut Stream) {
        for chain in chains(steps).filter(|chain| has_only_faults(chain)) {
            let index = *self.indexes.entry(kind_of(&chain[0])).or_insert_with(|| {
                self.kinds.push(Vec::new());
                self.kinds.len() - 1
            });
            let chain = Chain::from(chain);
            keep(&mut self.kinds[index], EXAMPLES_MAX, Arc::clone(&chain), stream);
            keep(&mut self.mixed, MIXED_MAX, chain, stream);
        }
    }

    /// Draws `count` chains. There are none if no seed has had a fault.
    pub(super) fn draw(&self, count: u64, stream: &mut Stream) -> Vec<Chain> {
        if self.kinds.is_empty() {
            return Vec::new();
        }
        let one = |_| {
            let examples =
                if stream.below(2) == 0 { stream.pick(&self.kinds) } else { &self.mixed };
            Arc::clone(stream.pick(examples))
        };
        (0..count).map(one).collect()
    }
}

fn keep(examples: &mut Vec<Chain>, most: usize, chain: Chain, stream: &mut Stream) {
    if examples.len() < most {
        examples.push(chain);
    } else {
        examples[stream.place(most)] = chain;
    }
}
