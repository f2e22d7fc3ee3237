//! A shrunk failure is still the same one, and its report names the cause.
//!
//! The modules test small protocols, most with a planted bug, through the interface that users
//! have. `redact` removes what varies from a report before it is compared with its snapshot.

mod common_mistakes;
mod connections;
mod durable;
mod endless;
mod late_request;
mod lost_write;
mod mutations;
mod needed_servers;
mod one_way;
mod output;
mod redact;
mod repeated_request;
mod reported;
mod saved;
mod waiting;

/// The default. Setting it lifts the limit of time, which would change a report on a slow machine.
const SHRINK_RUNS: u64 = 2_000;
