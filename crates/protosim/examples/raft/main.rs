//! Tests Raft, correct and with planted bugs.
//!
//! ```text
//! cargo run --release -p protosim --example raft -- sweep --seeds 0..1000
//! BUG=2 cargo run --release -p protosim --example raft -- sweep --seeds 0..1000
//! ```
//!
//! `BUG=3,4` plants two bugs.

#![expect(unreachable_pub, reason = "an example is no library")]
#![expect(clippy::disallowed_methods, reason = "an environment variable chooses the planted bug")]

mod raft;
#[path = "../common/store.rs"]
mod store;

use std::collections::BTreeMap;
use std::process::ExitCode;

use protosim::{Protocol as _, Servers, Test};

use crate::raft::{Bug, Entry, Raft};
use crate::store::Operation;

const BUGS: [Bug; 4] = [Bug::EarlyVote, Bug::OldTerm, Bug::StaleRead, Bug::FollowerRead];

fn test(bugs: &[Bug]) -> Test<Raft> {
    let bugs = bugs.to_vec();
    protosim::test()
        .boot(move |me, servers, boot| Raft::boot(me, servers, boot).with(&bugs))
        .operations(store::draw)
        .model(store::key, store::apply)
        .always("one-leader-per-term", one_leader_per_term)
        // A lost write harms a client. It has a name of its own, so that the shrinker keeps it.
        .always("committed-writes-stay", |log, servers| committed_stays(log, servers, loses_write))
        .always("committed-entries-agree", |log, servers| {
            committed_stays(log, servers, |_, _| true)
        })
        .always("durable-state-stays", durable_state_stays)
        .sometimes("long-log", |servers| servers.latest().1.durable.log.len() > 50)
}

fn one_leader_per_term(
    leaders: &mut BTreeMap<u64, u8>,
    servers: &Servers<'_, Raft>,
) -> Result<(), String> {
    let (me, raft) = servers.latest();
    let term = raft.durable.term;
    match raft.is_leader().then(|| *leaders.entry(term).or_insert(me)) {
        Some(other) if other != me => {
            Err(format!("term {term} has two leaders, r{other} and r{me}"))
        }
        Some(_) | None => Ok(()),
    }
}

/// A restart finds the state that the server has relied on. Such a loss harms a client only after
/// further faults, so the other properties need far more seeds.
fn durable_state_stays(
    versions: &mut BTreeMap<u8, u64>,
    servers: &Servers<'_, Raft>,
) -> Result<(), String> {
    let (me, raft) = servers.latest();
    let Some(version) = raft.durable_version else { return Ok(()) };
    match versions.insert(me, version) {
        Some(before) if version < before => {
            Err(format!("version {before} was durable, but the disk has version {version}"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Compares the committed entries of a server with `log`, which has each committed entry and the
/// first server that committed it. `counts` says whether a replaced entry is a violation.
fn committed_stays(
    log: &mut Vec<(u8, Entry)>,
    servers: &Servers<'_, Raft>,
    counts: fn(&Entry, &Raft) -> bool,
) -> Result<(), String> {
    let (me, raft) = servers.latest();
    for (place, entry) in raft.durable.log.iter().take(raft.committed).enumerate() {
        match log.get(place) {
            None => log.push((me, entry.clone())),
            Some((first, known)) if known != entry && counts(known, raft) => {
                return Err(format!(
                    "the committed {known:?} is lost\n\n  r{first} committed {known:?} as entry \
                     {place}\n  r{me} committed {entry:?} as entry {place}"
                ));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Whether the entry is a write that the server does not have in another place either.
fn loses_write(entry: &Entry, raft: &Raft) -> bool {
    let is_write = matches!(entry.request, Some((_, Operation::Put(..))));
    is_write && raft.durable.log.iter().all(|other| other.request != entry.request)
}

fn main() -> ExitCode {
    let chosen = std::env::var("BUG").unwrap_or_default();
    let numbers = chosen.split(',').filter_map(|number| number.parse::<usize>().ok());
    let bugs: Vec<Bug> =
        numbers.filter_map(|number| BUGS.get(number.checked_sub(1)?).copied()).collect();
    test(&bugs).main()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_is_linearizable() {
        test(&[]).seeds(0..40).run();
    }

    #[test_kind::slow]
    fn raft_is_linearizable_under_more_seeds() {
        test(&[]).seeds(40..500).run();
    }

    /// One seed in a few thousand shows this bug. The range is short, so that the test is fast.
    #[test]
    fn a_vote_is_durable_before_it_is_sent() {
        let test = test(&[Bug::EarlyVote]).seeds(2_360..2_370).shrink_runs(100);
        let failed = test.outcome().unwrap_err();
        assert!(failed.text.contains("one-leader-per-term"), "{failed}");
        // The report has the vote that left together with its write, and the loss of that write.
        for cause in ["writes to disk; sends Vote", "and loses a write to disk"] {
            let words = failed.text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(words.contains(cause), "`{cause}` is missing in:\n{failed}");
        }
    }

    /// About one seed in 400 shows this bug. In seed 576, a client loses a write.
    #[test_kind::slow]
    fn entries_of_earlier_terms_are_not_committed_by_counting() {
        let failed = test(&[Bug::OldTerm]).seeds(570..580).outcome().unwrap_err();
        assert!(failed.text.contains("seed 576  committed-writes-stay"), "{failed}");
    }

    #[test_kind::slow]
    fn a_deposed_leader_answers_no_reads() {
        let failed = test(&[Bug::StaleRead]).seeds(0..50).outcome().unwrap_err();
        assert!(failed.text.contains("linearizable"), "{failed}");
    }
}
