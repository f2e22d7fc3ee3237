//! An executable that is linked with GoogleTest.

use std::fs;

use memchr::memmem;
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_workloads::suite::{Harness, NativeRunner, Reporting};

use super::Runner;
use crate::command::plan::{Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes, plan };

/// A part of the symbol through which each test registers itself, and one of the library's help.
const MARKERS: [&[u8]; 2] =
    [b"internal23MakeAndRegisterTestInfo", b"tests written using Google Test"];

fn recognizes(words: &[String]) -> bool {
    // A program on the `PATH` is rather a wrapper, and may be large.
    if !words[0].contains('/') {
        return false;
    }
    let bytes = fs::read(&words[0]).unwrap_or_default();
    MARKERS.iter().any(|marker| memmem::find(&bytes, marker).is_some())
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let process = Process { harness: Some(Harness::GoogleTest), ..Process::of(words, host) };
    Ok(Plan::new(vec![process], Reporting::Output)
        .with_native(NativeRunner::GoogleTest(words.to_vec())))
}
