//! Properties of the facts that servers show.
//!
//! The closures of `always`, `eventually` and `sometimes` read the facts that servers publish.
//! `alone` builds a test without clients, and `rest` never returns.

use std::fs::{self, File};
use std::io;

use protosim::Span;
use protosim::service::{FaultKind, Machine, Servers};

use crate::{alone, assert_reports, rest};

/// Shows how often it has started. The count is durable only if it `syncs`.
fn count_starts(me: Machine, syncs: bool) -> io::Result<()> {
    let starts = fs::read_dir(".")?.count() + 1;
    File::create(starts.to_string())?;
    if syncs {
        File::open(".")?.sync_all()?;
    }
    me.show("starts", starts);
    rest()
}

/// The memory has the last count, and whether its process has ended.
fn grows((last, has_ended): &mut (u32, bool), servers: Servers<'_>) -> Result<(), String> {
    let shown = servers.shown("starts").flatten().next().and_then(|it| it.parse().ok());
    let had_ended = std::mem::replace(has_ended, shown.is_none());
    match shown.map(|new| (std::mem::replace(last, new), new)) {
        Some((old, new)) if had_ended && new <= old => Err(format!("start {new} follows {old}")),
        _ => Ok(()),
    }
}

#[test]
fn invariant_holds_across_restarts() {
    let restarts = |servers: Servers<'_>| servers.shown("starts").any(|it| it == Some("3"));
    let test = alone(|me| count_starts(me, true)).always("grows", grows);
    test.sometimes("third start", restarts).seeds(0..60).run();
}

#[test]
fn invariant_finds_a_name_that_was_not_synced() {
    let test = alone(|me| count_starts(me, false)).faults([FaultKind::PowerLoss]);
    let failed = test.always("grows", grows).outcome().unwrap_err();
    assert_reports(&failed, &["grows", "follows", "shows starts=1"]);
}

#[test]
fn mark_that_no_run_reaches_fails_the_test() {
    let test =
        alone(|me| count_starts(me, true)).sometimes("never", |_| false).faults([]).seeds(0..2);
    assert_reports(&test.outcome().unwrap_err(), &["never reached `never`"]);
}

#[test]
fn property_that_never_comes_true_is_found() {
    let agree =
        |servers: Servers<'_>| servers.shown("leader").flatten().next().map(drop).ok_or("none");
    let test = alone(|_| -> () { rest() }).eventually("elects", Span::from_secs(3), agree);
    assert_reports(&test.outcome().unwrap_err(), &["elects", "3s after the faults stopped: none"]);
}

#[test]
fn invariant_remembers_the_boot_and_may_panic() {
    let serve = |me: Machine| -> () {
        me.show("term", 1);
        me.show("term", 2);
        std::thread::sleep(std::time::Duration::from_secs(1));
        me.show("term", 1);
        rest()
    };
    let is_new = |seen: &mut Vec<String>, servers: Servers<'_>| {
        for term in servers.shown("term").flatten().map(str::to_owned) {
            assert!(!seen.contains(&term), "term {term} again");
            seen.push(term);
        }
        Ok::<_, String>(())
    };
    let test = alone(serve).profile(protosim::Profile::Calm).always("terms-are-new", is_new);
    assert_reports(&test.outcome().unwrap_err(), &["the property panics: term 1 again"]);
}
