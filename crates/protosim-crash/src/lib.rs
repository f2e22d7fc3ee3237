//! Tests the crash consistency of one command: `protosim crash -- COMMAND`.
//!
//! The command first runs without faults on one simulated machine. That *reference run* defines the
//! old and the new state, and lists the *crash points*: the system calls that change or sync a
//! file. A *trial* then forks the machine at one point, and injects one fault. The files that it
//! leaves are a *disk*, and each distinct disk is checked once.
//!
//! | module | purpose |
//! |---|---|
//! | `options`, `scope` | what the user asks for, and which paths count |
//! | `run`, `disk` | runs a program from one crash point to the next; the files that it has changed |
//! | `reference`, `oracle` | the runs without faults; the verdict on one disk |
//! | `precedents` | skips runs on disks that differ only in unread blocks |
//! | `trial`, `worker`, `search` | the faults at one point; the work of one thread; all threads |
//! | `diagnosis`, `advice`, `window` | groups failures by cause; the fix; the system calls to show |
//! | `report`, `export` | the result as text and JSON; a damaged directory on the host |
//!
//! This crate makes no promise of stability.

mod advice;
mod diagnosis;
mod disk;
mod export;
mod options;
mod oracle;
mod precedents;
mod reference;
mod report;
mod run;
mod scope;
mod search;
#[cfg(test)]
mod test_support;
mod trial;
mod window;
mod worker;

pub use self::options::{CrashArgs, Environment};
pub use self::report::CrashRecord;
pub use self::search::search;
