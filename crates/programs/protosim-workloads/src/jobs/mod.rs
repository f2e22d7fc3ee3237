//! The workload for work that happens later: clients submit jobs, and check that workers do each of
//! them.
//!
//! After the faults, the first client waits until all accepted jobs are done. Then it submits new
//! ones, the *probes*. The worker that does a probe is stopped, so that each other one must do the
//! next.
//!
//! The modules:
//!
//! - `table`, `promise`: the keys in `protosim.toml`, and their checked form.
//! - `client`, `coordinator`: run the user's commands, and stop one worker after the other.
//! - `submitter`, `printed`: replace those commands by a function, and by the lines of workers.
//! - `excuses`: decides which duplicates and losses are allowed.
//! - `ledger`, `verdict`: compare submitted and finished jobs, and word the violations.
//! - `extension`: waits beyond `within` for the timers of connections.
//! - `pacing`: when clients submit their jobs.
//! - `time_skips`: keeps a program from being blamed for a skip that strikes its work.
//! - `id`, `scan`: the IDs of jobs, and a fast search for them.
//! - `recorder`, `trail`, `excerpt`: follow those IDs through packets and logs, for the report.

mod client;
mod coordinator;
mod excerpt;
mod excuses;
mod extension;
mod id;
mod ledger;
mod pacing;
mod printed;
mod promise;
mod recorder;
mod scan;
mod signature;
mod submitter;
mod table;
#[cfg(test)]
mod tests;
mod time_skips;
mod trail;
mod verdict;

pub(crate) use self::table::REGISTRATION;
