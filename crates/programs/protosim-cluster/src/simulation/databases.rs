//! Reads the databases of a run. `protosim-traffic` does the work in forks of single machines, so
//! no time passes, and the run does not change.

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_kernel::Machine;
use protosim_traffic::state::{self, Database, DumpError, State};
use protosim_traffic::wire::Engine;

use super::run::Simulation;

impl Simulation {
    /// Finds the databases that the servers have now. That takes a few logins, so keep the result.
    pub fn databases(&mut self) -> Vec<(NodeIndex, Database)> {
        self.databases_of(NodeSet::first(self.cluster.config.names.servers))
    }

    /// Like [`Self::databases`], for any machines.
    pub fn databases_of(&mut self, machines: NodeSet) -> Vec<(NodeIndex, Database)> {
        let traffic = self.world.monitor().run_context.traffic.borrow().clone();
        let mut databases = Vec::new();
        for node in machines.iter() {
            let Some(mut fork) = self.fork_machine(node) else { continue };
            let config = &self.world.view().latest(node).supervisor().config;
            let commands = Vec::from_iter(config.run.iter().map(|program| &program.command));
            let found = state::detect(&config.name, &mut fork, &commands, &traffic);
            databases.extend(found.into_iter().map(|database| (node, database)));
        }
        databases
    }

    /// Reads the committed rows of these databases. If several are of the same kind, the names of
    /// their tables begin with those of the machine and the database.
    ///
    /// # Errors
    ///
    /// If one of them cannot be read.
    pub fn dump(&mut self, databases: &[(NodeIndex, Database)]) -> Result<State, DumpError> {
        let mut state = State::default();
        for (node, database) in databases {
            let Some(fork) = self.fork_machine(*node) else {
                let reason = "its machine is not running".to_owned();
                return Err(DumpError { database: database.to_string(), reason });
            };
            let similar = databases.iter().filter(|(_, other)| other.engine() == database.engine());
            let prefix = if similar.count() > 1 { database.qualifier() } else { String::new() };
            state.merge(&prefix, database.dump(fork)?);
        }
        Ok(state)
    }

    /// The reasons, such as `TLS`, for which the boot or the run has missed statements.
    pub fn undecoded_traffic(&self) -> Vec<(Engine, &'static str)> {
        let traffic = self.world.monitor().run_context.traffic.borrow();
        traffic.undecoded().collect()
    }

    /// A copy of a machine, unless it is off.
    fn fork_machine(&mut self, node: NodeIndex) -> Option<Machine> {
        let original = self.world.processes_mut().nth(node.index())??;
        let mut fork = original.fork_with_current_volumes(node);
        fork.end_holds();
        Some(fork)
    }
}
