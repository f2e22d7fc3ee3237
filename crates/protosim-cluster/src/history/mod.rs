//! What clients have seen, and the checks that all workloads share.

mod anomaly;
mod guarantee;
mod operation;
mod record;

pub use self::anomaly::{Anomaly, Diagnosis};
pub use self::guarantee::Breach;
pub use self::operation::{Answer, Operation, Output, is_key};
pub use self::record::{Entry, History, Outages, output};
