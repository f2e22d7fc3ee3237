//! The building blocks that several workloads use.
//!
//! - `driver`: installs the built-in Python clients.
//! - `final_requests`: lets one client test the cluster after the faults.
//! - `json`: reads the replies of client programs.
//! - `registers`: checks a history of reads and writes.

pub(crate) mod driver;
pub(crate) mod final_requests;
pub(crate) mod json;
pub(crate) mod registers;

use protosim_engine::engine::Span;

/// The default of the key `within`: how long work may take after the faults have stopped.
pub(crate) const DEFAULT_WITHIN: Span = Span::from_secs(300);
