//! Tests of the simulator through VSR.

mod action;
mod history;
mod packet_faults;
mod recording;
mod redraw;
mod regressions;
mod report_text;
mod scenario_files;
mod sentences;
mod shrink;
mod steps;
mod transcript;
