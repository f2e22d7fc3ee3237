//! Finds the race conditions of a web application from the HTTP requests of its ordinary tests.
//!
//! The application is its own model: two concurrent requests must leave the data and get the
//! statuses of one of their two serial orders. So the user writes no oracle.
//!
//! | module | purpose |
//! |---|---|
//! | `recording` | the requests of one fault-free run of the suite, with their statements |
//! | `bookkeeping` | the writes that are not the purpose of any request |
//! | `plan` | the *cases*: pairs of requests to race, and single requests to interrupt |
//! | `lab` | carries out the case of a seed, from a snapshot just before its first request |
//! | `race`, `interruption` | choose the *trials* of a case, and judge them |
//! | `points` | where it is worth holding a request |
//! | `trial`, `script`, `proxy` | one run from the snapshot, its steps, and its hold on the network |
//! | `compare` | the rows in which two trials differ, apart from times, IDs and tokens |
//! | `report` | the description of a finding |

mod bookkeeping;
mod compare;
mod interruption;
mod lab;
mod plan;
mod points;
mod proxy;
mod race;
mod recording;
mod report;
mod script;
mod trial;

pub use self::lab::RaceSettings;
