//! The names of the properties that the cluster itself checks or reports.
//!
//! Workloads declare their own. The manual lists each constant whose comment starts like these.

use crate::config::HealthProperty;

/// Violated when a server exits unexpectedly, or a process crashes. `restart` and
/// `children_may_crash` relax this.
pub const NO_CRASH: &str = "no-crash";

/// Violated when a thread in a Rust program panics, unless its machine has `restart`.
pub const NO_PANIC: &str = "no-panic";

/// Violated when a `setup` command fails.
pub const SETUP: &str = "setup";

/// Violated when a program cannot be loaded.
pub const STARTS: &str = "starts";

/// Violated when a machine is not ready within `recovery`, at boot or after the faults.
pub const BECOMES_READY: &str = "becomes-ready";

/// Violated when clients keep failing or do not finish after the faults have stopped.
pub const REQUESTS_ANSWERED: &str = "requests-answered";

/// Violated when a replica, a machine, a client or a job makes progress only after its deadline,
/// while the run waits for a TCP keepalive or retransmission.
pub const RECOVERS_IN_TIME: &str = "recovers-in-time";

/// Violated when a log line matches a pattern in `forbid`.
pub const NO_FORBIDDEN_LOG: &str = "no-forbidden-log";

/// Violated when a command in `[checks]` fails, or prints to stdout.
pub const CHECK: &str = "check";

/// Violated when an `always` or `unreachable` assertion from an Antithesis SDK fails.
pub const ASSERTION: &str = "assertion";

/// Violated when a named test fails, in a run that has a test suite.
pub const TEST: &str = "test";

/// Violated when a sanitizer or Go's race detector prints a report.
pub const SANITIZER: &str = "no-sanitizer-report";

/// Whether this property concerns one program, and not the work of the application. A run with
/// background jobs goes on after such a failure, which would otherwise hide every lost job.
pub(crate) fn is_shallow(property: &str) -> bool {
    [NO_CRASH, NO_PANIC, NO_FORBIDDEN_LOG, HealthProperty::NoDeadThread.name()].contains(&property)
}
