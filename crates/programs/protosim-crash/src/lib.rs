//! Tests the crash consistency of one command: `protosim crash -- COMMAND`.
//!
//! The command first runs without faults on one simulated machine. That *reference run* defines the
//! old and the new state, and lists the *crash points*: the calls that change or sync a file, or
//! that print a line. A *trial* then forks the machine at one point, and injects one fault. The
//! files that it leaves are a *disk*, and each distinct disk is checked once.
//!
//! | module | purpose |
//! |---|---|
//! | `options`, `scope` | what the user asks for, and which paths count |
//! | `run`, `cursor`, `fault` | runs a program; moves it to any crash point; the faults there |
//! | `store` | the writes for `--put`, and their number |
//! | `disk`, `fingerprint` | the files that have changed; where two disks differ |
//! | `reference`, `oracle`, `acknowledgements` | the runs without faults; the verdict on one disk |
//! | `checker`, `precedents` | skip the start of a check, or all of it |
//! | `site`, `agenda` | which crash points are alike; which faults come next |
//! | `tester`, `worker`, `session`, `search` | one trial; one thread; its host; all threads |
//! | `failure`, `diagnosis`, `groups` | what went wrong; its cause; the failures that share one |
//! | `proof`, `advice`, `window` | the test of a cause; the fix; the calls |
//! | `report` | the result as text, JSON, JUnit and HTML |
//! | `scenario`, `replay`, `capture`, `export` | a saved failure; repeating and inspecting it |
//!
//! Checking a state against the output so far comes from ALICE (Pillai et al., OSDI 2014).
//!
//! This crate makes no promise of stability.

mod acknowledgements;
mod advice;
mod agenda;
mod capture;
mod checker;
mod cursor;
mod diagnosis;
mod disk;
mod export;
mod failure;
mod fault;
mod fingerprint;
mod groups;
mod options;
mod oracle;
mod precedents;
mod proof;
mod reference;
mod replay;
mod report;
mod run;
mod scenario;
mod scope;
mod search;
mod session;
mod site;
mod store;
#[cfg(test)]
mod test_support;
mod tester;
mod window;
mod worker;

pub use self::options::{CrashArgs, Environment, Spec};
pub use self::replay::{ReplayOptions, replay};
pub use self::report::{CrashRecord, ReplayRecord};
pub use self::scenario::{REGRESSIONS, Scenario};
pub use self::search::search;
