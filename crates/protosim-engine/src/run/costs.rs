//! Where the real time of runs goes. It is sampled for the user, and is no part of any outcome.

use std::collections::BTreeMap;

/// Real time in nanoseconds, by program and by phase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// A program has a name such as `postgres on primary`.
    pub programs: BTreeMap<String, BTreeMap<&'static str, u64>>,
}

impl Costs {
    /// Charges time to a program in a phase.
    pub fn add(&mut self, program: &str, phase: &'static str, ns: u64) {
        *self.programs.entry(program.to_owned()).or_default().entry(phase).or_default() += ns;
    }

    /// Adds all of `other`.
    pub fn merge(&mut self, other: &Self) {
        for (program, phases) in &other.programs {
            for (phase, ns) in phases {
                self.add(program, phase, *ns);
            }
        }
    }
}
