//! Tests a store against itself.
//!
//! What a store holds must be the same after a restart, on a replica, and in a backup. A run only
//! records dumps. When it has ended, each one is compared with those of *twins*: forks that repeat
//! the run up to some batch, have no further fault, and dump at the same simulated time. They have
//! the same clock and the same random numbers, so even generated IDs and deadlines are equal. The
//! last dump is also compared with that of a *control*, a twin that has no fault at all.
//!
//! A *dump* is the output of the user's commands that read the state. A *batch* is a set of
//! commands that are sent together.
//!
//! - `table`, `settings`: the keys in `protosim.toml`, and their checked form.
//! - `templates`, `search`, `script`: draw the commands and faults of a seed, and store the
//!   commands.
//! - `workload`, `coordinator`, `client`, `recorder`: send the batches and take the dumps, in a run
//!   and in its twins.
//! - `journal`, `cause`: what was sent and dumped, and why.
//! - `verdict`, `floor`, `dump`, `report`: compare the dumps, and word their differences.
//! - `replies`: judges the replies that must be unique or increasing.

mod cause;
mod client;
mod coordinator;
mod dump;
mod floor;
mod journal;
mod preset;
mod recorder;
mod replies;
mod report;
mod script;
mod search;
mod settings;
mod table;
mod templates;
#[cfg(test)]
mod test_support;
mod verdict;
mod workload;

pub(crate) use self::table::REGISTRATION;
