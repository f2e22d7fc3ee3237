//! Tests of the simulator through VSR, as a library.
//!
//! As unit tests of `vsr-sim`, they would make Cargo optimize the whole simulator a second time.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod action;
mod damage;
mod drawing;
mod embed;
mod guided;
mod history;
mod lasting_failures;
mod packet_faults;
mod recording;
mod redraw;
mod regressions;
mod report_text;
mod runs;
mod scenario_files;
mod sentences;
mod shrink;
mod steps;
mod transcript;
