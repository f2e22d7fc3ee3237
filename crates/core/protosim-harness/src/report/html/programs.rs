//! When each program of each machine has run.
//!
//! The diagram of a run reports a machine's programs after each of its steps. This turns those
//! samples into intervals, in nanoseconds, which the page draws.

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::run::RunningProgram;
use serde::Serialize;

/// A program from its start to its end.
#[derive(Debug, Serialize)]
struct Lifetime {
    node: u8,
    name: String,
    command: String,
    begin: u64,
    end: Option<u64>,
}

#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub(super) struct Programs {
    all: Vec<Lifetime>,
    /// For each machine, the indexes of its running programs in `all`, by their IDs.
    #[serde(skip)]
    running: BTreeMap<NodeIndex, BTreeMap<u32, usize>>,
}

impl Programs {
    /// Notes that exactly these programs run on `node`.
    pub(super) fn update(&mut self, now: Time, node: NodeIndex, programs: &[RunningProgram<'_>]) {
        let running = self.running.entry(node).or_default();
        let has_ended = |id: u32| programs.iter().all(|program| program.id != id);
        for (_, index) in running.extract_if(.., |id, _| has_ended(*id)) {
            self.all[index].end = Some(now.as_ns());
        }
        for program in programs {
            running.entry(program.id).or_insert_with(|| {
                self.all.push(Lifetime {
                    node: node.number(),
                    name: program.name.to_owned(),
                    command: program.arguments.join(" "),
                    begin: now.as_ns(),
                    end: None,
                });
                self.all.len() - 1
            });
        }
    }
}
