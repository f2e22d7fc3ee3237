//! When each program of each machine has run.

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
    /// For each machine, the positions of its running programs by their IDs.
    #[serde(skip)]
    running: BTreeMap<NodeIndex, BTreeMap<u32, usize>>,
}

impl Programs {
    /// Notes that exactly these programs run on `node`.
    pub(super) fn update(&mut self, now: Time, node: NodeIndex, programs: &[RunningProgram<'_>]) {
        let running = self.running.entry(node).or_default();
        for (_, place) in running.extract_if(.., |id, _| programs.iter().all(|it| it.id != *id)) {
            self.all[place].end = Some(now.as_ns());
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
