//! What clients have seen, and the checks that all workloads share.

mod anomaly;
mod cause;
mod dump;
mod excerpt;
mod guarantee;
mod job;
mod operation;
mod record;
mod trail;

pub use self::anomaly::{Anomaly, Diagnosis};
pub(crate) use self::cause::Cause;
pub use self::dump::Response;
pub(crate) use self::dump::{Differ, Difference, Dump, Reply, shortened};
pub use self::guarantee::Breach;
pub use self::job::JobId;
pub(crate) use self::operation::is_key;
pub use self::operation::{Answer, Operation, Output};
pub use self::record::{Entry, History, Outages, output};
pub use self::trail::Trail;
