//! The workload for work that happens later: one command submits a job, and another one lists the
//! finished jobs.
//!
//! After the faults, the first client waits until all accepted jobs are done. Then it submits new
//! ones, the *probes*. The worker that does a probe is stopped, so that each other one must do the
//! next.

mod client;
mod coordinator;
mod excerpt;
mod id;
mod ledger;
mod promise;
mod recorder;
mod scan;
mod table;
mod trail;
mod verdict;

pub(crate) use self::table::REGISTRATION;
