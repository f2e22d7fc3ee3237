//! What clients have seen, and the checks that all workloads share.
//!
//! - `operation`: what clients request, and the answers that they get.
//! - `record`: the *history* of a run, which has those operations and the outages of servers.
//! - `anomaly`: checks that a history is linearizable, and names what is wrong if it is not.
//! - `guarantee`: checks that need no search, such as that IDs are unique.

mod anomaly;
mod guarantee;
mod operation;
mod record;

pub use self::anomaly::{Anomaly, Diagnosis};
pub use self::guarantee::Breach;
pub use self::operation::{Answer, Operation, Output, is_key};
pub use self::record::{Entry, History, Outages, output};
